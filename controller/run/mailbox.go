package run

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/replicante-io/playbooks/controller/cluster"
	"github.com/replicante-io/playbooks/controller/policy"
	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/record"
)

// maxWaiting limits the unread inputs in a mailbox. Put blocks while the mailbox is full.
const maxWaiting = 4 * maxDrain

// ErrClosed means that the runner has ended, and accepts no more inputs.
var ErrClosed = errors.New("the runner has ended")

// post is one input. For a command, it also has the channel for the reply.
type post struct {
	input  policy.Input
	answer chan answer // nil or buffered
	news   *news       // set only for a campaign, and may be nil
}

type answer struct {
	run record.Run
	err error
}

// mailbox holds the inputs that a runner has not read yet. Updates from other parts of the leader, such as membership changes and
// unlocked nodes, are merged instead of queued. Sending them never blocks, so a slow run delays nobody else.
type mailbox struct {
	mu      sync.Mutex
	queue   []post
	merged  merged
	closed  bool
	arrived chan struct{} // buffers one signal
	room    chan struct{} // closed when the queue was drained
}

type merged struct {
	any      bool
	complete bool
	present  map[string]*record.Node
	gone     map[string]struct{}
	unlocked map[string]struct{}
	rules    *choose.Rules
	holds    *policy.Holds
	writes   policy.Writes
	blocks   *policy.Blocks
	children map[string]record.Run // updates of a campaign's child runs
	wake     bool
	admit    bool
	behind   cluster.Before
	queued   bool

	disconnected *policy.Disconnected
}

func newMailbox() *mailbox {
	return &mailbox{arrived: make(chan struct{}, 1), room: make(chan struct{})}
}

