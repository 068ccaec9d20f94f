package history

import (
	"slices"

	"github.com/replicante-io/playbooks/internal/condition"
	"github.com/replicante-io/playbooks/internal/outage"
	"github.com/replicante-io/playbooks/record"
)

// unlisted has the findings that get no entry of the kind HistoryFinding. Those in the first line have other kinds. Those in the second
// only accompany the installation or the upgrade of agents.
var unlisted = []record.FindingCode{
	record.FindingWritesDown, record.FindingNodeUnreachable, record.FindingNodeUnhealthy, record.FindingNodeDisabled,
	record.FindingAgentVersion, record.FindingNodeWithoutHealth, record.FindingMemberWithoutAgent,
}

// ObserveCondition records the warnings and errors that have left and entered a cluster's condition.
func (r *Recorder) ObserveCondition(before, now *record.Condition) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, f := range condition.Added(now, before) {
		r.addFinding(now.Cluster, newChange(record.HistoryFindingEnded, "", string(f.Code), ""), &f)
	}
	for _, f := range condition.Added(before, now) {
		cause, _ := f.Data["cause"].(string)
		r.addFinding(now.Cluster, newChange(record.HistoryFinding, "", string(f.Code), cause), &f)
		if f.Code != record.FindingShardSplit {
			continue
		}
		for _, node := range f.Nodes { // whatever happens to these nodes now, it was no failover
			for _, e := range r.entries.rivalries(record.NodeKey{Cluster: now.Cluster, Node: node}) {
				e.From = ""
			}
		}
	}
}

func (r *Recorder) addFinding(cluster string, c change, f *record.ClusterFinding) {
	if slices.Contains(unlisted, f.Code) {
		return
	}
	c.node.Cluster, c.at, c.Shard = cluster, r.Clock.Now(), record.CleanText(f.Shard, maxDetail)
	if len(f.Nodes) == 0 {
		r.addBounded(c)
	}
	for _, c.node.Node = range f.Nodes {
		r.addBounded(c)
	}
}

// OutageBegan records the beginning of an outage. An outage with an alarm always gets entries of its own, so that the newest entry about a
// shard is true.
func (r *Recorder) OutageBegan(cluster string, o *record.ShardWrites) {
	c := newChange(record.HistoryWritesDown, "", string(record.WritesDown), o.Cause)
	c.node, c.at, c.alone = record.NodeKey{Cluster: cluster, Node: o.Node}, *o.Since, o.Alarm
	r.addOutage(c, o.Shard)
}

// OutageEnded records the end of an outage.
func (r *Recorder) OutageEnded(cluster string, o *outage.Ended, hadAlarm bool) {
	c := newChange(record.HistoryWritesUp, "", string(o.Writes), "")
	c.node, c.at, c.alone, c.PauseMS = record.NodeKey{Cluster: cluster, Node: o.Node}, o.At, hadAlarm, o.At.Sub(*o.Since).Milliseconds()
	r.addOutage(c, o.Shard)
}

func (r *Recorder) addOutage(c change, shard string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	c.Shard = record.CleanText(shard, maxDetail)
	r.addBounded(c)
}

// addBounded adds a change that belongs to no run. The caller holds mu.
func (r *Recorder) addBounded(c change) {
	if len(r.entries.unsaved) < maxUnsaved {
		r.entries.add(c)
	} else {
		r.entries.addGap(c.at, c.at)
	}
}
