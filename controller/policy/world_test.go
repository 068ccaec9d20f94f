package policy_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/replicante-io/playbooks/controller/policy"
	"github.com/replicante-io/playbooks/controller/reservation"
	"github.com/replicante-io/playbooks/controller/run"
	"github.com/replicante-io/playbooks/internal/outage"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// tb is the part of *testing.T and *rapid.T that a world needs.
type tb interface {
	Fatalf(format string, args ...any)
	Helper()
}

// world simulates a store, agents and a clock around one engine. It has no goroutines, so tests decide what happens next.
// After every commit it checks the invariants, and that a new leader would do exactly what the current leader is doing.
type world struct {
	t      tb
	now    time.Time
	spec   *playbook.Spec
	run    record.Run                // the committed run record
	nodes  map[string]record.RunNode // the committed node records
	known  map[string]record.Node
	facts  map[string]record.Node // the facts that the engine has received
	forgot []string               // nodes forgotten under this leader; their late answers are dropped
	engine *watchedEngine
	writes *outage.Tracker // the leader's; nil until a node has a driver
	checks checkLevel
	bytes  int // the size limit of a commit, or 0 for the default

	outstanding
	events   []record.Event
	started  map[string]bool // the IDs of all actions ever ordered
	rejected *record.RejectedError
	resolved bool                          // true if an operator may have changed final states
	retried  bool                          // true if a retry may have changed final states
	killed   bool                          // true if, since its last retry, the run was killed or was cancelled while failing
	behind   time.Duration                 // how much the leader's clock is behind the times of the records
	peer     *world                        // another run of the cluster; nil for none
	shown    map[string]reservation.Holder // this run's locks, as last reported to the peer
	paused   bool                          // the cluster is in maintenance
	restored bool                          // the next leader finds the store restored
	approves bool                          // if true, work() grants every approval
	refused  policy.Refused
	outdated func() bool                      // says whether a refusal by a limit is marked Outdated; may be nil
	guarded  map[policy.FactKey][]record.Node // the latest answers that no batch has used yet
	// meanwhile returns the inputs that arrive between two commits of one decision. It may be nil.
	meanwhile func(answered bool) []policy.Input
	// unsettled lists the nodes that have ever had an unsettled action.
	unsettled  map[string]bool
	frozen     []record.Freeze                // the freezes of the cluster
	cluster    *playbook.Cluster              // the cluster document, or nil
	disabled   map[string]bool                // nodes that an operator has disabled
	limits     map[string][]record.Node       // the facts of all nodes that were reported for the next batches, by stage
	guardedIn  int64                          // the revision in which the guard's facts allowed a batch, or 0 if they are unused
	selections map[selectionKey][]record.Node // what was reported for the next batch
}

// checkLevel is how much a world checks.
type checkLevel int

const (
	allChecks   checkLevel = iota
	basicChecks            // only the invariants that apply to every playbook
	noChecks               // the history is only traced
)

// outstanding tracks the work that the engine's effects have requested and not cancelled.
type outstanding struct {
	orders map[string]order // by node
	asked  map[policy.FactKey]policy.FactRequest
	locked map[string]bool // nodes that are locked for the run
	queued bool            // true while the run is in the cluster's queue
	wake   *time.Time
	more   bool                          // the engine wants to continue at once
	others map[string]reservation.Holder // nodes that other runs have locked
}

// order is an instruction to start or stop a node's action.
type order struct {
	policy.ActionOrder
	Stop string // why the action has to stop, or "" to start it
}

func nothing() outstanding {
	return outstanding{orders: map[string]order{}, asked: map[policy.FactKey]policy.FactRequest{}, locked: map[string]bool{},
		others: map[string]reservation.Holder{}}
}

// execute applies effects, and returns the answers to lock requests.
func (o *outstanding) execute(effects policy.Effects) (answers []policy.Input) {
	for _, node := range effects.UnlockNodes {
		delete(o.locked, node)
	}
	for _, node := range effects.AbandonActions {
		delete(o.orders, node)
	}
	for _, start := range effects.StartActions {
		o.orders[start.Node] = order{ActionOrder: start}
	}
	for _, stop := range effects.StopActions {
		o.orders[stop.Node] = order{stop.ActionOrder, stop.Code}
	}
	for _, key := range effects.CancelFacts {
		delete(o.asked, key)
	}
	for _, request := range effects.RequestFacts {
		o.asked[request.Key] = request
	}
	for _, request := range effects.LockNodes {
		answers = append(answers, o.lock(request))
	}
	o.queued = (o.queued || effects.EnterQueue) && !effects.LeaveQueue
	o.wake, o.more = effects.WakeAt, effects.Continue
	return answers
}

