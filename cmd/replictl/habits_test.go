package main

import (
	"encoding/json"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/cmd/replictl/internal/console"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/exit"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/apitest"
)

// applyText adds an apiVersion to each document, and applies the documents.
func (d *operator) applyText(documents ...string) {
	d.t.Helper()
	const version = "apiVersion: replicante.io/v1\n"
	d.write(d.file, version+strings.Join(documents, "\n---\n"+version))
	d.ok("apply", "-f", d.file)
}

// matches fails unless the output of a command line matches a pattern.
func (d *operator) matches(pattern, line string) {
	d.t.Helper()
	if out := d.ok(strings.Fields(line)...); !regexp.MustCompile(pattern).MatchString(out) {
		d.t.Errorf("%s: want %s; got\n%s", line, pattern, out)
	}
}

func TestListsAreWideOrBareAndOfAllClusters(t *testing.T) {
	d := newOperator(t)
	d.Nodes("orders", "db-1")
	d.ok("apply", "-f", d.file)
	d.applyText("kind: Cluster\nmetadata: {name: planned}")
	id := strings.TrimSpace(d.ok("run", "start", "restart", "-c", "orders", "--reason", "patch", "-o", "name"))
	t.Setenv("RCTL_CLUSTER", "demo")
	d.matches(`REASON +FINDINGS\n`, "node list")
	d.matches(`(?s)REASON +CLUSTER +FINDINGS\n.*db-1 .* orders +[^\n]+\n$`, "node list -A")
	d.matches(`REASON +CLUSTER +AGENT VERSION +MACHINE +FINDINGS\n`, "node list -o wide")
	d.matches(`^node-1\nnode-2\nnode-3\n$`, "node list -o name")
	d.matches(`^node-1 +HEALTHY`, "node list --no-headers")
	d.matches(`db-1`, "inventory -A")
	d.matches(`^$`, "run list --no-headers")
	d.matches(`^`+id+`\n$`, "run list -A -o name")
	d.matches(`ENDED +BY\n`, "run list -A")
	d.matches(`BY +REASON\n.* patch\n`, "run list -A -o wide")
	d.matches(`^restart\n$`, "playbook list -o name")
	d.fails(exit.Usage, "cannot be used together", "node", "list", "-A", "-c", "demo")
}

func TestTheAuditNamesPlaybookClusterAndGrantee(t *testing.T) {
	d := newOperator(t)
	d.ok("apply", "-f", d.file)
	d.ok("run", "start", "restart")
	d.ok("auth", "unbind", read[record.Binding](t, d.ok("auth", "bind", "viewer", "--user", "alice", "-o", "json")).ID)
	d.ok("auth", "token", "revoke", read[record.Token](t, d.ok("auth", "token", "create", "ci", "--ttl", "7d", "-o", "json")).ID)
	for _, row := range []string{"start-run .* playbook restart of cluster demo", " bind .* user/alice, role/viewer", "unbind .* user/alice, role/viewer",
		"create-token .* caller/ci", "revoke-token .* caller/ci"} {
		d.matches(row, "audit --since 7d")
	}
}

func TestTheAuditShowsWhatARequestWithoutALoginAskedFor(t *testing.T) {
	d := newOperator(t)
	if err := d.SaveAudit(t.Context(), []record.AuditEntry{{ID: "a", TS: record.Now(), Call: "GET /api/v1/runs", Result: record.AuditDenied}}); err != nil {
		t.Fatal(err)
	}
	d.matches(`GET /api/v1/runs +denied`, "audit")
}

