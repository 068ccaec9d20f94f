// Package render turns records into the lines that replictl prints. It sends no requests, and reads no flags or terminal state.
package render

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/cmd/replictl/internal/layout"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
)

const (
	// PlainWidth is the line width of runs and plans if the output is not a terminal.
	PlainWidth = 160
	// MaxSuggestion is the line width of suggestions if the output is not a terminal. It keeps each command on one line.
	MaxSuggestion = 1000
)

// View holds the data that "run get" and "run watch" show about a run.
type View struct {
	Run          record.Run
	ProblemNodes []record.RunNode       // a sample of the nodes that have failed or were left unfinished (record.UnwellStates)
	Resolved     []record.RunNode       // nodes that the run's error names, and that an operator has since resolved as DONE
	Open         []record.RunNode       // a sample of a campaign's clusters that have an unfinished child run
	Working      []record.RunNode       // a sample of the RUNNING nodes
	Roles        map[string]string      // the role of each node in Working
	Gone         []record.Node          // failed or blocking nodes whose agent is gone
	Down         map[string]record.Node // the cancelled nodes in ProblemNodes that are not HEALTHY now
	Disabled     string                 // the nodes that the run leaves out because they are disabled
	NoProbe      string                 // the nodes that have no probe
	Lost         error                  // why the stream of events was interrupted; nil while it is open
	StreamWaits  string                 // what the stream waits for, such as the primary store
	Changed      []string               // the lines about the settings that the run has changed
	Next         []string               // the lines with suggested commands
	Wide         bool                   // if true, the overview includes all times, and the legend of its bar
}

// MaxProblemNodes is the maximum number of nodes with problems that a run's overview lists.
const MaxProblemNodes = 8

// MaxReasonLines is the maximum number of lines per message in the live display of "run watch".
const MaxReasonLines = 6

// Overview renders a run for "run get" and "run watch": its state, the cause and the next step, then its progress and its request. It wraps
// each long message to width, and truncates it after maxLines lines.
func Overview(v View, width, maxLines int, now time.Time) []string {
	wrapped := func(maxLines int, parts ...[]string) (lines []string) {
		for _, line := range slices.Concat(parts...) {
			lines = append(lines, layout.Wrap(line, width, maxLines)...)
		}
		return lines
	}
	// An outage is never truncated, because the end of its advice says what a command can lose.
	answer := append(wrapped(layout.Unbounded, Outages(&v.Run, now)), wrapped(maxLines, stateLines(v, now))...)
	if w := v.Run.Waiting; w != nil && v.StreamWaits == "" { // truncation may have removed the wait's deadline
		answer = withDeadline(answer, w.Until, width)
	}
	answer = slices.Concat(answer, wrapped(maxLines, attentionLines(&v.Run), warningLines(v)), v.Next)
	var progress []string
	for _, line := range append(stageLines(&v.Run, width, v.Wide), workLines(v, now)...) {
		progress = append(progress, layout.Cut(line, width))
	}
	progress = append(progress, wrapped(maxLines, stageErrorLines(&v.Run), openLines(v))...)
	return paragraphs(answer, progress, wrapped(maxLines, v.Changed, NotChecked(v)), wrapped(maxLines, originLines(v)))
}

// NotChecked says what a run has not checked. It returns nothing while the run is under way, because its plan has said that.
func NotChecked(v View) []string {
	if !v.Run.State.Final() && hasBegun(&v.Run) && !v.Wide {
		return nil
	}
	lines := text.ForecastGaps(v.Run.Forecast)
	if v.NoProbe != "" {
		lines = append(lines, "No probe checks the health of "+v.NoProbe+".")
	}
	return lines
}

// withDeadline appends a line with the wait's deadline, unless the lines already show that time.
func withDeadline(lines []string, until *time.Time, width int) []string {
	if until == nil {
		return lines
	}
	clock := text.Time(*until)
	if slices.ContainsFunc(lines, func(line string) bool { return strings.Contains(line, clock) }) {
		return lines
	}
	return append(lines, layout.Cut("  until "+clock, width))
}

