//go:build integration

package example

import (
	"context"
	"sync"
	"testing"
	"time"
)

// Writer writes increasing numbers until it is stopped. It does not retry a failed write, which may or may not have taken effect.
type Writer struct {
	acknowledged []int
	failed       int
	longest      time.Duration // the longest time without an acknowledged write
	stop         context.CancelFunc
	done         sync.WaitGroup
}

// StartWriter starts a writer, which calls write for each value. The test fails if it is never stopped.
func StartWriter(t *testing.T, write func(ctx context.Context, value int) error) *Writer {
	w := &Writer{}
	ctx, stop := context.WithCancel(t.Context())
	w.stop = stop
	w.done.Go(func() {
		last := time.Now()
		pace := time.NewTicker(50 * time.Millisecond) // leaves CPU time for the servers
		defer pace.Stop()
		for value := 0; ctx.Err() == nil; value++ {
			<-pace.C
			try, cancel := context.WithTimeout(ctx, 2*time.Second)
			err := write(try, value)
			cancel()
			if err != nil {
				w.failed++
				continue
			}
			w.longest = max(w.longest, time.Since(last))
			last = time.Now()
			w.acknowledged = append(w.acknowledged, value)
		}
	})
	return w
}

// Stop stops the writer and returns the values that were acknowledged.
func (w *Writer) Stop(t *testing.T) []int {
	t.Helper()
	w.stop()
	w.done.Wait()
	if len(w.acknowledged) == 0 {
		t.Fatal("no write was acknowledged")
	}
	t.Logf("%d writes were acknowledged and %d failed; the longest time without one was %s", len(w.acknowledged), w.failed, w.longest.Round(time.Millisecond))
	return w.acknowledged
}

// LongestStall is the longest time between two acknowledged writes. Call it after Stop.
func (w *Writer) LongestStall() time.Duration { return w.longest }
