package notify_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/replicante-io/playbooks/controller/notify"
	"github.com/replicante-io/playbooks/record"
)

var outage = record.ShardWrites{Shard: "m", State: record.WritesDown, Since: new(time.Unix(0, 0).UTC()), Cause: "The primary is down.", Alarm: true}

func (w *world) writesGo(kind record.EventType, down ...record.ShardWrites) {
	w.must(w.commit("r", func(c *record.Commit) { c.Run.Writes = &record.RunWrites{Shards: down} }, record.Event{Type: kind, Data: outage.Data()}))
}

func TestAnOutageAndOverdueWorkPageEvenInACampaign(t *testing.T) {
	for _, parent := range []*record.Parent{nil, {RunID: "p", Campaign: "all"}} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, notify.Hook{Name: "pager", Format: notify.FormatPagerDuty})
			w.lead()
			w.start("r", func(r *record.Run) { r.Parent = parent })
			tell := func(kind record.EventType, data record.Document) {
				w.must(w.commit("r", func(*record.Commit) {}, record.Event{Type: kind, Data: data}))
			}
			tell(record.EventRunWaiting, record.Document{"for": "node", "until": "later", "about": map[string]any{"code": record.CauseCopies, "handed_over": true}})
			for _, overdue := range []bool{false, true} {
				tell(record.EventRunWaiting, record.Document{"for": "node", "about": map[string]any{"code": record.CauseOtherWork, "overdue": overdue}})
			}
			w.writesGo(record.EventWritesDown, outage)
			w.writesGo(record.EventWritesUp)
			tell(record.EventRunFinished, record.Document{"state": "CANCELLED", "writes_down": map[string]any(outage.Data())})
			settle(time.Minute)
			var got []string
			for _, body := range w.bodies("pager") {
				payload, _ := body["payload"].(map[string]any)
				got = append(got, fmt.Sprintf("%v %v %v", body["event_action"], body["dedup_key"], payload["severity"]))
			}
			want := []string{"trigger replicante/r warning", "trigger replicante/r/writes/m critical", "resolve replicante/r/writes/m <nil>",
				"trigger replicante/r critical"}
			if diff := cmp.Diff(want, got); diff != "" {
				t.Errorf("the events (-want +got):\n%s", diff)
			}
			w.kill()
		})
	}
}

func TestNothingIsSilencedDuringAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, alerts := newAlerts(t)
		w.batch("db.1", "db-2")
		w.writesGo(record.EventWritesDown, outage)
		settle(5 * time.Second)
		alerts.check(t, "writes are down")
		w.writesGo(record.EventWritesUp)
		settle(5 * time.Second)
		alerts.check(t, "writes are back", firstSilence)
		w.kill()
	})
}

func TestAnOutageEndsTheSilenceOfABatchThatHasClosed(t *testing.T) {
	for name, next := range map[string][]string{"between two batches": nil, "in the next batch": {"db-3"}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w, alerts := newAlerts(t)
				w.batch("db.1", "db-2")
				w.batch()
				alerts.check(t, "the batch has closed", firstSilence)
				if next != nil {
					w.batch(next...)
				}
				w.writesGo(record.EventWritesDown, outage)
				settle(5 * time.Second)
				alerts.check(t, "writes are down")
				w.kill()
			})
		})
	}
}
