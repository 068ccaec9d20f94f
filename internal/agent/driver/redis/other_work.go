package redis

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

// workWatch remembers what earlier checks have seen of other work, such as backups and reshardings.
type workWatch struct {
	mu         sync.Mutex // no other lock is taken while mu is held
	since      time.Time  // the first of the checks in a row that have found work
	resharding resharding
}

// workAnswers holds what other members say about work that concerns this primary.
type workAnswers struct {
	replicas  []*server  // an element is nil if the replica has not answered
	primaries []*cluster // the same applies here
}

// otherWork returns the work that a hand-over or a stop would break. The argument c is nil outside Cluster. Of the other primaries, it
// asks only those at the given addresses, and the primary that last had an open slot.
func (r *redis) otherWork(ctx context.Context, own *server, c *cluster, primaries ...string) []record.NodeReason {
	var a workAnswers
	if own.isPrimary() {
		if open := r.work.openAt(); open != "" {
			primaries = append(primaries, open)
		}
		a = r.askWork(ctx, own, primaries)
	}
	return r.work.judge(own, c, a, time.Now())
}

func (r *redis) askWork(ctx context.Context, own *server, primaries []string) (a workAnswers) {
	ctx, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
	defer cancel()
	var asking sync.WaitGroup
	asking.Go(func() {
		a.primaries = driver.Each(primaries, func(address string) *cluster {
			if theirs, err := readCluster(ctx, r.servers.Get(address)); err == nil {
				theirs.self.address = address
				return theirs
			}
			return nil
		})
	})
	a.replicas = driver.Each(own.replicaAddresses(), func(address string) *server {
		if text, err := r.servers.Get(address).Info(ctx, "replication").Result(); err == nil {
			return &server{Address: address, Info: parseFields(text, "\n", ":")}
		}
		return nil
	})
	asking.Wait()
	return a
}

// refuseNewWork is the last check of a hand-over that began at the given time. It lets older work pass: the agent has seen that work
// in its own check, so the run must have an override.
func (r *redis) refuseNewWork(ctx context.Context, began time.Time) error {
	const sinceAgentsCheck = 2 * time.Second
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	own, err := readServer(ctx, r.own())
	if err != nil {
		return err
	}
	var c *cluster
	var primaries []string
	if own.Info.is("cluster_enabled") {
		if c, err = readCluster(ctx, r.own()); err != nil {
			return err
		}
		primaries = c.otherOwners()
	}
	if work := r.otherWork(ctx, own, c, primaries...); len(work) > 0 && r.work.beganAfter(began.Add(-sinceAgentsCheck)) {
		work[0].Advice = "" // it has whole sentences, and the node's report shows it
		return reason.Errorf("%w", reason.Wrap(work[0]))
	}
	return nil
}

func (w *workWatch) openAt() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.resharding.openAt
}

func (w *workWatch) beganAfter(t time.Time) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.since.After(t)
}

func (w *workWatch) judge(own *server, c *cluster, a workAnswers, now time.Time) []record.NodeReason {
	w.mu.Lock()
	defer w.mu.Unlock()
	var f driver.Facts
	if c != nil {
		c.migrates = c.migrates || own.migratesSlots()
		// redis-cli tells every primary about each moved slot, and gives up if any of them has stopped or become a replica.
		if what := w.resharding.observe(c, a.primaries, now); what != nil && c.self.has("master") {
			f.AddWork(record.WorkResharding, time.Time{}, what.
				Advise("If no resharding is running any more, list the open slots with redis-cli --cluster check, and finish their move."))
		}
	}
	if c == nil || !c.migrates || !own.isPrimary() { // Redis reports the snapshot of a migration as a BGSAVE
		own.judgeBackups(a.replicas, &f)
	}
	w.since = cmp.Or(w.since, now)
	if len(f.OtherWork()) == 0 {
		w.since = time.Time{}
	}
	return f.OtherWork()
}

// reshardingQuiet is how long no slot must have moved before a resharding counts as over.
const reshardingQuiet = 15 * time.Second

// resharding recognizes a resharding even between two slots, when no slot is open. Each move shifts the borders of the slot ranges
// permanently, so no status check can miss it. A failover changes only the owner of the ranges.
type resharding struct {
	borders []int     // the first slot of each range, sorted
	near    int       // the first border that this resharding has shifted
	movedAt time.Time // when a check last found other borders

	open     *reason.Reason // describes the slot that was last seen open
	openSeen time.Time
	openAt   string // the address of the primary with that slot; empty if that is this server
}

