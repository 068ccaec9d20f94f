package verdict

import (
	"cmp"
	"maps"
	"reflect"
	"slices"

	"github.com/replicante-io/playbooks/record"
)

// One fault, such as a wrong password, reaches a plan as a wait, a false guard, a finding and a gap in the forecast. This file
// recognizes a cause in all these forms, so that a plan gives it once.

// KeyTold is true in the data of a node whose status and cause an earlier item has given. See Item.Shortened.
const KeyTold = "status_told"

// MaxExplained is how many of an item's undecided nodes are shown with their causes.
const MaxExplained = 3

// told remembers what the items so far have said.
type told struct {
	items  []Item
	causes map[string][]string // the nodes that were named with each cause ID
	status statuses            // of the nodes that were named with a status
	found  family              // the findings, and what they explain
}

// statuses has the status of some nodes.
type statuses map[string]record.Status

// gapStatus has the status of a node that leaves a gap with a key. A gap with any other key has a cause of its own.
var gapStatus = map[record.ReasonKey]record.Status{
	record.ReasonServerDown: record.StatusUnavailable, record.ReasonAgentUnreachable: record.StatusUnreachable,
	record.ReasonNoAnswer: record.StatusUnknown, record.ReasonQueryFailed: record.StatusUnknown,
}

// explainGap reports whether each node of a gap has the status from which the gap follows.
func (s statuses) explainGap(gap *record.ForecastGap) bool {
	status, follows := gapStatus[gap.Key]
	return follows && gap.Count == len(gap.Nodes) && all(gap.Nodes, func(node string) bool { return s[node] == status })
}

// addFinding adds the status that a finding says its nodes have, if any.
func (s statuses) addFinding(f *record.ClusterFinding) {
	var status record.Status
	switch f.Code {
	case record.FindingServerDown:
		status = record.StatusUnavailable
		if f.Data["last_report"] != nil { // the agent is silent too
			return
		}
	case record.FindingNodeUnreachable:
		status = record.StatusUnreachable
	case record.FindingNodeUnhealthy:
		status = record.Status(word(f.Data, "status"))
	default:
		return
	}
	for _, node := range f.Nodes {
		if !slices.Contains(list(f.Data, "seen_by_members"), any(node)) { // otherwise its agent is silent too
			s[node] = status
		}
	}
}

func newTold() *told {
	return &told{causes: map[string][]string{}, status: statuses{}, found: family{status: statuses{}}}
}

// addAll returns the items that are new. Each is marked with what it repeats.
func (t *told) addAll(items []Item) (fresh []Item) {
	for _, item := range items {
		if slices.ContainsFunc(t.items, item.equals) {
			continue
		}
		shown := t.shortened(item)
		shown.SameCause = slices.ContainsFunc(t.items, item.sharesCause) || item.explainedBy() != nil && t.found.explains(item)
		t.items, fresh = append(t.items, item), append(fresh, shown)
		for _, data := range item.documents() {
			t.addCauses(data)
		}
	}
	return fresh
}

// equals reports whether two items say the same, as the error of a stage and the error of the plan can.
func (i Item) equals(other Item) bool {
	return i.Kind == other.Kind && i.Stage == other.Stage && i.Stops == other.Stops &&
		(i.Kind == UndecidedNodes || i.Error != nil && sameError(i.Error, other.Error))
}

// sharesCause reports whether two items have different subjects and one cause, as two stages with the same false guard have.
func (i Item) sharesCause(other Item) bool {
	if i.Kind == UndecidedNodes {
		return slices.EqualFunc(i.Undecided, other.Undecided, func(a, b record.PlanUndecided) bool { return a.Node == b.Node && sameError(a.Error, b.Error) })
	}
	return i.guardError() != nil && sameError(i.guardError(), other.guardError())
}

// guardError returns why a guard is not true, or nil if the item is about something else.
func (i Item) guardError() *record.Error {
	switch {
	case i.Kind == ClusterGuard, i.Kind == StageGuard:
		return i.Error
	case i.Kind == Wait && i.Wait.For == record.WaitGuard:
		why := record.KeyGuardError.Get(i.Wait.Data)
		return &record.Error{Code: word(why, "code"), Data: object(why["data"])}
	}
	return nil
}

func sameError(a, b *record.Error) bool {
	return a != nil && b != nil && a.Code != "" && a.Code == b.Code && reflect.DeepEqual(a.Data, b.Data)
}

// documents returns the data from which an item is worded. That of a finding is left out.
func (i Item) documents() (all []record.Document) {
	if i.Error != nil {
		all = append(all, i.Error.Data)
	}
	if i.Wait != nil {
		all = append(all, i.Wait.Data)
	}
	for _, u := range i.Undecided[:min(len(i.Undecided), MaxExplained)] {
		all = append(all, u.Error.Data)
	}
	return all
}

// The keys under which the data of an error or a wait has one further object, or a list of nodes.
var (
	objectKeys = []string{"error", "data"}
	listKeys   = []string{"named", "uncertain", "false_for", "undecided_for"}
)

// visit calls do() for the data and for each object in it that may describe a node.
func visit(data record.Document, do func(record.Document)) {
	if data == nil {
		return
	}
	do(data)
	for _, key := range objectKeys {
		visit(object(data[key]), do)
	}
	for _, key := range listKeys {
		for _, item := range list(data, key) {
			visit(object(item), do)
		}
	}
}

