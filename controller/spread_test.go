package controller_test

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/membership"
	"github.com/replicante-io/playbooks/record"
)

var onOldNodes = record.RunRequest{Playbook: "test", Cluster: "k*", Where: `has(node.store_version) && node.store_version == "1"`}

// atVersion makes nodes report a version of their datastore.
func (h *campaigns) atVersion(version string, nodes ...string) {
	var update membership.Update
	h.fleet.mu.Lock()
	if h.fleet.reports == nil {
		h.fleet.reports = map[string]wire.NodeInfo{}
	}
	for _, node := range nodes {
		h.fleet.reports["http://"+node] = wire.NodeInfo{NodeID: node, NodeStatus: wire.FormatStatus("HEALTHY", ""), StoreVersion: wire.StoreVersion{Number: version}}
		key := h.key(node)
		key.Node.Status, key.Node.StoreVersion = "HEALTHY", version
		update.Changes = append(update.Changes, key)
	}
	h.fleet.mu.Unlock()
	h.join <- update
	time.Sleep(moment)
}

func (h *campaigns) spread(request record.RunRequest) error {
	run, err := h.current.Start(h.t.Context(), requestBy(record.Caller{Kind: record.CallerAnonymous}), request)
	h.run = run.ID
	return err
}

func (h *campaigns) wantTouched(want ...string) {
	h.t.Helper()
	_, starts := h.fleet.starts()
	if got := slices.Sorted(maps.Keys(starts)); !slices.Equal(got, want) {
		h.t.Errorf("want actions on %v; got %v", want, got)
	}
}

func TestAPatternAndAWhereRunAPlaybookOnThoseNodesOnly(t *testing.T) {
	withCampaigns(t, 5, func(t *testing.T, h *campaigns) {
		h.atVersion("1", "k1.2", "k3.1", "k3.2", "k4.1")
		plan, err := h.current.Plan(t.Context(), requestBy(record.Caller{Kind: record.CallerAnonymous}), onOldNodes)
		if err != nil {
			t.Fatal(err)
		}
		var planned []string
		for _, cluster := range plan.Campaign.Stages[0].Clusters {
			planned = append(planned, fmt.Sprint(cluster.Selected, cluster.Nodes))
		}
		if got, want := fmt.Sprint(planned), "[1 [k1.2] 2 [k3.1 k3.2] 1 [k4.1]]"; got != want {
			t.Errorf("want the plan %s; got %s", want, got)
		}
		if err := h.spread(onOldNodes); err != nil {
			t.Fatal(err)
		}
		h.want(moment, "RUNNING: RUNNING PENDING PENDING")
		h.atVersion("2", "k3.1", "k3.2") // somebody else has upgraded these nodes first
		h.atVersion("1", "k5.1")         // this node was not in the plan
		h.kill()
		h.lead()
		h.want(10*time.Minute, "DONE: DONE SKIPPED DONE")
		h.wantTouched("k1.2", "k4.1")
	})
}

func TestAPlaybookInSeveralClustersStopsAtTheFirstFailure(t *testing.T) {
	withCampaigns(t, 3, func(t *testing.T, h *campaigns) {
		h.atVersion("1", "k1.1", "k2.1", "k3.1")
		h.broken("k2.1")
		named := onOldNodes
		named.Nodes = []string{"k2", "k3"}
		if err := h.spread(named); err != nil {
			t.Fatal(err)
		}
		if run := h.after(10 * time.Minute); run.State != record.RunFailed {
			t.Errorf("want the campaign FAILED; got %s", run.State)
		}
		h.wantTouched("k2.1")
	})
}

func TestAPatternNeedsAWhereThatSelectsANode(t *testing.T) {
	withCampaigns(t, 2, func(t *testing.T, h *campaigns) {
		for where, code := range map[string]string{"": record.CodeNoNodes, onOldNodes.Where: record.CodeNoneSelected, "node.nosuch": record.CodeBadWhere} {
			err := h.spread(record.RunRequest{Playbook: "test", Cluster: "k*", Where: where})
			if rejected, ok := errors.AsType[*record.RejectedError](err); !ok || rejected.Code != code {
				t.Errorf("want %s for %q; got %v", code, where, err)
			}
		}
	})
}
