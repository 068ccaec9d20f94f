package condition

import (
	"cmp"
	"slices"

	"github.com/replicante-io/playbooks/record"
)

// kind is a row of the table of findings.
type kind struct {
	code     record.FindingCode
	severity record.Severity
	rank     record.Rank
	// explains says which findings this one explains, and how. The repair of this finding must end them.
	explains explains
}

type explains map[record.FindingCode]link

// link is a way in which one finding explains another. See explain.go for the rules.
type link int

const (
	// accompanies: the two findings describe one fact about one node.
	accompanies link = 1 << iota
	// sameCause: the other finding has the same reason on the same node, or in the same shard if one of them concerns the shard.
	sameCause
	// byKey: keyExplains has the keys of the two reasons, and the findings are in the same shard.
	byKey
	// byMember: the reason of the other finding follows from the state of this finding's node.
	byMember
)

const (
	anError, aWarning, aNote = record.SeverityError, record.SeverityWarning, record.SeverityNote
	writes, redundancy       = record.RankWrites, record.RankRedundancy
	restart, visibility      = record.RankRestart, record.RankVisibility
)

// kinds lists the findings of a cluster. Within a rank, the worse comes first.
var kinds = []kind{
	{record.FindingShardSplit, anError, writes, explains{
		record.FindingNodeUnhealthy: byKey, record.FindingRestartWaits: byKey, record.FindingNodeForeign: accompanies, record.FindingMemberWithoutAgent: accompanies,
		record.FindingRestartRisky: accompanies}},
	{record.FindingWritesDown, anError, writes, explains{
		record.FindingNodeUnhealthy: sameCause | byKey, record.FindingNoFailover: sameCause, record.FindingRestartWaits: sameCause | byKey}},

	{record.FindingServerDown, anError, redundancy, explains{
		record.FindingWritesDown: accompanies | byMember, record.FindingNodeUnhealthy: accompanies | byMember, record.FindingNoFailover: byMember,
		record.FindingRestartWaits: byMember, record.FindingRestartRisky: byMember, record.FindingNodeUnreachable: accompanies}},
	{record.FindingLeftPaused, anError, redundancy, nil},
	{record.FindingNoFailover, aWarning, redundancy, explains{record.FindingRestartWaits: sameCause}},
	{record.FindingReplicaTooOld, anError, redundancy, explains{
		record.FindingNodeUnhealthy: sameCause, record.FindingMixedSeries: accompanies}},
	{record.FindingHoldOverdue, anError, redundancy, nil},
	{record.FindingDatastoreCertEnded, anError, redundancy, explains{record.FindingNodeUnhealthy: accompanies}},
	// The rank of node_unhealthy is visibility if its reason is of the kind "not checked", unless the server hangs.
	{record.FindingNodeUnhealthy, aWarning, redundancy, explains{
		record.FindingWritesDown: accompanies | byMember, record.FindingNodeUnhealthy: byMember, record.FindingNoFailover: byKey | byMember,
		record.FindingRestartWaits: sameCause | byKey | byMember, record.FindingRestartRisky: sameCause | byMember, record.FindingRestartRefused: sameCause}},

	{record.FindingBadStart, anError, restart, nil},
	{record.FindingAgentTooOld, anError, restart, nil},
	{record.FindingDatastoreCertEnds, aWarning, restart, nil},
	{record.FindingRestartRefused, aWarning, restart, nil},
	{record.FindingHoldRefused, aWarning, restart, nil},
	{record.FindingRestartWaits, aWarning, restart, nil},
	{record.FindingRestartRisky, aWarning, restart, nil},
	{record.FindingBadBoot, aWarning, restart, nil},
	{record.FindingNodeWarns, aWarning, restart, nil},
	{record.FindingUnfinishedPackages, aWarning, restart, nil},
	{record.FindingMixedSeries, aWarning, restart, nil},
	{record.FindingNotFinalized, aNote, restart, nil},
	{record.FindingRestartChanges, aNote, restart, nil},
	{record.FindingRestartCaveat, aNote, restart, nil},

	{record.FindingNodeCertEnded, anError, visibility, nil},
	{record.FindingNodeUnreachable, anError, visibility, nil},
	{record.FindingNodeCertEnds, aWarning, visibility, nil},
	{record.FindingNodeForeign, aWarning, visibility, nil},
	{record.FindingMemberWithoutAgent, aWarning, visibility, nil},
	{record.FindingNodeWithoutHealth, aWarning, visibility, nil},
	{record.FindingAgentVersion, aWarning, visibility, nil},
	{record.FindingNodeDisabled, aWarning, visibility, nil},
	{record.FindingNodeTwice, aWarning, visibility, nil},
	{record.FindingSeveralDatastores, aNote, visibility, nil},
}

