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

// AddWork adds the actions "work" and "restart" to all agents, and starts a datastore for each cluster. The actions log their
// executions below config.Dir. The caller must close the datastores.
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
			filepath.Join(config.Dir, "probe.sh"), probeOf(config.Dir, id), probeLogOf(config.Dir, id), port, id)
	}
	return datastores, nil
}

// WriteWork writes the action and probe scripts to the installation directory dir.
func WriteWork(dir string) error {
	for _, records := range []string{"executions", "probes", "said"} {
		if err := os.MkdirAll(filepath.Join(dir, records), 0o700); err != nil {
			return err
		}
	}
	return errors.Join(os.WriteFile(filepath.Join(dir, "work.sh"), work, 0o600), os.WriteFile(filepath.Join(dir, "probe.sh"), probe, 0o600))
}

// Work returns the YAML that defines the action "work" for a node's agent. dir is the installation directory.
func Work(dir, node string) (yaml string) { return "work: " + action(dir, node) }

func action(dir, node string, args ...string) (yaml string) {
	command, _ := json.Marshal(append([]string{"/bin/bash", filepath.Join(dir, "work.sh"), ExecutionsOf(dir, node)}, args...))
	return fmt.Sprintf("{command: %s, timeout: 30s}", command)
}

// SetProbe sets how long a node's probe takes, and which status it reports.
func SetProbe(dir, node string, takes time.Duration, status string) error {
	return os.WriteFile(probeOf(dir, node), fmt.Appendln(nil, takes.Seconds(), status), 0o600)
}

// ResetProbe makes a node's probe report HEALTHY again, without a delay.
func ResetProbe(dir, node string) error { return os.Remove(probeOf(dir, node)) }

func probeOf(dir, node string) string { return filepath.Join(dir, "probes", node) }

func probeLogOf(dir, node string) string { return filepath.Join(dir, "said", node) }

// ProbeResults reads the probe logs in the installation directory dir.
func ProbeResults(dir string) ([]validate.ProbeResult, error) {
	return validate.ReadProbeResults(probeLogOf(dir, "*"))
}

// Executions reads the execution logs in the installation directory dir.
func Executions(dir string) ([]validate.Execution, error) {
	return validate.ReadExecutions(ExecutionsOf(dir, "*"))
}

// ExecutionsOf returns the path of a node's execution log in the installation directory dir.
func ExecutionsOf(dir, node string) string { return filepath.Join(dir, "executions", node) }

// Working reports whether a node's latest command has logged its start, but not yet its end.
func Working(dir, node string) bool {
	text, err := os.ReadFile(ExecutionsOf(dir, node))
	last := bytes.LastIndexByte(bytes.TrimSuffix(text, []byte("\n")), '\n') + 1
	return err == nil && bytes.HasPrefix(text[last:], []byte("S "))
}
