package text

import (
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/record"
)

// constants returns the constants of a file whose names begin with prefix, as a map from name to value.
func constants(t *testing.T, file, prefix string) map[string]string {
	t.Helper()
	parsed, err := parser.ParseFile(token.NewFileSet(), file, nil, 0)
	if err != nil {
		t.Fatal(err)
	}
	found := map[string]string{}
	ast.Inspect(parsed, func(n ast.Node) bool {
		if spec, ok := n.(*ast.ValueSpec); ok && strings.HasPrefix(spec.Names[0].Name, prefix) {
			value, err := strconv.Unquote(spec.Values[0].(*ast.BasicLit).Value)
			if err != nil {
				t.Fatal(err)
			}
			found[spec.Names[0].Name] = value
		}
		return true
	})
	if len(found) == 0 {
		t.Fatalf("%s has no constants %s…", file, prefix)
	}
	return found
}

func codes(t *testing.T, prefix string) map[string]string {
	all := constants(t, "../record/code.go", prefix)
	maps.Copy(all, constants(t, "../record/code_campaign.go", prefix))
	return all
}

func TestEveryCodeAndCauseHasAText(t *testing.T) {
	for _, prefix := range []string{"Code", "Cause"} {
		for name, code := range codes(t, prefix) {
			rejected := Rejection(&record.RejectedError{Code: code, Data: record.Document{"x": "y"},
				Problems: []record.Problem{{Message: "grace is missing"}}})
			text := Error(&record.Error{Code: code, Data: record.Document{"x": "y"}})
			if fallback := code + ": map[x:y]"; text == fallback && strings.HasPrefix(rejected, code+" map") {
				t.Errorf("record.%s (%s) has no text", name, code)
			}
		}
	}
}

func TestEveryWaitHasAText(t *testing.T) {
	until := time.Date(2026, 1, 1, 0, 1, 0, 0, time.UTC)
	for name, reason := range constants(t, "../record/wait.go", "Wait") {
		text := waitText(&record.Wait{For: record.WaitReason(reason), Until: &until, Stage: "s", Node: "n"})
		if text == reason+" of stage s on node n; waiting until 2026-01-01T00:01:00Z" {
			t.Errorf("record.%s has no text", name)
		}
	}
}

