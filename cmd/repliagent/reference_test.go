package main

import (
	"testing"

	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/tests/generated"
)

func TestGeneratedCommandsOfTheReference(t *testing.T) {
	generated.Part(t, "../../docs/reference/commands.md", "repliagent", generated.Commands(t, command(nil), config.AgentFlags))
}
