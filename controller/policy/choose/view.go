// Package choose makes the decisions of a run. Each decision reads the records and some facts, returns a value, and changes nothing.
// The engine acts on the value. You can change the rules of a decision without reading the engine, and its table test shows the cases.
// You have to change the engine too if you add a kind of value, or reorder the conditions of a batch.
//
// The decisions, from the whole run down to one node:
//
//	Run, Stage      what comes next, by priority           progress.go
//	Targets         which nodes a stage targets            targets.go
//	Turn            which group is next                    order.go
//	Batch           whether a batch may open               batch.go, with calendar.go, check.go, selection.go, limit.go and rules.go
//	admission       whether the cluster can spare a node   admission.go, with copies.go, spread.go, failover.go and beside_hold.go
//	Stops           whether a step may stop its node       stop.go, with effect.go, election.go and silence.go
//	Health, Lasting whether nodes are and stay healthy     health.go
//	FailedStart     what follows if a server is not back   failed_start.go
//	FinalCheck      whether the job is done                final_check.go
//	NodeEnd, RunEnd how nodes and the run end              end.go, with conclusion.go and left_behind.go
//	Maintenance     whether to enter or exit maintenance   maintenance.go
//	TraitsOf        how a hold differs from other runs     hold.go
//	NextMachineStep which neighbours a step affects        neighbours.go
//	Waiting         which wait the run reports             waiting.go, with person.go
package choose

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/controller/policy/ledger"
	"github.com/replicante-io/playbooks/controller/reservation"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

const (
	// FactsTimeout is how long a node waits for an absent fact, or for another run's unsettled action.
	FactsTimeout = 2 * time.Minute
	// FirstAnswerTimeout extends the timeout of a guard if the leader has received no facts at all, for example right after a leader change.
	FirstAnswerTimeout = 10 * time.Second
	// MaxNamed is how many nodes an error or a wait names.
	MaxNamed = 3
	// maxReasonText bounds the cause of a status_reason in the data of an error, in bytes.
	maxReasonText = 300
)

// Outcome is what a decision tells the engine to do.
type Outcome int

// The outcomes.
const (
	Open Outcome = iota // proceed
	Wait                // wait until time has passed or something has changed
	Ask                 // ask agents for facts, then decide again
	Fail
)

// Need names the agents whose facts a decision needs.
type Need struct {
	All   bool // ask every known node, and ignore Nodes
	Nodes []string
}

// Failure is a node that fails, and why.
type Failure struct {
	Node *ledger.Node
	Err  *record.Error
}

// View is the input of all decisions: the stored records and the leader's in-memory state. The engine keeps the exported fields current.
type View struct {
	*ledger.Records
	// Grace is how long a node's etcd key may be gone. It is also how long a batch waits for the silent agent of its next node.
	Grace time.Duration
	// Simulated is true in a preview. Every node then counts as HEALTHY, and the default limit does not apply.
	Simulated bool
	// Unstorable is true if the store rejects the run's record. The run then ends without rollback or cleanup.
	Unstorable bool
	Locked     map[*ledger.Node]bool         // nodes that this run has locked
	Holders    map[string]reservation.Holder // locks of other runs, by node ID
	Silent     map[*ledger.Node]Silence      // nodes whose agents stopped answering during an action
	Blocked    map[*ledger.Node]string       // what each running action is waiting for, according to its agent
	// BlockedParts has the cause and the advice of each entry of Blocked. Third-party agents may send none.
	BlockedParts map[*ledger.Node]*record.Reason
	// Disconnected has the nodes that the run needs an answer from, but whose agents have lost the tunnel to their replica. It is only for
	// display.
	Disconnected map[*ledger.Node]string
	// BlockedRollback is the ID of a run whose rollback waits for this run's hold, or "".
	BlockedRollback string
	// Turns are the nodes whose machine's turn the run has, or whose linked holds are open. Links has the reports on those, by run ID.
	Turns []*ledger.Node
	Links map[string]Link
	// LookedAfter is the number of batches that had opened at the last status check of all nodes, or NotChecked.
	LookedAfter int

	freezes  Freezes
	document *playbook.Cluster // the cluster document; never nil
	steps    playbook.Steps    // the cost budget that expressions share during one Apply

	// Caches. They never change the result of a decision.
	runVar     map[string]any
	clusterVar map[string]any
	calendar   calendarMemo
	cluster    *clusterState
	order      ledger.PerNode[orderMemo]
	candidates []candidate // a buffer that each selection reuses
}

// Silence records why an agent does not answer, and when this leader first noticed.
type Silence struct {
	Reason string
	Since  time.Time
}

