package record

import (
	"slices"
	"time"
)

// Obstacle is a NodeReason of the kind ReasonMustNotStop in the form that Upkeep.Lasting has.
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
	ObstacleBadBoot       ObstacleKind = CodeBadBoot
)

// Concerns reports whether the obstacle applies to an action that takes the node out of service.
func (o *Obstacle) Concerns(action string) bool {
	return len(o.Actions) == 0 || slices.Contains(o.Actions, action)
}
