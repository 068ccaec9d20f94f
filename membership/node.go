// Package membership reports which nodes are live.
//
// Each live node has one key in etcd. A Registrar keeps an agent's key alive; a Watcher turns the keys into one
// snapshot and the changes after it, and misses none: after any loss of continuity it delivers a snapshot again.
package membership

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/replicante-io/playbooks/internal/jsonkeys"
	"github.com/replicante-io/playbooks/record"
)

// Node is the value of a node's key.
type Node struct {
	NodeID       string         `json:"node_id"`
	ClusterID    string         `json:"cluster_id"`
	AgentURL     string         `json:"agent_url"` // may have a path
	JournalID    string         `json:"journal_id,omitempty"`
	Attributes   map[string]any `json:"attributes,omitempty"`
	StoreID      string         `json:"store_id,omitempty"`
	StoreVersion string         `json:"store_version,omitempty"`
	Status       string         `json:"status,omitempty"`
	StatusReason string         `json:"status_reason,omitempty"`
	Role         string         `json:"role,omitempty"`
	Shards       []Shard        `json:"shards,omitzero"`         // nil: not known
	ProbeTimeout string         `json:"probe_timeout,omitempty"` // how long the agent's probe may take, such as 30s
	Kinds        []string       `json:"kinds,omitempty"`         // of the actions that the agent knows; nil: not known
	AgentVersion string         `json:"agent_version,omitempty"`
	StartTS      time.Time      `json:"start_ts,omitzero"`  // of the agent
	StartID      string         `json:"start_id,omitempty"` // changes with each start of the datastore; "": not known
	BootID       string         `json:"boot_id,omitempty"`  // changes with each boot of the machine; "": not known
	NoProbe      bool           `json:"no_probe,omitempty"` // the agent has no probe: HEALTHY says only that it answers
	// Effects has the actions that declare an effect: none, restart, reboot or stop. To keep the key small, a command of the agent's
	// file stands under its name, without the prefix of its kind, and the test actions are left out.
	Effects map[string]string `json:"effects,omitempty"`
	// UnsafeToStop is why the node must not be stopped now; "": the probe does not object.
	UnsafeToStop string `json:"unsafe_to_stop,omitempty"`
	// MinHealthyCopies is how many healthy nodes the cluster needs, for a node without shards; 0: the probe does not say.
	MinHealthyCopies int `json:"min_healthy_copies,omitempty"`
	// Hangs is true if the last two probes have timed out.
	Hangs bool `json:"hangs,omitempty"`
	// WasHealthy is true if the agent has ever seen the node HEALTHY.
	WasHealthy bool `json:"was_healthy,omitempty"`
	// Upkeep says what maintenance the node needs; nil: not known.
	Upkeep *record.Upkeep `json:"upkeep,omitempty"`
	// Certificate is that of the agent; nil: not known.
	Certificate *record.Certificate `json:"certificate,omitempty"`
	// MachineID identifies the machine and the agent's journal on it: two machines never share one, not even a machine and its clone.
	MachineID string `json:"machine_id,omitempty"`
	Machine   string `json:"machine,omitempty"` // name and addresses of the machine, for people
	// Connection is through which the agent is reached if it has no port; else nil. The relay writes it.
	Connection *Connection `json:"connection,omitempty"`
}

// Connection is one that an agent holds to a replica.
type Connection struct {
	Replica  string `json:"replica"`  // its name, for people
	Instance string `json:"instance"` // of its process, as in the election
	// Number grows with each connection of one process of the agent.
	Number int64 `json:"number"`
}

// Shard is one shard that a node holds.
type Shard struct {
	ID   string `json:"id"`
	Role string `json:"role,omitempty"`
	Lag  *Lag   `json:"lag,omitempty"`
	// MinHealthyCopies is how many healthy copies the shard needs; 0: the probe does not say.
	MinHealthyCopies int `json:"min_healthy_copies,omitempty"`
}

// Lag is how far a shard is behind its primary.
type Lag struct {
	Value float64 `json:"value"`
	Unit  string  `json:"unit"`
}

const maxID = 253

// keysPrefix is where the node keys are.
func keysPrefix(prefix string) string { return strings.TrimSuffix(prefix, "/") + "/clusters/" }

// ClusterKeys is what the keys of a cluster's nodes begin with: all that its agents read and write in etcd.
func ClusterKeys(prefix, cluster string) (string, error) {
	if err := checkID(cluster); err != nil {
		return "", fmt.Errorf("the cluster id %w", err)
	}
	return key(prefix, cluster, ""), nil
}

func key(prefix, cluster, node string) string { return keysPrefix(prefix) + cluster + "/nodes/" + node }

// ids is the reverse of key. The error is why a key is not that of a node.
func ids(prefix, key string) (cluster, node string, err error) {
	below, found := strings.CutPrefix(key, keysPrefix(prefix))
	parts := strings.SplitN(below, "/", 3)
	if !found || len(parts) != 3 || parts[1] != "nodes" {
		return "", "", errors.New("it does not end with clusters/<cluster_id>/nodes/<node_id>")
	}
	if err := checkID(parts[0]); err != nil {
		return "", "", fmt.Errorf("its cluster_id %w", err)
	}
	if err := checkID(parts[2]); err != nil {
		return "", "", fmt.Errorf("its node_id %w", err)
	}
	return parts[0], parts[2], nil
}

var validID = regexp.MustCompile(`^[A-Za-z0-9._-]+$`)

func checkID(id string) error {
	switch {
	case id == "":
		return errors.New("is empty")
	case len(id) > maxID:
		return fmt.Errorf("is longer than %d bytes", maxID)
	case id == "." || id == ".." || !validID.MatchString(id):
		return fmt.Errorf("%+q is not a valid id; an id has letters (a to z), digits, '.', '_' and '-', and is not '.' or '..'", id)
	}
	return nil
}

// maxKinds bounds the kinds of actions in a key. If they are not usable, they are not known: the agent may be asked.
const maxKinds = 1000

func badKind(kind string) bool {
	return kind == "" || len(kind) > maxID || strings.ContainsFunc(kind, func(r rune) bool { return r < '!' || r > '~' })
}

// decode reads the value of a node's key. The ids are the key's; a value that names others is an error.
func decode(cluster, node string, value []byte) (Node, error) {
	if !utf8.Valid(value) {
		return Node{}, errors.New("it is not UTF-8")
	}
	if err := jsonkeys.Check(value); err != nil {
		return Node{}, err
	}
	n := Node{ClusterID: cluster, NodeID: node}
	decoder := json.NewDecoder(bytes.NewReader(value))
	decoder.UseNumber() // whole numbers among the attributes stay whole
	if err := decoder.Decode(&n); err != nil {
		return Node{}, err
	}
	if n.ClusterID != cluster || n.NodeID != node {
		return Node{}, fmt.Errorf("it names node %q of cluster %q", n.NodeID, n.ClusterID)
	}
	if len(n.Kinds) > maxKinds || slices.ContainsFunc(n.Kinds, badKind) {
		n.Kinds = nil
	}
	if len(n.Effects) > maxKinds {
		return Node{}, fmt.Errorf("it has more than %d effects", maxKinds)
	}
	maps.DeleteFunc(n.Effects, func(kind, _ string) bool { return badKind(kind) })
	return n, nil
}