// NewView returns a view of records.
func NewView(r *ledger.Records) *View {
	v := &View{
		Records: r, Locked: map[*ledger.Node]bool{}, Holders: map[string]reservation.Holder{}, Silent: map[*ledger.Node]Silence{},
		Blocked: map[*ledger.Node]string{}, BlockedParts: map[*ledger.Node]*record.Reason{}, Links: map[string]Link{},
		runVar: map[string]any{"id": r.Run.ID, "cluster": r.Run.Cluster, "playbook": r.Run.Playbook.Name, "requested_by": r.Run.RequestedBy},
	}
	v.LookedAfter = NotChecked
	v.SetCluster(nil)
	return v
}

// TimeChanged tells the view that Now has changed.
func (v *View) TimeChanged() { v.steps, v.calendar = playbook.Steps{}, calendarMemo{} }

// StatusChanged tells the view that the status, shards or presence of a node may have changed.
func (v *View) StatusChanged() { v.cluster = nil }

// SetFreezes replaces the freezes of the cluster.
func (v *View) SetFreezes(freezes Freezes) { v.freezes, v.calendar = freezes, calendarMemo{} }

// SetCluster replaces the cluster document. Pass nil if the cluster has none.
func (v *View) SetCluster(document *playbook.Cluster) {
	v.document, v.calendar = cmp.Or(document, &playbook.Cluster{}), calendarMemo{}
	v.clusterVar = playbook.ClusterVar(v.Run.Cluster, v.document.Labels)
}

// Facts are the result of one status check of some nodes. A nil *Facts means that no agent was asked.
type Facts struct {
	Nodes map[string]*record.Node

	number int
	steps  playbook.Steps // the cost budget that the checks of all nodes share

	// Caches.
	vars      map[string]any // the expression variable `node`, by node ID
	all       []any          // the expression variable `nodes`
	parts     map[*playbook.CheckPart]partResult
	explained map[explanationKey]*record.Error
	down      *int
}

// NewFacts returns the result of a status check. The argument number is a cache key, and must be unique among the Facts used with
// one View.
func NewFacts(number int, nodes []record.Node) *Facts {
	f := &Facts{number: number, Nodes: make(map[string]*record.Node, len(nodes))}
	for i := range nodes {
		f.Nodes[nodes[i].NodeID] = &nodes[i]
	}
	return f
}

// Node returns the observed facts of a node, or nil.
func (f *Facts) Node(id string) *record.Node {
	if f == nil {
		return nil
	}
	return f.Nodes[id]
}

// RunVars returns the variables that every expression sees.
func (v *View) RunVars() playbook.Vars {
	return playbook.Vars{"params": map[string]any(v.Run.Params), "run": v.runVar, "cluster": v.clusterVar}
}

// Vars returns the variables of an expression about a node or, if n is nil, about the cluster. Facts that were not reported are absent.
func (v *View) Vars(n *ledger.Node, seen *Facts) playbook.Vars {
	vars := v.RunVars()
	vars["results"] = v.Results
	if n != nil {
		vars["node"] = v.seenVar(n.ID(), seen)
		if vars["node"] == nil {
			vars["node"] = v.NodeVar(n.ID(), &n.Fact)
		}
	}
	if seen != nil {
		vars["nodes"] = v.nodesVar(seen)
	}
	return vars
}

// Matches reports whether a condition is true for a node. A nil condition matches every node.
func (v *View) Matches(condition *playbook.Expr, n *ledger.Node, seen *Facts) (bool, error) {
	if condition == nil {
		return true, nil
	}
	return v.steps.Bool(condition, v.Vars(n, seen))
}

// nodesVar returns the expression variable `nodes`, sorted by ID. It omits removed and disabled nodes, so that no check waits for them.
func (v *View) nodesVar(seen *Facts) []any {
	if seen.all == nil {
		seen.all = make([]any, 0, len(seen.Nodes))
		for _, id := range slices.SortedFunc(maps.Keys(seen.Nodes), record.CompareIDs) {
			if n := v.Node(id); (n == nil || !n.Removed()) && !seen.Nodes[id].Disabled {
				seen.all = append(seen.all, v.seenVar(id, seen))
			}
		}
	}
	return seen.all
}

// seenVar returns the NodeVar of an observed node, or nil.
func (v *View) seenVar(id string, seen *Facts) any {
	fact := seen.Node(id)
	if fact == nil {
		return nil
	}
	node, known := seen.vars[id]
	if !known {
		if seen.vars == nil {
			seen.vars = make(map[string]any, len(seen.Nodes))
		}
		node = v.NodeVar(id, fact)
		seen.vars[id] = node
	}
	return node
}

