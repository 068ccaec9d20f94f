package render

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/record"
)

// stageColumns is the width of a stage's line without its name and its counts.
const stageColumns = 29

// stageLines returns a line for each stage and pass, followed by a progress bar. The bar's size depends only on width.
func stageLines(run *record.Run, width int, wide bool) []string {
	if run.Campaign != nil { // a campaign has no batches
		plain := *run
		plain.Stages, run = slices.Clone(run.Stages), &plain
		for i := range plain.Stages {
			plain.Stages[i].Batch = 0
		}
	}
	longest := 0
	for i := range run.Stages {
		longest = max(longest, len(stageName(&run.Stages[i])))
	}
	lines := []string{}
	for i := range run.Stages {
		if stage := &run.Stages[i]; width < longest+stageColumns+20 { // too narrow for columns
			lines = append(lines, fmt.Sprintf("%s %s %s %s", mark(stage.State), stageName(stage), stage.State, batchText(stage)))
		} else {
			lines = append(lines, stageLine(stage, longest, run.Counts[record.NodeRemoved]))
		}
	}
	if width < minBarLine {
		return append(lines, "  "+counts(run.Counts))
	}
	head := "  " + Noun(run) + "s  "
	lines = append(lines, head+meter(run.Counts, min(width/4, 40))+counts(run.Counts))
	if marks := legend(run.Counts); marks != "" && wide {
		lines = append(lines, strings.Repeat(" ", len(head))+marks)
	}
	return lines
}

// stageName returns the display name of a stage, such as "restart" or "restart (retry 2)".
func stageName(stage *record.RunStage) string {
	return PassName(stage.Name, stage.Pass, stage.PassNumber)
}

// PassName returns the name of a stage with its pass, such as "restart (retry 2)". The main pass and maintenance passes get no suffix.
func PassName(stage string, pass record.PassKind, number int) string {
	switch {
	case pass == record.PassMain || pass == record.PassMaintenance || pass == "":
		return stage
	case number > 1:
		return fmt.Sprintf("%s (%s %d)", stage, pass, number)
	}
	return fmt.Sprintf("%s (%s)", stage, pass)
}

// stageMarks are the symbols that show a stage's state at the start of its line.
var stageMarks = map[record.StageState]string{record.StageRunning: ">", record.StageFailed: "!", record.StageDone: "+", record.StageCancelled: "x"}

func mark(state record.StageState) string { return cmp.Or(stageMarks[state], " ") }

func batchText(stage *record.RunStage) string {
	if stage.Batch == 0 {
		return ""
	}
	return fmt.Sprintf("batch %d/%d", stage.Batch, max(stage.Batches, stage.Batch))
}

// stageLine describes a stage. A stage counts a removed node as skipped, so the line takes the number of removed nodes from the run.
func stageLine(stage *record.RunStage, longest, removed int) string {
	line := fmt.Sprintf("%s %-*s  %-11s", mark(stage.State), longest, stageName(stage), stage.State)
	if stage.State == record.StagePending || stage.State == record.StageNotReached {
		return line
	}
	shown := stage.Counts
	removed = min(removed, shown[record.NodeSkipped])
	if removed > 0 {
		shown = maps.Clone(shown)
		shown[record.NodeSkipped], shown[record.NodeRemoved] = shown[record.NodeSkipped]-removed, removed
	}
	return fmt.Sprintf("%s  %-11s %s", line, batchText(stage), counts(shown))
}

// stageErrorLines lists the stage errors with which the run's error does not begin; that error also says what the run has left behind.
// It marks errors that occurred before the last retry.
func stageErrorLines(run *record.Run) []string {
	var lines []string
	retried := lastRetry(run)
	for i := range run.Stages {
		stage := &run.Stages[i]
		if stage.Error != nil && (run.Error == nil || !strings.HasPrefix(run.Error.Message, stage.Error.Explained().Summary())) {
			when := ""
			if i < retried {
				when = "before the retry, "
			}
			explained := *stage.Error.Explained()
			explained.Headline = strings.TrimSuffix(explained.Headline, " in stage "+stage.Name)
			explained.Advice = "" // the advice is obsolete, because the run has moved on
			lines = append(lines, Message("  "+when+"stage "+stageName(stage)+": ", &explained)...)
		}
	}
	return lines
}

