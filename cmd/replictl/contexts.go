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
	"github.com/replicante-io/playbooks/internal/yamltree"
)

// keysOf are the settings that a context has.
func keysOf(c contexts.Context) map[string]any {
	keys := map[string]any{}
	for key, value := range map[string]string{"server": c.Server, "cluster": c.Cluster, "output": c.Output, "ca_file": c.CAFile, "token": c.Token} {
		if value != "" {
			keys[key] = value
		}
	}
	return keys
}

// setContext makes or changes a context. The first one becomes the current one.
func setContext(file *contexts.File, name string, context contexts.Context, path string) error {
	if contexts.IsDev(name) {
		return fmt.Errorf("the context %s belongs to replicore dev: give yours another name", name)
	}
	file.Set(name, context)
	if len(file.Contexts) == 1 {
		file.Current = name
	}
	return file.Write(path)
}

func (t *tool) contexts() *cobra.Command {
	return group("context", "Manage named sets of settings", t.contextList(), t.contextUse(), t.contextSet(), t.contextDelete())
}

func (t *tool) contextList() *cobra.Command {
	return &cobra.Command{Use: "list", Short: "List the contexts", Args: needs(),
		RunE: func(*cobra.Command, []string) error {
			file, err := contexts.ReadAll(t.contextsFile)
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
				items = append(items, item{Name: name, Current: name == t.contextName, Context: file.Contexts[name]})
			}
			return t.list(items, table{columns: "CURRENT\tNAME\tSERVER\tCLUSTER"}, len(items), func(i int) []string {
				mark := ""
				if items[i].Current {
					mark = "*"
				}
				return []string{mark, items[i].Name, items[i].Server, dash(items[i].Cluster)}
			})
		}}
}

func (t *tool) contextUse() *cobra.Command {
	cmd := &cobra.Command{Use: "use NAME", Short: "Use a context from now on", Args: needs("NAME"),
		RunE: func(_ *cobra.Command, args []string) error {
			file, err := contexts.Read(t.contextsFile)
			if err != nil {
				return err
			}
			if _, ok := file.Contexts[args[0]]; !ok && !contexts.IsDev(args[0]) {
				return fmt.Errorf("there is no context %q%s", args[0], cmp.Or(contextHint(args[0], file), "; to make it: replictl context set "+args[0]+" --server URL"))
			}
			file.Current = args[0]
			return file.Write(t.contextsFile)
		}}
	cmd.ValidArgsFunction = t.contextNames
	return cmd
}

func (t *tool) contextSet() *cobra.Command {
	var tokenFile string
	cmd := &cobra.Command{Use: "set NAME --server URL [--cluster C]", Short: "Create or change a context", Args: needs("NAME"),
		Long: `Create or change a context from --server, --ca-file, --cluster, --output and --token-file. The first context becomes the
current one.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			file, err := contexts.Read(t.contextsFile)
			if err != nil {
				return err
			}
			set := file.Contexts[args[0]]
			if cmd.Flags().Changed("server") {
				set.Server = strings.Join(t.servers, ",")
			}
			if cmd.Flags().Changed("cluster") {
				set.Cluster = t.settings.cluster
			}
			if cmd.Flags().Changed("output") {
				set.Output = t.format
			}
			if cmd.Flags().Changed("ca-file") {
				if set.CAFile, err = filepath.Abs(t.caFile); err != nil {
					return fmt.Errorf("find the file of --ca-file: %w", err)
				}
			}
			if tokenFile != "" {
				token, err := os.ReadFile(tokenFile)
				if err != nil {
					return fmt.Errorf("read the token: %w", err)
				}
				if set.Token, err = yamltree.Line(string(token)); err == nil {
					err = yamltree.CheckVisible(set.Token)
				}
				if err == nil && set.Token == "" && tokenFile != os.DevNull { // that is how a token is removed
					err = errors.New("the file is empty")
				}
				if err != nil {
					return fmt.Errorf("read the token from %s: %w", tokenFile, err)
				}
			}
			if set.Server == "" {
				return usagef("the server is missing: a context needs --server")
			}
			return setContext(&file, args[0], set, t.contextsFile)
		}}
	cmd.Flags().String("cluster", "", "the `cluster` that commands use with this context")
	cmd.Flags().StringVar(&tokenFile, "token-file", "", "the `file` to read the token from")
	return cmd
}

func (t *tool) contextDelete() *cobra.Command {
	cmd := &cobra.Command{Use: "delete NAME", Short: "Delete a context", Args: needs("NAME"),
		RunE: func(_ *cobra.Command, args []string) error {
			all, err := contexts.ReadAll(t.contextsFile)
			if dev, ok := all.Contexts[args[0]]; ok && contexts.IsDev(args[0]) { // it was killed
				return contexts.DeleteDev(t.contextsFile, dev)
			}
			if err != nil {
				return err
			}
			file, err := contexts.Read(t.contextsFile)
			if err != nil {
				return err
			}
			if _, ok := file.Contexts[args[0]]; !ok {
				return fmt.Errorf("there is no context %q%s", args[0], cmp.Or(contextHint(args[0], file), seeContexts))
			}
			delete(file.Contexts, args[0])
			if file.Current == args[0] {
				file.Current = ""
			}
			return file.Write(t.contextsFile)
		}}
	cmd.ValidArgsFunction = t.contextNames
	return cmd
}

// contextNames completes the name of a context.
func (t *tool) contextNames(cmd *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
	if len(args) > 0 || t.settings.load(cmd.Flags()) != nil {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	file, err := contexts.ReadAll(t.contextsFile)
	if err != nil {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	return slices.Sorted(maps.Keys(file.Contexts)), cobra.ShellCompDirectiveNoFileComp
}

const seeContexts = "; to see the contexts: replictl context list"

// contextHint offers the context that name misspells.
func contextHint(name string, file contexts.File) string {
	return nameHint(name, append(slices.Sorted(maps.Keys(file.Contexts)), contexts.Dev))
}
