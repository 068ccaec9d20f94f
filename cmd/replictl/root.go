package main

import (
	"context"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/internal/version"
	"github.com/replicante-io/playbooks/internal/yamltree"
	"github.com/replicante-io/playbooks/record"
)

// terminal is what the tool reads from and writes to.
type terminal struct {
	in       io.Reader
	out, err io.Writer
	asks     bool              // there is a person who can answer questions
	draws    bool              // out can be drawn on
	drawsErr bool              // err can be drawn on
	size     func() (int, int) // columns and lines
	now      func() time.Time  // nil: the clock
}

// tool is one invocation.
type tool struct {
	warned []string // the warnings that were shown: each is shown once

	terminal
	settings
	connected *client.Client
	stream    stream        // called by the client about the stream of events that it follows; set before it does
	typed     []string      // the arguments of the command line
	patience  time.Duration // how long calls are repeated; 0: as long as clients do
	parsed    bool          // arguments and flags were valid: errors are no longer about usage
}

// execute runs one command line and returns its exit code.
func execute(ctx context.Context, args []string, t terminal) int {
	if t.now == nil {
		t.now = record.Now
	}
	args = withoutCarriageReturns(args)
	results := &output{Writer: t.out}
	t.out = results
	tool := &tool{terminal: t, typed: args}
	root := tool.root()
	if len(args) > 0 && strings.HasPrefix(args[0], cobra.ShellCompRequestCmd) {
		withoutQuotes(root)
	}
	root.SetArgs(args)
	root.SetIn(t.in)
	root.SetOut(t.out)
	root.SetErr(t.err)
	cmd, err := root.ExecuteContextC(ctx)
	if err != nil && !tool.parsed {
		err = usagef("%w\nUsage: %s (see %s --help)", err, cmd.UseLine(), cmd.CommandPath())
	}
	if results.isClosed() {
		return exitError
	}
	code := tool.conclude(ctx, cmd, err)
	if code == exitDone && results.err != nil {
		tool.note("replictl: write the output: %v", results.err)
		return exitError
	}
	return code
}

func (t *tool) root() *cobra.Command {
	root := &cobra.Command{
		Use:   "replictl",
		Short: "Run playbooks over the nodes of clusters",
		Long: `replictl applies playbooks to a control plane, starts and watches runs, and sends them commands.

Environment: RCTL_SERVER, RCTL_CLUSTER, RCTL_CONTEXT, RCTL_TOKEN, RCTL_CA_FILE, RCTL_OUTPUT, RCTL_CONFIG. A flag wins over the
environment, and the environment over the context (see replictl context).

Exit codes:
  0    done
  1    error
  2    wrong usage
  3    the run ended FAILED
  4    the run ended CANCELLED
  5    no server could answer
  6    the run has not finished: it is paused, it waits for an approval, or --wait-timeout has passed
  130  interrupted with Ctrl-C; the run continues`,
		Version:                    version.Text(),
		SilenceErrors:              true,
		SilenceUsage:               true,
		Args:                       needsCommand,
		RunE:                       help,
		SuggestionsMinimumDistance: 2,
		PersistentPreRunE: func(cmd *cobra.Command, args []string) error {
			if err := cleanNames(cmd, args); err != nil {
				return err
			}
			if err := checkFilled(cmd); err != nil {
				return err
			}
			if err := checkVisible(cmd); err != nil {
				return err
			}
			if err := t.settings.load(cmd.Flags()); err != nil {
				return err
			}
			t.parsed = true
			return nil
		},
	}
	root.SetVersionTemplate("replictl {{.Version}}\n")
	root.SetFlagErrorFunc(wrongFlag)
	flags := root.PersistentFlags()
	flags.StringSliceP("server", "s", []string{"http://127.0.0.1:16016"}, "`URL`s of the control plane's replicas, separated by commas")
	flags.String("ca-file", "", "the `file` with the root certificates that verify the servers (default: those of the system)")
	flags.String("context", "", "the `name` of the context to use")
	flags.String("config", "", "the `file` with contexts (default: replictl/config.yaml in the user's configuration directory)")
	flags.StringP("output", "o", "table", "table, json or yaml")
	flags.String("log-level", "warn", "trace, debug, info, warn, error or off")
	flags.String("log-format", "text", "text or json")
	root.AddCommand(t.apply(), t.validate(), t.schema(), t.playbook(), t.schedule(), t.freeze(), t.plan(), t.run(), t.cluster(), t.node(), t.inventory(), t.leader(), t.replica(), t.page(), t.login(), t.logout(), t.auth(), t.audit(), t.notify(), t.contexts(), t.versionCommand())
	t.completeFlags(root)
	return root
}

