// Package condition turns the facts of a cluster into findings. It has no clock, and does no I/O. No view has a rule of its own.
package condition

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/internal/outage"
	"github.com/replicante-io/playbooks/record"
)

// Facts are all that is known about one cluster.
type Facts struct {
	Cluster string
	Nodes   []*record.Node // Judge sorts them by ID
	Shards  map[string]outage.Shard
	Work
	Version string    // of the replica that judges
	At      time.Time // the current time
	// TakenOver is when this leader took the cluster over from another one. It is zero if there was none.
	TakenOver time.Time
	// Unwatched is true if nobody stores the result. A new problem is then as old as the report of its node, or it would never last.
	Unwatched bool
}

// Work is what runs and holds are doing in a cluster.
type Work struct {
	Out         map[string]bool         // the nodes that they may have taken out of service
	Runs        map[string]string       // the run of each of those nodes, if it is known
	Busy        bool                    // true if they have locked any node, if only for a hand-over
	Holds       map[string]*record.Hold // by node
	Holders     map[string]*record.Hold // by run, including the holds that are still taking their nodes out of service
	Stuck       map[string]bool         // the nodes for which a run waits, and that only a person can repair
	Announced   map[string]bool         // the shards whose downtime a run has announced
	Maintenance bool                    // true while a run has changed the whole cluster, for example by pausing its failover
}

// Add adds the hold, the stuck nodes, the maintenance and the announced downtime of a run.
func (w *Work) Add(run *record.Run) {
	if w.Holds == nil {
		w.Holds, w.Holders, w.Announced = map[string]*record.Hold{}, map[string]*record.Hold{}, map[string]bool{}
		w.Stuck = map[string]bool{}
	}
	if run.Hold != nil {
		w.Holders[run.ID] = run.Hold
	}
	if h := run.UnsettledHold(); h != nil {
		w.Holds[h.Node] = h
	} else if h := run.Hold; h != nil && run.State == record.RunRunning && !h.Is(record.HoldWaiting) {
		w.Holds[h.Node] = cmp.Or(w.Holds[h.Node], h)
	}
	if run.State.Final() {
		return
	}
	if run.Waiting.NeedsPerson() {
		for _, node := range record.KeyNeedsPerson.Get(run.Waiting.Data) {
			id, _ := node.(string)
			w.Stuck[id] = true
		}
	}
	if m := run.Maintenance; m != nil && m.Rounds == 0 && m.State != record.MaintenanceOff && m.State != record.MaintenanceLeftOn {
		w.Maintenance = true
	}
	if run.Writes != nil {
		for _, s := range run.Writes.Shards {
			w.Announced[s.Shard] = w.Announced[s.Shard] || s.Announced
		}
	}
}

// Judge returns the condition of a cluster. The previous result, which may be empty, says since when each problem has existed, and what
// a node reported before it fell silent.
func Judge(facts *Facts, previous *record.ConditionRecord) record.ConditionRecord {
	j := &judge{Facts: facts, before: map[subject]*earlier{}, interrupted: map[string]bool{}, excused: previous.Excuses}
	slices.SortFunc(facts.Nodes, func(a, b *record.Node) int { return record.CompareIDs(a.NodeID, b.NodeID) })
	j.result.Cluster = facts.Cluster
	j.recall(previous.Pending, false)
	j.recall(previous.Findings, true)
	j.weighWork()
	j.survey()
	j.judgeWrites(previous.Outages)
	for _, n := range facts.Nodes {
		j.judgeNode(n)
	}
	j.judgeSplits()
	j.judgeDatastores()
	j.judgeSeries()
	explain(j.found)
	j.result.Findings, j.result.Pending = grouped(j.found), grouped(j.pending)
	return j.result
}

type judge struct {
	*Facts
	before map[subject]*earlier
	once   bool // see JudgeServer
	// disturbed is true while work has a node down or the cluster in maintenance. The map interrupted has the shards whose other
	// members may be unhealthy because of that work.
	disturbed   bool
	interrupted map[string]bool

	excused []record.Excuse // by the previous result
	peers   peers

	found, pending []*problem
	result         record.ConditionRecord
}

// subject identifies a problem over time, although its cause may change. The node is empty for a problem of the whole cluster.
type subject struct {
	code record.FindingCode
	node string
}

// earlier is what the previous result says about a subject.
type earlier struct {
	since    time.Time
	findings []*record.ClusterFinding // nil if the problem was pending
}

