package redis

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/replicante-io/playbooks/agent/internal/driver"
	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/failpoint"
	"github.com/replicante-io/playbooks/record"
)

// sentinel is the Sentinel that the file names.
type sentinel struct {
	client  *goredis.Client
	address string
	name    string // "": the only one that it has
}

// group is a primary with its replicas and the other Sentinels, as one Sentinel sees them.
type group struct {
	fields              // of the primary
	replicas, sentinels []fields
	noQuorum            error
}

func flagged(f fields, flags ...string) bool {
	return slices.ContainsFunc(strings.Split(f["flags"], ","), func(flag string) bool { return slices.Contains(flags, flag) })
}

func isDown(f fields) bool { return flagged(f, "s_down", "o_down", "disconnected") }

func (s *sentinel) list(ctx context.Context, args ...any) (all []fields, err error) {
	command := goredis.NewMapStringStringSliceCmd(ctx, append([]any{"SENTINEL"}, args...)...)
	if err := s.client.Process(ctx, command); err != nil {
		return nil, fmt.Errorf("the Sentinel at %s cannot be asked: %w", s.address, withKeys(err, "datastore.sentinel"))
	}
	for _, item := range command.Val() {
		all = append(all, item)
	}
	return all, nil
}

func (s *sentinel) group(ctx context.Context) (*group, error) {
	primaries, err := s.list(ctx, "MASTERS")
	if err != nil {
		return nil, err
	}
	var names []string
	for _, primary := range primaries {
		names = append(names, primary["name"])
	}
	primaries = slices.DeleteFunc(primaries, func(f fields) bool { return s.name != "" && f["name"] != s.name })
	if len(primaries) != 1 {
		return nil, fmt.Errorf("the Sentinel at %s watches %q; set datastore.sentinel.name to the one of this server", s.address, names)
	}
	g := &group{fields: primaries[0]}
	if g.replicas, err = s.list(ctx, "REPLICAS", g.text("name")); err != nil {
		return nil, err
	}
	if g.sentinels, err = s.list(ctx, "SENTINELS", g.text("name")); err != nil {
		return nil, err
	}
	g.noQuorum = s.client.Do(ctx, "SENTINEL", "CKQUORUM", g.text("name")).Err()
	return g, nil
}

// promotable returns the replicas that Sentinel may promote, if they are up.
func (g *group) promotable() []fields {
	return slices.DeleteFunc(slices.Clone(g.replicas), func(f fields) bool { return f["slave-priority"] == "0" })
}

// obstacle returns why no server of the group should stop or hand its role over now, or nil.
func (g *group) obstacle() error {
	down := slices.DeleteFunc(slices.Clone(g.sentinels), func(f fields) bool { return !flagged(f, "s_down") })
	switch {
	case flagged(g.fields, "failover_in_progress"):
		return errors.New("a failover by Sentinel is under way")
	case g.noQuorum != nil:
		return fmt.Errorf("the Sentinels could not fail over: %w", g.noQuorum)
	case len(down) > 0 && int64(len(g.sentinels)-len(down)) < max(g.number("quorum"), int64(len(g.sentinels)+1)/2+1): // a reboot stops this one too
		return fmt.Errorf("the Sentinel at %s is down, and the others have none to spare", down[0].address())
	}
	return nil
}

