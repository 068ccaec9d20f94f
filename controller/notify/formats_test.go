package notify_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
	"unicode/utf16"

	"github.com/google/go-cmp/cmp"
	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"github.com/replicante-io/playbooks/controller/notify"
	"github.com/replicante-io/playbooks/record"
)

// story plays a run that waits for its health check, then for an approval, and then fails. A retry of the run succeeds.
func story(w *world) {
	w.lead()
	w.start("r")
	w.waits("r", record.WaitGate)
	synctest.Wait()
	w.waits("r", record.WaitApproval)
	synctest.Wait()
	w.takeOver()
	w.waits("r", record.WaitGuard)
	synctest.Wait()
	w.waits("r", "")
	synctest.Wait()
	w.finish("r", record.RunFailed)
	synctest.Wait()
	w.finish("r", record.RunDone)
	synctest.Wait()
	w.kill()
}

// bodies returns the decoded JSON of the requests that a receiver accepted.
func (w *world) bodies(hook string) []map[string]any {
	w.t.Helper()
	var found []map[string]any
	for _, r := range w.at(hook).requests() {
		var body map[string]any
		w.must(json.Unmarshal(r.body, &body))
		found = append(found, body)
	}
	return found
}

func TestPeopleInSlackHearOfWhatNeedsThemAndOfTheEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, notify.Hook{Name: "chat", Format: notify.FormatSlack})
		story(w)
		var got []string
		for _, body := range w.bodies("chat") {
			blocks, _ := body["blocks"].([]any)
			section, _ := blocks[0].(map[string]any)
			text, _ := section["text"].(map[string]any)
			got = append(got, text["text"].(string))
			if context := fmt.Sprint(blocks[1]); !strings.Contains(context, "<https://core-1/runs/r|Show the run> or `replictl run get r`") || !strings.Contains(text["text"].(string), body["text"].(string)) ||
				text["verbatim"] != true {
				t.Errorf("the message is %v", body)
			}
		}
		want := []string{
			"*run of restart in cluster orders waits for a person*\nit waits for approval",
			"*run of restart in cluster orders no longer waits for a person*",
			"*run of restart in cluster orders ended FAILED*\n1 node &lt;failed&gt; &amp; ∗so∗ on\nnodes: 2 DONE, 1 FAILED",
			"*run of restart in cluster orders ended DONE*\n1 node &lt;failed&gt; &amp; ∗so∗ on\nnodes: 2 DONE, 1 FAILED",
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("the messages (-want +got):\n%s", diff)
		}
	})
}

func TestARunHasOneIncidentInPagerDuty(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, notify.Hook{Name: "pager", Format: notify.FormatPagerDuty})
		story(w)
		var got []string
		for _, body := range w.bodies("pager") {
			line, _ := body["event_action"].(string)
			if payload, ok := body["payload"].(map[string]any); ok {
				line += " " + payload["severity"].(string) + " " + payload["summary"].(string)
				if body["client_url"] != "https://core-1/runs/r" {
					t.Errorf("the event links to %v", body["client_url"])
				}
			}
			got = append(got, line)
			if body["routing_key"] != "R0UT1NGKEY" || body["dedup_key"] != "replicante/r" {
				t.Errorf("the event is %v", body)
			}
		}
		want := []string{"trigger warning run of restart in cluster orders waits for a person", "resolve",
			"trigger error run of restart in cluster orders ended FAILED", "resolve"}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("the events (-want +got):\n%s", diff)
		}
	})
}

func TestBothSecretsSignWhileOneReplacesTheOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, notify.Hook{Name: "hook"})
		w.lead()
		for i, secrets := range [][]string{{oldSecret}, {secret, oldSecret}, {secret}, {"whsec_short"}} {
			w.file("hook.secret", strings.Join(secrets, "\n"))
			id := string(rune('a' + i))
			w.start(id)
			w.finish(id, record.RunDone)
			synctest.Wait()
			taken := w.at("hook").requests()[i]
			for _, known := range []string{secret, oldSecret} {
				verifier, err := standardwebhooks.NewWebhook(known)
				w.must(err)
				signs := i == 1 || (known == secret) == (i >= 2) // if the file is invalid, its previous contents are used
				if err := verifier.VerifyIgnoringTimestamp(taken.body, taken.Header); (err == nil) != signs {
					t.Errorf("message %d, secret %s: %v", i, known, err)
				}
			}
		}
		w.kill()
		if log := w.log.String(); !strings.Contains(log, "line 1 is not a valid secret") || strings.Contains(log, "whsec_short") {
			t.Errorf("the log is %s", log)
		}
	})
}

