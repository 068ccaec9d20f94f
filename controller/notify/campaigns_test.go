package notify_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/replicante-io/playbooks/controller/notify"
	"github.com/replicante-io/playbooks/record"
)

func TestACampaignSpeaksForItsChildren(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, notify.Hook{Name: "chat", Format: notify.FormatSlack}, notify.Hook{Name: "all", Format: notify.FormatSlack, Children: true},
			notify.Hook{Name: "team", Format: notify.FormatSlack, Clusters: []string{"orders"}}, notify.Hook{Name: "pager", Format: notify.FormatPagerDuty})
		w.lead()
		defer w.kill()
		w.start("parent", func(run *record.Run) { run.Cluster, run.Campaign = record.AllClusters, &record.Campaign{} })
		w.start("child", func(run *record.Run) { run.Parent = &record.Parent{RunID: "parent", Campaign: "restart"} })
		for _, step := range []func(){
			func() { w.waits("child", record.WaitPause) },
			func() {
				w.must(w.commit("parent", nil, record.Event{Type: record.EventChildWaiting, Node: "orders", Data: record.Document{"run": "child", "needs": "pause"}}))
			},
			func() { w.waits("child", "") },
			func() { w.waits("child", record.WaitUnsettled) },
			func() { w.finish("child", record.RunDone) },
			func() { w.finish("parent", record.RunDone) },
		} {
			step()
			settle(time.Minute)
		}
		const waits, ended = "(campaign restart) waits for a person", "campaign restart ended DONE"
		const opens, resolves = `"trigger","dedup_key":"replicante/child"`, `"resolve","dedup_key":"replicante/child"`
		for hook, want := range map[string][]string{
			"chat":  {"campaign restart: its run in cluster orders waits for a person", waits, ended},
			"all":   {waits, "no longer waits", waits, "(campaign restart) ended DONE", ended},
			"team":  {waits, "no longer waits", waits, "(campaign restart) ended DONE"},
			"pager": {opens, resolves, opens, resolves, "replicante/parent"},
		} {
			got := w.at(hook).requests()
			if len(got) != len(want) {
				t.Errorf("%s got %d messages, wanted %d", hook, len(got), len(want))
				continue
			}
			for i := range want {
				if !strings.Contains(string(got[i].body), want[i]) {
					t.Errorf("%s got %s, wanted %s", hook, got[i].body, want[i])
				}
			}
		}
	})
}