func (o *outstanding) lock(request policy.LockRequest) policy.Input {
	held := map[string]reservation.Holder{}
	if fit := o.fit(request); fit == 0 {
		return policy.LockAnswer{LockRequest: request, Answer: reservation.Answer{Out: o.out(request.Limit)}}
	} else {
		request.Nodes = request.Nodes[:fit]
	}
	if request.Admit != nil {
		alreadyOut := maps.Clone(o.others)
		for name := range o.locked {
			alreadyOut[name] = reservation.Holder{RunID: "run-1"}
		}
		fit := request.Admit(request.Nodes, alreadyOut)
		if fit == 0 {
			return policy.LockAnswer{LockRequest: request, Answer: reservation.Answer{Beside: alreadyOut}}
		}
		request.Nodes = request.Nodes[:fit]
	}
	for _, node := range request.Nodes {
		if holder, locked := o.others[node]; locked {
			held[node] = holder
		}
	}
	if len(held) > 0 {
		return policy.LockAnswer{LockRequest: request, Answer: reservation.Answer{Holders: held}}
	}
	for _, node := range request.Nodes {
		o.locked[node] = true
	}
	return policy.LockAnswer{LockRequest: request, Answer: reservation.Answer{Locked: request.Nodes}}
}

// sorted returns the names of nodes in a fixed order, which keeps histories reproducible.
func sorted[V any](nodes map[string]V) []string { return slices.Sorted(maps.Keys(nodes)) }

func parse(t tb, text string) *playbook.Playbook {
	t.Helper()
	playbooks, err := playbook.Parse("test.yaml", []byte(text))
	if err != nil {
		t.Fatalf("parse: %v\n%s", err, text)
	}
	return playbooks[0]
}

// newWorld returns a world with a queued run over the HEALTHY nodes node-1 to node-n. The spec is YAML, indented by two spaces.
func newWorld(t tb, n int, spec string) *world {
	t.Helper()
	p := tracing.parse(t, "apiVersion: replicante.io/v1\nkind: Playbook\nmetadata: {name: test}\nspec:\n"+spec)
	w := &world{
		t: t, now: time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC), spec: p.Spec,
		nodes: map[string]record.RunNode{}, known: map[string]record.Node{}, facts: map[string]record.Node{}, started: map[string]bool{}, unsettled: map[string]bool{},
	}
	if tracing != nil {
		w.checks = tracing.checks
		tracing.addText("playbook", spec)
	}
	w.run = record.Run{
		ID: "run-1", Cluster: "c", State: record.RunPending, Term: 1, Rev: 1, Seq: 1, CommitID: "1.1", CreatedTS: w.now,
		Playbook: record.PlaybookCopy{Name: "test", Spec: p.Document}, Counts: map[record.NodeState]int{record.NodePending: n},
		Concurrency: p.Spec.Concurrency,
	}
	w.run.Stages = policy.NewStages(p.Spec)
	create := record.Commit{Run: w.run}
	if policy.AwaitApproval(&create, p.Spec, nil) {
		w.run, w.events = create.Run, create.Events
	}
	for i := range n {
		name := fmt.Sprintf("node-%d", i+1)
		w.nodes[name] = record.RunNode{RunID: "run-1", Cluster: "c", Node: name, State: record.NodePending, Membership: record.MemberKnown}
		w.known[name] = w.alive(name)
	}
	w.load(false)
	return w
}

// withCommits sets the size limit of a commit.
func (w *world) withCommits(bytes int) *world {
	w.bytes = bytes
	w.load(false)
	return w
}

func (w *world) alive(name string) record.Node {
	return record.Node{
		NodeID: name, ClusterID: "c", AgentURL: "http://" + name, JournalID: "j-" + name, Status: record.StatusHealthy, Present: true,
		Attributes: record.Document{"zone": string("abc"[int(name[len(name)-1])%3])},
	}
}

// load builds an engine from the committed records and the present nodes, as a leader does.
func (w *world) load(claim bool) {
	if claim {
		w.run.Term++
		w.run.Rev++
		w.readBack()
	}
	w.behind = max(0, w.run.UpdateTS.Sub(w.now))
	w.writes = nil
	w.trackWrites()
	engine := watch(w.t, w.fresh(claim))
	// The sharing check is too slow to run in every test.
	engine.checksSharing = w.checks == basicChecks || w.checks == allChecks && tracing != nil
	others := w.others
	w.engine, w.outstanding = engine, nothing()
	if others != nil {
		w.others = others
	}
	w.sharing()
	for _, node := range policy.Busy(slices.Collect(maps.Values(w.nodes))) {
		w.locked[node] = true
	}
	commit, effects := engine.Resume(w.now)
	w.land(commit, effects)
	w.members(true)
}

