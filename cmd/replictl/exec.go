package main

import (
	"slices"

	"github.com/spf13/cobra"

	"github.com/replicante-io/playbooks/cmd/replictl/internal/exit"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/render"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/usage"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
)

func execCommand(t *tool) *cobra.Command {
	var asked record.ExecRequest
	cmd := &cobra.Command{Use: "exec ACTION", Short: "Run a read-only action on nodes, and show the output", Args: usage.Needs("ACTION"),
		Long: `Run an action on the nodes of a cluster, and print a row for each node. Identical output is printed only once, and the
most common output comes first. Use -o wide to print the output of every node.

The action must have read_only: true in the agent's config file. It gets no arguments, and does not wait for runs to finish.

The exit code is 3 unless the action has succeeded on every chosen node.`,
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if asked.Timeout <= 0 || asked.Timeout > record.MaxExecTimeout {
				return exit.Usagef("--timeout must be above 0s and at most %s\n  Use a playbook for actions that take longer.", record.MaxExecTimeout)
			}
			asked.Action = args[0]
			asked.Cluster, err = t.find.ClusterFor(cmd.Context(), "")
			if err != nil {
				return err
			}
			c, err := t.conn.Client()
			if err != nil {
				return err
			}
			result, err := c.Exec(cmd.Context(), asked)
			if err != nil {
				return err
			}
			return showExec(t, &result)
		}}
	f := cmd.Flags()
	f.StringP("cluster", "c", "", "the `cluster`")
	f.StringVar(&asked.Where, "where", "", "only nodes for which this `expression` is true")
	f.StringArrayVar(&asked.Nodes, "node", nil, "only this `node`; repeatable")
	f.DurationVar(&asked.Timeout, "timeout", record.DefaultExecTimeout, "how long to wait for each node, at most 20s")
	return cmd
}

func showExec(t *tool, result *record.Exec) error {
	if err := t.List(result, render.Exec(result)); err != nil {
		return err
	}
	if t.ForPeople() && len(result.Disabled) > 0 {
		t.NoteWrapped("disabled nodes are skipped: " + text.List(result.Disabled))
	}
	if slices.ContainsFunc(result.Answers, func(g record.ExecGroup) bool { return g.Result != record.ExecDone }) {
		return &exit.Status{Code: exit.Failed}
	}
	return nil
}
