// Package patroni is the driver for PostgreSQL under Patroni 3 and 4. It needs only Patroni's REST API, and never pauses or resumes Patroni.
//
// A status check first collects the members' answers (ask.go), and then turns them into facts without further requests (judge.go).
package patroni

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/pg"
	"github.com/replicante-io/playbooks/internal/agent/needs"
	"github.com/replicante-io/playbooks/record"
)

// Kind describes the driver.
var Kind = driver.Kind{Name: "patroni", Address: "127.0.0.1:8008", LocalLogin: true, Programs: []string{"patroni", "patroni.py"}, Manages: "postgres", DependsOn: dependsOn,
	ManagedSocket: "postgresql", Log: dialect,
	Options: []string{"postgresql"}, Sections: []string{"sql"}, Restarts: true, Manager: true, Elects: true, Rights: rights, StartTLS: pg.StartTLS, Open: open, ReleaseIn: pg.ReleaseIn,
	Rewrites:   []string{"postgresql.conf", "postgresql.auto.conf", "patroni.dynamic.json"},
	Individual: []string{"leader", "sync", "port", "listen_addresses"}}

func rights(c driver.Config) string {
	return "# in the file of each Patroni, which has only this one user; the driver needs none in PostgreSQL\n" +
		"restapi:\n  authentication: {username: " + cmp.Or(c.User, "patroni") + ", password: PASSWORD}\n" +
		"-- optional, in PostgreSQL, for datastore.sql: plans then show all that a restart changes\n" +
		"CREATE ROLE " + pg.QuotedUser(sqlConfig(c)) + " LOGIN PASSWORD 'PASSWORD' IN ROLE pg_read_all_settings;\n" + pg.FileGrants(sqlConfig(c)) + "\n" +
		"-- optional: runs then also wait for pg_rewind and for backups that call pg_backup_start()\n" +
		"GRANT pg_read_all_stats TO " + pg.QuotedUser(sqlConfig(c)) + ";"
}

// stateUnknown is the state that Patroni reports if PostgreSQL should be running but does not answer.
const stateUnknown = "unknown"

type patroni struct {
	driver.Base
	config driver.Config
	api    *api
	// justEdited is true if the last status check found a change of /config that Patroni may not have processed.
	justEdited atomic.Bool
	pid        atomic.Int64           // see postmaster()
	reported   atomic.Value           // the []record.NodeReason of the last status check
	sqlAddress atomic.Pointer[string] // a copy of listens; nil until it is known
	watch      workWatch
	lines      pg.FirstLines
	toldDuties sync.Map // the names of the members that have answered askDuties

	// Only Status uses the fields below.
	edits    edits
	started  string // see noteEdits
	recalled bool   // true while edits comes from the previous agent
	writes   writesMemory
	span     driver.SpanMeter
	stall    driver.Stall[string] // of a replica that does not follow
	known    map[string]*known    // by member name
	listens  string               // the address of PostgreSQL; "" until it is known
	accepted time.Time            // when Patroni last accepted the login
	noCitus  string               // the start time of the PostgreSQL process, cached once a check has found no Citus in it
}

var (
	_ driver.Switcher    = (*patroni)(nil)
	_ driver.Restarter   = (*patroni)(nil)
	_ driver.LogFinder   = (*patroni)(nil)
	_ driver.Predictor   = (*patroni)(nil)
	_ driver.Snapshotter = (*patroni)(nil)
)

// LogFile implements driver.LogFinder.
func (*patroni) LogFile(_ context.Context, p *needs.Process) string { return pg.LogFile(p) }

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
	p := &patroni{config: c, api: newAPI(c), known: map[string]*known{}, listens: listens}
	p.recall(driver.Recall[memory](c))
	return p, nil
}

func (p *patroni) Close() {
	p.api.client.CloseIdleConnections()
	p.watch.close()
}

// postmaster returns the PID that a status check has last found for PostgreSQL, or 0.
func (p *patroni) postmaster() int { return int(p.pid.Load()) }

func (p *patroni) reportedWork() []record.NodeReason {
	work, _ := p.reported.Load().([]record.NodeReason)
	return work
}

func (p *patroni) Status(ctx context.Context) (driver.Facts, error) {
	began := time.Now()
	a, err := p.ask(ctx)
	if err != nil {
		return driver.Facts{}, err
	}
	f := judge(a)
	judgeWrites(a, &f)
	if a.ClusterError == "" { // an unreadable DCS is not part of a healthy switchover, and the alarm has to name it
		p.writes.dropAdviceIfBrief(&f, p.handsOver(), time.Now())
	}
	p.reported.Store(f.OtherWork())
	if p.listens != "" {
		p.sqlAddress.Store(new(p.listens))
	}
	f.Revision = fmt.Sprint(p.edits.Values, p.justEdited.Load())
	f.Remember(p.memory(began))
	return f, nil
}

func (p *patroni) Peers(ctx context.Context) (map[string]error, error) {
	own, err := p.api.ownStatus(ctx)
	if err != nil {
		return nil, err
	}
	if err := p.api.checkCommandLogin(ctx); err != nil {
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
