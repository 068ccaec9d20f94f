package api_test

import (
	"testing"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
	"github.com/replicante-io/playbooks/tests/apitest"
)

func TestANodeIsDisabledUntilItIsEnabled(t *testing.T) {
	p := apitest.New(t)
	p.Elect("core-1", "https://core-1:1")
	h := p.Replica("core-1")
	disabled := func() []record.DisabledNode { return must(store.Access(t.Context(), p.Memory)).Disabled }

	ok(t, call(t, h, "POST", "/api/v1/clusters/demo/nodes/node-1/disable", `{"reason":"stolen"}`), 204)
	ok(t, call(t, h, "POST", "/api/v1/clusters/demo/nodes/node-2/disable", ""), 204)
	nodes := disabled()
	if len(nodes) != 2 || nodes[0].Key() != (record.NodeKey{Cluster: "demo", Node: "node-1"}) || nodes[0].Reason != "stolen" || nodes[0].DisabledBy == "" {
		t.Errorf("want two disabled nodes, the first with who disabled it and why; got %+v", nodes)
	}
	rejected(t, call(t, h, "POST", "/api/v1/clusters/demo/nodes/none/disable", ""), 404, "not_found", `no known node "none" of cluster "demo"`)

	ok(t, call(t, h, "POST", "/api/v1/clusters/demo/nodes/node-1/enable", ""), 204)
	if nodes := disabled(); len(nodes) != 1 || nodes[0].NodeID != "node-2" {
		t.Errorf("want only node-2 disabled; got %+v", nodes)
	}
	rejected(t, call(t, h, "POST", "/api/v1/clusters/demo/nodes/node-1/enable", ""), 404, "not_found", "is not disabled")
}
