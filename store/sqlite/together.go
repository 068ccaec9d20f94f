package sqlite

import (
	"context"
	"fmt"
	"runtime/debug"
	"slices"
	"sync"
)

// maxTogether limits how many writes share one transaction.
const maxTogether = 64

// write is a queued write that waits for its transaction.
type write struct {
	ctx  context.Context
	do   func(w *writer) error
	err  error
	over chan struct{} // closed when err is final
}

// newWrite wraps do() so that a panic becomes an error. The other writes in the same transaction then still complete.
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

// queue holds the writes that wait for a transaction.
type queue struct {
	mu     sync.Mutex // no other lock is taken while mu is held
	writes []*write
}

func (q *queue) add(w *write) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.writes = append(q.writes, w)
}

// next removes and returns the writes for the next transaction.
func (q *queue) next() []*write {
	q.mu.Lock()
	defer q.mu.Unlock()
	taken := slices.Clone(q.writes[:min(len(q.writes), maxTogether)])
	q.writes = slices.Delete(q.writes, 0, len(taken))
	return taken
}

// remove takes a write out of the queue. It returns false if a transaction has already taken the write.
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

// transaction runs do() in an exclusive write transaction. Writes that arrive during another transaction are grouped into the next
// one. They share one disk sync, but each write succeeds or fails on its own. do() may be run again after an error.
func (f *file) transaction(ctx context.Context, do func(w *writer) error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	own := newWrite(ctx, do)
	f.queue.add(own)
	var err error
	select {
	case <-own.over: // another goroutine included this write in its transaction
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

// writeTogether runs the writes in one transaction. If that fails, it runs each write separately. The caller holds writeLock.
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

// share runs the writes in one transaction. It returns false if the transaction was rolled back.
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
		_, _ = f.conn.ExecContext(context.Background(), "ROLLBACK") // begin() explains why the error is ignored
	}
	return err == nil
}

// savepoint runs one write atomically inside a shared transaction, and stores the write's error in w.err. A returned error means
// that the whole transaction has failed, for example because SQLite rolled it back.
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
