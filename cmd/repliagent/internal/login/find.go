package login

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent/datastore"
	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/internal/escape"
	"github.com/replicante-io/playbooks/record"
)

// ErrNoServer is wrapped by the error of FindServer if no running server matches the flags.
var ErrNoServer = errors.New("found no")

// FindServer fills in a missing driver or address by detecting the servers that run on this machine. If several servers match, it
// calls choose, which returns the index of one. The result is nil if the flags name a server whose process was not found.
func (d *Dialog) FindServer(ctx context.Context, choose func([]datastore.Found) (int, error)) (*datastore.Found, error) {
	found, sentinels, err := datastore.Find(ctx)
	store := d.Block
	d.sentinels = sentinels
	if store.Driver == "service" || store.Driver != "" && store.Address != "" {
		if at := slices.IndexFunc(found, func(f datastore.Found) bool { return f.Driver == store.Driver && f.IsAt(store.Address) }); at >= 0 {
			d.takeContainer(found[at])
			return &found[at], nil
		}
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("%w; give --driver and --address", err)
	}
	if filepath.IsAbs(store.Address) {
		return nil, errors.New("give --driver too, because --address names a socket")
	}
	if err := datastore.CheckDriver(store.Driver); store.Driver != "" && err != nil {
		return nil, err
	}
	_, port, err := net.SplitHostPort(store.Address)
	if store.Address != "" && err != nil {
		return nil, errors.New("--address must be HOST:PORT, such as 127.0.0.1:6379, or the path of a socket")
	}
	number, _ := strconv.ParseUint(port, 10, 16)
	found = slices.DeleteFunc(found, func(f datastore.Found) bool {
		return cmp.Or(store.Driver, f.Driver) != f.Driver || store.Address != "" && store.Address != f.Address && !slices.Contains(f.Ports, uint16(number))
	})
	if same := slices.IndexFunc(found, func(f datastore.Found) bool { return f.Address == store.Address }); same >= 0 {
		found = found[same : same+1]
	}
	chosen := 0
	switch {
	case len(found) == 0:
		return nil, noServer(store)
	case len(found) > 1:
		if chosen, err = choose(found); err != nil {
			return nil, err
		}
	}
	store.Driver, store.Address = found[chosen].Driver, cmp.Or(store.Address, found[chosen].Address)
	if found[chosen].IsAt(store.Address) {
		d.takeContainer(found[chosen])
	}
	return &found[chosen], nil
}

// TakeServer replaces FindServer for one of the servers that another dialog has found.
func (d *Dialog) TakeServer(finder *Dialog, server datastore.Found) {
	d.Block.Driver, d.Block.Address, d.sentinels = server.Driver, server.Address, finder.sentinels
	d.takeContainer(server)
}

// takeContainer names the server's container in the block, unless the flags name another unit than the one that runs it.
func (d *Dialog) takeContainer(server datastore.Found) {
	if unit := strings.TrimSuffix(d.Block.Unit, ".service"); server.Container != nil && (unit == "" || unit == server.Unit) {
		d.Block.Container, d.Block.Unit, d.project = server.Container, server.Unit, server.Container.Project
	}
	if at := slices.IndexFunc(d.sentinels, func(f datastore.Found) bool { return d.sentinel.Address != "" && f.IsAt(d.sentinel.Address) }); at >= 0 {
		d.sentinel.Container, d.sentinel.Unit = d.sentinels[at].Container, d.sentinels[at].Unit
	}
}

// nearSentinel returns the only Sentinel of the machine, or else the container that belongs to this server, or nil. Among several
// containers, it prefers those of the server's Compose project, then one that monitors the server, then one that no other node has.
func (d *Dialog) nearSentinel(ctx context.Context) *datastore.Found {
	// Only root can start these containers, so they may be sent the login.
	near := slices.DeleteFunc(slices.Clone(d.sentinels), func(f datastore.Found) bool {
		return f.Unreachable != nil || f.Container == nil && len(d.sentinels) > 1
	})
	var free, taken []datastore.Found
	inProject := func(f datastore.Found) bool {
		return f.Container != nil && d.project != "" && f.Container.Project == d.project
	}
	hasProject := slices.ContainsFunc(near, inProject)
	for _, f := range near {
		switch {
		case hasProject && !inProject(f):
		case slices.ContainsFunc(d.TakenSentinels, f.IsAt):
			taken = append(taken, f)
		default:
			free = append(free, f)
		}
	}
	near = append(free, taken...)
	certain := len(near) > 0 && (hasProject || len(d.sentinels) == 1)
	if certain && len(near) == 1 {
		return &near[0]
	}
	if at := slices.IndexFunc(near, func(f datastore.Found) bool { return d.isMonitoredBy(ctx, f) }); at >= 0 {
		return &near[at]
	}
	if certain {
		return &near[0]
	}
	return nil
}

// isMonitoredBy reports whether the server is healthy with a Sentinel, which requires that the Sentinel lists it.
func (d *Dialog) isMonitoredBy(ctx context.Context, f datastore.Found) bool {
	before, tried := d.Block.Sentinel, d.sentinel
	tried.Address, tried.Container, tried.Unit = f.Address, f.Container, f.Unit
	d.Block.Sentinel = &tried
	trial, _, err := d.Try(ctx)
	d.Block.Sentinel = before
	return err == nil && trial.Status == record.StatusHealthy
}

func noServer(wanted *config.Datastore) error {
	what := "datastore that listens on this machine"
	if wanted.Driver != "" || wanted.Address != "" {
		what = cmp.Or(wanted.Driver, "known") + " server at " + cmp.Or(wanted.Address, "any port of this machine")
	}
	if os.Geteuid() != 0 {
		what += "\n  Only your own processes were searched, because you are not root."
	}
	return fmt.Errorf("%w %s", ErrNoServer, what+"\n  Start the datastore, or name it with --driver and --address.")
}

// List returns a numbered line with the flags of each server. Each line begins with a line break.
func List(found []datastore.Found) (list string) {
	for n, f := range found {
		list += fmt.Sprintf("\n  %d  --driver %s --address %s", n+1, f.Driver, escape.Shell(f.Address))
	}
	return list
}
