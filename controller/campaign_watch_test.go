package controller_test

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/replicante-io/playbooks/membership"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

const (
	// watched is a playbook that takes a little over a minute on each node. Its clusters have 10 minutes to recover.
	watched = `stages: [{name: s, health: {timeout: 10m, settle: 10s}, steps: [{name: t, action: x/t, args: {delay: 1m}}]}]`
	// soak is a campaign that runs in k1, waits for an hour, and then runs in the other clusters. Its placeholder takes extra keys
	// for the first stage.
	soak = `stages: [{name: a, targets: 'cluster.id == "k1"', run: {playbook: test}, wait_after: 1h %s}, {name: b, run: {playbook: test}}]`
)

// report changes a node's status, both in its etcd key and in its agent's responses.
func (h *campaigns) report(node string, status record.Status) {
	h.fleet.mu.Lock()
	h.fleet.down["http://"+node] = status != record.StatusHealthy
	h.fleet.mu.Unlock()
	change := h.key(node)
	change.Node.Status = string(status)
	h.join <- membership.Update{Changes: []membership.Change{change}}
	synctest.Wait()
}

// soaking starts the soak campaign, and lets k1 finish. Afterwards, just over 55 minutes of wait_after remain.
func (h *campaigns) soaking(keys string) {
	h.t.Helper()
	h.document("Playbook", "test", watched)
	h.begin(fmt.Sprintf(soak, keys))
	h.want(7*time.Minute, "RUNNING for wait_after: DONE PENDING")
}

// startIn starts a playbook in a cluster while the campaign is running.
func (h *campaigns) startIn(cluster, name, spec string) record.Run {
	h.t.Helper()
	h.document("Playbook", name, spec)
	run, err := h.current.Start(h.t.Context(), record.Request{}, record.RunRequest{Playbook: name, Cluster: cluster})
	if err != nil {
		h.t.Fatal(err)
	}
	return run
}

func TestAFinishedClusterThatGetsWorseFailsAfterItsHealthTimeout(t *testing.T) {
	for keys, want := range map[string]string{
		"":                       "FAILED: FAILED NOT_REACHED",
		", on_failure: pause":    "PAUSED for pause: FAILED PENDING",
		", max_failures: 1":      "FAILED: FAILED DONE",
		", on_failure: continue": "FAILED: FAILED DONE",
	} {
		withCampaigns(t, 2, func(t *testing.T, h *campaigns) {
			h.soaking(keys)
			h.after(50 * time.Minute)
			h.report("k1.2", record.StatusUnavailable)
			h.want(9*time.Minute, "RUNNING for health: DONE PENDING") // wait_after has passed
			h.want(time.Hour, want)
			if why := h.cluster("k1").Error; why.Code != "cluster_worse" || why.Data["node"] != "k1.2" {
				t.Errorf("want k1 failed for k1.2; got %+v", why)
			}
			if run := h.read(h.run); run.State == record.RunPaused {
				h.tell(h.run, record.Command{Verb: record.VerbResume})
				h.want(time.Hour, "FAILED: FAILED DONE")
			} else if keys == "" && (run.Stages[0].State != record.StageFailed || run.Error.Data["stage"] != "a") {
				t.Errorf("want stage a failed; got %s and %+v", run.Stages[0].State, run.Error)
			}
		})
	}
}

func TestAClusterThatGetsWorseHoldsTheNextChildAndTheEndUntilItHasSettled(t *testing.T) {
	withCampaigns(t, 3, func(t *testing.T, h *campaigns) {
		h.document("Playbook", "test", watched)
		h.begin(`stages: [{name: a, run: {playbook: test}}]`)
		h.want(3*time.Minute, "RUNNING: DONE RUNNING PENDING")
		for range 30 { // a crash loop
			h.report("k1.1", record.StatusUnavailable)
			h.after(5 * time.Second)
			h.report("k1.1", record.StatusHealthy)
			h.after(5 * time.Second)
		}
		h.want(0, "RUNNING for health: DONE DONE PENDING")
		h.want(10*time.Second, "RUNNING: DONE DONE RUNNING")
		h.report("k2.1", record.StatusUnhealthy)
		h.want(5*time.Minute, "RUNNING for health: DONE DONE DONE")
		h.report("k2.1", record.StatusHealthy)
		h.want(time.Minute, "DONE: DONE DONE DONE")
	})
}