// stateLines gives the state of a run, and why it is in that state.
func stateLines(v View, now time.Time) []string {
	run := &v.Run
	lines := []string{text.Operation(run.Playbook.Name, run.Cluster, run.Params) + ": " + string(run.State) + age(run, now) + heldUp(run, now)}
	if v.Lost != nil {
		lines = append(lines, "connection lost, connecting again: "+v.Lost.Error())
	}
	for _, s := range run.Successors {
		lines = append(lines, fmt.Sprintf("continued: run %s of revision %d has taken over %s; what follows is how this run ended", s.RunID, s.Revision, text.Plural(len(s.Nodes), "node")))
	}
	nodes := problemNodeLines(v)
	if run.Error != nil {
		why := headError(v)
		if len(why.Cause) < len(run.Error.Explained().Cause) { // the nodes are the cause, and the error only counts them
			lines, nodes = append(lines, nodes...), nil
		}
		lines = append(lines, Message("error: ", why)...)
	}
	if c := run.Conclusion; c != nil && c.Message != "" {
		lines = append(lines, Message("result: ", &record.Explanation{Headline: c.Message, Cause: c.Notes})...)
	}
	if line := commandLine(run.LastCommand); line != "" && pausedByCommand(run) {
		lines = append(lines, line)
	}
	if v.StreamWaits != "" {
		lines = append(lines, WaitingText(v.StreamWaits))
	} else if run.Waiting != nil {
		lines = append(lines, waitingLines("waiting: ", run)...)
	}
	return append(lines, nodes...)
}

func pausedByCommand(run *record.Run) bool {
	return run.LastCommand != nil && run.LastCommand.Verb == record.VerbPause && !run.State.Final()
}

// warningLines says what else the run has done to its cluster.
func warningLines(v View) (lines []string) {
	run := &v.Run
	if line := rollbackLine(run.Rollback); line != "" {
		lines = append(lines, line)
	}
	for _, w := range run.Warnings {
		pausedFor := run.Error != nil && run.Error.Code == w.Code
		// "run start" has already printed the other warnings.
		if w.Code == record.CodeRanDifferently || w.Code == record.CodeActionWarns || w.Code == record.CodeNodeMoved || w.Code == record.CodeRulesChanged && !pausedFor {
			lines = append(lines, Message("warning: ", w.Explained())...)
		}
	}
	return slices.Concat(lines, maintenanceLines(run), writesLines(run))
}

// originLines says who has asked for what.
func originLines(v View) []string {
	run := &v.Run
	lines := append([]string{fmt.Sprintf("run %s  %s revision %d", run.ID, run.Playbook.Name, run.Playbook.Revision), timesLine(run, v.Wide)}, campaignLines(run)...)
	add := func(label, value string) {
		if value != "" {
			lines = append(lines, label+value)
		}
	}
	add("reason: ", run.Reason)
	add("where: ", run.Where)
	add("only: ", text.List(run.Nodes))
	add("disabled, so left out: ", v.Disabled)
	if run.OverrideLimit && !run.State.Final() {
		add("limit: ", "overridden; the run continues no matter how many nodes are down")
	}
	if !run.State.Final() {
		add("overridden: ", text.List(record.RuleNames(run.Override)))
	}
	if !pausedByCommand(run) && run.State != record.RunCancelled && run.State != record.RunCancelling {
		add("", commandLine(run.LastCommand))
	}
	return lines
}

// headError returns the run's error, without the causes that are printed next to the failed nodes.
func headError(v View) *record.Explanation {
	explained := v.Run.Error.Explained()
	for i := range v.ProblemNodes {
		explained = withoutRepeats(explained, explainNode(&v.ProblemNodes[i]), "Node "+v.ProblemNodes[i].Node+": ")
	}
	return explained
}

// rollbackLine says how far the rollback of a run has got, or how it ended.
func rollbackLine(r *record.RunRollback) string {
	if r == nil {
		return ""
	}
	switch r.State {
	case record.RollbackPending:
		return "rollback: it begins once the actions in flight have ended"
	case record.RollbackDone:
		return fmt.Sprintf("rollback: DONE, %d ROLLED_BACK", r.RolledBack)
	}
	return fmt.Sprintf("rollback: %s, %d ROLLED_BACK, %d ROLLBACK_FAILED", r.State, r.RolledBack, r.Failed)
}

// commandLine describes an operator's last command. The caller omits this line for a cancelled run, because the run's error gives
// the same information.
func commandLine(c *record.LastCommand) string {
	if c == nil {
		return ""
	}
	line := map[record.Verb]string{record.VerbPause: "paused", record.VerbResume: "resumed", record.VerbCancel: "cancelled", record.VerbRetry: "retried",
		record.VerbApprove: "approved", record.VerbReject: "rejected", record.VerbConfirm: "confirmed"}[c.Verb]
	line += optional(" by ", c.Actor)
	return line + " at " + text.Time(c.TS) + optional(": ", c.Reason)
}

