// Package condition turns the facts of a cluster into findings. It has no clock, and does no I/O. No view has a rule of its own.
package condition

import (
	"cmp"
	"maps"
	"reflect"
	"slices"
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
	Busy        bool                    // true if they have locked any node, if only for a hand-over
	Holds       map[string]*record.Hold // by node
	Announced   map[string]bool         // the shards whose downtime a run has announced
	Maintenance bool                    // true while a run has changed the whole cluster, for example by pausing its failover
}

// Add adds the hold, the maintenance and the announced downtime of a run.
func (w *Work) Add(run *record.Run) {
	if w.Holds == nil {
		w.Holds, w.Announced = map[string]*record.Hold{}, map[string]bool{}
	}
	if h := run.UnsettledHold(); h != nil {
		w.Holds[h.Node] = h
	} else if h := run.Hold; h != nil && run.State == record.RunRunning && !h.Is(record.HoldWaiting) {
		w.Holds[h.Node] = cmp.Or(w.Holds[h.Node], h)
	}
	if run.State.Final() {
		return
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

type kind struct {
	code     record.FindingCode
	severity record.Severity
}

// kinds lists the findings of a cluster, the worst first.
var kinds = []kind{
	{record.FindingShardSplit, record.SeverityError},
	{record.FindingWritesDown, record.SeverityError},
	{record.FindingHoldOverdue, record.SeverityError},
	{record.FindingNodeCertEnded, record.SeverityError},
	{record.FindingNodeUnreachable, record.SeverityError},
	{record.FindingDatastoreCertEnded, record.SeverityError},
	{record.FindingBadStart, record.SeverityError},
	{record.FindingNodeUnhealthy, record.SeverityWarning},
	{record.FindingDatastoreCertEnds, record.SeverityWarning},
	{record.FindingNodeCertEnds, record.SeverityWarning},
	{record.FindingRestartRefused, record.SeverityWarning},
	{record.FindingRestartWaits, record.SeverityWarning},
	{record.FindingRestartRisky, record.SeverityWarning},
	{record.FindingNodeWarns, record.SeverityWarning},
	{record.FindingUnfinishedPackages, record.SeverityWarning},
	{record.FindingNodeForeign, record.SeverityWarning},
	{record.FindingMemberWithoutAgent, record.SeverityWarning},
	{record.FindingNodeWithoutHealth, record.SeverityWarning},
	{record.FindingAgentVersion, record.SeverityWarning},
	{record.FindingNodeDisabled, record.SeverityWarning},
	{record.FindingNodeTwice, record.SeverityWarning},
	{record.FindingRestartChanges, record.SeverityNote},
	{record.FindingRestartCaveat, record.SeverityNote},
	{record.FindingSeveralDatastores, record.SeverityNote},
}

// Compare sorts the worse finding first.
func Compare(a, b *record.ClusterFinding) int {
	return cmp.Or(a.Severity.Compare(b.Severity), rank(a.Code)-rank(b.Code))
}

// Severity returns the severity of a cluster's finding, or "" for any other code.
func Severity(code record.FindingCode) record.Severity {
	if at := rank(code); at >= 0 {
		return kinds[at].severity
	}
	return ""
}

func rank(code record.FindingCode) int {
	return slices.IndexFunc(kinds, func(k kind) bool { return k.code == code })
}

// Judge returns the condition of a cluster. The previous result, which may be empty, says since when each problem has existed, and what
// a node reported before it fell silent.
func Judge(facts *Facts, previous *record.ConditionRecord) record.ConditionRecord {
	j := &judge{Facts: facts, before: map[subject]*earlier{}, interrupted: map[string]bool{}}
	slices.SortFunc(facts.Nodes, func(a, b *record.Node) int { return record.CompareIDs(a.NodeID, b.NodeID) })
	j.result.Cluster = facts.Cluster
	j.recall(previous.Pending, false)
	j.recall(previous.Findings, true)
	j.weighWork()
	j.judgeWrites(previous.Outages)
	for _, n := range facts.Nodes {
		j.judgeNode(n)
	}
	j.judgeSplits()
	j.judgeDatastores()
	j.result.Findings, j.result.Pending = j.findings.sorted(), j.pending.sorted()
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

	findings, pending groups
	result            record.ConditionRecord
}

// subject identifies a problem over time, although its cause may change. The node is empty for a problem of the whole cluster.
type subject struct {
	code        record.FindingCode
	shard, node string
}

// earlier is what the previous result says about a subject.
type earlier struct {
	since  time.Time
	causes []record.Document // nil if the problem was pending
}

func (j *judge) recall(findings []record.ClusterFinding, found bool) {
	for _, f := range findings {
		for i, node := range nodesOrCluster(&f) {
			about, since := subject{f.Code, f.Shard, node}, f.Since
			if i < len(f.LaterMS) {
				since = since.Add(time.Duration(f.LaterMS[i]) * time.Millisecond)
			}
			e := cmp.Or(j.before[about], &earlier{since: since})
			j.before[about] = e
			if found {
				e.causes = append(e.causes, f.Data)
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

func (j *judge) since(about subject) time.Time {
	if e := j.before[about]; e != nil && e.since.Before(j.At) {
		return e.since
	}
	if j.Unwatched {
		if at, known := slices.BinarySearchFunc(j.Nodes, about.node, func(n *record.Node, id string) int { return record.CompareIDs(n.NodeID, id) }); known {
			return *cmp.Or(j.Nodes[at].ObservedTS, &j.At)
		}
	}
	return j.At
}

func (j *judge) wasFound(about subject) bool {
	return j.before[about] != nil && j.before[about].causes != nil
}

// add adds a finding about a node, or about the cluster if the node is "".
func (j *judge) add(code record.FindingCode, node string, data record.Document) {
	about := subject{code: code, node: node}
	j.findings.add(about, j.since(about), data)
}

// addIfLasting adds a finding once the problem has lasted for a time, and reports whether it has. That time does not run while the problem
// is expected. Work excuses no problem that was found before the work began.
func (j *judge) addIfLasting(about subject, data record.Document, lasts time.Duration, expected bool) bool {
	since := j.since(about)
	found := j.once || j.wasFound(about) || !expected && j.At.Sub(since) >= lasts
	if found {
		j.findings.add(about, since, data)
	} else if !expected {
		j.pending.add(about, since, nil) // the cause may change with each report, and is not worth a write yet
	}
	return found
}

// keep repeats the earlier findings of a node that cannot report now, because silence proves nothing.
func (j *judge) keep(node string, codes ...record.FindingCode) {
	for _, code := range codes {
		about := subject{code: code, node: node}
		if !j.wasFound(about) {
			j.keepAge(about)
			continue
		}
		for _, data := range j.before[about].causes {
			if data != nil {
				data = maps.Clone(data)
				data["last_report"] = true
			}
			j.add(code, node, data)
		}
	}
}

// keepAge remembers since when a silent node has had a problem, so that the problem does not have to last again when the node reports it.
func (j *judge) keepAge(about subject) {
	if j.before[about] != nil && !j.Out[about.node] {
		j.pending.add(about, j.since(about), nil)
	}
}

// maxCauses limits the findings with one code. The nodes with further causes share a last finding without a cause.
const maxCauses = 10

// groups merges the nodes that have the same problem. LaterMS holds Unix times until sorted() is called.
type groups map[record.FindingCode][]*record.ClusterFinding

func (g *groups) add(about subject, since time.Time, data record.Document) {
	if *g == nil {
		*g = groups{}
	}
	same := (*g)[about.code]
	at := slices.IndexFunc(same, func(f *record.ClusterFinding) bool { return f.Shard == about.shard && sameData(f.Data, data) })
	switch {
	case at >= 0:
	case len(same) > maxCauses:
		at = maxCauses
	default:
		if len(same) == maxCauses {
			about.shard, data = "", nil
		}
		at, same = len(same), append(same, &record.ClusterFinding{Code: about.code, Severity: Severity(about.code), Shard: about.shard, Since: since, Data: data})
		(*g)[about.code] = same
	}
	f := same[at]
	if since.Before(f.Since) {
		f.Since = since
	}
	if place, named := slices.BinarySearchFunc(f.Nodes, about.node, record.CompareIDs); about.node != "" && !named {
		f.Nodes, f.LaterMS = slices.Insert(f.Nodes, place, about.node), slices.Insert(f.LaterMS, place, since.UnixMilli())
	}
}

func sameData(a, b record.Document) bool { return maps.EqualFunc(a, b, reflect.DeepEqual) }

func (g *groups) sorted() (findings []record.ClusterFinding) {
	for _, k := range kinds {
		for _, f := range (*g)[k.code] {
			for i := range f.LaterMS {
				f.LaterMS[i] -= f.Since.UnixMilli()
			}
			if !slices.ContainsFunc(f.LaterMS, func(ms int64) bool { return ms > 0 }) {
				f.LaterMS = nil
			}
			findings = append(findings, *f)
		}
	}
	return findings
}

// Added returns the errors and warnings that the second condition has and the first lacks. Each names only the nodes that are new to it.
func Added(first, second *record.Condition) (added []record.ClusterFinding) {
	j := judge{before: map[subject]*earlier{}}
	j.recall(first.Findings, true)
	for _, f := range second.Problems() {
		news := slices.DeleteFunc(slices.Clone(nodesOrCluster(&f)), func(node string) bool { return j.wasFound(subject{f.Code, f.Shard, node}) })
		if len(news) > 0 {
			f.Nodes, f.LaterMS = slices.DeleteFunc(news, func(node string) bool { return node == "" }), nil
			added = append(added, f)
		}
	}
	return added
}

// because returns the data of a finding with a cause and advice. Both may be empty.
func because(cause, advice string) record.Document {
	const maxText = 600
	data := record.Document{"cause": record.CleanText(record.WithoutLogins(cause), maxText)}
	if advice != "" {
		data["advice"] = advice
	}
	return data
}