// alertmanager is a fake Alertmanager that stores silences.
type alertmanager struct {
	ahead time.Duration // how far the fake's clock is ahead of the leader's

	mu       sync.Mutex
	silences []map[string]any
	made     int
	lose     int // how many of the next responses to drop
}

func (a *alertmanager) now() time.Time { return time.Now().Add(a.ahead) }

func (a *alertmanager) answer(r *http.Request, body []byte) (int, http.Header, string, error) {
	header := http.Header{"Date": {a.now().UTC().Format(http.TimeFormat)}}
	if r.URL.Path != "/services/T0/path-that-is-secret/api/v2/silences" {
		return 404, header, "", nil
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if r.Method == http.MethodGet {
		list, err := json.Marshal(append([]map[string]any{{"createdBy": "somebody", "comment": "run r", "endsAt": "2100-01-01T00:00:00Z"}}, a.silences...))
		return 200, header, string(list), err
	}
	status, text := a.set(body)
	if a.lose > 0 {
		a.lose--
		return 0, nil, "", errors.New("connection reset by peer")
	}
	return status, header, text, nil
}

// set creates or updates a silence. An update replaces the silence with a new one, unless only its end time changes.
func (a *alertmanager) set(body []byte) (int, string) {
	var silence map[string]any
	if err := json.Unmarshal(body, &silence); err != nil {
		return 400, err.Error()
	}
	if !timeOf(silence, "endsAt").After(a.now()) {
		return 400, "end time can't be in the past"
	}
	if silence["id"] != nil {
		at := slices.IndexFunc(a.silences, func(known map[string]any) bool { return known["id"] == silence["id"] })
		if at < 0 {
			return 404, "silence not found"
		}
		if known := a.silences[at]; known["startsAt"] == silence["startsAt"] && timeOf(known, "endsAt").After(a.now()) {
			a.silences[at] = silence
			return 200, fmt.Sprintf(`{"silenceID": %q}`, silence["id"])
		}
		a.silences[at]["endsAt"] = a.now().UTC().Format(time.RFC3339Nano)
	}
	if timeOf(silence, "startsAt").Before(a.now()) {
		silence["startsAt"] = a.now().UTC().Format(time.RFC3339Nano)
	}
	a.made++
	silence["id"] = fmt.Sprint("silence-", a.made)
	a.silences = append(a.silences, silence)
	return 200, fmt.Sprintf(`{"silenceID": %q}`, silence["id"])
}

func timeOf(silence map[string]any, field string) time.Time {
	text, _ := silence[field].(string)
	at, err := time.Parse(time.RFC3339, text)
	if err != nil {
		panic(err)
	}
	return at
}

// active returns the value of the first matcher of each active silence.
func (a *alertmanager) active() []string {
	a.mu.Lock()
	defer a.mu.Unlock()
	var found []string
	for _, silence := range a.silences {
		if now := a.now(); now.Before(timeOf(silence, "endsAt")) && !now.Before(timeOf(silence, "startsAt")) {
			found = append(found, silence["matchers"].([]any)[0].(map[string]any)["value"].(string))
		}
	}
	return found
}

// newAlerts returns a world with an Alertmanager hook and the run r.
func newAlerts(t *testing.T) (*world, *alertmanager) {
	t.Helper()
	w := newWorld(t, notify.Hook{Name: "alerts", Format: notify.FormatAlertmanager, Matchers: map[string]string{"instance": `{node}(:\d+)?`}})
	a := &alertmanager{}
	w.at("alerts").answers(a.answer)
	w.lead()
	w.start("r")
	return w, a
}

// batch calls openBatch, and lets the notifier react.
func (w *world) batch(nodes ...string) {
	w.t.Helper()
	w.openBatch(nodes...)
	synctest.Wait()
}

// openBatch opens a batch of nodes in run r. Without nodes, it closes the batch.
func (w *world) openBatch(nodes ...string) {
	w.t.Helper()
	event := record.Event{Type: record.EventBatchStarted, Stage: "s"}
	group := record.StageGroup{State: record.GroupOpen, Size: len(nodes)}
	if len(nodes) == 0 {
		event.Type, group = record.EventBatchFinished, record.StageGroup{State: record.GroupIdle}
	}
	w.must(w.commit("r", func(c *record.Commit) {
		c.Run.Stages = []record.RunStage{{Name: "s", Groups: []record.StageGroup{group}}}
		for _, node := range []string{"db.1", "db-2", "db-3"} {
			state := record.NodeWaiting
			if slices.Contains(nodes, node) {
				state = record.NodeRunning
			}
			c.Nodes = append(c.Nodes, record.RunNode{RunID: "r", Cluster: "orders", Node: node, State: state})
		}
	}, event))
}

// check asserts which nodes are silenced now.
func (a *alertmanager) check(t *testing.T, what string, want ...string) {
	t.Helper()
	if diff := cmp.Diff(want, a.active()); diff != "" {
		t.Errorf("%s (-want +got):\n%s", what, diff)
	}
}

const firstSilence, secondSilence = `(db-2|db\.1)(:\d+)?`, `(db-3)(:\d+)?`

func TestTheNodesOfAnOpenBatchAreSilenced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, alerts := newAlerts(t)
		w.batch("db.1", "db-2")
		alerts.check(t, "a batch is open", firstSilence)
		for range 8 {
			settle(15 * time.Minute)
			alerts.check(t, "it is open for long", firstSilence)
		}
		if stats := w.notifier.Stats()["alerts"]; stats.Lag != 0 {
			t.Errorf("the stats are %+v", stats)
		}
		if n := w.at("alerts").tried(); n > 15 {
			t.Errorf("Alertmanager was called %d times in 2 hours", n)
		}
		w.batch()
		settle(3 * time.Minute)
		alerts.check(t, "no batch is open")
		w.batch("db-3")
		w.takeOver()
		settle(time.Hour)
		alerts.check(t, "after a takeover", secondSilence)
		w.kill()
		settle(21 * time.Minute)
		alerts.check(t, "nobody leads")
		w.lead()
		w.claim()
		settle(time.Second)
		alerts.check(t, "somebody leads again", secondSilence)
		w.batch()
		settle(3 * time.Minute)
		alerts.check(t, "the last batch has ended")
		if d := w.delivery("r", "alerts"); d != nil {
			t.Errorf("left is %+v", d)
		}
		w.kill()
	})
}

