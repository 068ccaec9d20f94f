// Package limit bounds what a replica does at a time, so that neither many clients nor slow ones exhaust its memory.
package limit

import (
	"context"
	"net/http"
	"slices"
	"sync"
	"time"
)

const (
	// ReadTimeout bounds a read, and the wait for a place for it.
	ReadTimeout = 5 * time.Second
	// maxReads bounds the reads that are answered at a time. For a stream, each read of the store counts.
	maxReads = 32
	// unreadTimeout is how long a client may take to accept an answer while another one waits for its place.
	unreadTimeout = time.Second
)

// Places bounds how many things are done at a time.
type Places chan struct{}

// Take waits for a place. It returns false if ctx ends first.
func (p Places) Take(ctx context.Context) bool {
	select {
	case p <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}

// TryTake takes a place if one is free.
func (p Places) TryTake() bool {
	select {
	case p <- struct{}{}:
		return true
	default:
		return false
	}
}

// Leave frees a place.
func (p Places) Leave() { <-p }

// Reads bounds the answers to reads. A client that does not accept its answer loses its place to one that waits.
type Reads struct {
	places Places

	mu      sync.Mutex
	answers []*Answer // those with a place, oldest first
}

// NewReads returns the bound of one replica.
func NewReads() *Reads { return &Reads{places: make(Places, maxReads)} }

// Answer is a read that has a place.
type Answer struct {
	since   time.Time
	control *http.ResponseController
}

// Take waits for a place, and returns nil if ctx ends first. control belongs to the answer's writer. It is nil if nothing is written while the
// place is held.
func (b *Reads) Take(ctx context.Context, control *http.ResponseController) *Answer {
	for {
		attempt, cancel := context.WithTimeout(ctx, unreadTimeout)
		taken := b.places.Take(attempt)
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

// cutOldest aborts the write that the oldest answer is blocked in. It does not harm an answer that is still being made, because each later
// write sets a new deadline.
func (b *Reads) cutOldest() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.answers) == 0 || time.Since(b.answers[0].since) < unreadTimeout {
		return
	}
	oldest := b.answers[0]
	_ = oldest.control.SetWriteDeadline(time.Unix(1, 0))
	b.answers = append(b.answers[1:], oldest) // so that the next waiter cuts another answer
}

// Leave frees the place of an answer.
func (b *Reads) Leave(answer *Answer) {
	b.mu.Lock()
	b.answers = slices.DeleteFunc(b.answers, func(a *Answer) bool { return a == answer })
	b.mu.Unlock()
	b.places.Leave()
}

// Do waits for a place, and calls read with a context that ends after ReadTimeout.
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
