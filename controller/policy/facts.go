package policy

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/record"
)

const (
	// factsEvery is how often agents are asked again while a decision waits.
	factsEvery = 2 * time.Second
	// slowFactsEvery is the polling interval once a guard or a limit has blocked the run for slowAfter.
	slowFactsEvery = 10 * time.Second
	slowAfter      = time.Minute
)

// FactPurpose says which decision facts are for.
type FactPurpose int

// The purposes of facts.
const (
	ForTargets     FactPurpose = iota // which nodes a stage targets
	ForSelection                      // which nodes a group's next batch takes
	ForGate                           // whether the nodes of a batch are healthy
	ForStep                           // whether a step runs, and with which arguments
	ForVerifying                      // whether a node is healthy after an UNKNOWN step
	ForRemoval                        // whether the agent of a node without an etcd key still answers
	ForSubset                         // which new nodes match the run's `where`
	ForEffect                         // whether a step has taken effect
	ForStatus                         // whether the nodes that block the run are still down
	ForLasting                        // whether the nodes that have passed are still healthy
	ForMaintenance                    // how to run the steps that enter and exit maintenance
	ForStop                           // whether steps may take their nodes out of service
	ForWrites                         // whether a shard takes writes
	ForLeftBehind                     // what a run that ends with an error leaves behind
)

// FactKey names a request for facts. Fields that its purpose does not need are empty.
type FactKey struct {
	Purpose    FactPurpose
	Stage      string
	Pass       record.PassKind
	PassNumber int
	Group      string
	Batch      int
	Node       string
}

// FactRequest polls agents for facts until it is cancelled. The first poll is immediate, and Every is the delay after each answer.
type FactRequest struct {
	Key   FactKey
	All   bool // if true, every known node of the cluster is queried and Nodes is ignored
	Nodes []string
	Every time.Duration
	// Last is true for the final poll after a deadline has passed.
	Last bool
	// Recent lets the first answer reuse a poll of all nodes that is younger than Every, except for the nodes that the run has worked on since.
	Recent bool
	// ID distinguishes this request from earlier ones with the same key. Their answers are stale.
	ID int64
}

var lastingKey = FactKey{Purpose: ForLasting}

func nodeKey(purpose FactPurpose, n *ledger.Node) FactKey {
	return FactKey{Purpose: purpose, Node: n.ID()}
}

// stageKey returns the key of a request for a group or, if g is nil, for the whole current stage.
func (e *core) stageKey(purpose FactPurpose, g *group) FactKey {
	key := FactKey{Purpose: purpose, Stage: e.ledger.StageSpec().Name, Pass: e.ledger.Pass.Kind, PassNumber: e.ledger.Pass.Number}
	if g != nil {
		key.Group, key.Batch = g.Key, e.ledger.GroupRecord(g.Group).Batch
	}
	return key
}

// factRequests holds the active requests for facts, and their answers. An answer lasts for one Apply, so every decision is made on fresh
// facts.
type factRequests struct {
	effects *Effects
	open    map[FactKey]FactRequest
	answers map[FactKey]*choose.Facts
	lastID  int64

	observations int
	round        int64 // Facts.Round of the last answer in this Apply
	roundFacts   *choose.Facts
}

// begin discards the facts received in the previous Apply. It keeps the facts for steps that were postponed because the commit was full.
func (f *factRequests) begin(postponed []*ledger.Node) {
	kept := map[FactKey]*choose.Facts{}
	for _, n := range postponed {
		kept[nodeKey(ForStep, n)] = f.answers[nodeKey(ForStep, n)]
	}
	f.answers, f.round, f.roundFacts = kept, 0, nil
}

// ask returns the facts for a key if they arrived with the current call to Engine.Apply. Otherwise it returns nil, and requests
// the facts unless a request is already active.
func (f *factRequests) ask(key FactKey, every time.Duration, all bool, nodes ...string) *choose.Facts {
	return f.askBy(false, key, every, all, nodes...)
}

// askBy requests facts for a decision that has a deadline. Once the deadline is due, it polls again at once, so that nothing fails
// without a last attempt. Each call to an agent has its own timeout, so an answer always arrives unless the control plane is stalled.
func (f *factRequests) askBy(due bool, key FactKey, every time.Duration, all bool, nodes ...string) *choose.Facts {
	if due && f.answers[key] == nil && !f.open[key].Last {
		f.cancel(key)
	}
	if answer := f.answers[key]; answer != nil || f.isOpen(key) {
		return answer
	}
	request := FactRequest{Key: key, All: all, Every: every, Last: due}
	if !all {
		request.Nodes = nodes
	}
	f.send(request)
	return nil
}

// askRecent requests the facts of all nodes with FactRequest.Recent, unless they have arrived or a request is active.
func (f *factRequests) askRecent(key FactKey) {
	if f.answers[key] == nil && !f.isOpen(key) {
		f.send(FactRequest{Key: key, All: true, Every: factsEvery, Recent: true})
	}
}

func (f *factRequests) send(request FactRequest) {
	f.lastID++
	request.ID = f.lastID
	f.open[request.Key] = request
	f.effects.RequestFacts = append(f.effects.RequestFacts, request)
}

func (f *factRequests) isOpen(key FactKey) bool {
	_, open := f.open[key]
	return open
}

func (f *factRequests) awaits(key FactKey, id int64) bool {
	return f.isOpen(key) && f.open[key].ID == id
}

// dropAnswer drops an answer but keeps its request active. The next decision with this key waits for a new answer.
func (f *factRequests) dropAnswer(key FactKey) { delete(f.answers, key) }

