package controller_test

import (
	"errors"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/replicante-io/playbooks/internal/command"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
)

// A canary fails. The test repairs the node, and retries the finished run. During the retry the leader changes, and another run
// is in the way. No node may repeat a completed step.
func TestAFailedCanaryIsRetriedToItsEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newInstallation(t, 5, slow)
		fails := func(fails bool) {
			h.fleet.mu.Lock()
			defer h.fleet.mu.Unlock()
			h.fleet.fails["http://node-3"] = fails
		}
		h.lead()
		defer func() { h.kill() }()
		fails(true)
		id := h.start(record.Request{}, record.RunRequest{}).ID
		h.await(id, record.RunFailed)
		h.awaitFinished(id)
		fails(false)
		before := h.start(record.Request{}, record.RunRequest{}).ID
		h.await(before, record.RunRunning)

		request := record.Request{Actor: "op", Key: "r", Digest: "r"}
		command := record.Command{Verb: record.VerbRetry, Reason: "repaired"}
		run, err := h.current.Command(t.Context(), request, id, command)
		if err != nil || run.State != record.RunPending || run.EndTS != nil || run.FinishTS != nil {
			t.Fatalf("%s, end_ts %v, finish_ts %v, %v", run.State, run.EndTS, run.FinishTS, err)
		}
		if n := h.stampedNodes(id); n != 0 {
			t.Errorf("%d of its nodes expire while it runs", n)
		}
		if again, err := h.current.Command(t.Context(), request, id, command); err != nil || again.State != record.RunPending {
			t.Fatalf("the same request again: %s, %v", again.State, err)
		}
		h.await(before, record.RunDone)
		h.await(id, record.RunRunning)
		time.Sleep(300 * time.Millisecond)
		h.kill()
		h.lead()
		h.await(id, record.RunDone)
		h.awaitFinished(id)
		h.onceEach()
		_, byNode := h.fleet.starts()
		for _, name := range h.nodes {
			want := 6 // each run has three steps
			if name == "node-3" {
				want = 7 // the failed attempt also counts
			}
			if byNode[name] != want {
				t.Errorf("%s started %d actions, not %d", name, byNode[name], want)
			}
		}
		var rejected *record.RejectedError
		if _, err := h.current.Command(t.Context(), record.Request{}, id, command); !errors.As(err, &rejected) || rejected.Code != record.CodeNothingToRetry {
			t.Errorf("a retry of what is done: %v", err)
		}
	})
}

// failedRun runs revision 1, which succeeds on k1.1 and fails on k1.2. Then it applies revision 2 with the given params.
func (h *campaigns) failedRun(params string) record.Run {
	const stages = `stages: [{name: s, health: none, batch_pause: 2s, steps: [{name: t, action: x/t}]}]`
	h.document("Playbook", "test", `params: [{name: grace, type: string, default: none}, {name: size, type: string, default: s}], `+stages)
	h.broken("k1.2")
	run, err := h.current.Start(h.t.Context(), record.Request{}, record.RunRequest{Playbook: "test", Cluster: "k1", Params: record.Document{"size": "l"}})
	if err != nil {
		h.t.Fatal(err)
	}
	h.document("Playbook", "test", `params: [{name: grace, type: string, default: 20s}, {name: size, type: string, default: s}`+params+`], `+stages)
	h.wantRefused(run.ID, record.Command{Latest: true}, "until it has ended")
	h.await(run.ID, record.RunFailed)
	h.broken()
	return run
}

func (h *campaigns) wantRefused(run string, retry record.Command, words string) {
	h.t.Helper()
	retry.Verb = record.VerbRetry
	_, err := h.current.Command(h.t.Context(), record.Request{}, run, retry)
	if rejected, is := errors.AsType[*record.RejectedError](err); !is || !strings.Contains(text.Rejection(rejected), words) {
		h.t.Errorf("want %+v refused with %q; got %v", retry, words, err)
	}
}

