package notify_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/controller/notify"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
)

func badStartIn(cluster string) text.FindingNews {
	return text.FindingNews{Cluster: cluster, Begins: true, Announcement: &record.Announcement{ID: "bad_start-1", Change: record.FindingBegan, TS: time.Now(),
		Finding: record.ClusterFinding{Code: record.FindingBadStart, Rank: record.RankRestart, Nodes: []string{"n1"}, Summary: "would not start again",
			Explanation: &record.Explanation{Headline: "node n1 would not start again", Cause: []string{"Line 41 is wrong."}, Advice: "Correct it."}}}}
}

func TestEachFormatTellsAFindingWithItsCauseAndTheNextStep(t *testing.T) {
	one := notify.FindingMessage{News: []text.FindingNews{badStartIn("orders")}, Incident: "orders/bad_start-1"}
	several := notify.FindingMessage{News: []text.FindingNews{badStartIn("orders"), badStartIn("users")}, Incident: one.Incident}
	const key, whole = `"dedup_key":"replicante/finding/orders/bad_start-1"`, `Line 41 is wrong.\nCorrect it.`
	for _, c := range []struct {
		format  notify.Format
		message notify.FindingMessage
		want    []string
	}{
		{notify.FormatSlack, one, []string{"cluster orders: node n1 would not start again", whole, "https://core-1/clusters/orders"}},
		{notify.FormatSlack, several, []string{"there are findings in 2 clusters", "users: node n1 would not start again. Line 41", "replictl doctor`"}},
		{notify.FormatPagerDuty, one, []string{`"trigger"`, key, `"severity":"warning"`, whole}},
		{notify.FormatPagerDuty, notify.FindingMessage{Incident: one.Incident}, []string{`"resolve"`, key}},
		{notify.FormatCloudEvents, one, []string{`"io.replicante.cluster.finding"`, `"change":"began"`, `"finding":{"code":"bad_start"`, "Correct it."}},
	} {
		w := newWorld(t, notify.Hook{Name: "hook", Format: c.format, On: []record.EventType{record.EventClusterFinding}})
		var got string
		w.at("hook").answers(func(_ *http.Request, body []byte) (int, http.Header, string, error) {
			got = string(body)
			return http.StatusOK, nil, "", nil
		})
		w.lead()
		w.notifier.TellFindings(t.Context(), "hook", &c.message, time.Now())
		w.kill()
		for _, want := range c.want {
			if !strings.Contains(got, want) {
				t.Errorf("%s: want %s in %s", c.format, want, got)
			}
		}
	}
}

func TestARejectedOutageHoldsUpNoLaterOne(t *testing.T) {
	for _, c := range []struct {
		format        notify.Format
		status        int
		holdsUp, done bool
	}{
		{notify.FormatPagerDuty, http.StatusBadRequest, false, true},
		{notify.FormatPagerDuty, http.StatusTooManyRequests, true, false},
		{notify.FormatCloudEvents, http.StatusUnprocessableEntity, false, true},
		{notify.FormatCloudEvents, http.StatusBadRequest, false, false}, // the program may have an old secret
		{notify.FormatCloudEvents, http.StatusBadRequest, true, true},
	} {
		w := newWorld(t, notify.Hook{Name: "hook", Format: c.format})
		w.at("hook").answers(func(*http.Request, []byte) (int, http.Header, string, error) { return c.status, nil, "", nil })
		w.lead()
		got := w.notifier.TellOutage(t.Context(), "hook", "c", record.Event{Type: record.EventClusterWritesDown, TS: time.Now()}, c.holdsUp)
		w.kill()
		if got != c.done {
			t.Errorf("want %+v; got %t", c, got)
		}
	}
}

func TestOnlyHooksThatAskGetFindings(t *testing.T) {
	both := []record.EventType{record.EventClusterFinding, record.EventClusterWritesDown}
	w := newWorld(t, notify.Hook{Name: "runs"}, notify.Hook{Name: "other", On: both, Clusters: []string{"other"}},
		notify.Hook{Name: "chat", Format: notify.FormatSlack, On: both}, notify.Hook{Name: "pager", Format: notify.FormatPagerDuty, On: both})
	w.lead()
	defer w.kill()
	chat, pager := notify.FindingHook{Name: "chat", Format: notify.FormatSlack, MinRank: record.RankVisibility},
		notify.FindingHook{Name: "pager", Format: notify.FormatPagerDuty, MinRank: record.RankWrites, Outages: true}
	if got := w.notifier.FindingHooks("c"); len(got) != 2 || got[0] != chat || got[1] != pager {
		t.Errorf("want %+v and %+v; got %+v", chat, pager, got)
	}
	if got := w.notifier.OutageHooks("c"); len(got) != 1 || got[0] != "pager" {
		t.Errorf("want the events of outages only for the pager; got %q", got)
	}
}