// checkFilled rejects a flag that is given without a value, such as --where "$WHERE" where the variable is not set: it would select
// everything. A reason selects nothing, and context set empties settings.
func checkFilled(cmd *cobra.Command) error {
	var err error
	cmd.Flags().Visit(func(f *pflag.Flag) {
		empty := f.Value.String() == ""
		if list, ok := f.Value.(pflag.SliceValue); ok {
			empty = len(list.GetSlice()) == 0 || slices.Contains(list.GetSlice(), "")
		}
		if empty && err == nil && f.Name != "reason" && cmd.Name() != "set" {
			err = usagef("--%s has an empty value; leave it out, or give it one", f.Name)
		}
	})
	return err
}

// checkVisible rejects params and expressions with characters that were pasted with them and are not what they look like: a node would not be
// selected, or a command get another value.
func checkVisible(cmd *cobra.Command) error {
	if where := cmd.Flags().Lookup("where"); where != nil {
		if err := yamltree.CheckVisible(where.Value.String()); err != nil {
			return usagef("--where: %w", err)
		}
	}
	params, _ := cmd.Flags().GetStringArray("param") // none where the command has no such flag
	for _, param := range params {
		name, value, _ := strings.Cut(param, "=")
		if err := yamltree.CheckVisible(name); err != nil {
			return usagef("--param: the name: %w", err)
		}
		if err := yamltree.CheckVisible(value); err != nil {
			return usagef("--param %s: the value: %w", name, err)
		}
	}
	return nil
}

// group is a command that only has subcommands.
func group(use, short string, commands ...*cobra.Command) *cobra.Command {
	cmd := &cobra.Command{Use: use, Short: short, Args: needsCommand, RunE: help, SuggestionsMinimumDistance: 2}
	cmd.AddCommand(commands...)
	return cmd
}

func help(cmd *cobra.Command, _ []string) error { return cmd.Help() }

// client makes the client of the servers in the settings.
func (t *tool) client() (*client.Client, error) {
	if t.connected != nil {
		return t.connected, nil
	}
	var tls *transport.Credentials
	if t.caFile != "" {
		var err error
		if tls, err = transport.NewCredentials(transport.TLSFiles{CAFile: t.caFile}, nil); err != nil {
			return nil, usagef("read the roots of the servers: %w", err)
		}
	}
	c, err := client.New(client.Config{
		Servers: t.servers, TLS: tls, Token: t.token, Version: version.Text(), Patience: t.patience,
		Interrupted: func(err error) {
			if t.stream.interrupted != nil {
				t.stream.interrupted(err)
			}
		},
		Waiting: func(message string) {
			if t.stream.waiting != nil {
				t.stream.waiting(message)
			}
		},
		Delayed: func(reason error, left time.Duration) {
			if t.stream.interrupted == nil { // what shows a stream says so itself
				t.note("%v; trying again for up to %s", reason, left.Round(time.Second))
			}
		},
		Log: hclog.New(&hclog.LoggerOptions{Name: "replictl", Output: t.err,
			Level: hclog.LevelFromString(t.logLevel), JSONFormat: t.logFormat == "json"}),
	})
	if err != nil {
		return nil, &exit{code: exitUsage, err: err}
	}
	t.connected = c
	if t.choice != "" {
		t.note("%s", t.choice)
	}
	return c, nil
}

func (t *tool) versionCommand() *cobra.Command {
	return &cobra.Command{Use: "version", Short: "Print the version", Args: needs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			cmd.Println("replictl " + version.Text())
			return nil
		}}
}