// lastRetry returns the index of the first stage of the last retry, or 0 if there was no retry.
func lastRetry(run *record.Run) int {
	first, number := 0, 0
	for i := range run.Stages {
		if st := &run.Stages[i]; st.Pass == record.PassRetry && st.PassNumber > number {
			first, number = i, st.PassNumber
		}
	}
	return first
}

// shownStates lists the node states in display order, each with its symbol in the progress bar.
var shownStates = []struct {
	state record.NodeState
	mark  byte
}{
	{record.NodeDone, '#'}, {record.NodeSkipped, '-'}, {record.NodeRolledBack, '<'},
	{record.NodeFailed, '!'}, {record.NodeUnknown, '?'}, {record.NodeRollbackFailed, '!'},
	{record.NodeIncomplete, '/'}, {record.NodeCancelled, 'x'}, {record.NodeNotReached, 'x'}, {record.NodeRemoved, 'x'},
	{record.NodeRunning, '>'}, {record.NodeWaiting, '='}, {record.NodeAdded, '.'}, {record.NodePending, '.'},
}

// otherMark is the progress bar symbol for node states that this version does not recognise.
const otherMark = '~'

// counted is the number of nodes in one state.
type counted struct {
	state record.NodeState
	mark  byte
	count int
}

// inOrder returns the counts above 0 in the order of shownStates. Unknown states follow, sorted by name.
func inOrder(counts map[record.NodeState]int) []counted {
	entries := []counted{}
	others := maps.Clone(counts)
	for _, shown := range shownStates {
		if count := counts[shown.state]; count > 0 {
			entries = append(entries, counted{shown.state, shown.mark, count})
		}
		delete(others, shown.state)
	}
	for _, state := range slices.Sorted(maps.Keys(others)) {
		if others[state] > 0 {
			entries = append(entries, counted{state, otherMark, others[state]})
		}
	}
	return entries
}

// counts formats node counts, such as "2 DONE, 1 FAILED".
func counts(counts map[record.NodeState]int) string {
	parts := []string{}
	for _, entry := range inOrder(counts) {
		parts = append(parts, fmt.Sprintf("%d %s", entry.count, entry.state))
	}
	if len(parts) == 0 {
		return "none"
	}
	return strings.Join(parts, ", ")
}

// minBarLine is the minimum terminal width at which the progress bar is shown.
const minBarLine = 60

// meter draws counts as a bar. Every count above 0 gets at least one mark.
func meter(counts map[record.NodeState]int, width int) string {
	entries := inOrder(counts)
	total := 0
	for _, entry := range entries {
		total += entry.count
	}
	if total == 0 {
		return "[" + strings.Repeat(" ", width) + "] "
	}
	var bar strings.Builder
	passed := 0
	for _, entry := range entries {
		passed += entry.count
		size := passed*width/total - bar.Len()
		if size < 1 && bar.Len() < width {
			size = 1
		}
		bar.WriteString(strings.Repeat(string(entry.mark), max(size, 0)))
	}
	return "[" + bar.String() + "] "
}

// legend explains the symbols in the progress bar for these counts.
func legend(counts map[record.NodeState]int) string {
	parts := []string{}
	at := map[byte]int{}
	for _, entry := range inOrder(counts) {
		if i, known := at[entry.mark]; known {
			parts[i] += " or " + string(entry.state)
			continue
		}
		at[entry.mark] = len(parts)
		parts = append(parts, string(entry.mark)+" "+string(entry.state))
	}
	return strings.Join(parts, "  ")
}
