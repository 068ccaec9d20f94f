package api_test

import (
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/apitest"
)

// foreseen returns the text of a /consequence response.
func foreseen(t *testing.T, a answer) string {
	t.Helper()
	return into[struct{ Consequence string }](t, ok(t, a, 200)).Consequence
}

func expects(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("%q does not say %q", text, part)
		}
	}
}

func TestDryRunsDescribeScheduleCommands(t *testing.T) {
	p, h := leading(t)
	ok(t, call(t, h, "POST", "/api/v1/apply", "---\n"+apitest.Playbook+schedule), 200)
	foresee := func(command string) string {
		return foreseen(t, call(t, h, "POST", "/api/v1/schedules/nightly"+command+"/consequence", ""))
	}
	expects(t, foresee(""), "starts no further run, not even the one due at 20", "T02:00:00Z", "applying its document again")
	expects(t, foresee("/suspend"), "until it is resumed", "T02:00:00Z")
	ok(t, call(t, h, "POST", "/api/v1/schedules/nightly/suspend", ""), 200)
	expects(t, foresee("/resume"), "next run starts at", "T02:00:00Z")
	if text := foresee(""); strings.Contains(text, "due at") {
		t.Errorf("it is suspended: %s", text)
	}
	rejected(t, call(t, h, "POST", "/api/v1/schedules/other/consequence", ""), 404, "not_found", "other")
	if requests, _, _ := p.Received(); len(requests) != 1 {
		t.Errorf("%d requests were carried out, not one", len(requests))
	}
}

func TestADryRunDescribesTheDeletionOfAFreeze(t *testing.T) {
	p, h := leading(t)
	p.Nodes("orders-eu", "a")
	p.Nodes("orders-us", "b")
	p.Nodes("demo", "c")
	ok(t, call(t, h, "POST", "/api/v1/apply", "---\n"+apitest.Playbook+strings.Replace(freeze, "2026-11-27", "2020-11-27", 1)+
		"---\napiVersion: replicante.io/v1\nkind: Freeze\nmetadata: {name: audit}\nspec: {clusters: [orders-us]}\n"), 200)
	run := into[record.Run](t, ok(t, call(t, h, "POST", "/api/v1/runs", startDemo), 201))
	p.Move(run.ID, apitest.Change{State: record.RunRunning, Event: record.EventRunStarted,
		Waiting: &record.Wait{For: record.WaitFreeze, Data: record.Document{"freeze": "sales"}}})
	text := foreseen(t, call(t, h, "POST", "/api/v1/freezes/sales/consequence", ""))
	expects(t, text, "start again in 1 cluster;", "1 run that it blocks", "still block 1 cluster")
}

func TestDryRunsDescribeNodeCommands(t *testing.T) {
	p, h := leading(t)
	ok(t, call(t, h, "POST", "/api/v1/apply", apitest.Playbook), 200)
	run := into[record.Run](t, ok(t, call(t, h, "POST", "/api/v1/runs", startDemo), 201))
	nodes := into[items[record.Node]](t, ok(t, call(t, h, "GET", "/api/v1/clusters/demo/nodes", ""), 200)).Items
	node := nodes[0].NodeID
	disable := "/api/v1/clusters/demo/nodes/" + node + "/disable/consequence"
	expects(t, foreseen(t, call(t, h, "POST", disable, "")), "refuses its certificate", "run "+run.ID+" will not reach it")
	p.Move(run.ID, apitest.Change{State: record.RunRunning, Event: record.EventRunStarted,
		Nodes: []record.RunNode{{Node: node, State: record.NodeRunning, Actions: []record.Action{{ID: "a", State: record.ActionRunning}}}}})
	expects(t, foreseen(t, call(t, h, "POST", disable, "")), "the action of run "+run.ID+" on it is not stopped")
	expects(t, foreseen(t, call(t, h, "POST", "/api/v1/clusters/demo/nodes/"+node+"/consequence", "")), "nothing changes", "disable it first")
	rejected(t, call(t, h, "POST", "/api/v1/clusters/demo/nodes/nobody/disable/consequence", ""), 404, "not_found", "nobody")
	enable := "/api/v1/clusters/demo/nodes/" + node + "/enable"
	expects(t, foreseen(t, call(t, h, "POST", enable+"/consequence", "")), "nothing changes")
	ok(t, call(t, h, "POST", "/api/v1/clusters/demo/nodes/"+node+"/disable", `{"reason":"its disk is replaced"}`), 204)
	expects(t, foreseen(t, call(t, h, "POST", enable+"/consequence", "")), "runs can act on it", "had disabled it: its disk is replaced")
}

