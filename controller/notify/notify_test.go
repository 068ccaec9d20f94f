package notify_test

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/replicante-io/playbooks/controller/notify"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

func TestEveryEventArrivesInOrderThoughTheReceiverIsAwayAndLeadersAreKilled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, notify.Hook{Name: "hook"})
		w.lead()
		w.at("hook").answers(away)
		want := map[string][]string{}
		for i := range 20 {
			id := fmt.Sprintf("run-%02d", i)
			w.start(id)
			w.waits(id, record.WaitGate)
			w.waits(id, "")
			settle(7 * time.Second)
			if i%3 == 0 {
				w.takeOver()
			}
			w.finish(id, record.RunDone)
			want[id] = []string{"2 run.waiting", "3 run.waiting", "4 run.finished"}
		}
		settle(10 * time.Minute)
		w.takeOver()
		settle(time.Minute)
		if taken := w.at("hook").requests(); len(taken) > 0 {
			t.Fatalf("%d events arrived at a receiver that is away", len(taken))
		}
		// The receiver comes back, but fails now and then.
		var calls atomic.Int32
		w.at("hook").answers(func(*http.Request, []byte) (int, http.Header, string, error) {
			if calls.Add(1)%4 == 0 {
				return 500, nil, "", nil
			}
			return 204, nil, "", nil
		})
		settle(5 * time.Second)
		w.takeOver()
		settle(maxWait)
		if diff := cmp.Diff(want, w.events("hook")); diff != "" {
			t.Errorf("what arrived (-want +got):\n%s", diff)
		}
		if left, _, err := w.store.Deliveries(t.Context(), "", store.Page{}); err != nil || len(left) > 0 {
			t.Errorf("%v: left are %+v", err, left)
		}
		w.kill()
	})
}

// maxWait is longer than the maximum backoff.
const maxWait = 20 * time.Minute

func TestAHookThatFailsForADayIsListedAsUndeliveredAndCanBeRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, notify.Hook{Name: "hook"})
		w.lead()
		w.at("hook").answers(answering(500, nil, "no such path /services/T0/path-that-is-secret"))
		w.start("r")
		w.waits("r", record.WaitGuard)
		settle(time.Hour)
		w.finish("r", record.RunFailed)
		settle(22 * time.Hour)
		d := w.delivery("r", "hook")
		if d == nil || d.Undelivered != nil || d.Attempts < 50 || d.Attempts > 300 || d.Reason != "it answers 500 Internal Server Error: no such path …" {
			t.Errorf("after 23 hours the delivery is %+v", d)
		}
		if stats := w.notifier.Stats()["hook"]; stats.Lag < 22*time.Hour || stats.Undelivered != 0 {
			t.Errorf("after 23 hours the stats are %+v", stats)
		}
		settle(2 * time.Hour)
		d = w.delivery("r", "hook")
		if d == nil || d.Undelivered == nil || d.Undelivered.From != 2 || d.Undelivered.To != 3 || d.Pending() {
			t.Fatalf("after 25 hours the delivery is %+v", d)
		}
		if stats := w.notifier.Stats()["hook"]; stats.Lag != 0 || stats.Undelivered != 1 {
			t.Errorf("after 25 hours the stats are %+v", stats)
		}
		tries := w.at("hook").tried()
		settle(24 * time.Hour)
		w.takeOver()
		settle(time.Hour)
		if more := w.at("hook").tried() - tries; more > 0 {
			t.Errorf("what was given up was tried %d times more", more)
		}
		if stats := w.notifier.Stats()["hook"]; stats.Undelivered != 1 {
			t.Errorf("the next leader's stats are %+v", stats)
		}

		// New events are sent even though earlier events are undelivered. A retry resends all of them in order.
		w.at("hook").answers(nil)
		w.must(w.commit("r", nil, waiting(record.WaitUnsettled)))
		settle(time.Second)
		if diff := cmp.Diff(map[string][]string{"r": {"4 run.waiting"}}, w.events("hook")); diff != "" {
			t.Errorf("after a new event (-want +got):\n%s", diff)
		}
		w.must(w.notifier.Retry(t.Context(), "r", "hook", nil))
		settle(time.Second)
		if diff := cmp.Diff([]string{"4 run.waiting", "2 run.waiting", "3 run.finished", "4 run.waiting"}, w.events("hook")["r"]); diff != "" {
			t.Errorf("after a retry (-want +got):\n%s", diff)
		}
		if d := w.delivery("r", "hook"); d != nil {
			t.Errorf("left is %+v", d)
		}
		w.kill()
		if log := w.log.String(); strings.Contains(log, "secret") || !strings.Contains(log, "replictl notify retry") {
			t.Errorf("the log is %s", log)
		}
	})
}

