package playbook

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/internal/spelling"
	"github.com/replicante-io/playbooks/internal/yamltree"
	"github.com/replicante-io/playbooks/record"
)

// Clusters describes the clusters that are visible to the caller who submits a document.
type Clusters struct {
	Known []string // the clusters that have nodes
	// Labels has an entry for each cluster with a document.
	Labels map[string]map[string]string
	// Hidden reports whether a cluster's existence must be hidden from the caller. If Hidden is nil, no cluster is hidden.
	Hidden func(cluster string) bool
}

// Near returns the known cluster whose name is most similar to name, or "" if none is close.
func (c Clusters) Near(name string) string { return spelling.Nearest(name, c.Known) }

// unknown returns a warning if a cluster has neither nodes nor a document. The argument `at` gives the warning's position, and the
// given consequence becomes part of the message.
func (c Clusters) unknown(name string, at record.Problem, consequence string) record.Problems {
	if _, described := c.Labels[name]; described || slices.Contains(c.Known, name) || c.Hidden != nil && c.Hidden(name) {
		return nil
	}
	at.Code = codeUnknownCluster
	at.Message = "no node of cluster " + yamltree.Quote(name) + " is known, so " + consequence
	at.Message += cmp.Or(spelling.Hint(name, c.Known), "; to see the known clusters: replictl cluster list")
	return record.Problems{at}
}

// UnknownCluster warns if the installation does not know the cluster of the schedule.
func (s *Schedule) UnknownCluster(clusters Clusters) record.Problems {
	at, consequence := s.at(record.Problem{Path: "cluster"}), "schedule "+s.Name+" starts nothing"
	if warnings := clusters.unmatched(s.Spec.Cluster, at, consequence); len(warnings) > 0 {
		return warnings
	}
	return clusters.unselected([]string{s.Spec.Cluster}, s.Spec.Selector, s.at(record.Problem{Path: "selector"}), consequence)
}

// UnknownClusters warns of each cluster in the freeze that the installation does not know.
func (f *Freeze) UnknownClusters(clusters Clusters) record.Problems {
	var warnings record.Problems
	for i, name := range f.Spec.Clusters {
		at, consequence := record.Problem{Path: fmt.Sprintf("spec.clusters[%d]", i)}, "freeze "+f.Name+" blocks nothing there"
		warnings = append(warnings, clusters.unmatched(name, at, consequence)...)
	}
	return append(warnings, clusters.unselected(f.Spec.Clusters, f.Spec.Selector, record.Problem{Path: "spec.selector"}, "freeze "+f.Name+" blocks nothing")...)
}

// unmatched returns a warning if a name or a pattern matches no known cluster. A pattern may be meant for future clusters, so it
// causes a warning only if a similar pattern would match.
func (c Clusters) unmatched(name string, at record.Problem, consequence string) record.Problems {
	if !record.IsPattern(name) {
		return c.unknown(name, at, consequence)
	}
	near := c.nearPattern(name)
	if near == "" {
		return nil
	}
	at.Code, at.Message = codeUnknownCluster, "no known cluster matches "+yamltree.Quote(name)+", so "+consequence+"; did you mean "+near+"?"
	return record.Problems{at}
}

// unselected warns if a selector selects none of the clusters that match the patterns.
func (c Clusters) unselected(patterns []string, selector record.Selector, at record.Problem, consequence string) record.Problems {
	selects := func(cluster string) bool {
		return record.MatchesCluster(patterns, cluster) && selector.Selects(c.Labels[cluster])
	}
	if len(selector) == 0 || slices.ContainsFunc(slices.AppendSeq(slices.Clip(c.Known), maps.Keys(c.Labels)), selects) {
		return nil
	}
	var terms []string
	for _, name := range slices.Sorted(maps.Keys(selector)) {
		terms = append(terms, name+"="+selector[name])
	}
	at.Code = codeUnknownCluster
	at.Message = "selector " + strings.Join(terms, ",") + " selects no known cluster, so " + consequence + "; to see the labels: replictl cluster list"
	return record.Problems{at}
}

// maxMisspelt limits the work of Misspelt(), which compares each document's name with all clusters.
const maxMisspelt = 100

// Misspelt finds likely typos in the names of Cluster documents, and returns warnings keyed by document name. A name is suspect if its
// cluster has no nodes, and a cluster with a similar name has no document. Other unknown names may be meant for future clusters.
func (c Clusters) Misspelt(documents []*Cluster) map[string]record.Problems {
	hasNodes, warnings := map[string]bool{}, map[string]record.Problems{}
	var undescribed []string
	for _, cluster := range c.Known {
		hasNodes[cluster] = true
		if _, described := c.Labels[cluster]; !described {
			undescribed = append(undescribed, cluster)
		}
	}
	compared := 0
	for _, document := range documents {
		if hasNodes[document.Name] || compared == maxMisspelt || c.Hidden != nil && c.Hidden(document.Name) {
			continue
		}
		compared++
		if near := spelling.Nearest(document.Name, undescribed); near != "" {
			warnings[document.Name] = record.Problems{{Path: "metadata.name", Code: codeUnknownCluster,
				Message: "no node of cluster " + yamltree.Quote(document.Name) + " is known, so its document applies to nothing yet; did you mean " + near + "?"}}
		}
	}
	return warnings
}

// nearPattern corrects a pattern such as ordrs-* that matches no known cluster. It returns "" if it finds no correction.
func (c Clusters) nearPattern(pattern string) string {
	prefix := strings.TrimSuffix(pattern, "*")
	if strings.ContainsAny(prefix, "*?") || c.Hidden != nil && c.Hidden(prefix) {
		return ""
	}
	var prefixes []string
	for _, cluster := range slices.Concat(c.Known, slices.Sorted(maps.Keys(c.Labels))) {
		if strings.HasPrefix(cluster, prefix) {
			return ""
		}
		for _, length := range []int{len(prefix), len(prefix) + 1, len(prefix) - 1} {
			prefixes = append(prefixes, cluster[:min(length, len(cluster))])
		}
	}
	if near := spelling.Nearest(prefix, prefixes); near != "" {
		return near + "*"
	}
	return ""
}
