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
	// maxAnswer bounds what is read of an answer, and maxQuote what is told of one that refuses.
	maxAnswer = 64 << 10
	maxQuote  = 200
	maxReason = 500
	// restTimeout is how long the rest of an answer may take that nobody needs.
	restTimeout = time.Second
)

// message is a request to a receiver.
type message struct {
	method string
	url    *url.URL
	header http.Header
	body   []byte
}

// sendError is why a receiver has not taken a message. After any error but a refusal it may have: it is sent again under the same id.
type sendError struct {
	text     string
	answered bool          // it is there, whatever it says
	status   int           // of its answer; 0: there is none
	wait     time.Duration // that it asks for
}

func (e *sendError) Error() string { return e.text }

// try sends what build makes for the receiver, as its files say who that is now. The status says that the message is taken: what follows is
// read for a moment, so that the connection can be used again.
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

// exchange is try if the answer matters.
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

// call returns the answer of a receiver that has taken the message.
func (h *hook) call(ctx context.Context, build func(to *receiver) (message, error)) (*http.Response, *receiver, *sendError) {
	to, err := h.receiver()
	if err != nil {
		return nil, nil, &sendError{text: err.Error(), answered: true}
	}
	if h.isGone(to) {
		return nil, to, &sendError{text: "nothing is sent: " + goneText, answered: true, status: http.StatusGone}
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
		return nil, to, &sendError{text: to.redact(cause(err))}
	}
	h.noteClock(response.Header)
	if response.StatusCode/100 == 2 {
		return response, to, nil
	}
	defer func() { _ = response.Body.Close() }()
	if response.StatusCode == http.StatusGone {
		h.setGone(to.url.String())
		h.log.Error("the hook is stopped: " + goneText)
	}
	return nil, to, refusalOf(response, to)
}

// goneText is what a receiver means by 410 (see Standard Webhooks), and what ends that.
const goneText = "the receiver has answered 410 Gone, which means that it wants no more messages; " +
	"put another URL into url_file, or run: replictl notify retry"

func (h *hook) isGone(to *receiver) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.gone == to.url.String()
}

// setGone notes the URL to which nothing more is sent; "": none.
func (h *hook) setGone(url string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.gone = url
}

// refusalOf is what a receiver that has not taken the message says.
func refusalOf(response *http.Response, to *receiver) *sendError {
	answer, _ := transport.ReadAll(response.Body, maxAnswer) // the status is enough
	refusal := &sendError{text: fmt.Sprintf("it answers %d %s", response.StatusCode, http.StatusText(response.StatusCode)), answered: true,
		status: response.StatusCode}
	switch response.StatusCode {
	case http.StatusTooManyRequests, http.StatusServiceUnavailable:
		refusal.wait = retryAfter(response.Header.Get("Retry-After"), time.Now())
		refusal.answered = response.StatusCode == http.StatusTooManyRequests
	case http.StatusBadGateway, http.StatusGatewayTimeout:
		refusal.answered = false
	}
	if response.StatusCode/100 == 3 {
		refusal.text += "; redirects are not followed: put the final URL into url_file"
	} else if quote := record.CleanText(to.redact(string(answer)), maxQuote); strings.TrimSpace(quote) != "" {
		refusal.text += ": " + quote
	}
	return refusal
}

// cause is why there is no answer, without the URL.
func cause(err error) string {
	var call *url.Error
	if errors.As(err, &call) {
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

// retryAfter is how long a header of this name asks to wait: seconds, or a time.
func retryAfter(text string, now time.Time) time.Duration {
	if seconds, err := strconv.Atoi(text); err == nil && seconds > 0 {
		return time.Duration(min(seconds, int(maxHold/time.Second))) * time.Second
	}
	if at, err := http.ParseTime(text); err == nil {
		return min(max(at.Sub(now), 0), maxHold)
	}
	return 0
}
