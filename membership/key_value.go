package membership

import (
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/replicante-io/playbooks/record"
)

// Updates of a node's key are rate-limited, because etcd keeps every written value until compaction. Otherwise a probe that prints a
// changing number would cause a write each time. Changes that runs wait for are written immediately (see urgent).
const (
	quietPeriod = time.Minute
	// lagPeriod applies if only the lags have changed, as they do on most probes.
	lagPeriod = record.MaxLagAge
	// farPeriod applies if the node has fallen far behind or has caught up, which the overview of the fleet shows.
	farPeriod = 15 * time.Second
)

// keyValue holds the desired value of a node's key, and delays changes that are not urgent.
type keyValue struct {
	mu      sync.Mutex // no other lock is taken while mu is held
	node    Node
	since   time.Time   // when the field `node` last changed
	next    *Node       // the delayed update, or nil
	timer   *time.Timer // fires at the end of the quiet period; nil if no update is delayed
	updated func()      // called with mu held after the field `node` has changed
}

// urgent reports whether the new value n differs from the key's value in a way that must be written immediately. Setting or clearing
// UnsafeToStop is urgent, and so is another cause. A change of a text can wait, because the text may be a progress report.
func urgent(n, key *Node) bool {
	return n.Status != key.Status || n.Role != key.Role || n.StartID != key.StartID || n.BootID != key.BootID ||
		n.Hangs != key.Hangs || (n.UnsafeToStop == "") != (key.UnsafeToStop == "") || n.Upkeep.Urgency() != key.Upkeep.Urgency() ||
		!slices.Equal(n.Upkeep.AllMarks(), key.Upkeep.AllMarks()) || !slices.EqualFunc(n.Reasons, key.Reasons, sameCause)
}

// sameCause ignores subjects, because some are made from an error that changes with each try.
func sameCause(a, b record.NodeReason) bool {
	return a.Key == b.Key && a.Logged == b.Logged && slices.Equal(a.Members, b.Members)
}

// quiet returns the minimum delay between the last change and the pending update v.next. The caller holds mu.
func (v *keyValue) quiet() time.Duration {
	switch {
	case urgent(v.next, &v.node):
		return 0
	case lagsFar(v.next) != lagsFar(&v.node):
		return farPeriod
	case reflect.DeepEqual(withoutLags(*v.next), withoutLags(v.node)):
		return lagPeriod
	}
	return quietPeriod
}

func lagsFar(n *Node) bool {
	return slices.ContainsFunc(n.Shards, func(s Shard) bool { return (*record.Lag)(s.Lag).IsFar() })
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

// elapse applies the delayed update when the timer fires, unless a new quiet period has begun meanwhile.
func (v *keyValue) elapse() {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.next != nil && time.Since(v.since) >= v.quiet() {
		v.change()
	}
}

// change applies the delayed update. The caller holds mu.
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

// value encodes the desired value of the key in at most limit bytes.
func (v *keyValue) value(limit int) ([]byte, error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	return encodeWithin(v.node, limit)
}
