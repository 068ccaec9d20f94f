package render

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/cmd/replictl/internal/layout"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
)

// Nodes lists the nodes of one cluster, or of all.
func Nodes(items []record.Node, allClusters bool) layout.Listing {
	as := layout.Table{Columns: "NODE\tSTATUS\tROLE\tPRESENT\tVERSION\tOBSERVED\tAGENT\tREASON\tCLUSTER\tAGENT VERSION\tMACHINE\tFINDINGS", Text: "REASON",
		MaxText: 90, Spare: []string{"OBSERVED", "AGENT", "VERSION"}, Wide: []string{"AGENT VERSION", "MACHINE"}}
	if !allClusters {
		as.Wide = append(as.Wide, "CLUSTER")
	}
	return layout.List(as, items, func(n *record.Node) []string {
		return []string{n.NodeID, string(n.Status), layout.Dash(n.Role), presence(*n), layout.Dash(n.StoreVersion), layout.When(n.ObservedTS), agentPlace(n.AgentURL),
			layout.Dash(layout.OneLine(holderAndReason(n))), n.ClusterID, layout.Dash(n.AgentVersion), layout.Dash(n.Machine),
			layout.Dash(worstProblem(n.Findings))}
	})
}

// holderAndReason returns the REASON column of "node list": the node's holder, if any, and its status reason.
func holderAndReason(n *record.Node) string {
	if n.Hold == nil {
		return n.StatusReason
	}
	verb := "held"
	if n.Hold.Is(record.HoldReleased) {
		verb = "released"
	}
	if n.Hold.Overdue != "" {
		verb = "OVERDUE, " + verb
	}
	return strings.TrimSuffix(verb+" by "+n.Hold.Holder+"; "+n.StatusReason, "; ")
}

// mechanismRows are the labels of the rows that only a wide "node get" shows.
var mechanismRows = []string{"Observed:", "Driver:", "Booted:", "Copies:", "Connected to:", "Machine:", "Actions:", "Effect:"}

// Node shows the state of a node with its cause and the next step, and below them the node's facts.
func Node(n record.Node, wide bool) string {
	rows := slices.DeleteFunc(nodeRows(n), func(row []string) bool { return !wide && slices.Contains(mechanismRows, row[0]) })
	return layout.Lines(nodeState(&n, wide)...) + "\n" + layout.Rows(rows)
}

// nodeState gives the status of a node, its findings and its hold.
func nodeState(n *record.Node, wide bool) []string {
	state := &record.Explanation{Headline: n.NodeID + " of " + n.ClusterID + ": " + string(n.Status) + cmp.Or(optional(", ", n.Role), optional(", was ", n.LastRole))}
	details := findingLines(n.Findings, time.Now(), wide)
	shown := n.Findings
	if !wide {
		shown = record.Fold(shown)
	}
	tells := func(codes ...record.FindingCode) bool {
		return slices.ContainsFunc(shown, func(f record.ClusterFinding) bool { return slices.Contains(codes, f.Code) && f.CauseOn(n.NodeID) != "" })
	}
	if why := text.NodeStatus(n); why != nil &&
		!tells(record.FindingServerDown, record.FindingNodeUnhealthy, record.FindingNodeUnreachable, record.FindingNodeWarns, record.FindingNodeDisabled) {
		state.Cause, state.Advice = append([]string{why.Headline}, why.Cause...), why.Advice
	}
	// A prediction is fresh, whereas a finding follows an edit only after some seconds.
	for _, harm := range cmp.Or(n.Restart, &record.StartReport{}).Harms {
		if !slices.ContainsFunc(shown, func(f record.ClusterFinding) bool {
			return f.Data["harm"] != nil && f.CauseID() == harm.CauseID()
		}) {
			details = append(details, Message("warning: ", text.Harm(harm))...)
		}
	}
	if n.Hold != nil {
		details = append(details, Message("hold: ", text.ForOpenHold(n.Hold).Explanation)...)
	}
	return append(Message("", state), details...)
}

