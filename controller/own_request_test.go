package controller_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/replicante-io/playbooks/record"
)

func requestBy(caller record.Caller) record.Request {
	return record.Request{Actor: caller.Actor(), Caller: caller}
}

// onBehalf simulates a program that makes requests on behalf of a user.
func onBehalf(program record.Caller, user string) record.Caller {
	program.OnBehalfOf = user
	return program
}

func user(name string) record.Caller { return record.Caller{Name: name, Kind: record.CallerUser} }

// approve approves a run or its waiting stage, and checks whether the approval is accepted.
func (h *installation) approve(id string, caller record.Caller, counts bool) {
	h.t.Helper()
	_, err := h.current.Command(h.t.Context(), requestBy(caller), id, record.Command{Verb: record.VerbApprove})
	rejected := new(record.RejectedError)
	if own := errors.As(err, &rejected) && rejected.Code == record.CodeOwnRequest; own == counts || err != nil && !own {
		h.t.Errorf("the approval by %s: %v", caller.Actor(), err)
	}
}

func TestNobodyApprovesARunThatTheyHaveRequested(t *testing.T) {
	alice, ci := user("alice"), record.Caller{Name: "ci", Kind: record.CallerToken}
	chat := record.Caller{Name: "chat", Kind: record.CallerToken}
	forAlice, forBob := onBehalf(chat, "alice"), onBehalf(chat, "bob")
	address := record.Caller{Name: "127.0.0.1", Kind: record.CallerAnonymous}
	synctest.Test(t, func(t *testing.T) {
		h := newInstallation(t, 1, "  approval: required\n"+slow)
		h.lead()
		defer func() { h.kill() }()
		for _, test := range []struct {
			requester, approver record.Caller
			counts              bool
		}{
			{alice, alice, false}, {alice, forAlice, false}, {forAlice, alice, false}, {ci, ci, false},
			{forAlice, chat, false}, // the program would approve its own request
			{forAlice, forBob, true},
			{user("bob"), alice, true}, {user("bob"), forAlice, true}, {alice, ci, true}, {user("ci"), ci, true}, {address, address, true},
		} {
			h.approve(h.start(requestBy(test.requester), record.RunRequest{}).ID, test.approver, test.counts)
		}
	})
}

func TestWhoHasAppliedOrResumedAScheduleDoesNotApproveItsRuns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newInstallation(t, 1, "  approval: required\n"+slow)
		h.lead()
		defer func() { h.kill() }()
		h.applySchedule(hourly(func(s *record.Schedule) { s.AppliedBy, s.Spec.Suspended = "alice", true }))
		if err := h.current.Suspend(t.Context(), requestBy(user("bob")), "s", false); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Hour + time.Minute)
		h.wantResults("01:00 STARTED")
		run := h.schedule().LastRunID
		h.approve(run, user("alice"), false)
		h.approve(run, user("bob"), false)
		h.approve(run, user("carol"), true)
		h.await(run, record.RunDone)
	})
}

func TestAProgramDoesNotApproveTheRunsOfAScheduleThatItHandledForOthers(t *testing.T) {
	applying, resuming := record.Caller{Name: "ci", Kind: record.CallerToken}, record.Caller{Name: "chat", Kind: record.CallerToken}
	synctest.Test(t, func(t *testing.T) {
		h := newInstallation(t, 1, "  approval: required\n"+slow)
		h.lead()
		defer func() { h.kill() }()
		forAlice := requestBy(onBehalf(applying, "alice"))
		suspended := record.Documents{Schedules: []record.Schedule{hourly(func(s *record.Schedule) { s.AppliedBy, s.Spec.Suspended = "alice", true })}}
		if _, err := h.current.Apply(t.Context(), suspended, forAlice.Record(), nil); err != nil {
			t.Fatal(err)
		}
		if err := h.current.Suspend(t.Context(), requestBy(onBehalf(resuming, "bob")), "s", false); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Hour + time.Minute)
		h.wantResults("01:00 STARTED")
		run := h.schedule().LastRunID
		for _, program := range []record.Caller{applying, resuming} {
			h.approve(run, program, false)
		}
		h.approve(run, onBehalf(resuming, "carol"), true)
		h.await(run, record.RunDone)
	})
}

func TestWhoRetriesARunDoesNotApproveWhatItAsksForThen(t *testing.T) {
	chat := record.Caller{Name: "chat", Kind: record.CallerToken}
	synctest.Test(t, func(t *testing.T) {
		h := newInstallation(t, 1, "  stages: [{name: a, steps: [{name: one, action: x/a}]}, {name: b, approval: required, steps: [{name: one, action: x/a}]}]\n")
		h.lead()
		defer func() { h.kill() }()
		run := h.start(requestBy(user("alice")), record.RunRequest{}).ID
		waits := func() {
			for run := h.await(run, record.RunRunning); run.Waiting == nil || run.Waiting.For != record.WaitApproval; run = h.await(run.ID, record.RunRunning) {
				time.Sleep(time.Second)
			}
		}
		waits()
		for _, verb := range []record.Verb{record.VerbCancel, record.VerbRetry} {
			if _, err := h.current.Command(t.Context(), requestBy(onBehalf(chat, "bob")), run, record.Command{Verb: verb}); err != nil {
				t.Fatal(err)
			}
			if verb == record.VerbCancel {
				h.await(run, record.RunCancelled)
			}
		}
		waits()
		h.approve(run, user("bob"), false)
		h.approve(run, chat, false)
		h.approve(run, user("alice"), false)
		h.approve(run, user("carol"), true)
		h.await(run, record.RunDone)
	})
}

func TestWhoHasRequestedARunThatIsOverIsNotSentForAnApprover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newInstallation(t, 1, "  approval: {timeout: 1m}\n"+slow)
		h.lead()
		defer h.kill()
		run := h.start(requestBy(user("alice")), record.RunRequest{})
		h.await(run.ID, record.RunCancelled)
		_, err := h.current.Command(t.Context(), requestBy(user("alice")), run.ID, record.Command{Verb: record.VerbApprove})
		if rejected := new(record.RejectedError); !errors.As(err, &rejected) || rejected.Code != record.CodeWrongState {
			t.Error(err)
		}
	})
}
