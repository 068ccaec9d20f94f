package controller_test

import (
	"cmp"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/membership"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

var campaignSeeds = flag.Uint("campaigns", 12, "how many random histories of campaigns to judge")

// upgrade is a playbook that takes a minute on each node.
const upgrade = "  stages: [{name: s, health: none, steps: [{name: t, action: x/t, args: {delay: 1m}}]}]\n"

// campaigns is an installation with clusters k1, k2… of two nodes each, and a leader.
type campaigns struct {
	*installation
	run string // the run ID of the latest campaign
}

func withCampaigns(t *testing.T, clusters int, test func(t *testing.T, h *campaigns)) {
	synctest.Test(t, func(t *testing.T) {
		h := &campaigns{installation: newInstallation(t, 0, upgrade)}
		for i := range clusters {
			h.nodes = append(h.nodes, fmt.Sprintf("k%d.1", i+1), fmt.Sprintf("k%d.2", i+1))
		}
		h.lead()
		defer func() { h.kill() }()
		test(t, h)
		h.onceEach()
	})
}

// document applies a document through the leader.
func (h *campaigns) document(kind, metadata, spec string) {
	h.t.Helper()
	parsed, err := playbook.ParseDocuments("", fmt.Appendf(nil, "{apiVersion: replicante.io/v1, kind: %s, metadata: {name: %s}, spec: {%s}}", kind, metadata, spec))
	if err != nil {
		h.t.Fatal(err)
	}
	var documents record.Documents
	for _, p := range parsed.Playbooks {
		documents.Playbooks = append(documents.Playbooks, record.Playbook{Name: p.Name, Spec: p.Document, Digest: spec})
	}
	for _, c := range parsed.Clusters {
		documents.Clusters = append(documents.Clusters, record.Cluster{Name: c.Name, Labels: c.Labels, Spec: c.Document})
	}
	for _, f := range parsed.Freezes {
		documents.Freezes = append(documents.Freezes, record.Freeze{Name: f.Name, Spec: f.Spec})
	}
	for _, s := range parsed.Schedules {
		documents.Schedules = append(documents.Schedules, record.Schedule{Name: s.Name, Spec: s.Spec, CreatedTS: record.Now()})
	}
	h.applyLive(documents)
}

func (h *campaigns) label(cluster, labels string) {
	h.document("Cluster", cluster+", labels: {"+labels+"}", "")
}

var everywhere = record.RunRequest{Playbook: "all", Cluster: record.AllClusters}

// begin applies a campaign, and starts it.
func (h *campaigns) begin(spec string, by ...record.Caller) {
	h.t.Helper()
	h.document("Campaign", "all", spec)
	run, err := h.current.Start(h.t.Context(), requestBy(append(by, record.Caller{Kind: record.CallerAnonymous})[0]), everywhere)
	if err != nil {
		h.t.Fatal(err)
	}
	h.run = run.ID
}

func (h *campaigns) tell(run string, command record.Command) {
	h.t.Helper()
	if _, err := h.current.Command(h.t.Context(), requestBy(record.Caller{Kind: record.CallerAnonymous}), run, command); err != nil {
		h.t.Fatal(err)
	}
}

// after lets time pass, and returns the campaign's run.
func (h *campaigns) after(d time.Duration) record.Run {
	h.t.Helper()
	time.Sleep(d)
	synctest.Wait()
	return h.read(h.run)
}

func (h *campaigns) read(id string) record.Run {
	h.t.Helper()
	run, err := h.store.Run(h.t.Context(), id)
	if err != nil {
		h.t.Fatal(err)
	}
	return run
}

// want advances the clock. It then checks the campaign's state, its wait reason and the states of its clusters.
func (h *campaigns) want(d time.Duration, want string) {
	h.t.Helper()
	run := h.after(d)
	got := string(run.State)
	if run.Waiting != nil {
		got += " for " + string(run.Waiting.For)
	}
	got += ":"
	for _, n := range h.clusters() {
		got += " " + string(n.State)
	}
	if got != want {
		h.t.Fatalf("the campaign is\n\t%s, not\n\t%s; error %+v; waiting %+v", got, want, run.Error, run.Waiting)
	}
}

func (h *campaigns) clusters() []record.RunNode {
	h.t.Helper()
	clusters, _, err := h.store.RunNodes(h.t.Context(), h.run, nil, store.Page{})
	if err != nil {
		h.t.Fatal(err)
	}
	return clusters
}

func (h *campaigns) cluster(name string) *record.RunNode {
	all := h.clusters()
	return &all[slices.IndexFunc(all, func(n record.RunNode) bool { return n.Node == name })]
}

func (h *campaigns) children() []record.Run {
	h.t.Helper()
	children, _, err := h.store.Runs(h.t.Context(), store.RunFilter{Parent: h.run}, store.Page{})
	if err != nil {
		h.t.Fatal(err)
	}
	return children
}

// broken makes actions fail on exactly the given nodes.
func (h *campaigns) broken(nodes ...string) {
	h.fleet.mu.Lock()
	defer h.fleet.mu.Unlock()
	clear(h.fleet.fails)
	for _, node := range nodes {
		h.fleet.fails["http://"+node] = true
	}
}

// wantStartedTwice checks which nodes have started more than one action.
func (h *campaigns) wantStartedTwice(want ...string) {
	h.t.Helper()
	_, starts := h.fleet.starts()
	var got []string
	for _, node := range slices.Sorted(maps.Keys(starts)) {
		for range starts[node] - 1 {
			got = append(got, node)
		}
	}
	if !slices.Equal(got, want) {
		h.t.Errorf("actions started again on %v, not on %v", got, want)
	}
}

const moment = time.Second

func TestAfterTheFirstSizesTheNextClusterStartsWhenAnyHasEnded(t *testing.T) {
	withCampaigns(t, 7, func(t *testing.T, h *campaigns) {
		h.document("Playbook", "timed", `params: [{name: delay, type: string}], stages: [{name: s, batch: 2, health: none, steps: [{name: t, action: x/t, args: {delay: "${params.delay}"}}]}]`)
		h.label("k2", "slow: 5m")
		h.label("k4", "slow: 5m")
		h.begin(`stages: [{name: a, at_once: [1, 2, 2], run: {playbook: timed, params: {delay: '${cluster.labels.slow == "" ? "1m" : cluster.labels.slow}'}}}]`)
		h.want(moment, "RUNNING: RUNNING PENDING PENDING PENDING PENDING PENDING PENDING")
		h.want(2*time.Minute, "RUNNING: DONE RUNNING DONE PENDING PENDING PENDING PENDING") // the second wave waits for k2
		h.want(5*time.Minute, "RUNNING: DONE DONE DONE RUNNING DONE RUNNING PENDING")       // the last wave does not wait for k4
		if child := h.read(h.cluster("k1").Child().RunID); child.State != record.RunDone || child.FinishTS != nil {
			t.Errorf("a child is %s and has finish_ts %v while its campaign runs", child.State, child.FinishTS)
		}
		h.want(time.Hour, "DONE: DONE DONE DONE DONE DONE DONE DONE")
		for _, run := range append(h.children(), h.read(h.run)) {
			if !run.Stamped {
				t.Errorf("the run in %s does not expire", run.Cluster)
			}
		}
	})
}

func TestACampaignStopsAtItsBudgetAndARetryContinuesTheSameChildren(t *testing.T) {
	withCampaigns(t, 5, func(t *testing.T, h *campaigns) {
		h.broken("k1.2", "k3.1")
		h.begin(`stages: [{name: a, max_failures: 1, run: {playbook: test}}]`)
		h.want(time.Hour, "FAILED: FAILED DONE FAILED NOT_REACHED NOT_REACHED")
		h.kill()
		h.lead()
		h.broken()
		h.tell(h.run, record.Command{Verb: record.VerbRetry})
		if h.after(moment); h.read(h.cluster("k2").Child().RunID).FinishTS != nil {
			t.Error("a child expires while its campaign runs again")
		}
		h.want(time.Hour, "DONE: DONE DONE DONE DONE DONE")
		if h.wantStartedTwice("k1.2", "k3.1"); len(h.children()) != 5 {
			t.Errorf("there are %d children", len(h.children()))
		}
	})
}

func TestARetryWithTheLatestRevisionDoesOnlyTheUnfinishedNodes(t *testing.T) {
	for _, onFailure := range []string{"abort", "pause"} {
		withCampaigns(t, 2, func(t *testing.T, h *campaigns) {
			h.document("Playbook", "test", `stages: [{name: s, health: none, on_failure: `+onFailure+`, steps: [{name: t, action: x/t}]}]`)
			h.broken("k1.2")
			h.begin(`stages: [{name: a, run: {playbook: test}}]`)
			h.after(time.Hour)
			h.broken()
			h.document("Playbook", "test", `stages: [{name: s, health: none, steps: [{name: corrected, action: x/t}]}]`)
			h.tell(h.run, record.Command{Verb: record.VerbRetry, Latest: true})
			h.want(time.Hour, "DONE: DONE DONE")
			h.wantStartedTwice("k1.2")
			if children := h.cluster("k1").Children; len(children) != 2 || children[1].Revision != 3 || h.cluster("k2").Child().Revision != 3 {
				t.Errorf("on_failure: %s: the children of k1 are %+v", onFailure, children)
			}
		})
	}
}

func TestAChildThatPeopleRepairCountsAsRepaired(t *testing.T) {
	withCampaigns(t, 4, func(t *testing.T, h *campaigns) {
		h.broken("k1.2", "k2.2", "k3.2")
		h.begin(`stages: [{name: a, max_failures: 3, run: {playbook: test}}]`)
		h.want(6*time.Minute+moment, "RUNNING: FAILED FAILED FAILED RUNNING")
		h.broken()
		h.tell(h.cluster("k1").Child().RunID, record.Command{Verb: record.VerbRetry}) // the child is retried while the campaign is still running
		h.want(time.Hour, "FAILED: DONE FAILED FAILED DONE")
		h.tell(h.cluster("k2").Child().RunID, record.Command{Verb: record.VerbRetry})
		h.tell(h.cluster("k3").Child().RunID, record.Command{Verb: record.VerbResolve, Node: "k3.2", State: record.NodeDone, Reason: "by hand"})
		h.after(time.Hour)
		h.tell(h.run, record.Command{Verb: record.VerbRetry})
		h.want(moment, "DONE: DONE DONE DONE DONE")
		h.wantStartedTwice("k1.2", "k2.2")
	})
}

func TestACampaignThatEndsWithItsRetryExpires(t *testing.T) {
	withCampaigns(t, 1, func(t *testing.T, h *campaigns) {
		h.broken("k1.2")
		h.begin(`stages: [{name: a, run: {playbook: test}}]`)
		h.want(3*time.Minute, "FAILED: FAILED")
		h.broken()
		h.tell(h.cluster("k1").Child().RunID, record.Command{Verb: record.VerbRetry})
		h.after(3 * time.Minute)
		h.tell(h.run, record.Command{Verb: record.VerbRetry})
		if run := h.after(moment); run.State != record.RunDone || !run.Stamped {
			t.Errorf("it is %s, with finish_ts %v", run.State, run.FinishTS)
		}
	})
}

func TestAChildThatIsDeletedFromTheStoreFailsItsCluster(t *testing.T) {
	withCampaigns(t, 2, func(t *testing.T, h *campaigns) {
		h.begin(`stages: [{name: a, max_failures: 2, run: {playbook: test}}]`)
		h.after(moment)
		h.memory.Delete(h.cluster("k1").Child().RunID)
		h.want(time.Minute+moment, "RUNNING: FAILED RUNNING")
		h.kill()
		h.memory.Delete(h.cluster("k2").Child().RunID)
		h.lead()
		h.want(moment, "FAILED: FAILED FAILED")
	})
}

func TestAPausedFirstClusterHoldsTheNextSize(t *testing.T) {
	withCampaigns(t, 3, func(t *testing.T, h *campaigns) {
		h.begin(`stages: [{name: a, at_once: [1, 2], max_failures: 3, run: {playbook: test}}]`)
		h.after(moment)
		h.tell(h.cluster("k1").Child().RunID, record.Command{Verb: record.VerbPause})
		h.want(5*time.Minute, "RUNNING for child: RUNNING PENDING PENDING")
	})
}

func TestChildrenStartInTheWindowsOfTheirCampaignAndPeopleCanResolveClusters(t *testing.T) {
	withCampaigns(t, 2, func(t *testing.T, h *campaigns) {
		h.broken("k2.1")
		h.begin(`windows: [{cron: "0 1 * * *", for: 1h}], stages: [{name: a, run: {playbook: test}}]`)
		h.want(59*time.Minute, "RUNNING for cluster: PENDING PENDING")
		resolve := record.Command{Verb: record.VerbResolve, Node: "k1", State: record.NodeDone, Reason: "by hand"}
		h.tell(h.run, resolve)
		h.want(5*time.Minute, "FAILED: DONE FAILED")
		resolve.Node = "k2"
		h.tell(h.run, resolve)
		h.tell(h.run, record.Command{Verb: record.VerbRetry})
		h.want(moment, "DONE: DONE DONE")
	})
}

func TestAPausedChildUsesUpTheBudgetUntilSomebodyDecides(t *testing.T) {
	withCampaigns(t, 4, func(t *testing.T, h *campaigns) {
		h.document("Playbook", "test", `stages: [{name: s, health: none, on_failure: pause, steps: [{name: t, action: x/t}]}]`)
		h.broken("k1.1", "k3.1")
		h.begin(`stages: [{name: a, max_failures: 1, run: {playbook: test}}]`)
		h.want(time.Hour, "RUNNING for child: RUNNING DONE RUNNING PENDING")
		if attention := h.read(h.run).Campaign.Attention; len(attention) != 2 || attention[0].Cluster != "k1" || attention[0].Needs != record.WaitPause {
			t.Errorf("it draws attention to %+v", attention)
		}
		h.broken()
		h.tell(h.cluster("k3").Child().RunID, record.Command{Verb: record.VerbRetry})
		h.want(time.Hour, "RUNNING for child: RUNNING DONE DONE DONE")
		h.tell(h.run, record.Command{Verb: record.VerbRetry})
		h.want(time.Hour, "DONE: DONE DONE DONE DONE")
	})
}

func TestClustersThatCannotBeginHoldNobodyUpAndStandInNoQueue(t *testing.T) {
	withCampaigns(t, 4, func(t *testing.T, h *campaigns) {
		h.label("k1", "env: production")
		h.document("Freeze", "sales", "selector: {env: production}")
		h.document("Playbook", "long", `stages: [{name: s, health: none, steps: [{name: t, action: x/t, timeout: 2h, args: {delay: 1h}}]}]`)
		if _, err := h.current.Start(t.Context(), record.Request{}, record.RunRequest{Playbook: "long", Cluster: "k2"}); err != nil {
			t.Fatal(err)
		}
		h.begin(`stages: [{name: a, run: {playbook: test}}]`)
		if h.want(time.Hour, "RUNNING for cluster: PENDING PENDING DONE DONE"); len(h.children()) != 2 {
			t.Errorf("there are %d children", len(h.children()))
		}
		h.want(time.Hour+moment, "RUNNING: PENDING RUNNING DONE DONE")
		h.want(time.Hour, "RUNNING for cluster: PENDING DONE DONE DONE")
		h.label("k1", "env: retired")
		h.want(moment, "RUNNING: RUNNING DONE DONE DONE")
	})
}

func TestResumeAllResumesOnlyTheChildrenThatPauseAllHasPaused(t *testing.T) {
	withCampaigns(t, 4, func(t *testing.T, h *campaigns) {
		h.begin(`stages: [{name: a, at_once: 3, run: {playbook: test}}]`)
		h.after(moment)
		h.tell(h.cluster("k2").Child().RunID, record.Command{Verb: record.VerbPause})
		h.after(moment)
		h.tell(h.run, record.Command{Verb: record.VerbPause, All: true})
		h.want(time.Hour, "PAUSED for pause: RUNNING RUNNING RUNNING PENDING")
		h.kill()
		h.lead()
		h.tell(h.run, record.Command{Verb: record.VerbResume, All: true})
		h.want(time.Hour, "RUNNING for child: DONE RUNNING DONE PENDING")
		h.tell(h.run, record.Command{Verb: record.VerbCancel})
		h.want(moment, "CANCELLED: DONE CANCELLED DONE NOT_REACHED")
	})
}

func TestStagesFollowLabelsAndNoClusterIsLeftOutSilently(t *testing.T) {
	withCampaigns(t, 5, func(t *testing.T, h *campaigns) {
		for cluster, env := range map[string]string{"k1": "staging", "k2": "production", "k3": "production", "k6": "production"} {
			h.label(cluster, "env: "+env)
		}
		h.begin(`stages: [{name: a, targets: 'cluster.labels.env == "staging"', run: {playbook: test}, wait_after: 24h},
			{name: b, targets: 'cluster.labels.env == "production"', approval: required, run: {playbook: test, params: {}}}]`)
		plan, err := h.current.Plan(t.Context(), record.Request{}, everywhere)
		if c := plan.Campaign; err != nil || !slices.Equal(c.Unselected, []string{"k4", "k5"}) || !slices.Equal(c.WithoutNodes, []string{"k6"}) || len(c.Stages[1].Clusters) != 2 {
			t.Errorf("the plan is %+v, %v", c, err)
		}
		h.want(time.Hour, "RUNNING for wait_after: DONE PENDING PENDING SKIPPED SKIPPED PENDING")
		h.label("k1", "env: production") // k1 has already finished
		h.label("k3", "env: staging")
		h.label("k4", "env: production")
		h.kill()
		h.lead()
		h.want(23*time.Hour+3*time.Minute, "RUNNING for approval: DONE PENDING PENDING SKIPPED SKIPPED PENDING")
		h.tell(h.run, record.Command{Verb: record.VerbApprove})
		h.want(time.Hour, "DONE: DONE DONE SKIPPED DONE SKIPPED SKIPPED")
		for cluster, cause := range map[string]string{"k3": record.CauseRelabelled, "k5": record.CauseUnselected, "k6": record.CauseWithoutNodes} {
			if history := h.cluster(cluster).History; history[len(history)-1].Cause.Code != cause {
				t.Errorf("%s is skipped for %+v, not for %s", cluster, history[len(history)-1].Cause, cause)
			}
		}
		h.wantStartedTwice()
	})
}

func TestRightsAreCheckedWhenEachChildStarts(t *testing.T) {
	withCampaigns(t, 3, func(t *testing.T, h *campaigns) {
		bind := func(name string, role record.Role, clusters ...string) {
			term, err := h.store.Term(t.Context())
			binding := record.Binding{ID: name, User: name, Role: role, Clusters: clusters, Playbooks: []string{"*"}}
			if err := cmp.Or(err, store.SaveBinding(t.Context(), h.store, term.Term, binding, nil)); err != nil {
				t.Fatal(err)
			}
		}
		bind("alice", record.RoleOperator, "*")
		bind("bob", record.RoleApprover, "k1", "k3")
		h.document("Playbook", "test", `approval: required, stages: [{name: s, approval: required, health: none, steps: [{name: t, action: x/t, args: {delay: 1m}}]}]`)
		h.begin(`approval: required, stages: [{name: a, max_failures: 2, run: {playbook: test}}]`, user("alice"))
		h.approve(h.run, user("alice"), false)
		h.approve(h.run, user("bob"), true)
		h.after(moment)
		bind("alice", record.RoleOperator, "k1", "k2")
		h.want(time.Hour, "RUNNING for child: DONE RUNNING FAILED")
		if refusal := h.cluster("k3").Error; !strings.Contains(fmt.Sprint(refusal.Data), record.CodeNoRight) {
			t.Errorf("k3 has failed with %+v", refusal)
		}
		waiting := h.cluster("k2").Child()
		if waiting.Needs != record.WaitApproval {
			t.Errorf("bob's approval covers a cluster in which he may not approve: %+v", waiting)
		}
		h.approve(waiting.RunID, user("alice"), false)
	})
}

func TestACampaignIsRefusedForALabelThatNoClusterHas(t *testing.T) {
	withCampaigns(t, 2, func(t *testing.T, h *campaigns) {
		h.label("k1", "env: production")
		for keys, refused := range map[string]bool{
			`targets: 'cluster.labels.evn != "production"'`:                             true,
			`targets: 'cluster.labels["evn"] != "production"'`:                          true,
			`targets: 'has(cluster.labels.skip) || cluster.labels.evn != "production"'`: true,
			`order_by: cluster.labels.evn`:                                              true,
			`targets: 'cluster.labels.env != "production"'`:                             false,
			`targets: '!has(cluster.labels.skip) || cluster.labels.skip != "yes"'`:      false,
			`targets: '!("skip" in cluster.labels) || cluster.labels["skip"] != "yes"'`: false,
		} {
			h.document("Campaign", "all", `stages: [{name: s, run: {playbook: test}, `+keys+`}]`)
			_, err := h.current.Start(t.Context(), record.Request{}, everywhere)
			if rejected, is := errors.AsType[*record.RejectedError](err); refused != (err != nil) || refused && (!is || rejected.Data["meant"] != "env") {
				t.Errorf("%s: want refused %t; got %v", keys, refused, err)
			}
		}
		_, err := h.current.Start(t.Context(), record.Request{}, record.RunRequest{Playbook: "test", Cluster: "*", Where: `cluster.labels.evn != "production"`})
		if rejected, is := errors.AsType[*record.RejectedError](err); !is || rejected.Data["label"] != "evn" {
			t.Errorf("want the label in where refused; got %v", err)
		}
	})
}

func TestACampaignThatCannotWorkIsRefusedBeforeAnyClusterIsTouched(t *testing.T) {
	withCampaigns(t, 2, func(t *testing.T, h *campaigns) {
		h.label("ghost", "env: staging")
		for stage, code := range map[string]string{
			`run: {playbook: test}, targets: 'cluster.id == "ghost"'`:          record.CodeNoClusters,
			`run: {playbook: nosuch}`:                                          record.CodePlaybookNotFound,
			`run: {playbook: all}`:                                             record.CodeNotForCampaign,
			`run: {playbook: test, params: {version: "7"}}`:                    record.CodeBadParams,
			`run: {playbook: test}, targets: 'cluster.labels.env == "stagin"'`: record.CodeNoClusters,
			`run: {playbook: test}, order_by: int(cluster.labels.env)`:         record.CodeExpression,
		} {
			h.document("Campaign", "all", `stages: [{name: first, targets: 'cluster.id == "k1"', run: {playbook: test}}, {name: second, `+stage+`}]`)
			_, err := h.current.Start(t.Context(), record.Request{}, everywhere)
			if rejected := new(record.RejectedError); !errors.As(err, &rejected) || rejected.Code != code {
				t.Errorf("%s: %v, not %s", stage, err, code)
			}
		}
		if runs := h.runs(); len(runs) > 0 {
			t.Errorf("%d runs were created", len(runs))
		}
	})
}

func TestAScheduleStartsItsPlaybookInTheClustersOfItsSelectorEveryNight(t *testing.T) {
	withCampaigns(t, 3, func(t *testing.T, h *campaigns) {
		h.label("k1", "engine: redis")
		h.label("k2", "engine: redis")
		h.document("Freeze", "repair", "clusters: [k2]")
		h.document("Schedule", "nightly", `playbook: test, selector: {engine: redis}, cron: "0 2 * * *", where: 'node.id.endsWith("1")'`)
		time.Sleep(27*time.Hour + moment)
		h.run = h.scheduleNamed("nightly").LastRunID
		if h.want(0, "FAILED: DONE FAILED"); h.cluster("k2").Error.Code != record.CauseTooLate {
			t.Errorf("k2 has failed with %+v", h.cluster("k2").Error)
		}
		if _, starts := h.fleet.starts(); starts["k1.1"] != 2 || len(starts) > 1 {
			t.Errorf("starts: %v", starts)
		}
	})
}

func (h *campaigns) scheduleNamed(name string) record.Schedule {
	schedule, err := store.Schedule(h.t.Context(), h.store, name)
	if err != nil {
		h.t.Fatal(err)
	}
	return schedule
}

func TestWhateverHappensACampaignEndsAndNoFinishedNodeIsTouchedAgain(t *testing.T) {
	for seed := range uint64(*campaignSeeds) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			withCampaigns(t, 6, func(t *testing.T, h *campaigns) { disturbCampaign(h, rand.New(rand.NewPCG(seed, 0))) })
		})
	}
}