// readBack converts the records to the form that a store returns.
func (w *world) readBack() {
	copy := w.run.Playbook
	w.run.Playbook = record.PlaybookCopy{}
	w.run = clone(w.t, w.run)
	w.run.Playbook = copy
	for name, n := range w.nodes {
		w.nodes[name] = clone(w.t, n)
	}
}

// fresh returns a new engine for the committed records.
func (w *world) fresh(claim bool) *policy.Engine {
	nodes := make([]record.RunNode, 0, len(w.nodes))
	for _, name := range sorted(w.nodes) {
		nodes = append(nodes, copied(w.nodes[name]))
	}
	run := w.run
	run.Playbook = record.PlaybookCopy{} // the playbook never changes
	run = copied(run)
	run.Playbook = w.run.Playbook
	engine, err := policy.Load(policy.Config{Grace: 30 * time.Second, Claimed: claim, Restored: claim && w.restored, Refused: w.refused, CommitBytes: w.bytes, Freezes: w.freezes(), Cluster: w.cluster}, run, w.spec, nodes,
		slices.Collect(maps.Values(w.facts)))
	if err != nil {
		w.t.Fatalf("load: %v", err)
	}
	engine.RestoreWrites(w.writes.Shards())
	return engine
}

func committedNodes(nodes map[string]record.RunNode, commit record.Commit) map[string]record.RunNode {
	nodes = maps.Clone(nodes)
	for _, n := range commit.Nodes {
		nodes[n.Node] = n
	}
	return nodes
}

// crash simulates kill -9 and a takeover. The new leader must order all work in flight again.
func (w *world) crash() {
	before := maps.Clone(w.orders)
	w.forgot = nil
	w.load(true)
	for node, p := range before {
		again, ok := w.orders[node]
		if !ok {
			w.t.Fatalf("after a crash nothing is done about %s; before: %+v", node, p)
		}
		if again.Action.ID != p.Action.ID || again.Stop != "" != (p.Stop != "") && !w.run.State.Final() {
			w.t.Fatalf("after a crash the order for %s is %+v; before: %+v", node, again, p)
		}
	}
}

// resumed checks that a new leader would derive exactly the current leader's work from the committed records.
func (w *world) resumed() {
	w.t.Helper()
	if w.more || w.run.State == record.RunPending || w.behind > 0 && len(w.spec.Windows)+len(w.frozen) > 0 { // windows and freezes depend on each leader's clock
		return
	}
	if w.peer != nil && len(w.peer.givenBack()) > 0 || w.picksBesideAHeldGroup() { // a notification is pending
		return
	}
	engine, other, now := w.fresh(false), nothing(), w.now.Add(w.behind)
	for _, node := range policy.Busy(slices.Collect(maps.Values(w.nodes))) {
		other.locked[node] = true
	}
	other.others = w.others
	knows := len(w.others) > 0 || w.peer != nil // the two leaders may know different locks of other runs
	commit, effects := engine.Resume(now)
	for {
		if !commit.Empty() && !knows {
			w.t.Fatalf("a new leader would change the run at once:\n%s\n%s", cmp.Diff(w.run, clone(w.t, commit.Run))+
				cmp.Diff(w.nodes, committedNodes(w.nodes, commit)), w.story())
		}
		answers := other.execute(effects)
		for _, request := range effects.RequestFacts {
			if request.Key.Purpose == policy.ForLasting { // give the new leader the same facts that the current leader has
				in := w.answer(request)
				for i := range in.Nodes {
					if known, ok := w.facts[in.Nodes[i].NodeID]; ok {
						in.Nodes[i] = known
					}
				}
				answers = append(answers, in)
			}
		}
		if len(answers) == 0 {
			break
		}
		commit, effects, _ = engine.Apply(now, answers)
	}
	mine := w.outstanding
	mine.queued = other.queued // only a pending run has queue effects
	if knows {
		mine.asked, mine.wake, other.asked, other.wake = nil, nil, nil, nil
	}
	if other.wake != nil {
		at := other.wake.Add(-w.behind)
		other.wake = &at
	}
	for _, o := range []*outstanding{&mine, &other} {
		o.asked, o.orders = maps.Clone(o.asked), maps.Clone(o.orders)
		for node, order := range o.orders {
			order.Action = record.Action{ID: order.Action.ID} // the agent may have accepted the action meanwhile
			o.orders[node] = order
		}
		for key, request := range o.asked {
			request.ID, request.Nodes, request.Last = 0, nil, false // a node that arrived after the request was made is polled later
			o.asked[key] = request
		}
	}
	if reflect.DeepEqual(mine, other) {
		return
	}
	if diff := cmp.Diff(mine, other, cmp.AllowUnexported(outstanding{}), cmpopts.EquateEmpty()); diff != "" {
		w.t.Fatalf("a new leader would do something else (-this +new):\n%s\n%s", diff, w.story())
	}
}

