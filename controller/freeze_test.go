package controller_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/replicante-io/playbooks/record"
)

func (h *installation) applyLive(documents record.Documents) {
	h.t.Helper()
	if _, err := h.current.Apply(h.t.Context(), documents, &record.RequestRecord{}, nil); err != nil {
		h.t.Fatal(err)
	}
}

func frozen(name string, from, until time.Duration, clusters ...string) record.Documents {
	now := record.Now()
	begins, ends := now.Add(from), now.Add(until)
	return record.Documents{Freezes: []record.Freeze{{Name: name, CreatedTS: now,
		Spec: record.FreezeSpec{Clusters: clusters, From: &begins, To: &ends, Reason: "peak sales"}}}}
}

func (h *installation) wantFrozen(by string) {
	h.t.Helper()
	_, err := h.current.Start(h.t.Context(), record.Request{}, record.RunRequest{Playbook: "test", Cluster: "c"})
	rejected := new(record.RejectedError)
	switch {
	case by == "" && err != nil:
		h.t.Errorf("the start fails: %v", err)
	case by != "" && (!errors.As(err, &rejected) || rejected.Code != record.CodeFrozen || rejected.Data["freeze"] != by):
		h.t.Errorf("the start is not rejected by freeze %s: %v", by, err)
	}
}

func TestNoRunStartsInAFrozenCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newInstallation(t, 2, slow)
		h.lead()
		defer func() { h.kill() }()
		h.wantFrozen("")
		h.applyLive(frozen("later", time.Hour, 3*time.Hour, "c*"))
		h.applyLive(frozen("other", -time.Hour, 3*time.Hour, "d", "cc", "?d"))
		h.wantFrozen("")
		time.Sleep(time.Hour)
		h.wantFrozen("later")
		h.applyLive(frozen("longer", 0, 4*time.Hour, "?"))
		h.wantFrozen("longer") // this freeze is reported because it ends later
		h.kill()
		h.lead() // the new leader reads the freezes from the store
		h.wantFrozen("longer")
		if err := h.current.DeleteFreeze(t.Context(), record.Request{}, "longer"); err != nil {
			t.Fatal(err)
		}
		h.wantFrozen("later")
		time.Sleep(2 * time.Hour)
		h.wantFrozen("")
		h.applyLive(record.Documents{Freezes: []record.Freeze{{Name: "nights", CreatedTS: record.Now(), Spec: record.FreezeSpec{
			Clusters: []string{"c"}, Windows: []record.Window{{Cron: "0 22 * * *", For: "6h", TimeZone: "UTC"}}}}}})
		h.wantFrozen("nights") // it is 03:00
		time.Sleep(time.Hour)
		h.wantFrozen("")
	})
}

func TestARunOverridesAFreezeWithAReason(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newInstallation(t, 2, slow)
		h.lead()
		defer func() { h.kill() }()
		h.applyLive(frozen("sales", -time.Hour, time.Hour, "c"))
		run := h.start(record.Request{Actor: "op"}, record.RunRequest{OverrideFreeze: true, Reason: "disk full"})
		if !run.OverrideFreeze {
			t.Error("the run does not say so")
		}
		run = h.await(run.ID, record.RunDone)
		if !run.OverrideFreeze || run.Reason != "disk full" {
			t.Errorf("want the override and its reason in the run; got %+v", run)
		}
		events, err := h.store.Events(t.Context(), run.ID, 0, 2)
		if err != nil {
			t.Fatal(err)
		}
		if e := events[1]; e.Type != record.EventFreezeOverridden || e.Seq != 2 || e.Actor != "op" || e.Data["freeze"] != "sales" || e.Data["why"] != "peak sales" ||
			e.Data["reason"] != "disk full" {
			t.Errorf("want the override as event 2, with actor, freeze and both reasons; got %+v", e)
		}
	})
}

func TestAScheduleInAFrozenClusterIsRejectedAndRecorded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newInstallation(t, 2, slow)
		h.lead()
		defer func() { h.kill() }()
		documents := frozen("sales", 0, 90*time.Minute, "c")
		documents.Schedules = []record.Schedule{hourly()}
		h.applyLive(documents)
		time.Sleep(2*time.Hour + time.Minute)
		h.wantResults("01:00 REJECTED frozen, 02:00 STARTED")
	})
}

