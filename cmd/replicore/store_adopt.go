package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/replicante-io/playbooks/cmd/internal/replica"
	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/store"
)

func storeAdoptCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "adopt-etcd", Short: "Bind etcd to this primary store",
		Long: `Bind etcd to this primary store, and replace any earlier binding. Use this after etcd was set up
again, or after the store was replaced on purpose. Do not use it while replicore processes run with this etcd and another store.

Replicore processes refuse to lead while etcd is unbound or bound to another store, because terms of different stores cannot be
compared.`}
	return onStore(cmd, existing(config.LoadCore), &store.Config{Shared: true}, func(ctx context.Context, core config.Core, s store.Store) error {
		term, err := s.Term(ctx)
		if errors.Is(err, store.ErrNotFound) {
			return errEmptyStore
		}
		if err != nil {
			return err
		}
		credentials, err := core.Etcd.TLS.Credentials(nil)
		if err != nil {
			return fmt.Errorf("etcd.tls: %w", err)
		}
		client, err := replica.Connect(core.Etcd, credentials, nil)
		if err != nil {
			return err
		}
		defer func() { _ = client.Close() }()
		before, err := replica.AdoptEtcd(ctx, client, core.Etcd.Prefix, term)
		switch {
		case err != nil:
			return err
		case before == term.Installation:
			fmt.Fprintf(cmd.OutOrStdout(), "etcd already belongs to the store %s\n", term.Installation)
		case before == "":
			fmt.Fprintf(cmd.OutOrStdout(), "etcd now belongs to the store %s (term %d)\n", term.Installation, term.Term)
		default:
			fmt.Fprintf(cmd.OutOrStdout(), "etcd now belongs to the store %s (term %d); it belonged to %s before\n", term.Installation, term.Term, before)
		}
		return nil
	})
}
