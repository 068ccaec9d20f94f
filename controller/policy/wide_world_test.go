package policy_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/replicante-io/playbooks/controller/policy"
	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/controller/reservation"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// This test draws from the whole playbook language and all inputs. The checks of order, limits and budgets cannot model all of that.
// So it checks only the basic invariants, and that a killed run ends.
func TestRecordsStayConsistentUnderAnyPlaybookAndInput(t *testing.T) {
	judge(t, wideHistory)
}

// wideWorld is a world in which most things succeed, so that faults also hit the late phases of a run.
type wideWorld struct {
	*world
	dice
	sharded, startIDs bool
	copies            int  // the min_healthy_copies that probes report
	large             bool // arguments and payloads come close to the limit of a record
	round             int64
}

func wideHistory(t *rapid.T) { wideHistoryWith(t, func(*wideWorld) {}) }

// wideHistoryWith plays a random history, and calls inspect() before each move.
func wideHistoryWith(t *rapid.T, inspect func(*wideWorld)) { wideHistoryOf(t, wideSpec, inspect) }

func wideHistoryOf(t *rapid.T, specs func(*rapid.T) string, inspect func(*wideWorld)) {
	d, spec := newDice(t), drawSpec(t, specs)
	w := &wideWorld{world: newWorld(t, oneOf(d, 1, 2, 3, 3, 3, 4, 4, 5, 6, 1+d.IntN(14)), spec), dice: d,
		sharded: d.chance(65), startIDs: d.chance(80), copies: d.IntN(3)}
	w.checks = max(w.checks, basicChecks)
	// Which error an oversized map gets depends on the order of its keys.
	w.large = len(w.known) <= 2 && d.chance(2) && !strings.Contains(spec, allResults)
	w.outdated = func() bool { return d.chance(25) }
	if !w.create() {
		return
	}
	if d.chance(25) {
		w.planned()
	}
	w.load(false)
	w.meanwhile = w.interrupt
	trouble, retries := oneOf(d, 5, 15, 30, 50), d.IntN(3)
	for range 20 + d.IntN(90) {
		if inspect(w); d.chance(trouble) {
			w.disturb()
		} else if !w.run.State.Final() || len(w.orders) > 0 && d.chance(60) {
			w.proceed()
		} else if retries--; retries >= 0 {
			w.apply(w.command(oneOf(d, record.VerbRetry, record.VerbRetry, record.VerbResolve)))
			w.members(true)
		} else {
			break
		}
	}
	w.kill()
}

// create draws the cluster and the request of the run. It returns false if the start would be refused.
func (w *wideWorld) create() bool {
	var known []record.Node
	unhealthy := oneOf(w.dice, 0, 0, 15, 40)
	for _, name := range sorted(w.known) {
		n := w.newNode(name)
		if w.chance(unhealthy) {
			n = w.sicken(n)
			n.NeverHealthy = w.chance(30)
		}
		w.known[name], w.facts[name], known = n, n, append(known, n)
	}
	w.bytes, w.disabled = oneOf(w.dice, 0, 0, 0, 1, 2000), map[string]bool{}
	w.run.Params = record.Document{"lag": int64(10), "zero": int64(0), "text": w.text(), "size": int64(1 + w.IntN(4)), "rest": oneOf(w.dice, "0s", "8s", "20s")}
	w.run.RequestedBy, w.run.OverrideLimit, w.run.OverrideFreeze = "op", w.chance(5), w.chance(10)
	if w.chance(25) {
		w.cluster = w.anyDocument()
	}
	if w.chance(20) {
		w.run.Where = oneOf(w.dice, `node.attributes.zone != "a"`, `node.role == "SECONDARY"`, `node.id != "node-2"`, `nodes.size() > 1 && node.role != "PRIMARY"`, `6 / node.attributes.rack > 0`)
	}
	if w.chance(10) {
		w.run.Nodes = slices.Compact([]string{w.someNode(), w.someNode()})
	}
	where, err := policy.Where(w.spec, w.run.Where)
	if err != nil {
		w.t.Fatalf("where: %v", err)
	}
	selected, undecided, err := policy.SelectNodes(w.run, w.cluster, where, known)
	tracing.add("selected", []any{selected, fmt.Sprint(err), choose.UnseenRestarts(w.spec, known)})
	for _, u := range undecided {
		tracing.add("undecided", []any{u.Node.NodeID, u.Err.Error()})
	}
	for _, name := range sorted(w.known) {
		if w.chance(3) {
			w.disable(name)
			w.skip(name, policy.Disabled("repair", "op"))
		} else if !selected[name] {
			w.skip(name, policy.OutsideSubset(&w.run))
		}
	}
	return w.run.Counts[record.NodePending] > 0
}

