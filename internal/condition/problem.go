package condition

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/record"
)

// problem is a finding before the nodes with the same cause are put together.
type problem struct {
	code  record.FindingCode
	rank  record.Rank
	node  *record.Node // nil for a problem of the whole cluster
	shard string       // set only for a problem of a shard
	// others are the nodes of an outage. The field node is then the one that reports it, and may be nil.
	others []string
	since  time.Time
	// data says what is wrong, and is equal for the nodes that share a finding. The cause and the advice may differ between them.
	data    record.Document
	cause   string
	advice  string
	reasons []record.NodeReason
	// marks are the keys of the lists in the finding's data that name this node. The nodes of a finding need not share them.
	marks []string

	causes     []*problem // the problems that explain this one; see explain.go
	knownDepth int
	explains   []record.FindingCode
	mate       *problem // another problem whose finding this one shares, because they explain one outage together
}

// because returns a problem of a node, with the reasons for it.
func because(code record.FindingCode, n *record.Node, reasons ...record.NodeReason) *problem {
	p := &problem{code: code, node: n, reasons: reasons, data: record.Document{}}
	if len(reasons) == 0 {
		return p
	}
	why := record.JoinReasons(reasons...)
	p.data["key"], p.data["cause_id"] = string(why.Key), why.CauseID()
	var members []any
	for _, m := range why.Members {
		if name := cmp.Or(m.Node, m.Name); !slices.Contains(members, any(name)) {
			members = append(members, name)
		}
	}
	if members != nil {
		p.data["members"] = members
	}
	return p.saying(why.Parts().Cause, why.Parts().AdviceSentence())
}

// saying sets the cause and the advice. Both may be empty.
func (p *problem) saying(cause, advice string) *problem {
	const maxText = 600
	p.cause, p.advice = record.CleanCause(cause, maxText), advice
	return p
}

// with returns a problem that has only data.
func with(code record.FindingCode, n *record.Node, data record.Document) *problem {
	return &problem{code: code, node: n, data: data}
}

func (p *problem) nodeID() string {
	if p.node == nil {
		return ""
	}
	return p.node.NodeID
}

func (p *problem) nodes() []string {
	if p.others != nil || p.node == nil {
		return p.others
	}
	return []string{p.node.NodeID}
}

func (p *problem) subject() subject { return subject{p.code, p.nodeID()} }

func (p *problem) key() record.ReasonKey {
	key, _ := p.data["key"].(string)
	return record.ReasonKey(key)
}

// isMarked reports whether a list in a finding's data names a node.
func isMarked(f *record.ClusterFinding, mark, node string) bool {
	nodes, _ := f.Data[mark].([]any)
	return slices.Contains(nodes, any(node))
}

// maxCauses limits the findings with one code, and the nodes of one finding whose own cause is kept. The nodes with further causes share a
// last finding without a cause.
const maxCauses = 10

// identity is equal for the problems that share a finding.
type identity struct {
	code        record.FindingCode
	shard, data string
	explained   bool
}

// group is a finding while it is built.
type group struct {
	record.ClusterFinding
	since map[string]time.Time // by node
	told  []*problem           // the first problems that have a cause
	// The flags are set if not all problems have the cause or the advice of the first.
	first                       *problem
	causesDiffer, adviceDiffers bool
	nearest                     *problem // its problem with the shortest way to an unexplained one
	effects                     []*group
}

