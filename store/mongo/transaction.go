package mongo

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"go.mongodb.org/mongo-driver/v2/mongo"

	"github.com/replicante-io/playbooks/internal/retry"
	"github.com/replicante-io/playbooks/store"
)

const (
	// commitTimeout is how long the driver may take for one attempt to commit.
	commitTimeout = 5 * time.Second
	// abortTimeout is how long the driver may take to abort.
	abortTimeout = 2 * time.Second
)

var errNotRepeated = errors.New("the transaction was not repeated")

// backoff returns the backoff for retries after a conflict or the loss of a server.
func backoff() *retry.Backoff { return retry.New(2*time.Millisecond, 100*time.Millisecond) }

// transact runs body() in a transaction, and retries until the transaction commits, body() fails permanently, or ctx ends. Each
// attempt sees the current data. body() must use the context that it is given, and must return every database error.
//
// If ctx ends during a commit, the caller gets ErrUnavailable, and the commit may still be applied. A goroutine keeps the session until the
// commit ends, and Close waits for that goroutine.
func (s *transactor) transact(ctx context.Context, body func(ctx context.Context) error) error {
	return s.transactWhile(ctx, body, always)
}

func always(int) bool { return true }

// transactWhile runs body() in a transaction. Before each retry it calls the again() callback with the number of failed attempts,
// and gives up if the result is false. See transact for the other rules.
func (s *transactor) transactWhile(ctx context.Context, body func(ctx context.Context) error, again func(attempts int) bool) error {
	session, release, err := s.takeSession(ctx)
	if err != nil {
		return err
	}
	tries := backoff()
	for attempt := 1; ; attempt++ {
		if err := session.StartTransaction(); err != nil {
			release()
			return fmt.Errorf("start a transaction: %w", err)
		}
		err := body(mongo.NewSessionContext(ctx, session))
		if err != nil {
			switch {
			case ctx.Err() != nil || mongo.IsTimeout(err) || errors.Is(err, context.Canceled):
				go s.endTransaction(context.WithoutCancel(ctx), session, release)
				return fmt.Errorf("%w: %w", store.ErrUnavailable, err)
			case !retryable(err):
				abort, cancel := context.WithTimeout(context.WithoutCancel(ctx), abortTimeout)
				_ = session.AbortTransaction(abort)
				cancel()
				release()
				return translate(err)
			}
			// The server has aborted the transaction, or will abort it when the session starts its next transaction.
			abortLocally(ctx, session)
		} else {
			ended := make(chan error, 1)
			go s.finishCommit(context.WithoutCancel(ctx), session, ended)
			select {
			case err = <-ended:
				if err == nil || !retryable(err) {
					release()
					return translate(err)
				}
			case <-ctx.Done():
				go func() {
					<-ended
					release()
				}()
				return fmt.Errorf("%w: no answer to the commit of a transaction: %w", store.ErrUnavailable, ctx.Err())
			}
		}
		if !again(attempt) || !tries.Wait(ctx) {
			go s.endTransaction(context.WithoutCancel(ctx), session, release)
			return fmt.Errorf("%w: %w: %w", store.ErrUnavailable, cmp.Or(ctx.Err(), errNotRepeated), err)
		}
	}
}

// takeSession waits for a session of the latest term. Close waits until release() is called.
func (s *transactor) takeSession(ctx context.Context) (session *mongo.Session, release func(), err error) {
	s.mu.Lock()
	if s.closed() {
		s.mu.Unlock()
		return nil, nil, fmt.Errorf("%w: the store is closed", store.ErrUnavailable)
	}
	sessions := s.sessions
	s.transactions.Add(1)
	s.mu.Unlock()
	select {
	case session = <-sessions.free:
	case <-ctx.Done():
		s.transactions.Done()
		return nil, nil, fmt.Errorf("%w: waiting for other transactions: %w", store.ErrUnavailable, ctx.Err())
	}
	return session, func() {
		sessions.free <- session
		s.transactions.Done()
	}, nil
}

// retryable reports whether a transaction that failed with err may be retried from its start. The retry uses the commit ID to detect
// whether an earlier attempt was stored.
func retryable(err error) bool {
	return hasLabel(err, labelTransient) || hasCode(err, codeInterrupted) || hasCode(err, codeNoSuchTransaction)
}

// abortLocally resets the driver's transaction state, without contacting the server.
func abortLocally(ctx context.Context, session *mongo.Session) {
	ended, cancel := context.WithCancel(ctx)
	cancel()
	_ = session.AbortTransaction(ended)
}

// finishCommit commits the transaction, and retries until the result is known or the store closes.
func (s *transactor) finishCommit(ctx context.Context, session *mongo.Session, ended chan<- error) {
	tries := backoff()
	for {
		commit, cancel := context.WithTimeout(ctx, commitTimeout)
		err := session.CommitTransaction(commit)
		cancel()
		if err == nil || !(hasLabel(err, labelUnknown) || mongo.IsTimeout(err)) || s.closed() {
			ended <- err
			return
		}
		tries.Wait(ctx)
	}
}

// endTransaction closes a transaction that was abandoned while a statement was in flight. An abort is not enough: it could reach the
// server first, and the statement would then reopen the transaction. So endTransaction starts a new transaction on the same session.
// The server then ends the old transaction and rejects its late statements.
func (s *transactor) endTransaction(ctx context.Context, session *mongo.Session, release func()) {
	defer release()
	abortLocally(ctx, session)
	tries := backoff()
	for !s.closed() {
		if err := session.StartTransaction(); err != nil {
			s.log.Error("a session cannot be used again", "error", err)
			return
		}
		step, cancel := context.WithTimeout(ctx, abortTimeout)
		err := s.terms.FindOne(mongo.NewSessionContext(step, session), byID(termsID)).Err()
		if err == nil || errors.Is(err, mongo.ErrNoDocuments) {
			_ = session.AbortTransaction(step)
			cancel()
			return
		}
		cancel()
		abortLocally(ctx, session)
		tries.Wait(ctx)
	}
}

func (s *transactor) closed() bool {
	select {
	case <-s.closing:
		return true
	default:
		return false
	}
}