// picksBesideAHeldGroup reports whether a `pick` stage has a group that waits for a node which another run has locked.
// A new leader tries to lock that node again, and so requests fewer nodes for the other groups.
func (w *world) picksBesideAHeldGroup() bool {
	for _, st := range w.run.Stages {
		held := func(g record.StageGroup) bool {
			return g.Waiting != nil && g.Waiting.Data["code"] == record.CauseLocked
		}
		if w.stageSpec(st.Name).Pick != nil && len(st.Groups) > 1 && slices.ContainsFunc(st.Groups, held) {
			return true
		}
	}
	return false
}

func clone[T any](t tb, v T) T {
	data, err := json.Marshal(v)
	if err != nil {
		t.Fatalf("marshal: %v", err)
	}
	var out T
	if err := json.Unmarshal(data, &out); err != nil {
		t.Fatalf("unmarshal: %v", err)
	}
	return out
}

func (w *world) members(complete bool, gone ...string) {
	in := policy.Members{Complete: complete, Gone: gone, Disabled: w.disabled}
	if complete {
		for _, name := range sorted(w.known) {
			if n := w.known[name]; n.Present {
				in.Present = append(in.Present, n)
			}
		}
	}
	w.apply(in)
}

func (w *world) apply(inputs ...policy.Input) {
	w.sharing()
	w.rejected = nil
	failing := w.run.Outcome == record.RunFailed
	for _, input := range inputs {
		w.note(input)
	}
	check := w.checkOffer(inputs)
	commit, effects, rejected := w.engine.Apply(w.now, slices.Concat(inputs, w.trackWrites(inputs...)))
	check(rejected[0])
	for _, r := range rejected {
		w.rejected = r
	}
	for _, input := range inputs {
		if c, ok := input.(policy.Command); ok && w.rejected == nil {
			w.killed = c.Kill || c.Verb == record.VerbCancel && failing || w.killed && c.Verb != record.VerbRetry
		}
	}
	w.land(commit, effects)
}

// note saves the facts of an input, because a new leader would get them from its inventory.
func (w *world) note(input policy.Input) {
	switch in := input.(type) {
	case policy.Members:
		for _, n := range in.Present {
			w.facts[n.NodeID] = n
		}
		for name := range in.Disabled {
			n := w.facts[name]
			n.Disabled, n.Status = true, record.StatusUnreachable
			w.facts[name] = n
		}
	case policy.Forgotten:
		if _, known := w.nodes[in.Node]; known && !w.run.State.Final() {
			w.facts[in.Node] = record.Node{NodeID: in.Node, Disabled: true, Status: record.StatusUnreachable}
			w.forgot = append(w.forgot, in.Node)
		}
	case policy.Facts:
		w.noteAnswers(in)
		w.noteGuard(in)
		w.noteLimit(in)
		w.noteOrder(in)
	}
}

func (w *world) noteAnswers(in policy.Facts) {
	for _, n := range in.Nodes {
		if n.Present || !slices.Contains(w.forgot, n.NodeID) {
			if stored := w.facts[n.NodeID].AgentURL; stored != "" && n.AgentURL != "" { // the inventory takes an address only from a key
				n.AgentURL = stored
			}
			w.facts[n.NodeID] = n
		}
	}
}

// land stores a commit and executes its effects, until the engine has no immediate work left.
func (w *world) land(commit record.Commit, effects policy.Effects) {
	for i := 0; ; i++ {
		if i > 1000 {
			w.t.Fatalf("the engine wants to continue forever")
		}
		answers := w.take(commit, effects)
		if len(answers) == 0 && !w.more {
			break
		}
		if w.meanwhile != nil {
			answers = append(answers, w.meanwhile(len(answers) > 0)...)
		}
		for _, answer := range answers {
			if in, is := answer.(policy.Facts); is {
				w.noteAnswers(in)
			}
		}
		commit, effects, _ = w.engine.Apply(w.now, append(answers, policy.Tick{}))
	}
	w.checkMaintenanceAtRest()
	if w.checks == allChecks {
		w.checkPicksAtRest()
		w.checkWaits(len(w.asked) > 0)
		w.resumed()
	}
}