func TestTheTimeToRecoverRunsOnlyWhileSomebodyLeadsAndTheCampaignRuns(t *testing.T) {
	withCampaigns(t, 2, func(t *testing.T, h *campaigns) {
		h.soaking("")
		h.report("k1.2", record.StatusUnavailable)
		h.after(5 * time.Minute)
		h.tell(h.run, record.Command{Verb: record.VerbPause})
		h.want(time.Hour, "PAUSED for pause: DONE PENDING")
		h.tell(h.run, record.Command{Verb: record.VerbResume})
		for range 2 {
			h.want(4*time.Minute+moment, "RUNNING for health: DONE PENDING")
			h.kill()
			time.Sleep(time.Hour)
			h.lead()
		}
		h.want(time.Minute, "RUNNING for health: DONE PENDING")
		h.want(2*time.Minute, "FAILED: FAILED NOT_REACHED")
	})
}

func TestARetryChecksAClusterAgainAndResolveAcceptsIt(t *testing.T) {
	withCampaigns(t, 2, func(t *testing.T, h *campaigns) {
		h.soaking("")
		h.report("k1.2", record.StatusUnavailable)
		h.want(time.Hour, "FAILED: FAILED NOT_REACHED")
		h.kill()
		h.lead()
		h.tell(h.run, record.Command{Verb: record.VerbRetry})
		h.want(9*time.Minute, "RUNNING for health: DONE PENDING")
		h.tell(h.run, record.Command{Verb: record.VerbResolve, Node: "k1", State: record.NodeDone, Reason: "its disk is broken"})
		h.want(moment, "RUNNING: DONE RUNNING")
		h.report("k1.1", record.StatusUnavailable) // no operator has accepted this failure
		h.want(time.Hour, "FAILED: FAILED DONE")
		h.report("k1.1", record.StatusHealthy)
		h.tell(h.run, record.Command{Verb: record.VerbRetry})
		h.want(moment, "DONE: DONE DONE")
		h.wantStartedTwice()
	})
}

func TestAClusterThatFailsBeforeItsNextStageStillGetsThatStage(t *testing.T) {
	withCampaigns(t, 2, func(t *testing.T, h *campaigns) {
		h.document("Playbook", "test", watched)
		h.document("Playbook", "second", `stages: [{name: s, health: none, steps: [{name: t, action: x/t, args: {delay: 1m}}]}]`)
		h.begin(`stages: [{name: a, at_once: 2, run: {playbook: test}}, {name: b, run: {playbook: second}}]`)
		h.want(3*time.Minute, "RUNNING: RUNNING WAITING")
		h.report("k2.2", record.StatusUnavailable)
		h.want(time.Hour, "FAILED: DONE FAILED")
		h.report("k2.2", record.StatusHealthy)
		h.tell(h.run, record.Command{Verb: record.VerbResolve, Node: "k2", State: record.NodeDone, Reason: "repaired"})
		h.tell(h.run, record.Command{Verb: record.VerbRetry})
		h.want(time.Hour, "DONE: DONE DONE")
		h.wantStartedTwice("k1.1", "k1.2", "k2.1", "k2.2")
	})
}

// slowLog is a logger that blocks briefly the first time a run ends. This delays the runner between its last commit and the effects.
type slowLog struct {
	hclog.Logger
	delayed *atomic.Bool
}

func (l slowLog) With(...any) hclog.Logger { return l }

func (l slowLog) Info(_ string, args ...any) {
	if slices.Contains(args, any(string(record.EventRunFinished))) && !l.delayed.Swap(true) {
		time.Sleep(moment)
	}
}

func TestAClusterDoesNotLoseItsTurnToItsOwnEndedChild(t *testing.T) {
	withCampaigns(t, 2, func(t *testing.T, h *campaigns) {
		h.kill()
		h.log = slowLog{h.log, new(atomic.Bool)}
		h.lead()
		h.document("Playbook", "second", watched)
		h.begin(`stages: [{name: a, targets: 'cluster.id == "k1"', run: {playbook: test}}, {name: b, run: {playbook: second}}]`)
		h.want(3*time.Minute, "RUNNING: RUNNING PENDING")
		h.want(time.Hour, "DONE: DONE DONE")
	})
}

