package api_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/store"
)

type foundNodes struct {
	Items []store.NodeHead
	More  bool
}

func (f foundNodes) String() string {
	var names []string
	for _, node := range f.Items {
		names = append(names, node.ClusterID+"/"+node.NodeID)
	}
	return fmt.Sprint(names, f.More)
}

func TestNodesAreFoundAcrossClusters(t *testing.T) {
	p, h := leading(t)
	p.Nodes("shop", "node-1", "node-10")
	for query, want := range map[string]string{
		"NODE-1":         "[demo/node-1 shop/node-1 shop/node-10] false",
		"node-1&limit=2": "[demo/node-1 shop/node-1] true",
		"shop+10":        "[shop/node-10] false",
		"none":           "[] false",
	} {
		if got := into[foundNodes](t, ok(t, call(t, h, "GET", "/api/v1/nodes?find="+query, ""), 200)).String(); got != want {
			t.Errorf("%s finds %s, want %s", query, got, want)
		}
	}
	for _, query := range []string{"", "+", "a%00", "%ff", strings.Repeat("a+", 9), strings.Repeat("a", 257), "a&limit=101"} {
		rejected(t, call(t, h, "GET", "/api/v1/nodes?find="+query, ""), 400, "bad_request")
	}
}

func TestASearchFindsOnlyNodesThatTheCallerMaySee(t *testing.T) {
	s := secure(t)
	s.Nodes("another", "node-1", "node-2", "node")
	if got := into[foundNodes](t, ok(t, s.as(t, "viewer", "GET", "/api/v1/nodes?find=node&limit=3", ""), 200)).String(); got != "[demo/node-1 demo/node-2 demo/node-3] false" {
		t.Errorf("a viewer of demo finds %s", got)
	}
}
