package playbook

import (
	"fmt"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/internal/spelling"
	"github.com/replicante-io/playbooks/internal/yamltree"
	"github.com/replicante-io/playbooks/record"
)

// Clusters are those that somebody who applies a document may know of.
type Clusters struct {
	Known []string
	// Hidden reports whether it must not be told if a cluster is known; nil: of none.
	Hidden func(cluster string) bool
}

// Near is the known cluster that was probably meant by a name; "" where there is none.
func (c Clusters) Near(name string) string { return spelling.Nearest(name, c.Known) }

// unknown are the warning that no node of a cluster is known which a document names at a place, and what follows; none where there is one.
func (c Clusters) unknown(name string, at record.Problem, follows string) record.Problems {
	if slices.Contains(c.Known, name) || c.Hidden != nil && c.Hidden(name) {
		return nil
	}
	at.Code = codeUnknownCluster
	at.Message = "no node of cluster " + yamltree.Quote(name) + " is known, so " + follows
	if near := c.Near(name); near != "" {
		at.Message += "; did you mean " + near + "?"
	} else {
		at.Message += "; to see the known clusters: replictl cluster list"
	}
	return record.Problems{at}
}

// UnknownCluster is the warning that an installation does not know the cluster of the schedule; nothing where it does.
func (s *Schedule) UnknownCluster(clusters Clusters) record.Problems {
	if record.IsPattern(s.Spec.Cluster) { // it may be for clusters that are still to come
		return nil
	}
	return clusters.unknown(s.Spec.Cluster, s.at(record.Problem{Path: "cluster"}), "schedule "+s.Name+" starts nothing")
}

// UnknownClusters are the warnings that an installation does not know clusters which the freeze names.
func (f *Freeze) UnknownClusters(clusters Clusters) record.Problems {
	var warnings record.Problems
	for i, name := range f.Spec.Clusters {
		at, follows := record.Problem{Path: fmt.Sprintf("spec.clusters[%d]", i)}, "freeze "+f.Name+" holds nothing there"
		if !record.IsPattern(name) {
			warnings = append(warnings, clusters.unknown(name, at, follows)...)
		} else if near := clusters.nearPattern(name); near != "" { // any other may be for clusters that are still to come
			at.Code, at.Message = codeUnknownCluster, "no known cluster matches "+yamltree.Quote(name)+", so "+follows+"; did you mean "+near+"?"
			warnings = append(warnings, at)
		}
	}
	return warnings
}

// nearPattern returns what was probably meant by a pattern such as ordrs-* that matches no known cluster, or "".
func (c Clusters) nearPattern(pattern string) string {
	prefix := strings.TrimSuffix(pattern, "*")
	if strings.ContainsAny(prefix, "*?") || c.Hidden != nil && c.Hidden(prefix) {
		return ""
	}
	var prefixes []string
	for _, cluster := range c.Known {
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

// Misfits are what is wrong with a stored schedule where it starts the playbook.
func (s *Spec) Misfits(schedule *record.ScheduleSpec) record.Problems {
	_, problems := s.BindParams(schedule.Params)
	if schedule.Where != "" {
		_, wrong := s.Where(schedule.Where)
		problems = append(problems, wrong...)
	}
	return problems
}

// BrokenSchedules are the warnings that stored schedules, which start the latest revision, do not fit this one of the playbook: one for all that
// have the same problem. Before is the latest revision that is stored, and its number; nil where there is none that differs.
func (p *Playbook) BrokenSchedules(schedules []record.Schedule, before func() (*Spec, int64)) record.Problems {
	type cause struct {
		problem string
		fitted  bool // the revision before
	}
	broken := map[cause][]string{}
	var fitted *Spec
	var revision int64
	for i := range schedules {
		spec := &schedules[i].Spec
		problems := p.Spec.Misfits(spec)
		if len(problems) == 0 {
			continue
		}
		if len(broken) == 0 {
			fitted, revision = before()
		}
		texts := make([]string, len(problems))
		for i := range problems {
			texts[i] = problems[i].Message
		}
		why := cause{strings.Join(texts, "; "), fitted != nil && len(fitted.Misfits(spec)) == 0}
		broken[why] = append(broken[why], schedules[i].Name)
	}
	var warnings record.Problems
	for why, names := range broken {
		subject, cure, them := "schedule "+names[0]+" starts", "; correct the schedule and apply it", "it"
		if len(names) > 1 {
			subject, cure, them = fmt.Sprintf("%d schedules (%s) start", len(names), strings.Join(names, ", ")), "; correct the schedules and apply them", "them"
		}
		if why.fitted {
			cure += fmt.Sprintf(", or write revision: %d into %s to go on with the revision before", revision, them)
		}
		warnings = append(warnings, record.Problem{Code: codeBrokenSchedules, Message: subject + " nothing with this revision of playbook " + p.Name + ": " + why.problem + cure})
	}
	slices.SortFunc(warnings, func(a, b record.Problem) int { return strings.Compare(a.Message, b.Message) })
	return warnings
}
