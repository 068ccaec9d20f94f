// Package complete completes the arguments and flags of replictl in a shell.
package complete

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/replicante-io/playbooks/cmd/internal/contexts"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/lookup"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/render"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/settings"
	"github.com/replicante-io/playbooks/internal/escape"
	"github.com/replicante-io/playbooks/record"
)

// timeout limits how long tab completion waits for the server.
const timeout = 2 * time.Second

// Completer registers shell completion functions on commands.
type Completer struct{ find *lookup.Finder }

// New returns a completer that uses the Finder to look up names.
func New(find *lookup.Finder) *Completer { return &Completer{find} }

// Args sets up completion for cmd's arguments. Argument i is completed from sources[i]. A nil source offers nothing.
func (c *Completer) Args(cmd *cobra.Command, sources ...lookup.Source) *cobra.Command {
	cmd.ValidArgsFunction = func(cmd *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
		if len(args) >= len(sources) || sources[len(args)] == nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return c.read(cmd, args, sources[len(args)])
	}
	if cmd.Flags().Lookup("cluster") != nil {
		c.Cluster(cmd)
	}
	return cmd
}

// fileFlags are the flags whose values are files, which the shell completes.
var fileFlags = []string{"ca-file", "config", "file", "token-file"}

// Flags sets up completion for the flags of cmd and of all commands below it. Only fileFlags complete the names of files.
func (c *Completer) Flags(cmd *cobra.Command) {
	values := map[string][]string{"output": settings.Formats, "log-format": {"text", "json"}, "if-busy": {"queue", "fail"},
		"log-level": {"trace", "debug", "info", "warn", "error", "off"}, "state": stateNames(cmd),
		"for":    {"ansible", "prometheus"},
		"result": {string(record.AuditDone), string(record.AuditRejected), string(record.AuditDenied)}}
	visit := func(flag *pflag.Flag) {
		if _, known := cmd.GetFlagCompletionFunc(flag.Name); known || slices.Contains(fileFlags, flag.Name) {
			return
		}
		complete := inList(values[flag.Name])
		switch flag.Name {
		case "context":
			complete = func(cmd *cobra.Command, _ []string, word string) ([]string, cobra.ShellCompDirective) {
				return c.Contexts(cmd, nil, word)
			}
		case "node":
			complete = c.nodesOfFlag
		case "param":
			complete = c.params
		}
		register(cmd, flag.Name, complete)
	}
	cmd.PersistentFlags().VisitAll(visit)
	cmd.Flags().VisitAll(visit)
	for _, below := range cmd.Commands() {
		c.Flags(below)
	}
}

// stateNames returns the values of --state for cmd.
func stateNames(cmd *cobra.Command) []string {
	if cmd.Name() == "nodes" {
		return render.Names(record.NodeStates[:])
	}
	return render.Names(record.RunStates[:])
}

// inList completes the last item of a comma-separated list with the given words.
func inList(words []string) cobra.CompletionFunc {
	return func(_ *cobra.Command, _ []string, typed string) ([]string, cobra.ShellCompDirective) {
		before := typed[:strings.LastIndex(typed, ",")+1]
		found := make([]string, len(words))
		for i, word := range words {
			found[i] = before + word
		}
		return found, cobra.ShellCompDirectiveNoFileComp
	}
}

// WithoutQuotes removes the backquotes from the descriptions of flags. In --help they mark the value's placeholder, but shell
// completion would print them literally.
func WithoutQuotes(cmd *cobra.Command) {
	plain := func(flag *pflag.Flag) { flag.Usage = strings.ReplaceAll(flag.Usage, "`", "") }
	cmd.PersistentFlags().VisitAll(plain)
	cmd.Flags().VisitAll(plain)
	for _, below := range cmd.Commands() {
		WithoutQuotes(below)
	}
}

// Cluster sets up completion for cmd's --cluster flag.
func (c *Completer) Cluster(cmd *cobra.Command) { c.Flag(cmd, "cluster", lookup.Clusters) }

// Flag sets up completion for the named flag, with values from the given source.
func (c *Completer) Flag(cmd *cobra.Command, name string, source lookup.Source) {
	register(cmd, name, func(cmd *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
		return c.read(cmd, args, source)
	})
}

func register(cmd *cobra.Command, flag string, complete cobra.CompletionFunc) {
	if err := cmd.RegisterFlagCompletionFunc(flag, complete); err != nil {
		panic(err) // a bug: the flag does not exist, or already has a completion function
	}
}

// nodesOfFlag completes --node. It offers the run's nodes for "run retry", and the cluster's nodes for other commands.
func (c *Completer) nodesOfFlag(cmd *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
	if cmd.Name() != "retry" {
		return c.read(cmd, args, lookup.Nodes)
	}
	if len(args) == 0 {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	return c.read(cmd, args, lookup.RunNodes)
}

// read returns the completions from source, or nothing after an error.
func (c *Completer) read(cmd *cobra.Command, args []string, source lookup.Source) ([]string, cobra.ShellCompDirective) {
	nothing := cobra.ShellCompDirectiveNoFileComp
	if err := c.find.Settings.Load(cmd.Flags()); err != nil {
		return nil, nothing
	}
	c.find.Settings.Choice, c.find.RetryTimeout = "", time.Nanosecond // print no note, and ask each server only once
	api, err := c.find.Client()
	if err != nil {
		return nil, nothing
	}
	ctx, cancel := context.WithTimeout(cmd.Context(), timeout)
	defer cancel()
	found, err := source(ctx, c.find, api, args)
	if err != nil {
		return nil, nothing
	}
	for i := range found {
		found[i] = escape.Columns(found[i])
	}
	return found, nothing
}

// Contexts completes the name of a context.
func (c *Completer) Contexts(cmd *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
	if err := c.find.Settings.Load(cmd.Flags()); err != nil || len(args) > 0 {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	file, err := contexts.ReadAll(c.find.Settings.ContextsFile)
	if err != nil {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	return slices.Sorted(maps.Keys(file.Contexts)), cobra.ShellCompDirectiveNoFileComp
}
