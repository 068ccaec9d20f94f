// Package postgresql is the driver for PostgreSQL with streaming replication, without a failover manager or under repmgr (repmgr.go). It moves
// the primary's role only as a part of package handover (hand_over.go), for which the user says how clients find the new primary.
//
// A status check first collects the servers' answers (ask.go), and then turns them into facts without further requests (judge.go).
package postgresql

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/pg"
	"github.com/replicante-io/playbooks/internal/agent/needs"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

// Kind describes the driver.
var Kind = driver.Kind{Name: "postgresql", Address: "127.0.0.1:5432", Socket: pg.SocketName, AdmitsSystemUsers: true,
	Logins: []driver.LoginVariables{{User: "POSTGRES_USER", Password: "POSTGRES_PASSWORD", DefaultUser: "postgres"}}, ReleaseIn: pg.ReleaseIn,
	Programs: []string{"postgres", "postmaster"}, Log: dialect,
	Options: []string{"database", "peers", "shard"}, Rights: rights, IsFull: pg.IsFull, StartTLS: pg.StartTLS, Open: open, Moves: true, FenceRestarts: true, Pauses: "repmgr",
	Rewrites:   []string{"postgresql.auto.conf"},
	Individual: []string{"replicas", "wal_bytes", "primary", "upstream", "port", "listen_addresses"}}

func rights(c driver.Config) string {
	name := pg.QuotedUser(c)
	return "-- on the primary; pg_hba.conf of each server must let this user in from all members\n" +
		"CREATE ROLE " + name + " LOGIN PASSWORD 'PASSWORD' IN ROLE pg_read_all_stats, pg_read_all_settings;\n" +
		"-- optional, in the database that the driver logs in to: plans then show what a restart changes\n" + pg.FileGrants(c) + "\n" +
		"-- optional, from version 15: a checkpoint before a stop makes that shorter\n" +
		"GRANT pg_checkpoint TO " + name + ";" + handOverRights(c.HandOver)
}

func handOverRights(c *driver.HandOverConfig) string {
	if c == nil {
		return ""
	}
	return "\n-- for the hand-over, unless the standbys use this role already\n" +
		"CREATE ROLE " + pg.QuotedUser(driver.Config{Login: driver.Login{User: c.Replication.User}}) + " LOGIN REPLICATION PASSWORD 'PASSWORD';\n" +
		"-- pg_hba.conf of each server needs these lines, the second for each other member's address\n" +
		"--   local all postgres peer\n" +
		"--   host replication " + ruleName(c.Replication.User) + " ADDRESS/32 scram-sha-256"
}

type postgresql struct {
	driver.Base
	config  driver.Config
	peers   []string // the addresses in datastore.options.peers
	servers driver.Pool[*pg.Client]
	lines   pg.FirstLines
	mover   *mover // nil unless the agent's file has primary: hand_over
	repmgr  *repmgr

	// Only Status uses the fields below.
	lag        driver.LagTracker[int64]
	senderLags map[int]*driver.LagTracker[int64] // by the PID of the WAL sender
	hadStandby time.Time                         // when the server was last seen as a primary with a standby
	primary    string                            // the address of the server that was last seen as the primary
	source     formerSource
	stopping   int // the PID of the postmaster, cached while it shuts down
	consumers  pg.Consumers
	span       driver.SpanMeter
	stall      driver.Stall[string] // of a standby that does not stream
	loginTried time.Time            // when the driver last tried the login of such a standby
	refused    bool                 // the result of that
}

var (
	_ driver.Cleaner     = (*postgresql)(nil)
	_ driver.Consulter   = (*postgresql)(nil)
	_ driver.Pauser      = (*postgresql)(nil)
	_ driver.LogFinder   = (*postgresql)(nil)
	_ driver.Predictor   = (*postgresql)(nil)
	_ driver.Snapshotter = (*postgresql)(nil)
)

// memory is what the driver passes on to the next agent.
type memory struct {
	Standby driver.LastSeen `json:"standby,omitzero"`
	Primary string          `json:"primary,omitempty"`
	Source  formerSource    `json:"source,omitzero"`
	Repmgr  repmgrMemory    `json:"repmgr,omitzero"`
}

func open(c driver.Config) (driver.Driver, error) {
	p := &postgresql{config: c, peers: strings.Fields(strings.ReplaceAll(c.Options["peers"], ",", " "))}
	if c.HandOver != nil {
		p.mover = &mover{postgresql: p, file: c.HandOver}
		if len(p.peers) == 0 {
			p.peers = c.HandOver.Members
		}
	}
	for _, address := range append([]string{c.Address}, p.peers...) {
		if _, _, err := pg.SplitAddress(address); err != nil {
			return nil, err
		}
	}
	earlier := driver.Recall[memory](c)
	p.hadStandby, p.primary, p.source = earlier.Standby.Time(), earlier.Primary, earlier.Source
	p.repmgr = &repmgr{postgresql: p, known: earlier.Repmgr}
	p.servers.Open = func(address string) *pg.Client { return pg.NewClient(c, address) }
	p.servers.Close = (*pg.Client).Close
	return p, nil
}

func (p *postgresql) own() *pg.Client { return p.servers.Get(p.config.Address) }

