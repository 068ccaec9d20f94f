package main

import (
	"os"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/replicante-io/playbooks/cmd/repliagent/internal/join"
	"github.com/replicante-io/playbooks/cmd/repliagent/internal/login"
)

func joinCommand() *cobra.Command {
	o := join.Options{Secret: new(readers).of}
	var showLog bool
	cmd := &cobra.Command{Use: "join URL[,URL…]", Short: "Make this machine a node: configure the agent and start it",
		Long: `Make this machine a node, using the command line that replictl node invite prints. The command detects the datastore, prompts
for missing settings, and tests the credentials. If they work, it gets a certificate, writes the agent's config file, and starts
the service.

The token comes from the variable REPLIAGENT_TOKEN, or from --token-file. On a terminal, join prompts for a missing token.

Without a terminal there are no prompts, so pass the settings as flags. Built-in actions stay disabled unless you allow them at
the prompt or with --allow.

For root, the files go to /etc/replicante and /var/lib/replicante-agent. For other users they go to
~/.local/share/replicante/NODE, and join prints the command that starts the agent.

One call joins one server. For each further server of the machine, run join again as root. That node gets the service
repliagent@CLUSTER-NODE, and a directory CLUSTER-NODE in /etc/replicante/nodes and in /var/lib/replicante-nodes.

Repeating the command is safe, and does not count as another use of the invitation. If the node has a config file, join
keeps the file and gets a certificate for the node.

Exit: 0 the node has joined, 1 an error occurred. If the node has joined but is not HEALTHY, join warns and exits with 0.`,
		Example: `  REPLIAGENT_TOKEN=rpl_… repliagent join https://core.example:16016
  repliagent join https://core.example:16016 --token-file token --user replicante --password-file pw --allow restart,patch`,
		Args: cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			if cmd.Flags().Changed("show-log") {
				o.ShowLog = &showLog
			}
			return join.Run(cmd.Context(), args, o, os.Stdin, cmd.OutOrStdout())
		}}
	flags := cmd.Flags()
	flags.SortFlags = false
	flags.StringVar(&o.Token, "token", "", "the `token` of the invitation, which the process list then shows; - reads it from the standard input")
	flags.StringVar(&o.TokenFile, "token-file", "", "the `file` that contains the invitation's token")
	flags.StringVar(&o.Node, "node", "", "the `name` of the node (default: the host name)")
	flags.StringSliceVar(&o.Allow, "allow", nil, "the built-in `actions` to allow: restart, upgrade, upgrade_series, patch, reboot; or none")
	flags.StringVar(&o.Driver, "driver", "", "the datastore's `driver`, \"service\" for any systemd unit, or \"none\" (default: found)")
	addLoginFlags(flags, &o.Flags, "; join keeps a copy")
	flags.StringVar(&o.Unit, "unit", "", "the systemd `unit` of the server (default: found)")
	flags.StringVar(&o.RestartCommand, "restart-command", "", "the shell `command` that restarts the server if it has no systemd unit")
	flags.StringSliceVar(&o.Packages, "packages", nil, "the datastore's `packages`, or none (default: found)")
	flags.StringVar(&o.Primary, "primary", "", "what runs do with a primary that has no failover manager: `hand_over` moves its role, in_place stops it, skip leaves it out")
	addHandOverFlags(flags, &o.HandOver)
	flags.BoolVar(&showLog, "show-log", false, "let runs quote the log entry that ends a failed start, which can contain passwords or data")
	flags.StringVar(&o.Dir, "dir", "", "keep all files in this `directory`, and do not use a systemd service")
	flags.BoolVar(&o.NoStart, "no-start", false, "do not start the service")
	return cmd
}

// addLoginFlags adds the flags for a server's address and login. The text ofPasswords ends the help of each password file.
func addLoginFlags(flags *pflag.FlagSet, o *login.Flags, ofPasswords string) {
	flags.StringVar(&o.Address, "address", "", "the `address` of the server (default: found)")
	flags.StringVar(&o.User, "user", "", "the driver's `user` in the datastore")
	flags.StringVar(&o.PasswordFile, "password-file", "", "the `file` with the password for --user"+ofPasswords)
	flags.BoolVar(&o.UseTLS, "tls", false, "use TLS for the datastore, with the system's root certificates")
	flags.StringVar(&o.TLS.CAFile, "tls-ca-file", "", "the `file` with the datastore's root certificates")
	flags.StringVar(&o.TLS.CertFile, "tls-cert-file", "", "the `file` with the driver's certificate")
	flags.StringVar(&o.TLS.KeyFile, "tls-key-file", "", "the `file` with the key for --tls-cert-file")
	flags.StringVar(&o.TLS.Verify, "tls-verify", "", "set to `ca` to accept a certificate that does not name the server's address")
	flags.StringArrayVar(&o.DriverOptions, "option", nil, "an option of the driver, as `NAME=VALUE`; may be repeated")
	flags.StringVar(&o.Sentinel.Address, "sentinel", "", "the `address` of a Redis Sentinel (default: found)")
	flags.StringVar(&o.Sentinel.Name, "sentinel-name", "", "the `name` under which Sentinel monitors the primary")
	flags.StringVar(&o.Sentinel.User, "sentinel-user", "", "the driver's `user` in Sentinel")
	flags.StringVar(&o.SentinelPasswordFile, "sentinel-password-file", "", "the `file` with the password for --sentinel-user"+ofPasswords)
}