func nodeRows(n record.Node) [][]string {
	attributes := "-"
	if len(n.Attributes) > 0 {
		attributes = layout.JSON(n.Attributes)
	}
	lines := [][]string{{"Node:", n.NodeID}, {"Cluster:", n.ClusterID}, {"Status:", string(n.Status)},
		{"Role:", layout.Dash(n.Role)}, {"Present:", presence(n)}, {"Agent:", agentLine(n)},
		{"Store:", layout.Dash(strings.TrimSpace(n.StoreID + " " + n.StoreVersion))}, {"Attributes:", attributes}, {"Observed:", layout.When(n.ObservedTS)}}
	if n.LastRole != "" {
		lines = append(lines, []string{"Last role:", n.LastRole})
	}
	if n.Hangs {
		lines = append(lines, []string{"Hangs:", "its last two probes have timed out, so it counts as down"})
	}
	if n.Objection() != "" {
		lines = append(lines, []string{"Unsafe to stop:", layout.OneLine(n.UnsafeToStop)})
	}
	lines = slices.Concat(lines, nodeWritesLines(&n), upkeepLines(&n))
	if n.Restart != nil {
		lines = append(lines, predictionRows(*n.Restart)...)
	}
	if n.MinHealthyCopies > 0 {
		lines = append(lines, []string{"Copies:", fmt.Sprintf("the cluster needs %d healthy", n.MinHealthyCopies)})
	}
	if n.RenamedTo != "" {
		lines = append(lines, []string{"Renamed:", fmt.Sprintf("its agent has come back as node %s; to drop the old name: replictl node forget %s --cluster %s",
			n.RenamedTo, n.NodeID, n.ClusterID)})
	} else if !n.Present && n.HoldsCopy() {
		lines = append(lines, []string{"Kept:", fmt.Sprintf("its copies count as missing until it is back; if it is gone for good: replictl node forget %s --cluster %s",
			n.NodeID, n.ClusterID)})
	}
	if n.Replica != "" {
		lines = append(lines, []string{"Connected to:", "replicore process " + n.Replica})
	}
	if n.NoLease && n.Present {
		lines = append(lines, []string{"Key:", "has no lease in etcd: the node stays present when its agent ends, until somebody deletes the key"})
	}
	if n.Machine+n.MachineID != "" {
		lines = append(lines, []string{"Machine:", strings.TrimSpace(n.Machine + " " + n.MachineID)})
	}
	for _, other := range n.Refused {
		lines = append(lines, []string{"Refused:", fmt.Sprintf("another agent wants to be this node: %s on machine %s; stop it, or give it another node id",
			cmp.Or(record.AgentAddress(other.AgentURL), "it runs"), layout.Dash(strings.TrimSpace(other.Machine+" "+other.MachineID)))})
	}
	if n.NoProbe {
		lines = append(lines, []string{"Probe:", "none: nothing says whether the datastore is healthy"})
	}
	if n.Kinds != nil {
		lines = append(lines, []string{"Actions:", strings.Join(n.Kinds, " ")})
	}
	for _, kind := range slices.Sorted(maps.Keys(n.Effects)) {
		if effect := n.Effects[kind]; effect != record.EffectNone {
			lines = append(lines, []string{"Effect:", string(effect) + " by " + kind})
		}
	}
	for _, shard := range n.Shards {
		lag := ""
		if shard.Lag != nil {
			lag = fmt.Sprintf("%v %s behind", shard.Lag.Value, shard.Lag.Unit)
		}
		lines = append(lines, []string{"Shard:", strings.TrimSpace(shard.ID + " " + shard.Role + " " + lag)})
	}
	return lines
}

// predictionRows says what a restart would do. It leaves the cause and the repair of each harm to nodeState.
func predictionRows(r record.StartReport) [][]string {
	r.Harms = slices.Clone(r.Harms)
	for i, harm := range r.Harms {
		r.Harms[i] = record.Harm{Kind: harm.Kind, Setting: harm.Setting}
	}
	return text.Prediction(&r)
}

// agentPlace returns an agent's URL, or "dials out" if the agent opens no port.
func agentPlace(url string) string {
	if url != "" && record.AgentAddress(url) == "" {
		return "dials out"
	}
	return layout.Dash(url)
}

// agentLine returns an agent's address and version.
func agentLine(n record.Node) string {
	if record.AgentAddress(n.AgentURL) == "" && n.AgentVersion != "" {
		return agentPlace(n.AgentURL) + ", version " + n.AgentVersion
	}
	return agentPlace(n.AgentURL) + " " + n.AgentVersion
}

func presence(n record.Node) string {
	switch {
	case n.Present:
		return "yes"
	case n.Disabled:
		return "disabled since " + layout.When(n.GoneTS)
	}
	return "gone since " + layout.When(n.GoneTS)
}

const agentSilent = "unknown: the agent does not answer"

// lastReported describes a danger from the last report of a silent agent, with its age. If there was none, the state is unknown.
func lastReported(n *record.Node, danger string) string {
	switch {
	case danger == "":
		return agentSilent
	case n.GoneTS == nil:
		return danger + " (last report)"
	}
	return danger + " (last reported " + text.Age(*n.GoneTS, time.Now()) + " ago)"
}

// upkeepLines returns the rows for a node's driver, start times, pending restarts and caveats.
func upkeepLines(n *record.Node) (lines [][]string) {
	u := n.Upkeep
	if u == nil {
		return nil
	}
	restart, reboot := u.NeedsRestart, u.NeedsReboot
	if n.Status == record.StatusUnreachable {
		restart, reboot = lastReported(n, restart), lastReported(n, reboot)
	} else if restart == "" {
		restart = optional("unknown: ", u.RestartUnknown)
	}
	for _, line := range [][]string{{"Driver:", u.Driver}, {"Started:", layout.When(u.StoreStartTS)}, {"Booted:", layout.When(u.BootTS)},
		{"Needs restart:", layout.OneLine(restart)}, {"Needs reboot:", layout.OneLine(reboot)},
		{"Packages:", layout.OneLine(u.UnfinishedPackages)}} {
		if line[1] != "" && line[1] != "-" {
			lines = append(lines, line)
		}
	}
	var beside []string
	for _, other := range u.Neighbours {
		beside = append(beside, other.Key().Path())
	}
	if u.ControlPlane {
		beside = append(beside, "the "+record.ControlPlane)
	}
	if beside != nil {
		lines = append(lines, []string{"Beside:", text.List(beside) + ", on machine " + n.HostName()})
	}
	for _, change := range u.Unpredicted {
		lines = append(lines, []string{"Unpredicted:", layout.OneLine(text.Unpredicted(change))})
	}
	for _, caveat := range u.Caveats {
		lines = append(lines, []string{"Caveat:", layout.OneLine(caveat.Code + ": " + caveat.Message)})
	}
	return lines
}