// leaderless are the keys of a shard without a working primary. An outage with one of them explains the others.
var leaderless = []record.ReasonKey{record.ReasonNoQuorum, record.ReasonNoLeader, record.ReasonRoleMoving, record.ReasonPrimaryLost,
	record.ReasonUnassigned}

// shardWide are further keys that describe the whole shard, whichever node reports them.
var shardWide = []record.ReasonKey{record.ReasonAlarm, record.ReasonDiskFull, record.ReasonTooFewReplicas, record.ReasonWritesPaused,
	record.ReasonManagerLost, record.ReasonOtherWork, record.ReasonSettingInTheWay}

// ofSplit are the keys that a split explains.
var ofSplit = []record.ReasonKey{record.ReasonRoleConflict, record.ReasonSecondPrimary, record.ReasonNotMember}

// keyExplains reports whether a finding with one key explains a reason with another.
func keyExplains(cause *problem, effect record.ReasonKey) bool {
	switch key := cause.key(); {
	case cause.code == record.FindingShardSplit:
		return slices.Contains(ofSplit, effect)
	case cause.code == record.FindingWritesDown:
		away := key == record.ReasonServerDown || key == record.ReasonNoAnswer || key == record.ReasonStarting || key == record.ReasonStopping
		return (away || slices.Contains(leaderless, key)) && slices.Contains(leaderless, effect)
	default:
		return key == record.ReasonSentinelDown && effect == record.ReasonSentinelQuorum
	}
}

// preventsFailover are the keys that make the finding no_failover.
var preventsFailover = []record.ReasonKey{record.ReasonNoCandidate, record.ReasonFailoverPaused, record.ReasonSentinelQuorum}

var rows = func() map[record.FindingCode]int {
	rows := map[record.FindingCode]int{}
	for i, k := range kinds {
		rows[k.code] = i
	}
	return rows
}()

// kindOf returns the zero value for a code that is not in the table.
func kindOf(code record.FindingCode) kind {
	if row, listed := rows[code]; listed {
		return kinds[row]
	}
	return kind{}
}

// Severity returns the severity of a cluster's finding, or "" for any other code.
func Severity(code record.FindingCode) record.Severity { return kindOf(code).severity }

// RankOf returns the rank of a finding that explains nothing.
func RankOf(code record.FindingCode) record.Rank { return kindOf(code).rank }

// ConcernsShard reports whether a finding is a problem of its shard, whichever nodes have reported it.
func ConcernsShard(code record.FindingCode) bool {
	return code == record.FindingShardSplit || code == record.FindingWritesDown || code == record.FindingNoFailover
}

// Compare sorts the more harmful finding first, and notes last.
func Compare(a, b *record.ClusterFinding) int {
	place := func(f *record.ClusterFinding) int {
		place := slices.Index(record.Ranks, cmp.Or(f.Rank, kindOf(f.Code).rank, visibility))
		if f.Severity == aNote {
			place += len(record.Ranks)
		}
		return place
	}
	return cmp.Or(place(a)-place(b), rows[a.Code]-rows[b.Code])
}