func (p *postgresql) Certificates(ctx context.Context) []driver.Presented {
	return p.config.Presented(ctx, driver.ClientPort, pg.StartTLS)
}

func (p *postgresql) Close() {
	p.servers.CloseAll()
	if p.mover != nil {
		p.mover.close()
	}
}

func (p *postgresql) Status(ctx context.Context) (driver.Facts, error) {
	now := time.Now()
	a, err := p.ask(ctx)
	if err != nil {
		return driver.Facts{}, err
	}
	f := judge(p.config, a, now.Sub(p.hadStandby))
	if f.Role == record.RolePrimary && len(a.Own.standbys()) > 0 {
		p.hadStandby = now
	}
	if p.mover != nil && f.HandOverMode == driver.CannotHandOver {
		if err := p.mover.addLongWrite(ctx, &f); err != nil {
			return f, err
		}
	}
	if a.Own != nil {
		f.Revision = a.Own.Reloaded
	}
	p.source.note(a)
	announcePause(p.config, a.Own, &f)
	f.Remember(memory{driver.SeenAt(p.hadStandby, now), p.primary, p.source, p.repmgr.note(a.Own)})
	return f, nil
}

// members returns the addresses of the other members. A primary knows the hosts of its standbys but not their ports. Without the
// "peers" option, the driver assumes that the standbys use the same port as the primary.
func (p *postgresql) members(own *server) []string {
	addresses := slices.Clone(p.peers)
	if own.Standby {
		addresses = append(addresses, own.upstreams()...)
	} else if len(p.peers) == 0 {
		for _, to := range own.standbys() {
			if to.Host != "" {
				addresses = append(addresses, pg.JoinAddress(to.Host, own.Settings["port"]))
			}
		}
	}
	slices.Sort(addresses)
	return slices.Compact(addresses)
}

// Prepare writes these notes before a stop.
const (
	noteMembers  = "members"  // the addresses of the other members
	noteStandbys = "standbys" // the number of connected standbys; set only on a primary
)

// Prepare records the other members, so that Finish can check that none of them has become a second primary. It also runs a
// checkpoint, which shortens the shutdown. A standby that lowers a limit catches up first. A primary pauses repmgr's daemons last,
// so that a slow checkpoint does not prolong the time without a failover.
func (p *postgresql) Prepare(ctx context.Context, notes driver.Notes) error {
	own, err := readServer(ctx, p.own())
	if pg.WithCode(err, pg.CannotConnectNow) != nil {
		return p.repmgr.pauseAll(ctx, notes)
	}
	if err == nil {
		p.repmgr.note(own)
		err = notes.Set(noteMembers, strings.Join(p.members(own), " "))
	}
	if err == nil && !own.Standby {
		err = notes.Set(noteStandbys, strconv.Itoa(len(own.standbys())))
	}
	if err == nil && own.Standby {
		err = p.awaitLoweredLimits(ctx, own)
	}
	if err != nil {
		return err
	}
	if err := p.own().Checkpoint(ctx); err != nil {
		return fmt.Errorf("write a checkpoint: %w", err)
	}
	return p.repmgr.pauseAll(ctx, notes)
}

// Finish resumes repmgr's daemons, but only once there is no second primary.
func (p *postgresql) Finish(ctx context.Context, notes driver.Notes) error {
	if err := p.checkOnlyPrimary(ctx, notes); err != nil {
		return err
	}
	return p.repmgr.resumeAll(ctx, notes)
}

// checkOnlyPrimary checks that there is no second primary, if this server has started as a primary.
func (p *postgresql) checkOnlyPrimary(ctx context.Context, notes driver.Notes) error {
	members := strings.Fields(notes.Get(noteMembers))
	had, _ := strconv.Atoi(notes.Get(noteStandbys))
	if len(members)+had == 0 && notes.Get(noteStopping) == "" {
		return nil
	}
	own, err := readServer(ctx, p.own())
	if err != nil || own.Standby {
		return err
	}
	ctx, cancel := driver.PeerContext(ctx)
	defer cancel()
	wasStandby := notes.Get(noteStandbys) == ""
	warning, err := judgeOnlyPrimary(own, p.askAll(ctx, members), wasStandby, had)
	if warning != nil {
		return driver.Warn(notes, warning)
	}
	return err
}

func (p *postgresql) Peers(ctx context.Context) (map[string]error, error) {
	own, err := readServer(ctx, p.own())
	if err != nil {
		return nil, err
	}
	peers := map[string]error{}
	guessed := !own.Standby && len(p.peers) == 0
	for _, a := range p.askAll(ctx, p.members(own)) {
		switch {
		case pg.RefusesLogin(a.err):
			a.err = &driver.LoginError{Err: a.err}
		case a.err != nil:
		case a.server.System != own.System:
			a.err = errors.New("it has a different system identifier")
		case a.server.is(own) && guessed:
			a.err = errors.New("it is this server")
		case a.server.is(own):
			continue
		}
		if a.err != nil && guessed && reason.Of(a.err).Value().Advice == "" {
			a.err = reason.Errorf("%w", a.err).Advise("if the standby has another address, list the members in datastore.options.peers")
		}
		peers[a.address] = a.err
	}
	return peers, nil
}

// LogFile implements driver.LogFinder.
func (*postgresql) LogFile(_ context.Context, p *needs.Process) string { return pg.LogFile(p) }
