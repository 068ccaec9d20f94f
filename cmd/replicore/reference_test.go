package main

import (
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/tests/generated"
	"github.com/replicante-io/playbooks/tests/testenv"
)

func TestGeneratedCommandsOfTheReference(t *testing.T) {
	root, _ := command(nil)
	generated.Part(t, "../../docs/reference/commands.md", "replicore", generated.Commands(t, root, config.CoreFlags))
}

func TestCommandsOfTheDocumentsExist(t *testing.T) {
	for place, words := range testenv.DocumentedCommands(t, "../..", "replicore") {
		root, _ := command(nil)
		cmd, rest, err := root.Find(words)
		if err != nil {
			t.Errorf("%s: %v", place, err)
			continue
		}
		if cmd.HasSubCommands() && len(rest) > 0 && rest[0] != "…" && !strings.HasPrefix(rest[0], "-") {
			t.Errorf("%s: there is no %s %s", place, cmd.CommandPath(), rest[0])
		}
		cmd.InitDefaultVersionFlag() // cobra adds this flag only when it runs the command
		if err := cmd.ParseFlags(rest); err != nil {
			t.Errorf("%s: %v", place, err)
		}
	}
}
