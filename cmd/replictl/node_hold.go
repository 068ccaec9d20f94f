package main

import (
	"context"
	"errors"
	"time"

	"github.com/spf13/cobra"

	"github.com/replicante-io/playbooks/cmd/internal/holder"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/exit"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/layout"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/lookup"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/render"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/usage"
	"github.com/replicante-io/playbooks/record"
)

// holdFlags are the flags of both node hold and node release.
type holdFlags struct {
	holder, reason string
	timeout        time.Duration
	noWait         bool
}

func (f *holdFlags) add(cmd *cobra.Command, waitsFor string) {
	cmd.Flags().StringVar(&f.holder, "holder", "", "the holder's `name`, if several holders share a login")
	cmd.Flags().StringVar(&f.reason, "reason", "", "the reason, shown to others who are waiting and recorded in the audit log")
	cmd.Flags().DurationVar(&f.timeout, "timeout", time.Hour, "the `duration` to wait for "+waitsFor+"; 0 means no limit")
	cmd.Flags().BoolVar(&f.noWait, "no-wait", false, "do not wait for "+waitsFor)
}

func (f *holdFlags) connect(ctx context.Context, t *tool, node string) (*holder.Holder, error) {
	if f.timeout < 0 {
		return nil, exit.Usagef("--timeout cannot be negative")
	}
	c, cluster, err := t.clientOfCluster(ctx)
	return &holder.Holder{Client: c, Cluster: cluster, Node: node, Name: f.holder, Say: t.Note, OnTerminal: t.DrawsErr}, err
}

// holdExit attaches the matching exit code to a busy or timeout error. It returns any other err, including nil, unchanged.
func holdExit(err error) error {
	switch {
	case errors.Is(err, holder.ErrBusy):
		return &exit.Status{Code: exit.Busy, Err: err}
	case errors.Is(err, holder.ErrTimeout):
		return &exit.Status{Code: exit.TimedOut, Err: err}
	}
	return err
}

func nodeHold(t *tool) *cobra.Command {
	var f holdFlags
	var ask record.HoldRequest
	var lasts time.Duration
	cmd := &cobra.Command{Use: "hold NODE [--cluster C]", Short: "Wait until the cluster can spare a node, and reserve the node for manual work", Args: usage.Needs("NODE"),
		Long: `Wait until the cluster can spare a node, and reserve the node for manual work. A primary first hands its role over.
The node counts as down until you run replictl node release. Repeat the command to extend the hold.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			switch {
			case lasts < time.Second || lasts > record.MaxHoldFor:
				return exit.Usagef("--for must be from 1s to 7d")
			case ask.OverrideFreeze && f.reason == "":
				return exit.Usagef("--override-freeze requires --reason\n  Give the reason why this hold cannot wait.")
			}
			if err := checkOverride(false, ask.Override, f.reason); err != nil {
				return err
			}
			h, err := f.connect(cmd.Context(), t, args[0])
			if err != nil {
				return err
			}
			ask.Reason, ask.For = f.reason, lasts.String()
			_, err = h.Acquire(cmd.Context(), ask, f.timeout, f.noWait, func(status record.HoldStatus) error {
				defer t.Suggest(render.ReleaseSuggestion(status.Hold))
				return t.Show(status, "node "+h.Node+" of cluster "+h.Cluster+" is held (run "+status.RunID+"); the hold becomes overdue at "+layout.When(status.Hold.ExpiresTS)+"\n")
			})
			if rules := refusingRules(err); rules != nil {
				return &hinted{error: err, next: []render.Suggestion{render.OverrideAtHold(record.NodeKey{Cluster: h.Cluster, Node: h.Node}, f.holder, ask, rules...)}}
			}
			return holdExit(err)
		}}
	f.add(cmd, "the hold to be granted")
	cmd.Flags().DurationVar(&lasts, "for", record.DefaultHoldFor, "the `duration` after which the hold is reported as overdue; the node stays held")
	cmd.Flags().BoolVar(&ask.OverrideFreeze, "override-freeze", false, "hold the node even if the cluster is frozen; --reason is required")
	cmd.Flags().BoolVar(&ask.Machine, "machine", false, "hold the other nodes of the node's machine too, for example to reboot it")
	rulesFlag(cmd, &ask.Override)
	return t.complete.Args(cmd, lookup.Nodes)
}

func nodeRelease(t *tool) *cobra.Command {
	var f holdFlags
	var force bool
	cmd := &cobra.Command{Use: "release NODE [--cluster C]", Short: "Release a held node, and wait until it is healthy", Args: usage.Needs("NODE"),
		Long: "Release your own hold, or one that is overdue, and wait until the node is healthy again. If nobody holds the node,\nthe command still succeeds. With --force, it then accepts the data of a replica that has missed writes,\nor of a server that has left its cluster on purpose.",
		RunE: func(cmd *cobra.Command, args []string) error {
			if force && f.reason == "" {
				return exit.Usagef("--force requires --reason\n  Give the reason why the holder cannot release the node.")
			}
			h, err := f.connect(cmd.Context(), t, args[0])
			if err == nil {
				_, err = h.Client.Node(cmd.Context(), h.Cluster, h.Node) // without this check, releasing a misspelt node name would succeed
			}
			if err != nil {
				return err
			}
			status, err := h.End(cmd.Context(), record.ReleaseRequest{Own: f.holder != "" && !force, Force: force, Reason: f.reason}, f.timeout, f.noWait)
			if err != nil {
				return holdExit(err)
			}
			return t.Show(status, "")
		}}
	f.add(cmd, "the node to become healthy")
	cmd.Flags().BoolVar(&force, "force", false, "release someone else's hold, even if it is not overdue; --reason is required")
	return t.complete.Args(cmd, lookup.Nodes)
}
