package condition

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/replicante-io/playbooks/internal/outage"
	"github.com/replicante-io/playbooks/record"
)

// The random clusters are always the same, unless RAPID_SEED is given.
func TestMain(m *testing.M) {
	if err := flag.Set("rapid.seed", cmp.Or(os.Getenv("RAPID_SEED"), "1")); err != nil {
		panic(err)
	}
	os.Exit(m.Run())
}

// tree describes the findings: each cause with its rank, and in brackets what it explains.
func tree(c record.ConditionRecord) string {
	var all []string
	for _, f := range record.Fold(c.Findings) {
		all = append(all, strings.TrimSuffix(fmt.Sprint(f.Rank, " ", f.Code, " ", f.Nodes, " ", f.Explains), " []"))
	}
	return strings.Join(all, "; ")
}

func members(state record.MemberState, nodes ...string) (named []record.NamedMember) {
	for _, node := range nodes {
		named = append(named, record.NamedMember{Name: "at-" + node, Node: node, State: state})
	}
	return named
}

// says lets a node report a status and reasons. A reason without a kind is one for the status.
func says(node int, status record.Status, reasons ...record.NodeReason) func(*Facts) {
	return func(f *Facts) {
		n, all := f.Nodes[node], slices.Clone(reasons)
		for i := range all {
			all[i].Cause = fmt.Sprint("what ", n.NodeID, " says")
			if all[i].Kind == "" {
				all[i].Kind = status.ReasonKind()
			}
			if all[i].Kind == record.ReasonNoWrites {
				f.Shards[""] = outage.Shard{ShardWrites: record.ShardWrites{State: record.WritesDown, Since: &start, Node: n.NodeID, Cause: all[i].Cause}}
			}
		}
		n.Status = status
		n.SetReasons(all)
		if status.ServerSilent() {
			n.Role, n.LastRole = "", n.Role
		}
	}
}

func dies(node int) func(*Facts) {
	return says(node, record.StatusUnavailable, record.NodeReason{Key: record.ReasonServerDown})
}

func vanishes(node int) func(*Facts) {
	return func(f *Facts) {
		says(node, record.StatusUnreachable, record.NodeReason{Key: record.ReasonAgentUnreachable})(f)
		f.Nodes[node].Present, f.Nodes[node].GoneTS = false, new(f.At)
	}
}

func noWrites(key record.ReasonKey, lacks int, named ...record.NamedMember) record.NodeReason {
	return record.NodeReason{Kind: record.ReasonNoWrites, Key: key, Lacks: lacks, Members: named}
}

func objection(key record.ReasonKey, lacks int, named ...record.NamedMember) record.NodeReason {
	return record.NodeReason{Kind: record.ReasonMustNotStop, Obstacle: record.ObstacleUnsafe, Key: key, Lacks: lacks, Members: named}
}

