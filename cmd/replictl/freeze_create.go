package main

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/cmd/internal/flags"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/exit"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/render"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/usage"
	"github.com/replicante-io/playbooks/record"
)

func freezeCreate(t *tool) *cobra.Command {
	var spec record.FreezeSpec
	var length time.Duration
	var until string
	cmd := &cobra.Command{Use: "create FREEZE [--cluster C]", Short: "Freeze clusters from now on", Args: usage.Needs("FREEZE"),
		Long: `Freeze clusters from now on: no run starts in them, and open runs wait before their next batch. Without --for or --until,
the freeze lasts until it is deleted. To create a freeze that begins later or repeats, apply a Freeze document.`,
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if spec.To, err = freezeEnd(cmd, length, until, time.Now()); err != nil {
				return err
			}
			spec.Clusters = []string{record.AllClusters}
			if t.settings.ClusterGiven || !t.settings.AllClusters && len(spec.Selector) == 0 {
				cluster, err := t.find.ClusterFor(cmd.Context(), "")
				if err != nil {
					return err
				}
				spec.Clusters = flags.Split(cluster)
			}
			return createFreeze(cmd.Context(), t, &record.Freeze{Name: args[0], Spec: spec})
		}}
	f := cmd.Flags()
	f.StringP("cluster", "c", "", "the `clusters` or patterns, separated by commas")
	allClustersFlag(cmd)
	f.StringToStringVarP((*map[string]string)(&spec.Selector), "selector", "l", nil, "only clusters with these `labels`, such as env=production")
	f.DurationVar(&length, "for", 0, "end the freeze after this `duration`")
	f.StringVar(&until, "until", "", "end the freeze at this `time`, such as 03:00")
	f.StringVar(&spec.Reason, "reason", "", "the reason, shown to whoever starts a run")
	_ = cmd.RegisterFlagCompletionFunc("for", cobra.NoFileCompletions)
	return t.complete.Args(cmd)
}

// freezeEnd returns the time that --for or --until names, or nil if neither is given.
func freezeEnd(cmd *cobra.Command, length time.Duration, until string, now time.Time) (*time.Time, error) {
	end := now.Add(length).Truncate(time.Second)
	switch given := cmd.Flags().Changed("for"); {
	case !given && until == "":
		return nil, nil
	case given && until != "":
		return nil, exit.Usagef("--for and --until cannot be used together")
	case until != "":
		var err error
		if end, err = usage.ParseAt("--until", until, now); err != nil {
			return nil, err
		}
	}
	if !end.After(now) {
		return nil, exit.Usagef("the freeze would end at %s, and it is %s now\n  Give a later end.", render.Clock(end), render.Clock(now))
	}
	return &end, nil
}

// createFreeze stores a freeze and prints it. An existing freeze with the same name is replaced only if it has ended.
func createFreeze(ctx context.Context, t *tool, freeze *record.Freeze) error {
	for label := range freeze.Spec.Selector {
		if strings.HasSuffix(label, "!") {
			return exit.Usagef("--selector: a freeze cannot select by !=\n  Write the labels that the clusters have.")
		}
	}
	c, err := t.conn.Client()
	if err != nil {
		return err
	}
	var refused *client.Error
	switch old, err := c.Freeze(ctx, freeze.Name); {
	case err == nil && (old.Spec.To == nil || old.Spec.To.After(time.Now())):
		return exit.Failure("freeze "+freeze.Name+" exists already\n  Choose another name, or delete it first.", render.Suggest("see it", "freeze get "+freeze.Name))
	case err != nil && (!errors.As(err, &refused) || refused.Code != render.NotFound):
		return err
	}
	document, err := json.Marshal(freeze.Manifest())
	if err != nil {
		return err
	}
	stored, err := c.Apply(ctx, []client.File{{Name: "freeze", Data: document}})
	if errors.As(err, &refused) && len(refused.Problems) > 0 { // omit line and column: the user never saw the generated document
		return exit.Usagef("%s", refused.Problems[0].Message)
	} else if err != nil {
		return err
	}
	for _, item := range stored {
		for _, w := range item.Warnings {
			t.NoteWrapped("warning: " + w.Message)
		}
	}
	if now, err := c.Freeze(ctx, freeze.Name); err == nil { // the freeze is stored even if this read fails
		freeze = &now
	}
	return t.Show(freeze, render.Freeze(freeze)+render.Suggestions(t.Width(render.MaxSuggestion), render.Suggest("end it", "freeze delete "+freeze.Name)))
}