// NodeVar returns a node as expressions see it.
func (v *View) NodeVar(id string, fact *record.Node) map[string]any {
	node := map[string]any{"id": id, "cluster": v.Run.Cluster, "attributes": map[string]any(fact.Attributes)}
	if fact.Attributes == nil {
		node["attributes"] = map[string]any{}
	}
	for _, text := range [...]struct{ key, value string }{
		{"status", string(fact.Status)}, {"role", fact.Role}, {"store_id", fact.StoreID}, {"store_version", fact.StoreVersion},
	} {
		if text.value != "" {
			node[text.key] = text.value
		}
	}
	addUpkeep(node, fact)
	if fact.Shards != nil {
		shards := make([]any, len(fact.Shards))
		for i, shard := range fact.Shards {
			s := map[string]any{"id": shard.ID}
			if shard.Role != "" {
				s["role"] = shard.Role
			}
			if shard.Lag != nil {
				s["lag"] = map[string]any{"value": number(shard.Lag.Value), "unit": shard.Lag.Unit}
			}
			shards[i] = s
		}
		node["shards"] = shards
	}
	return node
}

// number returns a whole number as an integer, so that expressions can compute with it.
func number(value float64) any {
	if whole := int64(value); float64(whole) == value {
		return whole
	}
	return value
}

// ReadsFacts reports whether an expression, which may be nil, needs fresh facts of any node.
func ReadsFacts(expr *playbook.Expr) bool { return expr.NeedsFacts() || expr.NeedsAllNodes() }

// HasNoRole reports whether the node's datastore is down, and so is neither primary nor replica.
func HasNoRole(n *ledger.Node) bool {
	return n.Fact.Status == record.StatusUnavailable && n.Fact.Role == ""
}

// Place locates an expression in the playbook. Node and Step may be empty.
type Place struct{ Key, Stage, Step, Node string }

// Data returns the data of an error or a wait for an expression that could not be evaluated.
func (p Place) Data(err error) record.Document {
	data := record.Document{"what": p.Key, "stage": p.Stage, "error": err.Error()}
	if p.Node != "" {
		data["node"] = p.Node
	}
	if p.Step != "" {
		record.KeyStep.Set(data, p.Step)
	}
	return data
}

// Failure returns the error for an expression that could not be evaluated.
func (p Place) Failure(err error) *record.Error {
	return &record.Error{Code: record.CodeExpression, Data: p.Data(err)}
}

// undecidable returns the error for a node that lacks a fact. The argument key names the expression that needs the fact, such as
// "order_by".
func undecidable(key string, n *ledger.Node, err error) *record.Error {
	code := record.CodeFactsAbsent
	if !n.Answers() {
		code = record.CodeUndecidable
	}
	return &record.Error{Code: code, Data: WithStatus(record.Document{"what": key, "node": n.ID(), "error": err.Error()}, &n.Fact)}
}

// factTimeout returns how long to wait for a missing fact of a node.
func (v *View) factTimeout(n *ledger.Node) time.Duration {
	if n.Answers() {
		return FactsTimeout
	}
	return v.Grace
}

// timeoutFailure returns the failure of a node whose wait has timed out.
func (v *View) timeoutFailure(n *ledger.Node, err *record.Error) Failure {
	err.Data["stage"], err.Data["waited"] = v.StageSpec().Name, v.factTimeout(n).String()
	return Failure{n, err}
}

// WithStatus adds a node's status and status_reason to data, in place, and returns data.
func WithStatus(data map[string]any, fact *record.Node) map[string]any {
	if fact != nil && fact.Status != "" {
		data["status"] = string(fact.Status)
		if why := record.JoinReasons(fact.StatusReasons()...); why.Cause+why.Logged != "" {
			why.Cause = record.CleanText(why.Cause, maxReasonText)
			if fact.Status == record.StatusUnreachable { // the status is the cause, and there is no advice
				data["status_reason"] = why.Cause
			} else {
				record.Document(data).WithNodeReason("status_reason", why)
			}
		}
		unusual := slices.ContainsFunc(fact.StatusReasons(), func(r record.NodeReason) bool { return !r.FollowsStart() })
		if fact.Status != record.StatusUnreachable && (fact.Upkeep != nil && fact.Upkeep.Explained || unusual && fact.Status != record.StatusHealthy) {
			data["explained"] = true
		}
	}
	return data
}

// StatusCause returns the status of a node as the cause of an error.
func StatusCause(fact *record.Node) *record.Error {
	return &record.Error{Code: record.CauseStatus, Data: WithStatus(record.Document{}, fact)}
}

// currentStatus returns facts with the current status of a node. A node whose etcd key is gone is UNREACHABLE.
func currentStatus(n *ledger.Node) *record.Node {
	if n.GoneTS == nil && !n.Removed() || n.Fact.Status == record.StatusUnreachable {
		return &n.Fact
	}
	return &record.Node{Status: record.StatusUnreachable, SplitSide: n.Fact.SplitSide}
}
