package policy_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/controller/policy"
	"github.com/replicante-io/playbooks/controller/reservation"
	"github.com/replicante-io/playbooks/record"
)

// tellStatus changes the status of a node, and updates its etcd key at once.
func (w *world) tellStatus(name string, status record.Status) {
	n := w.known[name]
	n.Status = status
	if status != record.StatusHealthy {
		n.Role = ""
	}
	w.known[name] = n
	w.members(true)
}

// finish ends a node's action, and leaves the node in the given status.
func (w *world) finish(name string, after record.Status) {
	w.tellStatus(name, after)
	w.end(name, record.ActionDone, "")
}

func acting(w *world) []string { return sorted(w.orders) }

func TestASecondRunTouchesNoOtherNodeWhileOneIsDown(t *testing.T) {
	w := newWorld(t, 3, oneStep)
	w.tellStatus("node-2", record.StatusUnavailable)
	w.apply(policy.Admit{})
	w.observe()
	if got := acting(w); !slices.Equal(got, []string{"node-2"}) { // the node that is down goes first
		t.Fatalf("acts on %v", got)
	}
	w.finish("node-2", record.StatusUnavailable)
	w.work()
	w.ended(record.RunFailed)
	w.want("node-1", record.NodeNotReached)
	w.want("node-3", record.NodeNotReached)
}

func TestABatchWaitsForANodeThatIsDownAndThenTheRunFails(t *testing.T) {
	w := newWorld(t, 3, strings.Replace(oneStep, "      steps", "      targets: 'node.id != \"node-2\"'\n      steps", 1))
	w.tellStatus("node-2", record.StatusUnavailable)
	w.apply(policy.Admit{})
	w.observe()
	wait := w.run.Waiting
	if len(acting(w)) > 0 || wait == nil || wait.For != record.WaitNode || wait.Node != "node-2" || wait.Until == nil || wait.Data["default"] != true {
		t.Fatalf("acts on %v, waiting %+v", acting(w), wait)
	}
	w.crash()
	if w.run.Waiting == nil || !w.run.Waiting.Since.Equal(wait.Since) {
		t.Errorf("a new leader waits for %+v, since before %v", w.run.Waiting, wait.Since)
	}
	for range 40 { // agents are asked meanwhile
		w.observe()
		w.pass(2 * time.Minute)
	}
	w.ended(record.RunFailed)
	if w.run.Error.Code != record.CodeLimitTimeout || !strings.Contains(fmt.Sprint(w.run.Error.Data), "node-2") {
		t.Errorf("error %+v", w.run.Error)
	}
}

func TestABatchOpensOnceTheNodeIsBack(t *testing.T) {
	w := newWorld(t, 3, strings.Replace(oneStep, "      steps", "      targets: 'node.id != \"node-2\"'\n      steps", 1))
	w.tellStatus("node-2", record.StatusUnhealthy)
	w.apply(policy.Admit{})
	w.observe()
	w.tellStatus("node-2", record.StatusHealthy)
	w.work()
	w.ended(record.RunDone)
}

func TestTheDefaultLimitFollowsTheBatchesAndTheirBudget(t *testing.T) {
	for spec, want := range map[string]int{
		"      batch: 4\n":                                           2, // two nodes are down
		"      batch: [1, 4]\n":                                      1,
		"      batch: 4\n      max_failures: 1\n":                    3,
		"      batch: 4\n      max_unavailable: \"100%\"\n":          4,
		"      batch: 4\n      on_failure: continue\n":               4,
		"      batch: 4\n      health: none\n":                       4,
		"      batch: 2\n      max_unavailable: 3\n":                 1,
		"      batch: 3\n      groups: {by: node.attributes.zone}\n": 1, // two nodes of the group are down
	} {
		w := newWorld(t, 10, strings.Replace(oneStep, "      steps", "      targets: 'node.attributes.up == true'\n"+spec+"      steps", 1))
		for _, name := range sorted(w.known) {
			n := w.known[name]
			n.Attributes["up"] = name != "node-9" && name != "node-10"
			if n.Attributes["up"] == false {
				n.Status = record.StatusUnavailable
			}
			w.known[name] = n
		}
		w.members(true)
		w.apply(policy.Admit{})
		w.observe()
		w.observe()
		if got := len(acting(w)); got != want {
			t.Errorf("%s acts on %v, want %d of them; waiting %+v", spec, acting(w), want, w.run.Waiting)
		}
	}
}