func TestOnlyWhatGoesDownOutsideTheBatchesOfOtherRunsHoldsACampaign(t *testing.T) {
	const slow = `stages: [{name: s, health: none, targets: 'node.id == "k1.1"', steps: [{name: t, action: x/t, timeout: 1h, args: {delay: 20m}}]}]`
	withCampaigns(t, 2, func(t *testing.T, h *campaigns) {
		h.soaking("")
		h.startIn("k1", "other", slow)
		h.after(moment)
		h.report("k1.1", record.StatusUnavailable)
		h.fleet.mu.Lock()
		clear(h.fleet.down) // the agent stays reachable
		h.fleet.mu.Unlock()
		h.want(15*time.Minute, "RUNNING for wait_after: DONE PENDING")
		h.want(6*time.Minute, "RUNNING for health: DONE PENDING") // the other run has left the node down
		h.startIn("k1", "repair", slow)
		h.want(time.Minute, "RUNNING for health: DONE PENDING") // starting a repair is not enough to end the wait
	})
}

func TestANodeThatWasDownWhenItsClusterFinishedHoldsNothing(t *testing.T) {
	withCampaigns(t, 2, func(t *testing.T, h *campaigns) {
		h.allHealthy()
		h.report("k1.2", record.StatusUnavailable)
		h.document("Playbook", "test", `stages: [{name: s, targets: 'node.id.endsWith("1")', max_unavailable: 2, steps: [{name: t, action: x/t}]}]`)
		h.begin(fmt.Sprintf(soak, ""))
		h.want(30*time.Minute, "RUNNING for wait_after: DONE PENDING")
		h.report("k1.2", record.StatusHealthy)
		h.after(time.Minute)
		h.report("k1.2", record.StatusUnavailable)
		h.want(time.Minute, "RUNNING for health: DONE PENDING")
	})
}

func TestANodeThatDiesBesideTheChildMakesItsClusterWorse(t *testing.T) {
	withCampaigns(t, 2, func(t *testing.T, h *campaigns) {
		h.allHealthy()
		h.document("Playbook", "test", `stages: [{name: s, targets: 'node.id.endsWith("1")', steps: [{name: t, action: x/t, args: {delay: 1m}}]}]`)
		h.begin(`stages: [{name: a, run: {playbook: test}}]`)
		h.after(30 * time.Second)
		h.report("k1.2", record.StatusUnavailable)
		h.kill()
		h.lead()
		h.want(time.Hour, "FAILED: FAILED NOT_REACHED")
	})
}

// allHealthy reports to the leader that all nodes are HEALTHY.
func (h *campaigns) allHealthy() {
	for _, node := range h.nodes {
		h.report(node, record.StatusHealthy)
	}
}

func TestAScheduleStartsNoChildAfterStartWithinBecauseAClusterGotWorse(t *testing.T) {
	withCampaigns(t, 2, func(t *testing.T, h *campaigns) {
		h.document("Playbook", "test", watched)
		h.document("Cluster", "k2", `windows: [{cron: "8 2 * * *", for: 1h}]`)
		h.document("Schedule", "nightly", `playbook: test, cluster: "*", cron: "0 2 * * *", start_within: 10m`)
		time.Sleep(2*time.Hour + 5*time.Minute)
		h.run = h.scheduleNamed("nightly").LastRunID
		h.report("k1.2", record.StatusUnavailable)
		h.want(4*time.Minute, "RUNNING for health: DONE PENDING")
		h.want(2*time.Minute, "RUNNING for health: DONE FAILED")
	})
}

