package outage

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/record"
)

var (
	up   = &record.WritesReport{State: record.WritesUp}
	down = &record.WritesReport{State: record.WritesDown}
	// saved is a report of a driver that knows the age of the outage.
	saved = &record.WritesReport{State: record.WritesDown, ForMS: 5000}
)

// leader drives a tracker as the inventory does. Its shard has a primary and a replica, and its times are seconds since its start.
type leader struct {
	*Tracker
	second  int
	nodes   map[string]record.Node // as their keys say
	answers map[string]*record.WritesReport
	mute    bool     // true while requests do not reach the primary's agent
	outages []string // "FROM-TO", with "late" or "open"
	endSeen int
}

func timeAt(second int) time.Time { return time.Unix(int64(1000+second), 0) }

func newLeader() *leader {
	l := &leader{nodes: map[string]record.Node{}, answers: map[string]*record.WritesReport{}}
	var stored []*record.Node
	for id, role := range map[string]string{"primary": record.RolePrimary, "replica": "SECONDARY"} {
		l.nodes[id] = record.Node{NodeID: id, Role: role, Status: record.StatusHealthy, StartID: "first", StartTS: new(timeAt(-100)),
			Kinds: []string{record.FeaturePostpone}, Upkeep: &record.Upkeep{Driver: "redis"}}
		stored = append(stored, new(l.nodes[id]))
	}
	l.Tracker = NewTracker(stored, timeAt(0))
	return l
}

func (l *leader) judge() {
	_, ended := l.Judge(timeAt(l.second))
	for _, o := range ended {
		l.outages = append(l.outages, fmt.Sprint(o.Since.Unix()-1000, "-", o.At.Unix()-1000, map[bool]string{true: " late"}[o.Late]))
		l.endSeen = l.second
	}
}

func (l *leader) key(id string, status record.Status, report *record.WritesReport) {
	n := l.nodes[id]
	n.Status, n.Upkeep = status, &record.Upkeep{Driver: "redis", Writes: report}
	l.nodes[id], l.answers[id] = n, report
	l.Key(&n, timeAt(l.second))
	l.judge()
}

func (l *leader) says(id string, report *record.WritesReport) {
	l.key(id, record.StatusHealthy, report)
}

func (l *leader) primaryFallsSilent() {
	l.key("primary", record.StatusUnreachable, l.nodes["primary"].Upkeep.Writes)
}

func (l *leader) startsAgent() {
	n := l.nodes["primary"]
	n.StartTS = new(timeAt(l.second))
	l.nodes["primary"], l.mute = n, false
}

func (l *leader) pass(seconds int) {
	for range seconds {
		l.second++
		for _, due := range TakeDue(map[string]*Tracker{"": l.Tracker}, timeAt(l.second)) {
			id := due.Node
			switch n := l.nodes[id]; {
			case n.Status == record.StatusUnreachable:
			case l.mute && id == "primary":
				l.Unanswered(&n, timeAt(l.second))
			default:
				n.Upkeep = &record.Upkeep{Driver: "redis", Writes: l.answers[id]}
				l.Answer(&n, timeAt(l.second))
			}
			l.judge()
		}
	}
}

func (l *leader) want(t *testing.T, outages ...string) {
	t.Helper()
	got := slices.Clone(l.outages)
	if s := l.Shards()[""]; s.State == record.WritesDown {
		got = append(got, fmt.Sprint(s.Since.Unix()-1000, "-open"))
	}
	if !slices.Equal(got, outages) {
		t.Errorf("want the outages %q; got %q", outages, got)
	}
}

// afterUnseenRepair returns a leader at second 80. Its outage from 10 to 20 was ended by the replica, while the primary's agent did
// not answer. That agent's key has vanished, unless it outlives the agent.
func afterUnseenRepair(keyLives bool) *leader {
	l := newLeader()
	l.pass(10)
	l.says("primary", down)
	l.pass(5)
	if l.mute = keyLives; !keyLives {
		l.primaryFallsSilent()
	}
	l.pass(5)
	l.says("replica", up)
	l.says("replica", nil)
	l.pass(60)
	return l
}

func TestAReportFromBeforeASilenceOpensNoOutage(t *testing.T) {
	for name, comeBack := range map[string]func(*leader){
		"a new agent repeats the saved outage": func(l *leader) {
			l.startsAgent()
			l.says("primary", saved)
			l.pass(5)
		},
		"a new agent registers before its first check": func(l *leader) {
			l.startsAgent()
			l.key("primary", record.StatusUnknown, nil)
			l.pass(10)
			l.says("primary", saved)
			l.pass(5)
		},
		"a new agent answers before it registers": func(l *leader) {
			n := l.nodes["primary"]
			n.Status, n.Upkeep = record.StatusHealthy, &record.Upkeep{Driver: "redis", Writes: saved}
			l.Answer(&n, timeAt(l.second))
			l.judge()
			l.startsAgent()
			l.says("primary", saved)
			l.pass(5)
		},
		"a new agent dies again": func(l *leader) {
			l.startsAgent()
			l.says("primary", saved)
			l.pass(3)
			l.primaryFallsSilent()
			l.pass(120)
		},
		"a frozen agent registers with its last key": func(l *leader) {
			l.says("primary", down)
			l.answers["primary"], l.mute = up, false
			l.pass(3)
		},
		"a new leader has only the stored node": func(l *leader) {
			l.primaryFallsSilent()
			l.Tracker = NewTracker([]*record.Node{new(l.nodes["primary"]), new(l.nodes["replica"])}, timeAt(l.second))
			l.says("primary", saved)
			l.answers["primary"], l.mute = up, false
			l.pass(3)
		},
	} {
		for _, keyLives := range []bool{false, true} {
			t.Run(fmt.Sprint(name, "; the key lives: ", keyLives), func(t *testing.T) {
				l := afterUnseenRepair(keyLives)
				comeBack(l)
				l.want(t, "10-20")
				l.says("primary", up)
				l.pass(60)
				l.want(t, "10-20")
			})
		}
	}
}

