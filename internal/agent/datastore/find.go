package datastore

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/supervisor/host"
	"github.com/replicante-io/playbooks/internal/config"
)

// Found describes a server on this machine that one of the drivers supports.
type Found struct {
	Driver  string
	Address string   // the address that the driver most likely needs; a socket only if the server has no port
	Ports   []uint16 // all ports that the server listens on
	PID     int
	// Socket is the server's Unix socket, if a system user may have a login there without a password. For a manager, it is the socket of
	// the managed server, whose process is SocketPID.
	Socket    string
	SocketPID int
	// Container is nil unless the server runs in one, and Unit is the unit that runs that container, or "".
	Container *config.Container
	Unit      string
	// Unreachable says why the server has no address, such as a rootless container, or is nil.
	Unreachable error
}

// Find returns the servers on this machine that are visible to the current user. It also returns the helper processes,
// such as Redis Sentinel. If a manager such as Patroni runs a server, Find returns only the manager. It skips the servers of the
// control plane.
func Find(ctx context.Context) (found, companions []Found, err error) {
	var programs []string
	for _, kind := range kinds {
		programs = slices.Concat(programs, kind.Programs, kind.Companion.Programs)
	}
	servers, err := machine.Servers(programs...)
	if err != nil {
		return nil, nil, fmt.Errorf("look for servers: %w", err)
	}
	for _, s := range servers {
		kind := kindOfServer(s)
		managed := slices.ContainsFunc(servers, func(other machine.Server) bool { return manages(other, s) })
		switch {
		case isCompanion(s) && len(s.Addresses) > 0:
			companions = append(companions, Found{Address: s.Addresses[0].String(), Ports: []uint16{s.Addresses[0].Port()}, PID: s.PID})
		case !isCompanion(s) && kind.Name != "" && !managed && !machine.OfControlPlane(s.PID):
			one, behind := describeServer(s, kind), s
			if theirs := slices.DeleteFunc(slices.Clone(servers), func(other machine.Server) bool { return !manages(s, other) }); len(theirs) == 1 {
				behind = theirs[0]
			}
			if kindOfServer(behind).AdmitsSystemUsers {
				one.Socket, one.SocketPID = socketOf(behind), behind.PID
			}
			if one.Address != "" {
				found = append(found, one)
			}
		}
	}
	on := host.New(&config.Datastore{}, nil, nil)
	defer on.Close()
	var describing errgroup.Group
	describing.SetLimit(8)
	for _, list := range [][]Found{found, companions} {
		for i := range list {
			describing.Go(func() error {
				list[i].addContainer(ctx, on)
				return nil
			})
		}
	}
	_ = describing.Wait() // a failure is part of its server
	slices.SortFunc(found, func(a, b Found) int {
		return cmp.Or(strings.Compare(a.Driver, b.Driver), slices.Compare(a.Ports, b.Ports), strings.Compare(a.Address, b.Address))
	})
	return found, companions, nil
}

func manages(manager, s machine.Server) bool {
	return kindOfServer(manager).Manages == s.Program && machine.Service(manager.PID) == machine.Service(s.PID) &&
		machine.ContainerOf(manager.PID) == machine.ContainerOf(s.PID)
}

func isCompanion(s machine.Server) bool {
	return slices.ContainsFunc(kinds, func(k driver.Kind) bool { return k.Companion.Is != nil && k.Companion.Is(s.Program, s.Title) })
}

// addContainer asks the engine for the server's container, and replaces the addresses inside it with those that the machine can use.
func (f *Found) addContainer(ctx context.Context, on *host.Host) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	contained, err := on.Describe(ctx, f.PID)
	if contained != nil && err == nil {
		f.Container, f.Unit = &contained.Container, strings.TrimSuffix(contained.Unit, ".service")
	}
	inner, notPort := netip.ParseAddrPort(f.Address)
	if !machine.HasOtherNetwork(f.PID) || notPort != nil && err == nil {
		return
	}
	ports := f.Ports
	f.Ports = nil
	if f.Container == nil {
		f.Address, f.Unreachable = "process "+strconv.Itoa(f.PID), cmp.Or(err, machine.ErrNoProcess)
		return
	}
	for _, port := range ports {
		if at, published := contained.Published[port]; published {
			f.Ports = append(f.Ports, at.Port())
		}
	}
	f.Address = net.JoinHostPort(f.Container.Name, strconv.Itoa(int(inner.Port())))
	if at, published := contained.Published[inner.Port()]; published {
		f.Address = at.String()
	}
}

func kindOfServer(s machine.Server) driver.Kind {
	return kindWith(func(k driver.Kind) bool { return slices.Contains(k.Programs, s.Program) })
}

func describeServer(s machine.Server, kind driver.Kind) Found {
	one, usual := Found{Driver: kind.Name, Address: socketOf(s), PID: s.PID}, netip.MustParseAddrPort(kind.Address).Port()
	for i, address := range s.Addresses {
		one.Ports = append(one.Ports, address.Port())
		if i == 0 || address.Port() == usual {
			one.Address = address.String()
		}
	}
	return one
}

// socketOf returns a Unix socket at which a server's driver can log in, or "".
func socketOf(s machine.Server) string {
	name := kindOfServer(s).Socket
	if at := slices.IndexFunc(s.Sockets, func(path string) bool { return name != nil && name.MatchString(filepath.Base(path)) }); at >= 0 {
		return s.Sockets[at]
	}
	return ""
}

// Name returns the name of the server's container, or else its unit, or else its address.
func (f Found) Name(ctx context.Context) string {
	if f.Container != nil {
		return f.Container.Name
	}
	on := host.New(&config.Datastore{}, nil, nil)
	defer on.Close()
	if by, _ := on.Of(ctx, f.PID); by != nil { // after an error, the address will do
		return strings.TrimSuffix(by.Ref().Unit, ".service")
	}
	return f.Address
}

// IsAt reports whether the server listens at an address.
func (f Found) IsAt(address string) bool {
	if f.Address == address {
		return true
	}
	on := host.New(&config.Datastore{}, nil, nil)
	defer on.Close()
	holder, _ := on.Listener(address) // after an error, the PID is 0
	return holder == f.PID
}
