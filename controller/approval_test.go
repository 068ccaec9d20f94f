package controller_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

func TestARunThatWaitsForItsApprovalHoldsNoPlaceInTheQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newInstallation(t, 2, slow)
		h.apply("approved", "  approval: {timeout: 1h}\n"+slow)
		h.lead()
		defer func() { h.kill() }()
		approve := func(id string) {
			t.Helper()
			if _, err := h.current.Command(t.Context(), record.Request{Actor: "op"}, id, record.Command{Verb: record.VerbApprove}); err != nil {
				t.Fatal(err)
			}
		}
		waiting := h.start(record.Request{}, record.RunRequest{Playbook: "approved"})
		if waiting.State != record.RunPendingApprove || waiting.QueuedTS != nil || waiting.Waiting == nil || waiting.Waiting.For != record.WaitApproval {
			t.Fatalf("it is %s, queued %v, waiting %+v", waiting.State, waiting.QueuedTS, waiting.Waiting)
		}
		h.await(h.start(record.Request{}, record.RunRequest{}).ID, record.RunDone) // this later run overtakes the run that waits for approval
		h.kill()
		time.Sleep(2 * time.Hour) // without a leader, nobody can approve
		h.lead()
		h.await(h.start(record.Request{}, record.RunRequest{}).ID, record.RunDone)
		before := h.start(record.Request{}, record.RunRequest{}).ID
		h.await(before, record.RunRunning)
		_, err := h.current.Start(t.Context(), record.Request{}, record.RunRequest{Playbook: "approved", Cluster: waiting.Cluster, IfBusy: "fail"})
		if rejected := new(record.RejectedError); !errors.As(err, &rejected) || rejected.Code != record.CodeClusterBusy {
			t.Errorf("with if_busy: fail: %v", err)
		}
		approve(waiting.ID)
		h.await(waiting.ID, record.RunPending)
		after := h.start(record.Request{}, record.RunRequest{}).ID
		h.await(before, record.RunDone)
		first := h.await(waiting.ID, record.RunDone)
		second := h.await(after, record.RunDone)
		if second.StartTS.Before(*first.EndTS) {
			t.Errorf("the run that was approved ended at %s, the one that was requested then began at %s", first.EndTS, second.StartTS)
		}
		late := h.start(record.Request{}, record.RunRequest{Playbook: "approved"})
		time.Sleep(61 * time.Minute)
		if ended := h.await(late.ID, record.RunCancelled); ended.Error.Code != record.CodeApprovalTimeout {
			t.Errorf("error %+v", ended.Error)
		}
		h.onceEach()
	})
}

func TestARunThatEntersTheQueueLaterIsLastThereWhateverTheClockOfTheLeaderBeforeWas(t *testing.T) {
	for _, verb := range []record.Verb{record.VerbApprove, record.VerbRetry} {
		t.Run(string(verb), func(t *testing.T) { synctest.Test(t, func(t *testing.T) { testLastInTheQueue(t, verb) }) })
	}
}

func testLastInTheQueue(t *testing.T, verb record.Verb) {
	h := newInstallation(t, 1, slow)
	h.apply("approved", "  approval: required\n"+slow)
	h.lead()
	defer func() { h.kill() }()
	later := h.start(record.Request{}, record.RunRequest{Playbook: "approved"}).ID
	if verb == record.VerbRetry {
		for _, verb := range []record.Verb{record.VerbApprove, record.VerbCancel} {
			if err := commandOf(h, later, verb); err != nil {
				t.Fatal(err)
			}
			time.Sleep(100 * time.Millisecond)
		}
		h.await(later, record.RunCancelled)
	}
	running := h.start(record.Request{}, record.RunRequest{}).ID
	earlier := h.start(record.Request{}, record.RunRequest{}).ID
	h.await(running, record.RunRunning)
	h.kill()
	ahead := record.Now().Add(time.Hour)
	h.requeue(earlier, ahead)
	h.lead()
	if err := commandOf(h, later, verb); err != nil {
		t.Fatal(err)
	}
	if run := h.await(later, record.RunPending); !run.QueuedTS.After(ahead) {
		t.Errorf("it is queued at %s, before a run that is queued at %s", run.QueuedTS, ahead)
	}
	h.await(earlier, record.RunDone)
	if run, err := h.store.Run(t.Context(), later); err != nil || run.State == record.RunDone {
		t.Errorf("it has ended before the run that was queued before it (%v)", err)
	}
	h.await(later, record.RunDone)
}

func TestNoRunPassesOneWhoseApprovalIsBeingStored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newInstallation(t, 1, slow)
		h.apply("approved", "  approval: required\n"+slow)
		h.lead()
		defer h.kill()
		approved := h.start(record.Request{}, record.RunRequest{Playbook: "approved"}).ID
		synctest.Wait()
		var later string
		h.memory.Intercept(func(method string, do func() error) error {
			if method == "Commit" {
				h.memory.Intercept(nil)
				later = h.start(record.Request{}, record.RunRequest{}).ID
				time.Sleep(time.Second)
			}
			return do()
		})
		if _, err := h.current.Command(t.Context(), record.Request{Actor: "op"}, approved, record.Command{Verb: record.VerbApprove}); err != nil {
			t.Fatal(err)
		}
		first, second := h.await(approved, record.RunDone), h.await(later, record.RunDone)
		if !first.QueuedTS.Before(*second.QueuedTS) || second.StartTS.Before(*first.EndTS) {
			t.Errorf("the approved run was queued at %s and ended at %s; the other one was queued at %s and started at %s",
				first.QueuedTS, first.EndTS, second.QueuedTS, second.StartTS)
		}
	})
}

func TestARunWhoseClusterIsFreeIsAdmittedByTheCommitThatCreatesIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newInstallation(t, 2, slow)
		h.lead()
		defer func() { h.kill() }()
		h.memory.Intercept(func(method string, do func() error) error {
			if method == "Commit" {
				return store.ErrUnavailable
			}
			return do()
		})
		first, second := h.start(record.Request{}, record.RunRequest{}), h.start(record.Request{}, record.RunRequest{})
		if first.State != record.RunRunning || first.StartTS == nil || second.State != record.RunPending {
			t.Fatalf("the first run is created %s with start_ts %v, the second %s", first.State, first.StartTS, second.State)
		}
		h.kill() // the next leader finds only the run's first commit
		h.memory.Intercept(nil)
		h.lead()
		first, second = h.await(first.ID, record.RunDone), h.await(second.ID, record.RunDone)
		if second.StartTS.Before(*first.EndTS) {
			t.Errorf("the first run ended at %s, the second began at %s", first.EndTS, second.StartTS)
		}
		h.onceEach()
	})
}
