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
	// noteEvery is the minimum interval between writes of the note. noteTimeout limits each write.
	noteEvery   = 2 * time.Second
	noteTimeout = time.Second
	// lastWriteTimeout bounds the write at the end of a term, which may have ended because etcd does not answer.
	lastWriteTimeout = 250 * time.Millisecond
)

// note is the value that a RestoreDetector writes outside the store.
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

// RestoreDetector detects that the store has been restored from a backup. A restored store cannot know what it has lost. So each leader
// notes its latest commit outside the store, and the next leader checks that the store has that commit.
type RestoreDetector struct {
	notes   noteStore
	term    record.Term
	changed chan struct{} // buffers one signal

	mu   sync.Mutex
	note note
}

// NewRestoreDetector returns the RestoreDetector of a term. If notes is nil, it never detects a restore.
func NewRestoreDetector(notes noteStore, term record.Term) *RestoreDetector {
	return &RestoreDetector{notes: notes, term: term, changed: make(chan struct{}, 1)}
}

// check finds out whether the store has been restored since the note was written. Call it before any run is claimed.
func (d *RestoreDetector) check(ctx context.Context, s store.Store, now time.Time) (restored bool, err error) {
	var last note
	if d.notes != nil {
		raw, err := d.notes.Read(ctx)
		if err != nil {
			return false, fmt.Errorf("read the note of the latest commit: %w", err)
		}
		if json.Unmarshal(raw, &last) != nil || last.Installation != d.term.Installation {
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
	restored = restored || last.RestoredIn > d.term.Term
	if restored {
		last = note{RestoredIn: d.term.Term}
	}
	last.Installation = d.term.Installation
	d.note = last
	if restored { // write now, so that the next leader pauses the remaining runs if this one dies
		err = d.write(ctx)
	}
	return restored, err
}

// Restored reports whether this term has detected a restore. Call it after the takeover.
func (d *RestoreDetector) Restored() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.note.RestoredIn == d.term.Term
}

// predatesRestore reports whether a run's last commit is older than the last restore.
func (d *RestoreDetector) predatesRestore(run *record.Run) bool {
	var term int64
	_, _ = fmt.Sscanf(run.CommitID, "%d.", &term)
	d.mu.Lock()
	defer d.mu.Unlock()
	return term < d.note.RestoredIn
}

// Stored records a commit in the note. It does not block.
func (d *RestoreDetector) Stored(run *record.Run) {
	d.mu.Lock()
	d.note.Run, d.note.Seq, d.note.ExpiresTS = run.ID, run.Seq, nil
	if ttl := d.term.FinishedTTL(); run.State.Final() && ttl > 0 {
		d.note.ExpiresTS = new(run.UpdateTS.Add(ttl))
	}
	d.mu.Unlock()
	select {
	case d.changed <- struct{}{}:
	default:
	}
}

// Run writes the note as it changes, and once more when ctx ends. A write that fails is repeated.
func (d *RestoreDetector) Run(ctx context.Context) {
	if d.notes == nil {
		return
	}
	due := false
	for ctx.Err() == nil {
		if !due {
			select {
			case <-d.changed:
			case <-ctx.Done():
				continue
			}
		}
		due = d.write(ctx) != nil
		retry.Sleep(ctx, noteEvery)
	}
	if due || len(d.changed) > 0 {
		last, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastWriteTimeout)
		defer cancel()
		_ = d.write(last) // if this write fails, the next leader uses the previous note
	}
}

func (d *RestoreDetector) write(ctx context.Context) error {
	d.mu.Lock()
	raw, _ := json.Marshal(d.note) // cannot fail for strings, numbers and a time
	d.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, noteTimeout)
	defer cancel()
	if err := d.notes.Write(ctx, raw); err != nil {
		return fmt.Errorf("write the note of the latest commit: %w", err)
	}
	return nil
}