func TestNodesThatNeverWereHealthyOrAreDisabledDoNotCount(t *testing.T) {
	w := newWorld(t, 4, oneStep)
	for name, change := range map[string]func(*record.Node){
		"node-1": func(n *record.Node) { n.Status, n.NeverHealthy = record.StatusJoining, true },
		"node-2": func(n *record.Node) { n.Present = false },
	} {
		n := w.known[name]
		change(&n)
		w.known[name] = n
	}
	w.disabled = map[string]bool{"node-2": true}
	w.members(true)
	w.want("node-2", record.NodeSkipped)
	w.apply(policy.Admit{})
	w.observe()
	if got := acting(w); !slices.Equal(got, []string{"node-3"}) { // a joining node goes last
		t.Errorf("acts on %v; waiting %+v", got, w.run.Waiting)
	}
}

func TestANodeThatDoesNotStayHealthyStopsTheRun(t *testing.T) {
	w := newWorld(t, 3, oneStep)
	w.apply(policy.Admit{})
	w.observe()
	w.end("node-1", record.ActionDone, "")
	for w.nodes["node-1"].State != record.NodeDone {
		w.observe()
		w.pass(2 * time.Second)
	}
	w.observe()
	w.finish("node-2", record.StatusHealthy)
	w.tellStatus("node-1", record.StatusUnavailable)
	for w.nodes["node-2"].State != record.NodeDone {
		w.observe()
		w.pass(2 * time.Second)
	}
	wait := w.run.Waiting
	if len(acting(w)) > 0 || wait == nil || wait.For != record.WaitHealth || wait.Node != "node-1" {
		t.Fatalf("acts on %v, waiting %+v", acting(w), wait)
	}
	w.crash()
	w.pass(3 * time.Minute)
	w.work()
	w.ended(record.RunFailed)
	w.want("node-1", record.NodeFailed)
	w.want("node-2", record.NodeDone)
	w.want("node-3", record.NodeNotReached)
	if code := w.nodes["node-1"].Error.Code; code != record.CodeHealthLost {
		t.Errorf("node-1 has failed with %s", code)
	}
}

func TestARunDoesNotEndDoneWhileWhatItHasDoneIsDown(t *testing.T) {
	w := newWorld(t, 2, `  stages:
    - {name: restart, batch: 2, steps: [{name: restart, action: x/restart, timeout: 1m}]}
    - {name: report, health: none, batch: 2, steps: [{name: report, action: x/report}]}
`)
	w.apply(policy.Admit{})
	w.observe()
	w.end("node-1", record.ActionDone, "")
	w.end("node-2", record.ActionDone, "")
	for len(acting(w)) == 0 {
		w.observe()
		w.pass(2 * time.Second)
	}
	w.end("node-1", record.ActionDone, "")
	w.end("node-2", record.ActionDone, "")
	w.ended(record.RunDone) // another stage has processed the nodes

	w = newWorld(t, 2, oneStep)
	w.apply(policy.Admit{})
	for range 60 {
		if w.nodes["node-1"].State == record.NodeDone && len(acting(w)) > 0 {
			break
		}
		w.step()
	}
	w.tellStatus("node-1", record.StatusUnhealthy)
	w.end("node-2", record.ActionDone, "")
	for w.nodes["node-2"].State != record.NodeDone {
		w.observe()
		w.pass(2 * time.Second)
	}
	if w.run.State != record.RunRunning || w.run.Waiting == nil || w.run.Waiting.Node != "node-1" {
		t.Fatalf("the run is %s, waiting %+v", w.run.State, w.run.Waiting)
	}
	w.tellStatus("node-1", record.StatusHealthy) // the node recovers, like a replica that briefly lost its primary
	w.ended(record.RunDone)
}

