package preview

import (
	"fmt"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/internal/release"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

func TestThePlanForeseesAHandOverBetweenSeries(t *testing.T) {
	for name, c := range map[string]struct {
		topology string
		// nodes has the primary last. In "7.0>7.4/1", a node runs 7.0, has 7.4 installed, and has the priority 1.
		nodes, want string
	}{
		"one series":                          {"sentinel", "7.0 7.0 7.0", ""},
		"a newer replica":                     {"sentinel", "7.4 7.0 7.0", "error strands_replica"},
		"a newer series is only installed":    {"sentinel", "7.0>7.4 7.0 7.0", "error strands_replica"},
		"the run brings all replicas there":   {"sentinel", "7.4 7.0>7.4 7.0>7.4", ""},
		"the newer one cannot get the role":   {"sentinel", "7.4/0 7.0 7.0", ""},
		"Sentinel prefers the older one":      {"sentinel", "7.4 7.0/1 7.0", ""},
		"the driver chooses the older one":    {"cluster", "7.4/1 7.0 7.0", ""},
		"the driver has only the newer one":   {"cluster", "7.4 7.0/0 7.0", "error strands_replica"},
		"a command may choose any":            {"", "7.4 7.0/1 7.0", "error strands_replica"},
		"only the primary is old":             {"sentinel", "7.4 7.4 7.0", "risk"},
		"the run upgrades the old primary":    {"sentinel", "7.4 7.4 7.0>7.4", ""},
		"the primary is the newer one anyway": {"sentinel", "7.4 7.0 7.4", ""},
	} {
		stage := record.PlanStage{Steps: []record.PlanStep{{Name: "hand_over", Action: record.ActionHandOver}, {Name: "restart", Action: record.ActionRestart}}}
		var known []record.Node
		installed := map[string]release.Release{}
		for i, described := range strings.Fields(c.nodes) {
			versions, priority, _ := strings.Cut(described+"/100", "/")
			priority, _, _ = strings.Cut(priority, "/")
			runs, next, changes := strings.Cut(versions, ">")
			n := record.Node{NodeID: fmt.Sprint("n", i), Role: "SECONDARY", StoreVersion: runs + ".1", Upkeep: &record.Upkeep{Driver: "redis"},
				Attributes: record.Document{"topology": c.topology, "priority": priority}}
			if i == 2 {
				n.Role = record.RolePrimary
			}
			if changes {
				installed[n.NodeID] = release.Release{Product: "redis", Version: next + ".1"}
			}
			known = append(known, n)
			stage.Batches = append(stage.Batches, record.PlanBatch{Nodes: []record.PlanNode{{Node: n.NodeID, Role: n.Role, Steps: []record.PlanNodeStep{{Step: "hand_over"}, {Step: "restart"}}}}})
		}
		plan := record.Plan{Stages: []record.PlanStage{stage}}
		JudgeHandOvers(&plan, &playbook.Spec{}, known, installed)
		var got []string
		if plan.Error != nil {
			got = append(got, "error "+plan.Error.Code)
		}
		for _, w := range plan.Warnings {
			got = append(got, w.Code)
		}
		if strings.Join(got, ", ") != c.want {
			t.Errorf("%s: want %q; got %q", name, c.want, got)
		}
	}
}