func TestOneCauseIsOneFinding(t *testing.T) {
	type changes = []func(*Facts)
	unhealthy := func(node int, key record.ReasonKey, more ...record.NodeReason) func(*Facts) {
		return says(node, record.StatusUnhealthy, append([]record.NodeReason{{Key: key}}, more...)...)
	}
	lacking := func(node int, key record.ReasonKey, named []record.NamedMember) func(*Facts) {
		return says(node, record.StatusUnhealthy, record.NodeReason{Key: key, Members: named})
	}
	lasting := func(key record.ReasonKey) record.NodeReason {
		r := objection(key, 0)
		r.Lasting = true
		return r
	}
	healthy := func(node int, reasons ...record.NodeReason) func(*Facts) {
		return says(node, record.StatusHealthy, reasons...)
	}
	noQuorum := unhealthy(0, record.ReasonNoLeader, noWrites(record.ReasonNoQuorum, 1, members(record.MemberDown, "n1", "n2")...))
	noSentinel := func(node int) func(*Facts) {
		return unhealthy(node, record.ReasonSentinelDown, objection(record.ReasonSentinelQuorum, 2))
	}
	wrongLogin := func(node int, subject string) func(*Facts) {
		return says(node, record.StatusUnknown, record.NodeReason{Key: record.ReasonQueryFailed, Subject: subject})
	}
	downPrimary := members(record.MemberDown, "n0")
	for name, c := range map[string]struct {
		changes changes
		want    string
	}{
		"a lost quorum":                {changes{noQuorum, dies(1), dies(2)}, "writes server_down [n1 n2] [writes_down node_unhealthy]"},
		"a quorum of dead machines":    {changes{noQuorum, vanishes(1), vanishes(2)}, "writes server_down [n1 n2] [writes_down node_unhealthy node_unreachable]"},
		"a dead server and a machine":  {changes{noQuorum, dies(1), vanishes(2)}, "writes server_down [n1 n2] [writes_down node_unhealthy node_unreachable]"},
		"a quorum behind a firewall":   {changes{noQuorum}, "writes writes_down [n0 n1 n2] [node_unhealthy]"},
		"a dead server and an agent":   {changes{vanishes(1), dies(2)}, "redundancy server_down [n2] [node_unhealthy]; visibility node_unreachable [n1]"},
		"a dead primary's replicas":    {changes{dies(0), lacking(1, record.ReasonPrimaryLost, downPrimary), lacking(2, record.ReasonPrimaryLost, downPrimary)}, "redundancy server_down [n0] [node_unhealthy]"},
		"a key of a later agent":       {changes{dies(0), lacking(1, "later", downPrimary)}, "redundancy server_down [n0] [node_unhealthy]"},
		"no Sentinel":                  {changes{noSentinel(0), noSentinel(1), noSentinel(2)}, "redundancy node_unhealthy [n0 n1 n2] [no_failover]"},
		"no replica may lead":          {changes{healthy(0, objection(record.ReasonNoCandidate, 0, members("", "n1", "n2")...))}, "redundancy no_failover [n0]"},
		"the only candidate is down":   {changes{dies(1), healthy(0, objection(record.ReasonNoCandidate, 1, members(record.MemberDown, "n1")...))}, "redundancy server_down [n1] [no_failover node_unhealthy]"},
		"one node is cut off":          {changes{unhealthy(0, record.ReasonNoQuorum, objection(record.ReasonNoCandidate, 1, members(record.MemberDown, "n1", "n2")...))}, "redundancy node_unhealthy [n0]"},
		"a paused failover":            {changes{healthy(0, lasting(record.ReasonFailoverPaused)), healthy(1, lasting(record.ReasonFailoverPaused))}, "redundancy no_failover [n0 n1] [restart_waits]"},
		"a paused replay":              {changes{unhealthy(1, record.ReasonReplayPaused, lasting(record.ReasonReplayPaused))}, "redundancy node_unhealthy [n1] [restart_waits]"},
		"a full disk":                  {changes{unhealthy(0, record.ReasonDiskError, noWrites(record.ReasonDiskError, 0))}, "writes writes_down [n0 n1 n2] [node_unhealthy]"},
		"a replica that writes need":   {changes{healthy(0, noWrites(record.ReasonTooFewReplicas, 1)), dies(1)}, "writes server_down [n1] [writes_down node_unhealthy]"},
		"one wrong password":           {changes{wrongLogin(0, "a"), wrongLogin(1, "a")}, "visibility node_unhealthy [n0 n1]"},
		"two different errors":         {changes{wrongLogin(0, "a"), wrongLogin(1, "b")}, "visibility node_unhealthy [n0]; visibility node_unhealthy [n1]"},
		"one repair is not enough":     {changes{healthy(0, noWrites(record.ReasonTooFewReplicas, 2)), dies(1)}, "writes writes_down [n0 n1 n2]; redundancy server_down [n1] [node_unhealthy]"},
		"a barred replica is down":     {changes{dies(1), healthy(0, objection(record.ReasonNoCandidate, 0, members("", "n1", "n2")...))}, "redundancy server_down [n1] [node_unhealthy]; redundancy no_failover [n0]"},
		"an outage beside a dead copy": {changes{healthy(0, noWrites(record.ReasonOutOfMemory, 0)), dies(1)}, "writes writes_down [n0 n1 n2]; redundancy server_down [n1] [node_unhealthy]"},
		"a full disk on a replica too": {changes{unhealthy(0, record.ReasonDiskError, noWrites(record.ReasonDiskError, 0)), unhealthy(1, record.ReasonDiskError)},
			"writes writes_down [n0 n1 n2] [node_unhealthy]; redundancy node_unhealthy [n1]"},
		"members that all lack another": {changes{says(0, record.StatusUnhealthy, record.NodeReason{Key: "later", Lacks: 1}),
			says(1, record.StatusUnhealthy, record.NodeReason{Key: "later", Lacks: 1})}, "redundancy node_unhealthy [n0 n1]"},
		"a fault of its own as well": {changes{dies(0), unhealthy(1, record.ReasonDiskError, record.NodeReason{Key: record.ReasonPrimaryLost, Members: downPrimary})},
			"redundancy server_down [n0] [node_unhealthy]; redundancy node_unhealthy [n1]"},
		"a broken link to a primary that lags": {changes{unhealthy(0, record.ReasonLag), lacking(1, record.ReasonPrimaryLost, downPrimary)},
			"redundancy node_unhealthy [n0]; redundancy node_unhealthy [n1]"},
		"a member whose agent cannot log in": {changes{wrongLogin(0, "a"), lacking(1, record.ReasonLag, members(record.MemberUnfit, "n0"))},
			"redundancy node_unhealthy [n1]; visibility node_unhealthy [n0]"},
		"two members that blame each other": {changes{lacking(0, record.ReasonLag, members(record.MemberUnfit, "n1")), lacking(1, record.ReasonLag, members(record.MemberUnfit, "n0"))},
			"redundancy node_unhealthy [n1] [node_unhealthy]"},
	} {
		f := sound(3)
		for _, change := range c.changes {
			change(f)
		}
		got := after(f, record.ConditionRecord{}, time.Minute)
		if tree(got) != c.want {
			t.Errorf("%s: want %q; got %q", name, c.want, tree(got))
		}
		if again := Judge(f, &got); !reflect.DeepEqual(again, got) {
			t.Errorf("%s: want the same facts to need no further write; got %+v after %+v", name, again, got)
		}
	}
}

