package controller_test

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
	"github.com/replicante-io/playbooks/store/sqlite"
	"github.com/replicante-io/playbooks/tests/wait"
)

// hourly returns a schedule that runs the test's playbook every hour, on the hour.
func hourly(change ...func(*record.Schedule)) record.Schedule {
	s := record.Schedule{Name: "s", CreatedTS: record.Now(), Spec: record.ScheduleSpec{Playbook: "test", Cluster: "c", Cron: "0 * * * *",
		TimeZone: "UTC", StartWithin: "30m", IfRunning: record.IfRunningSkip}}
	for _, change := range change {
		change(&s)
	}
	return s
}

func (h *installation) applySchedule(schedule record.Schedule) {
	h.t.Helper()
	if err := h.applyDocuments(record.Documents{Schedules: []record.Schedule{schedule}}); err != nil {
		h.t.Fatal(err)
	}
}

func (h *installation) schedule() record.Schedule {
	h.t.Helper()
	schedule, err := store.Schedule(h.t.Context(), h.store, "s")
	if err != nil {
		h.t.Fatal(err)
	}
	return schedule
}

func (h *installation) runs() []record.Run {
	h.t.Helper()
	runs, _, err := h.store.Runs(h.t.Context(), store.RunFilter{}, store.Page{})
	if err != nil {
		h.t.Fatal(err)
	}
	return runs
}

// results returns the results of the due times, oldest first, such as "01:00 STARTED" or "02:00 SKIPPED late".
func results(schedule record.Schedule) string {
	var all []string
	for i := range schedule.Results {
		r := schedule.Results[len(schedule.Results)-1-i]
		text := r.DueTS.Format("15:04 ") + string(r.State)
		if r.Reason != nil {
			text += " " + r.Reason.Code
		}
		all = append(all, text)
	}
	return strings.Join(all, ", ")
}

func (h *installation) wantResults(want string) {
	h.t.Helper()
	synctest.Wait()
	if found := results(h.schedule()); found != want {
		h.t.Errorf("the results are %q, not %q", found, want)
	}
}

func TestAScheduleStartsItsRunWhenItIsDue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newInstallation(t, 2, "  params: [{name: n, type: int, default: 1}]\n"+slow)
		h.lead()
		defer func() { h.kill() }()
		schedule := hourly(func(s *record.Schedule) {
			s.Spec.Params, s.Spec.Where, s.Spec.Revision = record.Document{"n": "7"}, `node.id == "node-2"`, 1
		})
		if _, err := h.current.Apply(t.Context(), record.Documents{Schedules: []record.Schedule{schedule}}, &record.RequestRecord{}, nil); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Hour - time.Minute)
		if runs := h.runs(); len(runs) > 0 {
			t.Fatalf("before it is due there are %d runs", len(runs))
		}
		time.Sleep(2 * time.Minute)
		h.wantResults("01:00 STARTED")
		run := h.await(h.schedule().LastRunID, record.RunDone)
		if run.RequestedBy != "schedule/s" || run.IdempotencyKey != "schedule/s/2000-01-01T01:00:00Z" || run.Params["n"] != int64(7) ||
			run.Counts[record.NodeSkipped] != 1 || run.CreatedTS.Sub(time.Date(2000, 1, 1, 1, 0, 0, 0, time.UTC)) > time.Second {
			t.Errorf("want a run of the schedule at 01:00, with its key, param and nodes; got %+v", run)
		}
		time.Sleep(2 * time.Hour)
		h.wantResults("01:00 STARTED, 02:00 STARTED, 03:00 STARTED")
		if runs := h.runs(); len(runs) != 3 {
			t.Errorf("%d runs", len(runs))
		}
	})
}

// The test kills the leader at three points: before the due time, between storing the run and storing the schedule's result, and
// after both writes.
func TestARunThatIsDueWhileTheLeaderIsKilledStartsOnce(t *testing.T) {
	for _, after := range []string{"before", "Create", "SaveSchedule"} {
		t.Run(after, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := newInstallation(t, 2, slow)
				killed := make(chan struct{})
				dies := true
				h.wrap = func(s store.Store) store.Store {
					return &store.Interceptor{Store: s, Call: func(ctx context.Context, method string, do func() error) error {
						if method != after || !dies {
							return do()
						}
						err := do()
						dies = false
						close(killed)
						<-ctx.Done()
						return errors.Join(err, store.ErrUnavailable)
					}}
				}
				h.lead()
				h.applySchedule(hourly())
				h.kill()
				h.lead()
				if after == "before" {
					time.Sleep(time.Hour - time.Second)
				} else {
					<-killed
				}
				h.kill()
				time.Sleep(10 * time.Second)
				h.lead()
				defer func() { h.kill() }()
				time.Sleep(time.Minute)
				h.wantResults("01:00 STARTED")
				if runs := h.runs(); len(runs) != 1 || runs[0].ID != h.schedule().LastRunID {
					t.Errorf("%d runs", len(runs))
				}
				h.await(h.schedule().LastRunID, record.RunDone)
				h.onceEach()
				h.wantAudit(h.audit(h.schedule().LastRunID), "schedule/s start-run c test RUN")
			})
		})
	}
}