func (t *told) addCauses(data record.Document) {
	visit(data, func(about record.Document) {
		nodes := []string{nodeOf(about)}
		for _, other := range list(about, "others") {
			name, _ := other.(string)
			nodes = append(nodes, name)
		}
		for _, key := range []string{"why", "status_reason"} {
			if word(about, key) != "" {
				t.addCause(about.NodeReason(key).CauseID(), nodes)
			}
		}
		if word(about, "status_reason") != "" {
			t.status[nodes[0]] = record.Status(word(about, "status"))
		}
		if word(about, "harm") != "" {
			t.addCause(harmID(about), nodes)
		}
	})
}

func (t *told) addCause(id string, nodes []string) {
	t.causes[id] = append(t.causes[id], nodes...)
}

func harmID(data record.Document) string {
	return (&record.Harm{Kind: record.HarmKind(word(data, "harm")), Setting: word(data, "setting"), Cause: word(data, "cause")}).CauseID()
}

// causeIDs returns the IDs under which other items may give the cause of a finding. A reason that came as a sentence gets another ID in the
// data of an error than in a finding.
func causeIDs(f *record.ClusterFinding) (ids []string) {
	if f.CauseID() != "" {
		ids = append(ids, f.CauseID())
	}
	switch key := record.ReasonKey(word(f.Data, "key")); {
	case word(f.Data, "cause") == "":
	case word(f.Data, "harm") != "":
		ids = append(ids, harmID(f.Data))
	case key == "", key == record.ReasonOlderAgent, key == record.ReasonOlderAgentMessage:
		ids = append(ids, f.Data.NodeReason("cause").CauseID())
	}
	return ids
}

// knows reports whether the cause of a finding has been given, and whether all its nodes were named with it.
func (t *told) knows(f *record.ClusterFinding) (cause, nodes bool) {
	var named []string
	for _, id := range causeIDs(f) {
		_, given := t.causes[id]
		cause, named = cause || given, append(named, t.causes[id]...)
	}
	return cause, cause && all(f.Nodes, func(node string) bool { return slices.Contains(named, node) })
}

func (t *told) addFamily(m *family) {
	for _, f := range m.causes {
		for _, id := range causeIDs(f) {
			t.addCause(id, f.Nodes)
		}
	}
	maps.Copy(t.status, m.status)
	maps.Copy(t.found.status, m.status)
	t.found.causes, t.found.effects = append(t.found.causes, m.causes...), append(t.found.effects, m.effects...)
}

// knowsGap reports whether the cause of a gap has been given.
func (t *told) knowsGap(gap *record.ForecastGap) bool {
	if gap.Key != "" {
		return t.status.explainGap(gap)
	}
	_, given := t.causes[record.Document{"why": gap.Why}.NodeReason("why").CauseID()] // a third-party agent may send only a sentence
	return given
}

// knowsStatus reports whether the data is that of a node whose status needs no further line.
func (t *told) knowsStatus(node record.Document) bool {
	why := node.NodeReason("status_reason")
	_, given := t.causes[why.CauseID()]
	return given && why.Key == record.ReasonQueryFailed || t.found.hasStatus(node)
}

// shortened marks the nodes of an item whose status has been given. See Item.Shortened.
func (t *told) shortened(item Item) Item {
	for _, data := range item.documents() {
		visit(data, func(node record.Document) { item.Shortened = item.Shortened || t.knowsStatus(node) })
	}
	if !item.Shortened {
		return item
	}
	if e := item.Error; e != nil {
		item.Error = &record.Error{Code: e.Code, Data: t.marked(e.Data)}
	}
	if w := item.Wait; w != nil {
		item.Wait = &record.Wait{For: w.For, Since: w.Since, Until: w.Until, Stage: w.Stage, Node: w.Node, Data: t.marked(w.Data)}
	}
	item.Undecided = slices.Clone(item.Undecided)
	for i, u := range item.Undecided[:min(len(item.Undecided), MaxExplained)] {
		item.Undecided[i].Error = &record.Error{Code: u.Error.Code, Data: t.marked(u.Error.Data)}
	}
	return item
}

// marked returns a copy of the data in which the nodes with a known status have KeyTold.
func (t *told) marked(data record.Document) map[string]any {
	data = maps.Clone(data)
	if t.knowsStatus(data) {
		data[KeyTold] = true
	}
	for _, key := range objectKeys {
		if inner := object(data[key]); inner != nil {
			data[key] = t.marked(inner)
		}
	}
	for _, key := range listKeys {
		items := slices.Clone(list(data, key))
		for i := range items {
			if inner := object(items[i]); inner != nil {
				items[i], data[key] = t.marked(inner), items
			}
		}
	}
	return data
}

// nodeOf returns the node whose status or reason an object has.
func nodeOf(data record.Document) string {
	return cmp.Or(word(data, "node"), word(data, "primary"), record.KeyNext.Get(data))
}

func word(data record.Document, key string) string {
	value, _ := data[key].(string)
	return value
}

func list(data record.Document, key string) []any {
	items, _ := data[key].([]any)
	return items
}

func number(data record.Document, key string) int {
	switch n := data[key].(type) {
	case int64:
		return int(n)
	case float64:
		return int(n)
	}
	return 0
}

// object returns a value of a document as an object, or nil.
func object(value any) record.Document {
	if document, is := value.(record.Document); is {
		return document
	}
	plain, _ := value.(map[string]any)
	return plain
}

func all[T any](items []T, holds func(T) bool) bool {
	return !slices.ContainsFunc(items, func(item T) bool { return !holds(item) })
}