func TestADeadServerStaysAFindingUntilThereIsEvidence(t *testing.T) {
	f := sound(3)
	dies(0)(f)
	f.Shards[""] = outage.Shard{ShardWrites: record.ShardWrites{State: record.WritesUnknown}}
	c := after(f, record.ConditionRecord{}, time.Hour)
	vanishes(0)(f)
	f.Nodes[0].LastRole = record.RolePrimary
	c = after(f, c, time.Hour)
	if want := "redundancy server_down [n0]; visibility node_unreachable [n0]"; tree(c) != want || !c.Findings[0].Since.Equal(start) || c.Findings[0].CauseOn("n0") != "what n0 says" {
		t.Errorf("want %q, with the first time and the last cause; got %+v", want, c.Findings)
	}
	f.Shards[""] = outage.Shard{ShardWrites: record.ShardWrites{State: record.WritesUp}}
	if c = Judge(f, &c); tree(c) != "visibility node_unreachable [n0]" {
		t.Errorf("want writes to prove that the primary is back; got %q", tree(c))
	}
}

func TestALostPrimaryStaysDownUntilItFollowsItsSuccessor(t *testing.T) {
	f := sound(3)
	vanishes(0)(f)
	f.Nodes[0].LastRole = record.RolePrimary
	says(1, record.StatusUnhealthy, record.NodeReason{Key: record.ReasonPrimaryLost, Members: members(record.MemberDown, "n0")})(f)
	c := after(f, record.ConditionRecord{}, time.Minute)
	says(1, record.StatusHealthy)(f)
	side := &record.Side{ID: "n1", Size: 2}
	f.Nodes[1].Role, f.Nodes[1].Upkeep = record.RolePrimary, &record.Upkeep{Side: side}
	if c = after(f, c, time.Minute); !strings.Contains(tree(c), "server_down [n0]") || isMarked(&c.Findings[0], unsaved, "n0") {
		t.Errorf("want the server down, without the advice to wait for a failover; got %+v", c.Findings)
	}
	side.Size++
	if c = after(f, c, time.Minute); tree(c) != "visibility node_unreachable [n0]" {
		t.Errorf("want a third member to prove that the server is back; got %q", tree(c))
	}
}

func TestAnAgentThatDiedEarlierIsAFindingOfItsOwn(t *testing.T) {
	f := sound(3)
	vanishes(1)(f)
	c := after(f, record.ConditionRecord{}, time.Hour)
	says(0, record.StatusHealthy, objection(record.ReasonQuorumAtRisk, 0, members(record.MemberDown, "n1")...))(f)
	if c = Judge(f, &c); tree(c) != "redundancy server_down [n1]; visibility node_unreachable [n1]" {
		t.Errorf("want two findings; got %q", tree(c))
	}
}

