package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/replicante-io/playbooks/cmd/internal/provision"
)

func applyCommand() *cobra.Command {
	var a provision.Application
	var dir, user string
	cmd := &cobra.Command{Use: "apply FILE", Short: "Set up this machine as one of three, and start it", Args: cobra.ExactArgs(1),
		Long: `Set up this machine from the file that replicore prepare has written: its keys, a member of etcd, a member of MongoDB if the
file asks for one, replicore, and a login for replictl. Then start the services, or print the commands that start the programs.
The programs etcd and mongod have to be installed. Any other etcd or MongoDB on the machine stays as it is.

When you grow from one machine, apply the file there last. The command then stops replicore, backs up its store, and copies
the store to MongoDB.

The command checks the machine, MongoDB and the other machines before it writes. Repeating it is safe. It keeps your changes
to replicore.yaml, and keeps each file that it replaces as NAME.old-N.

On an empty machine, the members vote only after both other machines have said that they are new too. To join a control plane
that has run, give --replace.

If an earlier file had a wrong list of hosts, and this machine's etcd has never had a majority, the command starts etcd anew.
So does --rebuild, unless etcd has a majority. Both keep etcd's former data as member.old-N. A member of etcd that has lost its
data starts again only with --replace or --rebuild, and a member of MongoDB only with --replace. The command deletes no data.`,
		Example: "  replicore apply machines.yaml",
		RunE: func(cmd *cobra.Command, args []string) error {
			login, err := newLogin(user, cmd.OutOrStdout())
			if err != nil {
				return err
			}
			if a.Place, err = corePlace(dir); err != nil {
				return err
			}
			if hint := a.Place.Unused(cmd.Context(), dir); hint != "" {
				return fmt.Errorf("%s\n  To run the programs yourself, give --dir", hint)
			}
			a.File, a.Out, a.LogIn = args[0], cmd.OutOrStdout(), login.save
			a.AwaitInBackground = func() error { return awaitInBackground(a.Place) }
			return a.Run(cmd.Context())
		}}
	cmd.Flags().StringVar(&a.Host, "host", "", "the `name` of this machine in the file (default: the one with an address of this machine)")
	cmd.Flags().BoolVar(&a.Replace, "replace", false, "take the place of a machine that is lost, and remove its members from etcd and MongoDB")
	cmd.Flags().BoolVar(&a.DryRun, "dry-run", false, "make all checks, print what would be written, started and removed, and change nothing")
	cmd.Flags().BoolVar(&a.Rebuild, "rebuild", false, "build a new etcd, because its data is lost for good on two machines; give it on all three")
	cmd.MarkFlagsMutuallyExclusive("replace", "rebuild")
	cmd.Flags().StringVar(&dir, "dir", "", "keep all files in this `directory`, and do not use systemd services")
	cmd.Flags().StringVar(&user, "user", "", "the `name` of the administrator to log in (default: yours)")
	return cmd
}