func (j *judge) recall(findings []record.ClusterFinding, found bool) {
	for at := range findings {
		f := &findings[at]
		for i, node := range nodesOrCluster(f) {
			about, since := subject{f.Code, node}, f.Since
			if i < len(f.LaterMS) {
				since = since.Add(time.Duration(f.LaterMS[i]) * time.Millisecond)
			}
			e := cmp.Or(j.before[about], &earlier{since: since})
			j.before[about] = e
			if found {
				e.findings = append(e.findings, f)
			}
		}
	}
}

func nodesOrCluster(f *record.ClusterFinding) []string {
	if len(f.Nodes) == 0 {
		return []string{""}
	}
	return f.Nodes
}

// node returns the node with an ID, or nil.
func (j *judge) node(id string) *record.Node {
	if at, known := slices.BinarySearchFunc(j.Nodes, id, func(n *record.Node, id string) int { return record.CompareIDs(n.NodeID, id) }); known {
		return j.Nodes[at]
	}
	return nil
}

func (j *judge) since(about subject) time.Time {
	if e := j.before[about]; e != nil && e.since.Before(j.At) {
		return e.since
	}
	if j.Unwatched && j.node(about.node) != nil {
		return *cmp.Or(j.node(about.node).ObservedTS, &j.At)
	}
	return j.At
}

func (j *judge) wasFound(about subject) bool {
	return j.before[about] != nil && j.before[about].findings != nil
}

// add adds a finding. It gets the age of its subject, unless it has its own.
func (j *judge) add(p *problem) {
	if p.since.IsZero() {
		p.since = j.since(p.subject())
	}
	p.rank = cmp.Or(p.rank, kindOf(p.code).rank)
	j.found = append(j.found, p)
}

// addIfLasting adds a finding once the problem has lasted for a time, and reports whether it has. That time does not run while the problem
// is expected. Work excuses no problem that was found before the work began.
func (j *judge) addIfLasting(p *problem, lasts time.Duration, expected bool) bool {
	found := j.once || j.wasFound(p.subject()) || !expected && j.At.Sub(j.since(p.subject())) >= lasts
	if found {
		j.add(p)
	} else if !expected {
		j.addPending(p.code, p.node)
	}
	return found
}

// addPending keeps only the age of a problem, because its cause may change with each report, and is not worth a write yet.
func (j *judge) addPending(code record.FindingCode, n *record.Node) {
	j.pending = append(j.pending, &problem{code: code, node: n, since: j.since(subject{code, n.NodeID})})
}

// keep repeats the earlier findings of a node that cannot report now, because silence proves nothing.
func (j *judge) keep(n *record.Node, codes ...record.FindingCode) {
	for _, code := range codes {
		about := subject{code, n.NodeID}
		if !j.wasFound(about) {
			j.keepAge(code, n)
			continue
		}
		for _, f := range j.before[about].findings {
			j.add(lastReport(f, n))
		}
	}
}

// lastReport returns a node's part of an earlier finding.
func lastReport(f *record.ClusterFinding, n *record.Node) *problem {
	p := &problem{code: f.Code, node: n, shard: f.Shard, cause: f.CauseOn(n.NodeID), data: maps.Clone(f.Data)}
	if p.data == nil {
		return p
	}
	for _, mark := range []string{wasPrimary, roleUnknown, unsaved, seenByMembers} {
		if isMarked(f, mark, n.NodeID) {
			p.marks = append(p.marks, mark)
		}
		delete(p.data, mark)
	}
	p.advice, _ = p.data["advice"].(string)
	delete(p.data, "advice")
	delete(p.data, "cause")
	delete(p.data, "causes")
	p.data["last_report"] = true
	if key, subject, _ := strings.Cut(f.CauseID(), "/"); key != "" {
		p.reasons = []record.NodeReason{{Key: record.ReasonKey(key), Subject: subject}}
	}
	return p
}

// keepAge remembers since when a silent node has had a problem, so that the problem does not have to last again when the node reports it.
func (j *judge) keepAge(code record.FindingCode, n *record.Node) {
	if j.before[subject{code, n.NodeID}] != nil && !j.Out[n.NodeID] {
		j.addPending(code, n)
	}
}

// Added returns the errors and warnings that the second condition has and the first lacks. Each names only the nodes that are new to it.
func Added(first, second *record.Condition) (added []record.ClusterFinding) {
	j := judge{before: map[subject]*earlier{}}
	j.recall(first.Findings, true)
	for _, f := range second.Problems() {
		news := slices.DeleteFunc(slices.Clone(nodesOrCluster(&f)), func(node string) bool { return j.wasFound(subject{f.Code, node}) })
		if len(news) > 0 {
			f.Nodes, f.LaterMS = slices.DeleteFunc(news, func(node string) bool { return node == "" }), nil
			added = append(added, f)
		}
	}
	return added
}
