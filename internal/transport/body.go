package transport

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"time"

	"golang.org/x/sync/semaphore"
)

// ErrBusy means that a request timed out while it waited for memory to read its body.
var ErrBusy = fmt.Errorf("too many large requests are being received: %w", os.ErrDeadlineExceeded)

const (
	// freeBody is how many bytes of a body are read without reserving memory. Requests that control runs or actions are smaller.
	freeBody = 16 << 10
	// largeBodies is how many maximum-size bodies can be read concurrently.
	largeBodies = 16
	// unreadTimeout limits the time spent draining a body that the handler did not finish. net/http drains it before responding.
	unreadTimeout = time.Second
)

// body wraps a request body to limit memory use, because handlers keep what they read. Before it reads more than freeBody, it
// reserves the body's size from a budget that all requests share.
type body struct {
	io.ReadCloser
	ctx     context.Context // the request's context
	control *http.ResponseController
	timeout time.Duration
	room    *semaphore.Weighted
	size    int64 // upper bound on the body's size

	read  int64
	held  int64 // bytes reserved from the shared memory budget
	ended bool
}

func newBody(r *http.Request, control *http.ResponseController, config *ServerConfig, room *semaphore.Weighted) *body {
	b := &body{ReadCloser: r.Body, ctx: r.Context(), control: control, timeout: config.BodyTimeout, room: room, size: config.MaxBody}
	if r.ContentLength >= 0 {
		b.size = min(b.size, r.ContentLength)
	}
	b.extend()
	return b
}

// extend resets the read deadline. It ignores the error, because httptest recorders do not support deadlines.
func (b *body) extend() { _ = b.control.SetReadDeadline(time.Now().Add(b.timeout)) }

// Read reads the body. At EOF it clears the read deadline, which would otherwise cut off a long response.
func (b *body) Read(p []byte) (int, error) {
	if b.held == 0 && b.size > freeBody {
		if b.read >= freeBody {
			if err := b.wait(); err != nil {
				return 0, err
			}
		} else {
			p = p[:min(int64(len(p)), freeBody-b.read)]
		}
	}
	n, err := b.ReadCloser.Read(p)
	b.read += int64(n)
	if errors.Is(err, io.EOF) {
		b.ended = true
		_ = b.control.SetReadDeadline(time.Time{})
	}
	return n, err
}

// wait reserves memory for the whole body. It waits at most for the body timeout.
func (b *body) wait() error {
	ctx, cancel := context.WithTimeout(b.ctx, b.timeout)
	defer cancel()
	if b.room.Acquire(ctx, b.size) != nil {
		return ErrBusy
	}
	b.held = b.size
	b.extend()
	return nil
}

// release returns the reserved memory to the budget. Call it after the handler has returned.
func (b *body) release() {
	b.room.Release(b.held)
	if !b.ended {
		_ = b.control.SetReadDeadline(time.Now().Add(unreadTimeout))
	}
}
