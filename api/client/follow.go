package client

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/record"
)

// silenceTimeout is how long a stream may go without data or heartbeats before it counts as interrupted. That is more than three
// intervals between heartbeats.
const silenceTimeout = 17 * time.Second

var (
	// errFinished ends the stream of a run that has finished.
	errFinished = errors.New("the run has finished")
	// errInterrupted means that an open stream broke off.
	errInterrupted = errors.New("the stream was interrupted")
	errSilent      = errors.New("the replicore process stopped sending data")
)

// deliverError wraps an error from the caller's deliver function.
type deliverError struct{ error }

// errBusy means that every server has reached its limit of streams.
var errBusy = errors.New("no server opens a stream")

// Follow calls deliver() for each of a run's events with seq > after, in order and exactly once. It returns nil when the run has
// finished, or an error if deliver() fails or ctx ends. It resumes an interrupted stream at any server. While all servers are too
// busy to open a stream, it polls instead.
func (c *Client) Follow(ctx context.Context, runID string, after int64, deliver func(record.Event) error) error {
	backoff := newBackoff()
	for {
		busy := 0
		err := c.repeat(ctx, 4*c.Patience, 4*c.Patience, func(server string) error {
			err := c.stream(ctx, server, runID, &after, deliver)
			if isBusy(err) {
				busy++
				if busy >= len(c.Servers) {
					return errBusy
				}
			}
			return err
		})
		if errors.Is(err, errBusy) {
			if err = c.poll(ctx, runID, &after, deliver); errors.Is(err, ErrNoServer) {
				err = nil // try to stream again; that attempt reports the error if the servers stay unreachable
			}
		}
		var failed deliverError
		switch {
		case errors.Is(err, errFinished):
			return nil
		case errors.As(err, &failed):
			return failed.error
		case errors.Is(err, errInterrupted):
			c.interrupted(err)
		case err != nil:
			return err
		}
		// A server has responded, so the retry timeout starts over. Back off in case the stream keeps breaking.
		if !backoff.Wait(ctx) {
			return ctx.Err()
		}
	}
}

func isBusy(err error) bool {
	var answer *Error
	return errors.As(err, &answer) && answer.Code == "busy"
}

// poll delivers the stored events with seq > after. It returns errFinished after the last event of a finished run.
func (c *Client) poll(ctx context.Context, runID string, after *int64, deliver func(record.Event) error) error {
	run, err := c.Run(ctx, runID)
	if err != nil {
		return err
	}
	events, err := c.Events(ctx, runID, *after)
	if err != nil {
		return err
	}
	for _, event := range events {
		if err := deliver(event); err != nil {
			return deliverError{err}
		}
		*after = event.Seq
	}
	if run.State.Final() && *after >= run.Seq {
		return errFinished
	}
	return nil
}

func (c *Client) interrupted(reason error) {
	if c.Interrupted != nil {
		c.Interrupted(reason)
	}
}

func (c *Client) waiting(message string) {
	if c.Waiting != nil {
		c.Waiting(message)
	}
}

// stream reads the event stream from one server. It returns errFinished at the end of the run, or errInterrupted if the stream
// breaks off earlier.
func (c *Client) stream(ctx context.Context, server, runID string, after *int64, deliver func(record.Event) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	silent := time.AfterFunc(attemptTimeout, func() { cancel(errSilent) })
	defer silent.Stop()
	answer, err := c.open(ctx, server, request{method: http.MethodGet, path: join("runs", runID, "events")}, http.Header{
		"Accept": {"text/event-stream"}, "Last-Event-Id": {strconv.FormatInt(*after, 10)}})
	if err != nil {
		return c.failedStream(err)
	}
	defer func() { _ = answer.Body.Close() }()
	if answer.StatusCode != http.StatusOK {
		body, _ := transport.ReadAll(answer.Body, maxAnswer)
		err := errorOf(answer, body)
		c.interrupted(err)
		return err
	}
	if media, _, _ := mime.ParseMediaType(answer.Header.Get("Content-Type")); media != "text/event-stream" {
		return fmt.Errorf("the answer of %s is of type %q, not the event stream of a control plane", server, answer.Header.Get("Content-Type"))
	}
	c.interrupted(nil)
	c.waiting("") // assume that the store is available until this server reports otherwise
	lines := bufio.NewReader(answer.Body)
	var kind string
	var data strings.Builder
	for {
		silent.Reset(silenceTimeout)
		line, err := lines.ReadString('\n')
		silent.Stop() // the time in deliver() is not the server's silence
		if err != nil {
			if ctx.Err() != nil && !errors.Is(err, io.EOF) {
				err = context.Cause(ctx)
			}
			return fmt.Errorf("%s: %w: %w", record.WithoutLogins(server), errInterrupted, err)
		}
		name, value, _ := strings.Cut(strings.TrimRight(line, "\r\n"), ":")
		value = strings.TrimPrefix(value, " ")
		switch name {
		case "event":
			kind = value
		case "data":
			data.WriteString(value)
		}
		if strings.TrimRight(line, "\r\n") != "" {
			continue
		}
		text := data.String()
		data.Reset()
		if kind == "end" {
			return errFinished
		}
		if kind == "waiting" {
			var message struct{ Waiting *record.Wait }
			if json.Unmarshal([]byte(text), &message) == nil {
				if message.Waiting == nil {
					message.Waiting = &record.Wait{}
				}
				c.waiting(message.Waiting.Message)
			}
		}
		if text == "" || kind != "" {
			kind = ""
			continue
		}
		var event record.Event
		if err := json.Unmarshal([]byte(text), &event); err != nil {
			return fmt.Errorf("decode an event of run %s: %w", runID, err)
		}
		if event.Seq <= *after {
			continue
		}
		if err := deliver(event); err != nil {
			return deliverError{err}
		}
		*after = event.Seq
	}
}

// failedStream returns the error for a stream that could not be opened. It is retryable, unless the server is too old.
func (c *Client) failedStream(err error) error {
	if errors.As(err, new(*Error)) {
		return err
	}
	c.interrupted(err)
	return retryableError{err}
}
