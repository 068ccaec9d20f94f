package api_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/replicante-io/playbooks/internal/api"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
	"github.com/replicante-io/playbooks/tests/apitest"
)

func TestTheGridHasColumnsForSortingNodes(t *testing.T) {
	p, h := leading(t)
	term, err := p.Term(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	nodes := []record.Node{}
	for name, zone := range map[string]any{"node-1": "a", "node-2": int64(7), "node-10": "a"} {
		nodes = append(nodes, record.Node{ClusterID: "demo", NodeID: name, Attributes: record.Document{"zone": zone, "tags": []any{"x"}}})
	}
	if err := p.SaveNodes(t.Context(), term.Term, nodes); err != nil {
		t.Fatal(err)
	}
	id := started(t, h)
	p.Move(id, apitest.Change{State: record.RunRunning, Event: record.EventNodesState, Nodes: []record.RunNode{{Node: "node-10",
		State: record.NodeRunning, Stages: []record.NodeStage{{Name: "restart", Pass: record.PassMain, PassNumber: 1, Batch: 1}}}}})
	path := "/api/v1/runs/" + id + "/grid?batches=true"
	a := ok(t, call(t, h, "GET", path+"&attributes=true", ""), 200)
	grid := into[api.Grid](t, a)
	if fmt.Sprint(grid.Nodes) != "[node-1 node-2 node-3 node-10]" || fmt.Sprint(grid.Batches.Of) != "[-1 -1 -1 0]" || grid.Batches.Values[0].Stage != "restart" {
		t.Errorf("want nodes in natural order, with their batches; got %+v", grid)
	}
	if zone := grid.Attributes["zone"]; fmt.Sprint(zone.Values, zone.Of) != "[a 7] [0 1 -1 0]" || len(grid.Attributes) != 1 {
		t.Errorf("want only the attribute zone, with the values a and 7; got %+v", grid.Attributes)
	}
	tag := []string{"If-None-Match", a.header.Get("ETag")}
	ok(t, call(t, h, "GET", path+"&attributes=true", "", tag...), 304)
	ok(t, call(t, h, "GET", path, "", tag...), 200)
}

func TestConcurrentRequestsShareOneReadOfNodeAttributes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var reads atomic.Int32
		release := make(chan struct{})
		_, h := leading(t, func(config *api.Config) {
			config.Store = &store.Interceptor{Store: config.Store, Call: func(_ context.Context, method string, do func() error) error {
				if method == "Nodes" {
					reads.Add(1)
					<-release
				}
				return do()
			}}
		})
		id := started(t, h)
		var asking sync.WaitGroup
		for range 20 {
			asking.Go(func() {
				if a := call(t, h, "GET", "/api/v1/runs/"+id+"/grid?attributes=true", ""); a.status != 200 {
					t.Errorf("want 200; got %d %s", a.status, a.body)
				}
			})
		}
		synctest.Wait()
		close(release)
		asking.Wait()
		if n := reads.Load(); n != 1 {
			t.Errorf("they were read %d times", n)
		}
	})
}