func TestAnOutageThatAReturnedAgentConfirmsBeginsWithItsReturn(t *testing.T) {
	for name, c := range map[string]struct {
		newAgent, mute bool
		within         int
	}{
		"the same agent":        {within: 1},
		"a new agent":           {newAgent: true, within: 6},
		"an agent out of reach": {mute: true, within: 60},
	} {
		t.Run(name, func(t *testing.T) {
			l := afterUnseenRepair(false)
			if c.newAgent {
				l.startsAgent()
			}
			l.mute = c.mute
			l.says("primary", down)
			l.pass(c.within)
			l.want(t, "10-20", "80-open")
		})
	}
}

func TestANewAgentThatHasSeenWritesWorkIsBelievedAtOnce(t *testing.T) {
	l := afterUnseenRepair(false)
	l.startsAgent()
	l.says("primary", up)
	l.pass(1)
	l.says("primary", down)
	l.want(t, "10-20", "81-open")
}

func TestAnOutageEndsAsSoonAsTheReturnedAgentHasWatchedLongEnough(t *testing.T) {
	for silence := 100; silence < 104; silence++ { // by now, the leader asks only every four seconds
		l := newLeader()
		l.says("primary", down)
		l.primaryFallsSilent()
		l.pass(silence)
		l.startsAgent()
		l.says("primary", saved)
		l.pass(5)
		l.says("primary", up)
		l.pass(10)
		l.want(t, fmt.Sprint("0-", silence+5, " late"))
		if took := l.endSeen - silence; took != 6 {
			t.Errorf("want the end 6 s after the agent's return; got %d s", took)
		}
	}
}

func TestTheLossOfAPrimarysMachineIsAnOutageOnlyIfItsReplicasMissItToo(t *testing.T) {
	orphaned := func(l *leader) {
		n := l.nodes["replica"]
		n.Status, n.Upkeep = record.StatusUnhealthy, &record.Upkeep{Driver: "redis"}
		n.SetReasons([]record.NodeReason{{Kind: record.ReasonUnhealthy, Key: record.ReasonPrimaryLost, Cause: "no answer",
			Members: []record.NamedMember{{Name: "at-primary", State: record.MemberDown}}}})
		l.Answer(&n, timeAt(l.second))
		l.judge()
	}
	follows := func(l *leader) { l.says("replica", nil) }
	promoted := func(l *leader) {
		n := l.nodes["replica"]
		n.Role = record.RolePrimary
		l.nodes["replica"] = n
		l.says("replica", up)
	}
	newLeaderAdopts := func(l *leader) {
		outages := []record.ShardWrites{l.Shards()[""].ShardWrites}
		l.Tracker = NewTracker([]*record.Node{new(l.nodes["primary"]), new(l.nodes["replica"])}, timeAt(l.second))
		l.Adopt(outages, timeAt(l.second))
		l.judge()
	}
	silent := (*leader).primaryFallsSilent
	for name, c := range map[string]struct {
		steps []func(*leader)
		want  bool
	}{
		"the machine is lost":                   {[]func(*leader){silent, orphaned}, true},
		"the replica notices first":             {[]func(*leader){orphaned, silent, orphaned}, true},
		"the leader changes":                    {[]func(*leader){silent, orphaned, newLeaderAdopts}, true},
		"the replica falls silent too":          {[]func(*leader){silent, orphaned, func(l *leader) { l.key("replica", record.StatusUnreachable, nil) }}, true},
		"it is only cut off from us":            {[]func(*leader){silent, follows}, false},
		"it is only cut off from its replica":   {[]func(*leader){orphaned}, false},
		"the replica is promoted":               {[]func(*leader){silent, orphaned, promoted}, false},
		"the replica follows it again":          {[]func(*leader){silent, orphaned, follows}, false},
		"it follows again under another leader": {[]func(*leader){silent, orphaned, newLeaderAdopts, follows}, false},
	} {
		l := newLeader()
		l.says("primary", up)
		for _, step := range c.steps {
			l.second += 5
			step(l)
		}
		if got := l.Shards()[""]; (got.State == record.WritesDown) != c.want || got.Presumed != c.want {
			t.Errorf("%s: want a presumed outage: %t; got %+v", name, c.want, got.ShardWrites)
		}
	}
}