// waitingLines says what a run waits for. It leaves out the run's error, which is printed separately.
func waitingLines(label string, run *record.Run) []string {
	explained := run.Waiting.Explained()
	if run.Error != nil {
		explained = withoutRepeats(explained, run.Error.Explained(), "")
	}
	return Message(label, explained)
}

// WaitingText formats a wait's message as one line. An empty message means that the run continues.
func WaitingText(message string) string { return layout.OneLine(text.Waiting(message, nil)) }

// timesLine says who requested a run, and when. A wide line adds when the run started and ended, and when its last action settled
// if that was later.
func timesLine(run *record.Run, wide bool) string {
	line := "requested" + optional(" by ", run.RequestedBy)
	if len(run.AlsoRequestedBy) > 0 {
		line += ", also by " + strings.Join(run.AlsoRequestedBy, ", ") + ","
	}
	line += " at " + layout.When(&run.CreatedTS)
	if !wide {
		return line
	}
	if run.StartTS != nil {
		line += ", started at " + layout.When(run.StartTS)
	}
	if run.EndTS != nil {
		line += ", ended at " + layout.When(run.EndTS)
	}
	if run.EndTS != nil && run.FinishTS != nil && run.Parent == nil && run.Campaign == nil && run.FinishTS.Sub(*run.EndTS) >= time.Second {
		line += ", last action settled at " + layout.When(run.FinishTS)
	}
	return line
}

func age(run *record.Run, now time.Time) string {
	start, format := run.CreatedTS, ", requested %s ago"
	if run.StartTS != nil {
		start, format = *run.StartTS, ", started %s ago"
	}
	if run.EndTS != nil {
		now, format = *run.EndTS, " after %s"
	}
	return fmt.Sprintf(format, max(now.Sub(start), 0).Truncate(time.Second))
}

// heldUp returns the end of the line with the run's state, if the run is not making progress.
func heldUp(run *record.Run, now time.Time) string {
	switch {
	case run.Activity != record.ActivityWaiting:
		return ""
	case run.Waiting == nil:
		return "; waiting"
	}
	return "; waiting for " + text.Age(run.Waiting.Since, now)
}

// Summary describes a run in one line.
func Summary(run record.Run) string {
	line := fmt.Sprintf("run %s %s%s: %s", run.ID, run.State, age(&run, run.UpdateTS), counts(run.Counts))
	if run.Error != nil {
		line += ": " + run.Error.Explained().Headline
	}
	if c := run.Conclusion; c != nil {
		line += optional("; ", c.Message) + optional(". ", strings.Join(c.Notes, " "))
	}
	return layout.OneLine(line)
}

// maintenanceNotes explain the maintenance states that are not self-explanatory.
var maintenanceNotes = map[record.MaintenanceState]string{
	record.MaintenanceAlreadyOn: "Maintenance was on before the run, so the run will not turn it off.",
	record.MaintenanceUnsure:    "Maintenance may be on or off, so the run will repeat its enter or exit steps.",
	record.MaintenanceLeftOn:    "Check the cluster, and run the commands of maintenance.exit by hand.",
}

// maintenanceLines returns the state of a run's maintenance, and what that means for a pause. It returns nothing for a run without maintenance.
func maintenanceLines(run *record.Run) []string {
	m := run.Maintenance
	if m == nil {
		return nil
	}
	e := &record.Explanation{Headline: string(m.State) + " since " + layout.When(&m.Since), Advice: maintenanceNotes[m.State]}
	if m.State == record.MaintenanceOff && m.AlreadyOn {
		e.Headline = "it was on before the run, and the run did not change it"
	}
	if m.NextTS != nil {
		e.Cause = append(e.Cause, "The run retries the exit steps at "+layout.When(m.NextTS)+".")
	}
	if len(m.Lost) > 0 {
		e.Cause = append(e.Cause, "These nodes went down during maintenance: "+text.List(m.Lost)+".")
	}
	if len(m.Released) > 0 {
		e.Cause = append(e.Cause, "The exit steps did not run on these disabled or forgotten nodes: "+text.List(m.Released)+".")
	}
	if run.AfterTogether && m.State == record.MaintenanceOn && (run.Waiting == nil || run.Waiting.For != record.WaitTogether) {
		e.Advice = "The run finishes its open batch and exits maintenance before it stops."
	}
	return Message("maintenance: ", e)
}
