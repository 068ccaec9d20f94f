package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
	"github.com/replicante-io/playbooks/store/sqlite"
)

// bootstrapName is the name of the tokens that "auth bootstrap" creates, and the ID of their binding.
const bootstrapName = "bootstrap"

func authCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "auth", Short: "Create the first administrator's token", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() }}
	cmd.AddCommand(authBootstrapCommand())
	return cmd
}

func authBootstrapCommand() *cobra.Command {
	var ttl time.Duration
	cmd := &cobra.Command{Use: "bootstrap", Short: "Create a token with all permissions, and print it",
		Long: `Create a token with all permissions, and print it. Use it for the initial setup, or when all tokens are lost:
create tokens and bindings for people and programs (replictl auth), then revoke this token.

The token is written straight into the primary store. Anybody who can read the configuration of a replicore process can do this.`}
	cmd.Flags().DurationVar(&ttl, "ttl", time.Hour, "the `duration` after which the token expires")
	return onStore(cmd, existing(config.LoadStore), &store.Config{Shared: true}, func(ctx context.Context, _ config.Core, s store.Store) error {
		if ttl <= 0 {
			return errors.New("--ttl must be more than 0")
		}
		text, token, err := saveAdministrator(ctx, s, record.Token{Name: bootstrapName}, record.Binding{ID: bootstrapName, Token: bootstrapName}, ttl)
		if err != nil {
			return err
		}
		fmt.Fprintf(cmd.ErrOrStderr(), "token %s expires at %s; it is shown only now\n", token.ID, token.ExpireTS.Format(time.RFC3339))
		fmt.Fprintln(cmd.OutOrStdout(), text)
		return nil
	})
}

// saveAdministrator stores a new token with an admin binding, and returns the token's secret text. The caller must set the same
// token name or user in both records.
func saveAdministrator(ctx context.Context, s store.Store, token record.Token, binding record.Binding, life time.Duration) (string, record.Token, error) {
	text := access.NewTokenText()
	token.Kind, token.Hash, token.CreatedTS = record.TokenAPI, access.HashToken(text), record.Now()
	token.ID, token.ExpireTS = access.TokenID(token.Hash), token.CreatedTS.Add(life)
	binding.Role, binding.Clusters, binding.Playbooks, binding.CreatedTS = record.RoleAdmin, []string{"*"}, []string{"*"}, token.CreatedTS
	return text, token, inTerm(ctx, s, func(term int64) error {
		if err := store.SaveBinding(ctx, s, term, binding, nil); err != nil {
			return err
		}
		return store.SaveToken(ctx, s, term, token, nil)
	})
}

// existing wraps a config loader so that it fails if the SQLite file does not exist. Opening the store would otherwise create it.
func existing(load func(string, *pflag.FlagSet) (config.Core, error)) func(string, *pflag.FlagSet) (config.Core, error) {
	return func(file string, flags *pflag.FlagSet) (config.Core, error) {
		core, err := load(file, flags)
		if embedded := core.Store.File(); err == nil && embedded != "" {
			if _, missing := os.Stat(embedded); errors.Is(missing, fs.ErrNotExist) {
				err = cmp.Or(sqlite.CheckNotVanished(embedded), fmt.Errorf("%s does not exist: %w", embedded, errEmptyStore))
			}
		}
		return core, err
	}
}

// inTerm calls write() with the store's current term. It retries if a new term begins meanwhile.
func inTerm(ctx context.Context, s store.Store, write func(term int64) error) error {
	for {
		term, err := s.Term(ctx)
		if errors.Is(err, store.ErrNotFound) {
			return errEmptyStore
		}
		if err != nil {
			return err
		}
		if err := write(term.Term); !errors.Is(err, store.ErrStaleTerm) {
			return err
		}
	}
}
