// Package postgresql is the driver of PostgreSQL with streaming replication and no failover manager. It never hands a role over: clients would
// not find the new primary.
package postgresql

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/agent"
	"github.com/replicante-io/playbooks/agent/internal/driver"
	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/record"
)

// Kind describes the driver.
var Kind = driver.Kind{Name: "postgresql", Address: "127.0.0.1:5432", Programs: []string{"postgres", "postmaster"},
	Options: []string{"database", "peers", "shard"}, Rights: rights, Open: open}

func rights(c driver.Config) string {
	name := `"` + strings.ReplaceAll(user(c), `"`, `""`) + `"`
	return "-- on the primary; pg_hba.conf of each server must let this user in from all members\n" +
		"CREATE ROLE " + name + " LOGIN PASSWORD 'PASSWORD' IN ROLE pg_read_all_stats, pg_read_all_settings;\n" +
		"-- optional, from version 15: a checkpoint before a stop makes that shorter\n" +
		"GRANT pg_checkpoint TO " + name + ";"
}

type postgresql struct {
	driver.Plain
	config  driver.Config
	peers   []string // of the option
	servers driver.Pool[*client]

	// Only Status uses the rest.
	trail        driver.LagTracker[int64]
	senderTrails map[int]*driver.LagTracker[int64] // by the sender's process
	followed     time.Time                    // when it was last seen as a primary with a standby
}

func open(c driver.Config) (driver.Driver, error) {
	p := &postgresql{config: c, peers: strings.Fields(strings.ReplaceAll(c.Options["peers"], ",", " "))}
	for _, address := range append([]string{c.Address}, p.peers...) {
		if _, _, err := splitAddress(address); err != nil {
			return nil, err
		}
	}
	p.servers.Open = func(address string) *client { return newClient(c, address) }
	p.servers.Close = (*client).close
	return p, nil
}

func (p *postgresql) own() *client { return p.servers.Get(p.config.Address) }

func (p *postgresql) Close() { p.servers.CloseAll() }

func (p *postgresql) Status(ctx context.Context) (f driver.Facts, err error) {
	asked := time.Now()
	own, err := readServer(ctx, p.own())
	if said := withCode(err, cannotConnectNow); said != nil {
		return closed(said.Message, said.Detail), nil
	}
	if err != nil {
		return f, err
	}
	if why := own.unsupported(); why != "" {
		return driver.Facts{Unsupported: why}, nil
	}
	f.Info = agent.Info{Status: wire.StatusHealthy, Role: "SECONDARY", StartID: own.Started, StoreID: p.config.Address, StoreVersion: own.Version,
		Shards:     []agent.Shard{{ID: cmp.Or(p.config.Options["shard"], "data")}},
		Attributes: map[string]any{"replicas": len(own.standbys()), "wal_bytes": own.Flushed}}
	f.SetProduct("PostgreSQL", strconv.Itoa(own.Major))
	f.Marks = []string{own.System}
	if own.Pending != "" {
		f.PendingRestart = "these settings wait for a restart: " + own.Pending
	}
	for _, to := range own.Senders {
		if to.State == "backup" {
			f.MarkUnsafe("%s is taking a base backup from it", to)
		}
	}
	if own.Standby {
		p.judgeStandby(ctx, own, &f)
	} else {
		f.Role, f.Shards[0].Lag = record.RolePrimary, driver.Seconds(0)
		f.MemberID, f.Members = driver.PrimaryID, own.family()
		p.judgePrimary(ctx, own, asked, &f)
	}
	f.Shards[0].Role = f.Role
	return f, nil
}

// closed returns the facts of a server that lets nobody in. One code stands for all reasons. If the text is not English, it counts as starting.
func closed(message, detail string) (f driver.Facts) {
	switch {
	case strings.Contains(message, "shutting down"):
		f.Degrade(wire.StatusUnavailable, "%s", message)
	case strings.Contains(detail, "Hot standby mode is disabled"):
		f.Unsupported = "it is a standby that takes no connections; set hot_standby = on"
	default:
		f.Degrade(wire.StatusJoining, "%s", message)
		f.MarkUnsafe("it is starting or recovering, and its role is not known")
	}
	return f
}

