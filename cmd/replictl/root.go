package main

import (
	"context"
	"errors"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/cmd/internal/flags"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/complete"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/connection"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/console"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/exit"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/layout"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/lookup"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/settings"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/usage"
	"github.com/replicante-io/playbooks/internal/version"
)

// tool is the state of one replictl invocation. Its methods build and run the commands.
type tool struct {
	*console.Console
	settings *settings.Settings
	conn     *connection.Connection
	find     *lookup.Finder
	complete *complete.Completer
	parsed   bool // true once the command line is validated; later errors do not print the usage
}

func newTool(terminal console.Terminal, args []string) *tool {
	conn := &connection.Connection{Settings: &settings.Settings{}, Console: console.New(terminal)}
	find := &lookup.Finder{Connection: conn, Typed: args}
	return &tool{Console: conn.Console, settings: conn.Settings, conn: conn, find: find, complete: complete.New(find)}
}

// execute runs one command line and returns its exit code.
func execute(ctx context.Context, args []string, terminal console.Terminal) (code int) {
	args = usage.WithoutCarriageReturns(args)
	t := newTool(terminal, args)
	root := t.root()
	if len(args) > 0 && strings.HasPrefix(args[0], cobra.ShellCompRequestCmd) {
		complete.WithoutQuotes(root)
	}
	root.SetArgs(args)
	root.SetIn(t.In)
	root.SetOut(t.Out)
	root.SetErr(t.Err)
	cmd, err := root.ExecuteContextC(ctx)
	defer func() { code = diffExitCode(cmd, err, code) }()
	if err != nil && !t.parsed {
		err = exit.Usagef("%w\nUsage: %s (see %s --help)", err, cmd.UseLine(), cmd.CommandPath())
	}
	if errors.Is(t.OutputError(), syscall.EPIPE) { // the pipe was closed, for example by head, so exit silently
		return exit.Error
	}
	code = t.conclude(ctx, cmd, err)
	if code == exit.Done && t.OutputError() != nil {
		t.Note("replictl: write the output: %v", t.OutputError())
		return exit.Error
	}
	return code
}

func (t *tool) root() *cobra.Command {
	root := &cobra.Command{
		Use:   "replictl",
		Short: "Run playbooks over the nodes of clusters",
		Long: `replictl applies playbooks to a control plane, starts and watches runs, and sends them commands.

Environment: RCTL_SERVER, RCTL_CLUSTER, RCTL_CONTEXT, RCTL_TOKEN, RCTL_CA_FILE, RCTL_OUTPUT, RCTL_CONFIG. Flags override the
environment, which overrides the context (see replictl context).

Exit codes:
  0    done
  1    error (diff uses 1 to report differences)
  2    wrong usage (diff also uses 2 for errors)
  3    the run ended FAILED, or exec did not succeed on every node
  4    the run ended CANCELLED
  5    no server could answer
  6    the run has not finished: it is paused, it waits for an approval, or --wait-timeout has passed
  75   a hold with --no-wait would have to wait
  124  the --timeout of a hold or a release has passed
  130  interrupted with Ctrl-C; the run continues`,
		Version:                    version.Text(),
		SilenceErrors:              true,
		SilenceUsage:               true,
		Args:                       usage.NeedsCommand,
		RunE:                       help,
		SuggestionsMinimumDistance: 2,
		PersistentPreRunE: func(cmd *cobra.Command, args []string) error {
			if err := usage.Check(cmd, args); err != nil {
				return err
			}
			if err := t.settings.Load(cmd.Flags()); err != nil {
				return err
			}
			t.Format, t.parsed = t.settings.Format, true
			return nil
		},
	}
	root.SetVersionTemplate("replictl {{.Version}}\n")
	root.SetFlagErrorFunc(usage.WrongFlag)
	f := root.PersistentFlags()
	f.StringSliceP("server", "s", []string{"http://127.0.0.1:16016"}, "`URL`s of the replicore processes, separated by commas")
	f.String("ca-file", "", "the `file` with the root certificates that verify the servers (default: those of the system)")
	f.String("context", "", "the `name` of the context to use")
	f.String("config", "", "the `file` that contains the contexts (default: replictl/config.yaml in the user's configuration directory)")
	f.StringP("output", "o", "table", "the output format: table, wide (all columns), name (only names or ids), json or yaml")
	f.BoolVar(&t.NoHeaders, "no-headers", false, "print lists without their headers")
	f.String("log-level", "warn", "trace, debug, info, warn, error or off")
	f.String("log-format", "text", "text or json")
	addGroup(root, "Run playbooks", t.plan(), t.run(), t.schedule(), t.freeze())
	addGroup(root, "Write playbooks and other documents", t.apply(), diffCommand(t), t.validate(), t.playbook(), t.schema())
	addGroup(root, "Manage the fleet", t.node(), t.cluster(), execCommand(t), t.inventory(), t.page())
	addGroup(root, "Manage the control plane", doctor(t), t.replica(), t.leader(), t.notify())
	addGroup(root, "Log in and give access", t.login(), t.logout(), t.contexts(), t.auth(), t.audit())
	root.AddCommand(t.versionCommand())
	commandsFirst(root)
	addExamples(root)
	flags.AcceptDays(root)
	flags.ShortHelp(root)
	flags.AcceptSpaces(root)
	t.complete.Flags(root)
	return root
}

// group returns a command that only has subcommands.
func group(use, short string, commands ...*cobra.Command) *cobra.Command {
	cmd := &cobra.Command{Use: use, Short: short, Args: usage.NeedsCommand, RunE: help, SuggestionsMinimumDistance: 2}
	cmd.AddCommand(commands...)
	return cmd
}

func help(cmd *cobra.Command, _ []string) error { return cmd.Help() }

func (t *tool) versionCommand() *cobra.Command {
	return &cobra.Command{Use: "version", Short: "Print the version", Args: usage.Needs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			cmd.Println("replictl " + version.Text())
			return nil
		}}
}

// yesFlag adds --yes to a command that asks for confirmation.
func yesFlag(cmd *cobra.Command, yes *bool) {
	cmd.Flags().BoolVarP(yes, "yes", "y", false, "do not ask for confirmation")
}

// allClustersFlag adds --all-clusters to a command that defaults to the configured cluster. Package settings reads the flag.
func allClustersFlag(cmd *cobra.Command) {
	cmd.Flags().BoolP("all-clusters", "A", false, "for all clusters")
}

// calling returns a RunE function that creates the API client and passes it to the callback.
func (t *tool) calling(run func(ctx context.Context, c *client.Client, args []string) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		c, err := t.conn.Client()
		if err != nil {
			return err
		}
		return run(cmd.Context(), c, args)
	}
}

// listing returns a RunE function that reads a list and prints it. The table function is not called for JSON or YAML output.
func listing[T any](t *tool, read func(*client.Client, context.Context) ([]T, error), table func([]T) layout.Listing) func(*cobra.Command, []string) error {
	return t.calling(func(ctx context.Context, c *client.Client, _ []string) error {
		items, err := read(c, ctx)
		if err != nil {
			return err
		}
		return t.List(items, func(style layout.Style) string { return table(items)(style) })
	})
}
