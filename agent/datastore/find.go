package datastore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/agent/internal/driver"
	"github.com/replicante-io/playbooks/agent/internal/driver/redis"
	"github.com/replicante-io/playbooks/agent/internal/machine"
	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/record"
)

// Found is a server on this machine for which there is a driver.
type Found struct {
	Driver  string
	Address string   // the likely one for the driver
	Ports   []uint16 // all that it listens on
}

// Find returns the servers that this user may see, and the addresses of Redis Sentinels. A server that a manager runs is left out.
func Find() (found []Found, sentinels []string, err error) {
	servers, err := machine.Servers()
	if err != nil {
		return nil, nil, fmt.Errorf("look for servers: %w", err)
	}
	kindOf := func(s machine.Server) driver.Kind {
		if i := slices.IndexFunc(kinds, func(k driver.Kind) bool { return slices.Contains(k.Programs, s.Program) }); i >= 0 {
			return kinds[i]
		}
		return driver.Kind{}
	}
	for _, s := range servers {
		kind := kindOf(s)
		managed := slices.ContainsFunc(servers, func(other machine.Server) bool {
			return kindOf(other).Manages == s.Program && machine.Service(other.PID) == machine.Service(s.PID)
		})
		switch {
		case redis.IsSentinel(s.Program, s.Title):
			sentinels = append(sentinels, s.Addresses[0].String())
		case kind.Name != "" && !managed:
			one, usual := Found{Driver: kind.Name, Address: s.Addresses[0].String()}, netip.MustParseAddrPort(kind.Address).Port()
			for _, address := range s.Addresses {
				one.Ports = append(one.Ports, address.Port())
				if address.Port() == usual {
					one.Address = address.String()
				}
			}
			found = append(found, one)
		}
	}
	slices.SortFunc(found, func(a, b Found) int {
		return cmp.Or(strings.Compare(a.Driver, b.Driver), cmp.Compare(a.Ports[0], b.Ports[0]))
	})
	return found, sentinels, nil
}

// Why a Try has failed, besides that the server has refused the driver.
var (
	ErrDown        = errors.New("the datastore is down")
	ErrUnsupported = errors.New("the agent cannot work with this")
	ErrNoSentinel  = errors.New("a " + redis.NoSentinel)
	ErrSentinel    = errors.New("its Sentinel cannot be asked")
)

// Trial is what a first look at a datastore shows.
type Trial struct {
	Product string
	Marks   []string
	// Alone is true if the server is a primary without other members, and the file does not say that it is one shard of several.
	Alone bool
	// Unit is the service whose main process the server is, and Packages are those that it comes from. Both may be unknown.
	// Packages is empty but not nil if the machine has dpkg, and the server does not come from it.
	Unit     string
	Packages []string
	// Restarts is true if the driver needs neither a unit nor a command for a restart.
	Restarts bool
	// InPlace is true if the server is a primary that cannot hand its role over.
	InPlace bool
	// Warnings say what would hinder a run.
	Warnings []string
}

// Rights returns the commands that give the driver's user the least rights that it needs, or "".
func (d *Datastore) Rights() string { return strings.TrimSpace(d.kind.Rights(d.server.config)) }

// Try looks at the datastore, and changes nothing. It fails if the built-in actions could not work. Other members that cannot be asked are only
// warnings.
func (d *Datastore) Try(ctx context.Context) (Trial, error) {
	seen, err := d.server.look(ctx)
	switch {
	case err != nil:
		return Trial{}, err
	case seen.Unsupported == redis.NoSentinel:
		return Trial{}, ErrNoSentinel
	case seen.Unsupported != "":
		return Trial{}, fmt.Errorf("%w: %s", ErrUnsupported, seen.Unsupported)
	case seen.Status == wire.StatusUnavailable:
		return Trial{}, fmt.Errorf("%w: %s", ErrDown, seen.Reason)
	case !seen.answers():
		return Trial{}, errors.New(seen.Reason)
	}
	t := Trial{Product: cmp.Or(seen.Product, d.kind.Name), Marks: d.marks(&seen), Restarts: d.kind.Restarts, InPlace: seen.Duty == driver.CannotHandOver,
		Alone: seen.Duty == driver.Alone && d.file.Options["shard"] == ""}
	if t.Warnings, err = d.tryPeers(ctx); err != nil {
		return t, err
	}
	if seen.Status != wire.StatusHealthy {
		t.Warnings = append(t.Warnings, "it is "+seen.Status+": "+seen.Reason)
	}
	for _, caveat := range d.caveats(ctx, &seen) {
		if caveat.Code == record.CodeUnsupported {
			return t, fmt.Errorf("%w: %s", ErrUnsupported, caveat.Message)
		}
		t.Warnings = append(t.Warnings, caveat.Message)
	}
	own, _ := machine.Listener(d.file.Address) // with a manager, this is not seen.PID
	t.Unit, t.Packages = d.unitOf(ctx, own), d.apt.Family(ctx, programOf(own), programOf(seen.PID))
	return t, nil
}

// tryPeers returns which other members cannot be asked. It fails if that is so for this server or its Sentinel.
func (d *Datastore) tryPeers(ctx context.Context) (warnings []string, err error) {
	peers, err := d.peers(ctx)
	if err != nil {
		return nil, err
	}
	for _, address := range slices.Sorted(maps.Keys(peers)) {
		switch err := peers[address]; {
		case err == nil:
		case d.file.Sentinel != nil && address == d.file.Sentinel.Address:
			return nil, fmt.Errorf("%w: %s: %w", ErrSentinel, address, err)
		default:
			warnings = append(warnings, fmt.Sprintf("member %s cannot be asked: %v", address, err))
		}
	}
	return warnings, nil
}

// unitOf returns the service whose main process this is, or "". Any other service, such as cron or a supervisor, contains more than the server.
func (d *Datastore) unitOf(ctx context.Context, pid int) string {
	name := machine.Service(pid)
	if name == "" {
		return ""
	}
	if unit, err := d.systemd.Unit(ctx, name); err != nil || unit.PID != pid {
		return ""
	}
	return strings.TrimSuffix(name, ".service")
}

// programOf returns the path of a process's script or program, or "".
func programOf(pid int) string {
	program, _ := machine.Program(pid)
	return cmp.Or(machine.Script(pid), program)
}
