package config_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/replicante-io/playbooks/internal/config"
)

const examples = "../../deploy/examples/"

// loadReplica loads an example configuration, with a password file that exists.
func loadReplica(t *testing.T, file string) config.Core {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	password := write(t, "secret")
	core, err := config.LoadCore(write(t, strings.ReplaceAll(string(text), "/etc/replicante/etcd/replicante", password)), nil)
	if err != nil {
		t.Error(err)
	}
	core.Etcd.PasswordFile = ""
	return core
}

func TestTheExampleReplicasDifferInTheirNamesOnly(t *testing.T) {
	files, err := filepath.Glob(examples + "core-*.yaml")
	if err != nil || len(files) != 3 {
		t.Fatalf("there are %d example files: %v", len(files), err)
	}
	first := loadReplica(t, files[0])
	for i, file := range files {
		other, own := loadReplica(t, file), fmt.Sprint("core-", i+1)
		for _, name := range []*string{&other.Name, &other.API.Advertise, &other.TLS.CertFile, &other.TLS.KeyFile} {
			if !strings.Contains(*name, own) {
				t.Errorf("%s has %q", file, *name)
			}
			*name = strings.ReplaceAll(*name, own, "core-1")
		}
		if diff := cmp.Diff(first, other); diff != "" {
			t.Errorf("%s differs from %s: %s", file, files[0], diff)
		}
	}
}

func TestTheExampleAgentKnowsTheExampleReplicas(t *testing.T) {
	agent, err := config.LoadAgent(examples+"repliagent.yaml", nil)
	if err != nil {
		t.Fatal(err)
	}
	for i, url := range agent.Replicas {
		if want := loadReplica(t, fmt.Sprint(examples, "core-", i+1, ".yaml")).API.Advertise; url != want {
			t.Errorf("the agent knows %s, and the replica is %s", url, want)
		}
	}
	if agent.API.Listen != config.ListenNone {
		t.Errorf("the example listens on %s", agent.API.Listen)
	}
	if len(agent.Replicas) != 3 || len(agent.Actions) == 0 || agent.Probe == nil {
		t.Error("the example has not all replicas, no action or no probe")
	}
}