// anyDocument draws the rules of the cluster.
func (w *wideWorld) anyDocument() *playbook.Cluster {
	return clusterDocument(w.t, oneOf(w.dice, "", "", `windows: [{cron: "*/5 * * * *", for: 2m}], `, `windows: [{cron: "3 * * * *", for: 30m}], `)+
		oneOf(w.dice, "", "max_unavailable: 1, ", "max_unavailable: 2, ", `max_unavailable: "50%", `)+
		oneOf(w.dice, "", "", allUp, `guard: {check: 'nodes.exists_one(n, n.role == "PRIMARY")', timeout: 1m, on_timeout: pause}`))
}

func (w *wideWorld) skip(name string, cause *record.Error) {
	n := w.nodes[name]
	n.State, n.History = record.NodeSkipped, []record.NodeChange{{State: record.NodeSkipped, TS: w.now, Cause: cause}}
	w.nodes[name] = n
	w.run.Counts[record.NodePending]--
	w.run.Counts[record.NodeSkipped]++
}

func (w *wideWorld) text() string {
	if w.large {
		return strings.Repeat("x", oneOf(w.dice, 300_000, 600_000, 1_040_000))
	}
	return "text"
}

func (w *wideWorld) someNode() string { return oneOf(w.dice, sorted(w.known)...) }

// newNode draws a healthy node.
func (w *wideWorld) newNode(name string) record.Node {
	n := healthy(w.world, name)
	n.Attributes["rack"], n.Attributes["mixed"] = oneOf[int64](w.dice, 0, 1, 1, 1, 2, 2, 2, 3), oneOf[any](w.dice, "a", int64(1), 1.5, map[string]any{})
	n.Attributes["paused"] = w.paused
	n.StoreVersion, n.NoProbe = "1", w.chance(3)
	if w.startIDs {
		n.StartID, n.BootID, n.StartTS = "start", "boot", new(w.now)
	}
	if w.chance(10) {
		n.Kinds = []string{"x/t", "x/restart"}
	}
	if w.sharded {
		role := n.Role
		if w.chance(5) {
			role = "ARBITER"
		}
		for _, id := range oneOf(w.dice, "a", "ab", "ab", "bc") {
			n.Shards = append(n.Shards, record.Shard{ID: string(id), Role: role, MinHealthyCopies: w.copies,
				Lag: &record.Lag{Value: oneOf(w.dice, 0, 0, 0, 1, 1, 2.5, 2.5, 99), Unit: "s"}})
		}
	}
	return n
}

func (w *wideWorld) sicken(n record.Node) record.Node {
	n.Status = oneOf(w.dice, record.StatusUnhealthy, record.StatusUnhealthy, record.StatusUnavailable, record.StatusUnavailable, record.StatusUnreachable,
		record.StatusJoining, oneOf(w.dice, record.StatusLeaving, record.StatusNotInCluster, record.StatusUnknown))
	n.StatusReason = oneOf(w.dice, "", "disk full")
	if n.Status == record.StatusUnavailable || n.Status == record.StatusUnreachable {
		n.Role, n.StoreVersion, n.StartID = "", "", ""
		if n.Shards != nil {
			n.Shards, n.LastShards = nil, n.Shards
		}
	}
	return n
}

func (w *wideWorld) disable(name string) {
	n := w.known[name]
	n.Present, n.Disabled, n.Status = false, true, record.StatusUnreachable
	w.known[name], w.disabled[name] = n, true
}

