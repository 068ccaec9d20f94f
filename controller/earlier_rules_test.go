package controller_test

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/membership"
	"github.com/replicante-io/playbooks/record"
)

// wantToldOnce fails unless a run has exactly one warning that its rules have changed, with these words.
func wantToldOnce(t *testing.T, run record.Run, words string) {
	t.Helper()
	told := slices.DeleteFunc(text.ForRun(run).Warnings, func(w record.Error) bool { return w.Code != record.CodeRulesChanged })
	if len(told) != 1 || !strings.Contains(told[0].Message, words) {
		t.Errorf("%s: want one warning with %q; got %+v", run.Playbook.Name, words, told)
	}
}

const firstRevision = "revision 1 of builtin.restart now runs with the rules of revision 2"

func TestAScheduleOfAPlaybookWithTheFirstDefaultsRunsWithTodaysAndSaysSo(t *testing.T) {
	withHolds(t, 2, restarts, func(t *testing.T, h *holds) {
		h.kill()
		old, _ := h.store.Playbook(t.Context(), "test", 0)
		old.Spec, old.Digest = maps.Clone(old.Spec), "old"
		old.Spec["defaults"] = int64(1)
		if err := h.applyDocuments(record.Documents{Playbooks: []record.Playbook{old}, Schedules: []record.Schedule{hourly()}}); err != nil {
			t.Fatal(err)
		}
		h.lead()
		time.Sleep(time.Hour + time.Second)
		h.kill() // a takeover must not make a new run pause
		h.lead()
		wantToldOnce(t, h.await(h.schedule().LastRunID, record.RunDone), "now runs with today's defaults")
	})
}

func TestOnlyAStoredScheduleMayNameRevisionOne(t *testing.T) {
	withHolds(t, 2, restarts, func(t *testing.T, h *holds) {
		h.kill()
		h.applySchedule(hourly(func(s *record.Schedule) { s.Spec.Playbook, s.Spec.Revision = "builtin.restart", 1 }))
		h.lead()
		_, err := h.current.Start(t.Context(), record.Request{}, record.RunRequest{Playbook: "builtin.restart", Revision: 1, Cluster: "c"})
		if rejected, _ := errors.AsType[*record.RejectedError](err); rejected == nil || rejected.Code != record.CodePlaybookNotFound {
			t.Errorf("want a person's request refused; got %v", err)
		}
		time.Sleep(time.Hour + time.Second)
		run := h.read(h.schedule().LastRunID)
		if wantToldOnce(t, run, firstRevision); run.Playbook.Revision != 2 {
			t.Errorf("want revision 2; got %d", run.Playbook.Revision)
		}
	})
}

func TestAnOpenCampaignOfRevisionOneContinuesWithRevisionTwo(t *testing.T) {
	withCampaigns(t, 2, func(t *testing.T, h *campaigns) {
		h.kill()
		h.wrap = withBuiltins
		h.lead()
		h.begin(`stages: [{name: a, approval: required, run: {playbook: builtin.restart}}]`)
		h.after(moment)
		h.kill()
		term, _ := h.store.Term(t.Context())
		stored := h.read(h.run)
		after := stored.CommitID
		stored.Campaign.Revisions, stored.Rev, stored.CommitID = map[string]int64{"builtin.restart": 1}, stored.Rev+1, "earlier release"
		if err := h.store.Commit(t.Context(), term.Term, record.Commit{ID: stored.CommitID, After: after, Run: stored}); err != nil {
			t.Fatal(err)
		}
		h.lead()
		h.after(moment)
		h.tell(h.run, record.Command{Verb: record.VerbApprove})
		h.want(time.Hour, "DONE: DONE DONE")
		wantToldOnce(t, h.read(h.run), firstRevision)
		for _, child := range h.children() {
			if child.Playbook.Revision != 2 {
				t.Errorf("want children of revision 2; got %d", child.Playbook.Revision)
			}
		}
	})
}

func TestAnAgentThatIsTooOldMayReleaseItsHoldAndGetsNoNewWork(t *testing.T) {
	withHolds(t, 3, restarts, func(t *testing.T, h *holds) {
		held := h.granted("ann", "node-1")
		h.kill()
		h.editKey = func(n *membership.Node) {
			if n.AgentVersion = "0.0.0+2287.gdf978fb"; n.NodeID == "node-1" {
				n.AgentVersion = "0.0.0+2088.g1f2129f"
			}
		}
		h.lead()
		h.pass(5 * time.Second)
		h.free(held)
		h.pass(time.Minute)
		h.wantRun(held.run.ID, record.RunDone)

		const way = "the agent of node node-1 (0.0.0+2088.g1f2129f) is too old for new work"
		_, err := h.try("bo", "node-1", record.HoldRequest{})
		h.wantRefusal(err, way)
		_, err = h.current.Start(t.Context(), record.Request{}, record.RunRequest{Playbook: "test", Cluster: "c", OverrideLimit: true, Reason: "try"})
		h.wantRefusal(err, way)
		h.await(h.start(record.Request{}, record.RunRequest{Nodes: []string{"node-2", "node-3"}}).ID, record.RunDone)
		if !slices.ContainsFunc(h.storedCondition().Findings, func(f record.ClusterFinding) bool {
			return f.Code == record.FindingAgentTooOld && slices.Equal(f.Nodes, []string{"node-1"})
		}) {
			t.Errorf("want a finding about node-1; got %+v", h.storedCondition().Findings)
		}
	})
}

func TestACampaignOverAnAgentThatIsTooOldIsRefusedBeforeAnyClusterIsTouched(t *testing.T) {
	withCampaigns(t, 2, func(t *testing.T, h *campaigns) {
		h.kill()
		h.editKey = func(n *membership.Node) {
			if n.NodeID == "k2.1" {
				n.AgentVersion = "0.0.0+2088.g1f2129f"
			}
		}
		h.lead()
		h.document("Campaign", "all", `stages: [{name: a, run: {playbook: test}}]`)
		_, err := h.current.Start(t.Context(), record.Request{}, record.RunRequest{Playbook: "all", Cluster: record.AllClusters})
		if rejected, _ := errors.AsType[*record.RejectedError](err); rejected == nil || rejected.Code != record.CodeAgentTooOld || rejected.Data["cluster"] != "k2" {
			t.Errorf("want a refusal that names cluster k2; got %v", err)
		}
	})
}
