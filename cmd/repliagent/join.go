package main

import (
	"os"

	"github.com/spf13/cobra"

	"github.com/replicante-io/playbooks/cmd/repliagent/internal/join"
)

func joinCommand() *cobra.Command {
	o := join.Options{Secret: new(readers).of}
	cmd := &cobra.Command{Use: "join URL[,URL…] --token TOKEN", Short: "Make this machine a node: write the agent's file, and start it",
		Long: `Make this machine a node, with the line that replictl node invite prints. This finds the datastore, asks for what it cannot
know, and tries the credentials. Only then it gets a certificate, writes the agent's file, and starts the service.

Without a terminal it asks nothing, and flags give the answers. Nothing is allowed without an answer or --allow.

Root gets /etc/replicante and /var/lib/replicante-agent. Other users get ~/.local/share/replicante/NODE, and the command that starts the agent.

You can repeat it, which uses nothing up. It keeps an existing file, and gets a certificate for the node that this names.`,
		Example: `  repliagent join https://core.example:16016 --token rpl_…
  repliagent join https://core.example:16016 --token-file token --user replicante --password-file pw --allow restart,patch`,
		Args: cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			return join.Run(cmd.Context(), args, o, os.Stdin, cmd.OutOrStdout())
		}}
	flags := cmd.Flags()
	flags.SortFlags = false
	flags.StringVar(&o.Token, "token", "", "the `token` of the invitation; - reads it from the standard input")
	flags.StringVar(&o.TokenFile, "token-file", "", "the `file` with that token")
	flags.StringVar(&o.Node, "node", "", "the `name` of the node (default: the host name)")
	flags.StringSliceVar(&o.Allow, "allow", nil, "the built-in `actions` to allow: restart, upgrade, patch, reboot; or none")
	flags.StringVar(&o.Driver, "driver", "", "the `driver`; service for any unit, none for no datastore (default: found)")
	flags.StringVar(&o.Address, "address", "", "the `address` of the server (default: found)")
	flags.StringVar(&o.User, "user", "", "the driver's `user` in the datastore")
	flags.StringVar(&o.PasswordFile, "password-file", "", "the `file` with that user's password; it is copied")
	flags.BoolVar(&o.UseTLS, "tls", false, "use TLS for the datastore, with the system's roots")
	flags.StringVar(&o.TLS.CAFile, "tls-ca-file", "", "the `file` with the datastore's roots")
	flags.StringVar(&o.TLS.CertFile, "tls-cert-file", "", "the `file` with the driver's certificate")
	flags.StringVar(&o.TLS.KeyFile, "tls-key-file", "", "the `file` with its key")
	flags.StringVar(&o.TLS.Verify, "tls-verify", "", "`ca` accepts a certificate that lacks the server's address")
	flags.StringArrayVar(&o.DriverOptions, "option", nil, "an option of the driver, as `NAME=VALUE`; may be repeated")
	flags.StringVar(&o.Sentinel.Address, "sentinel", "", "the `address` of a Redis Sentinel (default: found)")
	flags.StringVar(&o.Sentinel.Name, "sentinel-name", "", "the `name` under which it watches the primary")
	flags.StringVar(&o.Sentinel.User, "sentinel-user", "", "the driver's `user` in Sentinel")
	flags.StringVar(&o.SentinelPasswordFile, "sentinel-password-file", "", "the `file` with that user's password; it is copied")
	flags.StringVar(&o.Unit, "unit", "", "the systemd `unit` of the server (default: found)")
	flags.StringVar(&o.RestartCommand, "restart-command", "", "the shell `command` that restarts a server without a unit")
	flags.StringSliceVar(&o.Packages, "packages", nil, "the datastore's `packages`, or none (default: found)")
	flags.StringVar(&o.Primary, "primary", "", "for a primary that cannot hand its role over: `in_place` stops it, skip leaves it out")
	flags.StringVar(&o.Dir, "dir", "", "keep all files in this `directory`, and use no service")
	flags.BoolVar(&o.NoStart, "no-start", false, "do not start the service")
	return cmd
}
