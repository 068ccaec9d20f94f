package sqlite

import "sync"

// notifier wakes Follow calls when their run has new events. The zero value is ready for use.
type notifier struct {
	mu   sync.Mutex // taken last: no other lock is taken while it is held
	runs map[string]*subscription
}

// subscription is shared by the Follow calls of one run. Its channel is closed and replaced when there are new events.
type subscription struct {
	followers int
	changed   chan struct{}
}

// subscribe registers a Follow call. Call it before changed(), and call unsubscribe() exactly once afterwards.
func (n *notifier) subscribe(runID string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.runs == nil {
		n.runs = map[string]*subscription{}
	}
	if n.runs[runID] == nil {
		n.runs[runID] = &subscription{changed: make(chan struct{})}
	}
	n.runs[runID].followers++
}

func (n *notifier) unsubscribe(runID string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.runs[runID].followers--
	if n.runs[runID].followers == 0 {
		delete(n.runs, runID)
	}
}

// changed returns a channel that is closed at the next commit of events. Only a subscriber may call it.
func (n *notifier) changed(runID string) <-chan struct{} {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.runs[runID].changed
}

func (n *notifier) notify(runID string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if s := n.runs[runID]; s != nil {
		close(s.changed)
		s.changed = make(chan struct{})
	}
}
