package machine

import (
	"errors"
	"sync"
	"time"
)

// ErrHangs means that a file system has not answered in time.
var ErrHangs = errors.New("its file system does not answer")

const (
	hangTimeout = 2 * time.Second
	maxHung     = 16 // each hung call keeps a thread
)

// hung counts the calls that have timed out and have not returned yet, by their keys.
var hung = struct {
	sync.Mutex // no other lock is taken while this one is held
	calls      map[string]int
}{calls: map[string]int{}}

// UnlessHung returns the result of ask, or ErrHangs after two seconds. Nothing can interrupt a system call on a hung mount, so that call
// goes on in the background. Until it returns, calls with the same key fail at once.
func UnlessHung[T any](key string, ask func() (T, error)) (none T, _ error) {
	hung.Lock()
	blocked := hung.calls[key] > 0 || len(hung.calls) >= maxHung
	hung.Unlock()
	if blocked {
		return none, ErrHangs
	}
	var result T
	var err error
	var ended, abandoned bool // guarded by hung
	done := make(chan struct{})
	go func() {
		defer close(done)
		result, err = ask()
		hung.Lock()
		defer hung.Unlock()
		ended = true
		if abandoned {
			hung.calls[key]--
			if hung.calls[key] == 0 {
				delete(hung.calls, key)
			}
		}
	}()
	timeout := time.NewTimer(hangTimeout)
	defer timeout.Stop()
	select {
	case <-done:
		return result, err
	case <-timeout.C:
	}
	hung.Lock()
	defer hung.Unlock()
	if ended {
		return result, err
	}
	abandoned = true
	hung.calls[key]++
	return none, ErrHangs
}
