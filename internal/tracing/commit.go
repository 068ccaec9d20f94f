package tracing

import (
	"fmt"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"

	"github.com/replicante-io/playbooks/record"
)

// runSpans tracks which spans of a run were sent in this term.
type runSpans struct {
	since    time.Time            // spans that ended before this time were sent by an earlier leader
	batches  map[string]time.Time // the start time of each open batch
	attempts map[string]bool      // the IDs of the actions whose spans were sent
}

// Committed sends spans for the commands, attempts and batches that a commit completes. It never blocks, and drops spans if the
// collector is too slow.
func (t *Tracer) Committed(commit *record.Commit) {
	if t == nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	run := &commit.Run
	if run.Term > t.term {
		t.term = run.Term
		clear(t.runs)
	}
	spans := t.runs[run.ID]
	if spans == nil {
		spans = &runSpans{since: run.UpdateTS, batches: map[string]time.Time{}, attempts: map[string]bool{}}
		t.runs[run.ID] = spans
	}
	about := []attribute.KeyValue{attribute.String("run.id", run.ID), attribute.String("cluster", run.Cluster), attribute.String("playbook", run.Playbook.Name)}
	for _, request := range commit.Requests {
		if audit := request.Audit; audit != nil {
			t.span(idOf("command", run.ID, audit.RequestID, audit.TS.String()), "command "+audit.Operation, audit.TS, run.UpdateTS, trace.SpanKindServer, "",
				append(about[:len(about):len(about)], attribute.String("caller", audit.Caller.Actor()), attribute.String("request.id", audit.RequestID))...)
		}
	}
	for i := range commit.Nodes {
		t.attempts(spans, &commit.Nodes[i], about)
	}
	for i := range commit.Events {
		t.batch(spans, run.ID, &commit.Events[i], about)
	}
	if run.Stamped || run.FinishTS != nil {
		delete(t.runs, run.ID)
	}
}

func (t *Tracer) attempts(spans *runSpans, node *record.RunNode, about []attribute.KeyValue) {
	for i := range node.Actions {
		a := &node.Actions[i]
		if a.FinishTS == nil || a.FinishTS.Before(spans.since) || spans.attempts[a.ID] {
			continue
		}
		spans.attempts[a.ID] = true
		attributes := append(about[:len(about):len(about)], attribute.String("node", node.Node), attribute.String("stage", a.Stage), attribute.String("step", a.Step),
			attribute.String("pass", string(a.Pass)), attribute.Int("attempt", a.Attempt), attribute.String("action.id", a.ID), attribute.String("action.kind", a.Kind),
			attribute.String("state", string(a.State)))
		if a.ExitCode != nil {
			attributes = append(attributes, attribute.Int("exit_code", *a.ExitCode))
		}
		failure := ""
		if a.State != record.ActionDone && a.Error != nil {
			failure = a.Error.Code
		}
		t.span(attemptID(a.ID), "attempt "+a.Stage+"."+a.Step, a.StartTS, *a.FinishTS, trace.SpanKindClient, failure, attributes...)
	}
}

func (t *Tracer) batch(spans *runSpans, run string, event *record.Event, about []attribute.KeyValue) {
	key := fmt.Sprint(event.Stage, event.Data["pass"], event.Data["pass_number"], event.Data["group"], event.Data["batch"])
	switch event.Type {
	case record.EventBatchStarted:
		spans.batches[key] = event.TS
	case record.EventBatchFinished:
		start, seen := spans.batches[key]
		if !seen { // an earlier leader opened the batch
			start = spans.since
		}
		delete(spans.batches, key)
		attributes := append(about[:len(about):len(about)], attribute.String("stage", event.Stage))
		for _, name := range []string{"pass", "group", "batch", "state"} {
			if value, given := event.Data[name]; given {
				attributes = append(attributes, attribute.String(name, fmt.Sprint(value)))
			}
		}
		failure, _ := event.Data["state"].(string)
		if failure == string(record.StageDone) {
			failure = ""
		}
		t.span(idOf("batch", run, key), "batch "+event.Stage, start, event.TS, trace.SpanKindInternal, failure, attributes...)
	}
}