func TestTexts(t *testing.T) {
	until := time.Date(2026, 1, 1, 0, 1, 0, 0, time.UTC)
	reading := func(name string, value any) any { return map[string]any{"name": name, "value": value} }
	othersFail := map[string]any{"part": "links", "check": "x", "false_for_total": int64(7), "false_for": []any{
		map[string]any{"node": "c", "status": "UNHEALTHY", "status_reason": "no quorum", "values": []any{reading("n.status", "UNHEALTHY")}},
		map[string]any{"node": "d", "status": "LEAVING", "values": []any{reading("n.role", "x")}}}}
	unknown := func(later map[string]any) *record.Error {
		return &record.Error{Code: record.CodeUnknown, Data: record.Document{"step": "stop", "agent_url": "http://a", "later": later}}
	}
	exit := record.Document{"step": "stop", "exit_code": int64(3), "last_stderr_line": "could not connect to 10.0.0.1",
		"message": "the command ended with exit status 3"}
	failed := map[string]any{"node": "node-1", "error": map[string]any{"code": "exit", "data": map[string]any(exit)}}
	for want, got := range map[string]string{
		`exit code 3: "could not connect to 10.0.0.1"`: Error(&record.Error{Code: record.CodeExit, Data: exit}),
		"exit code 1, the unit makes /usr read-only": Error(&record.Error{Code: record.CodeExit, Data: record.Document{"exit_code": int64(1),
			"message": "the command ended with exit status 1; the unit makes /usr read-only"}}),
		"exit code 137 (signal 9)": Error(&record.Error{Code: record.CodeExit, Data: record.Document{"exit_code": int64(137)}}),
		"it said no":               Error(&record.Error{Code: record.CodeExit, Data: record.Document{"message": "it said no"}}),
		`step stop failed: exit code 3: "could not connect to 10.0.0.1"`: nodeErrorText(&record.Error{Code: record.CodeExit, Data: exit}),
		"step stop failed: this action always fails": nodeErrorText(&record.Error{Code: record.CodeFailed,
			Data: record.Document{"step": "stop", "message": "this action always fails"}}),
		"step stop failed: disk is full": nodeErrorText(&record.Error{Code: "agents_own",
			Data: record.Document{"step": "stop", "message": "disk is full"}}),
		"step stop has an unknown end: it was running when its agent stopped": nodeErrorText(&record.Error{Code: record.CodeLost,
			Data: record.Document{"step": "stop"}}),
		"its agent at http://a rejects step stop: args.count is -1; it is not tried again": Error(&record.Error{Code: record.CodeRejected,
			Data: record.Document{"step": "stop", "agent_url": "http://a", "error": "args.count is -1"}}),
		"step stop was stopped by its agent: the action did not end within 3s": nodeErrorText(&record.Error{Code: record.CodeTimeout,
			Data: record.Document{"step": "stop", "message": "the action did not end within 3s"}}),
		"its agent at http://a cannot stop actions, and did not report in time how step stop ended": Error(&record.Error{Code: record.CodeUnknown,
			Data: record.Document{"step": "stop", "agent_url": "http://a", "cannot_stop": true}}),
		"the run ends CANCELLED once its running actions have been stopped: step s on node n; the agent of n cannot stop actions, so they have to end by themselves": waitText(
			&record.Wait{For: record.WaitAction, Data: record.Document{"then": "CANCELLED", "kill": true, "nodes": int64(1),
				"named": []any{map[string]any{"node": "n", "step": "s"}}, "cannot_stop": []any{"n"}}}),
		"the run has ended, and step s may still be running on node n; this agent cannot stop actions; it is kept until the agent reports the end, or somebody " +
			"resolves or forgets the node": waitText(&record.Wait{For: record.WaitUnsettled, Node: "n",
			Data: record.Document{"actions": int64(1), "step": "s", "cannot_stop": true}}),
		"step stop was cancelled": nodeErrorText(&record.Error{Code: record.CodeCancelled,
			Data: record.Document{"step": "stop", "message": "the action was stopped by a cancel request"}}),
		`step stop did not end within 3s: "still waiting"`: nodeErrorText(&record.Error{Code: record.CodeTimeout,
			Data: record.Document{"step": "stop", "timeout": "3s", "last_stderr_line": "still waiting"}}),
		"stage s has to pick at least 2 of its 3 nodes, and can pick 1: 2 of 3 nodes failed": Error(&record.Error{Code: record.CodePickTooFew,
			Data: record.Document{"stage": "s", "nodes": int64(3), "at_least": int64(2), "picked": int64(1), "failed": int64(2)}}),
		"it is not known whether stage s can pick 2 nodes: the plan cannot decide about 2 nodes now, and it can pick 1 of the others": Error(&record.Error{
			Code: record.CodePlanUndecided, Data: record.Document{"stage": "s", "at_least": int64(2), "picked": int64(1), "undecided": int64(2)}}),
		"it is not known whether stage s has a target: the plan cannot decide about 1 node now, and no other node matches": Error(&record.Error{
			Code: record.CodePlanUndecided, Data: record.Document{"stage": "s", "undecided": int64(1)}}),
		"stage s has to pick at least 2 of its 1 node, and can pick 1": Error(&record.Error{Code: record.CodePickTooFew,
			Data: record.Document{"stage": "s", "nodes": int64(1), "at_least": int64(2), "picked": int64(1)}}),
		`stage s: 1 of 3 nodes failed: node-1 (step stop failed: exit code 3: "could not connect to 10.0.0.1"); the stage allows no failure`: Error(&record.Error{Code: record.CodeMaxFailures,
			Data: record.Document{"stage": "s", "failed": int64(1), "nodes": int64(3), "named": []any{failed}, "max_failures": int64(0)}}),
		`3 of 9 nodes failed: node-1 (step stop failed: exit code 3: "could not connect to 10.0.0.1"); and 2 more`: Error(&record.Error{Code: record.CodeNodesFailed,
			Data: record.Document{"failed": int64(3), "nodes": int64(9), "named": []any{failed}}}),
		"not healthy within 2m0s after its steps: its status is UNHEALTHY": Error(&record.Error{Code: record.CodeHealthTimeout,
			Data: record.Document{"timeout": "2m0s", "why": map[string]any{"code": "status", "data": map[string]any{"status": "UNHEALTHY"}}}}),
		"cannot decide order_by of stage s on node n: node.role is absent; waited 2m0s": Error(&record.Error{Code: record.CodeFactsAbsent,
			Data: record.Document{"what": "order_by", "stage": "s", "node": "n", "error": "node.role is absent", "waited": "2m0s"}}),
		"freeze sales blocks the next batch: peak sales; waiting until 2026-01-01T00:01:00Z": waitText(
			&record.Wait{For: record.WaitFreeze, Stage: "s", Until: &until, Data: record.Document{"freeze": "sales", "why": "peak sales"}}),
		"freeze sales blocks the start of the run; waiting until the freeze is deleted": waitText(
			&record.Wait{For: record.WaitFreeze, Data: record.Document{"freeze": "sales"}}),
		"run r of the same cluster has to end first": waitText(&record.Wait{For: record.WaitQueue, Data: record.Document{"run": "r"}}),
		"run r of the same cluster has to end first; it is paused: resume or cancel it": waitText(
			&record.Wait{For: record.WaitQueue, Data: record.Document{"run": "r", "needs": "pause"}}),
		"run r of the same cluster has to end first; it waits for an approval: approve or reject it": waitText(
			&record.Wait{For: record.WaitQueue, Data: record.Document{"run": "r", "needs": "approval"}}),
		"it appeared during the run (membership.added: ignore)": Error(&record.Error{Code: record.CauseJoined, Data: record.Document{"policy": "ignore"}}),
		"the agent of node n does not answer: cannot connect to the agent: connection refused (http://a:1); waiting until 2026-01-01T00:01:00Z": waitText(
			&record.Wait{For: record.WaitAgent, Node: "n", Until: &until, Data: record.Document{"agent_url": "http://a:1",
				"error": "cannot connect to the agent: connection refused (http://a:1)"}}),
		"the agent at http://a:1 belongs to node g1: step s was not sent to it; correct agent_url in the node's key in etcd": Error(&record.Error{
			Code: record.CodeUnreachable, Data: record.Document{"agent_url": "http://a:1", "other_node": "g1", "step": "s", "sent": false}}),
		"its agent did not answer when its turn came: no answer in time (http://a:1); waited 2m0s": Error(&record.Error{Code: record.CodeUnreachable,
			Data: record.Document{"agent_url": "http://a:1", "status_reason": "no answer in time (http://a:1/api/unstable/info/node)", "waited": "2m0s"}}),
		"its agent at http://a did not report in time how step stop ended, or that it was stopped; its agent reported later that the step was lost: " +
			"it was running when its agent stopped": nodeErrorText(unknown(map[string]any{"state": "UNKNOWN", "error": map[string]any{"code": "lost"}})),
		"its agent at http://a did not report in time how step stop ended, or that it was stopped; its agent reported later that the step is done": nodeErrorText(
			unknown(map[string]any{"state": "DONE"})),
		"its agent at http://a did not report in time how step stop ended, or that it was stopped; its agent reported later that the step has failed: exit code 3": nodeErrorText(
			unknown(map[string]any{"state": "FAILED", "error": map[string]any{"code": "exit", "data": map[string]any{"step": "stop", "exit_code": int64(3)}}})),
		"its agent at http://a did not report in time how step stop ended, or that it was stopped; resolved DONE by ann: it is up": nodeErrorText(
			unknown(map[string]any{"error": map[string]any{"code": "resolved", "data": map[string]any{"state": "DONE", "actor": "ann", "reason": "it is up"}}})),
		"resolved by an operator": Error(&record.Error{Code: record.CauseResolved}),
		"an agent's own message":  Error(&record.Error{Code: record.CodeTimeout, Message: "an agent's own message"}),
		"new_code: map[a:1]":      Error(&record.Error{Code: "new_code", Data: record.Document{"a": int64(1)}}),
		"run r has node n locked for a batch": waitText(&record.Wait{For: record.WaitNode, Node: "n",
			Data: record.Document{"code": record.CauseLocked, "run": "r"}}),
		`attempt 2 of 3 of step stop on node n and 2 more nodes starts at 2026-01-01T00:01:00Z: attempt 1 failed: exit code 3: "could not connect to 10.0.0.1"`: waitText(
			&record.Wait{For: record.WaitRetry, Node: "n", Until: &until, Data: record.Document{"attempt": int64(1), "attempts": int64(3),
				"step": "stop", "nodes": int64(3), "code": "exit", "about": map[string]any(exit)}}),
		"the health check of stage s is true, and has to stay true for 5s without interruption; its timeout ends at 2026-01-01T00:01:00Z": waitText(&record.Wait{
			For: record.WaitGate, Stage: "s", Until: &until, Data: record.Document{"nodes": int64(1), "unhealthy": int64(0), "settle": "5s"}}),
		"nodes of stage s are not healthy: n (its agent did not answer in time); m had passed and is UNAVAILABLE now": waitText(&record.Wait{
			For: record.WaitGate, Stage: "s", Data: record.Document{"unhealthy": int64(1), "also_down": []any{map[string]any{"node": "m", "status": "UNAVAILABLE"}},
				"named": []any{map[string]any{"node": "n", "error": map[string]any{"code": "no_answer"}}}}}),
		"nodes of stage s are not healthy: n (its agent did not answer in time), and 2 more; waiting until 2026-01-01T00:01:00Z": waitText(&record.Wait{
			For: record.WaitGate, Stage: "s", Until: &until, Data: record.Document{"nodes": int64(5), "unhealthy": int64(3),
				"named": []any{map[string]any{"node": "n", "error": map[string]any{"code": "no_answer"}}}}}),
		"nodes of stage s are not healthy: a (check lag is false: node.shards[x].lag.value is 42, params.most is 10; so is check up), " +
			"b (its status is UNHEALTHY: no quorum), and 2 more": waitText(&record.Wait{For: record.WaitGate, Stage: "s", Data: record.Document{"unhealthy": int64(4), "named": []any{
			map[string]any{"node": "a", "error": map[string]any{"code": "check_false", "data": map[string]any{"node": "a", "part": "lag", "check": "x", "status": "HEALTHY",
				"also_false": []any{"up"}, "values": []any{reading("node.shards[x].lag.value", int64(42)), reading("params.most", int64(10))}}}},
			map[string]any{"node": "b", "error": map[string]any{"code": "status", "data": map[string]any{"status": "UNHEALTHY", "status_reason": "no quorum"}}}}}}),
		"the health check of stage s is not true yet: check links is false for c (n.status is UNHEALTHY: no quorum), d (n.role is x; its status is LEAVING), and 5 more": waitText(
			&record.Wait{For: record.WaitGate, Stage: "s", Data: record.Document{"unhealthy": int64(2), "named": []any{
				map[string]any{"nodes": int64(2), "error": map[string]any{"code": "check_false", "data": othersFail}}}}}),
		"the health check of its batch was not true within 20s: check links is false for c (n.status is UNHEALTHY: no quorum), d (n.role is x; its status is LEAVING), and 5 more": Error(
			&record.Error{Code: record.CodeHealthTimeout, Data: record.Document{"timeout": "20s", "why": map[string]any{"code": "check_false", "data": othersFail}}}),
		`nodes.all(n, n.role == "x") is false: nodes is []; so are checks a and b`: Error(&record.Error{Code: record.CauseCheckFalse, Data: record.Document{
			"check": `nodes.all(n, n.role == "x")`, "values": []any{reading("nodes", "[]")}, "also_false": []any{"a", "b"}}}),
		"the run ended before step start of stage restart; done on it: drain and restart/stop": Error(&record.Error{Code: record.CauseBeforeStep,
			Data: record.Document{"stage": "restart", "step": "start", "done": []any{"drain", "restart/stop"}}}),
		"the run failed after stage drain of this node": Error(&record.Error{Code: record.CauseRunFailed,
			Data: record.Document{"after": "drain", "done": []any{"drain"}}}),
		"it has passed stage drain and waits for its next stage": Error(&record.Error{Code: record.CauseBetween, Data: record.Document{"after": "drain"}}),
		"cannot decide check role: node.role of d is absent; d is UNREACHABLE: connection refused": Error(&record.Error{Code: record.CodeFactsAbsent,
			Data: record.Document{"what": "check", "part": "role", "check": "x", "error": "node.role of d is absent", "undecided_for": []any{
				map[string]any{"node": "d", "status": "UNREACHABLE", "status_reason": "connection refused"}}}}),
		"in cluster c, 5 of 9 nodes (n1, n2 and 3 more) do not know action x/a of step a (stage s) or action x/c of step c (stage s); no node knows " +
			"action x/b of step b (stage s); nothing was started: correct their names, or add them to actions.d of these agents and " +
			"reload them, or give the stage targets that leave these nodes out; known: x/d, restart, external.agent.replicante.io/go and go": Rejection(&record.RejectedError{Code: record.CodeUnknownAction,
			Data: record.Document{"cluster": "c", "known": []any{"x/d", "external.agent.replicante.io/restart", "external.agent.replicante.io/go", "go"}, "unknown": []any{
				map[string]any{"action": "x/a", "stage": "s", "step": "a", "nodes": []any{"n1", "n2"}, "count": int64(5), "of": int64(9)},
				map[string]any{"action": "x/b", "stage": "s", "step": "b", "nodes": []any{"n1"}, "count": int64(9), "of": int64(9)},
				map[string]any{"action": "x/c", "stage": "s", "step": "c", "nodes": []any{"n1", "n2"}, "count": int64(5), "of": int64(9)}}}}),
		"in cluster c, no node knows action restart of step a (stage s; did you mean restart-shop?) or action go of step b " +
			"(stage s); nothing was started: correct their names, or add them to actions.d of these agents and reload them": Rejection(&record.RejectedError{Code: record.CodeUnknownAction,
			Data: record.Document{"cluster": "c", "unknown": []any{
				map[string]any{"action": "restart", "stage": "s", "step": "a", "nodes": []any{"n1"}, "count": int64(1), "of": int64(1),
					"meant": "restart-shop"},
				map[string]any{"action": "go", "stage": "s", "step": "b", "nodes": []any{"n1"}, "count": int64(1), "of": int64(1)}}}}),
		"in cluster c, 1 of 2 nodes (n1) does not know action x/a of step a (stage s); nothing was started: correct its name, or add it to actions.d of these agents and reload them, or give the stage targets that leave these nodes out": Rejection(&record.RejectedError{
			Code: record.CodeUnknownAction, Data: record.Document{"cluster": "c", "unknown": []any{
				map[string]any{"action": "x/a", "stage": "s", "step": "a", "nodes": []any{"n1"}, "count": int64(1), "of": int64(2)}}}}),
		"the run is paused once its running actions have ended: step stop on node a, step stop on node b and on 2 more nodes; waiting until 2026-01-01T00:01:00Z": waitText(
			&record.Wait{For: record.WaitAction, Until: &until, Data: record.Document{"then": "PAUSED", "kill": false, "nodes": int64(4), "named": []any{
				map[string]any{"node": "a", "step": "stop"}, map[string]any{"node": "b", "step": "stop"}}}}),
		"the run ends CANCELLED once its running actions have been stopped: step stop on node a; waiting until 2026-01-01T00:01:00Z": waitText(
			&record.Wait{For: record.WaitAction, Until: &until, Data: record.Document{"then": "CANCELLED", "kill": true, "nodes": int64(1), "named": []any{
				map[string]any{"node": "a", "step": "stop"}}}}),
		"the run has ended, and step stop may still be running on node a, as may 2 more actions; it is kept until the agent reports the end, " +
			"or somebody resolves or forgets the node": waitText(&record.Wait{For: record.WaitUnsettled, Node: "a",
			Data: record.Document{"actions": int64(3), "step": "stop"}}),
		"playbook p revision 3 needs a feature that some replicas lack, and any replica may lead next; upgrade core-2 (1.0) and core-3 (1.1) first: spec.x: unknown key": Rejection(
			&record.RejectedError{Code: record.CodeUnknownFeature, Data: record.Document{"playbook": "p", "revision": int64(3),
				"replicas": []any{"core-2 (1.0)", "core-3 (1.1)"}}, Problems: record.Problems{{Message: "spec.x: unknown key"}}}),
		"in cluster c, 1 of 2 nodes (n1) does not know secrets, which step a (stage s) needs; nothing was started: upgrade these agents, or give the stage " +
			"targets that leave these nodes out": Rejection(&record.RejectedError{Code: record.CodeUnknownFeature, Data: record.Document{
			"cluster": "c", "feature": "secrets", "stage": "s", "step": "a", "nodes": []any{"n1"}, "count": int64(1), "of": int64(2)}}),
		"its agent is too old to support secrets: upgrade it, then retry": Error(&record.Error{Code: record.CodeSecret,
			Data: record.Document{"step": "a", "feature": "secrets"}}),
		"the leader is too old for this run, and leaves it alone: spec.x: unknown key; upgrade all replicas, " +
			"or let a newer one lead": waitText(&record.Wait{For: record.WaitLeader,
			Data: record.Document{"code": record.CodeUnknownFeature, "error": "spec.x: unknown key"}}),
		"the guard of stage s is not true, so no batch opens: check links is false for c (n.status is UNHEALTHY: no quorum), d (n.role is x; its status is LEAVING), and 5 more; " +
			"the run continues by itself once it is true, and pauses at 2026-01-01T00:01:00Z": waitText(&record.Wait{For: record.WaitGuard, Stage: "s", Until: &until,
			Data: record.Document{"on_timeout": "pause", "error": map[string]any{"code": "check_false", "data": othersFail}}}),
		"a (UNREACHABLE), b (UNHEALTHY; run r has it locked for a batch), c (an action of run q may still be running), and 1 more are out of service, " +
			"so no other node may be taken out of service (at most 1 of 12 nodes may be out); the run continues by itself once that has changed": waitText(&record.Wait{
			For: record.WaitNode, Stage: "s", Data: record.Document{"code": record.CauseMaxUnavailable, "max_unavailable": int64(1), "nodes": int64(12), "out": int64(4),
				"named": []any{map[string]any{"node": "a", "status": "UNREACHABLE"}, map[string]any{"node": "b", "status": "UNHEALTHY", "run": "r", "unsettled": false},
					map[string]any{"node": "c", "run": "q", "unsettled": true}}}}),
		"the guard of stage s was not true within 1h0m0s: cannot decide check role: node.role of d is absent": Error(&record.Error{Code: record.CodeGuardTimeout,
			Data: record.Document{"stage": "s", "timeout": "1h0m0s", "on_timeout": "fail", "why": map[string]any{"code": record.CodeFactsAbsent, "data": map[string]any{
				"what": "check", "part": "role", "error": "node.role of d is absent"}}}}),
		"cannot pause run r: it is DONE; it has to be RUNNING": Rejection(&record.RejectedError{Code: record.CodeWrongState,
			Data: record.Document{"verb": "pause", "run": "r", "state": "DONE", "allowed": []any{"RUNNING"}}}),
		"cannot resolve node n of run r: it is DONE; it has to be UNKNOWN; a FAILED node can be resolved as DONE": Rejection(&record.RejectedError{Code: record.CodeWrongState,
			Data: record.Document{"verb": "resolve", "run": "r", "node": "n", "state": "DONE", "allowed": []any{"UNKNOWN"}}}),
		"cannot cancel run r: it is RUNNING and ends FAILED, and in its cleanup, which only kill stops": Rejection(&record.RejectedError{Code: record.CodeWrongState,
			Data: record.Document{"verb": "cancel", "run": "r", "state": "RUNNING", "outcome": "FAILED", "pass": "cleanup", "allowed": []any{"RUNNING"}}}),
		"cannot pause run r: it is RUNNING and ends FAILED; a run that is about to end cannot be paused any more": Rejection(&record.RejectedError{Code: record.CodeWrongState,
			Data: record.Document{"verb": "pause", "run": "r", "state": "RUNNING", "outcome": "FAILED", "allowed": []any{"RUNNING", "PAUSED"}}}),
	} {
		if got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
}

// Each text must name the node, the reason, the deadline, and what to do.
func TestTextsOfSafeDefaults(t *testing.T) {
	until := time.Date(2026, 1, 1, 3, 12, 0, 0, time.UTC)
	down := map[string]any{"node": "redis-1", "status": "UNREACHABLE", "status_reason": "connection refused"}
	limit := map[string]any{"code": record.CauseMaxUnavailable, "default": true, "max_unavailable": int64(1), "nodes": int64(3), "out": int64(1),
		"named": []any{down}, "on_timeout": "fail"}
	group := map[string]any{"default": true, "group": "shard-2", "max_unavailable": int64(2), "out": int64(2),
		"named": []any{down, map[string]any{"node": "redis-2", "status": "UNHEALTHY"}}}
	copies := record.Document{"code": record.CauseCopies, "shard": "orders/7", "healthy": int64(2), "needed": int64(2), "copies": int64(3), "next": "redis-3",
		"named": []any{down}}
	for want, got := range map[string]string{
		"redis-1 (UNREACHABLE: connection refused) is down, so no other node may be taken out of service (at most 1 may be down); waiting until " +
			"2026-01-01T03:12:00Z, then the run fails; if the steps take nothing out of service, write health: none": waitText(&record.Wait{
			For: record.WaitNode, Stage: "s", Until: &until, Data: limit}),
		"stage s has waited for 1h0m0s: redis-1 (UNREACHABLE: connection refused), redis-2 (UNHEALTHY) are down, so no other node may be taken out of service " +
			"(at most 2 of group shard-2 may be down); after a resume it waits again; if the steps take nothing out of service, write health: none": Error(
			&record.Error{Code: record.CodeLimitTimeout, Data: record.Document{"stage": "s", "timeout": "1h0m0s", "on_timeout": "pause",
				"why": map[string]any{"code": record.CauseMaxUnavailable, "data": group}}}),
		"shard orders/7 has 2 of 3 copies healthy and needs 2, so redis-3 may not be taken out of service; missing: redis-1 (UNREACHABLE: connection refused); " +
			"waiting until 2026-01-01T03:12:00Z": waitText(&record.Wait{For: record.WaitNode, Stage: "s", Until: &until, Data: copies}),
		"step boot on node a has ended, but the machine has not rebooted; waiting until 2026-01-01T03:12:00Z": waitText(&record.Wait{
			For: record.WaitEffect, Node: "a", Until: &until, Data: record.Document{"step": "boot", "wait_for": "reboot"}}),
		"step boot on node a has ended, but the machine has not rebooted: its status is UNHEALTHY: loading; waiting until 2026-01-01T03:12:00Z": waitText(&record.Wait{
			For: record.WaitEffect, Node: "a", Until: &until, Data: record.Document{"step": "boot", "wait_for": "reboot",
				"error": map[string]any{"code": record.CauseNotInEffect, "data": map[string]any{"status": "UNHEALTHY", "status_reason": "loading"}}}}),
		"step boot has ended, but after 5m0s the datastore has not restarted: its agent did not answer in time": Error(&record.Error{Code: record.CodeNoEffect,
			Data: record.Document{"step": "boot", "wait_for": "restart", "timeout": "5m0s", "why": map[string]any{"code": record.CauseNoAnswer}}}),
		"step up has waited for 5m0s, but node.role != before.role has not become true": Error(&record.Error{Code: record.CodeNoEffect,
			Data: record.Document{"step": "up", "wait_for": "node.role != before.role", "timeout": "5m0s"}}),
		"step boot is not started: its wait_for: restart cannot be observed, because the probe does not report start_id; add it to the probe": Error(
			&record.Error{Code: record.CodeCannotObserve, Data: record.Document{"step": "boot", "wait_for": "restart", "fact": "start_id"}}),
		"a (and 2 more nodes) had passed stage s and is UNAVAILABLE now: no quorum; it has until 2026-01-01T03:12:00Z to recover": waitText(&record.Wait{
			For: record.WaitHealth, Stage: "s", Node: "a", Until: &until, Data: record.Document{"status": "UNAVAILABLE", "status_reason": "no quorum", "nodes": int64(3)}}),
		"it had passed stage s and did not stay HEALTHY: it was UNAVAILABLE for longer than 2m0s: no quorum": Error(&record.Error{Code: record.CodeHealthLost,
			Data: record.Document{"stage": "s", "timeout": "2m0s", "status": "UNAVAILABLE", "status_reason": "no quorum"}}),
		"spec.stages[0].targets compares a role with LEADER, which no node has; their roles are PRIMARY and SECONDARY": Error(&record.Error{
			Code: record.CodeUnseenRole, Data: record.Document{"path": "spec.stages[0].targets", "role": "LEADER", "roles": []any{"PRIMARY", "SECONDARY"}}}),
		"stage s misses a restart of a, b and 1 more that takes effect later than 5s after its command: add start_id to the probe, or wait_for to the step": Error(&record.Error{
			Code: record.CodeUnseenStart, Data: record.Document{"stage": "s", "settle": "5s", "count": int64(3), "nodes": []any{"a", "b"}}}),
		"the node is disabled by ann: new disk": Error(&record.Error{Code: record.CauseDisabled, Data: record.Document{"by": "ann", "reason": "new disk"}}),
		"node a of cluster c is disabled by ann: new disk; nothing was started: enable it first, or leave it out": Rejection(&record.RejectedError{
			Code: record.CodeNodesDisabled, Data: record.Document{"cluster": "c", "count": int64(1), "disabled": []any{
				map[string]any{"node": "a", "by": "ann", "reason": "new disk"}}}}),
	} {
		if got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
}

// The records must not change, because responses from memory share them with the leader.
func TestTextsDoNotChangeWhatIsStored(t *testing.T) {
	run := record.Run{Error: &record.Error{Code: record.CodeNodesFailed}, Waiting: &record.Wait{For: record.WaitPause},
		Stages: []record.RunStage{{Error: &record.Error{Code: record.CodeNoTargets}, Groups: []record.StageGroup{{Waiting: &record.Wait{For: record.WaitGate}}}}}}
	shown := ForRun(run)
	if shown.Error.Message == "" || shown.Waiting.Message == "" || shown.Stages[0].Error.Message == "" || shown.Stages[0].Groups[0].Waiting.Message == "" {
		t.Errorf("without texts: %+v", shown)
	}
	if run.Error.Message != "" || run.Waiting.Message != "" || run.Stages[0].Error.Message != "" || run.Stages[0].Groups[0].Waiting.Message != "" {
		t.Errorf("changed: %+v", run)
	}
	node := record.RunNode{Error: &record.Error{Code: record.CodeFailed}, History: []record.NodeChange{{Cause: &record.Error{Code: record.CauseRemoved}}},
		Actions: []record.Action{{Error: &record.Error{Code: record.CodeFailed}}}, Stages: []record.NodeStage{{Cause: &record.Error{Code: record.CauseRunFailed}}}}
	seen := ForNode(node)
	if seen.Error.Message == "" || seen.History[0].Reason == "" || seen.Actions[0].Error.Message == "" || seen.Stages[0].Reason == "" {
		t.Errorf("without texts: %+v", seen)
	}
	if node.Error.Message != "" || node.History[0].Reason != "" || node.Actions[0].Error.Message != "" || node.Stages[0].Reason != "" {
		t.Errorf("changed: %+v", node)
	}
}
