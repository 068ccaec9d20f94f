package condition

import (
	"slices"
	"time"

	"github.com/replicante-io/playbooks/internal/release"
	"github.com/replicante-io/playbooks/record"
)

// mixedAfter is how long an upgrade may leave a datastore with several release series, for example to watch its first node.
const mixedAfter = 24 * time.Hour

// judgeSeries adds the findings about an unfinished upgrade to another release series.
func (j *judge) judgeSeries() {
	datastores, unknown := byDatastore(j.Nodes)
	if len(datastores) <= 1 { // a node that is silent still has its last version
		datastores, unknown = [][]*record.Node{j.Nodes}, nil
	}
	for _, n := range unknown {
		j.keep(n, record.FindingMixedSeries)
	}
	for _, nodes := range datastores {
		if !j.judgeMixed(nodes) {
			j.judgeFinalized(nodes)
		}
	}
}

// judgeMixed reports whether the nodes of a datastore run several series.
func (j *judge) judgeMixed(nodes []*record.Node) (mixed bool) {
	newest := map[string]*record.Node{} // by product
	for _, n := range nodes {
		if r := release.Of(n); n.Upkeep.KnowsDatastore() && r.Series() != "" && (newest[r.Product] == nil || release.Of(newest[r.Product]).Behind(r)) {
			newest[r.Product] = n
		}
	}
	for _, n := range nodes {
		r := release.Of(n)
		other := newest[r.Product]
		if other == nil || !r.Behind(release.Of(other)) {
			continue
		}
		mixed = true
		if !n.Disabled && !other.Disabled {
			data := record.Document{"runs": r.SeriesName(), "newest": release.Of(other).SeriesName(), "other": other.NodeID}
			j.addIfLasting(with(record.FindingMixedSeries, n, data), mixedAfter, false)
		}
	}
	return mixed
}

// judgeFinalized adds one finding for the datastore, with the command that any of its nodes reports.
func (j *judge) judgeFinalized(nodes []*record.Node) {
	at := slices.IndexFunc(nodes, func(n *record.Node) bool { return reports(n) && n.Upkeep != nil && n.Upkeep.Unfinalized != nil })
	if at < 0 {
		return
	}
	u := nodes[at].Upkeep.Unfinalized
	data := record.Document{"runs": release.Of(nodes[at]).SeriesName(), "setting": u.Setting, "value": u.Value, "command": u.Command}
	j.add(with(record.FindingNotFinalized, nil, data).saying("", u.Advice()))
}
