package datastore

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"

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
	// Container is the name of the server's container, or "".
	Container string
}

// Find returns the servers on this machine that are visible to the current user. It also returns the addresses of helper processes,
// such as Redis Sentinel. If a manager such as Patroni runs a server, Find returns only the manager. It skips the servers of the
// control plane.
func Find() (found []Found, companions []string, err error) {
	servers, err := machine.Servers()
	if err != nil {
		return nil, nil, fmt.Errorf("look for servers: %w", err)
	}
	manages := func(manager, s machine.Server) bool {
		return kindOfServer(manager).Manages == s.Program && machine.Service(manager.PID) == machine.Service(s.PID)
	}
	for _, s := range servers {
		kind := kindOfServer(s)
		managed := slices.ContainsFunc(servers, func(other machine.Server) bool { return manages(other, s) })
		isCompanion := slices.ContainsFunc(kinds, func(k driver.Kind) bool { return k.IsCompanion != nil && k.IsCompanion(s.Program, s.Title) })
		switch {
		case isCompanion && len(s.Addresses) > 0:
			companions = append(companions, s.Addresses[0].String())
		case !isCompanion && kind.Name != "" && !managed && !machine.OfControlPlane(s.PID):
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
	slices.SortFunc(found, func(a, b Found) int {
		return cmp.Or(strings.Compare(a.Driver, b.Driver), slices.Compare(a.Ports, b.Ports), strings.Compare(a.Address, b.Address))
	})
	return found, companions, nil
}

func kindOfServer(s machine.Server) driver.Kind {
	if i := slices.IndexFunc(kinds, func(k driver.Kind) bool { return slices.Contains(k.Programs, s.Program) }); i >= 0 {
		return kinds[i]
	}
	return driver.Kind{}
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
	on := host.New(&config.Datastore{}, nil)
	defer on.Close()
	var unit string
	if by, _ := on.Of(ctx, f.PID); by != nil { // after an error, the address will do
		unit = strings.TrimSuffix(by.Ref().Unit, ".service")
	}
	return cmp.Or(f.Container, unit, f.Address)
}

// IsAt reports whether the server listens at an address.
func (f Found) IsAt(address string) bool {
	holder, _ := machine.SocketHolder(address) // after an error, the PID is 0
	return f.Address == address || holder == f.PID
}
