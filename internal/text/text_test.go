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
	"github.com/replicante-io/playbooks/tests/golden"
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
	all := constants(t, "../../record/code.go", prefix)
	maps.Copy(all, constants(t, "../../record/code_campaign.go", prefix))
	return all
}

func TestEveryCodeAndCauseHasAText(t *testing.T) {
	for _, prefix := range []string{"Code", "Cause"} {
		for name, code := range codes(t, prefix) {
			rejected := Rejection(&record.RejectedError{Code: code, Data: record.Document{"x": "y"},
				Problems: []record.Problem{{Message: "grace is missing"}}})
			text := Error(&record.Error{Code: code, Data: record.Document{"x": "y"}})
			if fallback := code + ": map[x:y]"; text == fallback && rejected == fallback {
				t.Errorf("record.%s (%s) has no text", name, code)
			}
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
	golden.Compare(t, "messages.txt", strings.Join([]string{
		attemptLine(&record.Error{Code: record.CodeExit, Data: exit}),
		attemptLine(&record.Error{Code: record.CodeExit, Data: record.Document{"exit_code": int64(1),
			"message": "the command ended with exit status 1; the unit makes /usr read-only"}}),
		attemptLine(&record.Error{Code: record.CodeExit, Data: record.Document{"exit_code": int64(137)}}),
		attemptLine(&record.Error{Code: record.CodeExit, Data: record.Document{"message": "it said no"}}),
		Error(&record.Error{Code: record.CodeExit, Data: exit}),
		Error(&record.Error{Code: record.CodeFailed,
			Data: record.Document{"step": "stop", "message": "this action always fails"}}),
		Error(&record.Error{Code: "agents_own",
			Data: record.Document{"step": "stop", "message": "disk is full"}}),
		Error(&record.Error{Code: record.CodeLost,
			Data: record.Document{"step": "stop"}}),
		Error(&record.Error{Code: record.CodeRejected,
			Data: record.Document{"step": "stop", "agent_url": "http://a", "error": "args.count is -1"}}),
		Error(&record.Error{Code: record.CodeTimeout,
			Data: record.Document{"step": "stop", "message": "the action did not end within 3s"}}),
		Error(&record.Error{Code: record.CodeUnknown,
			Data: record.Document{"step": "stop", "agent_url": "http://a", "cannot_stop": true}}),
		waitText(
			&record.Wait{For: record.WaitAction, Data: record.Document{"then": "CANCELLED", "kill": true, "nodes": int64(1),
				"named": []any{map[string]any{"node": "n", "step": "s"}}, "cannot_stop": []any{"n"}}}),
		waitText(&record.Wait{For: record.WaitUnsettled, Node: "n",
			Data: record.Document{"actions": int64(1), "step": "s", "cannot_stop": true}}),
		Error(&record.Error{Code: record.CodeCancelled,
			Data: record.Document{"step": "stop", "message": "the action was stopped by a cancel request"}}),
		Error(&record.Error{Code: record.CodeTimeout,
			Data: record.Document{"step": "stop", "timeout": "3s", "last_stderr_line": "still waiting"}}),
		Error(&record.Error{Code: record.CodePickTooFew,
			Data: record.Document{"stage": "s", "nodes": int64(3), "at_least": int64(2), "picked": int64(1), "failed": int64(2)}}),
		Error(&record.Error{
			Code: record.CodePlanUndecided, Data: record.Document{"stage": "s", "at_least": int64(2), "picked": int64(1), "undecided": int64(2)}}),
		Error(&record.Error{
			Code: record.CodePlanUndecided, Data: record.Document{"stage": "s", "undecided": int64(1)}}),
		Error(&record.Error{Code: record.CodePickTooFew,
			Data: record.Document{"stage": "s", "nodes": int64(1), "at_least": int64(2), "picked": int64(1)}}),
		Error(&record.Error{Code: record.CodeMaxFailures,
			Data: record.Document{"stage": "s", "failed": int64(1), "nodes": int64(3), "named": []any{failed}, "max_failures": int64(0)}}),
		Error(&record.Error{Code: record.CodeNodesFailed,
			Data: record.Document{"failed": int64(3), "nodes": int64(9), "named": []any{failed}}}),
		Error(&record.Error{Code: record.CodeHealthTimeout,
			Data: record.Document{"timeout": "2m0s", "why": map[string]any{"code": "status", "data": map[string]any{"status": "UNHEALTHY"}}}}),
		Error(&record.Error{Code: record.CodeFactsAbsent,
			Data: record.Document{"what": "order_by", "stage": "s", "node": "n", "error": "node.role is absent", "waited": "2m0s"}}),
		waitText(
			&record.Wait{For: record.WaitFreeze, Stage: "s", Until: &until, Data: record.Document{"freeze": "sales", "why": "peak sales"}}),
		waitText(
			&record.Wait{For: record.WaitFreeze, Data: record.Document{"freeze": "sales"}}),
		waitText(&record.Wait{For: record.WaitQueue, Data: record.Document{"run": "r"}}),
		waitText(
			&record.Wait{For: record.WaitQueue, Data: record.Document{"run": "r", "needs": "pause"}}),
		waitText(
			&record.Wait{For: record.WaitQueue, Data: record.Document{"run": "r", "needs": "approval"}}),
		Error(&record.Error{Code: record.CauseJoined, Data: record.Document{"policy": "ignore"}}),
		waitText(
			&record.Wait{For: record.WaitAgent, Node: "n", Until: &until, Data: record.Document{"agent_url": "http://a:1",
				"error": "cannot connect to the agent: connection refused (http://a:1)"}}),
		Error(&record.Error{
			Code: record.CodeUnreachable, Data: record.Document{"agent_url": "http://a:1", "other_node": "g1", "step": "s", "sent": false}}),
		Error(&record.Error{Code: record.CodeUnreachable,
			Data: record.Document{"agent_url": "http://a:1", "status_reason": "no answer in time (http://a:1/api/unstable/info/node)", "waited": "2m0s"}}),
		Error(unknown(map[string]any{"state": "UNKNOWN", "error": map[string]any{"code": "lost"}})),
		Error(
			unknown(map[string]any{"state": "DONE"})),
		Error(
			unknown(map[string]any{"state": "FAILED", "error": map[string]any{"code": "exit", "data": map[string]any{"step": "stop", "exit_code": int64(3)}}})),
		Error(
			unknown(map[string]any{"error": map[string]any{"code": "resolved", "data": map[string]any{"state": "DONE", "actor": "ann", "reason": "it is up"}}})),
		Error(&record.Error{Code: record.CauseResolved}),
		Error(&record.Error{Code: record.CodeTimeout, Message: "an agent's own message"}),
		Error(&record.Error{Code: "new_code", Data: record.Document{"a": int64(1)}}),
		waitText(&record.Wait{For: record.WaitNode, Node: "n",
			Data: record.Document{"code": record.CauseLocked, "run": "r"}}),
		waitText(
			&record.Wait{For: record.WaitRetry, Node: "n", Until: &until, Data: record.Document{"attempt": int64(1), "attempts": int64(3),
				"step": "stop", "nodes": int64(3), "code": "exit", "about": map[string]any(exit)}}),
		waitText(&record.Wait{
			For: record.WaitGate, Stage: "s", Until: &until, Data: record.Document{"nodes": int64(1), "unhealthy": int64(0), "settle": "5s"}}),
		waitText(&record.Wait{
			For: record.WaitGate, Stage: "s", Data: record.Document{"unhealthy": int64(1), "also_down": []any{map[string]any{"node": "m", "status": "UNAVAILABLE"}},
				"named": []any{map[string]any{"node": "n", "error": map[string]any{"code": "no_answer"}}}}}),
		waitText(&record.Wait{
			For: record.WaitGate, Stage: "s", Until: &until, Data: record.Document{"nodes": int64(5), "unhealthy": int64(3),
				"named": []any{map[string]any{"node": "n", "error": map[string]any{"code": "no_answer"}}}}}),
		waitText(&record.Wait{For: record.WaitGate, Stage: "s", Data: record.Document{"unhealthy": int64(4), "named": []any{
			map[string]any{"node": "a", "error": map[string]any{"code": "check_false", "data": map[string]any{"node": "a", "part": "lag", "check": "x", "status": "HEALTHY",
				"also_false": []any{"up"}, "values": []any{reading("node.shards[x].lag.value", int64(42)), reading("params.most", int64(10))}}}},
			map[string]any{"node": "b", "error": map[string]any{"code": "status", "data": map[string]any{"status": "UNHEALTHY", "status_reason": "no quorum"}}}}}}),
		waitText(
			&record.Wait{For: record.WaitGate, Stage: "s", Data: record.Document{"unhealthy": int64(2), "named": []any{
				map[string]any{"nodes": int64(2), "error": map[string]any{"code": "check_false", "data": othersFail}}}}}),
		Error(
			&record.Error{Code: record.CodeHealthTimeout, Data: record.Document{"timeout": "20s", "why": map[string]any{"code": "check_false", "data": othersFail}}}),
		Error(&record.Error{Code: record.CauseCheckFalse, Data: record.Document{
			"check": `nodes.all(n, n.role == "x")`, "values": []any{reading("nodes", "[]")}, "also_false": []any{"a", "b"}}}),
		Error(&record.Error{Code: record.CauseBeforeStep,
			Data: record.Document{"stage": "restart", "step": "start", "done": []any{"drain", "restart/stop"}}}),
		Error(&record.Error{Code: record.CauseRunFailed,
			Data: record.Document{"after": "drain", "done": []any{"drain"}}}),
		Error(&record.Error{Code: record.CauseBetween, Data: record.Document{"after": "drain"}}),
		Error(&record.Error{Code: record.CodeFactsAbsent,
			Data: record.Document{"what": "check", "part": "role", "check": "x", "error": "node.role of d is absent", "undecided_for": []any{
				map[string]any{"node": "d", "status": "UNREACHABLE", "status_reason": "connection refused"}}}}),
		Rejection(&record.RejectedError{Code: record.CodeUnknownAction,
			Data: record.Document{"cluster": "c", "known": []any{"x/d", "external.agent.replicante.io/restart", "external.agent.replicante.io/go", "go"}, "unknown": []any{
				map[string]any{"action": "x/a", "stage": "s", "step": "a", "nodes": []any{"n1", "n2"}, "count": int64(5), "of": int64(9)},
				map[string]any{"action": "x/b", "stage": "s", "step": "b", "nodes": []any{"n1"}, "count": int64(9), "of": int64(9)},
				map[string]any{"action": "x/c", "stage": "s", "step": "c", "nodes": []any{"n1", "n2"}, "count": int64(5), "of": int64(9)}}}}),
		Rejection(&record.RejectedError{Code: record.CodeUnknownAction,
			Data: record.Document{"cluster": "c", "unknown": []any{
				map[string]any{"action": "restart", "stage": "s", "step": "a", "nodes": []any{"n1"}, "count": int64(1), "of": int64(1),
					"meant": "restart-shop"},
				map[string]any{"action": "go", "stage": "s", "step": "b", "nodes": []any{"n1"}, "count": int64(1), "of": int64(1)}}}}),
		Rejection(&record.RejectedError{
			Code: record.CodeUnknownAction, Data: record.Document{"cluster": "c", "unknown": []any{
				map[string]any{"action": "x/a", "stage": "s", "step": "a", "nodes": []any{"n1"}, "count": int64(1), "of": int64(2)}}}}),
		waitText(
			&record.Wait{For: record.WaitAction, Until: &until, Data: record.Document{"then": "PAUSED", "kill": false, "nodes": int64(4), "named": []any{
				map[string]any{"node": "a", "step": "stop"}, map[string]any{"node": "b", "step": "stop"}}}}),
		waitText(
			&record.Wait{For: record.WaitAction, Until: &until, Data: record.Document{"then": "CANCELLED", "kill": true, "nodes": int64(1), "named": []any{
				map[string]any{"node": "a", "step": "stop"}}}}),
		waitText(&record.Wait{For: record.WaitUnsettled, Node: "a",
			Data: record.Document{"actions": int64(3), "step": "stop"}}),
		Rejection(
			&record.RejectedError{Code: record.CodeUnknownFeature, Data: record.Document{"playbook": "p", "revision": int64(3),
				"replicas": []any{"core-2 (1.0)", "core-3 (1.1)"}}, Problems: record.Problems{{Message: "spec.x: unknown key"}}}),
		Rejection(&record.RejectedError{Code: record.CodeUnknownFeature, Data: record.Document{
			"cluster": "c", "feature": "secrets", "stage": "s", "step": "a", "nodes": []any{"n1"}, "count": int64(1), "of": int64(2)}}),
		Error(&record.Error{Code: record.CodeSecret,
			Data: record.Document{"step": "a", "feature": "secrets"}}),
		waitText(&record.Wait{For: record.WaitLeader,
			Data: record.Document{"code": record.CodeUnknownFeature, "error": "spec.x: unknown key"}}),
		waitText(&record.Wait{For: record.WaitGuard, Stage: "s", Until: &until,
			Data: record.Document{"on_timeout": "pause", "error": map[string]any{"code": "check_false", "data": othersFail}}}),
		waitText(&record.Wait{
			For: record.WaitNode, Stage: "s", Data: record.Document{"code": record.CauseMaxUnavailable, "max_unavailable": int64(1), "nodes": int64(12), "out": int64(4),
				"named": []any{map[string]any{"node": "a", "status": "UNREACHABLE"}, map[string]any{"node": "b", "status": "UNHEALTHY", "run": "r", "unsettled": false},
					map[string]any{"node": "c", "run": "q", "unsettled": true}}}}),
		Error(&record.Error{Code: record.CodeGuardTimeout,
			Data: record.Document{"stage": "s", "timeout": "1h0m0s", "on_timeout": "fail", "why": map[string]any{"code": record.CodeFactsAbsent, "data": map[string]any{
				"what": "check", "part": "role", "error": "node.role of d is absent"}}}}),
		Rejection(&record.RejectedError{Code: record.CodeWrongState,
			Data: record.Document{"verb": "pause", "run": "r", "state": "DONE", "allowed": []any{"RUNNING"}}}),
		Rejection(&record.RejectedError{Code: record.CodeWrongState,
			Data: record.Document{"verb": "resolve", "run": "r", "node": "n", "state": "DONE", "allowed": []any{"UNKNOWN"}}}),
		Rejection(&record.RejectedError{Code: record.CodeWrongState,
			Data: record.Document{"verb": "cancel", "run": "r", "state": "RUNNING", "outcome": "FAILED", "pass": "cleanup", "allowed": []any{"RUNNING"}}}),
		Rejection(&record.RejectedError{Code: record.CodeWrongState,
			Data: record.Document{"verb": "pause", "run": "r", "state": "RUNNING", "outcome": "FAILED", "allowed": []any{"RUNNING", "PAUSED"}}}),
	}, "\n")+"\n")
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
	golden.Compare(t, "safe-defaults.txt", strings.Join([]string{
		waitText(&record.Wait{
			For: record.WaitNode, Stage: "s", Until: &until, Data: limit}),
		Error(
			&record.Error{Code: record.CodeLimitTimeout, Data: record.Document{"stage": "s", "timeout": "1h0m0s", "on_timeout": "pause",
				"why": map[string]any{"code": record.CauseMaxUnavailable, "data": group}}}),
		waitText(&record.Wait{For: record.WaitNode, Stage: "s", Until: &until, Data: copies}),
		waitText(&record.Wait{
			For: record.WaitEffect, Node: "a", Until: &until, Data: record.Document{"step": "boot", "wait_for": "reboot"}}),
		waitText(&record.Wait{
			For: record.WaitEffect, Node: "a", Until: &until, Data: record.Document{"step": "boot", "wait_for": "reboot",
				"error": map[string]any{"code": record.CauseNotInEffect, "data": map[string]any{"status": "UNHEALTHY", "status_reason": "loading"}}}}),
		Error(&record.Error{Code: record.CodeNoEffect,
			Data: record.Document{"step": "boot", "wait_for": "restart", "timeout": "5m0s", "why": map[string]any{"code": record.CauseNoAnswer}}}),
		Error(&record.Error{Code: record.CodeNoEffect,
			Data: record.Document{"step": "up", "wait_for": "node.role != before.role", "timeout": "5m0s"}}),
		Error(
			&record.Error{Code: record.CodeCannotObserve, Data: record.Document{"step": "boot", "wait_for": "restart", "fact": "start_id"}}),
		waitText(&record.Wait{
			For: record.WaitHealth, Stage: "s", Node: "a", Until: &until, Data: record.Document{"status": "UNAVAILABLE", "status_reason": "no quorum", "nodes": int64(3)}}),
		Error(&record.Error{Code: record.CodeHealthLost,
			Data: record.Document{"stage": "s", "timeout": "2m0s", "status": "UNAVAILABLE", "status_reason": "no quorum"}}),
		Error(&record.Error{
			Code: record.CodeUnseenRole, Data: record.Document{"path": "spec.stages[0].targets", "role": "LEADER", "roles": []any{"PRIMARY", "SECONDARY"}}}),
		Error(&record.Error{
			Code: record.CodeUnseenStart, Data: record.Document{"stage": "s", "settle": "5s", "count": int64(3), "nodes": []any{"a", "b"}}}),
		Error(&record.Error{Code: record.CauseDisabled, Data: record.Document{"by": "ann", "reason": "new disk"}}),
		Rejection(&record.RejectedError{
			Code: record.CodeNodesDisabled, Data: record.Document{"cluster": "c", "count": int64(1), "disabled": []any{
				map[string]any{"node": "a", "by": "ann", "reason": "new disk"}}}}),
	}, "\n")+"\n")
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

func waitText(w *record.Wait) string { return ForWait(w).Message }