func TestALeaderTriesForAnHourHoweverLongNobodyLed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, notify.Hook{Name: "hook"})
		w.lead()
		w.at("hook").answers(away)
		w.start("r")
		w.finish("r", record.RunDone)
		w.kill()
		settle(72 * time.Hour)
		w.lead()
		settle(30 * time.Minute)
		w.at("hook").answers(nil)
		settle(maxWait)
		if len(w.events("hook")["r"]) != 1 {
			t.Errorf("arrived is %v, left is %+v", w.events("hook"), w.delivery("r", "hook"))
		}
		w.kill()
	})
}

func TestASlowHookHoldsUpNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, notify.Hook{Name: "slow"}, notify.Hook{Name: "quick"})
		w.at("slow").answers(func(r *http.Request, _ []byte) (int, http.Header, string, error) {
			<-r.Context().Done()
			return 0, nil, "", r.Context().Err()
		})
		w.lead()
		begun := time.Now()
		for i := range 50 {
			id := fmt.Sprint("run-", i)
			w.start(id)
			w.finish(id, record.RunDone)
		}
		if took := time.Since(begun); took > 0 {
			t.Errorf("the runs waited %s", took)
		}
		synctest.Wait()
		if arrived := w.events("quick"); len(arrived) != 50 {
			t.Errorf("%d runs arrived at the quick hook", len(arrived))
		}
		settle(time.Minute)
		left, _, err := w.store.Deliveries(t.Context(), "slow", store.Page{})
		if err != nil || len(left) != 50 || !slices.ContainsFunc(left, func(d record.Delivery) bool { return strings.Contains(d.Reason, "may have taken the message") }) {
			t.Errorf("%v: left for the slow hook are %+v", err, left)
		}
		w.at("slow").answers(nil)
		settle(maxWait)
		if arrived := w.events("slow"); len(arrived) != 50 {
			t.Errorf("%d runs arrived at the slow hook", len(arrived))
		}
		w.kill()
	})
}

func TestAnEventThatTheReceiverRefusesHoldsUpNoOtherRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, notify.Hook{Name: "hook"})
		w.at("hook").answers(func(_ *http.Request, body []byte) (int, http.Header, string, error) {
			if strings.Contains(string(body), "poison") {
				return 500, nil, "", nil
			}
			return 200, nil, "", nil
		})
		w.lead()
		w.start("poison")
		w.finish("poison", record.RunDone)
		for i := range 10 {
			id := fmt.Sprint("run-", i)
			w.start(id)
			w.finish(id, record.RunDone)
			synctest.Wait()
			if len(w.events("hook")[id]) != 1 {
				t.Errorf("%s has not arrived at once", id)
			}
		}
		w.kill()
	})
}

