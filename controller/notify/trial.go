package notify

import (
	"context"
	"crypto/rand"
	"fmt"
	"time"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

const (
	// testTimeout limits each message of a test, so that all of them fit into one request of the API.
	testTimeout = 8 * time.Second
	testTitle   = "TEST: hook %s works"
	testDetails = "%s has asked Replicante Playbooks for this test message. Nothing is wrong, and nobody needs to act."
)

// Test sends a marked message to a hook, and returns the receiver's answer. It returns store.ErrNotFound if the leader lacks the hook. If
// the receiver takes the message, all that it has refused is sent again.
func (n *Notifier) Test(ctx context.Context, name, actor string) (record.HookTest, error) {
	q := n.queue(name)
	if q == nil {
		return record.HookTest{}, fmt.Errorf("hook %s: %w", name, store.ErrNotFound)
	}
	h := q.hook
	h.setGone("")
	about := notice{fmt.Sprintf(testTitle, name), record.CleanText(fmt.Sprintf(testDetails, actor), maxDetails), n.config.URL + "/", "replictl doctor", "Open the page"}
	key := incidentKey("replicante/test/", name, name)
	answer, failed := h.probe(ctx, func(to *receiver) (message, error) {
		return h.testMessage(to, about, key, n.term.Installation, n.clock.Now())
	})
	result := record.HookTest{Hook: name, Format: string(h.Format), Delivered: failed == nil, Answer: answer}
	if h.Format == FormatPagerDuty && (failed == nil || failed.unsure) {
		if answer, failed := h.resolveTest(context.WithoutCancel(ctx), key); failed != nil {
			result.Delivered, result.Answer, result.OpenIncident = false, answer, key
		}
	}
	if result.Delivered {
		q.resend()
	}
	return result, nil
}

func (h *hook) testMessage(to *receiver, about notice, key, installation string, now time.Time) (message, error) {
	switch h.Format {
	case FormatSlack:
		return about.forSlack(to)
	case FormatPagerDuty:
		return about.forPagerDuty(to, key, pagerDutyPayload{Source: "Replicante Playbooks", Severity: "info", Timestamp: now, Class: string(record.EventHookTest)})
	case FormatAlertmanager: // the silence matches no alert. It outlasts a difference between the clocks, or it would be refused
		return postSilence(to, &silence{Matchers: []silenceMatcher{{Name: "test_of_hook", Value: h.Name, IsEqual: true}},
			StartsAt: h.receiverNow(), EndsAt: h.receiverNow().Add(time.Minute), CreatedBy: silencer, Comment: about.title + ". " + about.details})
	default:
		return signedEvent(to, installation, "test-"+rand.Text(), "hooks/"+h.Name,
			cloudData{Event: record.Event{Type: record.EventHookTest, TS: now, Data: record.Document{"message": about.title + ". " + about.details}}})
	}
}

// resolveTest resolves the incident of a test. It tries twice.
func (h *hook) resolveTest(ctx context.Context, key string) (string, *sendError) {
	resolve := func(to *receiver) (message, error) { return resolveIncident(to, key) }
	if answer, failed := h.probe(ctx, resolve); failed == nil {
		return answer, nil
	}
	time.Sleep(firstBackoff)
	return h.probe(ctx, resolve)
}

// probe sends a message, and describes the answer.
func (h *hook) probe(ctx context.Context, build func(*receiver) (message, error)) (string, *sendError) {
	ctx, cancel := context.WithTimeout(ctx, testTimeout)
	defer cancel()
	response, to, failed := h.call(ctx, build)
	if failed != nil {
		return failed.text, failed
	}
	defer func() { _ = response.Body.Close() }()
	return describeAnswer(response, to), nil
}