func TestTheDefaultHealthCheckWantsEachNodeHealthy(t *testing.T) {
	w := newWorld(t, 1, oneStep)
	w.tellStatus("node-1", record.StatusUnhealthy)
	w.apply(policy.Admit{})
	w.observe()
	w.end("node-1", record.ActionDone, "")
	w.work()
	w.ended(record.RunFailed)
}

func TestNoNodeIsLeftOutWhenThePrimaryMoves(t *testing.T) {
	w := newWorld(t, 3, `  stages:
    - {name: replicas, targets: 'node.role == "SECONDARY"', steps: [{name: restart, action: x/restart, timeout: 1m}]}
    - {name: primary, targets: 'node.role == "PRIMARY"', steps: [{name: restart, action: x/restart, timeout: 1m}]}
    - {name: notify, always: true, health: none, steps: [{name: notify, action: x/notify}]}
`)
	role := func(name, role string) {
		n := w.known[name]
		n.Role = role
		w.known[name] = n
	}
	role("node-1", "PRIMARY")
	role("node-2", "SECONDARY")
	role("node-3", "SECONDARY")
	w.members(true)
	w.apply(policy.Admit{})
	for w.nodes["node-2"].State != record.NodeWaiting {
		w.step()
	}
	role("node-1", "SECONDARY")
	role("node-2", "PRIMARY")
	w.members(true)
	w.crash()
	w.work()
	w.ended(record.RunDone)
	for _, name := range []string{"node-1", "node-2", "node-3"} {
		if !slices.ContainsFunc(w.nodes[name].Actions, func(a record.Action) bool { return a.Step == "restart" }) {
			t.Errorf("%s was never restarted\n%s", name, w.story())
		}
	}
	if story := w.story(); strings.Index(story, "stage.started notify") < strings.LastIndex(story, "stage.started primary") {
		t.Errorf("what runs always did not come last:\n%s", story)
	}
}

// shards assigns shards to nodes, with one word per node and one letter per shard.
func (w *world) shards(least int, held ...string) {
	for i, letters := range held {
		n := w.known[fmt.Sprintf("node-%d", i+1)]
		if n.NodeID == "" {
			break
		}
		n.Shards = []record.Shard{}
		for _, letter := range letters {
			n.Shards = append(n.Shards, record.Shard{ID: string(letter), MinHealthyCopies: least})
		}
		w.known[n.NodeID] = n
	}
	w.members(true)
}

func TestNoShardLosesACopyThatItNeeds(t *testing.T) {
	everything := strings.Replace(oneStep, "      steps", "      batch: \"100%\"\n      steps", 1)
	for _, test := range []struct {
		spec  string
		least int
		held  []string
		down  string
		want  []string
	}{
		{everything, 0, []string{"ab", "bc", "ca"}, "", []string{"node-1"}},
		{everything, 0, []string{"a", "a", "b", "b"}, "", []string{"node-1", "node-3"}},
		{everything, 2, []string{"r", "r", "r"}, "", []string{"node-1"}},
		{everything, 2, []string{"r", "r", "r", "r", "r"}, "", []string{"node-1", "node-2", "node-3"}},
		{everything, 1, []string{"a", "b"}, "", []string{"node-1", "node-2"}}, // each shard has only one copy
		{everything, 2, []string{"r", "r", "r"}, "node-2", []string{"node-2"}},
		{strings.Replace(oneStep, "      steps", "      batch: \"100%\"\n      min_healthy_copies: 2\n      steps", 1), 0, []string{"a", "a", "a"}, "", []string{"node-1"}},
		{strings.Replace(oneStep, "      steps", "      groups: {by: 'node.shards[0].id', at_once: \"100%\"}\n      steps", 1), 0, []string{"ab", "bc", "ca"}, "", []string{"node-1"}},
		// Zone "a" takes node-3. At the same moment, zone "b" is refused node-1, and takes its other node instead.
		{strings.Replace(oneStep, "      steps", "      groups: {by: node.attributes.zone, at_once: 2}\n      health: {check: 'true'}\n      steps", 1), 0, []string{"a", "b", "a", "b"}, "", []string{"node-3", "node-4"}},
	} {
		w := newWorld(t, len(test.held), test.spec)
		w.shards(test.least, test.held...)
		if test.down != "" {
			n := w.known[test.down]
			n.Status, n.LastShards, n.Shards = record.StatusUnavailable, n.Shards, nil
			w.known[test.down] = n
			w.members(true)
		}
		w.apply(policy.Admit{})
		w.observe()
		w.observe()
		if got := acting(w); !slices.Equal(got, test.want) {
			t.Errorf("%v, at least %d, %q down: acts on %v, want %v; waiting %+v", test.held, test.least, test.down, got, test.want, w.run.Waiting)
		}
		if test.down == "" {
			w.work()
			w.ended(record.RunDone)
		}
	}
}

