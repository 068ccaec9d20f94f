package outage

import (
	"cmp"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/record"
)

const (
	// watchFor is how long a new agent has to watch a running server before its word can begin or end an outage. A driver needs five
	// seconds to tell stalled writes from slow ones, and meanwhile the agent repeats the outage that its predecessor has saved.
	watchFor = 6 * time.Second
	// keyConfirmsAfter is how long a key has to stay unchanged to replace the answer of an agent that the leader cannot reach. By then,
	// the agent has published a new status check, or its key has expired.
	keyConfirmsAfter = time.Minute
)

// Tracker follows the shards of one cluster. All times are on the leader's clock. It is not safe for concurrent use.
type Tracker struct {
	members map[string]*member
	shards  map[string]*shard
	touched map[*shard]bool // the shards that have new evidence
}

type member struct {
	Reporter
	shard  *shard
	saidUp bool // true if the last report was "up", even if the agent has been silent since
	// dead is true while the server does not answer. Its agent cannot learn of a failover then, so the reports of a replaced primary
	// stop counting.
	dead, replaced bool
	// silent is true while the agent is unreachable. A member is orphaned while its agent reports that its primary does not answer.
	silent, orphaned bool
	orphanedSince    time.Time
	agentStart       time.Time
	startID          string
	askedAt          time.Time
	countsFrom       time.Time // see watchFor
	earlyUp          time.Time // since when the node has reported "up" without counting; zero if it has not
	// mayRepeat is true from a silence or a start of the agent until the agent has given a report that is certainly new. Meanwhile, a
	// "down" may describe an outage that is over, so it opens none. unconfirmedSince is when the agent first gave such a "down", and an
	// answer confirms it from confirmsFrom.
	mayRepeat                      bool
	unconfirmedSince, confirmsFrom time.Time
}

type shard struct {
	Shard
	members map[string]*member
	lastUp  time.Time
	// lastDown is the time of the latest "down" that was no repetition of an old report.
	lastDown time.Time
	// doubtedSince is when a member began to report "down" or came back from a silence. It is zero if no member reports "down", and there
	// is no outage.
	doubtedSince, askedAt time.Time
}

// Shard is the state of a shard's writes. It has no alarm, because that depends on what has been announced.
type Shard struct {
	record.ShardWrites
	EndedAt time.Time     // when the last outage ended; zero if this leader has seen no end
	Lasted  time.Duration // how long that outage lasted
}

// Ended is an outage that is over.
type Ended struct {
	record.ShardWrites // the last state during the outage
	At                 time.Time
	Writes             record.WriteState // up or unknown
	// Late is true if writes may have returned long before At, because no node could report on them.
	Late bool
}

// NewTracker continues from the nodes that an earlier leader has stored. Call Adopt with that leader's outages.
func NewTracker(nodes []*record.Node, now time.Time) *Tracker {
	t := &Tracker{members: map[string]*member{}, shards: map[string]*shard{}, touched: map[*shard]bool{}}
	for _, n := range nodes {
		m := t.member(n)
		if m == nil {
			continue
		}
		m.agentStart, m.startID = *cmp.Or(n.StartTS, new(time.Time)), n.StartID
		m.describe(n)
		m.saidUp = m.saidUp || n.Upkeep != nil && n.Upkeep.Writes.Is(record.WritesUp)
		m.Evidence, m.mayRepeat = m.With(n, now), n.Status == record.StatusUnreachable
		m.DownSince = m.DownSince.Add(-time.Millisecond) // a stored "up" has refuted a stored "down", or there would be an outage
	}
	for _, s := range t.shards {
		s.markReplaced(func(successor, _ *member) bool { return successor.saidUp })
	}
	return t
}

// Adopt takes over outages that an earlier leader has stored, unless this leader has seen them end. Only later reports end them.
func (t *Tracker) Adopt(outages []record.ShardWrites, now time.Time) {
	for _, o := range outages {
		s := t.shard(o.Shard)
		if o.Since == nil || !s.EndedAt.IsZero() || s.Since != nil && !s.Since.After(*o.Since) {
			continue
		}
		since := slices.MinFunc([]time.Time{*o.Since, now}, time.Time.Compare) // that leader's clock may have been ahead
		s.ShardWrites = record.ShardWrites{Shard: o.Shard, State: record.WritesDown, Since: &since, Node: o.Node, Cause: o.Cause, Advice: o.Advice, Presumed: o.Presumed}
		s.lastUp = time.Time{}
		for _, m := range s.members {
			m.Evidence, m.Healthy, m.replaced, m.orphaned = Evidence{}, false, false, false
		}
	}
}

func (t *Tracker) shard(id string) *shard {
	if t.shards[id] == nil {
		t.shards[id] = &shard{Shard: Shard{ShardWrites: record.ShardWrites{Shard: id, State: record.WritesUnknown}}, members: map[string]*member{}}
	}
	t.touched[t.shards[id]] = true
	return t.shards[id]
}

