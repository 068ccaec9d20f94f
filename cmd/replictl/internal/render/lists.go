package render

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/replicante-io/playbooks/cmd/replictl/internal/layout"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
)

// Runs lists runs. For search results, it always shows BY and REASON, because the search may have matched those columns.
func Runs(items []record.Run, searched bool) layout.Listing {
	as := layout.Table{Columns: "RUN\tPLAYBOOK\tREV\tCLUSTER\tSTATE\tNODES\tCREATED\tENDED", Runs: true, Spare: []string{"ENDED", "REV", "CREATED"}}
	family := slices.ContainsFunc(items, func(r record.Run) bool { return r.Campaign != nil || r.Parent != nil })
	if family {
		as.Columns, as.Text = as.Columns+"\tCAMPAIGN", "CAMPAIGN"
	}
	as.Columns += "\tBY\tREASON"
	if searched {
		as.Text = "REASON"
	} else {
		as.Spare, as.Wide = append(as.Spare, "BY"), []string{"REASON"}
	}
	leftOut := slices.ContainsFunc(items, func(r record.Run) bool { return leftOutColumn(&r) != "" })
	if leftOut {
		as.Columns, as.Text = as.Columns+"\tLEFT OUT", cmp.Or(as.Text, "LEFT OUT")
	}
	noted := slices.ContainsFunc(items, func(r record.Run) bool { return noteColumn(&r) != "" })
	if noted {
		as.Columns += "\tNOTE"
	}
	return layout.List(as, items, func(r *record.Run) []string {
		row := []string{r.ID, r.Playbook.Name, strconv.FormatInt(r.Playbook.Revision, 10), r.Cluster, string(r.State),
			counts(r.Counts), layout.When(&r.CreatedTS), layout.When(r.EndTS)}
		if family {
			row = append(row, campaignColumn(r))
		}
		row = append(row, layout.Dash(r.RequestedBy), layout.Dash(layout.OneLine(r.Reason)))
		if leftOut {
			row = append(row, layout.Dash(leftOutColumn(r)))
		}
		if noted {
			row = append(row, layout.Dash(noteColumn(r)))
		}
		return row
	})
}

// noteColumn says what the state of a run does not show: that writes are down, or that the run is held up.
func noteColumn(r *record.Run) string {
	switch down := len(r.Writes.Down()) > 0; {
	case r.State.Final() && len(r.Writes.DownDuringRun()) > 0:
		return "left writes down"
	case r.State.Final() && down:
		return "found writes down"
	case r.Writes.Alarmed():
		return "WRITES DOWN"
	case down:
		return "writes paused"
	case r.Activity == record.ActivityWaiting:
		return "waiting"
	}
	return ""
}

// leftOutColumn counts the nodes that a run has left out, by reason.
func leftOutColumn(r *record.Run) string {
	if r.Conclusion == nil {
		return ""
	}
	var parts []string
	for _, o := range r.Conclusion.LeftOut {
		count := strconv.Itoa(o.Count)
		if r.Conclusion.Clusters {
			count = "in " + text.Plural(o.Count, "cluster")
		}
		parts = append(parts, count+" ("+text.OmissionReason(o)+")")
	}
	return strings.Join(parts, ", ")
}

// RunNodes lists the nodes of a run.
func RunNodes(items []record.RunNode, run *record.Run) layout.Listing {
	as := layout.Table{Columns: "NODE\tSTATE\tMEMBERSHIP\tSTAGE\tACTIONS\tREASON", Text: "REASON", Spare: []string{"ACTIONS", "MEMBERSHIP"}}
	digests := slices.ContainsFunc(items, func(n record.RunNode) bool { return lastProgram(&n) != "" })
	if digests {
		as.Columns, as.Spare = as.Columns+"\tPROGRAM", append(as.Spare, "PROGRAM")
	}
	return layout.List(as, items, func(n *record.RunNode) []string {
		reasons := slices.DeleteFunc([]string{cmp.Or(nodeReason(n), runWaitReason(n, run)), maintenanceReason(n)}, func(s string) bool { return s == "" })
		row := []string{n.Node, string(n.State), string(n.Membership), layout.Dash(lastStage(n)), strconv.Itoa(len(n.Actions)),
			layout.Dash(strings.Join(strings.Fields(strings.Join(reasons, "; ")), " "))}
		if digests {
			row = append(row, layout.Dash(lastProgram(n)))
		}
		return row
	})
}