func TestAHundredBrokersAreRestartedInTheFewestBatches(t *testing.T) {
	w := newWorld(t, 100, strings.Replace(oneStep, "      steps", "      batch: \"100%\"\n      steps", 1))
	for i := range 100 { // each partition has one copy in each of three racks
		n := w.known[fmt.Sprintf("node-%d", i+1)]
		n.Shards = []record.Shard{}
		w.known[n.NodeID] = n
	}
	for partition := range 10_000 {
		for copy := range 3 {
			n := w.known[fmt.Sprintf("node-%d", 3*((partition*(copy+1)+partition/33)%33)+copy+1)]
			n.Shards = append(n.Shards, record.Shard{ID: fmt.Sprint("p-", partition), MinHealthyCopies: 2})
			w.known[n.NodeID] = n
		}
	}
	w.members(true)
	w.apply(policy.Admit{})
	w.work()
	w.ended(record.RunDone)
	if batches := w.run.Stages[0].Batches; batches != 3 {
		t.Errorf("%d batches, want 3", batches)
	}
}

func TestAStepEndsOnceItHasTakenEffect(t *testing.T) {
	for waitFor, change := range map[string]func(*record.Node){
		"restart": func(n *record.Node) { n.StartID = "later" },
		"reboot":  func(n *record.Node) { n.BootID = "later" },
		`'node.store_version != before.store_version && node.status == "HEALTHY"'`: func(n *record.Node) { n.StoreVersion = "8" },
	} {
		w := newWorld(t, 2, strings.Replace(oneStep, "timeout: 1m", "timeout: 5m, wait_for: "+waitFor, 1))
		for _, name := range sorted(w.known) {
			n := w.known[name]
			n.StartID, n.BootID, n.StoreVersion = "s", "b", "7"
			w.known[name] = n
		}
		w.members(true)
		w.apply(policy.Admit{})
		w.observe()
		w.observe()
		w.end("node-1", record.ActionDone, "")
		for range 30 {
			w.observe()
			w.pass(2 * time.Second)
		}
		if len(acting(w)) > 0 || w.run.Waiting == nil || w.run.Waiting.For != record.WaitEffect || w.run.Waiting.Node != "node-1" {
			t.Fatalf("%s: acts on %v, waiting %+v\n%s", waitFor, acting(w), w.run.Waiting, w.story())
		}
		w.crash()
		n := w.known["node-1"]
		change(&n)
		w.known["node-1"] = n
		for range 10 {
			w.observe()
			w.pass(2 * time.Second)
		}
		if got := acting(w); !slices.Equal(got, []string{"node-2"}) {
			t.Fatalf("%s: acts on %v, waiting %+v", waitFor, got, w.run.Waiting)
		}
		w.end("node-2", record.ActionDone, "")
		w.work()
		w.ended(record.RunFailed)
		if err := w.nodes["node-2"].Error; err == nil || err.Code != record.CodeNoEffect {
			t.Errorf("%s: node-2 has failed with %+v", waitFor, err)
		}
	}
}