// take checks a commit and executes its effects.
func (w *world) take(commit record.Commit, effects policy.Effects) []policy.Input {
	w.t.Helper()
	switch {
	case commit.Empty():
	case w.checks == basicChecks:
		w.checkBasics(commit)
	case w.checks == noChecks:
		w.store(commit)
	default:
		if commit.After != w.run.CommitID || commit.Run.Rev != w.run.Rev+1 {
			w.t.Fatalf("commit %s follows %s at rev %d; the run is at %s, %d", commit.ID, commit.After, commit.Run.Rev, w.run.CommitID, w.run.Rev)
		}
		before := w.run
		spec := w.run.Playbook
		w.run = copied(commit.Run)
		w.run.Playbook = spec
		seq := before.Seq
		for _, e := range commit.Events {
			if seq++; e.Seq != seq {
				w.t.Fatalf("event %d follows %d", e.Seq, seq-1)
			}
			w.checkApproved(e)
			w.checkTogether(e)
			w.checkGuard(e)
			w.checkLimit(e)
			w.checkWindow(e)
			w.checkFreeze(e)
			w.checkSpared(e)
			w.checkLasted(e)
			w.events = append(w.events, e)
		}
		w.checkStates(commit)
		if w.run.Seq != seq {
			w.t.Fatalf("the run's seq is %d, the last event's %d", w.run.Seq, seq)
		}
		w.checkMaintenance(commit)
		w.checkPicks(before, commit.Nodes)
		old := maps.Clone(w.nodes)
		for _, n := range commit.Nodes {
			w.moved(before, w.nodes[n.Node], n)
			w.nodes[n.Node] = copied(n)
		}
		for _, e := range commit.Events {
			w.checkOrder(e, old)
		}
		w.check()
	}
	for _, start := range effects.StartActions {
		if _, locked := w.others[start.Node]; locked || !w.locked[start.Node] {
			w.t.Fatalf("%s is to act, and is not locked for the run", start.Node)
		}
		w.saved(start)
		w.started[start.Action.ID] = true
	}
	for _, stop := range effects.StopActions {
		w.saved(stop.ActionOrder)
	}
	answers := w.execute(effects)
	for i := range answers {
		if in := answers[i].(policy.LockAnswer); len(in.Out) > 0 && w.outdated != nil {
			in.Outdated = w.outdated()
			answers[i] = in
		}
	}
	for _, request := range effects.RequestFacts {
		if p := request.Key.Purpose; p == policy.ForLasting || p == policy.ForStop || p == policy.ForLeftBehind || request.Last { // agents answer at once; other facts wait for the test to report them
			answers = append(answers, w.answer(request))
		}
	}
	return answers
}

// store keeps a commit's records the way that a runner keeps them for readers.
func (w *world) store(commit record.Commit) {
	w.run = run.Snapshot(commit.Run)
	w.events = append(w.events, commit.Events...)
	for _, n := range commit.Nodes {
		w.nodes[n.Node] = nodeSnapshot(n)
	}
}

// saved checks that an action is committed before it is sent or stopped.
func (w *world) saved(o policy.ActionOrder) {
	w.t.Helper()
	saved := w.nodes[o.Node]
	if len(saved.Actions) == 0 || saved.Actions[len(saved.Actions)-1].ID != o.Action.ID {
		w.t.Fatalf("action %s is ordered of %s, whose committed record has it not", o.Action.ID, o.Node)
	}
}

