package runners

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

const (
	// witnessEvery is the minimum interval between writes of the note. witnessTimeout limits each write.
	witnessEvery   = 2 * time.Second
	witnessTimeout = time.Second
	// lastWriteTimeout bounds the write at the end of a term, which may have ended because etcd does not answer.
	lastWriteTimeout = 250 * time.Millisecond
)

// note is the value that a Witness writes outside the store.
type note struct {
	Installation string `json:"installation"`
	// Run and Seq are the run and the last event of the latest commit. ExpiresTS is when the store may delete that run.
	Run       string     `json:"run,omitempty"`
	Seq       int64      `json:"seq,omitempty"`
	ExpiresTS *time.Time `json:"expires_ts,omitempty"`
	// RestoredIn is the last term that detected a restore. A run whose last commit has an earlier term does not know of the restore
	// yet.
	RestoredIn int64 `json:"restored_in,omitempty"`
}

// MovedNote returns a note that matches no store, so that its next reader detects a restore.
func MovedNote(installation string) []byte {
	raw, _ := json.Marshal(note{Installation: installation, RestoredIn: store.MaxTerm}) // cannot fail for a string and a number
	return raw
}

// noteStore stores the note outside the primary store.
type noteStore interface {
	Read(ctx context.Context) ([]byte, error)
	Write(ctx context.Context, note []byte) error
}

// Witness detects that the store has been restored from a backup. A restored store cannot know what it has lost. So each leader
// notes its latest commit outside the store, and the next leader checks that the store has that commit.
type Witness struct {
	notes   noteStore
	term    record.Term
	changed chan struct{} // buffers one signal

	mu   sync.Mutex
	note note
}

// NewWitness returns the Witness of a term. If notes is nil, it never detects a restore.
func NewWitness(notes noteStore, term record.Term) *Witness {
	return &Witness{notes: notes, term: term, changed: make(chan struct{}, 1)}
}

// check finds out whether the store has been restored since the note was written. Call it before any run is claimed.
func (w *Witness) check(ctx context.Context, s store.Store, now time.Time) (restored bool, err error) {
	var last note
	if w.notes != nil {
		raw, err := w.notes.Read(ctx)
		if err != nil {
			return false, fmt.Errorf("read the note of the latest commit: %w", err)
		}
		if json.Unmarshal(raw, &last) != nil || last.Installation != w.term.Installation {
			last = note{}
		}
	}
	if last.Run != "" {
		var run record.Run
		err := store.RetryUnavailable(ctx, func() (err error) {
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
	if restored { // write now, so that the next leader pauses the remaining runs if this one dies
		err = w.write(ctx)
	}
	return restored, err
}

// predatesRestore reports whether a run's last commit is older than the last restore.
func (w *Witness) predatesRestore(run *record.Run) bool {
	var term int64
	_, _ = fmt.Sscanf(run.CommitID, "%d.", &term)
	w.mu.Lock()
	defer w.mu.Unlock()
	return term < w.note.RestoredIn
}

// Stored records a commit in the note. It does not block.
func (w *Witness) Stored(run *record.Run) {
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
func (w *Witness) Run(ctx context.Context) {
	if w.notes == nil {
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
		_ = w.write(last) // if this write fails, the next leader uses the previous note
	}
}

func (w *Witness) write(ctx context.Context) error {
	w.mu.Lock()
	raw, _ := json.Marshal(w.note) // cannot fail for strings, numbers and a time
	w.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, witnessTimeout)
	defer cancel()
	if err := w.notes.Write(ctx, raw); err != nil {
		return fmt.Errorf("write the note of the latest commit: %w", err)
	}
	return nil
}