// lastProgram returns the digest of the last program that a node is known to have run, or "".
func lastProgram(n *record.RunNode) string {
	for i := range slices.Backward(n.Actions) {
		if program := n.Actions[i].Digest.Program; program != "" {
			return program
		}
	}
	return ""
}

// lastStage returns the last stage that a node took part in, with the node's state in that stage.
func lastStage(n *record.RunNode) string {
	if len(n.Stages) == 0 {
		return ""
	}
	stage := &n.Stages[len(n.Stages)-1]
	return PassName(stage.Name, stage.Pass, stage.PassNumber) + " " + string(stage.State)
}

// NodeHistory lists what runs did to a node.
func NodeHistory(items []record.NodeRun) layout.Listing {
	as := layout.Table{Columns: "RUN\tPLAYBOOK\tSTATE\tSTARTED\tTOOK\tBY\tSTEPS", Runs: true, Text: "STEPS", Spare: []string{"TOOK", "BY"}}
	return layout.List(as, items, func(r *record.NodeRun) []string {
		took := "-"
		if r.StartTS != nil && r.EndTS != nil {
			took = tookText(r.EndTS.Sub(*r.StartTS).Milliseconds())
		}
		return []string{r.RunID, r.Playbook, string(r.State), layout.When(cmp.Or(r.StartTS, &r.CreatedTS)), took, layout.Dash(r.RequestedBy), nodeStepsText(r)}
	})
}

// nodeStepsText names the steps that ran on a node, and then its error: "drain, restart (FAILED, 3 attempts); step restart failed: …".
func nodeStepsText(r *record.NodeRun) string {
	var steps []string
	if earlier := r.StepsTotal - len(r.Steps); earlier > 0 {
		steps = append(steps, text.Plural(earlier, "earlier step"))
	}
	for _, step := range r.Steps {
		var notes []string
		if step.Rollback {
			notes = append(notes, "rollback")
		}
		if step.State != record.ActionDone {
			notes = append(notes, string(step.State))
		}
		if step.Attempts > 1 {
			notes = append(notes, text.Plural(step.Attempts, "attempt"))
		}
		if len(notes) > 0 {
			step.Step = fmt.Sprintf("%s (%s)", step.Step, strings.Join(notes, ", "))
		}
		steps = append(steps, step.Step)
	}
	text := cmp.Or(strings.Join(steps, ", "), "none")
	if r.Error != nil {
		text += "; " + failureText(r.Error)
	}
	return text
}

// Deliveries lists the runs whose events have not reached a hook.
func Deliveries(items []record.Delivery) layout.Listing {
	as := layout.Table{Columns: "HOOK\tRUN\tCLUSTER\tPLAYBOOK\tEVENTS\tSTATE\tSINCE\tTRIES\tREASON", Text: "REASON", Name: "RUN",
		Spare: []string{"TRIES", "PLAYBOOK", "EVENTS"}}
	return layout.List(as, items, func(d *record.Delivery) []string {
		row := []string{d.Hook, layout.Dash(d.RunID), d.Cluster, layout.Dash(d.Playbook)}
		if d.About != "" {
			return append(row, d.About, "TRYING", layout.When(&d.SinceTS), "-", layout.Dash(d.Reason))
		}
		if u := d.Undelivered; u != nil {
			return append(row, seqs(u.From, u.To), "UNDELIVERED", layout.When(&u.SinceTS), strconv.Itoa(u.Attempts), layout.Dash(u.Reason))
		}
		return append(row, seqs(d.Seq+1, d.Until), "TRYING", layout.When(&d.SinceTS), strconv.Itoa(d.Attempts), layout.Dash(d.Reason))
	})
}

// HookTest describes the result of a test message.
func HookTest(t *record.HookTest) string {
	headline, advice := "has taken the test message from "+t.Leader, ""
	switch {
	case t.OpenIncident != "":
		headline, advice = "has not taken the message that resolves the test's incident", "  Repeat the test, or resolve the incident "+t.OpenIncident+" by hand.\n"
	case !t.Delivered:
		headline, advice = "has not taken the test message from "+t.Leader, "  Repair the receiver, or correct the hook's files on each control machine. Changed files need no restart.\n"
	}
	return fmt.Sprintf("Hook %s %s\n  Result: %s\n%s", t.Hook, headline, layout.OneLine(t.Answer), advice)
}

// seqs returns a range of event numbers, such as "3-7".
func seqs(from, to int64) string {
	if from == to {
		return strconv.FormatInt(from, 10)
	}
	return fmt.Sprintf("%d-%d", from, to)
}
