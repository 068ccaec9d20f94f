package render

import (
	"fmt"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/cmd/replictl/internal/layout"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
)

// Checkup shows the verdict, the findings, and what was checked. Errors of the control plane come before the clusters, because the
// clusters' findings may be outdated then. A width of 0 means that lines may have any length.
func Checkup(c *record.Checkup, width int, wide bool) string {
	paragraph := func(first, content string) string {
		lines := []string{first + layout.OneLine(content)}
		if width > 0 {
			lines = layout.Wrap(lines[0], width, 0)
		}
		return strings.Join(lines, "\n") + "\n"
	}
	var before, after string
	problems := 0
	for _, f := range c.Findings {
		if len(c.Conditions) > 0 && len(f.Cases) > 0 && f.Cases[0].Cluster != "" { // it is shown with its cluster
			continue
		}
		problems += record.Findings{f}.Problems()
		shown := paragraph(string(f.Severity)+": ", f.Message+" ("+string(f.Code)+")")
		for _, one := range f.Cases {
			if line := joinGiven(": ", joinGiven("/", one.Cluster, one.Name), one.Detail); line != "" {
				shown += paragraph("  - ", line)
			}
		}
		if more := f.Count - len(f.Cases); more > 0 {
			shown += paragraph("  - ", fmt.Sprintf("and %d more", more))
		}
		shown += paragraph("  ", f.Advice) + "\n"
		if f.Severity == record.SeverityError {
			before += shown
		} else {
			after += shown
		}
	}
	for _, row := range checked(c) {
		after += paragraph(fmt.Sprintf("%-11s", row[0]), row[1])
	}
	return strings.TrimRight(paragraph("", verdict(c, problems))+"\n"+before+fleetConditions(c, width, wide)+after, "\n") + "\n"
}

// verdict counts the problems, given those of the control plane. It names what is no finding, and still no all-clear.
func verdict(c *record.Checkup, problems int) string {
	var unjudged, buts []string
	for _, one := range slices.Concat(c.Conditions, c.Incomplete) {
		problems += len(record.Fold(one.Problems()))
		if nodes := one.Unjudged(); len(nodes) > 0 {
			unjudged = append(unjudged, text.List(nodes)+" of "+one.Cluster)
		}
	}
	if problems > 0 {
		listed := len(c.Conditions)
		if listed > 0 && c.Fleet != nil && listed+c.Fleet.WithoutFindings < c.Fleet.Clusters && len(c.Conditions[listed-1].Problems()) > 0 {
			return "at least " + text.Plural(problems, "problem") + " found"
		}
		return text.Plural(problems, "problem") + " found"
	}
	if unjudged != nil {
		buts = append(buts, "not healthy, and not yet judged: "+text.List(unjudged))
	}
	if c.Redundancy.Lost() {
		buts = append(buts, "the control plane would not survive the loss of one machine")
	}
	if buts == nil {
		return "no problems found"
	}
	return "no problems found so far; " + strings.Join(buts, "; ")
}

// joinGiven joins the parts that are not empty.
func joinGiven(between string, parts ...string) string {
	return strings.Join(slices.DeleteFunc(parts, func(part string) bool { return part == "" }), between)
}

// checked returns a summary row for each component that the checkup covers.
func checked(c *record.Checkup) (rows [][2]string) {
	var replicas []string
	for _, r := range c.Replicas {
		replicas = append(replicas, strings.TrimSpace(r.Name+" "+r.Version))
		if r.Leading {
			replicas[len(replicas)-1] += " (leads)"
		}
	}
	if replicas != nil {
		rows = append(rows, [2]string{"Replicore:", text.List(replicas)})
	}
	if c.Store != nil && c.Store.Kind != "" {
		rows = append(rows, [2]string{"Store:", c.Store.Kind})
	}
	if c.Etcd != nil && c.Etcd.Embedded {
		rows = append(rows, [2]string{"etcd:", "embedded"})
	} else if c.Etcd != nil {
		rows = append(rows, [2]string{"etcd:", text.Plural(len(c.Etcd.Members), "member")})
	}
	if f := c.Fleet; f != nil {
		rows = append(rows, [2]string{"Fleet:", text.Plural(f.Nodes, "node") + " in " + text.Plural(f.Clusters, "cluster") + ", " + text.Plural(f.Schedules, "schedule")})
	}
	if c.Redundancy != nil {
		label := "Failover:"
		for _, line := range text.Redundancy(c.Redundancy) {
			rows, label = append(rows, [2]string{label, line}), ""
		}
	}
	return rows
}