// Put adds an input, waiting for room until ctx ends.
func (m *mailbox) Put(ctx context.Context, p post) error {
	for {
		m.mu.Lock()
		if m.closed {
			m.mu.Unlock()
			return ErrClosed
		}
		if len(m.queue) < maxWaiting {
			m.queue = append(m.queue, p)
			m.mu.Unlock()
			m.signal()
			return nil
		}
		room := m.room
		m.mu.Unlock()
		select {
		case <-room:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (m *mailbox) signal() {
	select {
	case m.arrived <- struct{}{}:
	default:
	}
}

// merge applies an update to the inputs that are merged rather than queued.
func (m *mailbox) merge(change func(*merged)) {
	m.mu.Lock()
	m.merged.any = true
	change(&m.merged)
	m.mu.Unlock()
	m.signal()
}

// Members reports which nodes have a live key. The caller must not modify the slice `present` afterwards.
func (m *mailbox) Members(complete bool, present []record.Node, gone []string) {
	m.merge(func(w *merged) {
		if complete || w.present == nil {
			w.present, w.gone = make(map[string]*record.Node, len(present)), map[string]struct{}{}
			w.complete = w.complete || complete
		}
		for i := range present {
			w.present[present[i].NodeID] = &present[i]
			delete(w.gone, present[i].NodeID)
		}
		for _, name := range gone {
			delete(w.present, name)
			w.gone[name] = struct{}{}
		}
	})
}

// Unlocked reports that a node which could not be locked is worth another try.
func (m *mailbox) Unlocked(node string) {
	m.merge(func(w *merged) {
		if w.unlocked == nil {
			w.unlocked = map[string]struct{}{}
		}
		w.unlocked[node] = struct{}{}
	})
}

// Queued tells the run which run it waits for. An empty value means that the run may begin.
func (m *mailbox) Queued(behind cluster.Before) {
	m.merge(func(w *merged) { w.admit, w.behind, w.queued = behind.Run == "", behind, behind.Run != "" })
}

// Holds tells the run which holds have locked nodes in its cluster.
func (m *mailbox) Holds(holds []*record.Hold) {
	m.merge(func(w *merged) { w.holds = new(policy.Holds(holds)) })
}

// WritesChanged tells the run whether its cluster's shards accept writes.
func (r *Runner) WritesChanged(shards policy.Writes) {
	r.mailbox.merge(func(w *merged) { w.writes = shards })
}

// Disconnected tells the run which agents have lost the tunnel to their replica.
func (r *Runner) Disconnected(reasons map[string]string) {
	r.mailbox.merge(func(w *merged) { w.disconnected = new(policy.Disconnected(reasons)) })
}

// Blocks tells a hold which run's rollback waits for it.
func (m *mailbox) Blocks(runID string) {
	m.merge(func(w *merged) { w.blocks = &policy.Blocks{Rollback: runID} })
}

// take returns the merged inputs and clears them. The caller holds mu.
func (w *merged) take() []post {
	if !w.any {
		return nil
	}
	var posts []post
	if w.present != nil {
		members := policy.Members{Complete: w.complete, Present: make([]record.Node, 0, len(w.present))}
		for _, n := range w.present {
			members.Present = append(members.Present, *n)
		}
		for name := range w.gone {
			members.Gone = append(members.Gone, name)
		}
		posts = append(posts, post{input: members})
	}
	if w.writes != nil {
		posts = append(posts, post{input: w.writes})
	}
	if w.disconnected != nil {
		posts = append(posts, post{input: *w.disconnected})
	}
	if w.holds != nil {
		posts = append(posts, post{input: *w.holds})
	}
	if w.blocks != nil {
		posts = append(posts, post{input: *w.blocks})
	}
	if w.unlocked != nil {
		var unlocked policy.Unlocked
		for name := range w.unlocked {
			unlocked.Nodes = append(unlocked.Nodes, name)
		}
		posts = append(posts, post{input: unlocked})
	}
	if w.rules != nil {
		posts = append(posts, post{input: policy.Freezes(w.rules.Freezes)}, post{input: policy.Cluster{Cluster: w.rules.Document}})
	}
	if w.children != nil || w.wake {
		posts = append(posts, w.campaignNews())
	}
	if w.admit {
		posts = append(posts, post{input: policy.Admit{}})
	}
	if w.queued {
		posts = append(posts, post{input: policy.Queue{Behind: w.behind.Run, Needs: w.behind.Needs}})
	}
	*w = merged{}
	return posts
}

// Drain waits for an input, and then returns the inputs for one commit. These are the merged inputs and up to maxDrain others. The
// callback weight estimates the bytes that an input adds to the commit.
//
// If no input arrives, Drain returns a Tick at the wake time, which may be nil. If the argument now is true, Drain does not wait at
// all. It returns false when ctx ends.
func (m *mailbox) Drain(ctx context.Context, clock record.Clock, wake *time.Time, now bool, weight func(policy.Input) int) ([]post, bool) {
	var due <-chan time.Time
	if wake != nil {
		timer := time.NewTimer(wake.Sub(clock.Now()))
		defer timer.Stop()
		due = timer.C
	}
	for {
		if ctx.Err() != nil {
			return nil, false
		}
		if posts := m.take(weight); len(posts) > 0 {
			return posts, true
		}
		tick := []post{{input: policy.Tick{}}}
		if now {
			return tick, true
		}
		select {
		case <-m.arrived:
		case <-due:
			return tick, true
		case <-ctx.Done():
			return nil, false
		}
	}
}

func (m *mailbox) take(weight func(policy.Input) int) []post {
	m.mu.Lock()
	defer m.mu.Unlock()
	posts := m.merged.take()
	n, taken := 0, 0
	for n < min(maxDrain, len(m.queue)) && (n == 0 || taken < policy.CommitBytes) {
		taken += weight(m.queue[n].input)
		n++
	}
	posts = append(posts, m.queue[:n]...)
	m.queue = m.queue[n:]
	if len(m.queue) == 0 {
		m.queue = nil
	} else {
		m.signal()
	}
	close(m.room)
	m.room = make(chan struct{})
	return posts
}

// Len returns the number of queued inputs. Merged inputs are not counted.
func (m *mailbox) Len() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.queue)
}

// Close rejects all further inputs. Waiting commands get ErrClosed.
func (m *mailbox) Close() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.close()
}

// CloseIfEmpty closes the mailbox only if it is empty, and reports whether it did.
func (m *mailbox) CloseIfEmpty() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.queue) > 0 {
		return false
	}
	m.close()
	return true
}

// close closes the mailbox. The caller holds mu.
func (m *mailbox) close() {
	if m.closed {
		return
	}
	m.closed = true
	for _, p := range m.queue {
		if p.answer != nil {
			p.answer <- answer{err: ErrClosed}
		}
	}
	m.queue = nil
	close(m.room)
	m.room = make(chan struct{})
}
