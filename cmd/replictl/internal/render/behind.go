package render

import (
	"fmt"
	"strings"

	"github.com/replicante-io/playbooks/cmd/replictl/internal/layout"
	"github.com/replicante-io/playbooks/internal/escape"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
)

// Behind lists nodes that need an upgrade, a restart, a reboot or system updates, or that have replication lag.
func Behind(items []record.BehindNode, need record.Need) layout.Listing {
	as := layout.Table{Columns: "NODE\tCLUSTER\tVERSION\tOBSERVED\tBEHIND", Text: "BEHIND", Spare: []string{"OBSERVED"}}
	return layout.List(as, items, func(n *record.BehindNode) []string {
		needs := optional("; older than ", n.Newest) + optional("; needs a restart: ", n.NeedsRestart) + optional("; needs a reboot: ", n.NeedsReboot)
		if n.Lag != nil {
			needs += fmt.Sprintf("; lags by %.0f %s", n.Lag.Value, n.Lag.Unit)
		}
		if u := n.Updates; u != nil && u.Count != nil && *u.Count > 0 {
			needs += "; has " + text.Plural(*u.Count, "pending update") + ", by package lists of " + layout.When(u.ListsTS)
		} else if u != nil && need == record.NeedUnknownUpdates {
			needs += optional("; its pending updates are unknown: ", u.Unknown)
		}
		needs += optional("; its agent does not allow ", strings.Join(n.NotAllowed, " or "))
		return []string{n.NodeID, n.ClusterID, layout.Dash(strings.TrimSpace(n.Datastore + " " + n.Version)), layout.When(n.ObservedTS),
			layout.OneLine(strings.TrimPrefix(needs, "; "))}
	})
}

// BehindLimits says what a list of nodes with the given need may lack. An empty need stands for all.
func BehindLimits(b *record.Behind, need record.Need) (lines []string) {
	asks := func(about record.Need) bool { return need == "" || need == about }
	if at, known := b.OldestTS[record.NeedLag]; known && asks(record.NeedLag) {
		lines = append(lines, "the oldest lag is from "+layout.When(&at))
	}
	if at, known := b.OldestTS[record.NeedUpdates]; known && asks(record.NeedUpdates) {
		lines = append(lines, "the oldest package lists are from "+layout.When(&at))
	}
	if b.UpdatesUnknown > 0 && asks(record.NeedUpdates) {
		lines = append(lines, "the pending updates of "+text.Plural(b.UpdatesUnknown, "node")+" are unknown; --need unknown_updates says why")
	}
	return lines
}

// Remedies returns a suggested command for each remedy, with notes about the clusters that the command does not cover.
func Remedies(remedies []record.Remedy) (lines []string) {
	for _, r := range remedies {
		to := optional(" to ", strings.TrimSpace(r.Datastore+" "+r.Version))
		if r.Start != nil {
			command := "run start " + r.Start.Playbook + " -c " + escape.Shell(r.Start.Cluster)
			if r.Version != "" {
				command += " -p version=" + escape.Shell(r.Version)
			}
			command += " --where " + escape.Shell(r.Start.Where)
			for _, cluster := range r.Start.Nodes {
				command += " --node " + escape.Shell(cluster)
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