func TestAStepIsNotStartedWhoseEffectCannotBeSeen(t *testing.T) {
	w := newWorld(t, 2, strings.Replace(oneStep, "timeout: 1m", "wait_for: restart", 1))
	w.apply(policy.Admit{})
	w.work()
	w.ended(record.RunFailed)
	if err := w.nodes["node-1"].Error; len(w.started) > 0 || err == nil || err.Code != record.CodeCannotObserve {
		t.Errorf("started %v; node-1 has failed with %+v", w.started, err)
	}
}

func TestAnOperatorOverridesTheLimit(t *testing.T) {
	w := newWorld(t, 3, strings.Replace(oneStep, "      steps", "      targets: 'node.id != \"node-2\"'\n      steps", 1))
	w.tellStatus("node-2", record.StatusUnavailable)
	w.apply(policy.Admit{})
	w.observe()
	w.apply(command(record.VerbResume))
	if w.rejected == nil {
		t.Fatal("a run that is not paused is resumed")
	}
	override := command(record.VerbResume)
	override.OverrideLimit, override.Reason = true, "node-2 is replaced on Friday"
	w.apply(override)
	w.work()
	w.ended(record.RunDone)
	if !strings.Contains(w.story(), "run.limit_overridden") {
		t.Errorf("no event tells it:\n%s", w.story())
	}
}

func TestAHealthCheckWaitsForARestartThatTakesEffectLater(t *testing.T) {
	w := newWorld(t, 3, oneStep)
	start := func(name, id string) {
		n := w.known[name]
		n.StartID = id
		w.known[name] = n
		w.members(true)
	}
	for _, name := range sorted(w.known) {
		start(name, "1")
	}
	w.apply(policy.Admit{})
	w.observe()
	w.end("node-1", record.ActionDone, "")
	for range 10 { // 20 s, much longer than the settle time
		w.observe()
		w.pass(2 * time.Second)
	}
	if len(acting(w)) > 0 || w.nodes["node-1"].State != record.NodeRunning {
		t.Fatalf("acts on %v before node-1 has restarted\n%s", acting(w), w.story())
	}
	start("node-1", "2")
	for range 5 {
		w.observe()
		w.pass(2 * time.Second)
	}
	if got := acting(w); !slices.Equal(got, []string{"node-2"}) {
		t.Fatalf("acts on %v after node-1 has restarted", got)
	}
	for i, name := range []string{"node-2", "node-3"} { // no restart is seen, so the wait halves with each node
		w.end(name, record.ActionDone, "")
		for range 32 >> i {
			w.observe()
			w.pass(2 * time.Second)
		}
		w.want(name, record.NodeDone)
	}
	w.ended(record.RunDone)
}

func TestAPrimaryThatComesLastHasABatchOfItsOwn(t *testing.T) {
	w := newWorld(t, 5, strings.Replace(oneStep, "      steps", "      batch: 3\n      order_by: 'node.role == \"PRIMARY\"'\n      steps", 1))
	for name := range w.known {
		w.known[name] = healthy(w, name)
	}
	w.members(true)
	w.apply(policy.Admit{})
	w.work()
	w.ended(record.RunDone)
	var sizes []string
	for _, e := range w.events {
		if e.Type == record.EventBatchStarted {
			sizes = append(sizes, fmt.Sprint(e.Data["nodes"]))
		}
	}
	if got := strings.Join(sizes, " "); got != "[node-2 node-3 node-4] [node-5] [node-1]" {
		t.Errorf("batches %s", got)
	}
}

func TestAFailoverIsSkippedOnANodeThatIsDown(t *testing.T) {
	w := newWorld(t, 2, strings.Replace(oneStep, "steps: [", "order_by: 'node.role == \"PRIMARY\"'\n      steps: [{name: failover, action: x/failover, when: 'node.role == \"PRIMARY\"'}, ", 1))
	for name := range w.known {
		w.known[name] = healthy(w, name)
	}
	w.tellStatus("node-2", record.StatusUnavailable)
	w.apply(policy.Admit{})
	w.observe()
	w.observe()
	if order, ok := w.orders["node-2"]; !ok || order.Action.Step != "restart" {
		t.Errorf("acts on %v, waiting %+v", acting(w), w.run.Waiting)
	}
}