// moved validates a change to one node record.
func (w *world) moved(before record.Run, old, n record.RunNode) {
	// A removed node that is back begins as a newcomer.
	lost := old.State == record.NodeDone && n.Error != nil && n.Error.Code == record.CodeHealthLost
	if old.State != "" && old.State.Final() && old.State != record.NodeRemoved && n.State != old.State && !lost && !w.resolved && !(w.retried && retriable[old.State]) && !afterOutcome(w.run) {
		w.t.Fatalf("%s went from %s to %s", n.Node, old.State, n.State)
	}
	if len(n.Actions) < len(old.Actions) {
		w.t.Fatalf("%s has lost actions", n.Node)
	}
	for i, a := range old.Actions {
		args := a.Args
		if slices.ContainsFunc(n.Actions[i+1:], func(later record.Action) bool { return later.Stage == a.Stage && later.Step == a.Step }) {
			args = nil // an earlier attempt keeps only its state, error and times
		}
		if n.Actions[i].ID != a.ID || n.Actions[i].AgentURL != a.AgentURL || !cmp.Equal(n.Actions[i].Args, args) {
			w.t.Fatalf("%s: a saved action has changed: %+v", n.Node, n.Actions[i])
		}
	}
	for _, a := range n.Actions[len(old.Actions):] {
		if len(old.Actions) > 0 {
			if last := old.Actions[len(old.Actions)-1]; last.State.InFlight() && n.Actions[len(old.Actions)-1].State.InFlight() || n.Actions[len(old.Actions)-1].Unsettled {
				w.t.Fatalf("%s starts %s beside %s, which is %s", n.Node, a.Step, last.Step, last.State)
			}
		}
		if a.Pass == record.PassMaintenance || n.Stages[len(n.Stages)-1].Interrupted != nil { // maintenance steps and `always` steps run even after a failure
			continue
		}
		if afterOutcome(w.run) {
			w.movedAfterOutcome(before, n, a)
			continue
		}
		if before.Outcome != "" || !before.AfterTogether && before.State != record.RunRunning && before.State != record.RunPending && before.State != record.RunPaused && before.State != record.RunPausing {
			w.t.Fatalf("%s starts step %s although the run is %s (outcome %q)", n.Node, a.Step, before.State, before.Outcome)
		}
		if w.run.Outcome != "" || !w.run.AfterTogether && w.run.State != record.RunRunning {
			w.t.Fatalf("%s starts step %s by the commit that makes the run %s (outcome %q)", n.Node, a.Step, w.run.State, w.run.Outcome)
		}
		for i := range w.spec.Stages {
			spec := &w.spec.Stages[i]
			failed, total, accepted := 0, 0, 0
			for _, st := range w.sinceRetry() {
				if st.Name == spec.Name && st.Pass != record.PassRollback {
					failed += st.Counts[record.NodeFailed] + st.Counts[record.NodeUnknown]
					total += st.Total
					accepted = max(accepted, st.AcceptedFailures)
				}
			}
			if spec.Name == a.Stage && !spec.Always && spec.OnFailure != playbook.FailureContinue &&
				failed > max(spec.MaxFailures.Of(total), accepted) {
				w.t.Fatalf("%s starts step %s although %d nodes of stage %s have failed", n.Node, a.Step, failed, spec.Name)
			}
		}
		if w.started[a.ID] {
			w.t.Fatalf("action %s is started again", a.ID)
		}
	}
}

// check verifies the invariants of every committed state.
func (w *world) check() {
	counts := map[record.NodeState]int{}
	type key struct {
		stage string
		pass  record.PassKind
		no    int
	}
	stages := map[key]map[record.NodeState]int{}
	unsettled, acting := 0, 0
	for _, n := range w.nodes {
		counts[n.State]++
		inFlight := 0
		for _, a := range n.Actions {
			if a.State.InFlight() {
				inFlight++
				acting++
			}
			if a.Unsettled {
				unsettled++
				w.unsettled[n.Node] = true
			}
		}
		if inFlight > 1 {
			w.t.Fatalf("%s has %d actions in flight", n.Node, inFlight)
		}
		// Any node may run a maintenance action, even while the run is paused.
		if inFlight > 0 && n.Actions[len(n.Actions)-1].Pass == record.PassMaintenance {
			inFlight = 0
			if w.run.State == record.RunPaused {
				acting--
			}
		}
		if inFlight > 0 && n.State != record.NodeRunning {
			w.t.Fatalf("%s is %s with an action in flight", n.Node, n.State)
		}
		for i, e := range n.Stages {
			k := key{e.Name, e.Pass, w.recordOf(e)}
			if stages[k] == nil {
				stages[k] = map[record.NodeState]int{}
			}
			state := record.NodeState(e.State)
			if e.State.InBatch() {
				state = record.NodeRunning
			}
			stages[k][state]++
			w.checkEntry(n, i, inFlight > 0)
		}
	}
	if !maps.Equal(counts, w.run.Counts) {
		w.t.Fatalf("counts differ from the records (-records +run):\n%s", cmp.Diff(counts, w.run.Counts))
	}
	if unsettled != w.run.Unsettled {
		w.t.Fatalf("the run counts %d unsettled actions, its records %d", w.run.Unsettled, unsettled)
	}
	if ended := w.run.State.Final(); ended != (w.run.EndTS != nil) || (ended && unsettled == 0) != (w.run.FinishTS != nil) {
		w.t.Fatalf("the run is %s with %d unsettled actions, end_ts %v, finish_ts %v", w.run.State, unsettled, w.run.EndTS, w.run.FinishTS)
	}
	for _, st := range w.run.Stages {
		w.checkStageCounts(st, stages[key{st.Name, st.Pass, st.PassNumber}])
	}
	if w.checks == allChecks {
		w.checkBatches()
	}
	if w.run.State.Final() {
		for _, n := range w.nodes {
			if !n.State.Final() {
				w.t.Fatalf("the run has ended %s and %s is %s", w.run.State, n.Node, n.State)
			}
			if w.checks == allChecks {
				w.checkThrough(n)
			}
		}
		if w.checks == allChecks {
			w.checkRollback()
			w.checkCleanup()
		}
		if acting > 0 {
			w.t.Fatalf("the run has ended %s with actions in flight", w.run.State)
		}
	}
	if w.run.State == record.RunPaused && acting > 0 {
		w.t.Fatalf("the run is paused with actions in flight")
	}
}

