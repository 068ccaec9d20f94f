package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/record"
)

// completionTimeout is how long a shell waits for names, completedRuns how many runs it is given.
const (
	completionTimeout = 2 * time.Second
	completedRuns     = 50
)

// names reads the names that may be typed, each with a description after a tab, or without.
type names func(ctx context.Context, t *tool, c *client.Client, args []string) ([]string, error)

// completing makes cmd complete its arguments: the first by the first of sources, and so on. One that is nil completes nothing.
func (t *tool) completing(cmd *cobra.Command, sources ...names) *cobra.Command {
	cmd.ValidArgsFunction = func(cmd *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
		if len(args) >= len(sources) || sources[len(args)] == nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return t.complete(cmd, args, sources[len(args)])
	}
	if cmd.Flags().Lookup("cluster") != nil {
		t.completeCluster(cmd)
	}
	return cmd
}

// fixed completes words that never change.
func fixed(words ...string) names {
	return func(context.Context, *tool, *client.Client, []string) ([]string, error) {
		return slices.Clone(words), nil
	}
}

// fileFlags are the flags whose values are files, which the shell completes.
var fileFlags = []string{"ca-file", "config", "file", "token-file"}

// completeFlags makes the flags of cmd and of all commands below it complete the values that they can have, and no files where they
// have none.
func (t *tool) completeFlags(cmd *cobra.Command) {
	values := map[string][]string{"output": {"table", "json", "yaml"}, "log-format": {"text", "json"}, "if-busy": {"queue", "fail"},
		"log-level": {"trace", "debug", "info", "warn", "error", "off"}, "state": stateNames(cmd),
		"for":    {"ansible", "prometheus"},
		"result": {string(record.AuditDone), string(record.AuditRejected), string(record.AuditDenied)}}
	register := func(flag *pflag.Flag) {
		if _, known := cmd.GetFlagCompletionFunc(flag.Name); known || slices.Contains(fileFlags, flag.Name) {
			return
		}
		complete := inList(values[flag.Name])
		switch flag.Name {
		case "context":
			complete = func(cmd *cobra.Command, _ []string, word string) ([]string, cobra.ShellCompDirective) {
				return t.contextNames(cmd, nil, word)
			}
		case "node":
			complete = t.nodesOfFlag
		case "param":
			complete = t.params
		}
		if err := cmd.RegisterFlagCompletionFunc(flag.Name, complete); err != nil {
			panic(err) // a mistake in this package
		}
	}
	cmd.PersistentFlags().VisitAll(register)
	cmd.Flags().VisitAll(register)
	for _, below := range cmd.Commands() {
		t.completeFlags(below)
	}
}

// stateNames are the states that the flag of cmd for states knows.
func stateNames(cmd *cobra.Command) []string {
	states := []string{}
	if cmd.Name() == "nodes" {
		for _, state := range record.NodeStates {
			states = append(states, string(state))
		}
		return states
	}
	for _, state := range record.RunStates {
		states = append(states, string(state))
	}
	return states
}

// inList completes one of words, after a comma too.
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

// withoutQuotes takes the quotes from the descriptions of flags, which name a value in the text of --help: completion shows them as
// they are.
func withoutQuotes(cmd *cobra.Command) {
	plain := func(flag *pflag.Flag) { flag.Usage = strings.ReplaceAll(flag.Usage, "`", "") }
	cmd.PersistentFlags().VisitAll(plain)
	cmd.Flags().VisitAll(plain)
	for _, below := range cmd.Commands() {
		withoutQuotes(below)
	}
}

// completeCluster makes cmd complete its flag for a cluster.
func (t *tool) completeCluster(cmd *cobra.Command) {
	err := cmd.RegisterFlagCompletionFunc("cluster", func(cmd *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
		return t.complete(cmd, args, clusterNames)
	})
	if err != nil {
		panic(err) // of a flag that does not exist: a mistake in this package
	}
}

