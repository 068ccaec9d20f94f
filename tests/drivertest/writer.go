package drivertest

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Writer writes numbers to a cluster, and records the time of each acknowledged write.
type Writer struct {
	send    func(context.Context, int) error
	timeout time.Duration
	stop    context.CancelFunc
	work    sync.WaitGroup

	mu    sync.Mutex // no other lock is acquired while mu is held
	acked []ack      // oldest first
	errs  []error    // of the writes that have failed
}

type ack struct {
	n  int
	at time.Time
}

// written counts the writes of all writers, so that no number is written twice.
var written atomic.Int64

// StartWriter starts two clients, each of which pauses between its writes. A write times out after 2 s.
func StartWriter(cluster Cluster, pause time.Duration) *Writer {
	return startWriter(cluster.Write, pause, 2*time.Second)
}

// StartClient is StartWriter for an application that waits a minute for a write, so that only its library reports errors.
func StartClient(write func(context.Context, int) error) *Writer {
	return startWriter(write, 10*time.Millisecond, time.Minute)
}

func startWriter(send func(context.Context, int) error, pause, timeout time.Duration) *Writer {
	ctx, stop := context.WithCancel(context.Background())
	w := &Writer{send: send, timeout: timeout, stop: stop}
	for range 2 {
		w.work.Go(func() {
			for ctx.Err() == nil {
				if w.write() != nil {
					time.Sleep(20 * time.Millisecond)
				}
				time.Sleep(pause)
			}
		})
	}
	return w
}

func (w *Writer) write() error {
	ctx, cancel := context.WithTimeout(context.Background(), w.timeout)
	defer cancel()
	n := int(written.Add(1))
	err := w.send(ctx, n)
	w.mu.Lock()
	defer w.mu.Unlock()
	if err != nil {
		w.errs = append(w.errs, err)
	} else {
		w.acked = append(w.acked, ack{n, time.Now()})
	}
	return err
}

// Errors returns the error of each write that has failed so far.
func (w *Writer) Errors() []error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.errs)
}

// without returns a stopped writer that lacks some of the writes.
func (w *Writer) without(lost []int) *Writer {
	rest := w.SoFar()
	rest.acked = slices.DeleteFunc(rest.acked, func(a ack) bool { return slices.Contains(lost, a.n) })
	return rest
}

// Stop stops the writer. It is safe to call more than once.
func (w *Writer) Stop() {
	w.stop()
	w.work.Wait()
}

// Count returns how many writes were acknowledged.
func (w *Writer) Count() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.acked)
}

// Lost returns the acknowledged numbers that are missing from the stored numbers. It ignores a write if excused() returns true for
// the write's acknowledgement time. Call Stop first.
func (w *Writer) Lost(stored map[int]bool, excused func(time.Time) bool) (lost []int) {
	for _, a := range w.acked {
		if !stored[a.n] && !excused(a.at) {
			lost = append(lost, a.n)
		}
	}
	slices.Sort(lost)
	return lost
}

// LongestPause returns the longest time between two acknowledged writes. The writer must have stopped.
func (w *Writer) LongestPause() (longest time.Duration) {
	for i := 1; i < len(w.acked); i++ {
		longest = max(longest, w.acked[i].at.Sub(w.acked[i-1].at))
	}
	return longest
}

// SoFar returns a stopped writer with the writes that have been acknowledged until now.
func (w *Writer) SoFar() *Writer {
	w.mu.Lock()
	defer w.mu.Unlock()
	return &Writer{stop: func() {}, acked: slices.Clone(w.acked)}
}
