package text

import (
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
		{record.EventMaintenanceStuck, failed, "after 2 rounds: on node a, step resume failed: exit code 1"},
		{record.EventMaintenanceStuck, record.Document{"rounds": int64(2)}, "too few nodes"},
		{record.EventMaintenanceLeftOn, record.Document{"code": record.CodeMaintenanceLeftOn, "about": failed}, "exit code 1; " + endByHand},
		{record.EventMaintenanceLeftOn, record.Document{"code": record.CodeMaintenanceLeftOn}, "ended after the run"},
		{record.EventBatchUnhealthy, record.Document{"about": map[string]any{"unhealthy": int64(1), "named": []any{down}}}, "a (its status is UNAVAILABLE)"},
	} {
		if got := values(ForEvent(record.Event{Type: c.event, Data: c.data}).Data).text("message"); !strings.Contains(got, c.want) {
			t.Errorf("%s says %q, without %q", c.event, got, c.want)
		}
	}
}
