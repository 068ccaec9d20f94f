package main

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/cmd/replictl/internal/exit"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/apitest"
)

const demoDocument = "apiVersion: replicante.io/v1\nkind: Cluster\nmetadata: {name: demo, labels: {engine: redis}}\nspec: {max_unavailable: 1}\n"

func (d *operator) shows(text string, wanted ...string) {
	d.t.Helper()
	for _, want := range wanted {
		if !strings.Contains(strings.Join(strings.Fields(text), " "), want) {
			d.t.Errorf("%q is missing in\n%s", want, text)
		}
	}
}

func TestTheDocumentOfAClusterIsAppliedShownAndPruned(t *testing.T) {
	d := newOperator(t)
	d.Nodes("other", "node-1")
	d.write(d.file, apitest.Playbook+"---\n"+apitest.Campaign+"---\n"+demoDocument)
	for _, args := range [][]string{{"validate", "--offline"}, {"validate"}, {"apply"}} {
		d.shows(d.ok(append(args, "-f", d.file)...), "Campaign everywhere", "Cluster demo")
	}
	if out := d.ok("playbook", "list"); !regexp.MustCompile(`\neverywhere +1 .* Campaign\nrestart +1 .* Playbook\n`).MatchString(out) {
		t.Errorf("want the revision second and the kind last; got\n%s", out)
	}
	if out := d.ok("cluster", "list", "-l", "engine=redis"); strings.Contains(out, "other") || !strings.Contains(out, "engine=redis") {
		t.Error(out)
	}
	d.shows(d.ok("cluster", "get", "demo"), "Max unavailable: 1")
	d.write(d.file, d.ok("cluster", "get", "demo", "-o", "yaml"))
	d.shows(d.ok("apply", "-f", d.file), "unchanged")
	d.shows(d.ok("cluster", "delete", "demo"), "the document of cluster demo is deleted")
	d.ok("apply", "-f", d.file)
	d.write(d.file, apitest.Playbook)
	d.shows(d.ok("apply", "-f", d.file, "--prune", "-l", "engine=redis"), "Cluster demo - - deleted")
}

func TestOnlyTheFlagNarrowsACampaign(t *testing.T) {
	d := newOperator(t)
	d.write(d.file, apitest.Playbook+"---\n"+apitest.Campaign)
	d.ok("apply", "-f", d.file)
	d.Planned(record.Plan{Cluster: "*", Stages: []record.PlanStage{}, Campaign: &record.PlanCampaign{Unselected: []string{"x"}, WithoutNodes: []string{"y"},
		Stages: []record.PlanCampaignStage{{Name: "s", AtOnce: []int{1, 5}, Clusters: []record.PlanCluster{
			{Cluster: "a"}, {Cluster: "b", Waiting: &record.Wait{For: record.WaitFreeze, Data: record.Document{"freeze": "sales"}}}}}}}})
	d.ok("run", "start", "everywhere")
	t.Setenv("RCTL_CLUSTER", "demo")
	d.shows(d.ok("plan", "everywhere"), "on all clusters", "stage s: 2 clusters", "at once: 1, then 5", "a - can begin", "b - it is frozen by freeze sales",
		"Left out: x (not selected by any stage); y (no nodes).")
	d.ok("run", "start", "everywhere", "--at", "+2h")
	d.ok("run", "start", "everywhere", "--cluster", "de*")
	d.ok("run", "start", "restart")
	_, starts, _ := d.Received()
	for i, want := range []string{"*", "*", "*", "*", "*", "de*", "de*", "demo", "demo"} { // each start asks for its plan first
		if starts[i].Cluster != want {
			t.Errorf("request %d is for %q, not %q", i, starts[i].Cluster, want)
		}
	}
}

func TestACampaignShowsItsChildrenAndTakesTheCommandsOfRuns(t *testing.T) {
	d := newOperator(t)
	d.Nodes("other", "node-1")
	d.write(d.file, apitest.Playbook+"---\n"+apitest.Campaign)
	d.ok("apply", "-f", d.file)
	id := read[record.Run](t, d.ok("run", "start", "everywhere", "-o", "json")).ID
	running, paused := d.StartChild(id, "demo", record.RunRunning), d.StartChild(id, "other", record.RunPaused)
	d.shows(d.ok("run", "get", "last"), "other needs a person: run "+paused+" is paused", "demo: run "+running, "replictl run get "+paused, "clusters [")
	d.shows(d.ok("run", "nodes", id), "REASON other RUNNING restart ACTING "+paused+" its run is paused demo RUNNING restart ACTING "+running)
	d.shows(d.ok("run", "events", id), "cluster other: RUNNING")
	d.shows(d.ok("run", "get", paused[:13]), "of campaign everywhere, run "+id)
	d.fails(exit.Error, `has no cluster "x"`, "run", "logs", id, "x")
	if out := d.ok("run", "list"); strings.Contains(out, paused) || !strings.Contains(out, "a person is needed in 1 cluster") {
		t.Error(out)
	}
	d.shows(d.ok("run", "list", "--children"), id, paused, "child of everywhere")
	if got := read[record.Run](t, d.ok("run", "get", "last", "--cluster", "demo", "-o", "json")); got.ID != running {
		t.Errorf("want the child as the last run of its cluster; got %+v", got)
	}
	d.shows(d.ok("run", "list", "--campaign", "last", "--cluster", "demo"), running)
	t.Setenv("RCTL_CLUSTER", "demo")
	d.shows(d.ok("run", "list"), id, running)
	d.shows(d.ok("run", "list", "--campaign", "last"), paused, running)
	d.ok("run", "pause", "last", "--all")
	d.ok("run", "resume", id, "--all")
	d.shows(d.ok("run", "retry", id, "--revision", "latest"), id)
	d.fails(exit.Usage, "only --revision latest", "run", "retry", id, "--revision", "1")
	if _, starts, got := d.Received(); len(starts) != 1 || !got[0].All || !got[1].All || !got[2].Latest {
		t.Errorf("want one start, two commands with all, and one with latest; got %+v %+v", starts, got)
	}
	d.Move(id, apitest.Change{State: record.RunRunning, Event: record.EventRunWaiting,
		Waiting: &record.Wait{For: record.WaitChild, Node: "other", Data: record.Document{"run": paused, "needs": "pause"}}})
	d.fails(exit.NotFinished, "run get "+paused, "run", "watch", id)
	d.Memory.Delete(id) // simulate a user who may not read the campaign
	d.shows(d.ok("run", "get", "last"), "run "+running)
}

func TestSmallMistakesGetAHint(t *testing.T) {
	d := newOperator(t)
	folder := filepath.Dir(d.file)
	if err := os.Mkdir(filepath.Join(folder, "more"), 0o700); err != nil {
		t.Fatal(err)
	}
	d.write(filepath.Join(folder, "more", "demo.yaml"), demoDocument)
	d.shows(d.run("apply", "-f", folder).err, "not read without -R")
	d.fails(exit.Error, "did you mean "+d.file+"?", "apply", "-f", filepath.Join(folder, "restart.yml"))
	d.fails(exit.Error, "the newest is 1", "run", "start", "restart", "--revision", "9")
	d.Fail(&record.RejectedError{Code: record.CodePlaybookNotFound, Data: record.Document{"playbook": "restart", "revision": int64(9)}})
	d.fails(exit.Error, "The newest revision is 1", "plan", "restart", "--revision", "9")
}
