// Package patroni is the driver of PostgreSQL under Patroni 3 and 4. It speaks only to Patroni's REST API, and never pauses or resumes Patroni.
package patroni

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/replicante-io/playbooks/agent"
	"github.com/replicante-io/playbooks/agent/internal/driver"
	"github.com/replicante-io/playbooks/agent/internal/machine"
	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/record"
)

// Kind describes the driver.
var Kind = driver.Kind{Name: "patroni", Address: "127.0.0.1:8008", Programs: []string{"patroni", "patroni.py"}, Manages: "postgres",
	Options: []string{"postgresql"}, Restarts: true, Manager: true, Rights: rights, Open: open}

func rights(c driver.Config) string {
	return "# in the file of each Patroni, which has only this one user; the driver needs none in PostgreSQL\n" +
		"restapi:\n  authentication: {username: " + cmp.Or(c.User, "patroni") + ", password: PASSWORD}"
}

// stateUnknown is that of a server which should run, and does not answer its Patroni.
const stateUnknown = "unknown"

type patroni struct {
	driver.Plain
	config driver.Config
	api    *api

	// Only Status uses the rest.
	settings settings
	known    map[string]*known // by name
	listens  string            // the address of PostgreSQL; "" until it is known
	accepted time.Time         // when Patroni last accepted the login
	plain    string            // the start in which the server was found to have no Citus
}

func open(c driver.Config) (driver.Driver, error) {
	if _, _, err := net.SplitHostPort(c.Address); err != nil || strings.Contains(c.Address, "/") {
		return nil, errors.New("the address must be HOST:PORT of the REST API; datastore.tls turns HTTPS on")
	}
	if c.Password != "" && c.User == "" {
		return nil, errors.New("a password needs datastore.user: the username in restapi.authentication")
	}
	listens := c.Options["postgresql"]
	if _, _, err := net.SplitHostPort(listens); err != nil && listens != "" && driver.Network(listens) != "unix" {
		return nil, fmt.Errorf("the option postgresql must be HOST:PORT or the path of a socket, not %q", listens)
	}
	return &patroni{config: c, api: newAPI(c), known: map[string]*known{}, listens: listens}, nil
}

func (p *patroni) Close() { p.api.client.CloseIdleConnections() }

func (p *patroni) Status(ctx context.Context) (f driver.Facts, err error) {
	own, err := p.api.ownStatus(ctx)
	if errors.Is(err, syscall.ECONNREFUSED) {
		return p.unmanaged(ctx, "Patroni is down")
	}
	if err == nil {
		err = p.checkLogin(ctx)
	}
	if err != nil {
		return f, err
	}
	if major, _, _ := strings.Cut(own.Patroni.Version, "."); major != "3" && major != "4" {
		return driver.Facts{Unsupported: "this is Patroni " + own.Patroni.Version + ", and the driver knows 3 and 4"}, nil
	}
	if !own.runs() {
		return p.notRunning(ctx, own)
	}
	f = p.describe(own)
	c, err := p.api.survey(ctx, own, p.settings)
	if err != nil {
		f.Degrade(wire.StatusUnhealthy, "%s", err)
		f.MarkUnsafe("nobody knows how the other members are")
		return f, nil
	}
	p.settings = c.settings
	p.listens = cmp.Or(p.config.Options["postgresql"], c.self.postgresql(), p.listens)
	f.StoreID, f.Listens, f.Attributes["failover_priority"] = c.self.Name, p.listens, c.self.priority()
	f.MemberID = c.self.Name
	for _, m := range c.Members {
		f.Members = append(f.Members, record.Member{ID: m.Name, Address: m.postgresql()})
	}
	switch {
	case c.settings.standby():
		f.Unsupported = "this is a standby cluster, and the driver knows only clusters that have a primary"
	case p.hasCitus(own):
		f.Unsupported = "the server has loaded Citus, and the driver does not know its groups"
	case own.isPrimary():
		p.judgePrimary(ctx, c, append(c.replicas(), p.remember(c)...), &f)
	default:
		p.judgeReplica(ctx, c, append(c.replicas(), p.remember(c)...), &f)
	}
	return f, nil
}

// checkLogin tries the login now and then. Patroni shows its state to everybody, so a wrong password would show only in the middle of a run.
func (p *patroni) checkLogin(ctx context.Context) error {
	if time.Since(p.accepted) < time.Minute {
		return nil
	}
	if err := p.api.mayCommand(ctx); err != nil {
		return err
	}
	p.accepted = time.Now()
	return nil
}

