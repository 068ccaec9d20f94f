package notify

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/record"
)

const (
	// maxAnswer limits how much of a response is read. maxQuote limits how much of an error response is quoted.
	maxAnswer = 64 << 10
	maxQuote  = 200
	maxReason = 500
	// restTimeout limits the time for draining a response body that is not needed.
	restTimeout = time.Second
)

// message is a request to a receiver.
type message struct {
	method string
	url    *url.URL
	header http.Header
	body   []byte
}

// sendError describes a failed delivery attempt. Unless the receiver refused the message, it may have received it anyway, so retries
// use the same id.
type sendError struct {
	text     string
	answered bool          // true if the receiver is reachable
	unsure   bool          // true if the receiver may have taken the message
	status   int           // the HTTP status, or 0 without a response
	wait     time.Duration // the delay from Retry-After
}

func (e *sendError) Error() string { return e.text }

// isRefusal reports whether the receiver objects to the message, or to the hook's URL or secret. Its answer often does not say which.
func (e *sendError) isRefusal() bool {
	return e.status >= 300 && e.status < 500 && e.status != http.StatusRequestTimeout && e.status != http.StatusTooManyRequests
}

// rejectsForGood reports whether a run's event is not tried again, so that its later events can be sent. A program may also answer 400 to
// a signature, until it gets the right secret.
func (h *hook) rejectsForGood(e *sendError) bool {
	return e.status == http.StatusRequestEntityTooLarge || e.status == http.StatusUnprocessableEntity || e.status == http.StatusBadRequest && h.Format != FormatCloudEvents
}

// try rereads the hook's files, and sends the message that build() returns. Only the response's status matters. The body is drained
// briefly, so that the connection can be reused.
func (h *hook) try(ctx context.Context, build func(to *receiver) (message, error)) *sendError {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	response, _, failed := h.call(ctx, build)
	if failed != nil {
		return failed
	}
	defer time.AfterFunc(restTimeout, cancel).Stop()
	_, _ = io.CopyN(io.Discard, response.Body, maxAnswer)
	_ = response.Body.Close()
	return nil
}

// exchange sends the message that build() returns, and returns the response body.
func (h *hook) exchange(ctx context.Context, build func(to *receiver) (message, error)) ([]byte, *sendError) {
	response, to, failed := h.call(ctx, build)
	if failed != nil {
		return nil, failed
	}
	defer func() { _ = response.Body.Close() }()
	answer, err := transport.ReadAll(response.Body, maxAnswer)
	if err != nil && !errors.Is(err, transport.ErrTooLarge) {
		return nil, &sendError{text: "its answer broke off: " + to.redact(cause(err))}
	}
	return answer, nil
}

// call sends a message, and returns the response if its status is 2xx.
func (h *hook) call(ctx context.Context, build func(to *receiver) (message, error)) (*http.Response, *receiver, *sendError) {
	response, to, failed := h.send(ctx, build)
	if failed == nil || !errors.Is(ctx.Err(), context.Canceled) {
		h.noteResult(failed)
	}
	return response, to, failed
}

func (h *hook) send(ctx context.Context, build func(to *receiver) (message, error)) (*http.Response, *receiver, *sendError) {
	to, err := h.receiver()
	if err != nil {
		return nil, nil, &sendError{text: err.Error(), answered: true}
	}
	if h.isGone(to) {
		return nil, to, &sendError{text: "nothing is sent: " + h.goneText(), answered: true, status: http.StatusGone}
	}
	m, err := build(to)
	if err != nil {
		return nil, to, &sendError{text: to.redact(err.Error()), answered: true}
	}
	request, err := http.NewRequestWithContext(ctx, m.method, m.url.String(), bytes.NewReader(m.body))
	if err != nil {
		return nil, to, &sendError{text: "the URL cannot be called", answered: true}
	}
	request.Header = m.header
	request.Header.Set("User-Agent", "Replicante-Playbooks")
	h.roots.Reload()
	response, err := h.http.Do(request)
	if err != nil {
		failed, _ := errors.AsType[*net.OpError](err)
		return nil, to, &sendError{text: to.redact(cause(err)), unsure: failed == nil || failed.Op != "dial"}
	}
	h.noteClock(response.Header)
	if response.StatusCode/100 == 2 {
		return response, to, nil
	}
	defer func() { _ = response.Body.Close() }()
	if response.StatusCode == http.StatusGone {
		h.setGone(to.url.String())
		h.log.Error("the hook is stopped: " + h.goneText())
	}
	return nil, to, refusalOf(response, to)
}

// goneText explains a 410 response (see Standard Webhooks), and how to resume sending.
func (h *hook) goneText() string {
	return "the receiver has answered 410 Gone, which means that it wants no more messages; " +
		"put another URL into url_file, or run: replictl notify retry " + h.Name
}

func (h *hook) isGone(to *receiver) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.gone == to.url.String()
}

// setGone blocks further messages to a URL. An empty URL lifts the block.
func (h *hook) setGone(url string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.gone = url
}

// refusalOf converts a non-2xx response to a sendError.
func refusalOf(response *http.Response, to *receiver) *sendError {
	refusal := &sendError{text: describeAnswer(response, to), answered: true, status: response.StatusCode}
	switch response.StatusCode {
	case http.StatusTooManyRequests, http.StatusServiceUnavailable:
		refusal.wait = retryAfter(response.Header.Get("Retry-After"), time.Now())
		refusal.answered = response.StatusCode == http.StatusTooManyRequests
	case http.StatusBadGateway, http.StatusGatewayTimeout:
		refusal.answered, refusal.unsure = false, response.StatusCode == http.StatusGatewayTimeout
	}
	return refusal
}

// describeAnswer reads a response, and returns its status and the beginning of its body.
func describeAnswer(response *http.Response, to *receiver) string {
	answer, _ := transport.ReadAll(response.Body, maxAnswer) // a read error is ignored, because the HTTP status is enough
	text := fmt.Sprintf("it answers %d %s", response.StatusCode, http.StatusText(response.StatusCode))
	if response.StatusCode/100 == 3 {
		return text + "; redirects are not followed: put the final URL into url_file"
	}
	if quote := strings.TrimSpace(record.CleanText(to.redact(string(answer)), maxQuote)); quote != "" {
		text += ": " + quote
	}
	return text
}

// cause describes why a request got no response. It omits the URL.
func cause(err error) string {
	if call, ok := errors.AsType[*url.Error](err); ok {
		err = call.Err
	}
	var refused *refusedAddress
	var name *net.DNSError
	switch {
	case errors.As(err, &refused):
		return refused.Error()
	case errors.As(err, &name):
		return "its name cannot be resolved: " + name.Err
	case errors.Is(err, os.ErrDeadlineExceeded), errors.Is(err, context.DeadlineExceeded):
		return "it has not answered in time, and may have taken the message"
	}
	return err.Error()
}

// retryAfter parses a Retry-After header, which has either a number of seconds or a date.
func retryAfter(text string, now time.Time) time.Duration {
	if seconds, err := strconv.Atoi(text); err == nil && seconds > 0 {
		return time.Duration(min(seconds, int(maxHold/time.Second))) * time.Second
	}
	if at, err := http.ParseTime(text); err == nil {
		return min(max(at.Sub(now), 0), maxHold)
	}
	return 0
}