// The store applies the write, but its response is lost.
func TestAFreezeWhoseWriteIsInDoubtIsInForce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newInstallation(t, 2, slow)
		h.lead()
		defer func() { h.kill() }()
		h.memory.FailNext("Apply", true)
		if _, err := h.current.Apply(t.Context(), frozen("sales", 0, time.Hour, "c"), &record.RequestRecord{}, nil); err == nil {
			t.Fatal("the answer was not lost")
		}
		time.Sleep(time.Second)
		h.wantFrozen("sales")
	})
}

// inWait blocks until the run has a wait reason.
func (h *installation) inWait(id string, reason record.WaitReason) record.Run {
	h.t.Helper()
	for range 10_000 {
		run, err := h.store.Run(h.t.Context(), id)
		if err != nil {
			h.t.Fatal(err)
		}
		if run.Waiting != nil && run.Waiting.For == reason {
			return run
		}
		time.Sleep(10 * time.Millisecond)
	}
	h.t.Fatalf("run %s does not wait for %s", id, reason)
	return record.Run{}
}

func TestARunWaitsForTheEndOfAFreezeAlsoUnderTheNextLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newInstallation(t, 3, "  stages: [{name: a, health: none, steps: [{name: a, action: x/a, args: {delay: 90s}}]}]\n")
		h.lead()
		defer func() { h.kill() }()
		id := h.start(record.Request{}, record.RunRequest{}).ID
		h.await(id, record.RunRunning)
		h.applyLive(frozen("sales", 0, time.Hour, "c"))
		run := h.inWait(id, record.WaitFreeze)
		if run.Counts[record.NodeDone] != 1 || run.Waiting.Data["freeze"] != "sales" {
			t.Fatalf("%v, waits for %+v", run.Counts, run.Waiting)
		}
		h.kill()
		h.lead()
		time.Sleep(10 * time.Minute)
		if run = h.inWait(id, record.WaitFreeze); run.Counts[record.NodeDone] != 1 {
			t.Fatalf("the next leader goes on: %v", run.Counts)
		}
		if err := h.current.DeleteFreeze(t.Context(), record.Request{}, "sales"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		h.applyLive(frozen("more", 0, time.Hour, "c"))
		if run = h.inWait(id, record.WaitFreeze); run.Counts[record.NodeDone] != 2 {
			t.Fatalf("it has not gone on: %v", run.Counts)
		}
		ends := *run.Waiting.Until
		time.Sleep(time.Until(ends)) // the run continues without a command
		run = h.await(id, record.RunDone)
		if late := run.EndTS.Sub(ends); late < 90*time.Second || late > 95*time.Second {
			t.Errorf("it ends %s after the freeze", late)
		}
		h.onceEach()
	})
}

func TestAQueuedRunIsNotInTheWayOfOneThatOverridesAFreeze(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newInstallation(t, 2, slow)
		h.lead()
		defer func() { h.kill() }()
		first := h.start(record.Request{}, record.RunRequest{})
		queued := h.start(record.Request{}, record.RunRequest{})
		h.inWait(queued.ID, record.WaitQueue)
		h.applyLive(frozen("sales", 0, time.Hour, "c"))
		h.inWait(queued.ID, record.WaitFreeze)
		urgent := h.start(record.Request{}, record.RunRequest{OverrideFreeze: true, Reason: "disk full"})
		if _, err := h.current.Command(t.Context(), record.Request{}, first.ID, record.Command{Verb: record.VerbCancel}); err != nil {
			t.Fatal(err)
		}
		h.kill()
		h.lead()
		ended := h.await(urgent.ID, record.RunDone)
		run := h.inWait(queued.ID, record.WaitFreeze)
		if run.State != record.RunPending || run.StartTS != nil {
			t.Errorf("the queued run is %s", run.State)
		}
		time.Sleep(time.Until(*run.Waiting.Until))
		run = h.await(queued.ID, record.RunDone)
		if run.StartTS.Sub(*ended.EndTS) < 50*time.Minute {
			t.Errorf("it started at %s, during the freeze", run.StartTS)
		}
		h.onceEach()
	})
}