func TestADeadServerKeepsTheRunThatLeftItDown(t *testing.T) {
	f := sound(3)
	dies(1)(f)
	f.Out, f.Runs = map[string]bool{"n1": true}, map[string]string{"n1": "r1"}
	c := after(f, record.ConditionRecord{}, time.Minute)
	f.Work = Work{}
	if c = after(f, c, time.Hour); c.Findings[0].Data["run"] != "r1" {
		t.Errorf("want the run r1; got %+v", c.Findings)
	}
}

func TestFindingsBeyondTheLimitOfCausesKeepTheirAge(t *testing.T) {
	f := sound(2 * maxCauses)
	for i, n := range f.Nodes {
		n.Shards = []record.Shard{{ID: fmt.Sprint("s", i)}}
		says(i, record.StatusHealthy, objection(record.ReasonNoCandidate, 0))(f)
	}
	c := after(f, after(f, record.ConditionRecord{}, time.Minute), time.Hour)
	causes := record.Fold(c.Findings)
	if last := causes[len(causes)-1]; len(causes) != maxCauses+1 || len(last.Nodes) != maxCauses || !last.Since.Equal(start) {
		t.Errorf("want the further nodes in one finding, since the start; got %+v", c.Findings)
	}
}

// Each node blames all later ones, so the number of ways from the first to the last doubles with each node.
func TestNodesThatBlameEachOtherAreJudgedInBoundedTime(t *testing.T) {
	f := sound(200)
	for i := range f.Nodes {
		says(i, record.StatusUnhealthy, record.NodeReason{Key: record.ReasonLag, Subject: fmt.Sprint(i), Lacks: 1})(f)
	}
	objections := []Objection{{f.Nodes[199], []record.NodeReason{objection(record.ReasonLastCopy, 1)}}}
	if c := after(f, record.ConditionRecord{}, time.Minute); len(record.Fold(c.Findings)) == 0 || len(CausesOf(objections, f.Nodes, f.At)) != 1 {
		t.Errorf("want a finding that nothing explains; got %+v", c.Findings)
	}
}

func TestFoldingHidesNothingWithoutShowingItsCause(t *testing.T) {
	keys := slices.Concat(leaderless, preventsFailover, []record.ReasonKey{record.ReasonSentinelDown, record.ReasonNoAnswer, record.ReasonLag, "later"})
	statuses := []record.Status{record.StatusHealthy, record.StatusUnhealthy, record.StatusJoining, record.StatusUnknown, record.StatusUnavailable, record.StatusUnreachable}
	rapid.Check(t, func(t *rapid.T) {
		f := sound(rapid.IntRange(1, 30).Draw(t, "nodes"))
		member := rapid.Custom(func(t *rapid.T) record.NamedMember {
			return members(rapid.SampledFrom([]record.MemberState{"", record.MemberDown, record.MemberUnfit}).Draw(t, "state"), rapid.SampledFrom(f.Nodes).Draw(t, "node").NodeID)[0]
		})
		reason := rapid.Custom(func(t *rapid.T) record.NodeReason {
			r := rapid.SampledFrom([]record.NodeReason{{}, {}, objection("", 0), noWrites("", 0)}).Draw(t, "kind")
			r.Key, r.Lacks, r.Members = rapid.SampledFrom(keys).Draw(t, "key"), rapid.IntRange(0, 2).Draw(t, "lacks"), rapid.SliceOfN(member, 0, 2).Draw(t, "members")
			return r
		})
		for i := range f.Nodes {
			says(i, rapid.SampledFrom(statuses).Draw(t, "status"), rapid.SliceOfN(reason, 0, 3).Draw(t, "reasons")...)(f)
		}
		c := after(f, record.ConditionRecord{}, time.Hour)
		earlier, named := map[string]record.ClusterFinding{}, map[string]bool{}
		for _, found := range c.Findings {
			cause, follows := earlier[found.ExplainedBy]
			if found.ExplainedBy != "" && (!follows || !cause.Means(found.Code) || cause.Severity == aNote) || earlier[found.ID].ID != "" {
				t.Fatalf("want %s once, after a problem that explains it; got %+v", found.ID, c.Findings)
			}
			if follows && found.Rank.Compare(cause.Rank) < 0 {
				t.Fatalf("want %s to have the rank of %s; got %+v", cause.ID, found.ID, c.Findings)
			}
			earlier[found.ID] = found
			for _, node := range found.Nodes {
				named[node] = named[node] || found.Code == record.FindingNodeUnhealthy || found.Code == record.FindingNodeUnreachable
			}
		}
		for _, n := range f.Nodes {
			if named[n.NodeID] != (n.Status != record.StatusHealthy) {
				t.Fatalf("want a released finding exactly for each node that is not healthy; %s is %s in %+v", n.NodeID, n.Status, c.Findings)
			}
		}
		if !slices.IsSortedFunc(record.Fold(c.Findings), func(a, b record.ClusterFinding) int { return a.Rank.Compare(b.Rank) }) {
			t.Fatalf("want the causes in the order of their harm; got %+v", c.Findings)
		}
	})
}

