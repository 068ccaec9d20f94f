package mongo

import (
	"sync"

	"go.mongodb.org/mongo-driver/v2/bson"
)

// notifier wakes Follow calls when their run has new events. It is fed by one change stream, which is opened for the first Follow
// call.
type notifier struct {
	needed chan struct{} // closed at the first Follow call

	mu        sync.Mutex                            // no other lock is taken while mu is held
	followers map[string]map[chan struct{}]struct{} // wake-up channels, by run ID
	announced bson.Timestamp                        // a read at this time or later sees all announced events
}

func newNotifier() *notifier {
	return &notifier{needed: make(chan struct{}), followers: map[string]map[chan struct{}]struct{}{}}
}

func (n *notifier) subscribe(run string) chan struct{} {
	wake := make(chan struct{}, 1)
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.followers[run] == nil {
		n.followers[run] = map[chan struct{}]struct{}{}
	}
	n.followers[run][wake] = struct{}{}
	select {
	case <-n.needed:
	default:
		close(n.needed)
	}
	return wake
}

func (n *notifier) unsubscribe(run string, wake chan struct{}) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.followers[run], wake)
	if len(n.followers[run]) == 0 {
		delete(n.followers, run)
	}
}

func (n *notifier) last() bson.Timestamp {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.announced
}

// announce wakes the Follow calls of the given runs, because there are new events up to the given time. If the runs argument is nil,
// it wakes all Follow calls.
func (n *notifier) announce(runs map[string]bool, at bson.Timestamp) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if at.After(n.announced) {
		n.announced = at
	}
	for run, wakes := range n.followers {
		if runs != nil && !runs[run] {
			continue
		}
		for wake := range wakes {
			select {
			case wake <- struct{}{}:
			default:
			}
		}
	}
}