// change replaces what a node reports. The node's etcd key is not always updated at once.
func (w *wideWorld) change(n record.Node) policy.Input {
	appears := !w.known[n.NodeID].Present
	if w.known[n.NodeID] = n; !n.Present || !appears && w.chance(30) {
		return policy.Tick{}
	}
	delete(w.disabled, n.NodeID)
	return policy.Members{Present: []record.Node{n}}
}

// proceed supplies whatever the run is waiting for.
func (w *wideWorld) proceed() {
	before := w.run.Rev
	switch {
	case w.run.Waiting != nil && w.run.Waiting.For == record.WaitApproval:
		w.apply(w.command(w.yes()))
	case w.run.State == record.RunPending && w.chance(20):
		w.apply(policy.Queue{Behind: "run-0", Needs: oneOf(w.dice, "", record.WaitPause, record.WaitApproval)})
	case w.run.State == record.RunPending:
		w.apply(policy.Admit{})
	case w.run.State == record.RunPaused, w.run.HeldByLimit() != nil && w.chance(15):
		w.apply(w.command(record.VerbResume))
	default:
		w.apply(w.replies()...)
	}
	if w.run.Rev != before {
		return
	}
	if w.chance(20) {
		w.repair()
	}
	wait := oneOf[time.Duration](w.dice, 2, 5, 5, 11, 35) * time.Second
	if w.wake != nil && (len(w.asked)+len(w.orders) == 0 || w.chance(15)) {
		wait = max(0, w.wake.Sub(w.now))
	}
	w.pass(wait)
}

// repair makes all nodes healthy, and ends the locks of other runs.
func (w *wideWorld) repair() {
	for _, name := range sorted(w.known) {
		if w.known[name].Status != record.StatusHealthy && !w.disabled[name] {
			w.apply(w.change(w.newNode(name)))
		}
		w.free(name)
	}
}

// replies answers most requests for facts, and lets most actions succeed.
func (w *wideWorld) replies() []policy.Input {
	var inputs []policy.Input
	w.round++
	for _, request := range w.requests() {
		if in := w.answer(request); w.chance(90) {
			if request.All {
				in.Round = w.round
			}
			inputs = append(inputs, in)
		}
	}
	for _, name := range sorted(w.orders) {
		if w.chance(75) {
			inputs = append(inputs, w.actionEnd(name, record.ActionDone, ""))
		}
	}
	return inputs
}

// actionEnd ends a node's action. In most cases the action has restarted the node.
func (w *wideWorld) actionEnd(name string, state record.ActionState, code string) policy.Input {
	in := policy.Ended{Node: name, ActionID: w.orders[name].Action.ID, State: state, Unsettled: state == record.ActionUnknown && w.chance(50)}
	if state == record.ActionDone {
		w.carryOut(name)
	}
	delete(w.orders, name)
	if code != "" {
		in.Error = &record.Error{Code: code, Data: record.Document{"message": "it said " + code}}
	}
	if code == record.CodeExit {
		in.ExitCode, in.StderrTail = new(oneOf(w.dice, 1, 2, 143)), "error"
	} else if code == "" && w.chance(90) {
		in.ExitCode, in.StdoutTail, in.Payload = new(0), "ok", record.Document{"bytes": int64(w.IntN(6)), "text": w.text()}
	}
	if n := w.known[name]; n.StartID != "" && w.chance(80) {
		id := fmt.Sprint(w.run.Rev)
		n.StartID, n.BootID, n.StoreVersion, n.StartTS = id, id, id, new(w.now)
		w.known[name] = n
	}
	return in
}

