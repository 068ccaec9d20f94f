package store

import (
	"time"

	"github.com/replicante-io/playbooks/record"
)

// Format is the current record format. A store with a lower or missing format may contain records from the first release. In such a
// store, Upgrade runs the FirstFormat steps before all other steps.
const Format = 1

// firstFormat converts the run records that the first release wrote. Each record is converted separately, and a pass number marks it
// as converted. The conversion can therefore be interrupted at any point and repeated.
type firstFormat struct {
	// waiting holds, for each open run, the nodes that are between two stages. It is needed to correct the run's node counts.
	waiting map[string]map[string]bool
}

// FirstFormat returns the steps that convert records of the first release, in order.
func FirstFormat() []Step {
	f := firstFormat{waiting: map[string]map[string]bool{}}
	return []Step{
		{Name: "events of the first version", Changes: map[string]Change{"playbook_run_events": f.event}},
		{Name: "nodes of runs of the first version", Changes: map[string]Change{"playbook_run_agents": f.node}},
		// Convert the runs last, so that the node records of a converted run are always converted too.
		{Name: "runs of the first version", Changes: map[string]Change{"playbook_runs": f.run}},
	}
}

type object = map[string]any

func (f *firstFormat) event(e record.Document) record.Document {
	data, _ := e["data"].(object)
	waitsFor, found := data["waits_for"]
	if !found {
		return nil
	}
	delete(data, "waits_for")
	if waitsFor != "" {
		data["message"] = waitsFor
	}
	return record.Document{"data": data}
}

func (f *firstFormat) node(n record.Document) record.Document {
	stages, actions := objects(n["stages"]), objects(n["actions"])
	changes := record.Document{}
	if len(stages) > 0 && isFirst(stages[0]) || len(actions) > 0 && isFirst(actions[0]) {
		var last object
		if len(actions) > 0 {
			last = actions[len(actions)-1]
		}
		inBatch := false
		for _, e := range stages {
			inBatch = convertEntry(e, last) // only the last entry can be in an open batch
		}
		for _, a := range actions {
			a["pass_number"], a["timeout"] = int64(1), between(a["start_ts"], a["deadline_ts"]).String()
		}
		changes["stages"], changes["actions"] = n["stages"], n["actions"]
		if n["state"] == string(record.NodeRunning) && !inBatch {
			changes["state"] = string(record.NodeWaiting)
		}
	}
	for _, change := range objects(n["history"]) {
		if nameCause(change, n["error"]) {
			changes["history"] = n["history"]
		}
	}
	if state := changes["state"]; n["finish_ts"] == nil && (state != nil || n["state"] == string(record.NodeWaiting)) {
		run, node := text(n["run_id"]), text(n["node"])
		if f.waiting[run] == nil {
			f.waiting[run] = map[string]bool{}
		}
		f.waiting[run][node] = true
	}
	return changes
}

// convertEntry converts a node's entry for one stage, and reports whether the entry is in an open batch. The argument "last" is the
// node's last action.
func convertEntry(e, last object) (inBatch bool) {
	wait := func(reason record.WaitReason, since, until any) {
		e["waiting"] = object{"for": string(reason), "since": since, "until": until, "stage": e["name"], "data": object{"step": last["step"]}}
	}
	acts := record.ActionState(text(last["state"])).InFlight()
	switch {
	case e["state"] == string(record.NodeStageChecking): // the batch's health check starts over
		e["state"] = string(record.NodeStagePassed)
	case e["state"] != string(record.StageRunning):
	case acts:
		e["state"] = string(record.NodeStageActing)
	case e["gate_ts"] != nil: // wait for the node to become healthy, until the deadline of its last action
		e["state"] = string(record.NodeStageVerifying)
		wait(record.WaitGate, e["gate_ts"], last["deadline_ts"])
	case e["settle_until"] != nil:
		e["state"] = string(record.NodeStageSettling)
		wait(record.WaitUnsettled, last["finish_ts"], e["settle_until"])
	case e["next_ts"] != nil:
		e["state"] = string(record.NodeStageBackoff)
		wait(record.WaitRetry, last["finish_ts"], e["next_ts"])
	// The default case includes a node that has finished its last step. The leader later moves that node to the health check.
	default:
		e["state"] = string(record.NodeStageReady)
	}
	nameCause(e, nil)
	e["pass_number"] = int64(1)
	if failed := e["retries"]; failed != nil {
		e["failed_attempts"] = failed
	}
	for _, gone := range []string{"retries", "next_ts", "settle_until", "blocked_ts", "gate_ts"} {
		delete(e, gone)
	}
	return record.NodeStageState(text(e["state"])).InBatch()
}

// causes maps the plain-text reasons of the first release to cause codes.
var causes = map[any]string{
	"no stage was for it":         record.CauseNoStage,
	"the run failed first":        record.CauseRunFailed,
	"the run was cancelled first": record.CauseRunCancelled,
}

