package main

import (
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/cmd/replictl/internal/exit"
	"github.com/replicante-io/playbooks/record"
)

func (d *operator) withNodes(nodes ...record.Node) {
	d.t.Helper()
	if err := d.SaveNodes(d.t.Context(), 1, nodes); err != nil {
		d.t.Fatal(err)
	}
}

func TestAnsibleGetsNodesByClusterRoleAndStatus(t *testing.T) {
	d := newOperator(t)
	d.withNodes(
		record.Node{ClusterID: "orders.eu", NodeID: "redis-1", AgentURL: "https://10.0.0.1:16018", Status: record.StatusHealthy, Role: "PRIMARY", Present: true,
			Attributes: record.Document{"zone": "a", "note": "{{ lookup('pipe', 'id') }}", "cores": int64(4)}},
		record.Node{ClusterID: "orders.eu", NodeID: "node-1", AgentURL: "https://[::1]:16018", Status: record.StatusUnreachable},
	)
	var inventory map[string]json.RawMessage
	if err := json.Unmarshal([]byte(d.ok("inventory")), &inventory); err != nil {
		t.Fatal(err)
	}
	hosts := func(group string) []string {
		var found struct{ Hosts []string }
		_ = json.Unmarshal(inventory[group], &found)
		return found.Hosts
	}
	for group, want := range map[string][]string{"cluster_orders_eu": {"node-1.orders.eu", "redis-1"}, "role_primary": {"redis-1"}, "status_unreachable": {"node-1.orders.eu"}} {
		if got := hosts(group); !slices.Equal(got, want) {
			t.Errorf("the group %s has %v, not %v", group, got, want)
		}
	}
	if !slices.Contains(hosts("cluster_demo"), "node-1.demo") || !slices.Contains(hosts("cluster_demo"), "node-2") {
		t.Errorf("the group cluster_demo has %v", hosts("cluster_demo"))
	}
	var meta struct {
		Hostvars map[string]map[string]any
	}
	if err := json.Unmarshal(inventory["_meta"], &meta); err != nil {
		t.Fatal(err)
	}
	want := map[string]any{"ansible_host": "10.0.0.1", "replicante_cluster": "orders.eu", "replicante_node": "redis-1", "replicante_role": "PRIMARY",
		"replicante_status": "HEALTHY", "replicante_store_version": "",
		"replicante_attributes": map[string]any{"zone": "a", "cores": 4.0, "note": map[string]any{"__ansible_unsafe": "{{ lookup('pipe', 'id') }}"}}}
	if got := meta.Hostvars["redis-1"]; !reflect.DeepEqual(got, want) {
		t.Errorf("redis-1 has the variables %v, not %v", got, want)
	}
	if only := d.ok("inventory", "--cluster", "orders.eu"); strings.Contains(only, "demo") || !strings.Contains(only, `"node-1"`) {
		t.Error(only)
	}
}

func TestPrometheusGetsTargets(t *testing.T) {
	d := newOperator(t)
	d.withNodes(record.Node{ClusterID: "orders", NodeID: "redis-1", AgentURL: "https://[fd00::1]:16018", Status: record.StatusHealthy, Role: "PRIMARY", Present: true,
		Attributes: record.Document{"rack-row": "7"}})
	want := `[
  {
    "targets": [
      "[fd00::1]:9121"
    ],
    "labels": {
      "__meta_replicante_attribute_rack_row": "7",
      "__meta_replicante_role": "PRIMARY",
      "__meta_replicante_status": "HEALTHY",
      "cluster": "orders",
      "node": "redis-1"
    }
  }
]
`
	if got := d.ok("inventory", "--for", "prometheus", "--port", "9121", "--cluster", "orders"); got != want {
		t.Error(got)
	}
	d.fails(exit.Usage, "--port", "inventory", "--for", "prometheus")
	d.fails(exit.Usage, "ansible or prometheus", "inventory", "--for", "puppet")
}