func TestNodesThatWaitForAPersonAreNotSilencedForLong(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, alerts := newAlerts(t)
		w.batch("db.1", "db-2")
		for _, reason := range []record.WaitReason{record.WaitPause, record.WaitUnsettled} {
			settle(time.Hour)
			w.waits("r", reason)
			settle(5 * time.Minute)
			alerts.check(t, "somebody may be about to act", firstSilence)
			settle(16 * time.Minute)
			alerts.check(t, "nobody acts")
			w.takeOver()
			settle(time.Hour)
			alerts.check(t, "another leader waits as well")
			w.waits("r", record.WaitGate)
			settle(time.Second)
			alerts.check(t, "the run continues", firstSilence)
		}
		w.batch()
		settle(3 * time.Minute)
		alerts.check(t, "no batch is open")
		w.waits("r", record.WaitApproval)
		settle(time.Minute)
		if d := w.delivery("r", "alerts"); d != nil {
			t.Errorf("left is %+v", d)
		}
		w.kill()
	})
}

// A failed node's alerts fire again even while the rest of its batch is still running.
func TestANodeThatFailedIsHeardOf(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, alerts := newAlerts(t)
		w.batch("db.1", "db-2", "db-3")
		alerts.check(t, "all are at work", `(db-2|db-3|db\.1)(:\d+)?`)
		w.must(w.commit("r", func(c *record.Commit) {
			c.Nodes = []record.RunNode{{RunID: "r", Cluster: "orders", Node: "db-3", State: record.NodeFailed}}
		}, record.Event{Type: record.EventNodeState, Node: "db-3", Data: record.Document{"state": "FAILED"}}))
		settle(3 * time.Minute)
		alerts.check(t, "one has failed", firstSilence)
		w.kill()
	})
}