func TestAnEventThatNeverGetsAnAnswerIsTriedAsSeldomAsOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, notify.Hook{Name: "hook"})
		w.at("hook").answers(func(r *http.Request, body []byte) (int, http.Header, string, error) {
			if strings.Contains(string(body), "poison") {
				return away(r, body)
			}
			return 200, nil, "", nil
		})
		w.lead()
		w.start("poison")
		w.finish("poison", record.RunDone)
		const others = 300
		for i := range others {
			id := fmt.Sprint("run-", i)
			w.start(id)
			w.finish(id, record.RunDone)
			settle(10 * time.Second)
		}
		if tries := w.at("hook").tried() - others; tries < 10 || tries > 100 {
			t.Errorf("it was tried %d times in %s", tries, others*10*time.Second)
		}
		w.kill()
	})
}

func TestAReceiverCanAskForTimeWithinBounds(t *testing.T) {
	for asked, want := range map[string]time.Duration{"90": 90 * time.Second, "86400": time.Hour, "-5": 2 * time.Second, "soon": 2 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, notify.Hook{Name: "hook"})
			w.at("hook").answers(answering(429, http.Header{"Retry-After": {asked}}, ""))
			w.lead()
			w.start("r")
			w.finish("r", record.RunDone)
			synctest.Wait()
			w.at("hook").answers(nil)
			begun := time.Now()
			for len(w.at("hook").requests()) == 0 && time.Since(begun) < 2*time.Hour {
				time.Sleep(100 * time.Millisecond)
			}
			if took := time.Since(begun); took > want+time.Second || want > 5*time.Second && took < want {
				t.Errorf("Retry-After: %s: it was tried again after %s", asked, took)
			}
			w.kill()
		})
	}
}

func TestACommitInDoubtIsTold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, notify.Hook{Name: "hook"})
		w.lead()
		w.start("r")
		w.store.FailNext("Commit", true)
		if err := w.commit("r", nil, waiting(record.WaitApproval)); err == nil {
			t.Fatal("the commit is not in doubt")
		}
		settle(time.Minute)
		if len(w.events("hook")["r"]) != 1 {
			t.Error("the event has not arrived")
		}
		w.kill()
	})
}

func TestAStoreThatIsAwayDelaysAndLosesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, notify.Hook{Name: "hook"})
		w.lead()
		for i := range 10 {
			id := fmt.Sprint("run-", i)
			w.start(id)
			w.finish(id, record.RunDone)
			w.store.Intercept(func(method string, do func() error) error {
				if method == "SaveDelivery" {
					return fmt.Errorf("%s: %w", method, store.ErrUnavailable)
				}
				return do()
			})
			settle(time.Minute)
			w.store.Intercept(nil)
		}
		settle(time.Minute)
		if arrived := w.events("hook"); len(arrived) != 10 {
			t.Errorf("%d runs arrived", len(arrived))
		}
		if left, _, err := w.store.Deliveries(t.Context(), "", store.Page{}); err != nil || len(left) > 0 {
			t.Errorf("%v: left are %+v", err, left)
		}
		w.kill()
	})
}

func TestRunsBeyondTheLimitOfAQueueWaitInTheStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, notify.Hook{Name: "hook"})
		w.at("hook").answers(away)
		w.lead()
		w.notifier.Limit(10)
		for i := range 95 {
			id := fmt.Sprintf("run-%02d", i)
			w.start(id)
			w.finish(id, record.RunDone)
		}
		settle(time.Minute)
		w.at("hook").answers(nil)
		settle(maxWait)
		if arrived := w.events("hook"); len(arrived) != 95 {
			t.Errorf("%d runs arrived", len(arrived))
		}
		w.kill()
	})
}

func TestARunThatHasExpiredIsNoLongerTold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, notify.Hook{Name: "hook"})
		w.at("hook").answers(away)
		w.lead()
		w.start("r")
		w.finish("r", record.RunDone)
		settle(time.Minute)
		w.store.Delete("r")
		settle(maxWait)
		w.at("hook").answers(nil)
		settle(maxWait)
		if tried := w.events("hook"); len(tried) > 0 {
			t.Errorf("arrived is %v", tried)
		}
		if stats := w.notifier.Stats()["hook"]; stats != (notify.Stats{}) {
			t.Errorf("the stats are %+v", stats)
		}
		w.kill()
		if !strings.Contains(w.log.String(), "expired before all its events were delivered") {
			t.Errorf("the log is %s", w.log.String())
		}
	})
}