// member puts a node into its current shard, and returns nil if it has none.
func (t *Tracker) member(n *record.Node) *member {
	if !n.InWriteShard() {
		t.Forget(n.NodeID)
		return nil
	}
	s := t.shard(n.WriteShard())
	if s.members[n.NodeID] == nil {
		t.Forget(n.NodeID)
		s.members[n.NodeID] = &member{Reporter: Reporter{Node: n.NodeID}, shard: s}
		t.members[n.NodeID] = s.members[n.NodeID]
	}
	return s.members[n.NodeID]
}

// Forget removes a node from its shard.
func (t *Tracker) Forget(node string) {
	if m := t.members[node]; m != nil {
		delete(m.shard.members, node)
		delete(t.members, node)
		t.touched[m.shard] = true
	}
}

// Key takes a node's state after its key has changed or vanished. A key does not say how old its report is: a frozen agent registers
// again with its last one. So a repeated "up" cannot end an outage, and a "down" after a silence cannot begin one.
func (t *Tracker) Key(n *record.Node, now time.Time) {
	m := t.member(n)
	if m != nil && !(m.shard.State == record.WritesDown && m.saidUp && m.With(n, now).up()) {
		m.take(n, now, false)
	}
}

// Answer takes a node's state from a status request that was sent at the given time.
func (t *Tracker) Answer(n *record.Node, at time.Time) {
	if known := t.members[n.NodeID]; known != nil && at.Before(known.At) {
		return
	}
	if m := t.member(n); m != nil {
		m.take(n, at, true)
	}
}

// Unanswered takes the state in a node's key after a status request has failed. If the agent is only out of the leader's reach, its
// key has to confirm its "down".
func (t *Tracker) Unanswered(n *record.Node, now time.Time) {
	if m := t.members[n.NodeID]; m != nil && m.unconfirmed() && now.Sub(m.unconfirmedSince) >= keyConfirmsAfter {
		t.Answer(n, now)
	}
}

// take updates a member from a key or an answer. The argument asked is true for an answer.
func (m *member) take(n *record.Node, at time.Time, asked bool) {
	m.describe(n)
	m.noteSilence(n, at)
	if m.mayRepeat && n.Status != record.StatusUnreachable {
		m.confirm(n, at, asked)
	} else {
		m.Evidence = m.With(n, at)
	}
	m.Healthy = n.Status == record.StatusHealthy && !m.unconfirmed()
	if m.down() && !m.mayRepeat {
		m.shard.lastDown = later(m.shard.lastDown, m.At)
	}
	if !m.up() || m.shard.State != record.WritesDown {
		m.earlyUp = time.Time{}
	}
	if m.shard.State == record.WritesDown && !m.down() && at.Before(m.countsFrom) {
		if m.up() {
			m.earlyUp = cmp.Or(m.earlyUp, at)
		}
		m.Evidence, m.Healthy = Evidence{At: at}, false
	}
}

// noteSilence detects that the agent is gone, is new, or has not been heard for a while. A frozen agent can keep its key.
func (m *member) noteSilence(n *record.Node, at time.Time) {
	silent := n.Status == record.StatusUnreachable
	if silent || m.down() && at.Sub(m.At) >= upLasts {
		m.mayRepeat, m.unconfirmedSince = true, time.Time{}
	}
	if silent || m.dead {
		return
	}
	if n.StartTS != nil && !n.StartTS.Equal(m.agentStart) {
		if n.StartID == m.startID || m.startID == "" { // no agent could have watched a new server process for longer
			m.countsFrom, m.mayRepeat, m.unconfirmedSince = at.Add(watchFor), true, time.Time{}
		}
		m.agentStart = *n.StartTS
	}
	m.startID = n.StartID
}

// confirm takes the report of an agent that may repeat an old one. Its "down" can continue an outage. It begins one only as the answer
// to a request, once the agent has watched long enough. That outage then dates from the first "down" after the silence.
func (m *member) confirm(n *record.Node, at time.Time, asked bool) {
	report := Evidence{}.With(n, at)
	inOutage := m.shard.State == record.WritesDown
	if inOutage {
		m.Evidence = m.With(n, at)
	} else {
		m.Evidence = report
	}
	if !m.unconfirmed() { // the first report after the silence
		m.unconfirmedSince, m.confirmsFrom = at, m.countsFrom
		if asked && !m.dead { // only a key shows whether the agent is new
			m.confirmsFrom = at.Add(watchFor)
		}
		m.shard.doubtedSince = later(m.shard.doubtedSince, at) // ask often again
	}
	switch {
	case !report.down():
		m.mayRepeat, m.unconfirmedSince = false, time.Time{}
	case asked && !at.Before(m.confirmsFrom):
		if m.unconfirmedSince.Before(m.DownSince) {
			m.DownSince = m.unconfirmedSince
		}
		m.mayRepeat, m.unconfirmedSince = false, time.Time{}
	case !inOutage:
		m.Evidence = Evidence{At: at}
	}
}

