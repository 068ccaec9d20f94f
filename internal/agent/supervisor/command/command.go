// Package command is the supervisor of a server that a user's own command restarts.
package command

import (
	"context"
	"errors"

	"github.com/replicante-io/playbooks/internal/agent/process"
	"github.com/replicante-io/playbooks/internal/agent/supervisor"
)

// Supervisor restarts a server by an action of the agent's file. The embedded supervisor, which may be supervisor.None, answers the other
// questions.
type Supervisor struct {
	supervisor.Supervisor
	Action string
	Reaper *process.Reaper // may be nil
}

func (s Supervisor) String() string {
	if s.Ref() == (supervisor.Ref{}) {
		return "action " + s.Action
	}
	return s.Supervisor.String()
}

// Traits implements supervisor.Supervisor.
func (s Supervisor) Traits() supervisor.Traits {
	traits := s.Supervisor.Traits()
	traits.Restarts, traits.Indirect = true, true
	return traits
}

// Restart implements supervisor.Supervisor.
func (s Supervisor) Restart(ctx context.Context, o supervisor.Order) error {
	return o.Action.Command(ctx, s.Action)
}

// State adds the processes that commands have left in the background. It returns those after an error too.
func (s Supervisor) State(ctx context.Context) (supervisor.State, error) {
	state, err := s.Supervisor.State(ctx)
	for _, orphan := range s.Reaper.Orphans() {
		state.Background = append(state.Background, supervisor.Process(orphan))
	}
	if errors.Is(err, errors.ErrUnsupported) {
		err = nil
	}
	return state, err
}
