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
	cluster Cluster
	stop    context.CancelFunc
	work    sync.WaitGroup

	mu    sync.Mutex // no other lock is acquired while mu is held
	acked []ack      // oldest first
}

type ack struct {
	n  int
	at time.Time
}

// written counts the writes of all writers, so that no number is written twice.
var written atomic.Int64

// StartWriter starts two clients, each of which pauses between its writes. A write times out after 2 s.
func StartWriter(cluster Cluster, pause time.Duration) *Writer {
	ctx, stop := context.WithCancel(context.Background())
	w := &Writer{cluster: cluster, stop: stop}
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
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	n := int(written.Add(1))
	if err := w.cluster.Write(ctx, n); err != nil {
		return err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.acked = append(w.acked, ack{n, time.Now()})
	return nil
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