// judgeSentinel adds what Sentinel says about a server. Primary may be nil. It returns how many other replicas are down.
func (r *redis) judgeSentinel(ctx context.Context, own, primary *server, f *driver.Facts) (missing int) {
	s := r.sentinel
	f.Attributes["topology"], f.Companions = "sentinel", []string{s.address}
	if own.isPrimary() {
		f.Duty = driver.CanHandOver
	}
	g, err := s.group(ctx)
	if err != nil {
		f.Degrade(wire.StatusUnhealthy, "%s", err)
		f.MarkUnsafe("nobody knows whether Sentinel could fail over")
		return 0
	}
	f.Shards[0].ID, f.Attributes["sentinel_primary"] = g.text("name"), g.address()
	if err := g.obstacle(); err != nil {
		f.MarkUnsafe("%s", err)
	}
	entries := append([]fields{g.fields}, g.replicas...)
	listed := r.find(ctx, entries, own)
	f.Members, f.MemberID = nil, ""
	for i, entry := range entries {
		f.Members = append(f.Members, record.Member{ID: entry.address()})
		if i == listed {
			f.MemberID = entry.address()
		}
	}
	switch {
	case own.isPrimary() && listed > 0: // it has come back after its failover, or is being promoted: clients do not know it as the primary
		f.Role, f.Shards[0].Role, f.Shards[0].Lag, f.Duty, f.Loss = "RECOVERING", "RECOVERING", nil, driver.None, ""
		f.Degrade(wire.StatusUnhealthy, "it takes itself for the primary, but Sentinel names %s", g.address())
		f.MarkUnsafe("its role is not settled")
	case f.Status != wire.StatusHealthy && !own.isPrimary(): // it has a better reason
	case primary != nil && r.find(ctx, entries[:1], primary) < 0:
		f.Degrade(wire.StatusUnhealthy, "Sentinel does not yet agree on the primary: it names %s", g.address())
	case !own.isPrimary() && (listed <= 0 || isDown(entries[listed])):
		f.Degrade(wire.StatusUnhealthy, "Sentinel does not yet count it as a replica that is up")
	case own.isPrimary() && len(g.replicas)+len(own.replicas()) == 0:
		f.Duty = driver.Alone
	case own.isPrimary() && len(g.replicas) > 0 && len(g.promotable()) == 0:
		f.Duty = driver.CannotHandOver
	}
	return len(slices.DeleteFunc(slices.Clone(g.replicas), func(replica fields) bool { return !isDown(replica) }))
}

// find returns which of Sentinel's entries is a server, or -1. Sentinel learns the id of a new process only after seconds, so it then asks them.
func (r *redis) find(ctx context.Context, entries []fields, s *server) int {
	if at := slices.IndexFunc(entries, func(entry fields) bool { return entry["runid"] == s.text("run_id") }); at >= 0 {
		return at
	}
	return slices.Index(driver.Each(entries, func(entry fields) bool {
		theirs, err := readInfo(ctx, r.servers.Get(entry.address()))
		return err == nil && theirs.text("run_id") == s.text("run_id")
	}), true)
}

// The notes about a pause of writes.
const (
	notePaused = "paused"  // the address that Sentinel had for this server
	noteWary   = "wary"    // until when Sentinel may fail over because of the pause
	noteAsked  = "asked"   // Sentinel may have been asked for the failover
	noteRunID  = "process" // the run id of the process that is paused
)

// longestPause ends a pause of writes even if the agent is gone.
const longestPause = 3 * time.Minute

// handOverBySentinel fails over without a loss. After SENTINEL FAILOVER alone, the old primary would go on acknowledging writes, and then drop
// them. So writes are paused until all replicas have them, and endPause makes this server a replica before it lets them go on.
func (r *redis) handOverBySentinel(ctx context.Context, own *server, notes driver.Notes) error {
	g, err := r.sentinel.group(ctx)
	if err != nil {
		return err
	}
	if r.find(ctx, []fields{g.fields}, own) < 0 {
		return fmt.Errorf("the Sentinel does not name this server as the primary, but %s", g.address())
	}
	candidates := slices.DeleteFunc(g.promotable(), isDown)
	if len(candidates) == 0 {
		return errors.New("the Sentinel knows no replica that is up and may be promoted")
	}
	if err := cmp.Or(g.obstacle(), r.allFit(ctx, own, candidates)); err != nil {
		return err
	}
	if err := r.mayEndPause(ctx); err != nil {
		return fmt.Errorf("a pause of writes could not be ended, so none was begun; repliagent check prints the rights: %w", err)
	}
	downAfter := time.Duration(g.number("down-after-milliseconds")) * time.Millisecond
	for _, note := range [][2]string{{noteWary, time.Now().Add(downAfter + 15*time.Second).Format(time.RFC3339)}, {noteRunID, own.text("run_id")}, {notePaused, g.address()}} {
		if err := notes.Set(note[0], note[1]); err != nil {
			return err
		}
	}
	pausing, cancel := context.WithTimeout(ctx, min(downAfter/2, 5*time.Second)) // after down-after, a paused primary looks down
	defer cancel()
	if err := r.own().Do(pausing, "CLIENT", "PAUSE", longestPause.Milliseconds(), "WRITE").Err(); err != nil {
		return fmt.Errorf("pause writes: %w", err)
	}
	failpoint.Point(failpoint.HandingOver)
	if own, err = readInfo(pausing, r.own()); err == nil {
		err = r.allFit(pausing, own, candidates)
	}
	if err == nil {
		err = notes.Set(noteAsked, "yes")
	}
	if err != nil {
		return err
	}
	return r.sentinel.failOver(ctx, g)
}

