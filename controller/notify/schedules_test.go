package notify_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/replicante-io/playbooks/controller/notify"
	"github.com/replicante-io/playbooks/record"
)

func TestHooksAreToldOfASeriesOfSkippedStartsOnceAndPagersOfItsEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		on := []record.EventType{record.EventScheduleNotStarted}
		w := newWorld(t, notify.Hook{Name: "chat", Format: notify.FormatSlack, On: on}, notify.Hook{Name: "pager", Format: notify.FormatPagerDuty, On: on},
			notify.Hook{Name: "bus", On: on}, notify.Hook{Name: "runs"}, notify.Hook{Name: "others", On: on, Clusters: []string{"users"}},
			notify.Hook{Name: "silences", Format: notify.FormatAlertmanager, On: on})
		w.lead()
		defer w.kill()
		schedule := record.Schedule{Name: "nightly", Spec: record.ScheduleSpec{Playbook: "backup", Cluster: "orders"}}
		var told []string
		add := func(after time.Duration, state record.FiringState, code string) {
			time.Sleep(after)
			result := record.ScheduleResult{DueTS: record.Now(), TS: record.Now(), State: state}
			if code != "" {
				result.Reason = &record.Error{Code: code, Data: record.Document{"run": "r1"}}
			}
			hooks := w.notifier.OfSchedule(&schedule, &result)
			schedule.AddResult(result)
			told = append(told, strings.Join(hooks, "+"))
			for _, hook := range hooks {
				if !w.notifier.TellSchedule(t.Context(), hook, &schedule, &result) {
					t.Errorf("hook %s was not told", hook)
				}
			}
		}
		add(0, record.FiringStarted, "")
		add(time.Minute, record.FiringSkipped, record.CodeScheduleRunning)
		add(time.Minute, record.FiringSkipped, record.CodeScheduleRunning)
		add(time.Minute, record.FiringRejected, record.CodeNoNodes)
		add(time.Minute, record.FiringStarted, "")
		add(time.Minute, record.FiringStarted, "")
		add(24*time.Hour, record.FiringSkipped, record.CodeScheduleRunning)
		if want := []string{"", "chat+pager+bus", "", "chat+pager+bus", "pager", "", "chat+pager+bus"}; !slices.Equal(told, want) {
			t.Errorf("told were %q, not %q", told, want)
		}
		if text := fmt.Sprint(w.bodies("chat")[0]); !strings.Contains(text, "*schedule nightly has not started backup in cluster orders*") ||
			!strings.Contains(text, "https://core-1/schedules?schedule=nightly") || !strings.Contains(text, "replictl schedule get nightly") {
			t.Error(text)
		}
		var actions []string
		for _, body := range w.bodies("pager") {
			actions = append(actions, fmt.Sprint(body["event_action"], " ", body["dedup_key"]))
		}
		if got := strings.ReplaceAll(strings.Join(actions, ", "), " replicante/schedule/nightly", ""); got != "trigger, trigger, resolve, trigger" {
			t.Error(got)
		}
		event := w.bodies("bus")[0]
		if event["type"] != "io.replicante.schedule.not_started" || event["subject"] != "clusters/orders/schedules/nightly" ||
			event["id"] != "schedule-nightly-20000101T000100Z" || !strings.Contains(fmt.Sprint(event["data"]), "code:running") {
			t.Errorf("want the event schedule.not_started, with its subject, id and reason; got %v", event)
		}
	})
}