func (m *member) unconfirmed() bool { return !m.unconfirmedSince.IsZero() }

func (m *member) describe(n *record.Node) {
	m.Primary = cmp.Or(n.Role, n.LastRole) == record.RolePrimary
	m.silent, m.orphaned = n.Status == record.StatusUnreachable, len(LostPrimary(n)) > 0
	if n.Status != record.StatusUnreachable {
		m.saidUp = Evidence{}.With(n, time.Time{}).up()
		m.dead = n.Status == record.StatusUnavailable || n.Status == record.StatusUnknown
		m.replaced = m.replaced && m.dead
	}
}

// markReplaced marks the dead primaries that have a successor.
func (s *shard) markReplaced(succeeds func(successor, dead *member) bool) {
	for _, m := range s.members {
		if !m.dead || !m.down() || m.replaced {
			continue
		}
		for _, other := range s.members {
			m.replaced = m.replaced || other.Primary && succeeds(other, m)
		}
	}
}

// Judge weighs the new evidence. It reports whether the result of Shards has changed, and returns the outages that have just ended.
func (t *Tracker) Judge(now time.Time) (changed bool, ended []Ended) {
	for s := range t.touched {
		old := s.ShardWrites
		s.judge(now)
		changed = changed || s.ShardWrites != old
		if old.State == record.WritesDown && s.State != record.WritesDown {
			s.EndedAt = later(s.upAgainAt(now), old.Since.Add(time.Millisecond))
			s.Lasted = s.EndedAt.Sub(*old.Since)
			s.lastUp = later(s.lastUp, s.EndedAt) // the next outage cannot begin earlier
			late := s.State == record.WritesUp && s.EndedAt.Sub(later(s.lastDown, *old.Since)) >= upLasts
			ended = append(ended, Ended{old, s.EndedAt, s.State, late})
		}
		if len(s.members) == 0 {
			delete(t.shards, s.ShardWrites.Shard)
		}
	}
	t.touched = map[*shard]bool{} // a cleared map keeps its size, so each later call would take as long as the largest one
	return changed, ended
}

func (s *shard) judge(now time.Time) {
	s.markReplaced(func(successor, dead *member) bool { return successor.up() && successor.At.After(dead.DownSince) })
	reporters := make([]Reporter, 0, len(s.members))
	doubted, presumed := false, s.presumption(now)
	for _, m := range s.members {
		if m.replaced {
			m.Report = nil
		}
		r := m.presume(presumed, s.Presumed, now)
		doubted = doubted || m.unconfirmed() || r.down() && now.Sub(r.At) < upLasts
		reporters = append(reporters, r)
		if r.presumed {
			s.lastDown = later(s.lastDown, r.At)
		}
	}
	s.ShardWrites, s.lastUp = Weigh(&s.ShardWrites, s.lastUp, reporters)
	s.doubtedSince = cmp.Or(s.doubtedSince, now)
	if s.State != record.WritesDown && !doubted {
		s.doubtedSince = time.Time{}
	}
}

// upAgainAt dates the end of an outage. The first "up" of a new agent counts once that agent has confirmed it.
func (s *shard) upAgainAt(now time.Time) time.Time {
	for _, m := range s.members {
		if !m.earlyUp.IsZero() && m.up() && m.earlyUp.Before(now) {
			now = m.earlyUp
		}
		m.earlyUp = time.Time{}
	}
	return now
}

// Shards returns the state of all shards, by ID. The receiver may be nil.
func (t *Tracker) Shards() map[string]Shard {
	if t == nil {
		return nil
	}
	shards := make(map[string]Shard, len(t.shards))
	for id, s := range t.shards {
		shards[id] = s.Shard
	}
	return shards
}

// FromStore returns the state of the shards from stored nodes and outages alone, for a replica whose leader does not follow them.
func FromStore(nodes []*record.Node, outages []record.ShardWrites, now time.Time) map[string]Shard {
	t := NewTracker(nil, now)
	t.Adopt(outages, now)
	for _, n := range nodes {
		m := t.member(n)
		if m == nil {
			continue
		}
		m.describe(n)
		m.Evidence, m.Healthy = m.With(n, *cmp.Or(n.ObservedTS, &now)), n.Status == record.StatusHealthy
		if m.up() && m.shard.State != record.WritesDown { // nobody asks again, so the report counts for as long as its key lives
			m.At = now.Add(time.Millisecond)
		}
	}
	t.Judge(now)
	return t.Shards()
}