// nameCause replaces the plain-text reason of a state change by a cause with a code. The code comes from the causes table, or from
// the given failure if that has the same message. nameCause returns false if the change has no reason.
func nameCause(change object, failure any) bool {
	reason := text(change["reason"])
	if reason == "" {
		return false
	}
	code := causes[reason]
	if failure, _ := failure.(object); code == "" && failure["message"] == reason {
		code = text(failure["code"])
	}
	if code == "" {
		code = record.CodeFailed
	}
	delete(change, "reason")
	change["cause"] = object{"code": code, "message": reason}
	return true
}

func (f *firstFormat) run(r record.Document) record.Document {
	stages := objects(r["stages"])
	if len(stages) == 0 || !isFirst(stages[0]) {
		return nil
	}
	changes := record.Document{"verdict": nil, "sealed": nil, "waits_for": nil}
	if r["pass"] != nil {
		changes["pass_number"] = int64(1)
	}
	var all, newcomers []any
	for _, st := range stages {
		main, later := convertStage(st, r["pass"] == string(record.PassNewcomers), r["update_ts"])
		all = append(all, main)
		if later != nil {
			newcomers = append(newcomers, later)
		}
	}
	changes["stages"] = append(all, newcomers...)
	changes["outcome"] = r["verdict"]
	if r["state"] == string(record.RunCancelling) {
		changes["outcome"] = string(record.RunCancelled)
	}
	if record.RunState(text(r["state"])).Final() {
		changes["end_ts"] = r["finish_ts"]
		// Set the field "stamped" only if the leader has no work left to do for the run.
		if r["sealed"] == true && number(r["unsettled"]) == 0 {
			changes["stamped"] = true
		}
	}
	if waiting := int64(len(f.waiting[text(r["id"])])); waiting > 0 {
		counts, _ := r["counts"].(object)
		counts[string(record.NodeWaiting)] = waiting
		counts[string(record.NodeRunning)] = number(counts[string(record.NodeRunning)]) - waiting
		if number(counts[string(record.NodeRunning)]) <= 0 {
			delete(counts, string(record.NodeRunning))
		}
		changes["counts"] = counts
	}
	return changes
}

// convertStage converts a stage record. The first release used one record for all passes. If the run is in its newcomers pass, the
// remaining work moves to a second record, which is the second result.
func convertStage(st object, newcomers bool, updated any) (main, later object) {
	opened := st["state"] != string(record.StagePending) && st["state"] != string(record.StageNotReached)
	if opened {
		group := object{"state": string(record.GroupIdle), "batch": st["batch"]}
		// Another version may have been unable to continue the run, and may have rewritten the record without unknown fields such as
		// "open". Assume that the batch is open. That is safe, because an open batch without nodes closes itself.
		rewritten := st["pass_number"] != nil && st["state"] == string(record.StageRunning) && number(st["batch"]) > 0
		switch {
		case st["open"] == true || rewritten:
			group["state"], group["size"] = string(record.GroupOpen), max(number(st["size"]), 1)
		case st["pause_until"] != nil:
			group["waiting"] = object{"for": string(record.WaitPause), "since": updated, "until": st["pause_until"], "stage": st["name"]}
		}
		st["groups"] = []any{group}
	}
	if accepted := st["forgiven"]; accepted != nil {
		st["accepted_failures"] = accepted
	}
	for _, gone := range []string{"open", "size", "pause_until", "facts_until", "gate_ts", "forgiven"} {
		delete(st, gone)
	}
	inPass := st["pass"] == string(record.PassNewcomers)
	st["pass"], st["pass_number"] = string(record.PassMain), int64(1)
	if !newcomers {
		return st, nil
	}
	later = object{"name": st["name"], "pass": string(record.PassNewcomers), "pass_number": int64(1), "state": string(record.StagePending),
		"batch": int64(0), "batches": int64(0), "total": int64(0)}
	if !inPass {
		return st, later
	}
	main = object{"name": st["name"], "pass": st["pass"], "pass_number": int64(1), "state": string(record.StageDone), "start_ts": st["start_ts"],
		"batch": int64(0), "batches": int64(0), "total": int64(0)}
	st["pass"] = string(record.PassNewcomers)
	return main, st
}

// isFirst reports whether an entry of a list was written by the first version, which did not number passes.
func isFirst(entry object) bool { return number(entry["pass_number"]) == 0 }

func objects(list any) []object {
	items, _ := list.([]any)
	all := make([]object, 0, len(items))
	for _, item := range items {
		if o, ok := item.(object); ok {
			all = append(all, o)
		}
	}
	return all
}

func text(value any) string {
	s, _ := value.(string)
	return s
}

func number(value any) int64 {
	n, _ := value.(int64)
	return n
}

// between returns the duration between two stored timestamps, which are BSON dates or RFC 3339 strings.
func between(from, to any) time.Duration {
	at := func(value any) time.Time {
		switch v := value.(type) {
		case interface{ Time() time.Time }:
			return v.Time()
		case string:
			parsed, _ := time.Parse(time.RFC3339Nano, v)
			return parsed
		}
		return time.Time{}
	}
	return at(to).Sub(at(from))
}