// cancel closes a request and drops its answer. An answer can exist without a request, because processing its facts may close the request.
func (f *factRequests) cancel(key FactKey) {
	delete(f.answers, key)
	if !f.isOpen(key) {
		return
	}
	delete(f.open, key)
	if at := slices.IndexFunc(f.effects.RequestFacts, func(r FactRequest) bool { return r.Key == key }); at >= 0 {
		f.effects.RequestFacts = slices.Delete(f.effects.RequestFacts, at, at+1)
	} else {
		f.effects.CancelFacts = append(f.effects.CancelFacts, key)
	}
}

// renew reissues all active requests with new IDs, so that answers still in flight are ignored.
func (f *factRequests) renew() {
	for _, r := range slices.SortedFunc(maps.Values(f.open), func(a, b FactRequest) int { return cmp.Compare(a.ID, b.ID) }) {
		f.cancel(r.Key)
		f.askBy(r.Last, r.Key, r.Every, r.All, r.Nodes...)
	}
}

func (f *factRequests) cancelIf(matches func(FactRequest) bool) {
	for key, request := range f.open {
		if matches(request) {
			f.cancel(key)
		}
	}
}

// cancelSteps closes the requests for the steps of a node.
func (f *factRequests) cancelSteps(n *ledger.Node) {
	f.cancel(nodeKey(ForStep, n))
	f.cancel(nodeKey(ForVerifying, n))
	f.cancel(nodeKey(ForEffect, n))
}

func (e *Engine) onFacts(in Facts) {
	if !e.facts.awaits(in.Key, in.ID) {
		return
	}
	if in.Key.Purpose == ForWrites { // the inventory has already evaluated the answer; a slow answer must not replace newer facts that decisions depend on
		return
	}
	seen := e.observe(in)
	e.answer(in.Key, seen)
	switch in.Key.Purpose {
	case ForLasting:
		e.view.LookedAfter = e.ledger.BatchesOpened()
	case ForStop:
		e.stops.locked = in.Locked
	case ForRemoval:
		e.endGrace(e.ledger.Node(in.Key.Node), seen)
	}
}

func (e *core) onAssumed(in Assumed) {
	if e.facts.awaits(in.Key, in.ID) {
		e.answer(in.Key, in.Seen)
	}
}

func (e *core) answer(key FactKey, seen *choose.Facts) {
	e.facts.answers[key] = seen
	if n := e.ledger.Node(key.Node); n != nil {
		e.worklist.add(n)
	}
}

// observe applies the facts of an answer. It processes each round only once, because a thousand requests may share the same round.
func (e *Engine) observe(in Facts) *choose.Facts {
	f := &e.facts
	if in.Round == 0 || in.Round != f.round {
		f.observations++
		f.round, f.roundFacts = in.Round, choose.NewFacts(f.observations, in.Nodes)
		e.updateFacts(in.Nodes, e.updateStatus)
		for _, n := range e.ledger.Watched() {
			if f.roundFacts.Node(n.ID()) != nil {
				e.ledger.NoteAsked(n)
				e.ledger.Resettle(n)
				if n.Steady() {
					e.statusChanged(n)
				}
			}
		}
	}
	return f.roundFacts
}

// selectionKey returns the key of the facts by which a group selects its next batch.
func (e *core) selectionKey(g *group) FactKey {
	if choose.SharesFacts(e.view) {
		g = nil
	}
	return e.stageKey(ForSelection, g)
}

// dropSelectionAnswer drops the answer that one group has used. A shared answer stays for the other groups.
func (e *core) dropSelectionAnswer(key FactKey) {
	if !choose.SharesFacts(e.view) {
		e.facts.dropAnswer(key)
	}
}

func (e *core) selectionEvery() time.Duration {
	if slices.ContainsFunc(e.clusterWaits(), func(w *record.Wait) bool { return e.ledger.Now.Sub(w.Since) >= slowAfter }) {
		return slowFactsEvery
	}
	return factsEvery
}

// clusterWaits returns the waits of the open stage for its guard and for limits.
func (e *core) clusterWaits() []*record.Wait {
	var waits []*record.Wait
	if w := e.ledger.StageWait(record.WaitGuard); w != nil {
		waits = append(waits, w)
	}
	for _, g := range e.ledger.Groups {
		if w := e.ledger.GroupRecord(g).Waiting; choose.LimitWait(e.Records(), g) != nil || w != nil && w.For == record.WaitGuard {
			waits = append(waits, w)
		}
	}
	return waits
}

// askBlockers keeps polling the nodes that block the run because they are down or still settling. Their etcd keys are not enough, because
// a key may be stale or have no status.
func (e *core) askBlockers() {
	var ids []string
	every, due := slowFactsEvery, false
	if r := e.Records(); choose.MayWork(r) {
		for _, n := range choose.Recovering(r) {
			ids, due = append(ids, n.ID()), due || r.Due(choose.RecoveryEnd(r, n))
		}
		if slices.ContainsFunc(r.Groups, func(g *ledger.Group) bool { return choose.LimitWait(r, g) != nil }) {
			ids = slices.Concat(ids, ledger.IDs(e.view.Down()), choose.SilentSides(e.view))
		}
	}
	if slices.ContainsFunc(ids, func(id string) bool { return e.ledger.Node(id).Restarted() }) {
		every = factsEvery
	}
	slices.SortFunc(ids, record.CompareIDs)
	key := FactKey{Purpose: ForStatus}
	ids = slices.Compact(ids)
	if !slices.Equal(e.facts.open[key].Nodes, ids) || e.facts.open[key].Every != every {
		e.facts.cancel(key)
	}
	e.facts.dropAnswer(key)
	if len(ids) > 0 {
		e.facts.askBy(due, key, every, false, ids...)
	}
}
