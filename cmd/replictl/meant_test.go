package main

import (
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/replicante-io/playbooks/cmd/replictl/internal/console"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/usage"
)

func TestAnUnknownCommandIsFollowedByTheOneThatWasMeant(t *testing.T) {
	root := newTool(console.Terminal{}, nil).root()
	for typed, want := range map[string]string{
		"logs last":         "run logs",
		"show last":         "run get, node get, playbook get, schedule get or freeze get",
		"status":            "run get, node get, node list, schedule get or replica list",
		"stop last":         "run cancel, run pause or schedule suspend",
		"describe node n1":  "node get",
		"get runs":          "run get or run list",
		"delete schedule x": "schedule delete",
		"delete run x":      "run",
		"start restart":     "run start",
		"cancle":            "run cancel",
		"nodes list":        "node",
		"tokens":            "auth token",
		"LOGS":              "run logs",
		"create":            "apply, freeze create or auth token create",
		"run stop":          "cancel or pause",
		"run status":        "get",
		"node describe":     "get",
		"rum":               "run",
		"zzzzzz":            "",
	} {
		cmd, args, _ := root.Find(strings.Fields(typed))
		_, got, _ := strings.Cut(usage.NeedsCommand(cmd, args).Error(), "; did you mean ")
		if strings.TrimSuffix(got, "?") != want {
			t.Errorf("%s: %q, wanted %q", typed, got, want)
		}
	}
	exists := map[string]bool{}
	for commands := root.Commands(); len(commands) > 0; commands = slices.Concat(commands[1:], commands[0].Commands()) {
		exists[commands[0].Name()], exists[strings.TrimPrefix(commands[0].CommandPath(), "replictl ")] = true, true
	}
	for word, names := range usage.Synonyms {
		for _, name := range names {
			if !exists[name] {
				t.Errorf("%s stands for %s, which does not exist", word, name)
			}
		}
		if slices.ContainsFunc(root.Commands(), func(c *cobra.Command) bool { return c.Name() == word || c.Name()+"s" == word }) {
			t.Errorf("%s is a command", word)
		}
	}
}
