package opensearch

import (
	"encoding/json"
	"testing"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/recorded"
	"github.com/replicante-io/playbooks/record"
)

func TestReasonsHaveTheKeyOfTheirCauseAndNameTheirMembers(t *testing.T) {
	left := func(primary, node string) string {
		return `{"State": {"routing_table": {"indices": {"x": {"shards": {"0": [{"state": "STARTED", "primary": true, "node": "` + primary + `"},
			{"state": "UNASSIGNED", "unassigned_info": {"reason": "NODE_LEFT", "details": "node_left [` + node + `]"}}]}}}}}}`
	}
	for _, row := range []struct{ name, edit, silent, status, unsafe, lasting, writes string }{
		{name: "no manager", edit: `{"State": {"master_node": ""}}`, status: "no_leader", unsafe: "no_leader", writes: "no_leader"},
		{name: "no quorum", edit: `{"State": {"master_node": "", "metadata": {"cluster_coordination": {"last_committed_config": ["os-1", "os-2", "os-5"]}}}}`,
			silent: "os-2", status: "no_leader", unsafe: "no_leader", writes: "no_quorum(down os-2, unfit os-5; lacks 1)"},
		{name: "no manager, and the nodes cannot be asked", edit: `{"State": {"master_node": ""}, "Answering": null}`, status: "no_leader", unsafe: "no_leader", writes: "no_leader"},
		{name: "a voter hangs", edit: `{}`, silent: "os-2", unsafe: "members_unknown(down os-2) quorum_at_risk(down os-2; lacks 1)…", writes: "members_unknown(down os-2)"},
		{name: "a node has left", edit: left("os-2", "os-5"), unsafe: "unassigned(down os-5)"},
		{name: "the last copy", edit: left("os-1", "os-5"), unsafe: "last_copy(down os-5)"},
		{name: "its copy is not back", edit: left("os-2", "os-1"), status: "unassigned", unsafe: "unassigned"},
		{name: "no room for a copy", edit: `{"Explained": {"pinned[0]": {"Obstacle": "disk_threshold"}}}`, unsafe: "disk_full", lasting: "disk_full"},
		{name: "a person's limit", edit: `{"State": {"Settings": {"transient": {"` + enableKey + `": "none"}}}}`, unsafe: "setting_in_the_way", lasting: "setting_in_the_way"},
	} {
		t.Run(row.name, func(t *testing.T) {
			a := recorded.Load[answers](t, "mixed")
			if err := json.Unmarshal([]byte(row.edit), &a); err != nil {
				t.Fatal(err)
			}
			delete(a.Answering, row.silent)
			f := judge(a)
			recorded.Values(t, f.Reasons, row.status)
			recorded.Values(t, f.All(driver.Unsafe), row.unsafe)
			recorded.Values(t, f.Lasting, row.lasting)
			recorded.Values(t, []record.NodeReason{f.NoWrites}, row.writes)
		})
	}
}