func BenchmarkJudgeABadDay(b *testing.B) {
	f := sound(10_000)
	for i := 0; i < 1000; i += 2 {
		dies(i)(f)
		says(i+1, record.StatusUnhealthy, record.NodeReason{Key: record.ReasonPrimaryLost, Members: members(record.MemberDown, f.Nodes[i].NodeID)})(f)
	}
	previous := after(f, record.ConditionRecord{}, time.Minute)
	for b.Loop() {
		Judge(f, &previous)
	}
}

func TestAHoldThatIsStillTakingItsNodeNamesItsHolder(t *testing.T) {
	f := sound(2)
	dies(1)(f)
	f.Out, f.Runs = map[string]bool{"n1": true}, map[string]string{"n1": "r1"}
	f.Add(&record.Run{ID: "r1", State: record.RunRunning, Hold: &record.Hold{RunID: "r1", Node: "n1", Holder: "ops", State: record.HoldWaiting}})
	want := []record.Excuse{{Nodes: []string{"n1"}, RunID: "r1", Held: true, Holder: "ops"}}
	if got := Judge(f, &record.ConditionRecord{}); !reflect.DeepEqual(got.Excuses, want) || len(got.Unjudged()) > 0 {
		t.Errorf("want %+v; got %+v", want, got.Condition)
	}
}

func TestAnOutageSaysThatItsReporterHasFallenSilent(t *testing.T) {
	f := sound(2)
	says(0, record.StatusHealthy, noWrites(record.ReasonOutOfMemory, 0))(f)
	f.Nodes[0].Status = record.StatusUnreachable
	if got := after(f, record.ConditionRecord{}, time.Minute).Findings[0]; got.Code != record.FindingWritesDown || got.Data["last_report"] != true {
		t.Errorf("want the outage as a last report; got %+v", got)
	}
}

func TestADeadPrimaryIsMarkedWhileItsStartCouldLoseWrites(t *testing.T) {
	withItsMachine := func(f *Facts) {
		vanishes(0)(f)
		says(1, record.StatusUnhealthy, record.NodeReason{Key: record.ReasonNotReplicating, Members: members(record.MemberDown, "n0")})(f)
	}
	for death, die := range map[string]func(*Facts){"alone": dies(0), "with its machine": withItsMachine} {
		for name, c := range map[string]struct {
			safe           *bool
			replaced, want bool
		}{
			"its disk may lack writes": {safe: new(false), want: true},
			"its agent cannot tell":    {want: true},
			"its disk has all writes":  {safe: new(true)},
			"it has a successor":       {safe: new(false), replaced: true},
		} {
			f := sound(3)
			die(f)
			f.Nodes[0].Upkeep = &record.Upkeep{CrashSafe: c.safe}
			if c.replaced {
				f.Nodes[2].Role = record.RolePrimary
			}
			found := after(f, record.ConditionRecord{}, time.Hour).Findings
			at := slices.IndexFunc(found, func(f record.ClusterFinding) bool { return f.Code == record.FindingServerDown })
			if at < 0 || isMarked(&found[at], unsaved, "n0") != c.want {
				t.Errorf("it dies %s, and %s: want the mark %t; got %+v", death, name, c.want, found)
			}
		}
	}
}