// mayEndPause tries the commands that endPause needs. The server checks the right to REPLICAOF first, and then refuses the port.
func (r *redis) mayEndPause(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	if err := r.own().Do(ctx, "REPLICAOF", "localhost", "no-port").Err(); goredis.HasErrorPrefix(err, "NOPERM") || goredis.HasErrorPrefix(err, "unknown command") {
		return err
	}
	return r.own().Do(ctx, "CLIENT", "UNPAUSE").Err()
}

// allFit returns why any of the replicas lacks something that the primary had. Sentinel chooses among them by priority, not by what they have.
func (r *redis) allFit(ctx context.Context, own *server, replicas []fields) error {
	return errors.Join(driver.Each(replicas, func(replica fields) error {
		_, err := r.fit(ctx, own, replica.address())
		return err
	})...)
}

// failOver asks for a failover, and waits until Sentinel names another primary.
func (s *sentinel) failOver(ctx context.Context, g *group) error {
	const patience = 30 * time.Second
	asking, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	if err := s.client.Do(asking, "SENTINEL", "FAILOVER", g.text("name")).Err(); err != nil {
		return fmt.Errorf("SENTINEL FAILOVER: %w", err)
	}
	failpoint.Point(failpoint.HandingOver)
	return driver.Await(ctx, patience, func(ctx context.Context) error {
		named, err := s.named(ctx, g)
		if err == nil && named == g.address() {
			return errors.New("the Sentinel has promoted no replica; see its log")
		}
		return err
	})
}

// named returns the primary that Sentinel gives to clients. That is the new one as soon as it is promoted.
func (s *sentinel) named(ctx context.Context, g *group) (string, error) {
	parts, err := s.client.Do(ctx, "SENTINEL", "GET-MASTER-ADDR-BY-NAME", g.text("name")).StringSlice()
	if err != nil || len(parts) != 2 {
		return "", fmt.Errorf("the Sentinel at %s names no primary: %w", s.address, cmp.Or(err, errors.ErrUnsupported))
	}
	return net.JoinHostPort(parts[0], parts[1]), nil
}

// endPause lets writes go on: as a replica if another server has been promoted, and as the primary if none will be.
func (r *redis) endPause(ctx context.Context, notes driver.Notes) error {
	own, err := readInfo(ctx, r.own())
	if err != nil || own.text("run_id") != notes.Get(noteRunID) { // a new process is not paused, and Sentinel tells it its role
		return err
	}
	if r.sentinel != nil {
		if err := r.takeRole(ctx, notes); err != nil {
			return fmt.Errorf("writes are paused for a hand-over: %w", err)
		}
	}
	if err := r.own().Do(ctx, "CLIENT", "UNPAUSE").Err(); err != nil {
		return fmt.Errorf("end the pause of writes: %w", err)
	}
	return nil
}

// takeRole makes the paused server a replica if Sentinel has promoted another. Sentinel cannot, because the pause holds its commands too.
// It returns an error while that is undecided.
func (r *redis) takeRole(ctx context.Context, notes driver.Notes) error {
	wary, _ := time.Parse(time.RFC3339, notes.Get(noteWary))
	g, err := r.sentinel.group(ctx)
	if err != nil && notes.Get(noteAsked) == "" {
		return nil
	} else if err != nil {
		return err
	}
	named, err := r.sentinel.named(ctx, g)
	switch {
	case err != nil:
		return err
	case named != notes.Get(notePaused):
		if err := follow(ctx, r.own(), named); err != nil {
			return err
		}
		if err := r.own().ConfigRewrite(ctx).Err(); err != nil {
			return driver.Warn(notes, "CONFIG REWRITE has failed (%s), so the server starts as a second primary until Sentinel corrects that; "+
				"add replicaof to its file", err)
		}
	case flagged(g.fields, "failover_in_progress"), flagged(g.fields, "s_down", "o_down") && time.Now().Before(wary):
		return errors.New("the Sentinels are failing over")
	}
	return nil
}
