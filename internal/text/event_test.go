package text

import (
	"slices"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/record"
)

func TestEventsOfMaintenanceAndLostHealthSayWhy(t *testing.T) {
	exit := map[string]any{"code": record.CodeExit, "data": map[string]any{"step": "resume", "exit_code": int64(1)}}
	failed := map[string]any{"maintenance": "EXITING", "rounds": int64(2), "node": "a", "error": exit}
	down := map[string]any{"node": "a", "error": map[string]any{"code": record.CauseStatus, "data": map[string]any{"status": "UNAVAILABLE"}}}
	for _, c := range []struct {
		event record.EventType
		data  record.Document
		want  string
	}{
		{record.EventMaintenanceEntered, record.Document{"already_on": true}, "will not end it"},
		{record.EventMaintenanceExiting, record.Document{"why": "node_down", "node": "b"}, "node b went down"},
		{record.EventMaintenanceExiting, record.Document{"why": "stopping", "then": "PAUSED"}, "the run pauses"},
		{record.EventMaintenanceSkipped, record.Document{"why": "held", "node": "b"}, "node b is held"},
		{record.EventMaintenanceSkipped, record.Document{"why": "failed"}, "could not enter"},
		{record.EventMaintenanceStuck, failed, "after 2 rounds. Node a: step resume failed with exit code 1"},
		{record.EventMaintenanceStuck, record.Document{"rounds": int64(2)}, "Too few nodes"},
		{record.EventMaintenanceLeftOn, record.Document{"code": record.CodeMaintenanceLeftOn, "about": failed}, "exit code 1. Fix the cause and retry the run, or " + endByHand},
		{record.EventMaintenanceLeftOn, record.Document{"code": record.CodeMaintenanceLeftOn}, "finished after the run had ended"},
		{record.EventBatchUnhealthy, record.Document{"about": map[string]any{"unhealthy": int64(1), "named": []any{down}}}, "node a is not healthy yet. The node is UNAVAILABLE"},
	} {
		if got := values(ForEvent(record.Event{Type: c.event, Data: c.data}).Data).text("message"); !strings.Contains(got, c.want) {
			t.Errorf("%s says %q, without %q", c.event, got, c.want)
		}
	}
}

func TestARollbackOfOneNodeIsInTheSingular(t *testing.T) {
	got := ForListedEvent(record.Event{Type: record.EventRunRollingBack, Stage: "s", Data: record.Document{"nodes": int64(1)}}, false).Text
	if want := "rolls back 1 node because"; !strings.Contains(got, want) {
		t.Errorf("want %q; got %q", want, got)
	}
}

func TestEveryTypeOfEventHasAWording(t *testing.T) {
	for _, kind := range record.EventTypes {
		if eventWordings[kind].summary == "" {
			t.Errorf("%s has no summary: add an entry to eventWordings", kind)
		}
	}
	for kind := range eventWordings {
		if !slices.Contains(record.EventTypes, kind) {
			t.Errorf("%s has a wording, but is not in record.EventTypes", kind)
		}
	}
}

func TestAListedEventHasItsLineAsText(t *testing.T) {
	exit := record.Document{"state": "FAILED", "code": record.CodeExit, "about": map[string]any{"step": "stop", "exit_code": int64(1)}}
	for _, c := range []struct {
		event    record.Event
		campaign bool
		want     string
	}{
		{record.Event{Type: record.EventNodeState, Node: "a", Data: exit}, false, "node a: FAILED: step stop failed with exit code 1. " + readOutput},
		{record.Event{Type: record.EventNodeState, Node: "node-db", Data: record.Document{"state": "DONE"}}, true, "cluster node-db: DONE"},
		{record.Event{Type: record.EventStageStarted, Stage: "s", Data: record.Document{"nodes": int64(2)}}, true, "stage s started on 2 clusters"},
		{record.Event{Type: record.EventMaintenanceExited}, false, "maintenance is off"},
		{record.Event{Type: "moon.full", Node: "a"}, false, "moon.full a"},
	} {
		if got := ForListedEvent(c.event, c.campaign).Text; got != c.want {
			t.Errorf("want %q; got %q", c.want, got)
		}
	}
}

// The empty state covers events that earlier versions stored without a state.
func TestTheLineOfABatchSaysWhetherItFailed(t *testing.T) {
	for state, want := range map[string]string{"": "batch 2 finished", "DONE": "batch 2 finished", "FAILED": "batch 2 finished: FAILED", "CANCELLED": "batch 2 finished: CANCELLED"} {
		data := record.Document{"batch": int64(2)}
		if state != "" {
			data["state"] = state
		}
		if line := EventLine(&record.Event{Type: record.EventBatchFinished, Stage: "s", Data: data}, false); !strings.HasSuffix(line, want) {
			t.Errorf("%q: %s", state, line)
		}
	}
}