// A silence is left over if the leader died before ending it, or never got the response to creating it.
func TestSilencesThatNobodyEndedAreFoundAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, alerts := newAlerts(t)
		w.batch("db.1", "db-2")
		w.kill()
		w.batch()
		settle(time.Minute)
		alerts.check(t, "nobody leads", firstSilence)
		w.lead()
		w.claim()
		settle(3 * time.Minute)
		alerts.check(t, "the next leader has ended it")

		alerts.lose = 3
		w.batch("db-3")
		settle(3 * time.Minute)
		alerts.check(t, "answers were lost", secondSilence)
		w.batch()
		settle(3 * time.Minute)
		alerts.check(t, "the batch has ended")

		w.batch("db-3")
		w.at("alerts").answers(away)
		w.batch()
		settle(4 * time.Minute)
		w.at("alerts").answers(alerts.answer)
		settle(7 * time.Minute)
		alerts.check(t, "Alertmanager was away when the batch ended")
		if d := w.delivery("r", "alerts"); d != nil {
			t.Errorf("left is %+v", d)
		}
		w.kill()
	})
}

func TestSilencesGoByTheClockOfAlertmanager(t *testing.T) {
	for _, ahead := range []time.Duration{-time.Hour, -time.Minute, time.Minute, time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			w, alerts := newAlerts(t)
			alerts.ahead = ahead
			w.batch("db-3")
			alerts.check(t, "a batch is open", secondSilence)
			settle(25 * time.Minute)
			alerts.check(t, "it is still open", secondSilence)
			w.batch()
			settle(3 * time.Minute)
			alerts.check(t, "it has ended")
			w.kill()
		})
	}
}

// A proxy may allow creating silences but not listing them.
func TestAnAlertmanagerThatListsNothingIsToldOfSilences(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, alerts := newAlerts(t)
		w.at("alerts").answers(func(r *http.Request, body []byte) (int, http.Header, string, error) {
			if r.Method == http.MethodGet {
				return 403, nil, "", nil
			}
			return alerts.answer(r, body)
		})
		w.batch("db-3")
		alerts.check(t, "a batch is open", secondSilence)
		w.batch()
		settle(3 * time.Minute)
		alerts.check(t, "it has ended")
		w.kill()
	})
}

// A Slack section is limited to 3,000 characters, and truncation must not split an entity such as &amp;.
func TestTextsForSlackAreCutAfterTheyWereEscaped(t *testing.T) {
	for _, text := range []string{"&", "a<", "ab>", "😀&", "x"} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, notify.Hook{Name: "chat", Format: notify.FormatSlack})
			w.lead()
			w.start("r")
			w.must(w.commit("r", nil, record.Event{Type: record.EventRunFinished, Data: record.Document{"state": "FAILED", "message": strings.Repeat(text, 4000)}}))
			synctest.Wait()
			w.kill()
			section := w.bodies("chat")[0]["blocks"].([]any)[0].(map[string]any)["text"].(map[string]any)["text"].(string)
			if n := len(utf16.Encode([]rune(section))); n > 3000 || n < 1900 {
				t.Errorf("%q: the section has %d characters", text, n)
			}
			if rest := strings.NewReplacer("&amp;", "", "&lt;", "", "&gt;", "").Replace(section); strings.Contains(rest, "&") {
				t.Errorf("%q: an entity was cut: %s", text, section[len(section)-20:])
			}
		})
	}
}