func TestDaysAreStoredInHoursForEarlierVersions(t *testing.T) {
	d := newOperator(t)
	d.applyText(`kind: Playbook
metadata: {name: slow}
spec:
  timeout: &long 1w
  windows: [{cron: "0 2 * * 6", for: 2d}]
  params: [{name: wait, type: duration, default: 1d, max: 3d, choices: [1d, 2d]}, {name: tag, type: string, default: 1d}]
  stages: [{name: a, health: {timeout: 3d, settle: [1d, 2d]}, steps: [{name: s, action: x, timeout: 1d12h, args: {age: *long}}]}]`,
		"kind: Campaign\nmetadata: {name: all}\nspec: {stages: [{name: a, wait_after: 7d, run: {playbook: slow, params: {wait: 2d, tag: 2d}}}]}",
		"kind: Schedule\nmetadata: {name: s}\nspec: {playbook: slow, cluster: demo, cron: '0 3 * * *', start_within: 1d, params: {wait: 2d, tag: 3d}}",
		"kind: Freeze\nmetadata: {name: f}\nspec: {clusters: [other], windows: [{cron: '0 0 * * 6', for: 2d}]}",
		"kind: Cluster\nmetadata: {name: demo}\nspec: {windows: [{cron: '0 0 * * 6', for: 2d}]}")
	d.Planned(record.Plan{Params: record.Document{"wait": "48h"}, Cluster: "demo", Playbook: record.PlanPlaybook{Name: "slow"}, Stages: []record.PlanStage{}})
	days := regexp.MustCompile(`("\w+":|[[,])"\d+[dw]\w*"`)
	for line, noDurations := range map[string]string{"playbook get slow": `"default":"1d" "age":"1w"`, "playbook get all": `"tag":"2d"`,
		"schedule get s": `"tag":"3d"`, "freeze get f": "", "cluster get demo": "", "run start slow -p wait=2d --at +2d": ""} {
		spec, _ := json.Marshal(read[struct{ Spec any }](t, d.ok(strings.Fields(line+" -o json")...)).Spec)
		if got := strings.Join(days.FindAllString(string(spec), -1), " "); got != noDurations || !strings.Contains(string(spec), `"48h"`) {
			t.Errorf("%s: want days only in %s; got %s", line, noDurations, spec)
		}
	}
	d.matches("timeout: &long 1w", "playbook get slow")
}

func TestAFreezeIsCreatedWithFlags(t *testing.T) {
	d := newOperator(t)
	d.matches(`(?s)Clusters: +demo\n.*until it is deleted.*disk`, "freeze create incident --reason disk")
	d.matches(`Clusters: +\* with env=live\n`, "freeze create live -l env=live --until 03:00")
	all := read[record.Freeze](t, d.ok("freeze", "create", "all", "-A", "--for", "2d", "-o", "json"))
	if left := time.Until(*all.Spec.To); all.Spec.Clusters[0] != "*" || left < 47*time.Hour || left > 48*time.Hour {
		t.Errorf("want all clusters for two days; got %+v", all.Spec)
	}
	some := read[record.Freeze](t, d.ok("freeze", "create", "some", "-c", "demo, other-*", "-l", "env=live, tier=1", "-o", "json")).Spec
	if len(some.Clusters) != 2 || some.Clusters[1] != "other-*" || some.Selector["tier"] != "1" {
		t.Errorf("want lists without their spaces; got %+v", some)
	}
	d.fails(exit.Error, "exists already", "freeze", "create", "incident", "--for", "1h")
	d.fails(exit.Usage, "not a valid name", "freeze", "create", "Big One")
	d.fails(exit.Usage, "Give a later end", "freeze", "create", "x", "--for", "0")
	d.fails(exit.Usage, "cannot select by !=", "freeze", "create", "x", "-l", "env!=live")
}

func TestDeletingAClusterAsksAndNamesWhatIsLeft(t *testing.T) {
	d := newOperator(t)
	d.ok("apply", "-f", d.file)
	const cluster = "kind: Cluster\nmetadata: {name: demo, labels: {env: live}}"
	d.applyText(cluster, "kind: Schedule\nmetadata: {name: nightly}\nspec: {playbook: restart, cluster: demo, cron: '0 3 * * *'}",
		"kind: Schedule\nmetadata: {name: by-label}\nspec: {playbook: restart, selector: {env: live}, cron: '0 3 * * *'}")
	for _, c := range []struct {
		terminal    bool
		answer, arg string
		code        int
	}{{true, "n\n", "--", exit.Error}, {true, "y\n", "--", exit.Done}, {true, "", "-y", exit.Done}, {false, "", "--", exit.Done}} {
		d.applyText(cluster)
		s := d.runAt(t.Context(), console.Terminal{Asks: c.terminal, In: strings.NewReader(c.answer)}, "cluster", "delete", c.arg, "demo")
		if s.code != c.code || !strings.Contains(s.err, "still start runs in it: nightly\n") || (d.run("cluster", "get", "demo", "-o", "yaml").code == 0) == (c.code == 0) {
			t.Errorf("%+v: got %+v", c, s)
		}
	}
}

func TestASelectorOfAnotherToolGetsTheRightForm(t *testing.T) {
	d := newOperator(t)
	d.applyText("kind: Cluster\nmetadata: {name: demo, labels: {engine: redis, note: 'a=b*'}}")
	for selector, advice := range map[string]string{"engine=redis tier=1": "by commas", `engine="redis"`: "without quotes", "engine!=red*": "without patterns"} {
		d.fails(exit.Error, advice, "cluster", "list", "-l", selector)
	}
	d.matches("^demo\n$", "cluster list -l note=a=b* -o name")
}

