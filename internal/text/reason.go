package text

import (
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/record"
)

// reasonText has the templates for what is said of a reason's key. The summary and the headline replace those of some findings; see
// textOfKey. The advice applies if the agent gives none. Each may be empty: a key has its own advice, or none.
type reasonText struct{ summary, headline, advice string }

const checkLogin = "Run repliagent check on the node. It shows whether to repair the datastore or the agent's login."

var reasonTexts = map[record.ReasonKey]reasonText{
	record.ReasonQueryFailed:        {"", "", checkLogin},
	record.ReasonMissingRight:       {"", "", "Run repliagent check on the node. It prints the rights that the driver needs."},
	record.ReasonCertificateExpired: {"", "", renewDatastore},
	record.ReasonUnknownValue:       {"", "", "Upgrade the agent. If it is the newest already, report the value."},
	record.ReasonNoAnswer:           {"server does not answer", "{Servers} {Does} not answer", "Check whether the server hangs, or its machine is overloaded."},
	record.ReasonReplayPaused:       {"replay is paused", "replay is paused on {Nodes}", ""},
	record.ReasonReplicationStopped: {"replication is stopped", "replication is stopped on {Nodes}", ""},
	record.ReasonReplicationError:   {"replication has failed", "replication has failed on {Nodes}", ""},
	record.ReasonMissedWrites:       {"replica lacks writes", "writes are missing on {Nodes}", ""},
	record.ReasonNoSource:           {"replica has no source", "the source of replication is missing on {Nodes}", ""},
	record.ReasonNoSlot:             {"replica has no usable slot", "the replication slot of {Nodes} is missing or invalid", ""},
	record.ReasonInactiveSlot:       {"inactive slot holds WAL", "an inactive replication slot holds much WAL on {Nodes}", ""},
	record.ReasonSentinelDown:       {"Sentinel does not answer", "the {Sentinel} of {Nodes} {Does} not answer", "Read {Its} {Logs}, and start or restart {Them}."},
	record.ReasonSentinelQuorum:     {"", "", "Start the Sentinels that are down, or repair their network."},
	record.ReasonNoCandidate:        {"", "", "Repair a replica, or allow one to become the primary."},
	record.ReasonNoLeader:           {"", "", "Check whether the node can reach the other members."},
	record.ReasonAfterStartFailed:   {"after_start has failed", "the after_start action has failed on {Nodes}", "Repair what the action needs. The agent then repeats it."},
	record.ReasonOtherSeries:        {"restart changes the series", "a restart would move {Nodes} to another release series", ""},
	record.ReasonUnmetNeed:          {"might not start again", "{Nodes} might not come back well from a restart", ""},
	record.ReasonDataNotKept:        {"a new container would lack the data", "a new container would lack the data of {Nodes}", ""},
	record.ReasonOtherContainer:     {"a new container may not work as this one does", "a new container of {Nodes} may not work as the present one does", ""},
	record.ReasonDataGoneAtBoot:     {"data would be missing after a reboot", "after a reboot, the data of {Nodes} would be missing", ""},
}

// textOfKey returns the texts of a finding's key, if they are more precise than those of its code.
func textOfKey(f *record.ClusterFinding) reasonText {
	if key := record.ReasonKey(values(f.Data).text("key")); f.Code == record.FindingNodeUnhealthy || key.OfNextStart() || key == record.ReasonInactiveSlot {
		return reasonTexts[key]
	}
	return reasonText{}
}

// seeInspect follows the advice for a need, because the agent keeps the paths on its node.
const seeInspect = "For the details, run repliagent inspect on the node."

func ofNeed(harm, key string) bool {
	return harm == string(record.HarmUnmetNeed) || key == string(record.ReasonUnmetNeed) || record.ReasonKey(key).OfBoot()
}

// findingAdvice returns the advice that belongs to the cause of a finding, or "".
func findingAdvice(code record.FindingCode, v values) string {
	key := record.ReasonKey(v.text("key"))
	_, known := reasonTexts[key]
	switch {
	case code == record.FindingServerDown || v["status"] == string(record.StatusUnavailable):
		return serverDownAdvice(v)
	case !known && v["status"] == string(record.StatusUnknown) && key != record.ReasonProbe && key != record.ReasonUnsupported && key != record.ReasonBadReport:
		return checkLogin // the advice of the kind "not checked", for a third-party or a later agent
	}
	advice, _ := v.fill(reasonTexts[key].advice)
	return advice
}

func serverDownAdvice(v values) string {
	v = v.with("Primaries", List(v.strings("primaries"))).with("Roleless", List(v.strings("unknown_roles")))
	unsaved := v.strings("unsaved")
	unseen := slices.DeleteFunc(slices.Clone(v.strings("seen_by_members")), func(node string) bool { return slices.Contains(unsaved, node) })
	v = v.with("Unsaved", List(unsaved)).with("Unseen", List(unseen))
	v = v.with("Boot", when(len(unseen) < len(v.strings("seen_by_members")), "A boot of its machine may start the server too."))
	steps := v.sentences("Do not start {Unsaved} yet: its disk may lack writes, and its replicas would then lose them too. "+
		"Another node must take over first. Without an automatic failover, promote the replica with the most writes.", "{Boot}",
		"If another member has become the primary, make sure that {Primaries} does not return as a second one.",
		"If {Roleless} was the primary, make sure that it does not return as a second one.",
		"Check that {Unseen} can be reached, and that both the server and repliagent run there.")
	switch {
	case v["run"] != nil:
		steps = append(steps, v.sentences("To see why, and how to go on: replictl run get {run}")...)
	case len(unsaved) > 0:
		steps = append(steps, v.sentences("Read {Its} {Logs} before you start {Them}.")...)
	case v["AllUnseen"] != true:
		steps = append(steps, v.sentences("Read {Its} {Logs}, and start {Them}.")...)
	}
	return strings.Join(steps, " ")
}
