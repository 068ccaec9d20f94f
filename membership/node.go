// Package membership reports which nodes are live.
//
// Each live node has one key in etcd. A Registrar keeps an agent's key alive. A Watcher delivers a snapshot of all keys, followed by
// their changes. If the Watcher may have missed a change, it delivers a new snapshot.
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
	AgentURL     string         `json:"agent_url"` // the URL may include a path
	JournalID    string         `json:"journal_id,omitempty"`
	Attributes   map[string]any `json:"attributes,omitempty"`
	StoreID      string         `json:"store_id,omitempty"`
	StoreVersion string         `json:"store_version,omitempty"`
	Status       string         `json:"status,omitempty"`
	StatusReason string         `json:"status_reason,omitempty"`
	Role         string         `json:"role,omitempty"`
	Shards       []Shard        `json:"shards,omitzero"`         // nil if unknown
	ProbeTimeout string         `json:"probe_timeout,omitempty"` // how long the agent's probe may take, such as 30s
	Kinds        []string       `json:"kinds,omitempty"`         // the action kinds that the agent supports; nil if unknown
	AgentVersion string         `json:"agent_version,omitempty"`
	Release      int            `json:"release,omitempty"`  // the number of the agent's release; 0 for release 1 and third-party agents
	StartTS      time.Time      `json:"start_ts,omitzero"`  // when the agent started
	StartID      string         `json:"start_id,omitempty"` // changes with each start of the datastore; empty if unknown
	BootID       string         `json:"boot_id,omitempty"`  // changes with each boot of the machine; empty if unknown
	NoProbe      bool           `json:"no_probe,omitempty"` // true if the agent has no probe; HEALTHY then means only that the agent responds
	// Effects maps actions to their declared effect: none, restart, reboot or stop. To keep the key small, configured commands are
	// listed by name rather than by full kind, and the test actions are omitted.
	Effects map[string]string `json:"effects,omitempty"`
	// UnsafeToStop is the reason why the node must not be stopped now. It is empty if the probe has no objection.
	UnsafeToStop string `json:"unsafe_to_stop,omitempty"`
	// Reasons has the values from which StatusReason, UnsafeToStop and the messages in Upkeep are made. A third-party agent may send none.
	Reasons []record.NodeReason `json:"reasons,omitempty"`
	// MinHealthyCopies is how many healthy nodes the cluster needs, or 0 if unspecified. It applies to nodes without shards.
	MinHealthyCopies int `json:"min_healthy_copies,omitempty"`
	// Hangs is true if the last two probes have timed out.
	Hangs bool `json:"hangs,omitempty"`
	// WasHealthy is true if the agent has ever seen the node HEALTHY.
	WasHealthy bool `json:"was_healthy,omitempty"`
	// Upkeep says what maintenance the node needs. It is nil if unknown.
	Upkeep *record.Upkeep `json:"upkeep,omitempty"`
	// Certificate describes the agent's certificate. It is nil if unknown.
	Certificate *record.Certificate `json:"certificate,omitempty"`
	// MachineID identifies the machine and the agent's journal on it. Even a clone of the machine has a different ID.
	MachineID string `json:"machine_id,omitempty"`
	Machine   string `json:"machine,omitempty"` // the machine's name and addresses, for display
	// KnownServers has the HOST:PORT of each replica or etcd endpoint that the agent would try after a restart. It is nil if unknown.
	KnownServers []string `json:"known_servers,omitempty"`
	// Connection names the tunnel of an agent that has no port, and is nil for other agents. The relay sets it.
	Connection *Connection `json:"connection,omitempty"`
}

// Connection identifies the tunnel that an agent keeps open to a replica.
type Connection struct {
	Replica  string `json:"replica"`  // the replica's name, for display
	Instance string `json:"instance"` // the replica's instance ID in the election
	// Number increases with each connection that the agent's process opens.
	Number int64 `json:"number"`
}

// Shard is one shard that a node holds.
type Shard struct {
	ID   string `json:"id"`
	Role string `json:"role,omitempty"`
	Lag  *Lag   `json:"lag,omitempty"`
	// MinHealthyCopies is how many healthy copies the shard needs, or 0 if unspecified.
	MinHealthyCopies int `json:"min_healthy_copies,omitempty"`
}

// Lag is how far a shard is behind its primary.
type Lag struct {
	Value float64 `json:"value"`
	Unit  string  `json:"unit"`
}

const maxID = 253

// keysPrefix returns the common prefix of all node keys.
func keysPrefix(prefix string) string { return strings.TrimSuffix(prefix, "/") + "/clusters/" }

// ClusterKeys returns the prefix of a cluster's node keys. The cluster's agents read and write nothing else in etcd.
func ClusterKeys(prefix, cluster string) (string, error) {
	if err := checkID(cluster); err != nil {
		return "", fmt.Errorf("the cluster id %w", err)
	}
	return key(prefix, cluster, ""), nil
}

func key(prefix, cluster, node string) string { return keysPrefix(prefix) + cluster + "/nodes/" + node }

// ids extracts the cluster ID and the node ID from a key. It fails if the key is not a node key.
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

// maxKinds limits the action kinds in a key. An oversized or invalid list counts as unknown, because the agent can still be asked.
const maxKinds = 1000

func badKind(kind string) bool {
	return kind == "" || len(kind) > maxID || strings.ContainsFunc(kind, func(r rune) bool { return r < '!' || r > '~' })
}

// decode parses the value of a node's key. It fails if the IDs in the value differ from the IDs in the key.
func decode(cluster, node string, value []byte) (Node, error) {
	if !utf8.Valid(value) {
		return Node{}, errors.New("it is not UTF-8")
	}
	if err := jsonkeys.Check(value); err != nil {
		return Node{}, err
	}
	n := Node{ClusterID: cluster, NodeID: node}
	decoder := json.NewDecoder(bytes.NewReader(value))
	decoder.UseNumber() // keep integer attributes as integers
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