func TestARunDoesNotExpireBeforeItsHooksAreToldOrGivenUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, notify.Hook{Name: "hook"}, notify.Hook{Name: "other"})
		w.store.KeepFinished(time.Hour)
		w.lead()
		exists := func(id string) bool {
			_, err := w.store.Run(t.Context(), id)
			return err == nil
		}
		w.start("told")
		w.finish("told", record.RunDone)
		settle(time.Minute)
		w.at("hook").answers(away)
		for _, id := range []string{"late", "never", "retried"} {
			w.start(id)
			w.finish(id, record.RunDone)
		}
		settle(2 * time.Hour)
		if exists("told") || !exists("late") {
			t.Errorf("after 2 hours, the run that was told exists: %t, and the other one: %t", exists("told"), exists("late"))
		}
		w.takeOver()
		settle(10 * time.Hour)
		w.at("hook").answers(func(_ *http.Request, body []byte) (int, http.Header, string, error) {
			if strings.Contains(string(body), "late") {
				return 200, nil, "", nil
			}
			return 500, nil, "", nil
		})
		settle(maxWait)
		if len(w.events("hook")["late"]) != 1 || exists("late") {
			t.Errorf("after 12 hours, arrived is %v, and the run exists: %t", w.events("hook"), exists("late"))
		}
		settle(24 * time.Hour)
		if d := w.delivery("never", "hook"); d == nil || d.Undelivered == nil {
			t.Errorf("after 36 hours the delivery is %+v", d)
		}
		w.at("hook").answers(nil)
		w.must(w.notifier.Retry(t.Context(), "retried", "hook", nil))
		settle(time.Minute)
		if len(w.events("hook")["retried"]) != 1 || exists("retried") || !exists("never") {
			t.Errorf("arrived is %v", w.events("hook"))
		}
		settle(24 * time.Hour)
		if exists("never") {
			t.Error("a run of which the hook was given up days ago is kept")
		}
		w.kill()
	})
}

func TestWhatAHookThatWasRemovedIsNotToldIsExplained(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, notify.Hook{Name: "old"}, notify.Hook{Name: "kept"})
		w.at("old").answers(away)
		w.lead()
		w.start("r")
		w.finish("r", record.RunDone)
		settle(time.Minute)
		w.kill()
		both := w.hooks
		w.hooks = w.with(notify.Hook{Name: "kept"})
		w.lead()
		settle(time.Second)
		if d := w.delivery("r", "old"); d == nil || !strings.Contains(d.Reason, "the leader has no hook of this name") {
			t.Errorf("the delivery is %+v", d)
		}
		w.kill()
		w.hooks = both
		w.at("old").answers(nil)
		w.lead()
		settle(time.Second)
		if len(w.events("old")["r"]) != 1 {
			t.Errorf("after the hook is back, left is %+v", w.delivery("r", "old"))
		}
		w.kill()
	})
}

// expiring simulates a run in the middle of expiry: only its first events have been deleted.
type expiring struct{ store.Store }

func (e expiring) Events(ctx context.Context, run string, after int64, limit int) ([]record.Event, error) {
	return e.Store.Events(ctx, run, max(after, 2), limit)
}

func TestEventsThatExpireAreNotTakenForDelivered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, notify.Hook{Name: "hook"})
		w.at("hook").answers(away)
		w.lead()
		w.start("r")
		w.waits("r", record.WaitApproval)
		w.finish("r", record.RunDone)
		w.kill()
		w.at("hook").answers(nil)
		w.reads = func(s store.Store) store.Store { return expiring{s} }
		w.lead()
		settle(time.Minute)
		w.kill()
		if d := w.delivery("r", "hook"); d == nil || !strings.Contains(w.logs(), "expired before all its events were delivered") {
			t.Errorf("the delivery is %+v, and the log %s", d, w.logs())
		}
	})
}

