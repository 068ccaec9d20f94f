package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/replicante-io/playbooks/cmd/internal/provision"
	"github.com/replicante-io/playbooks/cmd/internal/replica"
	"github.com/replicante-io/playbooks/cmd/internal/setup"
	"github.com/replicante-io/playbooks/internal/config"
)

// onFile sets up cmd to load the configuration, and to call do() with its one argument.
func onFile(cmd *cobra.Command, do func(core *config.Core, path string) error) *cobra.Command {
	cmd.Args = cobra.ExactArgs(1)
	file := cmd.Flags().String("config", "", "configuration `file` (default: the one that init or apply has written)")
	dir := cmd.Flags().String("dir", "", "the `directory` that replicore init or apply was given")
	cmd.MarkFlagsMutuallyExclusive("config", "dir")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if *file == "" {
			place, err := corePlace(*dir)
			if err != nil {
				return err
			}
			*file = place.File()
			if !setup.Exists(*file) {
				return fmt.Errorf("%s does not exist\n  Run this command on a control machine as root, or give --config or --dir", *file)
			}
		}
		core, err := config.LoadCore(*file, nil)
		if err != nil {
			return err
		}
		return do(&core, args[0])
	}
	return cmd
}

func storeBackupCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "backup FILE", Short: "Write a backup of the primary store",
		Long: `Write all records of the store, as they are at one moment, to a file that only you can read. replicore keeps working
meanwhile. An earlier file of that name is replaced only by a complete backup.`,
		Example: "  replicore store backup /backup/replicante.backup"}
	survivor := cmd.Flags().Bool("survivor", false, "read the remaining member of a MongoDB that has lost the other two")
	return onFile(cmd, func(core *config.Core, path string) error {
		return replica.Backup(cmd.Context(), core, path, *survivor, cmd.OutOrStdout())
	})
}

func storeRestoreCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "restore FILE", Short: "Replace the primary store with a backup",
		Long: `Replace all records of the store with those of a backup. Stop replicore on all control machines first. The next leader pauses
the runs that were open at the time of the backup.

If the present store can be read, the command first keeps a copy of it: NAME.old-N beside a SQLite file, or FILE.replaced-N
for MongoDB. The tokens, bindings and certificates that were revoked after the backup then stay revoked. Otherwise the command
lists the logins that it makes valid.

The command checks the whole file before it changes anything. If it is interrupted, run it again: it uses its first copy.`,
		Example: "  replicore store restore /backup/replicante.backup"}
	noCopy := cmd.Flags().Bool("no-copy", false, "keep no copy of the present store; what it has revoked still stays revoked")
	return onFile(cmd, func(core *config.Core, path string) error {
		if err := replica.Restore(cmd.Context(), core, path, !*noCopy, cmd.OutOrStdout()); err != nil {
			return err
		}
		fmt.Fprintln(cmd.OutOrStdout(), "\nStart replicore where it is stopped. Open runs then pause: see \"After a restore\" in docs/operations/backup.md.")
		return nil
	})
}

func storeRaiseCommand() *cobra.Command {
	var dir string
	cmd := &cobra.Command{Use: "raise-fcv", Short: "Finish an upgrade of the MongoDB that replicore apply has set up", Args: cobra.NoArgs,
		Long: `Raise the feature compatibility version (FCV) of the store to the series of MongoDB that all three machines run. Run it on
one of them. An earlier series cannot open the store afterwards, and the next series cannot open it before.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			place, err := corePlace(dir)
			if err != nil {
				return err
			}
			return provision.RaiseFCV(cmd.Context(), place, cmd.OutOrStdout())
		}}
	cmd.Flags().StringVar(&dir, "dir", "", "the `directory` that replicore apply was given")
	return cmd
}
