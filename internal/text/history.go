package text

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/record"
)

// historyHeadlines has the templates for each kind of entry. The first complete template is used.
var historyHeadlines = map[record.HistoryKind][]string{
	record.HistoryJoined:       {"{nodes} joined"},
	record.HistoryDisabled:     {"{nodes} {was} disabled"},
	record.HistoryEnabled:      {"{nodes} {was} enabled by {by}", "{nodes} {was} enabled"},
	record.HistoryDown:         {"{nodes} became {to}", "{nodes} stopped being healthy"},
	record.HistorySilent:       {"{nodes} stopped reporting"},
	record.HistoryUp:           {"{nodes} {was} healthy again"},
	record.HistoryPrimary:      {"{nodes} took over from {from} as primary", "{nodes} became primary"},
	record.HistoryRole:         {"{nodes} changed from {from} to {to}", "{nodes} changed roles"},
	record.HistoryWritesDown:   {"{writes} went down", "{nodes} reported that writes were down"},
	record.HistoryWritesUp:     {"{writes} {outcome}", "{nodes} no longer reported that writes were down"},
	record.HistoryFinding:      {"found: {finding}"},
	record.HistoryFindingEnded: {"no longer found: {finding}"},
	record.HistoryRestart:      {"{nodes} restarted"},
	record.HistoryReboot:       {"{nodes} rebooted"},
	record.HistoryVersion:      {"{nodes} changed from version {from} to {to}", "{nodes} changed to version {to}", "{nodes} changed versions"},
	record.HistoryInterrupted:  {"{nodes} {was} {each} out of service during a run or a hold", "{nodes} {was} out of service during a run or a hold"},
	record.HistoryBegun:        {"the history of nodes begins here"},
	record.HistoryGap:          {"gap: the control plane was not watching for up to {length}"},
}

// ForHistory returns a stored entry of a cluster's history with its explanation.
func ForHistory(e record.HistoryEntry) record.HistoryEntry {
	v := historyValues(&e)
	d := v.headline(historyHeadlines[e.Kind]...)
	d.Headline = cmp.Or(d.Headline, string(e.Kind)) // a later version has stored it
	switch e.Kind {
	case record.HistoryPrimary:
		d.Headline = when(e.IsFailover(), "failover: ") + d.Headline
		d = d.cause("The shard is {shard}.", when(e.Unplanned, "No run or hold caused this."))
	case record.HistoryRestart, record.HistoryReboot, record.HistoryVersion:
		d = d.cause(when(e.Unplanned, "No run or hold caused this."))
	case record.HistoryDown:
		d = d.cause(when(e.From == record.RolePrimary && e.NodeCount == 1, "It was a primary."), "The agent reported: {reason}.")
	case record.HistorySilent:
		d = d.cause("Reason: {reason}.", "Nothing is known about such a node until it reports again.")
	case record.HistoryGap:
		d = d.cause("The gap ended at {last}. A change that was undone before then is missing.")
	default:
		d = d.cause("Reason: {reason}.")
	}
	e.Explanation = d.cause(when(e.Repeats(), "This happened {times} times, until {last}."),
		when(e.Late, "This may have happened earlier, while the control plane could not see the node.")).done()
	return e
}

func historyValues(e *record.HistoryEntry) values {
	v := values{"nodes": "node " + List(e.Nodes), "was": "was", "from": e.From, "to": e.To, "shard": e.Shard, "reason": e.Reason, "by": e.By,
		"times": int64(e.Times), "last": Time(e.LastTS), "length": lengthOf(e.TS, e.LastTS)}
	if e.NodeCount > 1 {
		v["nodes"], v["was"], v["each"] = "nodes "+listOf(sortedNodesOf(e), e.NodeCount), "were", "each"
	}
	if e.To != "" {
		addConditionValues(v, e)
	}
	return v
}

func sortedNodesOf(e *record.HistoryEntry) []string {
	return slices.SortedFunc(slices.Values(e.Nodes), record.CompareIDs)
}

// addConditionValues adds the values for an entry about an outage or a finding.
func addConditionValues(v values, e *record.HistoryEntry) {
	switch e.Kind {
	case record.HistoryFinding, record.HistoryFindingEnded:
		f := record.ClusterFinding{Code: record.FindingCode(e.To), Shard: e.Shard, Nodes: sortedNodesOf(e), MoreNodes: e.NodeCount - len(e.Nodes)}
		v["finding"] = explainFinding(e.Cluster, &f, findingValues(&f, e.TS)).Headline
	case record.HistoryWritesDown, record.HistoryWritesUp:
		pause := when(e.Times > 1, "up to ") + pauseText(e.PauseMS)
		v["writes"], v["outcome"] = "writes"+inShard(e.Shard), "were up again after "+pause
		if e.To == string(record.WritesUnknown) {
			v["outcome"] = "were down for " + pause + ", and then no node could tell"
		}
	}
}

// lengthOf returns the time between two moments, rounded up to seconds.
func lengthOf(from, to time.Time) string {
	return max(time.Second, (to.Sub(from) + time.Second - 1).Truncate(time.Second)).String()
}

// startOf returns when a run has left the queue. For a run that has not, it returns the time of the request.
func startOf(run *record.Run) time.Time { return *cmp.Or(run.StartTS, &run.CreatedTS) }

// RunInHistory returns the entry that stands for a run or a hold. An open run lasts until now.
func RunInHistory(run *record.Run, now time.Time) record.HistoryEntry {
	e := record.HistoryEntry{ID: run.ID, Cluster: run.Cluster, Kind: record.HistoryRun, TS: run.CreatedTS, LastTS: *cmp.Or(run.EndTS, &now), Times: 1,
		HistoryDetails: record.HistoryDetails{RunID: run.ID, Reason: run.Reason}, State: cmp.Or(string(run.DoingAt(now)), string(run.State))}
	v := values{"playbook": run.Playbook.Name, "by": run.RequestedBy, "reason": Shorten(run.Reason), "state": string(run.State)}
	if run.EndTS != nil {
		v["length"], v["end"] = lengthOf(startOf(run), e.LastTS), Time(e.LastTS)
	}
	if startOf(run).Sub(run.CreatedTS) >= time.Second {
		v["start"] = Time(startOf(run))
	}
	d := v.headline("run of {playbook} ended {state} after {length}", "run of {playbook} is {state}").
		causeLines(strings.Join(v.sentences("Requested by {by}.", `The reason is "{reason}".`, "It waited to start until {start}.", "It ended at {end}."), " "))
	if d.Cause[0] == "" {
		d.Cause = nil
	}
	if run.Hold != nil {
		e.Kind, e.Nodes, e.NodeCount, d = record.HistoryHold, []string{run.Hold.Node}, 1, explainHoldRun(run).withoutAdvice().command("")
	}
	if run.EndTS != nil && len(run.Writes.DownDuringRun()) > 0 {
		d.Headline += ", with writes still down"
	}
	if run.Error != nil {
		d = d.causeLines(sentence(explainError(run.Error).Headline))
	}
	if r := run.Rollback; r != nil && run.EndTS != nil {
		d = d.causeLines("A rollback ended " + string(r.State) + ", and restored " + Plural(r.RolledBack, "node") + ".")
	}
	e.Explanation = d.done()
	return e
}