func TestPlanTakesTheNameFromTheFile(t *testing.T) {
	d := newOperator(t)
	d.Planned(record.Plan{Cluster: "demo", Playbook: record.PlanPlaybook{Name: "restart"}, Stages: []record.PlanStage{}})
	d.ok("plan", "-f", d.file)
	d.fails(exit.Usage, "PLAYBOOK is missing", "plan")
	d.write(d.file, apitest.Playbook+"---\n"+apitest.Campaign)
	d.fails(exit.Usage, "has restart, everywhere\n  Name one", "plan", "-f", d.file)
	d.write(d.file, strings.Replace(apitest.Playbook, "steps:", "stepz:", 1))
	d.fails(exit.Error, "stepz: unknown key", "plan", "-f", d.file)
}

func TestMistakesInDocumentsGetOneHint(t *testing.T) {
	d := newOperator(t)
	stage := func(targets string) string {
		return strings.Replace(apitest.Playbook, "      steps:", "      targets: "+targets+"\n      steps:", 1)
	}
	for document, hint := range map[string]string{
		strings.Replace(apitest.Campaign, "Campaign", "CAMPAIGN", 1): "did you mean Campaign?",
		stage(`cluster.labels.cost-center == "a"`):                   `write cluster.labels["cost-center"]`,
		stage(`node.attributes.rack-name == "a"`):                    `write node.attributes["rack-name"]`,
		stage(`has(cluster.labels.cost-center)`):                     `write "cost-center" in cluster.labels`,
	} {
		d.write(d.file, document)
		d.fails(exit.Error, hint+"\nreplictl: one problem", "validate", "--offline", "-f", d.file)
	}
}

func TestAnEmptyListOfPlaybooksPointsToTheBuiltInOnes(t *testing.T) {
	newOperator(t).fails(exit.Done, "playbook list --builtin", "playbook", "list")
}

func TestARunShowsItsNodesAtWorkAndWhatToDoAboutThoseThatAreGone(t *testing.T) {
	d := newOperator(t)
	d.ok("apply", "-f", d.file)
	gone := record.Now().Add(-time.Hour)
	d.Know(record.Node{NodeID: "node-1", ClusterID: "demo", Present: true, Role: "PRIMARY", JournalID: "j"},
		record.Node{NodeID: "node-2", ClusterID: "demo", GoneTS: &gone, JournalID: "j"}, record.Node{NodeID: "node-3", ClusterID: "demo", GoneTS: &gone})
	id := strings.TrimSpace(d.ok("run", "start", "restart", "-o", "name"))
	d.Move(id, apitest.Change{State: record.RunCancelling, Nodes: []record.RunNode{
		{Node: "node-1", State: record.NodeRunning, Actions: []record.Action{{Stage: "restart", Step: "stop", State: record.ActionRunning, StartTS: gone}}},
		{Node: "node-2", State: record.NodeFailed}, {Node: "node-3", State: record.NodeFailed}}})
	for _, line := range []string{"node-1 +PRIMARY +restart/stop +running for 1h", "come back as node-1: replictl node forget node-2 --cluster demo",
		"gone since .*: replictl node forget node-3 --cluster demo", "run cancel " + id + " --kill"} {
		d.matches(line, "run get last")
	}
	d.matches("Renamed: .* node-1", "node get node-2")
}

func TestAResumeWithoutANodeThatIsGoneAsksFirst(t *testing.T) {
	d := newOperator(t)
	run := d.start()
	gone := record.Node{ClusterID: run.Cluster, NodeID: "gone", AgentURL: "http://gone", Status: record.StatusUnreachable}
	d.Know(gone)
	d.Move(run.ID, apitest.Change{State: record.RunPaused, Event: record.EventRunPaused,
		Error: &record.Error{Code: record.CodeNodeRemoved, Data: record.Document{"node": gone.NodeID, "policy": "pause"}}})
	d.matches(`stops\s+counting\s+as\s+down`, "run get "+run.ID)
	for sent, answer := range []string{"\n", "y\n"} {
		s := d.runAt(t.Context(), console.Terminal{Asks: true, In: strings.NewReader(answer)}, "run", "resume", run.ID)
		if _, _, commands := d.Received(); len(commands) != sent || !strings.Contains(s.err, "stops counting as down") {
			t.Errorf("answer %q: want the warning and %d commands; got %+v and %+v", answer, sent, s, commands)
		}
	}
}
