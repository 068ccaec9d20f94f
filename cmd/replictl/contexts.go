package main

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/replicante-io/playbooks/cmd/internal/contexts"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/exit"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/layout"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/settings"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/usage"
	"github.com/replicante-io/playbooks/internal/escape"
	"github.com/replicante-io/playbooks/internal/textfile"
)

func (t *tool) contexts() *cobra.Command {
	return group("context", "Manage named sets of settings", t.contextList(), t.contextUse(), t.contextSet(), t.contextDelete())
}

func (t *tool) contextList() *cobra.Command {
	return &cobra.Command{Use: "list", Short: "List the contexts", Args: usage.Needs(),
		RunE: func(*cobra.Command, []string) error {
			file, err := contexts.ReadAll(t.settings.ContextsFile)
			if err != nil {
				return err
			}
			type item struct {
				Name    string `json:"name"`
				Current bool   `json:"current"`
				contexts.Context
			}
			items := []item{}
			for _, name := range slices.Sorted(maps.Keys(file.Contexts)) {
				items = append(items, item{Name: name, Current: name == t.settings.ContextName, Context: file.Contexts[name]})
			}
			return t.List(items, layout.List(layout.Table{Columns: "CURRENT\tNAME\tSERVER\tCLUSTER", Name: "NAME"}, items, func(c *item) []string {
				mark := ""
				if c.Current {
					mark = "*"
				}
				return []string{mark, c.Name, c.Server, layout.Dash(c.Cluster)}
			}))
		}}
}

func (t *tool) contextUse() *cobra.Command {
	cmd := &cobra.Command{Use: "use NAME", Short: "Set the current context", Args: usage.Needs("NAME"),
		RunE: func(_ *cobra.Command, args []string) error {
			file, err := contexts.Read(t.settings.ContextsFile)
			if err != nil {
				return err
			}
			if _, ok := file.Contexts[args[0]]; !ok && !contexts.IsDev(args[0]) {
				return fmt.Errorf("there is no context %q%s", args[0], cmp.Or(settings.ContextHint(args[0], file), "\n  Add it with: replictl context set "+escape.Shell(args[0])+" --server URL"))
			}
			file.Current = args[0]
			return file.Write(t.settings.ContextsFile)
		}}
	cmd.ValidArgsFunction = t.complete.Contexts
	return cmd
}

func (t *tool) contextSet() *cobra.Command {
	var tokenFile string
	cmd := &cobra.Command{Use: "set NAME --server URL [--cluster C]", Short: "Create or change a context", Args: usage.Needs("NAME"),
		Long: `Create or change a context from --server, --ca-file, --cluster, --output and --token-file. The first context becomes the
current one.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			file, err := contexts.Read(t.settings.ContextsFile)
			if err != nil {
				return err
			}
			set := file.Contexts[args[0]]
			if cmd.Flags().Changed("server") {
				set.Server = strings.Join(t.settings.Servers, ",")
			}
			if cmd.Flags().Changed("cluster") {
				set.Cluster = t.settings.Cluster
			}
			if cmd.Flags().Changed("output") {
				set.Output = t.Format
			}
			if cmd.Flags().Changed("ca-file") {
				if set.CAFile, err = filepath.Abs(t.settings.CAFile); err != nil {
					return fmt.Errorf("resolve the --ca-file path: %w", err)
				}
			}
			if tokenFile != "" {
				token, err := textfile.ReadFile(tokenFile, textfile.MaxSize)
				if err != nil {
					return fmt.Errorf("read the token: %w", err)
				}
				set.Token, err = usage.VisibleLine(string(token))
				if err == nil && set.Token == "" && tokenFile != os.DevNull { // /dev/null removes the token
					err = errors.New("the file is empty")
				}
				if err != nil {
					return fmt.Errorf("read the token from %s: %w", tokenFile, err)
				}
			}
			if set.Server == "" {
				return exit.Usagef("the server is missing: a context needs --server")
			}
			return settings.SetContext(&file, args[0], set, t.settings.ContextsFile)
		}}
	cmd.Flags().String("cluster", "", "the `cluster` that commands use with this context")
	cmd.Flags().StringVar(&tokenFile, "token-file", "", "the `file` to read the token from")
	return cmd
}

func (t *tool) contextDelete() *cobra.Command {
	cmd := &cobra.Command{Use: "delete NAME", Short: "Delete a context", Args: usage.Needs("NAME"),
		RunE: func(_ *cobra.Command, args []string) error {
			all, err := contexts.ReadAll(t.settings.ContextsFile)
			if dev, ok := all.Contexts[args[0]]; ok && contexts.IsDev(args[0]) { // a killed replicore dev leaves its context behind
				return contexts.DeleteDev(t.settings.ContextsFile, dev)
			}
			if err != nil {
				return err
			}
			file, err := contexts.Read(t.settings.ContextsFile)
			if err != nil {
				return err
			}
			if _, ok := file.Contexts[args[0]]; !ok {
				return fmt.Errorf("there is no context %q%s", args[0], cmp.Or(settings.ContextHint(args[0], file), settings.SeeContexts))
			}
			delete(file.Contexts, args[0])
			if file.Current == args[0] {
				file.Current = ""
			}
			return file.Write(t.settings.ContextsFile)
		}}
	cmd.ValidArgsFunction = t.complete.Contexts
	return cmd
}