func TestOnlyTheLastMissedDueTimeIsMadeUpAndOnlyWithinStartWithin(t *testing.T) {
	for minute, want := range map[int]string{20: "01:00 SKIPPED late, 02:00 SKIPPED late, 03:00 STARTED", 40: "01:00 SKIPPED late, 02:00 SKIPPED late, 03:00 SKIPPED late"} {
		synctest.Test(t, func(t *testing.T) {
			h := newInstallation(t, 2, slow)
			h.lead()
			h.applySchedule(hourly())
			h.kill()
			time.Sleep(3*time.Hour + time.Duration(minute)*time.Minute)
			h.lead()
			defer func() { h.kill() }()
			time.Sleep(time.Second)
			h.wantResults(want)
			if runs := h.runs(); len(runs) != strings.Count(want, "STARTED") {
				t.Errorf("%d runs", len(runs))
			}
		})
	}
}

func TestALongAbsenceKeepsOnlyTheLastResults(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newInstallation(t, 2, slow)
		h.lead()
		h.applySchedule(hourly(func(s *record.Schedule) { s.Spec.Cron = "* * * * *" }))
		h.kill()
		time.Sleep(400 * 24 * time.Hour)
		h.lead()
		defer func() { h.kill() }()
		time.Sleep(time.Second)
		if results := h.schedule().Results; len(results) != record.MaxScheduleResults || results[0].State != record.FiringStarted {
			t.Errorf("want only the last results, the newest one started; got %+v", results)
		}
	})
}

// The scheduler learns of the change only after it has stored a result on top of the changed schedule.
func TestAScheduleThatIsChangedWhileItsRunStartsHasItsNewTimes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newInstallation(t, 2, slow)
		changed := false
		h.wrap = func(s store.Store) store.Store {
			return &store.Interceptor{Store: s, Call: func(ctx context.Context, method string, do func() error) error {
				switch {
				case method == "SaveSchedule" && !changed:
					changed = true
					go func() {
						schedule := hourly(func(s *record.Schedule) { s.Spec.Cron = "30 * * * *" })
						_, _ = h.current.Apply(t.Context(), record.Documents{Schedules: []record.Schedule{schedule}}, &record.RequestRecord{}, nil)
					}()
					time.Sleep(time.Millisecond)
				case method == "Apply":
					err := do()
					time.Sleep(time.Second)
					return err
				}
				return do()
			}}
		}
		h.lead()
		h.applySchedule(hourly())
		h.kill()
		h.lead()
		defer func() { h.kill() }()
		time.Sleep(2*time.Hour + time.Minute)
		h.wantResults("01:00 STARTED, 01:30 STARTED")
	})
}

func TestASuspendedScheduleDoesNotStartAndMakesNothingUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newInstallation(t, 2, slow)
		h.lead()
		defer func() { h.kill() }()
		h.applySchedule(hourly())
		h.kill()
		h.lead()
		suspend := func(key string, suspended bool) {
			t.Helper()
			if err := h.current.Suspend(t.Context(), record.Request{Key: key}, "s", suspended); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(30 * time.Minute)
		suspend("a", true)
		time.Sleep(time.Hour)
		suspend("b", false)
		suspend("a", true) // the same idempotency key again has no effect
		h.wantResults("")
		time.Sleep(time.Hour)
		h.wantResults("02:00 STARTED")
		if err := h.current.DeleteSchedule(t.Context(), record.Request{}, "s"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(3 * time.Hour)
		if runs := h.runs(); len(runs) != 1 {
			t.Errorf("%d runs", len(runs))
		}
		if err := h.current.DeleteSchedule(t.Context(), record.Request{}, "s"); !errors.Is(err, store.ErrNotFound) {
			t.Error(err)
		}
	})
}

