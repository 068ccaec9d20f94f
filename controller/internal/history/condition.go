package history

import (
	"slices"
	"time"

	"github.com/replicante-io/playbooks/internal/condition"
	"github.com/replicante-io/playbooks/internal/outage"
	"github.com/replicante-io/playbooks/record"
)

// withOwnKind has the findings that always get another kind of entry than HistoryFinding. A server that is down is not among them: it
// has no HistoryDown if its agent has died with it, or if a run or a hold has left it down.
var withOwnKind = []record.FindingCode{record.FindingWritesDown, record.FindingNodeUnreachable, record.FindingNodeUnhealthy}

// RecentFailover returns a cluster's latest failover of the last 24 hours, or nil. The argument known is the previous result, which may
// come from an earlier leader.
func (r *Recorder) RecentFailover(cluster string, known *record.Failover) *record.Failover {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, recent := range r.entries.recent[topic{cluster: cluster, kind: record.HistoryPrimary}] {
		if e := recent.stored(); e.IsFailover() {
			known = &record.Failover{TS: e.TS, From: e.From, To: e.Nodes[0]}
		}
	}
	if known == nil || r.Clock.Now().Sub(known.TS) > 24*time.Hour {
		return nil
	}
	return known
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
		for _, node := range f.Nodes { // the second primary came from a split brain, so its entry must not show a failover
			for _, e := range r.entries.rivalries(record.NodeKey{Cluster: now.Cluster, Node: node}) {
				e.From = ""
			}
		}
	}
}

func (r *Recorder) addFinding(cluster string, c change, f *record.ClusterFinding) {
	if slices.Contains(withOwnKind, f.Code) || f.Code.AboutSetup() {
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
	c := newChange(record.HistoryWritesUp, "", string(o.Writes), o.Cause)
	c.node, c.at, c.alone, c.PauseMS = record.NodeKey{Cluster: cluster, Node: o.Node}, o.At, hadAlarm, o.At.Sub(*o.Since).Milliseconds()
	c.Late = o.Late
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
