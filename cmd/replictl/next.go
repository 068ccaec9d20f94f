package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/mattn/go-runewidth"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/internal/command"
	"github.com/replicante-io/playbooks/record"
)

// suggestion is a command line that may be typed next.
type suggestion struct{ purpose, command string }

func (s suggestion) String() string { return "to " + s.purpose + ": replictl " + s.command }

// suggest prints suggestions beside the output.
func (t *tool) suggest(suggestions []suggestion) {
	width := 0
	if t.drawsErr {
		width, _ = t.size()
	}
	for _, s := range suggestions {
		for _, line := range s.lines(width) {
			t.note("%s", line)
		}
	}
}

// lines returns a suggestion in lines of at most width columns, 0 for one line. Its command can still be copied as a whole: it gets a line of its
// own, and continues after a backslash.
func (s suggestion) lines(width int) []string {
	if whole := "  " + s.String(); width == 0 || runewidth.StringWidth(whole) <= width {
		return []string{whole}
	}
	lines := wrap("  to "+s.purpose+":", width, unboundedLines)
	line := "    replictl"
	for _, word := range strings.Fields(s.command) {
		if runewidth.StringWidth(line+" "+word+` \`) > width {
			lines = append(lines, line+` \`)
			line = "     "
		}
		line += " " + word
	}
	return append(lines, line)
}

// notFound is the code of the API for a thing that does not exist, whatever it is.
const notFound = "not_found"

// afterError is what may be typed after an answer with an error code to the command at path (as "replictl run get") with args.
func afterError(code, path string, args []string, cluster string) []suggestion {
	path = strings.TrimPrefix(path, "replictl ")
	subject := "NAME"
	if len(args) > 0 {
		subject = args[0]
	}
	group, _, _ := strings.Cut(path, " ")
	switch {
	case code == "unauthenticated":
		return []suggestion{{"log in with a browser", "login"}, {"log in with a token, or set RCTL_TOKEN", "context set NAME --server URL --token-file FILE"}}
	case code == "forbidden":
		return []suggestion{{"see your roles", "auth whoami"}}
	case code == record.CodePlaybookNotFound, code == notFound && (group == "playbook" || path == "run start" || path == "plan"):
		return []suggestion{{"store it", "apply -f FILE"}, {"see what is stored", "playbook list"}}
	case code == record.CodeNoNodes, code == notFound && (path == "node list" || path == "run list" || path == "inventory"):
		return []suggestion{{"see the clusters with known nodes", "cluster list"}}
	case code == record.CodeUnknownAction:
		return []suggestion{{"see the actions that a node has", "node get NODE --cluster " + cluster}}
	case code == record.CodeNoClusters:
		return []suggestion{{"see the labels", "cluster list"}}
	case code == notFound && (group == "schedule" || group == "freeze" || group == "cluster"):
		return []suggestion{{"see the " + group + "s", group + " list"}}
	case code == record.CodeUnknownNodes, code == notFound && group == "node":
		return []suggestion{{"see the known nodes", "node list --cluster " + cluster}}
	case code == notFound && path == "run resolve":
		return []suggestion{{"see the runs", "run list"}, {"see the nodes of the run", "run nodes " + subject}}
	case code == notFound && group == "run":
		return []suggestion{{"see the runs", "run list"}}
	case code == record.CodeFrozen:
		return []suggestion{{"see the freezes", "freeze list"}, {"start it all the same", "run start " + subject + " --cluster " + cluster + " --override-freeze --reason WHY"}}
	case code == record.CodeNodesDisabled:
		return []suggestion{{"let a node in again", "node enable NODE --cluster " + cluster}}
	case code == record.CodeClusterBusy:
		return []suggestion{{"see the runs of the cluster", "run list --cluster " + cluster}}
	case code == record.CodeKeepsRevision:
		return []suggestion{{"end it", "run cancel " + subject}}
	case code == record.CodeWrongState && path == "run resolve":
		return []suggestion{{"see the nodes of the run", "run nodes " + subject}}
	case code == record.CodeWrongState:
		return []suggestion{{"see its state", "run get " + subject}}
	case code == record.CodeBadParams && path != "run retry":
		return []suggestion{{"see the params of the playbook", "playbook get " + subject}}
	}
	return nil
}

// noNodes is an error of the API about the nodes of a cluster, for a command that is about more than these: that there are none has its own code then.
func noNodes(err error) error {
	var answer *client.Error
	if !errors.As(err, &answer) || answer.Code != notFound {
		return err
	}
	none := *answer
	none.Code = record.CodeNoNodes
	return &none
}

// waitsForApproval reports whether the run, or a stage of it, waits for an approval.
func waitsForApproval(run *record.Run) bool {
	return command.With(run).Takes(record.Command{Verb: record.VerbApprove})
}

// known returns the run with those of its nodes that the view has.
func (v *view) known() command.Run { return command.With(&v.run, slices.Concat(v.unwell, v.open)...) }

func (v *view) takes(c record.Command) bool { return v.known().Takes(c) }

// nodeDown is a node that uses up the limit on nodes that are down, and that no run has locked.
func nodeDown(held record.Document) string {
	named, _ := held["named"].([]any)
	for _, item := range named {
		if one, _ := item.(map[string]any); held["default"] == true && field(one, "status") != "" && field(one, "run") == "" {
			return field(one, "node")
		}
	}
	return ""
}

// nodeToAccept returns the node that failed after an action in a run that has stopped, "NODE" if there are several, or "".
func nodeToAccept(v view) string {
	if !v.run.State.Final() && v.run.State != record.RunPaused {
		return ""
	}
	name := ""
	for i := range v.unwell {
		if n := &v.unwell[i]; n.State == record.NodeFailed && len(n.Actions) > 0 && !n.Unsettled() {
			if name != "" {
				return "NODE"
			}
			name = n.Node
		}
	}
	return name
}

// afterApproval is what may be typed if a run waits for an approval.
func afterApproval(run *record.Run) []suggestion {
	stage, waits := command.With(run).Approval()
	if !waits {
		return nil
	}
	if stage != "" {
		stage = " --stage " + stage
	}
	return []suggestion{{"approve it", "run approve " + run.ID + stage}, {"reject it, which ends the run", "run reject " + run.ID + stage + " --reason WHY"}}
}

// afterRun is what may be typed about a run in the state that v shows.
func afterRun(v view) []suggestion {
	run := &v.run
	var all []suggestion
	add := func(purpose, line string) {
		s := suggestion{purpose, line}
		if !slices.ContainsFunc(all, func(other suggestion) bool { return other.command == line }) {
			all = append(all, s)
		}
	}
	if run.Campaign != nil {
		return append(afterApproval(run), afterCampaign(v)...)
	}
	resolve := func(runID, node, purpose string) {
		add(purpose, "run resolve "+runID+" "+node+" DONE|FAILED --reason WHY")
	}
	if m := run.Maintenance; m != nil && (m.State == record.MaintenanceLeftOn || m.Rounds > 0) {
		add("see the steps that end maintenance", fmt.Sprintf("playbook get %s --revision %d", run.Playbook.Name, run.Playbook.Revision))
		add("see where they failed", "run nodes "+run.ID)
	}
	if w := run.Waiting; w != nil && w.For == record.WaitMaintenance && w.Node != "" {
		add("leave out node "+w.Node+" while it is repaired", "node disable "+w.Node+" --cluster "+run.Cluster+" --reason WHY")
	}
	retries := v.takes(record.Command{Verb: record.VerbRetry})
	switch _, nodes := v.known().Retries(record.Command{}); {
	case run.State == record.RunPaused && retries && nodes > 0:
		add("retry the nodes that failed, and resume it", "run retry "+run.ID)
		add("resume it without them", "run resume "+run.ID)
	case retries && nodes > 0:
		add("retry the nodes that are not done", "run retry "+run.ID)
	case retries:
		add("try again to exit maintenance", "run retry "+run.ID)
	}
	if run.State == record.RunPaused {
		add("resume it", "run resume "+run.ID)
		add("end it", "run cancel "+run.ID)
	}
	if rule, held := run.HeldBy(); held != nil {
		if node := nodeDown(held.Data); node != "" {
			add("leave out node "+node+" while it is repaired", "node disable "+node+" --cluster "+run.Cluster+" --reason WHY")
		}
		for _, verb := range []record.Verb{record.VerbResume, record.VerbRetry} {
			if v.takes(record.Command{Verb: verb, Override: []record.Rule{rule}}) {
				add(pastRule[rule], "run "+string(verb)+" "+run.ID+" --override "+string(rule)+" --reason WHY")
				break
			}
		}
	}
	all = append(all, afterApproval(run)...)
	if w := run.Waiting; w != nil && w.For == record.WaitQueue && field(w.Data, "run") != "" {
		add("see what that run waits for", "run get "+field(w.Data, "run"))
		if record.WaitReason(field(w.Data, "needs")) == record.WaitPause {
			add("resume that run", "run resume "+field(w.Data, "run"))
			add("end that run", "run cancel "+field(w.Data, "run"))
		}
	}
	if w := run.Waiting; w != nil && w.For == record.WaitFreeze {
		add("see what is frozen, and until when", "freeze get "+field(w.Data, "freeze"))
	}
	const afterALook = ", after a look at it"
	unknown := []string{}
	for _, node := range v.unwell {
		if node.State == record.NodeUnknown {
			unknown = append(unknown, node.Node)
		}
		if e := node.Error; e != nil && e.Code == record.CodeUnsettled && field(e.Data, "run") != "" {
			resolve(field(e.Data, "run"), node.Node, "release node "+node.Node+afterALook)
		}
	}
	if node := nodeToAccept(v); node != "" {
		add("accept a FAILED node that is in fact healthy"+afterALook, "run resolve "+run.ID+" "+node+" DONE --reason WHY")
	}
	switch {
	case len(unknown) == 1:
		resolve(run.ID, unknown[0], "decide how node "+unknown[0]+" ended"+afterALook)
	case len(unknown) > 1:
		resolve(run.ID, "NODE", "decide how an UNKNOWN node ended"+afterALook)
	}
	if w := run.Waiting; w != nil && w.For == record.WaitUnsettled && w.Node != "" {
		runID := field(w.Data, "run")
		if runID == "" {
			runID = run.ID
		}
		resolve(runID, w.Node, "stop waiting for node "+w.Node+afterALook)
	}
	if run.Parent != nil {
		add("see its campaign", "run get "+run.Parent.RunID)
	}
	return all
}

// pastRule says what it means to override a rule.
var pastRule = map[record.Rule]string{
	record.RuleLimit:        "go on although nodes are down",
	record.RuleCopies:       "go on although copies are missing",
	record.RuleFailover:     "go on without a failover, which can lose writes",
	record.RuleUnsafeToStop: "go on although probes object",
	record.RuleGuard:        "go on past the guard of the cluster",
	record.RuleWindow:       "go on outside the windows of the cluster",
}