func TestANodeThatIsDownIsInNoStageByRoleUntilTheEnd(t *testing.T) {
	for _, test := range []struct {
		keys   string
		status record.Status
		want   record.NodeState
	}{
		{"pick: 1, health: none", record.StatusUnavailable, record.NodeSkipped},
		{"pick: 1, health: none", record.StatusUnreachable, record.NodeSkipped},
		{"health: none", record.StatusUnavailable, record.NodeDone},
		{"health: none", record.StatusUnreachable, record.NodeDone},
	} {
		w := newWorld(t, 3, "  stages:\n    - {name: s, "+test.keys+", targets: 'node.role == \"SECONDARY\"', steps: [{name: a, action: x/a}]}\n")
		for name := range w.known {
			w.known[name] = healthy(w, name)
		}
		w.tellStatus("node-2", test.status)
		w.apply(policy.Admit{})
		w.work()
		w.ended(record.RunDone)
		w.want("node-2", test.want)
		w.want("node-3", record.NodeDone)
	}
}

func TestNodesAreWatchedForLongerOnceOneWentDownLate(t *testing.T) {
	w := newWorld(t, 4, oneStep)
	w.apply(policy.Admit{})
	w.observe()
	pass := func(name string) time.Duration {
		begun := w.now
		w.end(name, record.ActionDone, "")
		for range 60 {
			if w.observe(); w.nodes[name].State == record.NodeDone {
				break
			}
			w.pass(2 * time.Second)
		}
		return w.now.Sub(begun)
	}
	if took := pass("node-1"); took > 10*time.Second {
		t.Fatalf("node-1 was watched for %s", took)
	}
	w.observe()
	w.pass(4 * time.Second)
	w.tellStatus("node-1", record.StatusUnavailable) // the node goes down 10 s after its restart began
	w.tellStatus("node-1", record.StatusHealthy)
	if took := pass("node-2"); took < 14*time.Second || took > 25*time.Second {
		t.Errorf("node-2 was watched for %s", took)
	}
	w.observe()
	w.end("node-3", record.ActionDone, "")
	w.tellStatus("node-3", record.StatusUnavailable)
	w.observe()
	wait := w.run.Waiting
	if wait == nil || wait.Until == nil {
		t.Fatalf("node-3 is not checked\n%s", w.story())
	}
	// At the deadline, node-3 will have been healthy for longer than the settle time, but for less time than the run watched node-2.
	w.pass(wait.Until.Sub(w.now) - 10*time.Second)
	w.observe()
	w.tellStatus("node-3", record.StatusHealthy)
	for range 10 {
		w.observe()
		w.pass(2 * time.Second)
	}
	w.want("node-3", record.NodeDone)
}

func TestANodeThatDiedUnnoticedCountsBeforeTheNextBatchAndBeforeTheEnd(t *testing.T) {
	w := newWorld(t, 3, oneStep)
	for name := range w.known {
		w.known[name] = healthy(w, name)
	}
	w.members(true)
	w.apply(policy.Admit{})
	w.observe()
	pass := func(name string) {
		w.end(name, record.ActionDone, "")
		for range 5 {
			w.observe()
			w.pass(2 * time.Second)
		}
	}
	w.status("node-3", record.StatusUnavailable) // the etcd key is still stale
	pass("node-1")
	if got := acting(w); !slices.Equal(got, []string{"node-3"}) { // a node that is down always fits the limit
		t.Fatalf("acts on %v while node-3 is down", got)
	}
	w.status("node-3", record.StatusHealthy)
	pass("node-3")
	w.others["other"] = reservation.Holder{RunID: "run-2"} // a new leader may know less than this one
	w.status("node-1", record.StatusUnhealthy)
	pass("node-2")
	if w.run.State != record.RunRunning || w.run.Waiting == nil || w.run.Waiting.Node != "node-1" {
		t.Fatalf("%s, waits for %+v, while node-1 is down", w.run.State, w.run.Waiting)
	}
	w.status("node-1", record.StatusHealthy)
	w.observe()
	w.pass(10 * time.Second)
	w.ended(record.RunDone)
}