func TestRetriesWithAnotherRevisionAtOnceStartOneRunOfTheNodesThatAreLeft(t *testing.T) {
	withCampaigns(t, 1, func(t *testing.T, h *campaigns) {
		old := h.failedRun("")
		h.wantRefused(old.ID, record.Command{Latest: true, Nodes: []string{"k1.1"}}, "It is DONE")
		h.wantRefused(old.ID, record.Command{Latest: true, Nodes: []string{"k9"}}, "has no node k9")
		h.wantRefused(old.ID, record.Command{Revision: 7}, "there is no revision 7")
		retry := func(i int) (record.Run, error) {
			key := strconv.Itoa(i)
			return h.current.Command(t.Context(), record.Request{Key: key, Digest: key}, old.ID, record.Command{Verb: record.VerbRetry, Latest: true})
		}
		var callers sync.WaitGroup
		var runs [8]record.Run
		for i := range runs {
			callers.Go(func() { runs[i], _ = retry(i) })
		}
		callers.Wait()
		winner := slices.IndexFunc(runs[:], func(r record.Run) bool { return r.ID != "" })
		started := runs[winner]
		if slices.ContainsFunc(runs[winner+1:], func(r record.Run) bool { return r.ID != "" }) {
			t.Fatal("want one run; got several")
		}
		if !slices.Equal(started.Nodes, []string{"k1.2"}) || started.Params["grace"] != "20s" || started.Params["size"] != "l" || started.Reason != "retries run "+old.ID {
			t.Errorf("want a run of k1.2 with the new default and the param that was given; got %+v", started)
		}
		h.kill()
		h.lead()
		if again, err := retry(winner); err != nil || again.ID != started.ID {
			t.Errorf("want the same run under the same key; got %s, %v", again.ID, err)
		}
		h.wantRefused(old.ID, record.Command{Latest: true}, "Run "+started.ID+" has taken over")
		h.await(started.ID, record.RunDone)
		h.wantRefused(old.ID, record.Command{}, "Run "+started.ID+" has taken over")
		h.wantRefused(old.ID, record.Command{Nodes: []string{"k1.2"}}, "Run "+started.ID+" has taken it over")
		if next := command.NextSteps(new(h.read(old.ID)), command.Sample{}); !slices.Equal(next, []command.Next{{Move: command.SeeSuccessor, Run: started.ID}}) {
			t.Errorf("want only the successor suggested; got %+v", next)
		}
		h.wantStartedTwice("k1.2")
		if state := h.read(old.ID).State; state != record.RunFailed {
			t.Errorf("want the old run to stay FAILED; got %s", state)
		}
	})
}

func TestARetryWhoseParamsDoNotFitTheRevisionNamesTheStartAndItsOwnRevisionStillWorks(t *testing.T) {
	withCampaigns(t, 1, func(t *testing.T, h *campaigns) {
		old := h.failedRun(", {name: bucket, type: string, required: true}")
		h.wantRefused(old.ID, record.Command{Latest: true}, "--cluster k1 --node k1.2 -p NAME=VALUE")
		h.tell(old.ID, record.Command{Verb: record.VerbRetry, Revision: old.Playbook.Revision})
		h.await(old.ID, record.RunDone)
	})
}

func TestARetryWithAnotherRevisionLeavesOutWhatAnEarlierOneHasTaken(t *testing.T) {
	withCampaigns(t, 1, func(t *testing.T, h *campaigns) {
		h.document("Playbook", "test", `stages: [{name: s, health: none, steps: [{name: t, action: x/t}]}]`)
		h.broken("k1.1")
		old, err := h.current.Start(t.Context(), record.Request{}, record.RunRequest{Playbook: "test", Cluster: "k1"})
		if err != nil {
			t.Fatal(err)
		}
		h.await(old.ID, record.RunFailed)
		h.broken()
		h.document("Playbook", "test", `stages: [{name: s, health: none, steps: [{name: corrected, action: x/t}]}]`)
		h.tell(old.ID, record.Command{Verb: record.VerbRetry, Latest: true, Failed: true})
		rest, err := h.current.Command(t.Context(), record.Request{}, old.ID, record.Command{Verb: record.VerbRetry, Latest: true})
		if err != nil || !slices.Equal(rest.Nodes, []string{"k1.2"}) || len(rest.Warnings) != 1 || !strings.Contains(text.Error(&rest.Warnings[0]), "node k1.1 is not retried") {
			t.Fatalf("want a run of k1.2 that warns of k1.1; got %v, %+v, %v", rest.Nodes, rest.Warnings, err)
		}
		h.await(rest.ID, record.RunDone)
		h.wantStartedTwice("k1.1")
	})
}

func TestAPlainRetryTakesOnlyTheNodesThatNoSuccessorHasTaken(t *testing.T) {
	withCampaigns(t, 1, func(t *testing.T, h *campaigns) {
		h.document("Playbook", "test", `stages: [{name: s, health: none, steps: [{name: t, action: x/t}]}]`)
		h.broken("k1.1")
		old, err := h.current.Start(t.Context(), record.Request{}, record.RunRequest{Playbook: "test", Cluster: "k1"})
		if err != nil {
			t.Fatal(err)
		}
		h.await(old.ID, record.RunFailed)
		h.broken()
		h.document("Playbook", "test", `stages: [{name: s, health: none, steps: [{name: corrected, action: x/t}]}]`)
		h.tell(old.ID, record.Command{Verb: record.VerbRetry, Latest: true, Failed: true})
		h.await(h.read(old.ID).Successors[0].RunID, record.RunDone)
		h.tell(old.ID, record.Command{Verb: record.VerbRetry})
		if ended := h.await(old.ID, record.RunFailed); ended.Counts[record.NodeDone] != 1 {
			t.Errorf("want only k1.2 DONE in the old run; got %v", ended.Counts)
		}
		h.wantStartedTwice("k1.1")
	})
}