// answer is that of another member.
type answer struct {
	address string
	server  *server
	err     error
}

func (p *postgresql) askAll(ctx context.Context, addresses []string) []answer {
	return driver.Each(addresses, func(address string) answer {
		theirs, err := readServer(ctx, p.servers.Get(address))
		return answer{address, theirs, err}
	})
}

// members returns the addresses of other members. A server knows the hosts of its standbys, but not their ports, so it assumes its own.
func (p *postgresql) members(own *server) []string {
	addresses := slices.Clone(p.peers)
	if own.Standby {
		addresses = append(addresses, own.upstreams()...)
	} else if len(p.peers) == 0 {
		for _, to := range own.standbys() {
			if to.Host != "" {
				addresses = append(addresses, joinAddress(to.Host, own.Settings["port"]))
			}
		}
	}
	slices.Sort(addresses)
	return slices.Compact(addresses)
}

// The notes about a stop.
const (
	noteMembers  = "members"  // their addresses
	noteStandbys = "standbys" // how many streamed from it, if it was the primary
)

// Prepare notes who could be a second primary afterwards. Its checkpoint leaves less to write while the server takes no connections.
func (p *postgresql) Prepare(ctx context.Context, notes driver.Notes) error {
	own, err := readServer(ctx, p.own())
	if withCode(err, cannotConnectNow) != nil {
		return nil
	}
	if err == nil {
		err = notes.Set(noteMembers, strings.Join(p.members(own), " "))
	}
	if err == nil && !own.Standby {
		err = notes.Set(noteStandbys, strconv.Itoa(len(own.standbys())))
	}
	if err != nil {
		return err
	}
	if _, err := p.own().run(ctx, "CHECKPOINT"); err != nil && withCode(err, notAllowed) == nil {
		return fmt.Errorf("write a checkpoint: %w", err)
	}
	return nil
}

// Finish checks that a server which has started as a primary is the only one. A standby that streams from it again is none, even if it cannot
// be asked. One that does neither may be dead, so after a while it is only a warning.
func (p *postgresql) Finish(ctx context.Context, notes driver.Notes) error {
	const patience = 30 * time.Second
	members := strings.Fields(notes.Get(noteMembers))
	had, _ := strconv.Atoi(notes.Get(noteStandbys))
	if len(members)+had == 0 {
		return nil
	}
	own, err := readServer(ctx, p.own())
	if err != nil || own.Standby {
		return err
	}
	ctx, cancel := driver.PeerContext(ctx)
	defer cancel()
	var unknown error
	for _, a := range p.askAll(ctx, members) {
		if a.err != nil {
			unknown = fmt.Errorf("%s cannot be asked: %w", a.address, a.err)
		} else if !a.server.Standby && a.server.System == own.System && !a.server.is(own) {
			return fmt.Errorf("%s is a primary too; stop one of the two, and make it a standby of the other", a.address)
		}
	}
	if wasStandby := notes.Get(noteStandbys) == ""; wasStandby && unknown != nil && len(own.standbys()) == 0 { // with standbys, it has been promoted
		return fmt.Errorf("it was a standby and has started as a primary, and %w", unknown)
	}
	switch back := len(own.standbys()); {
	case back >= had:
		return nil
	case own.Uptime < patience.Seconds():
		return fmt.Errorf("%d of its %d standbys have connected again", back, had)
	default:
		return driver.Warn(notes, "only %d of its %d standbys have connected again; check that the others are neither down nor promoted", back, had)
	}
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
		case a.err != nil:
		case a.server.System != own.System:
			a.err = errors.New("it has another database")
		case a.server.is(own) && guessed:
			a.err = errors.New("it is this server")
		case a.server.is(own):
			continue
		}
		if a.err != nil && guessed {
			a.err = fmt.Errorf("%w; if the standby has another address, list the members in datastore.options.peers", a.err)
		}
		peers[a.address] = a.err
	}
	return peers, nil
}
