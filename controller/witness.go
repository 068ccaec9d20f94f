package controller

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/replicante-io/playbooks/internal/retry"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// A restored store cannot know what it has forgotten. So the leader notes its latest commit somewhere else, and the next one looks for it.

const (
	// witnessEvery is how often the note is written at most, and witnessTimeout bounds one write.
	witnessEvery   = 2 * time.Second
	witnessTimeout = time.Second
	// lastWriteTimeout bounds the write at the end of a term, which may have ended because etcd does not answer.
	lastWriteTimeout = 250 * time.Millisecond
)

// Witness keeps a few bytes outside the primary store.
type Witness interface {
	// Read returns nil if it has none.
	Read(ctx context.Context) ([]byte, error)
	Write(ctx context.Context, note []byte) error
}

// note is what a Witness keeps.
type note struct {
	Installation string `json:"installation"`
	// Run and Seq are the run and the last event of the latest commit. ExpiresTS is when the store may delete that run.
	Run       string     `json:"run,omitempty"`
	Seq       int64      `json:"seq,omitempty"`
	ExpiresTS *time.Time `json:"expires_ts,omitempty"`
	// RestoredIn is the term that last found the store restored. A run whose last commit is from an earlier one has not been told.
	RestoredIn int64 `json:"restored_in,omitempty"`
}

// witness is the note of one term.
type witness struct {
	Witness // nil: there is none
	term    record.Term
	changed chan struct{} // holds one signal

	mu   sync.Mutex
	note note
}

// check finds out whether the store has been restored since the note was written. Call it before any run is claimed.
func (w *witness) check(ctx context.Context, s store.Store, now time.Time) (restored bool, err error) {
	var last note
	if w.Witness != nil {
		raw, err := w.Read(ctx)
		if err != nil {
			return false, fmt.Errorf("read the note of the latest commit: %w", err)
		}
		if json.Unmarshal(raw, &last) != nil || last.Installation != w.term.Installation {
			last = note{}
		}
	}
	if last.Run != "" {
		var run record.Run
		err := retryUnavailable(ctx, func() (err error) {
			run, err = s.Run(ctx, last.Run)
			return err
		})
		missing := errors.Is(err, store.ErrNotFound) && (last.ExpiresTS == nil || now.Before(*last.ExpiresTS))
		restored = missing || err == nil && run.Seq < last.Seq
	}
	restored = restored || last.RestoredIn > w.term.Term
	if restored {
		last = note{RestoredIn: w.term.Term}
	}
	last.Installation = w.term.Installation
	w.note = last
	if restored { // a leader that dies while it pauses the runs leaves the rest to the next one
		err = w.write(ctx)
	}
	return restored, err
}

// untold reports whether a run does not know of the last restore.
func (w *witness) untold(run *record.Run) bool {
	var term int64
	_, _ = fmt.Sscanf(run.CommitID, "%d.", &term)
	w.mu.Lock()
	defer w.mu.Unlock()
	return term < w.note.RestoredIn
}

// stored takes note of a commit. It does not block.
func (w *witness) stored(run *record.Run) {
	w.mu.Lock()
	w.note.Run, w.note.Seq, w.note.ExpiresTS = run.ID, run.Seq, nil
	if ttl := w.term.FinishedTTL(); run.State.Final() && ttl > 0 {
		w.note.ExpiresTS = new(run.UpdateTS.Add(ttl))
	}
	w.mu.Unlock()
	select {
	case w.changed <- struct{}{}:
	default:
	}
}

// Run writes the note as it changes, and once more when ctx ends. A write that fails is repeated.
func (w *witness) Run(ctx context.Context) {
	if w.Witness == nil {
		return
	}
	due := false
	for ctx.Err() == nil {
		if !due {
			select {
			case <-w.changed:
			case <-ctx.Done():
				continue
			}
		}
		due = w.write(ctx) != nil
		retry.Sleep(ctx, witnessEvery)
	}
	if due || len(w.changed) > 0 {
		last, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastWriteTimeout)
		defer cancel()
		_ = w.write(last) // the next leader finds an earlier note
	}
}

func (w *witness) write(ctx context.Context) error {
	w.mu.Lock()
	raw, _ := json.Marshal(w.note) // has only texts, numbers and a time
	w.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, witnessTimeout)
	defer cancel()
	if err := w.Write(ctx, raw); err != nil {
		return fmt.Errorf("write the note of the latest commit: %w", err)
	}
	return nil
}