func TestAScheduleSkipsOrQueuesWhileARunIsInTheWay(t *testing.T) {
	const long = "  stages: [{name: a, batch: '100%', steps: [{name: a, action: x/a, timeout: 10h, args: {delay: 90m}}]}]\n"
	for _, c := range []struct {
		spec      string
		ifRunning record.IfRunning
		want      string
	}{
		{long, record.IfRunningSkip, "01:00 STARTED, 02:00 SKIPPED running, 03:00 STARTED"},
		{long, record.IfRunningQueue, "01:00 STARTED, 02:00 STARTED, 03:00 STARTED"},
		{"  concurrency: shared\n" + long, record.IfRunningSkip, "01:00 STARTED, 02:00 SKIPPED running, 03:00 STARTED"},
	} {
		synctest.Test(t, func(t *testing.T) {
			h := newInstallation(t, 2, c.spec)
			h.lead()
			h.applySchedule(hourly(func(s *record.Schedule) { s.Spec.IfRunning = c.ifRunning }))
			h.kill()
			h.lead()
			defer func() { h.kill() }()
			time.Sleep(3*time.Hour + time.Minute)
			h.wantResults(c.want)
		})
	}
}

// named returns a schedule for the test's playbook, with the given name and cron expression.
func named(name, cron string) record.Schedule {
	return hourly(func(s *record.Schedule) { s.Name, s.Spec.Cron = name, cron })
}

// lasting returns a stage that takes the given time.
func lasting(delay string) string {
	return "  stages: [{name: a, batch: '100%', steps: [{name: a, action: x/a, timeout: 10h, args: {delay: " + delay + "}}]}]\n"
}

func TestWhatIsDueWhileAnotherRunIsInTheWayStartsOnceThatHasEnded(t *testing.T) {
	for _, takeover := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			h := newInstallation(t, 2, lasting("10m"))
			h.lead()
			h.applySchedule(hourly())
			h.kill()
			h.lead()
			defer func() { h.kill() }()
			time.Sleep(59 * time.Minute)
			other := h.start(record.Request{}, record.RunRequest{})
			time.Sleep(5 * time.Minute)
			h.wantResults("")
			if waits := h.schedule().Waiting; waits == nil || waits.RunID != other.ID || waits.DueTS.Format("15:04") != "01:00" {
				t.Fatalf("it waits for %+v", waits)
			}
			if takeover {
				h.kill()
				h.lead()
			}
			time.Sleep(6 * time.Minute)
			h.wantResults("01:00 STARTED")
			run := h.await(h.schedule().LastRunID, record.RunDone)
			if ended := h.await(other.ID, record.RunDone).EndTS; run.CreatedTS.Sub(*ended) > 10*time.Second || h.schedule().Waiting != nil || len(h.runs()) != 2 {
				t.Errorf("the other run ended at %s, and it started at %s; %+v", ended, run.CreatedTS, h.schedule())
			}
		})
	}
}

func TestSchedulesThatAreDueTogetherStartOneAfterTheOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newInstallation(t, 2, lasting("5m"))
		h.lead()
		defer func() { h.kill() }()
		schedules := []record.Schedule{named("b", "1 1 * * *"), named("c", "0 1 * * *"), named("a", "2 1 * * *"), named("d", "0 1 * * *")}
		if _, err := h.current.Apply(t.Context(), record.Documents{Schedules: schedules}, &record.RequestRecord{}, nil); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Hour + 25*time.Minute)
		synctest.Wait()
		var order []string
		for _, run := range h.runs() { // the newest first
			order = append([]string{strings.TrimPrefix(run.RequestedBy, "schedule/")}, order...)
		}
		if got := strings.Join(order, " "); got != "c d b a" {
			t.Errorf("they started in the order %s", got)
		}
	})
}

func TestADueTimeThatWaitsTooLongIsSkippedAndSaysForWhatItWaited(t *testing.T) {
	for cron, want := range map[string]string{
		"0 * * * *":    "01:00 SKIPPED late",
		"0,20 1 * * *": "01:00 SKIPPED late, 01:20 SKIPPED late",
	} {
		synctest.Test(t, func(t *testing.T) {
			h := newInstallation(t, 2, lasting("58m"))
			h.lead()
			h.applySchedule(hourly(func(s *record.Schedule) { s.Spec.Cron = cron }))
			h.kill()
			h.lead()
			defer func() { h.kill() }()
			time.Sleep(59 * time.Minute)
			other := h.start(record.Request{}, record.RunRequest{})
			time.Sleep(30 * time.Minute)
			if waits := h.schedule().Waiting; waits == nil {
				t.Error("it does not wait for as long as start_within says")
			}
			time.Sleep(22 * time.Minute)
			h.wantResults(want)
			schedule := h.schedule()
			if reason := schedule.Results[0].Reason; reason.Data["run"] != other.ID || schedule.Waiting != nil {
				t.Errorf("want the run that was in the way as the reason, and no wait; got %+v", schedule)
			}
		})
	}
}

