package render

import (
	"fmt"
	"strings"

	"github.com/replicante-io/playbooks/cmd/replictl/internal/layout"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/text"
)

// Behind lists nodes that need an upgrade, a restart or a reboot, or that have replication lag.
func Behind(items []record.BehindNode) layout.Listing {
	as := layout.Table{Columns: "NODE\tCLUSTER\tVERSION\tOBSERVED\tBEHIND", Text: "BEHIND", Spare: []string{"OBSERVED"}}
	return layout.List(as, items, func(n *record.BehindNode) []string {
		needs := optional("; older than ", n.Newest) + optional("; needs a restart: ", n.NeedsRestart) + optional("; needs a reboot: ", n.NeedsReboot)
		if n.Lag != nil {
			needs += fmt.Sprintf("; lags by %.0f %s", n.Lag.Value, n.Lag.Unit)
		}
		needs += optional("; its agent does not allow ", strings.Join(n.NotAllowed, " or "))
		return []string{n.NodeID, n.ClusterID, layout.Dash(strings.TrimSpace(n.Datastore + " " + n.Version)), layout.When(n.ObservedTS),
			layout.OneLine(strings.TrimPrefix(needs, "; "))}
	})
}

// Remedies returns a suggested command for each remedy, with notes about the clusters that the command does not cover.
func Remedies(remedies []record.Remedy) (lines []string) {
	for _, r := range remedies {
		to := optional(" to ", strings.TrimSpace(r.Datastore+" "+r.Version))
		if r.Start != nil {
			command := "run start " + r.Start.Playbook + " -c " + layout.ShellWord(r.Start.Cluster) + optional(" -p version=", r.Version) +
				" --where " + layout.ShellWord(r.Start.Where)
			for _, cluster := range r.Start.Nodes {
				command += " --node " + layout.ShellWord(cluster)
			}
			lines = append(lines, Suggest(r.Action+" "+text.Plural(r.Nodes, "node")+to, command).String())
		}
		if r.NotAllowed > 0 {
			lines = append(lines, fmt.Sprintf("no %s%s in %s, where an agent does not allow it", r.Action, to, text.Plural(r.NotAllowed, "cluster")))
		}
		if r.Later > 0 {
			lines = append(lines, fmt.Sprintf("that leaves %s for a second campaign", text.Plural(r.Later, "cluster")))
		}
	}
	return lines
}