// checkBatches checks that the working nodes fit into the open batches, and that the number of open batches is within at_once.
func (w *world) checkBatches() {
	w.t.Helper()
	type place struct{ stage, group string }
	working := map[place]int{}
	for _, n := range w.nodes {
		if len(n.Stages) == 0 {
			continue
		}
		e := n.Stages[len(n.Stages)-1]
		if e.Pass == record.PassRollback { // see movedAfterOutcome
			continue
		}
		if e.State.InBatch() {
			working[place{e.Name, e.Group}]++
		}
		if by := w.stageSpec(e.Name).Groups; by != nil && by.By.String() == "node.attributes.zone" && e.State.InBatch() && e.Group != w.known[n.Node].Attributes["zone"] {
			w.t.Fatalf("%s is in group %q of stage %s", n.Node, e.Group, e.Name)
		}
	}
	for _, spec := range w.spec.Stages {
		total, batches, before, open, groups := 0, map[string]int{}, map[string]int{}, 0, 1
		for _, st := range w.sinceRetry() {
			if st.Name != spec.Name || st.Pass == record.PassRollback {
				continue
			}
			total += st.Total
			for _, g := range st.Groups {
				batches[g.Key] += g.Batch - g.LadderFrom
				before[g.Key] += g.LadderFrom
				if g.State != record.GroupIdle {
					open++
					groups = len(st.Groups)
				}
			}
		}
		atOnce := 1
		if spec.Groups != nil {
			atOnce = max(1, spec.Groups.AtOnce.Of(groups))
		}
		if open > atOnce {
			w.t.Fatalf("stage %s has %d open batches at once; it may have %d", spec.Name, open, atOnce)
		}
		for key, batch := range batches {
			if batch == 0 { // the batch opened before the batch sizes started over
				batch = before[key]
			}
			size := 0
			if batch > 0 {
				size = max(1, spec.Batch[min(batch, len(spec.Batch))-1].Of(total))
			}
			if at := working[place{spec.Name, key}]; at > size {
				w.t.Fatalf("stage %s has %d nodes at work in group %q; its batch %d may hold %d", spec.Name, at, key, batch, size)
			}
		}
	}
}

func (w *world) stageSpec(name string) *playbook.Stage {
	for i := range w.spec.Stages {
		if w.spec.Stages[i].Name == name {
			return &w.spec.Stages[i]
		}
	}
	w.t.Fatalf("there is no stage %s", name)
	return nil
}

// recordOf returns the pass number of the stage record that counts an entry. Ended passes for newcomers share one record.
func (w *world) recordOf(e record.NodeStage) int {
	for _, st := range w.run.Stages {
		if st.Name == e.Name && st.Pass == e.Pass && st.PassNumber >= e.PassNumber {
			return st.PassNumber
		}
	}
	return e.PassNumber
}

// checkEntry verifies the invariants of a node's entry in a stage.
func (w *world) checkEntry(n record.RunNode, i int, inFlight bool) {
	e := n.Stages[i]
	if e.State.InBatch() && (i != len(n.Stages)-1 || n.State != record.NodeRunning) {
		w.t.Fatalf("%s is %s and its entry %d of %d is %s", n.Node, n.State, i+1, len(n.Stages), e.State)
	}
	if i == len(n.Stages)-1 && (e.State == record.NodeStageActing) != inFlight {
		w.t.Fatalf("%s is %s in stage %s; an action in flight: %t", n.Node, e.State, e.Name, inFlight)
	}
	if n.State == record.NodeRunning && i == len(n.Stages)-1 && !e.State.InBatch() {
		w.t.Fatalf("%s is RUNNING and %s in stage %s", n.Node, e.State, e.Name)
	}
	waits := e.State == record.NodeStageBackoff || e.State == record.NodeStageSettling || e.State == record.NodeStageVerifying || e.State == record.NodeStageAwaiting
	mayWait := waits || e.State == record.NodeStagePending || e.State == record.NodeStageReady
	if waits && e.Waiting == nil || !mayWait && e.Waiting != nil {
		w.t.Fatalf("%s is %s in stage %s and waits for %+v", n.Node, e.State, e.Name, e.Waiting)
	}
}

// pass advances the clock by d, and wakes the engine at its deadlines.
func (w *world) pass(d time.Duration) {
	end := w.now.Add(d)
	for i := 0; w.wake != nil && !w.wake.After(end); i++ {
		if i > 10_000 {
			w.t.Fatalf("the engine wants to be woken forever, now at %s", w.wake)
		}
		if w.wake.After(w.now) {
			w.now = *w.wake
		}
		w.apply(policy.Tick{})
	}
	w.now = end
}