func disturbCampaign(h *campaigns, random *rand.Rand) {
	oneOf := func(texts ...string) string { return texts[random.IntN(len(texts))] }
	health := oneOf("none", "{timeout: 20s}")
	h.document("Playbook", "test", `stages: [{name: s, health: `+health+`, on_failure: `+oneOf("abort", "pause")+`, steps: [{name: t, action: x/t, args: {delay: 10s}}]}]`)
	h.broken("k2.1", "k3.2", "k5.2")
	h.begin(`stages: [{name: a, targets: 'cluster.id < "k3"', max_failures: 1, run: {playbook: test}, wait_after: 5s},
		{name: b, at_once: [1, 2], max_failures: ` + oneOf("0", "1") + `, on_failure: ` + oneOf("abort", "pause", "continue") + `, run: {playbook: test}}]`)
	try := func(run string, command record.Command) { // the command may be refused
		_, _ = h.current.Command(h.t.Context(), record.Request{}, run, command)
	}
	commands := []record.Command{{Verb: record.VerbPause}, {Verb: record.VerbPause, All: true}, {Verb: record.VerbResume, All: true},
		{Verb: record.VerbCancel}, {Verb: record.VerbRetry}, {Verb: record.VerbRetry}, {Verb: record.VerbRetry, Latest: true}}
	for i := range 40 {
		time.Sleep(time.Duration(random.IntN(3)*random.IntN(8000)) * time.Millisecond)
		switch children := h.children(); random.IntN(9) {
		case 0, 1: // the leader dies just after a write, or cannot tell whether the write was stored
			writes := random.IntN(4)
			lost := make(chan struct{}, writes+1)
			h.memory.Intercept(func(method string, do func() error) error {
				err := do()
				if method == "Create" || method == "Commit" {
					select {
					case lost <- struct{}{}:
					default:
						return cmp.Or(err, store.ErrUnavailable)
					}
				}
				return err
			})
			time.Sleep(12 * time.Second)
			h.kill()
			h.memory.Intercept(nil)
			h.lead()
		case 2:
			h.document("Playbook", "test", fmt.Sprintf(`description: "%d", stages: [{name: s, health: none, steps: [{name: t, action: x/t, args: {delay: 10s}}]}]`, i))
		case 3:
			if len(children) > 0 {
				try(children[random.IntN(len(children))].ID, record.Command{Verb: record.Verb(oneOf("pause", "cancel"))})
			}
		case 4: // change a node's status, but only in its etcd key
			change := h.key(h.nodes[random.IntN(4)])
			change.Node.Status = oneOf("HEALTHY", "UNHEALTHY")
			h.join <- membership.Update{Changes: []membership.Change{change}}
		default:
			try(h.run, commands[random.IntN(len(commands))])
		}
	}
	h.broken()
	h.allHealthy()
	for range 5 {
		h.after(10 * time.Minute)
		try(h.run, record.Command{Verb: record.VerbRetry})
		try(h.run, record.Command{Verb: record.VerbResume, All: true})
	}
	h.want(10*time.Minute, "DONE: DONE DONE DONE DONE DONE DONE")
	known := 0
	for _, cluster := range h.clusters() {
		known += len(cluster.Children)
	}
	if open, err := h.store.OpenRuns(h.t.Context()); err != nil || len(open) > 0 || known != len(h.children()) {
		h.t.Errorf("%d runs do not expire (%v); the campaign knows %d of its %d children", len(open), err, known, len(h.children()))
	}
	finished := map[string]int{}
	for _, child := range h.children() {
		nodes, _, _ := h.store.RunNodes(h.t.Context(), child.ID, []record.NodeState{record.NodeDone}, store.Page{})
		for _, n := range nodes {
			finished["http://"+n.Node]++
		}
	}
	for url, agent := range h.fleet.agents {
		if finished[url] != 1 {
			h.t.Errorf("%d children have finished %s", finished[url], url)
		}
		done := 0
		for _, action := range agent.actions {
			if action.state.Error == nil {
				done++
			}
		}
		if done == 0 || done > 1 && health == "none" { // a node that has not passed its check is not finished
			h.t.Errorf("the step has succeeded %d times on %s", done, url)
		}
	}
}

