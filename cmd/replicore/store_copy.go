package main

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/replicante-io/playbooks/cmd/internal/provision"
	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/store"
)

func storeCopyCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "copy", Short: "Move the primary store from a SQLite file to MongoDB",
		Long: `Copy all records from a SQLite file to the configured MongoDB, and compare both sides. Then mark the file as moved, so
that replicore refuses it. Stop replicore first, and back up the file: going back is a restore.

The database in MongoDB must never have had a leader, so start replicore on it only after the copy. If the copy is
interrupted, run the command again.`}
	from := cmd.Flags().String("from", "", "the SQLite `file`, such as /var/lib/replicante/core.db")
	return onStore(cmd, config.LoadStore, &store.Config{}, func(_ context.Context, core config.Core, s store.Store) error {
		ctx := cmd.Context() // a copy may take longer than storeTimeout, and each of its requests has a timeout
		target, isTarget := s.(store.CopyTarget)
		switch {
		case *from == "":
			return errors.New("--from is missing\n  Name the SQLite file, such as --from /var/lib/replicante/core.db")
		case !isTarget:
			return fmt.Errorf("store.url is %s, but the target of a copy must be MongoDB\n  Give the new configuration with --config", core.Store)
		}
		name := fmt.Sprintf("database %s of %s", core.Store.Database, core.Store)
		err := provision.CopyStore(ctx, strings.TrimPrefix(*from, "sqlite://"), target, name, cmd.ErrOrStderr())
		switch {
		case ctx.Err() != nil && err != nil:
			return errors.New("the copy was interrupted\n  Run this command again")
		case errors.Is(err, store.ErrUnavailable):
			return fmt.Errorf("%w\n  Nothing is lost. Run this command again", err)
		case err != nil:
			return err
		}
		fmt.Fprintf(cmd.OutOrStdout(), "the store has moved to %s\n  If etcd is new, run replicore store adopt-etcd before you start replicore.\n", name)
		return nil
	})
}
