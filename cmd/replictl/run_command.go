package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/record"
)

func (t *tool) runPause() *cobra.Command {
	command := record.Command{Verb: record.VerbPause}
	cmd := &cobra.Command{Use: "pause RUN", Short: "Start no further action until the run is resumed", Args: needs("RUN"),
		Long: `Start no further action until the run is resumed. Stages that run together end first. A run that is in maintenance finishes
its open batch and exits maintenance first; it enters again when it is resumed.

A campaign begins no further cluster. Its open runs go on, unless --all pauses them too.`,
		RunE: func(cmd *cobra.Command, args []string) error { return t.command(cmd.Context(), args[0], command) }}
	cmd.Flags().StringVar(&command.Reason, "reason", "", "the reason, recorded with the event")
	cmd.Flags().BoolVar(&command.All, "all", false, "pause the open runs of a campaign too")
	return t.completing(cmd, runNames)
}

func (t *tool) runResume() *cobra.Command {
	command := record.Command{Verb: record.VerbResume}
	cmd := &cobra.Command{Use: "resume RUN", Short: "Continue a paused run, or one that waits because nodes are down", Args: needs("RUN"),
		Long: `Continue a paused run.

With --override, the rules that it names no longer hold the run. --override-limit lifts limit, copies, guard and window
together. Both also work on a run that such a rule holds, and that is not paused.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := checkOverride(command.OverrideLimit, command.Override, command.Reason); err != nil {
				return err
			}
			return t.command(cmd.Context(), args[0], command)
		}}
	cmd.Flags().StringVar(&command.Reason, "reason", "", "the reason, recorded with the event")
	cmd.Flags().BoolVar(&command.All, "all", false, "also resume the runs of a campaign that pause --all has paused")
	overrideFlags(cmd, &command.OverrideLimit, &command.Override)
	return t.completing(cmd, runNames)
}

// overrideFlags adds the flags that lift rules.
func overrideFlags(cmd *cobra.Command, limit *bool, rules *[]record.Rule) {
	cmd.Flags().BoolVar(limit, "override-limit", false, "do not wait for nodes that are down, for missing copies, or for the rules of the cluster; --reason is required")
	names := record.RuleNames(record.Rules)
	cmd.Flags().Var((*ruleList)(rules), "override", "lift one `rule`: "+strings.Join(names, ", ")+"; repeatable; --reason is required")
	_ = cmd.RegisterFlagCompletionFunc("override", cobra.FixedCompletions(names, cobra.ShellCompDirectiveNoFileComp))
}

// ruleList is the value of --override.
type ruleList []record.Rule

func (l *ruleList) String() string { return strings.Join(record.RuleNames(*l), ",") }

func (l *ruleList) Type() string { return "rules" }

func (l *ruleList) Set(given string) error {
	for name := range strings.SplitSeq(given, ",") {
		if !slices.Contains(record.Rules, record.Rule(name)) {
			return fmt.Errorf("the rules are %s", strings.Join(record.RuleNames(record.Rules), ", "))
		}
		*l = append(*l, record.Rule(name))
	}
	return nil
}

// checkOverride refuses these flags without a reason.
func checkOverride(limit bool, rules []record.Rule, reason string) error {
	switch {
	case limit && reason == "":
		return usagef("--override-limit requires --reason: why the cluster can spare more nodes")
	case len(rules) > 0 && reason == "":
		return usagef("--override requires --reason: why that is safe")
	}
	return nil
}

func (t *tool) runApprove() *cobra.Command {
	return t.approvalCommand(record.VerbApprove, "Approve a run or a stage that waits for approval",
		"Approve a run or a stage that waits for approval. Without --stage, this approves whatever waits now. If that is a stage,\nreplictl names it, and on a terminal asks first.")
}

func (t *tool) runReject() *cobra.Command {
	return t.approvalCommand(record.VerbReject, "End a run that waits for an approval",
		"Reject a run or a stage that waits for approval: the run ends CANCELLED. The work of earlier stages is not undone.\nWithout --stage, this rejects whatever waits now.")
}

// approvalCommand sends a command about a run, or a stage of it, that waits for its approval.
func (t *tool) approvalCommand(verb record.Verb, short, long string) *cobra.Command {
	command, yes := record.Command{Verb: verb}, false
	cmd := &cobra.Command{Use: string(verb) + " RUN", Short: short, Long: long, Args: needs("RUN"),
		RunE: func(cmd *cobra.Command, args []string) error { return t.decide(cmd.Context(), args[0], command, yes) }}
	cmd.Flags().BoolVar(&yes, "yes", false, "do not ask, even without --stage")
	cmd.Flags().StringVar(&command.Stage, "stage", "", "the `stage` that waits for its approval")
	cmd.Flags().StringVar(&command.Reason, "reason", "", "the reason, recorded with the event")
	return t.completing(cmd, runNames)
}

// decide approves or rejects what waits for that. Where no stage was given and one waits, the command names it: it is refused if the run has moved on,
// and who repeats the command by mistake sees that it is about another stage now.
func (t *tool) decide(ctx context.Context, name string, command record.Command, yes bool) error {
	return t.withRun(ctx, name, func(c *client.Client, runID string) error {
		if command.Stage != "" {
			return t.send(ctx, c, runID, command)
		}
		run, err := c.Run(ctx, runID)
		if err != nil {
			return err
		}
		if w := run.Waiting; w != nil && w.For == record.WaitApproval && w.Stage != "" {
			command.Stage = w.Stage
			about := "stage " + w.Stage + " of run " + runID + " waits for its approval"
			if message := field(w.Data, "message"); message != "" {
				about += ": " + message
			}
			t.noteWrapped(about)
			if t.asks && !yes {
				question := "Approve it? [y/N] "
				if command.Verb == record.VerbReject {
					question = "Reject it, which ends the run? [y/N] "
				}
				if err := t.ask(ctx, question, "nothing was changed"); err != nil {
					return err
				}
			}
		}
		return t.send(ctx, c, runID, command)
	})
}

func (t *tool) runCancel() *cobra.Command {
	command := record.Command{Verb: record.VerbCancel}
	cmd := &cobra.Command{Use: "cancel RUN", Short: "Cancel a run", Args: needs("RUN"),
		Long: `Cancel a run: no further action starts. The run waits for its running actions, and for stages that run together to end.
With --kill, it stops them instead. Finished work is not undone, but the run exits its maintenance.`,
		RunE: func(cmd *cobra.Command, args []string) error { return t.command(cmd.Context(), args[0], command) }}
	cmd.Flags().StringVar(&command.Reason, "reason", "", "the reason, recorded with the event")
	cmd.Flags().BoolVar(&command.Kill, "kill", false, "stop the actions in flight instead of waiting for them")
	return t.completing(cmd, runNames)
}

// command sends a command to a run and shows the run after it.
func (t *tool) command(ctx context.Context, name string, command record.Command) error {
	return t.withRun(ctx, name, func(c *client.Client, runID string) error { return t.send(ctx, c, runID, command) })
}

func (t *tool) send(ctx context.Context, c *client.Client, runID string, command record.Command) error {
	run, err := c.Command(ctx, runID, command)
	if err != nil {
		return err
	}
	return t.one(run, func(w io.Writer) {
		writeRun(w, &run)
		if command.Verb == record.VerbCancel || command.Verb == record.VerbReject {
			writeNotUndone(w, &run)
		}
	})
}

// writeNotUndone says on how many nodes the run has done something that its end does not undo.
func writeNotUndone(w io.Writer, run *record.Run) {
	touched, all := 0, 0
	for state, n := range run.Counts {
		all += n
		switch state {
		case record.NodePending, record.NodeAdded, record.NodeNotReached, record.NodeSkipped, record.NodeRemoved:
		default:
			touched += n
		}
	}
	if touched > 0 {
		_, _ = fmt.Fprintf(w, "what was done on %d of %d %ss is not undone: replictl run nodes %s\n", touched, all, noun(run), run.ID)
	}
}

// writeRun writes a run after a command.
func writeRun(w io.Writer, run *record.Run) {
	_, _ = fmt.Fprintf(w, "run %s of %s on %s: %s\n", run.ID, run.Playbook.Name, placeText(run.Cluster), run.State)
	for _, line := range maintenanceLines(run) {
		_, _ = fmt.Fprintln(w, line)
	}
	if run.Waiting != nil {
		_, _ = fmt.Fprintln(w, waitingText(run.Waiting.Message))
	}
}