// grouped puts the problems with the same cause together, and orders the findings.
func grouped(problems []*problem) []record.ClusterFinding {
	slices.SortStableFunc(problems, func(a, b *problem) int { return a.rank.Compare(b.rank) }) // the least harmful lose their causes first
	var all []*group
	byIdentity, of, count := map[identity]*group{}, map[*problem]*group{}, map[record.FindingCode]int{}
	for _, p := range problems {
		like := cmp.Or(p.mate, p)
		id, data := identity{like.code, like.shard, fmt.Sprint(like.data), like.causes != nil}, like.data
		if byIdentity[id] == nil && count[p.code] >= maxCauses {
			id.shard, id.data, data = "", "", nil
		}
		g := byIdentity[id]
		if g == nil {
			count[p.code]++
			g = &group{since: map[string]time.Time{}, nearest: p, first: p, ClusterFinding: record.ClusterFinding{
				Code: p.code, Severity: Severity(p.code), Rank: p.rank, ID: string(p.code), Shard: id.shard, Since: p.since, Data: maps.Clone(data)}}
			if count[p.code] > 1 {
				g.ID += fmt.Sprint(".", count[p.code])
			}
			byIdentity[id], all = g, append(all, g)
		}
		g.add(p)
		of[p] = g
	}
	var roots []*group
	for _, g := range all {
		if g.nearest.causes == nil {
			roots = append(roots, g)
			continue
		}
		cause := of[g.nearest.causes[0]] // it is nearer to a root than g, so the findings form no circle
		g.ExplainedBy, cause.effects = cause.ID, append(cause.effects, g)
	}
	return inOrder(nil, roots)
}

func (g *group) add(p *problem) {
	if p.since.Before(g.Since) {
		g.Since = p.since
	}
	for _, node := range p.nodes() {
		if since, named := g.since[node]; !named || p.since.Before(since) {
			g.since[node] = p.since
		}
	}
	if p.depth() < g.nearest.depth() {
		g.nearest = p
	}
	g.Explains = union(g.Explains, p.explains...)
	if g.Data == nil {
		return
	}
	for _, mark := range p.marks {
		nodes, _ := g.Data[mark].([]any)
		g.Data[mark] = append(nodes, p.nodeID())
	}
	if p.cause != "" && len(g.told) < maxCauses {
		g.told = append(g.told, p)
	}
	g.causesDiffer = g.causesDiffer || g.told != nil && p.cause != g.told[0].cause
	g.adviceDiffers = g.adviceDiffers || p.advice != g.first.advice
}

// addTexts adds the cause and the advice to the data. Advice that differs between the nodes, such as a line to edit, follows each cause.
func (g *group) addTexts() {
	if g.Data == nil {
		return
	}
	if g.first.advice != "" && !g.adviceDiffers {
		g.Data["advice"] = g.first.advice
	}
	if g.told == nil {
		return
	}
	g.Data["cause"] = g.told[0].cause
	if !g.causesDiffer && !g.adviceDiffers {
		return
	}
	var causes []any
	for _, p := range g.told {
		cause := p.cause
		if g.adviceDiffers && p.advice != "" {
			cause = strings.TrimSuffix(cause, ".") + ". " + p.advice
		}
		causes = append(causes, map[string]any{"node": p.nodeID(), "cause": cause})
	}
	g.Data["causes"] = causes
}

// union adds codes to a list that has the worst code first.
func union(codes []record.FindingCode, more ...record.FindingCode) []record.FindingCode {
	for _, code := range more {
		if at, has := slices.BinarySearchFunc(codes, code, func(a, b record.FindingCode) int { return rows[a] - rows[b] }); !has {
			codes = slices.Insert(codes, at, code)
		}
	}
	return codes
}

// inOrder appends the findings of groups, each followed by those that it explains.
func inOrder(findings []record.ClusterFinding, groups []*group) []record.ClusterFinding {
	slices.SortStableFunc(groups, func(a, b *group) int { return Compare(&a.ClusterFinding, &b.ClusterFinding) })
	for _, g := range groups {
		g.addTexts()
		f := g.ClusterFinding
		f.Nodes = slices.SortedFunc(maps.Keys(g.since), record.CompareIDs)
		for _, node := range f.Nodes {
			f.LaterMS = append(f.LaterMS, g.since[node].UnixMilli()-f.Since.UnixMilli())
		}
		if !slices.ContainsFunc(f.LaterMS, func(ms int64) bool { return ms > 0 }) {
			f.LaterMS = nil
		}
		if len(f.Data) == 0 {
			f.Data = nil
		}
		findings = inOrder(append(findings, f), g.effects)
	}
	return findings
}