func TestACampaignsConfirmationAndItsChildrensApprovalsDoNotStandForEachOther(t *testing.T) {
	for _, c := range []struct {
		campaign, child string
		first, second   record.Verb
	}{
		{"confirmation", "approval", record.VerbConfirm, record.VerbApprove},
		{"approval", "confirmation", record.VerbApprove, record.VerbConfirm},
	} {
		withCampaigns(t, 1, func(t *testing.T, h *campaigns) {
			term, err := h.store.Term(t.Context())
			binding := record.Binding{ID: "bob", User: "bob", Role: record.RoleAdmin, Clusters: []string{"*"}, Playbooks: []string{"*"}}
			if err := cmp.Or(err, store.SaveBinding(t.Context(), h.store, term.Term, binding, nil)); err != nil {
				t.Fatal(err)
			}
			answer := func(run string, verb record.Verb, taken bool) {
				t.Helper()
				h.after(time.Minute)
				if _, err := h.current.Command(t.Context(), requestBy(user("bob")), run, record.Command{Verb: verb}); (err == nil) != taken {
					t.Fatalf("%+v: want %s taken: %t; got %v", c, verb, taken, err)
				}
			}
			h.document("Playbook", "test", c.child+`: required, stages: [{name: s, `+c.child+`: required, health: none, steps: [{name: t, action: x/t}]}]`)
			h.begin(c.campaign + `: required, stages: [{name: a, ` + c.campaign + `: required, run: {playbook: test}}]`)
			for range 2 {
				answer(h.run, c.second, false)
				answer(h.run, c.first, true)
			}
			h.after(time.Minute)
			for range 2 {
				answer(h.cluster("k1").Child().RunID, c.first, false)
				answer(h.cluster("k1").Child().RunID, c.second, true)
			}
			h.want(time.Hour, "DONE: DONE")
		})
	}
}

