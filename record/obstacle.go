package record

import (
	"slices"
	"time"
)

// Obstacle is a reason not to stop a node's server. An agent makes Node.UnsafeToStop, Upkeep.OtherWork and Upkeep.Caveats from its
// obstacles, and Node.Obstacles reads those fields back.
type Obstacle struct {
	Kind ObstacleKind `json:"kind"`
	// Cause is a clause, such as "it is the only copy".
	Cause string `json:"cause"`
	// Advice has whole sentences, and may be empty. Advice that suggests a command says what the command can lose.
	Advice string `json:"advice,omitempty"`
	// Since is when the obstacle began, on the node's clock. It is zero if that is unknown.
	Since time.Time `json:"since,omitzero"`
	// Work is set for ObstacleWork.
	Work WorkKind `json:"work,omitempty"`
	// Actions limits the obstacle to these action kinds. If it is empty, the obstacle applies to every stop.
	Actions []string `json:"actions,omitempty"`
}

// ObstacleKind says what an obstacle means for a run.
type ObstacleKind string

// A run waits for these obstacles to end.
const (
	ObstacleUnsafe ObstacleKind = "unsafe" // It usually ends by itself, as when a replica is catching up.
	ObstacleWork   ObstacleKind = "work"   // A stop would break other work, such as a backup.
)

// These obstacles are caveats. They refuse a run, or make it warn.
const (
	ObstacleUnsupported   ObstacleKind = CodeUnsupported
	ObstacleDataLoss      ObstacleKind = CodeDataLoss
	ObstacleLostSlot      ObstacleKind = CodeLostSlot
	ObstacleSharedMachine ObstacleKind = CodeSharedMachine
	ObstacleNoHandOver    ObstacleKind = CodeNoHandOver
	ObstacleKeepsRole     ObstacleKind = CodeKeepsRole
	ObstacleDowntime      ObstacleKind = CodeDowntime
	ObstacleOffline       ObstacleKind = "offline" // a downtime during which some data cannot even be read
	ObstacleRisk          ObstacleKind = CodeRisk
)

// Obstacles returns the reasons not to stop the node, from the report of an agent of any version.
func (n *Node) Obstacles() (all []Obstacle) {
	if cause := n.Objection(); cause != "" {
		all = append(all, Obstacle{Kind: ObstacleUnsafe, Cause: cause}.split(n.Upkeep.Parts(cause)))
	}
	if n.Upkeep == nil {
		return all
	}
	if cause := n.Upkeep.HandOverBlocked; cause != "" {
		all = append(all, Obstacle{Kind: ObstacleUnsafe, Cause: cause, Actions: []string{ActionHandOver}}.split(n.Upkeep.Parts(cause)))
	}
	for _, w := range n.Upkeep.OtherWork {
		all = append(all, Obstacle{Kind: ObstacleWork, Cause: w.What, Advice: w.Advice, Since: w.Since, Work: w.Kind})
	}
	for _, c := range n.Upkeep.Caveats {
		kind := ObstacleKind(c.Code)
		if c.Offline {
			kind = ObstacleOffline
		}
		all = append(all, Obstacle{Kind: kind, Cause: c.Message, Actions: c.Actions}.split(c.Reason))
	}
	return all
}

// split moves the advice out of the cause, if the agent has sent the parts.
func (o Obstacle) split(sent *Reason) Obstacle {
	if parts := sent.Of(o.Cause); parts != nil {
		o.Cause, o.Advice = parts.Cause, parts.AdviceSentence()
	}
	return o
}

// Concerns reports whether the obstacle applies to an action that takes the node out of service.
func (o *Obstacle) Concerns(action string) bool {
	return len(o.Actions) == 0 || slices.Contains(o.Actions, action)
}