// disturb lets time pass, changes the leader, or applies several inputs of any kind at once.
func (w *wideWorld) disturb() {
	switch w.IntN(14) {
	case 0:
		w.pass(time.Duration(1+w.IntN(150)) * time.Second)
	case 1:
		w.now = w.now.Add(oneOf[time.Duration](w.dice, 0, 0, 20, 400, -30) * time.Second)
		w.refused = policy.Refused{}
		if w.chance(20) {
			w.refused = oneOf(w.dice, policy.Refused{Run: "too deep"}, policy.Refused{Nodes: map[string]string{w.someNode(): "too deep"}})
		}
		tracing.add("refused", w.refused)
		w.load(true)
	case 2:
		if w.chance(40) {
			w.cluster = oneOf(w.dice, nil, w.anyDocument(), w.anyDocument())
			w.apply(policy.Cluster{Cluster: w.cluster})
		} else if w.chance(50) {
			w.freeze(oneOf(w.dice, "a", "b"), oneOf(w.dice, 0, 10*time.Second), oneOf(w.dice, time.Minute, 5*time.Minute))
		} else {
			w.thaw("a")
		}
	case 3: // the leader was busy
		w.now = w.now.Add(time.Duration(w.IntN(90)) * time.Second)
		fallthrough
	default:
		var inputs []policy.Input
		for range oneOf(w.dice, 1, 1, 2, 3) {
			if w.chance(15) {
				inputs = append(inputs, w.replies()...)
			}
			inputs = append(inputs, oneOf(w.dice, w.nodeTrouble, w.nodeTrouble, w.actionTrouble, w.actionTrouble, w.anyCommand)())
		}
		w.apply(inputs...)
	}
}

// interrupt makes some commits slow. Other inputs arrive only after the answers to lock requests, as in a runner.
func (w *wideWorld) interrupt(answered bool) []policy.Input {
	if w.chance(5) {
		w.now = w.now.Add(time.Duration(w.IntN(40)) * time.Second)
	}
	if answered || w.chance(80) {
		return nil
	}
	in := oneOf(w.dice, w.nodeTrouble, w.actionTrouble, w.anyCommand)()
	w.note(in)
	return []policy.Input{in}
}

func (w *wideWorld) nodeTrouble() policy.Input {
	name := w.someNode()
	n := w.known[name]
	switch w.IntN(16) {
	case 0, 1:
		n.Role = oneOf(w.dice, "PRIMARY", "SECONDARY")
	case 2: // a failover
		for other, fact := range w.known {
			if fact.Role == "PRIMARY" {
				fact.Role = "SECONDARY"
				w.known[other] = fact
			}
		}
		n.Role = "PRIMARY"
	case 3:
		n = w.newNode(name)
	case 4, 5:
		if n = w.newNode(oneOf(w.dice, "node-20", "node-21", "node-22")); w.chance(30) {
			n.Status, n.NeverHealthy = record.StatusJoining, true
		}
	case 6:
		n.AgentURL, n.JournalID = n.AgentURL+"x", oneOf(w.dice, n.JournalID, "another")
	case 7, 8:
		n.Present, n.Status = false, oneOf(w.dice, record.StatusUnreachable, record.StatusUnreachable, n.Status)
		if w.known[name] = n; w.chance(30) {
			w.disable(name)
		}
		return policy.Members{Gone: []string{name}, Disabled: maps.Clone(w.disabled)}
	case 9:
		return policy.Forgotten{Node: name, Actor: "op"}
	case 10, 11:
		if !w.locked[name] {
			w.others[name] = reservation.Holder{RunID: "run-2", Unsettled: w.chance(40)}
		}
		return policy.Unlocked{Nodes: []string{name}}
	default:
		n = w.sicken(n)
	}
	return w.change(n)
}