// observe describes the resharding that is under way, or returns nil.
func (r *resharding) observe(own *cluster, others []*cluster, now time.Time) *reason.Reason {
	recent := func(t time.Time) bool { return now.Sub(t) < reshardingQuiet }
	if borders := own.borders(); own.covered { // during a failover, slots can be without an owner for a moment
		if slot, moved := shiftedBorder(r.borders, borders); moved && r.borders != nil {
			if !recent(r.movedAt) {
				r.near = slot
			}
			r.movedAt = now
		}
		r.borders = borders
	}
	if !recent(r.openSeen) {
		r.openAt = ""
	}
	for _, c := range others {
		if c != nil && c.openSlot() != nil {
			r.open, r.openSeen, r.openAt = reason.Errorf("on the primary %s, %s", reason.Named(c.self.address), c.openSlot()), now, c.self.address
		}
	}
	if slot := own.openSlot(); slot != nil {
		r.open, r.openSeen, r.openAt = reason.Errorf("hash slots are migrating to or from this server: %s", slot), now, ""
	}
	switch {
	case recent(r.movedAt): // unlike the open slot, this text does not change with each check
		return reason.Errorf("a resharding has moved slots within the last %s, first near slot %d", reshardingQuiet, r.near)
	case recent(r.openSeen):
		return r.open
	}
	return nil
}

// shiftedBorder returns the lowest slot that only one of two sorted lists has.
func shiftedBorder(a, b []int) (slot int, found bool) {
	for len(a) > 0 && len(b) > 0 && a[0] == b[0] {
		a, b = a[1:], b[1:]
	}
	if rest := slices.Concat(a, b); len(rest) > 0 {
		return slices.Min(rest), true
	}
	return 0, false
}

func (c *cluster) borders() (all []int) {
	for _, m := range c.members {
		for _, r := range m.ranges {
			all = append(all, r[0])
		}
	}
	slices.Sort(all)
	return all
}

// openSlot describes a slot that is moving to or from the server, or returns nil.
func (c *cluster) openSlot() *reason.Reason {
	for arrow, direction := range map[string]string{"->-": "to", "-<-": "from"} {
		if slot, id, found := strings.Cut(strings.Trim(c.self.moving, "[]"), arrow); found {
			other := append(c.where(func(m *member) bool { return m.id == id }), member{address: short(id)})[0]
			return reason.Errorf("slot %s is on its way %s %s", slot, direction, reason.Named(other.address))
		}
	}
	if c.self.moving != "" || c.migrates {
		return reason.Text("a slot migration is running")
	}
	return nil
}

// migratesSlots reports whether Valkey has a connection for CLUSTER MIGRATESLOTS. Unlike CLUSTER GETSLOTMIGRATIONS, these fields need
// no further right.
func (s *server) migratesSlots() bool {
	return s.Info.nonzero("mem_cluster_slot_import") || s.Info.nonzero("mem_cluster_slot_export") || s.Info.nonzero("slot_migration_fork_in_progress")
}

// judgeBackups reports dumps and saves. A dump from a replica counts for the primary too, because a replica drops such a client when
// its primary changes.
func (s *server) judgeBackups(replicas []*server, f *driver.Facts) {
	const checkJob = "If that takes too long, check the backup job on that machine, such as redis-cli --rdb."
	for _, from := range append([]*server{s}, replicas...) {
		if from == nil {
			continue
		}
		for _, client := range from.syncClients() {
			what := reason.Errorf("a client at %s is downloading a dump", client["ip"])
			if from != s {
				what = reason.Errorf("%s from the replica %s", what, reason.Named(from.Address))
			}
			if isDump(client) {
				f.AddWork(record.WorkBackup, time.Time{}, what.Advise(checkJob))
			}
		}
	}
	if s.savesOnRequest() {
		f.AddWork(record.WorkBackup, time.Time{}, reason.Errorf("a BGSAVE is writing a dump").Advise("INFO persistence shows its progress."))
	}
}

// savesOnRequest reports whether a background save is running for which the server has no reason of its own. The server's own saves
// are not waited for, because on a busy server they can follow each other without a gap.
func (s *server) savesOnRequest() bool {
	syncs := slices.ContainsFunc(s.syncClients(), func(client fields) bool { return client["state"] != "online" })
	if !s.Info.is("rdb_bgsave_in_progress") || syncs || s.Settings == nil || s.Info.text("server_time_usec") == "" {
		return false
	}
	began := s.Info.number("server_time_usec")/1e6 - s.Info.number("rdb_current_bgsave_time_sec")
	for point := range slices.Chunk(strings.Fields(s.Settings["save"]), 2) {
		seconds, _ := strconv.ParseInt(point[0], 10, 64)
		changes, _ := strconv.ParseInt(point[len(point)-1], 10, 64)
		if began-s.Info.number("rdb_last_save_time") >= seconds && s.Info.number("rdb_changes_since_last_save") >= changes {
			return false
		}
	}
	return true
}