// watch lets time pass while agents answer.
func (w *world) watch(d time.Duration) {
	for range d / time.Second {
		w.observe()
		w.pass(time.Second)
	}
}

func TestARestartAfterAnUpgradeIsAwaitedAlthoughTheUpgradeRestartedToo(t *testing.T) {
	w := newWorld(t, 1, "  stages: [{name: s, steps: [{name: a, action: x/upgrade}, {name: b, action: x/restart}]}]\n")
	start := func(id string) {
		n := w.known["node-1"]
		n.StartID = id
		w.known["node-1"] = n
	}
	start("1")
	w.admit()
	w.observe()
	start("2")
	w.end("node-1", record.ActionDone, "")
	w.observe()
	w.end("node-1", record.ActionDone, "")
	w.watch(30 * time.Second)
	w.want("node-1", record.NodeRunning)
	start("3")
	w.watch(10 * time.Second)
	w.ended(record.RunDone)
}

func TestANodeThatKeepsCrashingDoesNotPassAtTheTimeout(t *testing.T) {
	w := newWorld(t, 3, oneStep)
	w.admit()
	w.observe()
	w.end("node-1", record.ActionDone, "")
	w.watch(10 * time.Second)
	w.tellStatus("node-1", record.StatusUnavailable)
	w.tellStatus("node-1", record.StatusHealthy)
	w.end("node-2", record.ActionDone, "")
	for range 9 { // at the timeout, the node has been up for longer than the settle time
		w.tellStatus("node-2", record.StatusHealthy)
		w.watch(10 * time.Second)
		w.tellStatus("node-2", record.StatusUnavailable)
		w.watch(4 * time.Second)
	}
	w.want("node-2", record.NodeFailed)
	w.want("node-3", record.NodeNotReached)
}

func TestANodeThatDiesDuringTheNextStageIsNotPendingThere(t *testing.T) {
	w := newWorld(t, 2, "  stages: [{name: a, batch: 2, max_failures: 1, steps: [{name: t, action: x/t}]}, {name: b, batch: [1, 2], steps: [{name: t, action: x/t}]}]\n")
	for w.admit(); w.orders["node-1"].Action.Stage != "b"; {
		w.step()
	}
	w.tellStatus("node-2", record.StatusUnavailable)
	w.work()
	if counts := w.run.Stages[1].Counts; counts[record.NodeNotReached] != 1 || counts[record.NodePending] != 0 {
		t.Errorf("stage b counts %v", counts)
	}
}

func TestARunWaitsForItsLimitAgainAfterAPause(t *testing.T) {
	w := newWorld(t, 2, `  stages: [{name: s, targets: 'node.id == "node-1"', health: 'node.status == "HEALTHY"', steps: [{name: t, action: x/t}]}]`)
	w.tellStatus("node-2", record.StatusUnavailable)
	w.admit()
	w.apply(command(record.VerbPause))
	w.apply(command(record.VerbResume))
	w.pass(time.Hour)
	w.ended(record.RunFailed)
}

func TestALearnerThatIsPromotedHoldsACopy(t *testing.T) {
	w := newWorld(t, 3, "  stages: [{name: s, batch: 3, steps: [{name: t, action: x/t}]}]\n")
	for _, role := range []string{"LEARNER", "SECONDARY"} {
		for name, n := range w.known {
			n.Shards = []record.Shard{{ID: "a", Role: role, MinHealthyCopies: 2}}
			w.known[name] = n
		}
		w.members(true)
		w.admit()
	}
	if w.observe(); len(w.orders) != 1 {
		t.Errorf("it acts on %v", acting(w))
	}
}