// observe answers all requests for facts with the current state of the nodes.
func (w *world) observe() {
	moves := false
	for range 3 { // the engine may need one round to check all statuses, and another to learn the locks of other runs
		before, requests := w.run.Rev, w.requests()
		for _, request := range requests {
			w.apply(w.answer(request))
		}
		if moves = w.run.Rev != before || !reflect.DeepEqual(requests, w.requests()); moves || len(w.orders) > 0 || w.run.Waiting != nil {
			return
		}
	}
	if w.checks == allChecks {
		w.checkWaits(moves)
	}
}

// requests are the outstanding requests for facts, in a fixed order.
func (w *world) requests() []policy.FactRequest {
	return slices.SortedFunc(maps.Values(w.asked), func(a, b policy.FactRequest) int {
		return strings.Compare(fmt.Sprint(a.Key), fmt.Sprint(b.Key))
	})
}

// answer returns the current facts for a request.
func (w *world) answer(request policy.FactRequest) policy.Facts {
	names := request.Nodes
	if request.All {
		names = sorted(w.known)
	}
	in := policy.Facts{Key: request.Key, ID: request.ID}
	if request.Key.Purpose == policy.ForStop {
		in.Locked = maps.Clone(w.others)
	}
	for _, name := range names {
		fact := w.known[name]
		if fact.NodeID == "" {
			fact = record.Node{NodeID: name, ClusterID: "c", Status: record.StatusUnreachable}
		}
		in.Nodes = append(in.Nodes, fact)
	}
	return in
}

// end ends the node's action.
func (w *world) end(node string, state record.ActionState, code string) {
	p, ok := w.orders[node]
	if !ok {
		w.t.Fatalf("nothing is done about %s", node)
	}
	in := policy.Ended{Node: node, ActionID: p.Action.ID, State: state}
	if code != "" {
		in.Error = &record.Error{Code: code, Message: "it said " + code}
	}
	if state == record.ActionDone {
		w.carryOut(node)
	}
	delete(w.orders, node)
	w.apply(in)
}

// endAll ends several actions in one Apply, as if their results had queued up in the mailbox.
func (w *world) endAll(states map[string]record.ActionState) {
	var inputs []policy.Input
	for _, node := range sorted(states) {
		in := policy.Ended{Node: node, ActionID: w.orders[node].Action.ID, State: states[node]}
		if in.State != record.ActionDone {
			in.Error = &record.Error{Code: record.CodeExit, Message: "it said exit"}
		}
		delete(w.orders, node)
		inputs = append(inputs, in)
	}
	w.apply(inputs...)
}

// work completes every action successfully and answers every request for facts, until the run ends or makes no more progress.
func (w *world) work() {
	for i := 0; !w.run.State.Final() && w.step(); i++ {
		if i > 5000 {
			w.t.Fatalf("the run does not end: %s, waiting %+v\n%s", w.run.State, w.run.Waiting, w.story())
		}
	}
}

// step ends an action as DONE, answers all requests for facts, or lets time pass. It returns false if nothing changes.
func (w *world) step() bool {
	if w.approves && w.run.Waiting != nil && w.run.Waiting.For == record.WaitApproval {
		w.apply(command(w.yes()))
		return w.run.State != record.RunPending
	}
	if names := sorted(w.orders); len(names) > 0 {
		w.end(names[0], record.ActionDone, "")
	} else if len(w.asked) > 0 {
		w.observe()
		w.pass(2 * time.Second)
	} else if w.wake != nil {
		w.pass(max(0, w.wake.Sub(w.now)))
	} else {
		return false
	}
	return true
}

// story returns the events as lines of text.
func (w *world) story() string {
	var b strings.Builder
	for _, e := range w.events {
		fmt.Fprintf(&b, "%s", e.Type)
		for _, word := range []string{e.Node, e.Stage, e.Step} {
			if word != "" {
				fmt.Fprintf(&b, " %s", word)
			}
		}
		for _, key := range []string{"batch", "nodes", "state", "code", "for"} {
			if value, ok := e.Data[key]; ok {
				fmt.Fprintf(&b, " %s=%v", key, value)
			}
		}
		b.WriteByte('\n')
	}
	return b.String()
}

func (w *world) want(node string, state record.NodeState) {
	w.t.Helper()
	if got := w.nodes[node].State; got != state {
		w.t.Fatalf("%s is %s, want %s\n%s", node, got, state, w.story())
	}
}

func (w *world) ended(state record.RunState) {
	w.t.Helper()
	if w.run.State != state {
		w.t.Fatalf("the run is %s (error %+v, waiting %+v), want %s\n%s", w.run.State, w.run.Error, w.run.Waiting, state, w.story())
	}
}

var _ tb = (*testing.T)(nil)
