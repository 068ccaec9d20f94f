package driver

import (
	"fmt"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/agent"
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

// Add adds reasons not to stop the server.
func (f *Facts) Add(obstacles ...record.Obstacle) {
	f.Obstacles = slices.Concat(f.Obstacles, obstacles)
}

// Mark adds an obstacle that has only a kind and a cause. It does nothing if the cause is empty.
func (f *Facts) Mark(kind record.ObstacleKind, format string, args ...any) {
	if cause := fmt.Sprintf(format, args...); cause != "" {
		f.Add(record.Obstacle{Kind: kind, Cause: cause})
		f.NoteAdvice(args...)
	}
}

// NeedsOperator reports that only an operator can remove an obstacle, so that replictl doctor warns of it. Runs ignore this report, so
// call Mark too. Never call it for a deliberate set-up, a transient state, or an effect of a run or a hold.
//
// The cause has neither advice nor a number that keeps changing. Nodes that report the same cause share one finding.
func (f *Facts) NeedsOperator(kind record.ObstacleKind, cause, advice string) {
	f.Lasting = append(slices.Clip(f.Lasting), record.Obstacle{Kind: kind, Cause: cause, Advice: advice})
}

// AddWork reports other work, such as a backup, that a hand-over or a stop of this server would break now. The work may run on another
// member. Pass the zero time if its start is unknown. See record.OtherWork for the texts.
func (f *Facts) AddWork(kind record.WorkKind, since time.Time, what, advice string) {
	f.Add(record.Obstacle{Kind: record.ObstacleWork, Work: kind, Since: since, Cause: what, Advice: advice})
}

// Remove removes the obstacles of a kind.
func (f *Facts) Remove(kind record.ObstacleKind) {
	f.Obstacles = slices.DeleteFunc(slices.Clone(f.Obstacles), func(o record.Obstacle) bool { return o.Kind == kind })
}

// NotSupported returns facts that consist of one obstacle of the kind Unsupported.
func NotSupported(format string, args ...any) (f Facts) {
	f.Mark(Unsupported, format, args...)
	return f
}

// All returns a copy of the obstacles of these kinds in the order of the list, or nil.
func (f Facts) All(kinds ...record.ObstacleKind) (found []record.Obstacle) {
	for _, o := range f.Obstacles {
		if slices.Contains(kinds, o.Kind) {
			found = append(found, o)
		}
	}
	return found
}

// Cause returns the causes of all obstacles of a kind as one text, or "".
func (f Facts) Cause(kind record.ObstacleKind) (cause string) {
	for _, o := range f.All(kind) {
		cause = agent.JoinReasons(cause, o.Cause)
	}
	return cause
}

// The methods below hide the embedded fields of the same names. The agent makes those fields from the obstacles, so a driver that
// sets one must not compile.

// UnsafeToStop returns the causes of the kind Unsafe.
func (f Facts) UnsafeToStop() string { return f.Cause(Unsafe) }

// OtherWork returns the obstacles that AddWork has added.
func (f Facts) OtherWork() []record.Obstacle { return f.All(record.ObstacleWork) }

// Caveats returns the obstacles that refuse a run or make it warn, whatever the server's hand-over mode is. See record.Caveat.Forbids. A
// caveat that was added without actions applies to hand-overs and stops.
func (f Facts) Caveats() []record.Obstacle {
	caveats := f.All(record.ObstacleUnsupported, record.ObstacleDataLoss, record.ObstacleLostSlot, record.ObstacleRisk)
	for i := range caveats {
		if len(caveats[i].Actions) == 0 {
			caveats[i].Actions = append([]string{record.ActionHandOver}, record.StopActions...)
		}
	}
	return caveats
}
