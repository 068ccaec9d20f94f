package membership

import (
	"reflect"
	"slices"
	"sync"
	"time"
)

// A key keeps its value for a while, unless something changes that runs wait for (see urgent): a probe that prints another number each time
// costs no write each time. etcd keeps each value that was written until it is compacted.
const (
	quietPeriod = time.Minute
	// lagPeriod is for a change of lags alone. Most nodes have another lag at each probe, and whoever decides by it asks the agent.
	lagPeriod = 10 * time.Minute
)

// keyValue is what the key of a node is to have.
type keyValue struct {
	mu      sync.Mutex // no other lock is taken under it
	node    Node
	since   time.Time   // when node was changed
	next    *Node       // what node becomes at the next change, or once the quiet period is over; nil: it stays
	timer   *time.Timer // ends the quiet period; nil while nothing waits for it
	updated func()      // is called under mu after a change of node
}

// urgent reports whether a node differs from what its key says in its status, its role, the marks or the start of its datastore, its boot,
// or in whether it hangs, may be stopped or needs maintenance. Another reason not to stop it can wait: that may be a progress report.
func urgent(n, key *Node) bool {
	return n.Status != key.Status || n.Role != key.Role || n.StartID != key.StartID || n.BootID != key.BootID ||
		n.Hangs != key.Hangs || (n.UnsafeToStop == "") != (key.UnsafeToStop == "") || n.Upkeep.Urgency() != key.Upkeep.Urgency() ||
		!slices.Equal(n.Upkeep.AllMarks(), key.Upkeep.AllMarks())
}

// quiet returns how long after its last change the key may get the value that waits for it. The caller holds mu.
func (v *keyValue) quiet() time.Duration {
	switch {
	case urgent(v.next, &v.node):
		return 0
	case reflect.DeepEqual(withoutLags(*v.next), withoutLags(v.node)):
		return lagPeriod
	}
	return quietPeriod
}

func withoutLags(n Node) Node {
	n.Shards = slices.Clone(n.Shards)
	for i := range n.Shards {
		n.Shards[i].Lag = nil
	}
	return n
}

// update changes the node at once if the change is urgent or atOnce is set, and otherwise when the quiet period is over.
func (v *keyValue) update(n Node, atOnce bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.next = &n
	wait := v.quiet() - time.Since(v.since)
	switch {
	case atOnce || wait <= 0:
		v.change()
	case v.timer == nil:
		v.timer = time.AfterFunc(wait, v.elapse)
	default:
		v.timer.Reset(wait)
	}
}

// elapse ends a quiet period. An update may have begun another one meanwhile.
func (v *keyValue) elapse() {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.next != nil && time.Since(v.since) >= v.quiet() {
		v.change()
	}
}

// change gives the key the value that waits for it. The caller holds mu.
func (v *keyValue) change() {
	if v.next == nil {
		return
	}
	v.node, v.next, v.since = *v.next, nil, time.Now()
	if v.timer != nil {
		v.timer.Stop()
		v.timer = nil
	}
	v.updated()
}

// value returns what the key is to have, in at most limit bytes.
func (v *keyValue) value(limit int) ([]byte, error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	return encodeWithin(v.node, limit)
}
