package sqlite

import (
	"context"
	"fmt"
	"runtime/debug"
	"slices"
	"sync"
)

// maxTogether is how many writes one transaction may have.
const maxTogether = 64

// write is one that waits for its transaction.
type write struct {
	ctx  context.Context
	do   func(w *writer) error
	err  error
	over chan struct{} // closed when err is final
}

// newWrite has a panic of do as its error: those that share the transaction shall not be lost with it.
func newWrite(ctx context.Context, do func(w *writer) error) *write {
	return &write{ctx: ctx, over: make(chan struct{}), do: func(w *writer) (err error) {
		defer func() {
			if panicked := recover(); panicked != nil {
				err = fmt.Errorf("a write has panicked: %v\n%s", panicked, debug.Stack())
			}
		}()
		return do(w)
	}}
}

// queue has the writes that wait.
type queue struct {
	mu     sync.Mutex // no other lock is taken under it
	writes []*write
}

func (q *queue) add(w *write) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.writes = append(q.writes, w)
}

// next takes those of the next transaction.
func (q *queue) next() []*write {
	q.mu.Lock()
	defer q.mu.Unlock()
	taken := slices.Clone(q.writes[:min(len(q.writes), maxTogether)])
	q.writes = slices.Delete(q.writes, 0, len(taken))
	return taken
}

// remove is false if the write was taken already.
func (q *queue) remove(w *write) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	at := slices.Index(q.writes, w)
	if at < 0 {
		return false
	}
	q.writes = slices.Delete(q.writes, at, at+1)
	return true
}

// transaction runs do in a transaction, while nobody else writes. Writes that come while another transaction is being written to the disk
// share the next one: the disk is waited for once for all of them, and each still succeeds or fails alone. do may be run again after
// an error.
func (f *file) transaction(ctx context.Context, do func(w *writer) error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	own := newWrite(ctx, do)
	f.queue.add(own)
	var err error
	select {
	case <-own.over: // by another one
	case <-ctx.Done():
		err = ctx.Err()
	case <-f.closed:
		err = errClosed
	case <-f.writeLock:
		for !own.isOver() {
			f.writeTogether(f.queue.next())
		}
		f.writeLock <- struct{}{}
	}
	if err != nil && f.queue.remove(own) {
		return err
	}
	<-own.over
	return own.err
}

func (w *write) isOver() bool {
	select {
	case <-w.over:
		return true
	default:
		return false
	}
}

// writeTogether makes writes in one transaction, or each in its own if that fails. The caller holds writeLock.
func (f *file) writeTogether(writes []*write) {
	if len(writes) < 2 || !f.share(writes) {
		for _, w := range writes {
			w.err = f.begin(w.ctx, w.do)
		}
	}
	for _, w := range writes {
		close(w.over)
	}
}

// share makes writes in one transaction. It is false if nothing was written.
func (f *file) share(writes []*write) bool {
	err := f.execAll("BEGIN IMMEDIATE")
	for _, w := range writes {
		if err == nil {
			err = f.savepoint(w)
		}
	}
	if err == nil {
		err = f.execAll("COMMIT")
	}
	if err != nil {
		_, _ = f.conn.ExecContext(context.Background(), "ROLLBACK") // see begin
	}
	return err == nil
}

// savepoint makes one write of a transaction, or nothing of it. Its error is one of the whole transaction, which SQLite may have rolled back
// because of the write.
func (f *file) savepoint(w *write) error {
	w.err = w.ctx.Err()
	if w.err != nil {
		return nil
	}
	if err := f.execAll("SAVEPOINT one"); err != nil {
		return err
	}
	w.err = w.do(f.writer)
	if w.err == nil {
		w.err = w.ctx.Err()
	}
	if w.err != nil {
		return f.execAll("ROLLBACK TO one", "RELEASE one")
	}
	return f.execAll("RELEASE one")
}

func (f *file) execAll(statements ...string) error {
	for _, statement := range statements {
		if _, err := f.writer.exec(statement); err != nil {
			return err
		}
	}
	return nil
}