func TestOnlyAChildThatRanAnActionWithAnEffectIsACanary(t *testing.T) {
	const (
		inspect = `{name: inspect, action: agent.replicante.io/test.success, args: {delay: 1m}}`
		put     = `{name: put, action: x/t, args: {delay: 1m}, when: 'cluster.id != "k1"'}`
	)
	for name, c := range map[string]struct{ playbook, want string }{
		"no node matches":       {`{name: s, health: none, allow_empty: true, targets: 'cluster.id != "k1"', steps: [` + inspect + `, ` + put + `]}`, "DONE RUNNING PENDING PENDING"},
		"it only reads":         {`{name: s, health: none, steps: [` + inspect + `, ` + put + `]}`, "DONE RUNNING PENDING PENDING"},
		"it only cleans up":     {`{name: s, health: none, steps: [` + inspect + `, ` + put + `]}, {name: c, always: true, health: none, steps: [{name: t, action: x/t}]}`, "DONE RUNNING PENDING PENDING"},
		"it fails before":       {`{name: s, health: none, steps: [` + inspect + `, ` + put + `]}`, "FAILED RUNNING PENDING PENDING"},
		"no step has an effect": {`{name: s, health: none, steps: [` + inspect + `]}`, "DONE RUNNING RUNNING RUNNING"},
	} {
		t.Run(name, func(t *testing.T) {
			withCampaigns(t, 4, func(t *testing.T, h *campaigns) {
				h.document("Playbook", "test", `stages: [`+c.playbook+`]`)
				if strings.HasPrefix(c.want, "FAILED") {
					h.broken("k1.1")
				}
				h.begin(`stages: [{name: a, at_once: [1, "100%"], max_failures: 1, run: {playbook: test}}]`)
				h.after(2*time.Minute + moment)
				h.kill()
				h.lead()
				h.want(moment, "RUNNING: "+c.want)
			})
		})
	}
}

func TestAClusterThatCouldNotOpenABatchGoesLast(t *testing.T) {
	for name, keys := range map[string]string{
		"guard":           `guard: 'nodes.all(n, n.status == "HEALTHY")'`,
		"max_unavailable": `max_unavailable: 1, targets: 'node.id.endsWith("1")'`,
		"default limit":   `targets: 'node.id.endsWith("1")'`,
	} {
		t.Run(name, func(t *testing.T) {
			withCampaigns(t, 3, func(t *testing.T, h *campaigns) {
				h.allHealthy()
				h.report("k1.2", record.StatusUnavailable)
				h.document("Playbook", "test", `stages: [{name: s, `+keys+`, steps: [{name: t, action: x/t, args: {delay: 1m}}]}]`)
				h.document("Cluster", "k3", `windows: [{cron: "0 1 * * *", for: 1h}]`)
				h.begin(`stages: [{name: a, run: {playbook: test}}]`)
				plan, err := h.current.Plan(t.Context(), record.Request{}, everywhere)
				if err != nil {
					t.Fatal(err)
				}
				if last := plan.Campaign.Stages[0].Clusters[2]; last.Cluster != "k1" || last.Waiting == nil {
					t.Errorf("want k1 last in the plan, with a reason; got %+v", last)
				}
				h.want(59*time.Minute, "RUNNING for cluster: PENDING DONE PENDING") // starting k1 could make k3 miss its window
				h.want(10*time.Minute, "RUNNING: RUNNING DONE DONE")
				h.want(2*time.Hour, "FAILED: FAILED DONE DONE")
			})
		})
	}
}