func TestAHookIsToldOfItsClustersAndEventsOnly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, notify.Hook{Name: "other", Clusters: []string{"pay*"}}, notify.Hook{Name: "ends", On: []record.EventType{record.EventRunFinished}})
		w.lead()
		w.start("r")
		w.waits("r", record.WaitApproval)
		w.finish("r", record.RunDone)
		synctest.Wait()
		if got := w.events("other"); len(got) > 0 {
			t.Errorf("the hook of another cluster was told %v", got)
		}
		if diff := cmp.Diff(map[string][]string{"r": {"3 run.finished"}}, w.events("ends")); diff != "" {
			t.Error(diff)
		}
		w.kill()
	})
}

func TestAReceiverThatIsGoneGetsNothingMore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, notify.Hook{Name: "hook"})
		w.at("hook").answers(answering(410, nil, ""))
		// The store's reply is late, so that the queue can find a retried delivery before Retry returns.
		w.reads = func(s store.Store) store.Store {
			return &store.Interceptor{Store: s, Call: func(ctx context.Context, method string, do func() error) error {
				if method == "SaveDelivery" && ctx == t.Context() {
					defer time.Sleep(2 * time.Hour)
				}
				return do()
			}}
		}
		w.lead()
		for i := range 5 {
			id := fmt.Sprint("run-", i)
			w.start(id)
			w.finish(id, record.RunDone)
			settle(time.Hour)
		}
		w.takeOver()
		settle(time.Hour)
		if n := w.at("hook").tried(); n != 1 {
			t.Errorf("it was called %d times", n)
		}
		if d := w.delivery("run-4", "hook"); d == nil || d.Undelivered == nil || !strings.Contains(d.Undelivered.Reason, "410 Gone") {
			t.Errorf("the delivery is %+v", d)
		}
		if n := strings.Count(w.logs(), "the hook is stopped"); n != 1 {
			t.Errorf("the log says so %d times: %s", n, w.logs())
		}

		// Sending resumes after an operator's retry, or when the hook gets a new URL.
		w.at("hook").answers(nil)
		w.must(w.notifier.Retry(t.Context(), "run-0", "hook", nil))
		settle(time.Minute)
		w.at("hook").answers(answering(410, nil, ""))
		w.start("last")
		w.finish("last", record.RunDone)
		settle(time.Minute)
		w.file("hook.url", "https://other/")
		w.start("other")
		w.finish("other", record.RunDone)
		settle(time.Minute)
		w.kill()
		if got := w.events("hook"); len(got) != 1 || len(got["run-0"]) != 1 {
			t.Errorf("after a retry arrived %v", got)
		}
		if got := w.events("other"); len(got) != 1 || len(got["other"]) != 1 {
			t.Errorf("at another URL arrived %v", got)
		}
	})
}

func TestAnEventThatSlackRefusesHoldsUpNoLaterOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, notify.Hook{Name: "chat", Format: notify.FormatSlack})
		w.at("chat").answers(func(_ *http.Request, body []byte) (int, http.Header, string, error) {
			if strings.Contains(string(body), "waits for a person") {
				return 400, nil, "invalid_blocks", nil
			}
			return 200, nil, "ok", nil
		})
		w.lead()
		w.start("r")
		w.waits("r", record.WaitApproval)
		w.finish("r", record.RunDone)
		settle(time.Minute)
		if n := len(w.at("chat").requests()); n != 1 {
			t.Errorf("%d later events arrived", n)
		}
		if d := w.delivery("r", "chat"); d == nil || d.Pending() || d.Undelivered == nil || d.Undelivered.To != 2 || !strings.Contains(d.Undelivered.Reason, "invalid_blocks") {
			t.Errorf("left is %+v", d)
		}
		w.kill()
	})
}
