// Package limit restricts how much work a replica does concurrently, so that many clients or slow clients cannot exhaust its memory.
package limit

import (
	"context"
	"net/http"
	"slices"
	"sync"
	"time"
)

const (
	// ReadTimeout is the timeout of a read, and also the longest wait for a slot.
	ReadTimeout = 5 * time.Second
	// maxReads limits the number of concurrent reads. A stream takes a slot only while it reads the store.
	maxReads = 32
	// unreadTimeout is how long a client may take to read its response while another request is waiting for a slot.
	unreadTimeout = time.Second
)

// Slots is a counting semaphore.
type Slots chan struct{}

// Take waits for a slot. It returns false if ctx ends first.
func (p Slots) Take(ctx context.Context) bool {
	select {
	case p <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}

// TryTake takes a slot if one is free.
func (p Slots) TryTake() bool {
	select {
	case p <- struct{}{}:
		return true
	default:
		return false
	}
}

// Leave releases a slot.
func (p Slots) Leave() { <-p }

// Reads limits concurrent read requests. A client that does not read its response loses its slot to a waiting request.
type Reads struct {
	slots Slots

	mu      sync.Mutex
	answers []*Answer // the requests that hold a slot, oldest first
}

// NewReads returns the read limiter for a replica.
func NewReads() *Reads { return &Reads{slots: make(Slots, maxReads)} }

// Answer is a read request that holds a slot.
type Answer struct {
	since   time.Time
	control *http.ResponseController
}

// Take waits for a slot, and returns nil if ctx ends first. The ResponseController is used to abort a blocked write of the response.
// Pass nil if nothing is written while the slot is held.
func (b *Reads) Take(ctx context.Context, control *http.ResponseController) *Answer {
	for {
		attempt, cancel := context.WithTimeout(ctx, unreadTimeout)
		taken := b.slots.Take(attempt)
		cancel()
		switch {
		case taken:
			answer := &Answer{since: time.Now(), control: control}
			if control != nil {
				b.mu.Lock()
				b.answers = append(b.answers, answer)
				b.mu.Unlock()
			}
			return answer
		case ctx.Err() != nil:
			return nil
		}
		b.cutOldest()
	}
}

// cutOldest aborts the blocked write of the oldest response. A response that is still being computed is not affected, because each
// later write sets a new deadline.
func (b *Reads) cutOldest() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.answers) == 0 || time.Since(b.answers[0].since) < unreadTimeout {
		return
	}
	oldest := b.answers[0]
	_ = oldest.control.SetWriteDeadline(time.Unix(1, 0))
	// Move the response to the end of the list, so that the next waiting request aborts a different response.
	b.answers = append(b.answers[1:], oldest)
}

// Leave releases a request's slot.
func (b *Reads) Leave(answer *Answer) {
	b.mu.Lock()
	b.answers = slices.DeleteFunc(b.answers, func(a *Answer) bool { return a == answer })
	b.mu.Unlock()
	b.slots.Leave()
}

// Do waits for a slot, and calls read() with a context that ends after ReadTimeout.
func (b *Reads) Do(ctx context.Context, read func(context.Context) error) error {
	answer := b.Take(ctx, nil)
	if answer == nil {
		return ctx.Err()
	}
	defer b.Leave(answer)
	reading, cancel := context.WithTimeout(ctx, ReadTimeout)
	defer cancel()
	return read(reading)
}
