package text

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/replicante-io/playbooks/record"
)

// harmHeadlines has two headlines for each kind of harm: one for before the restart, and one for after it.
var harmHeadlines = map[record.HarmKind]struct{ predicted, observed string }{
	record.HarmFileError:       {"would not start again", "has an error in its files"},
	record.HarmLosesData:       {"would lose data in a restart", "has come back without all its data"},
	record.HarmForeignSource:   {"would replicate from outside its cluster", "replicates from outside its cluster"},
	record.HarmCannotFollow:    {"would come back with broken replication", "has come back with broken replication"},
	record.HarmOwnCluster:      {"would not rejoin its cluster", "has founded a cluster of its own"},
	record.HarmOtherMember:     {"would come back with a new ID", "has come back with a new ID"},
	record.HarmReplicaLimit:    {"would break a limit that standbys must match", "breaks a limit that standbys must match"},
	record.HarmStopsWrites:     {"would refuse writes after a restart", "has come back with a setting that stops writes"},
	record.HarmWritableReplica: {"would come back as a replica that takes writes", "has come back as a replica that takes writes"},

	record.HarmExpiredCertificate: {"would be rejected by its peers after a restart", "has come back with an expired certificate"},
	record.HarmOtherVersion:       {"would not start again", "does not run the requested version"},
	record.HarmDropsDuty:          {"would hand over to a member that does not keep its duties", "has handed over to a member that does not keep its duties"},
	record.HarmNoHandOver:         {"cannot hand its role over", "cannot hand its role over"},
	record.HarmFailover:           {"could be replaced while it is down", "has been replaced while it was down"},
	record.HarmAgainstData:        {"would start with a setting that does not fit its data", "has come back with a setting that does not fit its data"},
	record.HarmAgainstMembers:     {"would disagree with the other members after a restart", "has come back with a setting that the other members do not share"},
	record.HarmUnmetNeed:          {"would not start again", "lacks something that it needs"},
	record.HarmOtherSeries:        {"would change its release series in a restart", "has come back in another release series"},
	record.HarmUnchecked:          {"cannot be checked before its stop", "could not be checked"},
}

// mayPass completes a failure that a plan foresees, but that is not certain.
const mayPass = "The run would fail for this, unless an earlier step, an earlier run or waiting removes the cause."

// foreseen explains the failure that a plan has found.
func foreseen(v values) draft {
	if v.object("error") == nil {
		return v.headline("the plan of the run shows a failure")
	}
	return v.inner("error")
}

func startExplainers() map[string]explainer {
	return map[string]explainer{
		record.CodeBadStart: func(v values) draft {
			v = v.with("Does", harmHeadlines[record.HarmKind(v.text("harm"))].predicted).with("Others", v.names("others", v.number("count")-1))
			return v.headline("node {node} {Does} (bad_start)", "the server {Does} (bad_start)", "the server would not restart correctly (bad_start)").
				cause("{cause}", "{message}", cmp.Or(when(v["on_all"] == true, "All nodes have this change, but it cannot be made node by node with restarts."),
					"This also concerns {Others}; replictl node get shows the repair for each."), when(v.text("step") != "", "The server was not stopped."),
					when(v["at_stop"] == true, "An earlier step may repair this. Otherwise the node fails before its stop.")).
				advice("{advice}", when(v.text("node") != "" && ofNeed(v.text("harm"), ""), seeInspect))
		},
		record.CodeMayFail: func(v values) draft {
			return foreseen(v).cause(mayPass)
		},
		record.CodeUnpredicted: explainUnpredicted,
		record.CodeEarlierRevision: func(v values) draft {
			return v.with("Replicas", v.list("replicas", "and")).headline("the run uses revision {used} of {playbook}").
				cause("These replicore processes are too old for revision {revision}: {Replicas}.", "The run lacks the checks that revision {revision} adds.").
				advice("Upgrade those replicore processes.")
		},
		record.CodeStartedBadly: func(v values) draft {
			return v.with("Does", harmHeadlines[record.HarmKind(v.text("harm"))].observed).
				headline("node {node} {Does}", "the server did not restart correctly").cause("{cause}", "{message}").
				advice("{advice}", "Check the other nodes for the same problem before you retry the run.")
		},
	}
}

func explainUnpredicted(v values) draft {
	const maxShown = 10
	changes := record.UnpredictedOf(&record.Error{Code: record.CodeUnpredicted, Data: record.Document(v)})
	d := v.headline("node {node} has come back with a setting that nobody predicted", "a node has come back with a setting that nobody predicted")
	for _, c := range changes[:min(len(changes), maxShown)] {
		d = d.causeLines("On " + c.Node + ", " + Unpredicted(c) + ".")
	}
	if more := len(changes) - maxShown; more > 0 {
		d = d.causeLines(fmt.Sprintf("… and %d more.", more))
	}
	d = d.cause("The other nodes may do the same.").advice("Look for the cause in the restart command, the unit and the included files.")
	if v["earlier"] == true {
		return d.advice("While node {node} has this setting, a run pauses before it stops another node.")
	}
	return d.advice("To accept the change for the other nodes too, resume the run; it still refuses a restart that would do harm.",
		"Otherwise cancel the run, remove the cause on every node, and restart node {node} again.")
}

// Unpredicted describes a change that nobody predicted, as a clause.
func Unpredicted(c record.UnpredictedChange) string {
	if c.Hidden {
		return c.Name + " has another value than predicted"
	}
	predicted, seen := SettingValues(record.SettingChange{Before: c.Predicted, After: c.Seen})
	return c.Name + " is " + seen + " instead of the predicted " + predicted
}

// Harm explains a harm that an agent predicts for its own server.
func Harm(h record.Harm) *record.Explanation {
	return explainError(&record.Error{Code: record.CodeBadStart, Data: h.Data("")}).done()
}

// SettingValues returns the two values of a changed setting, for display.
func SettingValues(c record.SettingChange) (before, after string) {
	shown := func(value string) string {
		switch {
		case c.Hidden:
			return "(hidden)"
		case value == "":
			return `""`
		}
		return value
	}
	switch {
	case c.AfterUnknown:
		return shown(c.Before), cmp.Or(c.After, "(its configured value)")
	case c.Hidden && c.Line > 0:
		return shown(c.Before), fmt.Sprintf("(see %s:%d)", c.File, c.Line)
	case c.Hidden:
		return shown(c.Before), "(changed)"
	}
	return shown(c.Before), shown(c.After)
}

// Prediction describes what a restart would do to one node. Each row has a label and a text. A row that continues the previous
// row has an empty label.
func Prediction(r *record.StartReport) (rows [][]string) {
	add := func(label string, lines ...string) {
		for _, line := range lines {
			rows, label = append(rows, []string{label, line}), ""
		}
	}
	var changes []string
	for _, c := range r.Changes {
		before, after := SettingValues(c)
		if c.Hidden && strings.HasPrefix(c.Name, "/") {
			changes = append(changes, "loads the changed file "+c.Name)
		} else {
			changes = append(changes, "changes "+c.Name+" from "+before+" to "+after)
		}
	}
	if r.MoreChanges > 0 {
		changes = append(changes, "changes "+Plural(r.MoreChanges, "more setting"))
	}
	if r.NotChecked != "" {
		changes = append(changes, "not checked: "+r.NotChecked)
	} else if len(changes) == 0 && len(r.Harms) == 0 {
		changes = append(changes, "changes no setting")
	}
	add("A restart:", changes...)
	for _, harm := range r.Harms {
		e := Harm(harm)
		add("Bad start:", append([]string{e.Headline}, e.Details()...)...)
	}
	return rows
}