func TestAScheduleForASingleRunStartsItOnceAndExpiresWithIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newInstallation(t, 2, slow)
		const ttl = 10 * time.Hour
		h.memory.KeepFinished(ttl)
		h.lead()
		defer func() { h.kill() }()
		at := record.Now().Add(90 * time.Minute)
		once := hourly(func(s *record.Schedule) { s.Spec.Cron, s.Spec.At, s.Spec.Reason = "", &at, "new disks" })
		if _, err := h.current.Apply(t.Context(), record.Documents{Schedules: []record.Schedule{once}}, &record.RequestRecord{}, nil); err != nil {
			t.Fatal(err)
		}
		time.Sleep(89 * time.Minute)
		h.wantResults("")
		h.kill()
		time.Sleep(2 * time.Minute)
		h.lead()
		time.Sleep(time.Hour)
		h.wantResults("01:30 STARTED")
		if runs := h.runs(); len(runs) != 1 || runs[0].Reason != "new disks" {
			t.Errorf("want one run with the schedule's reason; got %+v", runs)
		}
		time.Sleep(ttl - 2*time.Hour)
		h.wantResults("01:30 STARTED")
		time.Sleep(4 * time.Hour)
		if _, err := store.Schedule(t.Context(), h.store, "s"); !errors.Is(err, store.ErrNotFound) {
			t.Errorf("it is still there: %v; runs %d", err, len(h.runs()))
		}
	})
}

// The test counts the store requests that hundreds of waiting schedules cause.
func TestSchedulesThatWaitAskNothingWhileNothingChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newInstallation(t, 2, lasting("50m"))
		var counted atomic.Int64
		h.wrap = func(s store.Store) store.Store {
			return &store.Interceptor{Store: s, Call: func(_ context.Context, method string, do func() error) error {
				if method == "Playbook" || method == "SaveSchedule" || method == "IdempotencyRecord" {
					counted.Add(1)
				}
				return do()
			}}
		}
		h.lead()
		defer func() { h.kill() }()
		var schedules []record.Schedule
		for i := range 300 {
			schedules = append(schedules, named(fmt.Sprint("s", i), "0 1 * * *"))
		}
		if _, err := h.current.Apply(t.Context(), record.Documents{Schedules: schedules}, &record.RequestRecord{}, nil); err != nil {
			t.Fatal(err)
		}
		time.Sleep(55 * time.Minute)
		h.start(record.Request{}, record.RunRequest{})
		time.Sleep(6 * time.Minute)
		synctest.Wait()
		before := counted.Load()
		time.Sleep(20 * time.Minute)
		synctest.Wait()
		if more := counted.Load() - before; before < 300 || more > 0 {
			t.Errorf("%d calls when they were due, and %d while they wait", before, more)
		}
	})
}

func TestAScheduleThatIsSuspendedOrDeletedWhileItWaitsStartsNothing(t *testing.T) {
	for _, deleted := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			h := newInstallation(t, 2, lasting("10m"))
			h.lead()
			defer func() { h.kill() }()
			if _, err := h.current.Apply(t.Context(), record.Documents{Schedules: []record.Schedule{hourly()}}, &record.RequestRecord{}, nil); err != nil {
				t.Fatal(err)
			}
			time.Sleep(59 * time.Minute)
			h.start(record.Request{}, record.RunRequest{})
			time.Sleep(2 * time.Minute)
			end := func() error { return h.current.Suspend(t.Context(), record.Request{}, "s", true) }
			if deleted {
				end = func() error { return h.current.DeleteSchedule(t.Context(), record.Request{}, "s") }
			}
			if err := end(); err != nil {
				t.Fatal(err)
			}
			time.Sleep(30 * time.Minute)
			if runs := h.runs(); len(runs) != 1 || !deleted && h.schedule().Waiting != nil {
				t.Errorf("%d runs", len(runs))
			}
		})
	}
}

func TestAStartThatIsRejectedIsRecordedWithItsReason(t *testing.T) {
	for code, change := range map[string]func(*record.Schedule){
		record.CodePlaybookNotFound: func(s *record.Schedule) { s.Spec.Playbook = "nosuch" },
		record.CodeBadParams:        func(s *record.Schedule) { s.Spec.Params = record.Document{"nosuch": "1"} },
		record.CodeNoNodes:          func(s *record.Schedule) { s.Spec.Cluster = "empty" },
		record.CodeNoneSelected:     func(s *record.Schedule) { s.Spec.Where = "false" },
	} {
		synctest.Test(t, func(t *testing.T) {
			h := newInstallation(t, 2, slow)
			h.lead()
			h.applySchedule(hourly(change))
			h.kill()
			h.lead()
			defer func() { h.kill() }()
			time.Sleep(time.Hour + time.Second)
			h.wantResults("01:00 REJECTED " + code)
		})
	}
}

