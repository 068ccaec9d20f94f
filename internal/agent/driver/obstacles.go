package driver

import (
	"slices"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

// The usual kinds of a driver's obstacles. For the others, see AddWork and Caveats.
const (
	// Unsafe is a temporary problem, possibly of a member that has no agent. Do not use it for work that AddWork already reports.
	Unsafe = record.ObstacleUnsafe
	// Downtime says why a stop would interrupt clients, if waiting cannot avoid that. If there is none, and the hand-over mode is Alone or
	// CannotHandOver, the agent supplies a default text.
	Downtime = record.ObstacleDowntime
	// Offline names data that cannot even be read during a stop. It becomes a downtime warning of its own, which comes before others.
	Offline = record.ObstacleOffline
)

// These kinds never leave the node. The agent turns them into kinds of package record, according to the hand-over mode and its config file.
const (
	// Loss says why restarting the server now, without a hand-over, would lose acknowledged writes.
	Loss record.ObstacleKind = "loss_in_place"
	// Unsupported says why the driver cannot work with this topology. The agent then ignores the other facts.
	Unsupported record.ObstacleKind = "unsupported_topology"
	// NoSuccessor says why a primary has the mode CannotHandOver, if a setting of its replicas is the only reason. A step that has
	// already begun then waits instead of failing.
	NoSuccessor record.ObstacleKind = "no_successor"
)

// Add adds reasons not to stop the server. See Obstacle.
func (f *Facts) Add(obstacles ...record.NodeReason) {
	f.Obstacles = slices.Concat(f.Obstacles, obstacles)
}

// Obstacle returns a reason not to stop the server. Without actions, it applies to every stop.
func Obstacle(kind record.ObstacleKind, why *reason.Reason, actions ...string) record.NodeReason {
	r := why.Value()
	r.Kind, r.Obstacle, r.Actions = record.ReasonMustNotStop, kind, actions
	return r
}

// Mark adds an obstacle. It does nothing if the reason is nil or empty.
func (f *Facts) Mark(kind record.ObstacleKind, why *reason.Reason, actions ...string) {
	if !why.Empty() {
		f.Add(Obstacle(kind, why, actions...))
	}
}

// NeedsOperator reports that only an operator can remove an obstacle, so that replictl doctor warns of it. Runs ignore this report, so
// call Mark too, with the same key. Never call it for a deliberate set-up, a transient state, or an effect of a run or a hold.
//
// The cause has no number that keeps changing, and the advice has whole sentences.
func (f *Facts) NeedsOperator(kind record.ObstacleKind, why *reason.Reason) {
	r := Obstacle(kind, why)
	r.Lasting = true
	f.Lasting = append(slices.Clip(f.Lasting), r)
}

// AddWork reports other work, such as a backup, that a hand-over or a stop of this server would break now. The work may run on another
// member. Pass the zero time if its start is unknown. See record.OtherWork for the texts. The reason needs no key: see WorkReason.
func (f *Facts) AddWork(kind record.WorkKind, since time.Time, what *reason.Reason) {
	r := Obstacle(record.ObstacleWork, WorkReason(kind, what))
	r.Work, r.Since = kind, since
	f.Add(r)
}

// WorkReason gives a reason the cause of other work, such as that of a node whose backup makes it unhealthy.
func WorkReason(kind record.WorkKind, why *reason.Reason) *reason.Reason {
	return reason.New(record.ReasonOtherWork, "%w", why).On(string(kind))
}

// Remove removes the obstacles of a kind.
func (f *Facts) Remove(kind record.ObstacleKind) {
	f.Obstacles = slices.DeleteFunc(slices.Clone(f.Obstacles), func(o record.NodeReason) bool { return o.Obstacle == kind })
}

// NotSupported returns facts that consist of one obstacle of the kind Unsupported. Its key is record.ReasonUnsupported, unless it has one.
func NotSupported(why error) (f Facts) {
	f.Mark(Unsupported, reason.From(record.ReasonUnsupported, why))
	return f
}

// All returns a copy of the obstacles of these kinds in the order of the list, or nil.
func (f Facts) All(kinds ...record.ObstacleKind) (found []record.NodeReason) {
	for _, o := range f.Obstacles {
		if slices.Contains(kinds, o.Obstacle) {
			found = append(found, o)
		}
	}
	return found
}

// Has reports whether there is an obstacle of a kind.
func (f Facts) Has(kind record.ObstacleKind) bool { return len(f.All(kind)) > 0 }

// Why returns the obstacles of a kind as one reason, which may be empty.
func (f Facts) Why(kind record.ObstacleKind) *reason.Reason { return reason.Wrap(f.All(kind)...) }

// Cause returns the message of Why, or "".
func (f Facts) Cause(kind record.ObstacleKind) string { return f.Why(kind).Error() }

// The methods below hide the embedded fields of the same names. The agent makes those fields from the obstacles, so a driver that
// sets one must not compile.

// UnsafeToStop returns the message of the kind Unsafe.
func (f Facts) UnsafeToStop() string { return f.Cause(Unsafe) }

// OtherWork returns the obstacles that AddWork has added.
func (f Facts) OtherWork() []record.NodeReason { return f.All(record.ObstacleWork) }

// Caveats returns the obstacles that refuse a run or make it warn, whatever the server's hand-over mode is. See record.Caveat.Forbids. A
// caveat that was added without actions applies to hand-overs and stops.
func (f Facts) Caveats() []record.NodeReason {
	caveats := f.All(record.ObstacleUnsupported, record.ObstacleDataLoss, record.ObstacleLostSlot, record.ObstacleRisk)
	for i := range caveats {
		if len(caveats[i].Actions) == 0 {
			caveats[i].Actions = append([]string{record.ActionHandOver}, record.StopActions...)
		}
	}
	return caveats
}