func (w *wideWorld) actionTrouble() policy.Input {
	if len(w.orders) == 0 { // a stale report
		name := oneOf(w.dice, w.someNode(), "stranger")
		return oneOf[policy.Input](w.dice, policy.Ended{Node: name, ActionID: "old", State: record.ActionDone}, policy.Accepted{Node: name, ActionID: "old"},
			policy.CannotStop{Node: name, ActionID: "old"}, policy.AgentSilent{Node: name, Reason: "timeout"}, policy.Unlocked{Nodes: []string{name}}, policy.Admit{})
	}
	name := oneOf(w.dice, sorted(w.orders)...)
	id := w.orders[name].Action.ID
	if w.orders[name].Stop != "" && w.chance(40) {
		return policy.CannotStop{Node: name, ActionID: id}
	}
	switch w.IntN(10) {
	case 0:
		return policy.Accepted{Node: name, ActionID: id}
	case 1, 2:
		return policy.AgentSilent{Node: name, Reason: "connection refused"}
	case 3:
		return policy.AgentAnswers{Node: name}
	case 4, 5:
		return w.actionEnd(name, record.ActionUnknown, oneOf(w.dice, record.CodeLost, record.CodeUnknown))
	}
	return w.actionEnd(name, record.ActionFailed, oneOf(w.dice, record.CodeExit, record.CodeExit, record.CodeNeverStarted, record.CodeTimeout, record.CodeCancelled))
}

func (w *wideWorld) anyCommand() policy.Input {
	return w.command(oneOf(w.dice, record.VerbPause, record.VerbPause, record.VerbPause, record.VerbResume, record.VerbCancel, record.VerbApprove, record.VerbReject, record.VerbConfirm,
		record.VerbRetry, record.VerbRetry, record.VerbResolve, record.VerbResolve, "unknown"))
}

func (w *wideWorld) command(verb record.Verb) policy.Input {
	c := command(verb)
	c.Reason, c.Anonymous = oneOf(w.dice, "", "because"), w.chance(10)
	if w.chance(10) {
		c.Actor, c.Also = oneOf(w.dice, "op", "colleague"), []string{"scheduler"}
		c.Request = &record.RequestRecord{Idempotency: &record.IdempotencyRecord{Key: "key"}, Audit: &record.AuditEntry{}}
	}
	node := oneOf(w.dice, append(sorted(w.nodes), "stranger")...)
	switch verb {
	case record.VerbCancel:
		c.Kill = w.chance(50)
	case record.VerbApprove, record.VerbReject, record.VerbConfirm:
		c.Stage = oneOf(w.dice, "", "", "", "s0", "s1")
	case record.VerbResume:
		c.OverrideLimit = w.chance(25)
	case record.VerbRetry:
		c.OverrideLimit, c.Nodes = w.chance(10), oneOf(w.dice, nil, nil, []string{node})
	case record.VerbResolve:
		for _, name := range sorted(w.nodes) {
			if w.nodes[name].State == record.NodeUnknown || w.nodes[name].State == oneOf(w.dice, record.NodeRunning, record.NodeFailed) {
				node = name
			}
		}
		c.Node, c.State = node, oneOf(w.dice, record.NodeDone, record.NodeFailed)
	}
	return c
}

// kill cancels the run and its cleanup. The run must end.
func (w *wideWorld) kill() {
	c := command(record.VerbCancel)
	c.Kill, w.meanwhile = true, nil
	for i := 0; !w.run.State.Final(); i++ {
		if i == 50 {
			w.t.Fatalf("the run does not end after a kill: %s\n%s", w.run.State, w.story())
		}
		w.apply(c)
		for _, request := range w.requests() { // maintenance still has to end
			w.apply(w.answer(request))
		}
		w.pass(15 * time.Second)
	}
}

// checkBasics stores a commit, and checks the invariants that apply to every playbook.
func (w *world) checkBasics(commit record.Commit) {
	if commit.After != w.run.CommitID || commit.Run.Rev != w.run.Rev+1 || commit.Run.Seq != w.run.Seq+int64(len(commit.Events)) {
		w.t.Fatalf("commit %s does not follow %s", commit.ID, w.run.CommitID)
	}
	w.checkStates(commit)
	w.checkClusterWindows(commit)
	for _, n := range commit.Nodes {
		for i := len(w.nodes[n.Node].Actions); i < len(n.Actions); i++ {
			if w.started[n.Actions[i].ID] || i > 0 && n.Actions[i-1].Unsettled {
				w.t.Fatalf("%s starts an action again, or beside one that is unsettled\n%s", n.Node, w.story())
			}
		}
		w.checkRebootedOnce(n)
	}
	w.checkMaintenance(commit)
	w.store(commit)
	w.check()
}