// TestDueTimesFollowDaylightSaving is about Rome, where clocks go from 02:00 to 03:00 at 01:00 UTC on March 26, 2000, and from 03:00 to
// 02:00 at 01:00 UTC on October 29.
func TestDueTimesFollowDaylightSaving(t *testing.T) {
	for _, c := range []struct {
		from time.Time
		cron string
		want string
	}{
		{time.Date(2000, 3, 25, 12, 0, 0, 0, time.UTC), "30 2 * * *", "01:00 STARTED, 00:30 STARTED"}, // 03:00 that day, 02:30 the next
		{time.Date(2000, 10, 28, 12, 0, 0, 0, time.UTC), "30 2 * * *", "00:30 STARTED, 01:30 STARTED"},
		{time.Date(2000, 10, 28, 23, 50, 0, 0, time.UTC), "30 2,3 * * *", "00:30 STARTED, 02:30 STARTED, 01:30 STARTED, 02:30 STARTED"},
	} {
		synctest.Test(t, func(t *testing.T) {
			h := newInstallation(t, 2, slow)
			h.lead()
			h.kill()
			time.Sleep(time.Until(c.from))
			h.applySchedule(hourly(func(s *record.Schedule) { s.Spec.Cron, s.Spec.TimeZone = c.cron, "Europe/Rome" }))
			h.lead()
			defer func() { h.kill() }()
			time.Sleep(time.Date(2000, c.from.Month(), c.from.Day()+2, 11, 0, 0, 0, time.UTC).Sub(c.from))
			h.wantResults(c.want)
		})
	}
}

func TestAClockThatIsSetStartsNoRunTwice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newInstallation(t, 2, slow)
		var step atomic.Int64
		h.wall = func() time.Time { return record.Now().Add(time.Duration(step.Load())) }
		h.lead()
		h.applySchedule(hourly())
		h.kill()
		h.lead()
		defer func() { h.kill() }()
		step.Store(int64(50 * time.Minute)) // the clock jumps at 00:00, and the scheduler notices within a minute
		time.Sleep(9 * time.Minute)
		h.wantResults("")
		time.Sleep(2 * time.Minute)
		h.wantResults("01:00 STARTED")
		step.Store(int64(0))
		time.Sleep(time.Hour)
		h.wantResults("01:00 STARTED")
		step.Store(int64(30 * time.Minute)) // the clock jumps again at 01:11
		time.Sleep(10 * time.Minute)
		h.wantResults("01:00 STARTED")
		h.kill()
		step.Store(int64(-20 * time.Minute))
		h.lead()
		time.Sleep(time.Minute)
		h.wantResults("01:00 STARTED")
	})
}

func TestWhatBecameOfADueTimeIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newInstallation(t, 2, slow)
		var told []string
		h.scheduleResult = func(state record.FiringState, code string) { told = append(told, fmt.Sprint(state, " ", code)) }
		h.lead()
		h.applySchedule(hourly(func(s *record.Schedule) { s.Spec.Cluster = "empty" }))
		h.kill()
		h.lead()
		time.Sleep(time.Hour + time.Second)
		h.kill()
		if len(told) != 1 || told[0] != "REJECTED no_nodes" {
			t.Error(told)
		}
	})
}

func TestSchedulesStartOnceOnSQLite(t *testing.T) {
	s, err := sqlite.Open(t.Context(), sqlite.Config{Config: store.Config{URL: "sqlite://" + filepath.Join(t.TempDir(), "core.db")}})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = s.Close() }()
	if err := s.Init(t.Context()); err != nil {
		t.Fatal(err)
	}
	if _, err := s.BeginTerm(t.Context(), 0); err != nil {
		t.Fatal(err)
	}
	h := newInstallationOn(t, s, 2, slow)
	h.applySchedule(hourly(func(s *record.Schedule) { s.Spec.StartWithin, s.CreatedTS = "2h", record.Now().Add(-90*time.Minute) }))
	for range 3 {
		h.lead()
		wait.Until(t, "the schedule has a result", func() bool { return len(h.schedule().Results) > 0 })
		h.kill()
	}
	runs := h.runs()
	if len(runs) < 1 || len(runs) > 2 || runs[len(runs)-1].ID == "" || h.schedule().LastRunID != runs[0].ID { // two runs if a new hour has begun meanwhile
		t.Errorf("%d runs; results %s", len(runs), results(h.schedule()))
	}
}