func TestDryRunsDescribeTheAccessThatRolesAndTokensGive(t *testing.T) {
	s := secure(t)
	s.Nodes("orders", "a", "b")
	ask := func(path, body string) string {
		return foreseen(t, s.as(t, "wide-admin", "POST", "/api/v1"+path+"/consequence", body))
	}
	role := `{"user":"alice","role":"operator","clusters":["ord*"]}`
	expects(t, ask("/bindings", role), "user alice starts and controls runs", "1 cluster with 2 nodes")
	expects(t, ask("/bindings", `{"role":"viewer","playbooks":["restart"]}`), "the recipient sees everything", "2 clusters with 5 nodes", "playbooks restart")
	expects(t, ask("/tokens", `{"name":"ci","user":"alice"}`), "nothing yet", "user alice")
	binding := into[record.Binding](t, ok(t, s.as(t, "wide-admin", "POST", "/api/v1/bindings", role), 201))
	expects(t, ask("/tokens", `{"name":"ci","user":"alice"}`), "user alice: operator")
	expects(t, ask("/bindings/"+binding.ID, ""), "user alice has no role left")
	ok(t, s.as(t, "wide-admin", "POST", "/api/v1/bindings", `{"user":"alice","role":"viewer"}`), 201)
	expects(t, ask("/bindings/"+binding.ID, ""), "user alice is left with: viewer")
	expects(t, ask("/tokens/wide-viewer", ""), "refuses it within 5 seconds")
	expects(t, ask("/tokens/unknown", ""), "nothing changes")
	expects(t, ask("/clusters/orders/enroll-tokens", `{"node":"a"}`), "node a, once", "its agent is present")
	expects(t, ask("/clusters/orders/enroll-tokens", `{"node":"new"}`), "no node of this name yet")
	expects(t, ask("/clusters/orders/enroll-tokens", `{}`), "one new node")
	rejected(t, s.as(t, "admin", "POST", "/api/v1/bindings/consequence", `{"user":"alice","role":"viewer"}`), 403, "forbidden")
}

func TestADryRunDescribesAnApply(t *testing.T) {
	_, h := leading(t)
	ask := func(text string) answer { return call(t, h, "POST", "/api/v1/apply/consequence", text) }
	all := "---\n" + apitest.Playbook + schedule + freeze
	if text := foreseen(t, ask(all)); text != "new: playbook restart, schedule nightly, freeze sales" {
		t.Error(text)
	}
	ok(t, call(t, h, "POST", "/api/v1/apply", all), 200)
	if text := foreseen(t, ask(strings.Replace(all, "0 2 *", "0 3 *", 1))); text != "changed: schedule nightly (revision 2); as before: playbook restart, freeze sales" {
		t.Error(text)
	}
	rejected(t, ask(strings.Replace(all, "0 2 *", "0 25 *", 1)), 422, "invalid_playbook", "one problem")
}

func TestADryRunDescribesTheRetryOfANotification(t *testing.T) {
	p, h := leading(t)
	ok(t, call(t, h, "POST", "/api/v1/apply", apitest.Playbook), 200)
	run := into[record.Run](t, ok(t, call(t, h, "POST", "/api/v1/runs", startDemo), 201))
	path := "/api/v1/runs/" + run.ID + "/notifications/chat/retry/consequence"
	expects(t, foreseen(t, call(t, h, "POST", path, "")), "nothing")
	p.GiveUp(run.ID, "chat", "connection refused")
	expects(t, foreseen(t, call(t, h, "POST", path, "")), "hook chat is sent 1 event of the run")
}
