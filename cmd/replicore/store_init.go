package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/internal/yamltree"
	"github.com/replicante-io/playbooks/store"
)

func storeInitCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "init", Short: "Create the collections and indexes that are missing in the primary store",
		Long: `Create the collections and indexes that are missing in the primary store. A new leader does the same; use this command
to see errors earlier. Unlike a leader, this command also creates an empty store if the SQLite file has disappeared.

The store records how long finished runs are kept. It takes runs.finished_ttl from the configuration when it is created,
and again with --set-finished-ttl.`}
	options := &store.Config{Afresh: true}
	cmd.Flags().BoolVar(&options.SetFinishedTTL, "set-finished-ttl", false, "set the store's retention time for finished runs to the configured runs.finished_ttl")
	return onStore(cmd, config.LoadStore, options, func(ctx context.Context, core config.Core, s store.Store) error {
		if err := s.Init(ctx); err != nil {
			return err
		}
		term, err := s.Term(ctx)
		if err != nil {
			return err
		}
		fmt.Fprintf(cmd.OutOrStdout(), "the primary store %s is prepared: installation %s, schema %d, term %d, finished runs are kept for %s\n",
			core.Store, term.Installation, term.Schema, term.Term, yamltree.FormatDuration(term.FinishedTTL()))
		if configured := core.Runs.FinishedTTL; configured != term.FinishedTTL() {
			fmt.Fprintf(cmd.OutOrStdout(), "runs.finished_ttl of this configuration is %s; to set it in the store, add --set-finished-ttl\n",
				yamltree.FormatDuration(configured))
		}
		return nil
	})
}
