package text

import (
	"cmp"

	"github.com/replicante-io/playbooks/record"
)

const (
	stopsWrites = "can stop the shard's writes until the node is back"
	losesRecent = "can lose writes that only this node has"
)

// unsafeStopCosts says what the stop of a node does although it objects, by the key of its objection. Each continues the word "which".
var unsafeStopCosts = map[record.ReasonKey]string{
	record.ReasonReplicationStopped: "can start the replication that somebody has stopped, so that the replica applies everything since then",
	record.ReasonReplayPaused:       "can end the pause, so that the standby replays everything since then, or keep it from starting",
	record.ReasonMayNotCatchUp:      "can leave the replica unable to follow its primary",
	record.ReasonFeedsMember:        "interrupts the member that copies from this node, so that its copy may have to start over",
	record.ReasonSyncing:            "can make the node start its copy of the data over",
	record.ReasonLastCopy:           "leaves no current copy to take over, and can make data unavailable",
	record.ReasonNoCandidate:        "leaves no member to take over as the primary",
	record.ReasonFailoverPaused:     "leaves the cluster without a failover if the node does not come back",
	record.ReasonNeededForWrites:    stopsWrites,
	record.ReasonQuorumAtRisk:       stopsWrites,
	record.ReasonNoQuorum:           stopsWrites,
	record.ReasonPrimaryLost:        losesRecent,
	record.ReasonNoLeader:           losesRecent,
	record.ReasonDiskError:          "can lose the writes that have not reached the disk",
}

// UnsafeStopCost says what it costs to override the rule unsafe_to_stop in a run. The clause continues the word "which".
func UnsafeStopCost(run *record.Run) string {
	var key record.ReasonKey
	if rule, why := run.HeldBy(); rule == record.RuleUnsafeToStop {
		key = why.Data.NodeReason("why").Key
	}
	return cmp.Or(unsafeStopCosts[key], "can lose writes, or stop them")
}
