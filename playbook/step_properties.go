package playbook

import (
	"slices"

	"github.com/replicante-io/playbooks/record"
)

// The run engine uses these properties, so that it does not have to refer to built-in actions or steps by name. Each property is
// derived from the step's keys, so it also applies to the playbook copies in stored runs.

// AwaitedEffect returns the effect on the node that the step's wait_for implies, or "" if it implies none.
func (s *Step) AwaitedEffect() record.Effect {
	switch {
	case s.WaitFor == nil || s.WaitFor.Kind == EffectTrue:
		return ""
	case s.IsHold():
		return record.EffectStop
	}
	return record.Effect(s.WaitFor.Kind)
}

// CaveatKind returns the action kind whose caveats apply to the step. A hold step has no action, so it gets the caveats for taking a
// node out of service.
func (s *Step) CaveatKind() string {
	if s.IsHold() {
		return record.ActionLeave
	}
	return s.Action
}

// HandsOver reports whether the step moves the primary role to another node with the built-in action.
func (s *Step) HandsOver() bool { return s.Action == record.ActionHandOver }

// OrdersReboot reports whether the step is the built-in reboot.
func (s *Step) OrdersReboot() bool { return s.Action == record.ActionReboot }

// ChangesSeries reports whether a step of the playbook upgrades to another release series with the built-in action.
func (s *Spec) ChangesSeries() bool {
	for _, step := range s.AllSteps {
		if step.Action == record.ActionUpgradeSeries {
			return true
		}
	}
	return false
}

// StopsServer reports whether the step's action is a built-in action that stops the datastore.
func (s *Step) StopsServer() bool { return slices.Contains(record.StopActions, s.Action) }

// StopsServer reports whether one of the stage's steps stops the datastore with a built-in action.
func (s *Stage) StopsServer() bool {
	return slices.ContainsFunc(s.Steps, func(step Step) bool { return step.StopsServer() })
}

// IsFollowUp reports whether the step only examines the start after an earlier step's stop. A run skips such a step if it has not
// stopped the node, or if the node's agent lacks the action.
func (s *Step) IsFollowUp() bool { return s.Action == record.ActionCheckStart }

// Starting returns a copy of a follow-up step that first starts the server, and then examines that start.
func (s *Step) Starting() *Step {
	starting := *s
	starting.Action = record.ActionRestart
	return &starting
}
