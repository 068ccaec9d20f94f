package main

import (
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/cmd/replictl/internal/console"
	"github.com/replicante-io/playbooks/tests/generated"
	"github.com/replicante-io/playbooks/tests/testenv"
)

func TestGeneratedCommandsOfTheReference(t *testing.T) {
	generated.Part(t, "../../docs/reference/commands.md", "replictl", generated.Commands(t, newTool(console.Terminal{}, nil).root(), nil))
}

func TestCommandsOfTheDocumentsExist(t *testing.T) {
	for place, words := range testenv.DocumentedCommands(t, "../..", "replictl") {
		root := newTool(console.Terminal{}, nil).root()
		cmd, rest, err := root.Find(words)
		if err != nil {
			t.Errorf("%s: %v", place, err)
			continue
		}
		if cmd.HasSubCommands() && len(rest) > 0 && rest[0] != "…" && !strings.HasPrefix(rest[0], "-") {
			t.Errorf("%s: there is no %s %s", place, cmd.CommandPath(), rest[0])
		}
		if err := cmd.ParseFlags(rest); err != nil {
			t.Errorf("%s: %v", place, err)
		}
	}
}
