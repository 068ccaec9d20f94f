package traffic

import (
	"bytes"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/replicante-io/playbooks/tests/robustness/cluster"
	"github.com/replicante-io/playbooks/tests/robustness/validate"
)

var (
	//go:embed work.sh
	work []byte
	//go:embed probe.sh
	probe []byte
)

// AddWork gives the agents of an installation the actions work and restart, and each cluster a datastore. The executions are recorded below
// the installation's directory. The caller closes the datastores.
func AddWork(config *cluster.Config) (*Datastores, error) {
	if err := WriteWork(config.Dir); err != nil {
		return nil, err
	}
	datastores, err := startDatastores(config)
	if err != nil {
		return nil, err
	}
	port := datastores.port()
	config.AgentYAML = func(id string) string {
		return fmt.Sprintf("actions: {work: %s, restart: %s}\nprobe: {command: [/bin/bash, %q, %q, %q, %q, %q], interval: 3s, timeout: 12s}\n",
			action(config.Dir, id, port), action(config.Dir, id, port, "restart"),
			filepath.Join(config.Dir, "probe.sh"), probeOf(config.Dir, id), saidOf(config.Dir, id), port, id)
	}
	return datastores, nil
}

// WriteWork writes what agents execute to the directory of an installation.
func WriteWork(dir string) error {
	for _, records := range []string{"executions", "probes", "said"} {
		if err := os.MkdirAll(filepath.Join(dir, records), 0o700); err != nil {
			return err
		}
	}
	return errors.Join(os.WriteFile(filepath.Join(dir, "work.sh"), work, 0o600), os.WriteFile(filepath.Join(dir, "probe.sh"), probe, 0o600))
}

// Work is the action work of a node in the configuration of its agent, in an installation with this directory.
func Work(dir, node string) (yaml string) { return "work: " + action(dir, node) }

func action(dir, node string, args ...string) (yaml string) {
	command, _ := json.Marshal(append([]string{"/bin/bash", filepath.Join(dir, "work.sh"), ExecutionsOf(dir, node)}, args...))
	return fmt.Sprintf("{command: %s, timeout: 30s}", command)
}

// SetProbe has the probe of a node take so long and say this status.
func SetProbe(dir, node string, takes time.Duration, status string) error {
	return os.WriteFile(probeOf(dir, node), fmt.Appendln(nil, takes.Seconds(), status), 0o600)
}

// ResetProbe has the probe of a node say at once that it is HEALTHY.
func ResetProbe(dir, node string) error { return os.Remove(probeOf(dir, node)) }

func probeOf(dir, node string) string { return filepath.Join(dir, "probes", node) }

func saidOf(dir, node string) string { return filepath.Join(dir, "said", node) }

// Said reads what the probes have said so far, in an installation with this directory.
func Said(dir string) ([]validate.Said, error) { return validate.ReadSaid(saidOf(dir, "*")) }

// Executions reads the executions of work so far, in an installation with this directory.
func Executions(dir string) ([]validate.Execution, error) {
	return validate.ReadExecutions(ExecutionsOf(dir, "*"))
}

// ExecutionsOf is the file of the executions on a node, in an installation with this directory.
func ExecutionsOf(dir, node string) string { return filepath.Join(dir, "executions", node) }

// Working reports whether the latest execution of work on a node has not recorded its end.
func Working(dir, node string) bool {
	text, err := os.ReadFile(ExecutionsOf(dir, node))
	last := bytes.LastIndexByte(bytes.TrimSuffix(text, []byte("\n")), '\n') + 1
	return err == nil && bytes.HasPrefix(text[last:], []byte("S "))
}