// describe returns the facts that need no other member.
func (p *patroni) describe(own *status) (f driver.Facts) {
	f.Info = agent.Info{Status: wire.StatusHealthy, Role: "SECONDARY", StartID: own.Started, StoreID: own.Patroni.Name,
		StoreVersion: fmt.Sprintf("%d.%d", own.Version/10000, own.Version%10000), Shards: []agent.Shard{{ID: own.Patroni.Scope}},
		Attributes: map[string]any{"patroni_version": own.Patroni.Version, "paused": own.Pause, "pending_restart": own.Pending, "sync": false}}
	f.SetProduct("Patroni", driver.Release(own.Patroni.Version), "with PostgreSQL", strconv.Itoa(own.Version/10000))
	f.Marks = []string{own.System}
	if own.isPrimary() {
		f.Role, f.Duty, f.Shards[0].Lag = record.RolePrimary, driver.CanHandOver, driver.Seconds(0)
	}
	f.Shards[0].Role, f.Listens = f.Role, p.listens
	if own.Pending {
		f.PendingRestart = "settings wait for a restart"
	}
	if len(own.PendingFor) > 0 {
		f.PendingRestart = "these settings wait for a restart: " + strings.Join(slices.Sorted(maps.Keys(own.PendingFor)), ", ")
	}
	return f
}

// notRunning returns the facts of a member whose Patroni answers, but whose PostgreSQL does not.
func (p *patroni) notRunning(ctx context.Context, own *status) (f driver.Facts, err error) {
	switch {
	case own.State == stateUnknown || own.State == "stop failed":
		return p.unmanaged(ctx, "Patroni reports PostgreSQL as "+own.State)
	case slices.Contains([]string{"starting", "creating replica", "initializing new cluster", "running custom bootstrap script"}, own.State):
		f.Degrade(wire.StatusJoining, "Patroni reports PostgreSQL as %s", own.State)
		f.MarkUnsafe("it is starting or copying its data")
	default:
		f.Degrade(wire.StatusUnavailable, "Patroni reports PostgreSQL as %s", own.State)
	}
	if own.Pause {
		f.MarkUnsafe(paused)
	}
	return f, nil
}

// unmanaged finds out whether PostgreSQL is down, if Patroni cannot tell. A server outlives its Patroni, even as the primary.
func (p *patroni) unmanaged(ctx context.Context, why string) (f driver.Facts, err error) {
	if p.listens == "" {
		return f, fmt.Errorf("%s, and PostgreSQL may still serve; to let the driver find out, set datastore.options.postgresql", why)
	}
	conn, err := (&net.Dialer{}).DialContext(ctx, driver.Network(p.listens), p.listens)
	switch {
	case err == nil:
		_ = conn.Close()
		return f, fmt.Errorf("%s, but PostgreSQL still listens at %s", why, p.listens)
	case !errors.Is(err, syscall.ECONNREFUSED) && !errors.Is(err, syscall.ENOENT):
		return f, fmt.Errorf("%s, and PostgreSQL may still serve: %w", why, err)
	}
	f.Degrade(wire.StatusUnavailable, "%s, and nothing listens at %s", why, p.listens)
	return f, nil
}

// hasCitus looks at the libraries of the server's process, once for each start. Patroni's API shows a group of Citus as an ordinary cluster.
func (p *patroni) hasCitus(own *status) bool {
	if p.plain == own.Started || p.listens == "" {
		return false
	}
	pid, _ := machine.Listener(p.listens) // 0 has no file
	loaded, _ := os.ReadFile(fmt.Sprintf("/proc/%d/maps", pid))
	if bytes.Contains(loaded, []byte("/citus.so")) {
		return true
	}
	p.plain = own.Started
	return false
}

func (p *patroni) Peers(ctx context.Context) (map[string]error, error) {
	own, err := p.api.ownStatus(ctx)
	if err != nil {
		return nil, err
	}
	if err := p.api.mayCommand(ctx); err != nil {
		return nil, err
	}
	c, err := p.api.survey(ctx, own, settings{})
	if err != nil {
		return nil, err
	}
	peers := map[string]error{}
	for _, m := range c.Members {
		if m != c.self {
			peers[m.URL] = m.err
		}
	}
	return peers, nil
}
