package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/replicante-io/playbooks/cmd/repliagent/internal/inspect"
	"github.com/replicante-io/playbooks/cmd/repliagent/internal/login"
	"github.com/replicante-io/playbooks/cmd/repliagent/internal/prompt"
)

func inspectCommand() *cobra.Command {
	var o login.Flags
	var format string
	cannotTell := func(err error) error { return &exitError{inspect.Unknown.ExitCode(), err} }
	cmd := &cobra.Command{Use: "inspect", Short: "Report a server's health, and what a restart would do; needs no installation",
		Long: `Find the database server on this machine, and report its health, its role, what a restart in place would change, and whether
it would lose data or not come back, also after a reboot. The command needs no config file and no control plane. It changes nothing,
and writes no file.

If several servers match the flags, the command checks them all, and reports the worst first. It then prompts for nothing. To give
a login, choose one server with --address.

Run it as root or as the server's user. It logs in as the server's own user at the Unix socket, or with the password in Redis's file.
If the server needs another login, the command prompts for one at a terminal. The driver may send a login that you give to the other
members of the cluster, and the report lists them.

The report is no permission to restart. It says what was not checked.

Exit: 0 no problem found, 1 a warning, 2 a harm or an unhealthy server, 3 cannot tell. With several servers, the exit code is
the worst, in the order 2, 1, 3, 0.`,
		Example: `  sudo repliagent inspect
  sudo repliagent inspect --accept manual_start
  repliagent inspect --address 127.0.0.1:6380 --user monitor --password-file pw -o json`,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) > 0 { // do not repeat them, because one may be a password
				return cannotTell(errors.New("inspect takes no arguments; give the server with --address, and a password with --password-file"))
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			if format != "text" && format != "json" {
				return cannotTell(fmt.Errorf("--output must be text or json, not %q", format))
			}
			_ = forbidCoreDumps() // the report is useful even where the kernel refuses this
			report := inspect.Run(cmd.Context(), o, prompt.New(os.Stdin, cmd.ErrOrStderr()))
			if format == "json" {
				encoder := json.NewEncoder(cmd.OutOrStdout())
				encoder.SetIndent("", "  ")
				err = encoder.Encode(report)
			} else {
				err = report.Print(cmd.OutOrStdout())
			}
			if err != nil {
				return cannotTell(err)
			}
			if report.State != inspect.OK {
				return &exitError{code: report.State.ExitCode()}
			}
			return nil
		}}
	cmd.SetFlagErrorFunc(func(_ *cobra.Command, err error) error { return cannotTell(err) })
	cmd.Flags().SortFlags = false
	cmd.Flags().StringVar(&o.Driver, "driver", "", "the datastore's `driver` (default: found)")
	addLoginFlags(cmd.Flags(), &o, "")
	cmd.Flags().StringSliceVar(&o.Accept, "accept", nil, "`what` is intended, and causes no warning: manual_start, volatile_data, second_primary, passive_start")
	cmd.Flags().StringVarP(&format, "output", "o", "text", "the `format` of the report: text or json")
	return cmd
}
