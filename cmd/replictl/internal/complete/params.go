package complete

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/layout"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/lookup"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/render"
	"github.com/replicante-io/playbooks/internal/escape"
	"github.com/replicante-io/playbooks/record"
)

// params completes --param for the playbook in the first argument. It completes "name=" first, and then the value.
func (c *Completer) params(cmd *cobra.Command, args []string, word string) ([]string, cobra.ShellCompDirective) {
	if len(args) == 0 {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	revision, _ := cmd.Flags().GetInt64("revision")
	given, _ := cmd.Flags().GetStringArray("param")
	name, _, named := strings.Cut(word, "=")
	found, directive := c.read(cmd, args, func(ctx context.Context, _ *lookup.Finder, api *client.Client, args []string) ([]string, error) {
		p, err := api.Playbook(ctx, args[0], revision)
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

// paramNames returns the params that have not been given yet, as "name=". The description of each begins with its type.
func paramNames(spec record.Document, given []string) []string {
	var found []string
	for _, p := range render.Items(spec, "params") {
		name, about := render.Field(p, "name"), render.Field(p, "type")
		if slices.ContainsFunc(given, func(param string) bool { return strings.HasPrefix(param, name+"=") }) {
			continue
		}
		if p["required"] == true {
			about += ", required"
		} else if value, ok := p["default"]; ok {
			about += fmt.Sprintf(", default %v", value)
		}
		if description := render.Field(p, "description"); description != "" {
			about += ": " + layout.Cut(description, render.MaxSuggestion)
		}
		found = append(found, name+"=\t"+about)
	}
	return found
}

// paramValues returns the known values of a param: its choices, true and false for a bool, or else its default. It leaves out values that need quotes.
func paramValues(spec record.Document, name string) []string {
	for _, p := range render.Items(spec, "params") {
		if choices, has := p["choices"].([]any); has && render.Field(p, "name") == name {
			var found []string
			for _, choice := range choices {
				if word := fmt.Sprint(choice); escape.Shell(word) == word {
					found = append(found, name+"="+word)
				}
			}
			return found
		}
		switch value := p["default"].(type) {
		case map[string]any, []any:
		case any:
			if word := fmt.Sprint(value); render.Field(p, "name") == name && render.Field(p, "type") != "bool" && escape.Shell(word) == word {
				return []string{name + "=" + word + "\tdefault"}
			}
		}
		if render.Field(p, "name") == name && render.Field(p, "type") == "bool" {
			return []string{name + "=true", name + "=false"}
		}
	}
	return nil
}
