package api_test

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/internal/api"
	"github.com/replicante-io/playbooks/internal/api/recap"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
	"github.com/replicante-io/playbooks/tests/apitest"
)

func TestAnyReplicaListsTheClustersOfACampaignWithTheObstaclesFirst(t *testing.T) {
	p := apitest.New(t)
	p.Elect("core-1", p.Serve("core-1").URL)
	h := p.Replica("core-2")
	p.Nodes("frozen", "node-1")
	p.Nodes("other", "node-1")
	id := startedCampaign(t, h)
	p.StartChild(id, "demo", record.RunRunning)
	paused := p.StartChild(id, "other", record.RunPaused)
	p.Wait(map[string]record.Turn{"frozen": {Stage: "restart", Open: true, Wait: &record.Wait{For: record.WaitFreeze, Data: record.Document{"freeze": "sale"}}}})
	list := func(query, want string) api.CampaignClusters {
		t.Helper()
		page := into[api.CampaignClusters](t, ok(t, call(t, h, "GET", "/api/v1/runs/"+id+"/clusters?"+query, ""), 200))
		got := fmt.Sprint(page.Total, " ", page.NextCursor)
		for _, c := range page.Items {
			got += fmt.Sprintf("; %s %s %s", c.Cluster, c.Activity, c.Message)
		}
		if got != want {
			t.Errorf("%q: want %q; got %q", query, want, got)
		}
		return page
	}
	if page := list("", "3 ; other PAUSED its run is paused; frozen WAITING it is frozen by freeze sale; demo RUNNING "); page.Items[0].Run.ID != paused {
		t.Errorf("want the paused child; got %+v", page.Items[0])
	}
	list("limit=1&cursor=1", "3 2; frozen WAITING it is frozen by freeze sale")
	list("cursor=9", "3 ")
	list("state=RUNNING&find=EM", "1 ; demo RUNNING ")
	p.Elect("core-3", "")
	list("cluster=frozen", "1 ; frozen PENDING no leader says what it waits for")
	rejected(t, call(t, h, "GET", "/api/v1/runs/"+paused+"/clusters", ""), 404, "not_found", "not a campaign")
}

// countedEvents counts the events that are read from a store.
type countedEvents struct {
	store.Store
	read atomic.Int64
}

func (s *countedEvents) Events(ctx context.Context, runID string, after int64, limit int) ([]record.Event, error) {
	events, err := s.Store.Events(ctx, runID, after, limit)
	s.read.Add(int64(len(events)))
	return events, err
}

func TestATimelineReadsEachEventOnceAndAReportSaysWhatItLeavesOut(t *testing.T) {
	counted := &countedEvents{}
	p, h := leading(t, func(c *api.Config) { counted.Store, c.Store = c.Store, counted })
	var names []string
	for i := range 350 {
		names = append(names, fmt.Sprint("n-", i))
	}
	p.Nodes("demo", names...)
	id, began := started(t, h), record.Now()
	timeline := func() recap.Timeline {
		return into[recap.Timeline](t, ok(t, call(t, h, "GET", "/api/v1/runs/"+id+"/timeline?limit=3", ""), 200))
	}
	timeline()
	var run record.Run
	for i, name := range names {
		n := record.RunNode{Node: name, State: record.NodeDone}
		if i >= 338 {
			n.State, n.Error = record.NodeFailed, &record.Error{Code: "exit", Message: "it | broke"}
			n.Actions = []record.Action{{Stage: "restart", Step: "stop", Attempt: 2, State: record.ActionFailed, StartTS: began, FinishTS: new(began.Add(time.Millisecond)),
				Args: record.Document{"password": "hunter2"}, StderrTail: "\x1b[31mdisk full\n"}}
		}
		run = p.Move(id, apitest.Change{State: record.RunRunning, Event: record.EventNodesState, Nodes: []record.RunNode{n}})
	}
	timeline()
	if got := timeline(); counted.read.Load() != run.Seq || len(got.Lanes) != 3 || got.Lanes[0].Node != "n-338" || got.Lanes[0].Spans[0].Label != "stop, attempt 2" {
		t.Errorf("want %d events read, and the failed nodes first; got %d, and %+v", run.Seq, counted.read.Load(), got)
	}
	report := into[api.Report](t, ok(t, call(t, h, "GET", "/api/v1/runs/"+id+"/report", ""), 200)).Markdown
	for _, want := range []string{"|---|\n| n-338 | failed |  | it \\| broke |\n", "```text\ndisk full\n```", "Left out: 2 outputs.", "Left out: 51 events.",
		fmt.Sprintf("Left out: %d nodes.", timeline().Total-100), "run created", "node n-349: FAILED"} {
		if !strings.Contains(report, want) || strings.Contains(report, "hunter2") {
			t.Fatalf("want %q, and no args; got\n%s", want, report)
		}
	}
}

func TestAReportHasTheChangedSettingsTheHandOverAndALink(t *testing.T) {
	p, h := leading(t)
	p.Nodes("demo", "db-1", "db-2")
	id, now := started(t, h), record.Now()
	p.Move(id, apitest.Change{State: record.RunRunning, Event: record.EventNodesState, Nodes: []record.RunNode{{Node: "db-1", State: record.NodeDone, Actions: []record.Action{
		{Kind: record.ActionHandOver, State: record.ActionDone, StartTS: now, FinishTS: &now, HandOver: &record.HandOver{To: "db-2", PauseMS: new(int64(2000))}},
		{State: record.ActionDone, StartTS: now, FinishTS: &now, StartReport: &record.StartReport{Changes: []record.SettingChange{{Name: "maxmemory", Before: "200mb", After: "1gb"}}}},
	}}}})
	report := into[api.Report](t, ok(t, call(t, h, "GET", "/api/v1/runs/"+id+"/report", ""), 200)).Markdown
	for _, want := range []string{"| maxmemory | db-1 | 200mb | 1gb |", "| db-1 | handed over to db-2; writes paused for", "<http://core-1:1/runs/" + id + ">"} {
		if !strings.Contains(report, want) {
			t.Errorf("want %q; got\n%s", want, report)
		}
	}
}

func TestTheTimelineHasTheHandOvers(t *testing.T) {
	p, h := leading(t)
	id, now := started(t, h), record.Now()
	p.Move(id, apitest.Change{State: record.RunRunning, Event: record.EventRunStarted, Nodes: []record.RunNode{{Node: "node-1", State: record.NodeRunning,
		Actions: []record.Action{{ID: "a", Kind: record.ActionHandOver, State: record.ActionDone, StartTS: now, FinishTS: &now,
			HandOver: &record.HandOver{To: "node-2", PauseMS: new(int64(3000))}}}}}})
	found := into[recap.Timeline](t, ok(t, call(t, h, "GET", "/api/v1/runs/"+id+"/timeline", ""), 200)).HandOvers
	if len(found) != 1 || !strings.HasPrefix(found[0].Message, "node node-1 handed over to node-2; writes paused for") {
		t.Errorf("want the hand-over with its pause; got %+v", found)
	}
}