func TestACampaignNamesTheClustersInWhichAnAnnouncedChangeHasNotHappened(t *testing.T) {
	withCampaigns(t, 2, func(t *testing.T, h *campaigns) {
		h.fleet.started = map[string]json.RawMessage{"http://k2.1": json.RawMessage(`{"unchanged": ["maxmemory"]}`)}
		h.document("Playbook", "some", `final_check: 1m, stages: [{name: s, health: none, steps: [{name: t, action: x/t}]}]`)
		h.begin(`stages: [{name: a, run: {playbook: some}}]`)
		h.want(time.Hour, "DONE: DONE DONE")
		if c := text.ForConclusion(h.read(h.run).Conclusion); c == nil || c.Message != "announced, but not changed: maxmemory on nodes of k2" {
			t.Errorf("want the setting and cluster k2 named; got %+v", c)
		}
	})
}

func TestACampaignNamesTheClustersInWhichNodesWereLeftOut(t *testing.T) {
	withCampaigns(t, 2, func(t *testing.T, h *campaigns) {
		h.document("Playbook", "some", `final_check: 1m, stages: [{name: s, targets: 'node.id != "k2.1"', health: none, steps: [{name: t, action: x/t}]}]`)
		h.begin(`stages: [{name: a, run: {playbook: some}}]`)
		h.want(time.Hour, "DONE: DONE DONE")
		if c := h.read(h.run).Conclusion; c == nil || len(c.LeftOut) != 1 || !slices.Equal(c.LeftOut[0].Nodes, []string{"k2"}) {
			t.Errorf("want only cluster k2 named; got %+v", c)
		}
	})
}
