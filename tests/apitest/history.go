package apitest

import "github.com/replicante-io/playbooks/record"

// FailAt marks a run as FAILED, with a node failure in the stage "restart".
func (p *Plane) FailAt(runID, node, step string) {
	p.t.Helper()
	now, cause := record.Now(), &record.Error{Code: record.CodeExit, Data: record.Document{"step": step, "exit_code": int64(1)}}
	p.Move(runID, Change{State: record.RunFailed, Event: record.EventRunFinished, Nodes: []record.RunNode{{
		Node: node, State: record.NodeFailed, Error: cause,
		Actions: []record.Action{{Stage: "restart", Step: step, State: record.ActionFailed, Error: cause, StartTS: now, FinishTS: &now}},
		History: []record.NodeChange{{State: record.NodeFailed, TS: now, Cause: cause}},
	}}})
}