func TestLabelsAreReadAgainBeforeEachChild(t *testing.T) {
	withCampaigns(t, 5, func(t *testing.T, h *campaigns) {
		h.document("Playbook", "test", `params: [{name: zone, type: string}], stages: [{name: s, health: none, steps: [{name: t, action: x/t, args: {delay: 1m}}]}]`)
		for _, cluster := range []string{"k1", "k2", "k3", "k4", "k5"} {
			h.label(cluster, `patch: auto, tier: "1", zone: a`)
		}
		const run = `run: {playbook: test, params: {zone: "${cluster.labels.zone}"}}`
		h.broken("k1.2")
		h.begin(`stages: [{name: a, targets: 'cluster.labels.patch == "auto"', order_by: int(cluster.labels.tier), max_failures: 1, ` + run + `},
			{name: b, targets: 'cluster.labels.patch == "late"', allow_empty: true, ` + run + `}]`)
		h.after(moment)
		h.label("k1", "patch: never")
		h.label("k2", "patch: never")
		h.label("k3", "patch: late, zone: a")
		h.label("k4", "patch: auto, zone: b")
		h.kill()
		h.lead()
		h.want(time.Hour, "FAILED: FAILED SKIPPED DONE DONE DONE")
		if history := h.cluster("k2").History; history[len(history)-1].Cause.Code != record.CauseRelabelled {
			t.Errorf("want k2 skipped for its labels; got %+v", history)
		}
		if late, moved := h.cluster("k3").Child(), h.cluster("k4").Child(); late.Stage != "b" || moved.Params["zone"] != "b" {
			t.Errorf("want k3 in stage b, and k4 in zone b; got %+v and %+v", late, moved)
		}
		h.broken()
		h.tell(h.run, record.Command{Verb: record.VerbRetry})
		h.want(time.Hour, "FAILED: FAILED SKIPPED DONE DONE DONE") // k1 is half done, and the campaign no longer selects it
		h.wantStartedTwice()
	})
}

func TestChildrenExpireNoSoonerThanTheLastEndOfTheirCampaign(t *testing.T) {
	withCampaigns(t, 2, func(t *testing.T, h *campaigns) {
		h.broken("k2.1")
		h.begin(`stages: [{name: a, run: {playbook: test}}]`)
		h.want(time.Hour, "FAILED: DONE FAILED")
		h.tell(h.run, record.Command{Verb: record.VerbResolve, Node: "k2", State: record.NodeDone, Reason: "by hand"})
		h.tell(h.run, record.Command{Verb: record.VerbRetry}) // the retried campaign ends again in the same commit
		run := h.after(moment)
		for _, child := range h.children() {
			nodes, _, err := h.store.RunNodes(t.Context(), child.ID, nil, store.Page{})
			early := func(n record.RunNode) bool { return n.FinishTS == nil || n.FinishTS.Before(*run.EndTS) }
			if err != nil || child.FinishTS == nil || child.FinishTS.Before(*run.EndTS) || slices.ContainsFunc(nodes, early) {
				t.Errorf("want the child in %s and its records finished at %s or later; got %v, %v", child.Cluster, run.EndTS, child.FinishTS, err)
			}
		}
	})
}

func TestPlanAndStartNameTheOpenCampaignsThatWillComeToACluster(t *testing.T) {
	withCampaigns(t, 3, func(t *testing.T, h *campaigns) {
		h.label("k3", "patch: never")
		h.begin(`stages: [{name: a, targets: 'cluster.id == "k1"', run: {playbook: test}, wait_after: 1h},
			{name: b, targets: 'cluster.labels.patch != "never"', run: {playbook: test}}]`)
		h.after(10 * time.Minute)
		named := func(what string, warnings []record.Error, want string) {
			t.Helper()
			got := ""
			for _, w := range warnings {
				if w.Code == record.CodeOpenCampaign && w.Data["run"] == h.run {
					got += fmt.Sprint(w.Data["stage"], w.Data["named"])
				}
			}
			if got != want {
				t.Errorf("%s: want the campaign named with %q; got %q", what, want, got)
			}
		}
		for start, want := range map[[2]string]string{{"test", "k1"}: "", {"test", "k2"}: "b[k2]", {"test", "k3"}: "", {"all", "*"}: "b[k2]"} {
			request := record.RunRequest{Playbook: start[0], Cluster: start[1]}
			plan, err := h.current.Plan(t.Context(), record.Request{}, request)
			run, refused := h.current.Start(t.Context(), record.Request{}, request)
			if err != nil || refused != nil {
				t.Fatal(err, refused)
			}
			again, _ := h.current.PlanRun(t.Context(), run.ID, false)
			named(fmt.Sprint("the plan of ", start), plan.Warnings, want)
			named(fmt.Sprint("the start of ", start), run.Warnings, want)
			named(fmt.Sprint("the plan of the run of ", start), again.Warnings, want)
		}
		h.tell(h.run, record.Command{Verb: record.VerbCancel})
		named("after its end", h.startIn("k2", "fix", watched).Warnings, "")
	})
}
