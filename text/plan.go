package text

import (
	"fmt"
	"strings"

	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// planEndlessText says that a plan is incomplete, and where the simulated run got stuck.
func planEndlessText(v values) string {
	text := "the plan is not complete: the run would not come to an end" + optional(" in stage ", v.text("stage")) + ", after " + v.text("steps") + " decisions"
	wait, _ := v["wait"].(map[string]any)
	if len(wait) == 0 {
		return text
	}
	w := values(wait)
	about, _ := wait["data"].(map[string]any)
	return text + "; it waits: " + waitText(&record.Wait{For: record.WaitReason(w.text("for")), Stage: w.text("stage"), Node: w.text("node"), Data: about})
}

func planUndecidedText(v values) string {
	what, others := "has a target", "no other node matches"
	if least := v.number("at_least"); least > 0 {
		what, others = "can pick "+Plural(least, "node"), fmt.Sprintf("it can pick %d of the others", v.number("picked"))
	}
	return fmt.Sprintf("it is not known whether stage %s %s: the plan cannot decide about %s now, and %s", v.text("stage"), what,
		Plural(v.number("undecided"), "node"), others)
}

// maxLacksNamed is how many missing defaults a warning names. The most dangerous come first.
const maxLacksNamed = 2

// GetDefaults says how a playbook gets the current defaults.
var GetDefaults = fmt.Sprintf(`write "defaults: %d" into its spec and apply it`, playbook.DefaultsNow)

// KeptDefaults returns the warning that a newly applied playbook still has the older defaults of its previous revision.
func KeptDefaults(name string) string {
	return "playbook " + name + " keeps the earlier defaults of its last revision, which protect a cluster less; to get the current defaults, " + GetDefaults
}

func oldDefaultsText(v values) string {
	lacks, _ := v["lacks"].([]any)
	named := values{"lacks": lacks[:min(len(lacks), maxLacksNamed)]}
	text := "playbook " + v.text("playbook") + " revision " + v.text("revision") + " keeps the defaults with which it was applied ("
	text += named.first("lacks", int64(len(lacks)), "; ", func(one values) string { return one.text("message") }) + "); to get the current defaults, " + GetDefaults
	if v["pinned"] == true {
		return text + ", and name the new revision in the schedule"
	}
	return text
}

func unseenRoleText(v values) string {
	return v.text("path") + " compares a role with " + v.text("role") + ", which no node has; their roles are " + v.list("roles", "and")
}

func unseenStartText(v values) string {
	return "stage " + v.text("stage") + " misses a restart of " + v.names("nodes", v.number("count")) + " that takes effect later than " + v.text("settle") +
		" after its command: add start_id to the probe, or wait_for to the step"
}

func noSpareCopyText(v values) string {
	text := fmt.Sprintf("%s has %s and needs %d", shardText(v), strings.Replace(Plural(v.number("copies"), "copy"), "copys", "copies", 1), v.number("needs"))
	if more := v.number("count") - 1; more > 0 {
		text += ", and " + Plural(more, "more shard") + " cannot spare one either"
	}
	return text + ": it will be unavailable while stage " + v.text("stage") + " takes its nodes out of service, one at a time"
}

func primaryDownText(v values) string {
	if len(v.objects("uncertain")) > 0 {
		return explainPrimaryDown(v).oneLine()
	}
	return "a primary is down, and no other node has its role: " + v.names("nodes", v.number("count")) + "; the run waits up to " + v.text("wait") +
		" for a failover, and then acts on it, which loses the writes that it had not saved"
}

func primaryFirstText(v values) string {
	return "stage " + v.text("stage") + " takes the primary " + v.text("node") + " before the other nodes; to take it last, write order_by: 'node.role == \"PRIMARY\"'"
}