// Receivers of CloudEvents get a readable message too.
func TestEveryEventHasATextForPeople(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, notify.Hook{Name: "hook", On: record.EventTypes})
		w.lead()
		w.start("r")
		for _, kind := range record.EventTypes {
			w.must(w.commit("r", nil, record.Event{Type: kind, Stage: "s", Step: "t", Node: "n", Data: record.Document{
				"state": "DONE", "nodes": []any{"n", "m"}, "size": int64(2), "batch": int64(1), "attempt": int64(1), "rolled_back": int64(1), "failed": int64(0), "reason": "why"}}))
		}
		synctest.Wait()
		w.kill()
		taken := map[string]string{}
		for _, body := range w.bodies("hook") {
			event := body["data"].(map[string]any)["event"].(map[string]any)
			taken[event["type"].(string)], _ = event["data"].(map[string]any)["message"].(string)
		}
		for _, kind := range record.EventTypes {
			if text := taken[string(kind)]; !strings.Contains(text, " ") || strings.ContainsAny(text, "{}?[]") {
				t.Errorf("the text of %s is %q", kind, text)
			}
		}
		if got, want := taken["batch.finished"], "batch 1 of stage s ended DONE: why"; got != want {
			t.Errorf("%q, not %q", got, want)
		}
	})
}

func TestPeopleHearOfMaintenanceThatStaysOnAndOfHealthThatIsLostAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, notify.Hook{Name: "chat", Format: notify.FormatSlack}, notify.Hook{Name: "pager", Format: notify.FormatPagerDuty},
			notify.Hook{Name: "other", On: []record.EventType{record.EventRunApproved}})
		w.lead()
		w.start("r")
		w.must(w.commit("r", nil, record.Event{Type: record.EventBatchUnhealthy, Stage: "s", Data: record.Document{"batch": int64(1)}},
			record.Event{Type: record.EventMaintenanceExited}, record.Event{Type: record.EventMaintenanceStuck},
			record.Event{Type: record.EventMaintenanceExited, Data: record.Document{"was_stuck": true}}))
		w.waits("r", record.WaitUnsettled)
		synctest.Wait()
		w.must(w.commit("r", func(c *record.Commit) { c.Run.Maintenance = &record.Maintenance{State: record.MaintenanceLeftOn} },
			record.Event{Type: record.EventMaintenanceLeftOn}, waiting("")))
		synctest.Wait()
		w.kill()
		for _, want := range []string{"batch 1 of stage s is no longer healthy", "cannot exit maintenance", "maintenance was left on"} {
			if chat := fmt.Sprint(w.bodies("chat")); !strings.Contains(chat, want) {
				t.Errorf("Slack did not get %q: %s", want, chat)
			}
		}
		var got []any
		for _, body := range w.bodies("pager") {
			payload, _ := body["payload"].(map[string]any) // a resolve event has no payload
			got = append(got, payload["severity"])
		}
		if diff := cmp.Diff([]any{"critical", nil, "warning", "critical", "critical"}, got); diff != "" {
			t.Errorf("PagerDuty (-want +got):\n%s", diff)
		}
		if other := w.bodies("other"); len(other) > 0 {
			t.Errorf("a hook for other events got %v", other)
		}
	})
}

func TestTheEndOfARunSaysWhatWasLeftOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, notify.Hook{Name: "chat", Format: notify.FormatSlack}, notify.Hook{Name: "events", Format: notify.FormatCloudEvents})
		w.lead()
		w.start("r", func(run *record.Run) {
			run.Conclusion = &record.Conclusion{}
			run.Conclusion.Add("db-1", record.OmissionReason{Code: record.CauseDisabled})
		})
		w.finish("r", record.RunDone)
		synctest.Wait()
		w.kill()
		for _, hook := range []string{"chat", "events"} {
			if got := fmt.Sprint(w.bodies(hook)); !strings.Contains(got, "left out db-1 (disabled)") {
				t.Errorf("%s: want db-1 named; got %s", hook, got)
			}
		}
	})
}