// nodesOfFlag completes --node: with nodes of the run that is the argument, else of the cluster.
func (t *tool) nodesOfFlag(cmd *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
	if cmd.Name() != "retry" {
		return t.complete(cmd, args, nodeNames)
	}
	if len(args) == 0 {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	return t.complete(cmd, args, runNodeNames)
}

// params completes --param for the playbook that is the first argument: a name with =, and after that a value.
func (t *tool) params(cmd *cobra.Command, args []string, word string) ([]string, cobra.ShellCompDirective) {
	if len(args) == 0 {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	revision, _ := cmd.Flags().GetInt64("revision")
	given, _ := cmd.Flags().GetStringArray("param")
	name, _, named := strings.Cut(word, "=")
	found, directive := t.complete(cmd, args, func(ctx context.Context, _ *tool, c *client.Client, args []string) ([]string, error) {
		p, err := c.Playbook(ctx, args[0], revision)
		if err != nil {
			return nil, err
		}
		if named {
			return paramValues(p.Spec, name), nil
		}
		return paramNames(p.Spec, given), nil
	})
	if len(found) > 0 && !named {
		directive |= cobra.ShellCompDirectiveNoSpace
	}
	return found, directive
}

// paramNames are the params of a playbook that are not given yet, each with = and, as its description, its type.
func paramNames(spec record.Document, given []string) []string {
	var found []string
	for _, p := range paramsOf(spec) {
		name, about := field(p, "name"), field(p, "type")
		if slices.ContainsFunc(given, func(param string) bool { return strings.HasPrefix(param, name+"=") }) {
			continue
		}
		if p["required"] == true {
			about += ", required"
		} else if value, ok := p["default"]; ok {
			about += fmt.Sprintf(", default %v", value)
		}
		if description := field(p, "description"); description != "" {
			about += ": " + cut(description, maxSuggestion)
		}
		found = append(found, name+"=\t"+about)
	}
	return found
}

// paramValues are the values of a param that are known: both of a bool, and of others the choices or the default that are one word.
func paramValues(spec record.Document, name string) []string {
	for _, p := range paramsOf(spec) {
		if choices, has := p["choices"].([]any); has && field(p, "name") == name {
			var found []string
			for _, choice := range choices {
				if word := fmt.Sprint(choice); shellWord(word) == word {
					found = append(found, name+"="+word)
				}
			}
			return found
		}
		switch value := p["default"].(type) {
		case map[string]any, []any:
		case any:
			if word := fmt.Sprint(value); field(p, "name") == name && field(p, "type") != "bool" && shellWord(word) == word {
				return []string{name + "=" + word + "\tdefault"}
			}
		}
		if field(p, "name") == name && field(p, "type") == "bool" {
			return []string{name + "=true", name + "=false"}
		}
	}
	return nil
}

func paramsOf(spec record.Document) []record.Document {
	items, _ := spec["params"].([]any)
	params := make([]record.Document, 0, len(items))
	for _, item := range items {
		if p, ok := item.(map[string]any); ok {
			params = append(params, p)
		}
	}
	return params
}

// complete reads names. Where none can be had, the shell completes nothing.
func (t *tool) complete(cmd *cobra.Command, args []string, source names) ([]string, cobra.ShellCompDirective) {
	nothing := cobra.ShellCompDirectiveNoFileComp
	if err := t.settings.load(cmd.Flags()); err != nil {
		return nil, nothing
	}
	t.choice, t.patience = "", time.Nanosecond // nothing is printed beside what is completed, and each server is asked once
	c, err := t.client()
	if err != nil {
		return nil, nothing
	}
	ctx, cancel := context.WithTimeout(cmd.Context(), completionTimeout)
	defer cancel()
	found, err := source(ctx, t, c, args)
	if err != nil {
		return nil, nothing
	}
	for i := range found {
		found[i] = escapedColumns(found[i])
	}
	return found, nothing
}

func clusterNames(ctx context.Context, _ *tool, c *client.Client, _ []string) ([]string, error) {
	items, err := c.Clusters(ctx)
	found := make([]string, len(items))
	for i := range items {
		found[i] = items[i].ClusterID
	}
	return found, err
}

func playbookNames(ctx context.Context, _ *tool, c *client.Client, _ []string) ([]string, error) {
	items, err := c.Playbooks(ctx)
	found := make([]string, len(items))
	for i := range items {
		found[i] = items[i].Name
	}
	return found, err
}

func scheduleNames(ctx context.Context, _ *tool, c *client.Client, _ []string) ([]string, error) {
	items, err := c.Schedules(ctx)
	found := make([]string, len(items))
	for i := range items {
		found[i] = items[i].Name
	}
	return found, err
}

func freezeNames(ctx context.Context, _ *tool, c *client.Client, _ []string) ([]string, error) {
	items, err := c.Freezes(ctx)
	found := make([]string, len(items))
	for i := range items {
		found[i] = items[i].Name
	}
	return found, err
}

// nodeNames are the nodes of the cluster that is named, or of the only one.
func nodeNames(ctx context.Context, t *tool, c *client.Client, _ []string) ([]string, error) {
	cluster := t.settings.cluster
	if cluster == "" {
		clusters, err := c.Clusters(ctx)
		if err != nil || len(clusters) != 1 {
			return nil, err
		}
		cluster = clusters[0].ClusterID
	}
	items, err := c.Nodes(ctx, cluster)
	found := make([]string, len(items))
	for i := range items {
		found[i] = items[i].NodeID + "\t" + string(items[i].Status)
	}
	return found, err
}

func runNames(ctx context.Context, t *tool, c *client.Client, _ []string) ([]string, error) {
	items, err := c.Runs(ctx, client.RunFilter{Cluster: t.settings.cluster, Limit: completedRuns})
	found := []string{lastRun}
	for i := range items {
		found = append(found, items[i].ID+"\t"+items[i].Playbook.Name+" on "+items[i].Cluster+", "+string(items[i].State))
	}
	return found, err
}

// runNodeNames are the nodes of the run that is the first argument.
func runNodeNames(ctx context.Context, t *tool, c *client.Client, args []string) ([]string, error) {
	return namesInRun(ctx, t, c, args, func(*record.RunNode) bool { return true })
}

// resolvableNodeNames are those of them that can be resolved.
func resolvableNodeNames(ctx context.Context, t *tool, c *client.Client, args []string) ([]string, error) {
	return namesInRun(ctx, t, c, args, func(n *record.RunNode) bool {
		return n.State == record.NodeUnknown || n.State == record.NodeFailed || n.Unsettled()
	})
}

func namesInRun(ctx context.Context, t *tool, c *client.Client, args []string, wanted func(*record.RunNode) bool) ([]string, error) {
	id, err := t.runID(ctx, c, args[0])
	if err != nil {
		return nil, err
	}
	items, err := c.RunNodes(ctx, id, nil, 0)
	found := []string{}
	for i := range items {
		if wanted(&items[i]) {
			found = append(found, items[i].Node+"\t"+string(items[i].State))
		}
	}
	return found, err
}
