package traffic

import (
	"bytes"
	_ "embed"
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

// AddWork gives the agents of an installation the actions work and restart, and each node a datastore, which is healthy until it is restarted. The
// executions and the datastores are recorded below the installation's directory.
func AddWork(config *cluster.Config) error {
	config.AgentYAML = func(id string) string {
		return fmt.Sprintf("actions: {%s, %s}\nprobe: {command: [/bin/bash, %q, %q, %q, %q], interval: 3s, timeout: 12s}\n",
			Work(config.Dir, id), restart(config.Dir, id),
			filepath.Join(config.Dir, "probe.sh"), probeOf(config.Dir, id), saidOf(config.Dir, id), datastoreOf(config.Dir, id))
	}
	return errors.Join(WriteWork(config.Dir), writeDatastores(config))
}

// writeDatastores writes a datastore for each agent. Those of a cluster are a ring: each holds a copy of its own shard and of the one before, and
// every shard needs one of its two copies. Each has two switches: failover, which its cluster shares, and its own alerts.
func writeDatastores(config *cluster.Config) error {
	members := map[string][]string{} // by cluster
	for i := range config.Agents {
		name := ""
		if config.ClusterOf != nil {
			name = config.ClusterOf(i)
		}
		members[name] = append(members[name], cluster.NodeID(i))
	}
	for name, nodes := range members {
		for i, node := range nodes {
			text := fmt.Sprintf("member %d %d\ncopy shard-%d 1\ncopy shard-%d 1\n", i, len(nodes), i, (i+len(nodes)-1)%len(nodes))
			for kind, owner := range map[string]string{"failover": name, "alerts": node} {
				file := kind + "-of-" + owner
				text += fmt.Sprintf("switch %s %s\n", kind, file)
				if err := os.WriteFile(switchFile(config.Dir, file), nil, 0o600); err != nil {
					return err
				}
			}
			if err := os.WriteFile(datastoreOf(config.Dir, node), []byte(text), 0o600); err != nil {
				return err
			}
		}
	}
	return nil
}

// WriteWork writes what agents execute to the directory of an installation.
func WriteWork(dir string) error {
	for _, records := range []string{"executions", "probes", "said", "datastores", "switches"} {
		if err := os.MkdirAll(filepath.Join(dir, records), 0o700); err != nil {
			return err
		}
	}
	return errors.Join(os.WriteFile(filepath.Join(dir, "work.sh"), work, 0o600), os.WriteFile(filepath.Join(dir, "probe.sh"), probe, 0o600))
}

// Work is the action work of a node in the configuration of its agent, in an installation with this directory.
func Work(dir, node string) (yaml string) {
	return fmt.Sprintf("work: {command: [/bin/bash, %q, %q], timeout: 30s}", filepath.Join(dir, "work.sh"), ExecutionsOf(dir, node))
}

// restart is the action that restarts the datastore of a node.
func restart(dir, node string) (yaml string) {
	return fmt.Sprintf("restart: {command: [/bin/bash, %q, %q, %q], timeout: 30s}", filepath.Join(dir, "work.sh"), ExecutionsOf(dir, node), datastoreOf(dir, node))
}

// SetProbe has the probe of a node take so long and say this status.
func SetProbe(dir, node string, takes time.Duration, status string) error {
	return os.WriteFile(probeOf(dir, node), fmt.Appendln(nil, takes.Seconds(), status), 0o600)
}

// ResetProbe has the probe of a node say at once that it is HEALTHY.
func ResetProbe(dir, node string) error { return os.Remove(probeOf(dir, node)) }

func probeOf(dir, node string) string { return filepath.Join(dir, "probes", node) }

func saidOf(dir, node string) string { return filepath.Join(dir, "said", node) }

func datastoreOf(dir, node string) string { return filepath.Join(dir, "datastores", node) }

func switchFile(dir, name string) string { return filepath.Join(dir, "switches", name) }

// Switches reads how the switches of the datastores were set, in an installation with this directory.
func Switches(dir string) (map[string][]validate.Flip, error) {
	return validate.ReadSwitches(switchFile(dir, "*"))
}

// Copies reads which copies of shards the datastores hold, in an installation with this directory.
func Copies(dir string) ([]validate.Copy, error) { return validate.ReadCopies(datastoreOf(dir, "*")) }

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
