package render

import (
	"fmt"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/cmd/replictl/internal/layout"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/text"
)

// Checkup shows what was checked, the findings about the control plane, and those of each cluster. A width of 0 means that lines may have any length.
func Checkup(c *record.Checkup, width int) string {
	var out strings.Builder
	paragraph := func(first, content string) {
		lines := []string{first + layout.OneLine(content)}
		if width > 0 {
			lines = layout.Wrap(lines[0], width, 0)
		}
		out.WriteString(strings.Join(lines, "\n") + "\n")
	}
	if rows := checked(c); rows != nil {
		for _, row := range rows {
			paragraph(fmt.Sprintf("%-11s", row[0]), row[1])
		}
		out.WriteString("\n")
	}
	problems := 0
	for _, f := range c.Findings {
		if len(c.Conditions) > 0 && len(f.Cases) > 0 && f.Cases[0].Cluster != "" { // it is shown with its cluster
			continue
		}
		problems += record.Findings{f}.Problems()
		paragraph(string(f.Severity)+": ", f.Message+" ("+string(f.Code)+")")
		for _, one := range f.Cases {
			if line := joinGiven(": ", joinGiven("/", one.Cluster, one.Name), one.Detail); line != "" {
				paragraph("  - ", line)
			}
		}
		if more := f.Count - len(f.Cases); more > 0 {
			paragraph("  - ", fmt.Sprintf("and %d more", more))
		}
		paragraph("  ", f.Advice)
		out.WriteString("\n")
	}
	out.WriteString(fleetConditions(c, width))
	for i := range c.Conditions {
		problems += len(c.Conditions[i].Problems())
	}
	if listed := len(c.Conditions); listed > 0 && c.Fleet != nil && listed+c.Fleet.WithoutFindings < c.Fleet.Clusters && len(c.Conditions[listed-1].Problems()) > 0 {
		out.WriteString("at least ")
	}
	if problems > 0 {
		return out.String() + text.Plural(problems, "problem") + " found\n"
	}
	return out.String() + "no problems found\n"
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
