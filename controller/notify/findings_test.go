package notify_test

import (
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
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
		w.notifier.TellFindings(t.Context(), "hook", &c.message)
		w.kill()
		for _, want := range c.want {
			if !strings.Contains(got, want) {
				t.Errorf("%s: want %s in %s", c.format, want, got)
			}
		}
	}
}

func TestNoAnswerButASuccessMakesAFindingHeard(t *testing.T) {
	for status, want := range map[int]notify.Attempt{
		http.StatusAccepted: {Done: true}, http.StatusFound: {Refused: true}, http.StatusBadRequest: {Refused: true}, http.StatusNotFound: {Refused: true},
		http.StatusGone: {Refused: true}, http.StatusUnprocessableEntity: {Refused: true}, http.StatusInternalServerError: {},
		http.StatusTooManyRequests: {Wait: 30 * time.Second}, http.StatusGatewayTimeout: {Unsure: true},
	} {
		w := newWorld(t, notify.Hook{Name: "hook", Format: notify.FormatPagerDuty})
		calls := 0
		w.at("hook").answers(func(*http.Request, []byte) (int, http.Header, string, error) {
			calls++
			return status, http.Header{"Retry-After": {"30"}}, "", nil
		})
		w.lead()
		got := w.notifier.TellFindings(t.Context(), "hook", &notify.FindingMessage{Incident: "one"})
		w.notifier.TellFindings(t.Context(), "hook", &notify.FindingMessage{Incident: "another"})
		failure := w.notifier.States(true)[0].Failure
		w.kill()
		if got.Reason = ""; got != want || want.Wait > 0 && calls != 1 || want.Refused != (failure != "") {
			t.Errorf("%d: want %+v; got %+v after %d calls, and the failure %q", status, want, got, calls, failure)
		}
	}
}

func TestATestIsMarkedAndLeavesNoIncidentOpen(t *testing.T) {
	for _, c := range []struct {
		format   notify.Format
		statuses []int
		want     string // in the last message
		open     bool
	}{
		{notify.FormatSlack, []int{200}, "TEST: hook hook works", false},
		{notify.FormatCloudEvents, []int{200}, `"io.replicante.hook.test"`, false},
		{notify.FormatAlertmanager, []int{200}, `"test_of_hook"`, false},
		{notify.FormatPagerDuty, []int{400}, `"severity":"info"`, false},
		{notify.FormatPagerDuty, []int{202, 202}, `"resolve","dedup_key":"replicante/test/hook"`, false},
		{notify.FormatPagerDuty, []int{504, 202}, `"resolve"`, false},
		{notify.FormatPagerDuty, []int{202, 500, 500}, `"resolve"`, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, notify.Hook{Name: "hook", Format: c.format})
			var bodies []string
			w.at("hook").answers(func(_ *http.Request, body []byte) (int, http.Header, string, error) {
				bodies = append(bodies, string(body))
				return c.statuses[len(bodies)-1], nil, "its own words", nil
			})
			w.lead()
			defer w.kill()
			got, err := w.notifier.Test(t.Context(), "hook", "alice")
			if err != nil || len(bodies) != len(c.statuses) || !strings.Contains(bodies[len(bodies)-1], c.want) || !strings.Contains(got.Answer, "its own words") ||
				got.Delivered != (c.statuses[0] < 300 && !c.open) || (got.OpenIncident != "") != c.open {
				t.Errorf("%+v: got %+v, %v after %q", c, got, err, bodies)
			}
		})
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
}
