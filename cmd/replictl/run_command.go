package main

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/cmd/internal/flags"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/exit"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/lookup"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/render"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/usage"
	"github.com/replicante-io/playbooks/record"
)

func (t *tool) runPause() *cobra.Command {
	command := record.Command{Verb: record.VerbPause}
	cmd := &cobra.Command{Use: "pause RUN", Short: "Pause a run, so that it starts no new actions", Args: usage.Needs("RUN"),
		Long: `Pause a run, so that it starts no new actions until you resume it. Stages that the playbook lists under "together" finish
first. A run in maintenance first finishes its current batch and exits maintenance. It re-enters maintenance when resumed.

A paused campaign starts no new child runs. Its existing child runs continue, unless you give --all.`,
		RunE: func(cmd *cobra.Command, args []string) error { return t.command(cmd.Context(), args[0], command) }}
	cmd.Flags().StringVar(&command.Reason, "reason", "", "the reason, recorded with the event")
	cmd.Flags().BoolVar(&command.All, "all", false, "also pause a campaign's child runs")
	return t.complete.Args(cmd, lookup.Runs)
}

func (t *tool) runResume() *cobra.Command {
	command, yes := record.Command{Verb: record.VerbResume}, false
	cmd := &cobra.Command{Use: "resume RUN", Short: "Continue a run that is paused, or is waiting because nodes are down", Args: usage.Needs("RUN"),
		Long: `Continue a paused run.

If the run has paused because a node is gone, that node stops counting as down, and the run may stop another node at once.
replictl says so first and, on a terminal, asks you to confirm.

--override lets the run ignore the named rule. --override-limit overrides four rules at once: limit, copies, guard and
window. Both flags also work on a run that is blocked by a rule but not paused.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := checkOverride(command.OverrideLimit, command.Override, command.Reason); err != nil {
				return err
			}
			return t.resume(cmd.Context(), args[0], command, yes)
		}}
	yesFlag(cmd, &yes)
	cmd.Flags().StringVar(&command.Reason, "reason", "", "the reason, recorded with the event")
	cmd.Flags().BoolVar(&command.All, "all", false, "also resume the child runs that were paused with --all")
	overrideFlags(cmd, &command.OverrideLimit, &command.Override)
	return t.complete.Args(cmd, lookup.Runs)
}

// resume sends a resume. It first warns if that makes a node which is still gone stop counting. A caller that may not read the run or
// the node gets no warning, and the command decides about its rights.
func (t *tool) resume(ctx context.Context, name string, command record.Command, yes bool) error {
	return t.withRun(ctx, name, func(c *client.Client, runID string) error {
		if run, err := c.Run(ctx, runID); err == nil && run.PausedForGone() != "" {
			if n, err := c.Node(ctx, run.Cluster, run.PausedForGone()); err == nil && !n.Present && !n.Disabled {
				t.NoteWrapped("Node " + n.NodeID + " is still gone. After the resume it stops counting as down, and the run may stop another node at once.")
				if t.Asks && !yes {
					if err := t.Ask(ctx, "Resume without "+n.NodeID+"? [y/N] ", "nothing was changed"); err != nil {
						return err
					}
				}
			}
		}
		return t.send(ctx, c, runID, command)
	})
}

// overrideFlags adds the flags that override safety rules.
func overrideFlags(cmd *cobra.Command, limit *bool, rules *[]record.Rule) {
	cmd.Flags().BoolVar(limit, "override-limit", false, "do not wait for nodes that are down, for missing copies, or for the rules of the cluster; --reason is required")
	rulesFlag(cmd, rules)
}

// rulesFlag adds --override.
func rulesFlag(cmd *cobra.Command, rules *[]record.Rule) {
	names := record.RuleNames(record.Rules)
	cmd.Flags().Var((*ruleList)(rules), "override", "ignore this `rule` ("+strings.Join(names, ", ")+"); repeatable, and requires --reason")
	_ = cmd.RegisterFlagCompletionFunc("override", cobra.FixedCompletions(names, cobra.ShellCompDirectiveNoFileComp))
}

// ruleList is the value of --override.
type ruleList []record.Rule

func (l *ruleList) String() string { return strings.Join(record.RuleNames(*l), ",") }

func (l *ruleList) Type() string { return "rules" }

func (l *ruleList) Set(given string) error {
	for _, name := range flags.Split(given) {
		if !slices.Contains(record.Rules, record.Rule(name)) {
			return fmt.Errorf("the rules are %s", strings.Join(record.RuleNames(record.Rules), ", "))
		}
		*l = append(*l, record.Rule(name))
	}
	return nil
}

// checkOverride refuses --override-limit and --override without a reason.
func checkOverride(limit bool, rules []record.Rule, reason string) error {
	switch {
	case limit && reason == "":
		return exit.Usagef("--override-limit requires --reason\n  Give the reason why the cluster can spare more nodes.")
	case len(rules) > 0 && reason == "":
		return exit.Usagef("--override requires --reason\n  Give the reason why the override is safe.")
	}
	return nil
}

func (t *tool) runApprove() *cobra.Command {
	return t.approvalCommand(record.VerbApprove, "Approve a run or a stage that waits for approval",
		"Approve a run or a stage that waits for approval. Without --stage, the command answers the pending approval.\nIf a stage is waiting, replictl prints its name and, on a terminal, asks you to confirm.")
}

func (t *tool) runReject() *cobra.Command {
	return t.approvalCommand(record.VerbReject, "End a run that waits for an approval",
		"Reject a run or a stage that waits for approval: the run ends CANCELLED. The work of earlier stages is not undone.\nWithout --stage, the command answers the pending approval.")
}

func runConfirm(t *tool) *cobra.Command {
	return t.approvalCommand(record.VerbConfirm, "Confirm a waiting run or stage, even if you started the run",
		"Confirm a run or a stage that waits for a confirmation. To refuse, cancel the run.")
}

// approvalCommand returns the command that approves, rejects or confirms a run or a stage.
func (t *tool) approvalCommand(verb record.Verb, short, long string) *cobra.Command {
	command, yes := record.Command{Verb: verb}, false
	cmd := &cobra.Command{Use: string(verb) + " RUN", Short: short, Long: long, Args: usage.Needs("RUN"),
		RunE: func(cmd *cobra.Command, args []string) error { return t.decide(cmd.Context(), args[0], command, yes) }}
	yesFlag(cmd, &yes)
	cmd.Flags().StringVar(&command.Stage, "stage", "", "the `stage` that waits for its approval")
	cmd.Flags().StringVar(&command.Reason, "reason", "", "the reason, recorded with the event")
	return t.complete.Args(cmd, lookup.Runs)
}

// decide sends an approval, a rejection or a confirmation. Without --stage, it names the currently waiting stage in the request,
// so that the server refuses the command if the run has moved on. It also prints that stage, in case the operator has repeated the
// command by mistake and a different stage is now waiting.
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
			t.NoteWrapped(render.Question(runID, w))
			if t.Asks && !yes {
				question := map[record.Verb]string{record.VerbApprove: "Approve it", record.VerbReject: "Reject it, which ends the run", record.VerbConfirm: "Confirm it"}
				if err := t.Ask(ctx, question[command.Verb]+"? [y/N] ", "nothing was changed"); err != nil {
					return err
				}
			}
		}
		return t.send(ctx, c, runID, command)
	})
}

func (t *tool) runCancel() *cobra.Command {
	command := record.Command{Verb: record.VerbCancel}
	cmd := &cobra.Command{Use: "cancel RUN", Short: "Cancel a run", Args: usage.Needs("RUN"),
		Long: `Cancel a run, so that it starts no new actions. Running actions finish first, and so do stages that the playbook lists
under "together". With --kill, the run stops them instead. Finished work is not undone, but the run does exit maintenance.`,
		RunE: func(cmd *cobra.Command, args []string) error { return t.command(cmd.Context(), args[0], command) }}
	cmd.Flags().StringVar(&command.Reason, "reason", "", "the reason, recorded with the event")
	cmd.Flags().BoolVar(&command.Kill, "kill", false, "stop the actions in flight instead of waiting for them")
	return t.complete.Args(cmd, lookup.Runs)
}

// command sends a command to a run, and prints the run's new state.
func (t *tool) command(ctx context.Context, name string, command record.Command) error {
	return t.withRun(ctx, name, func(c *client.Client, runID string) error { return t.send(ctx, c, runID, command) })
}

func (t *tool) send(ctx context.Context, c *client.Client, runID string, command record.Command) error {
	run, err := c.Command(ctx, runID, command)
	if err != nil {
		return err
	}
	shown := render.Commanded(&run)
	if command.Verb == record.VerbCancel || command.Verb == record.VerbReject {
		const maxSample = 100
		inBatch, _ := c.RunNodes(ctx, runID, []string{string(record.NodeRunning), string(record.NodeCancelled)}, maxSample) // after an error, all count
		shown += render.NotUndone(&run, inBatch) + render.Suggestions(t.Width(render.MaxSuggestion), render.AfterCancel(&run)...)
	}
	return t.Show(run, shown)
}

func (t *tool) runResolve() *cobra.Command {
	var reason string
	cmd := &cobra.Command{Use: "resolve RUN NODE DONE|FAILED --reason WHY", Short: "Decide how an UNKNOWN node ended, or accept a FAILED one", Args: usage.Needs("RUN", "NODE", "DONE|FAILED"),
		Long: `Decide how an UNKNOWN node ended, or accept a FAILED one. Check the node first, because the run relies on your answer.

If the result of the node's action is not known:

  DONE    The step counts as done. If its stage is still open, the node continues with its next step. Otherwise the node
          ends DONE.
  FAILED  If the run still waits for the attempt, the attempt fails, and is repeated if the step has attempts left (retry).
          An UNKNOWN node becomes FAILED, and still counts against max_failures.

In both cases the action no longer counts as running, so other runs may use the node. A run that has ended keeps its state.

DONE also accepts a FAILED node that is in fact healthy. The step or health check that failed counts as done, and is not
repeated. If the node has work left, it continues in its open stage, or else becomes INCOMPLETE. Use replictl run retry to
finish an INCOMPLETE node.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			state := record.NodeState(strings.ToUpper(args[2]))
			if state != record.NodeDone && state != record.NodeFailed {
				return exit.Usagef("%q is not a valid result\n  Use DONE or FAILED.", args[2])
			}
			if reason == "" {
				return exit.Usagef("the reason is missing\n  Give it with --reason, for example what you saw on the node.")
			}
			return t.resolve(cmd.Context(), args[0], record.Command{Verb: record.VerbResolve, Node: args[1], State: state, Reason: reason})
		}}
	cmd.Flags().StringVar(&reason, "reason", "", "how you verified the result, recorded with the event")
	return t.complete.Args(cmd, lookup.Runs, lookup.ResolvableNodes, lookup.Fixed(string(record.NodeDone), string(record.NodeFailed)))
}

// resolve sends an operator's decision about a node, and prints the new state of the run and the node.
func (t *tool) resolve(ctx context.Context, name string, command record.Command) error {
	return t.withRun(ctx, name, func(c *client.Client, runID string) error {
		run, err := c.Command(ctx, runID, command)
		if err != nil {
			return err
		}
		node, err := c.RunNode(ctx, runID, command.Node)
		if err != nil {
			return fmt.Errorf("node %s of run %s is resolved as %s, but cannot be shown: %w", command.Node, runID, command.State, err)
		}
		return t.Show(run, render.Resolved(&node, &run))
	})
}
