package config_test

import (
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/internal/config"
)

func TestRenamedCommandsAreCheckedWithoutQuotingTheirNewNames(t *testing.T) {
	const head = "node: {id: a, cluster: b}\napi: {listen: none}\nreplicas: [http://127.0.0.1:16016]\ndatastore:\n  driver: redis\n  renamed_commands: "
	agent, err := config.LoadAgent(write(t, head+"{CONFIG: S3cret}"), nil)
	if err != nil || agent.Datastore.DriverKeys()["renamed_commands.CONFIG"] != "S3cret" {
		t.Fatalf("want the new name among the driver's keys; got %v", err)
	}
	for names, want := range map[string]string{"{CONFIG GET: S3cret}": "without a subcommand", "{CONFIG: S3cret, config: b}": "twice", "{CONFIG: ''}": "disabled"} {
		if _, err := config.LoadAgent(write(t, head+names), nil); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "S3cret") {
			t.Errorf("%s: want %q, and no new name; got %v", names, want, err)
		}
	}
}
