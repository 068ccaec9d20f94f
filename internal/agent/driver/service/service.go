// Package service is the generic driver for any server with a supervisor, such as a systemd unit. It only knows whether the server runs.
package service

import (
	"context"
	"errors"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/internal/agent/supervisor"
	"github.com/replicante-io/playbooks/record"
)

// Kind describes the driver.
var Kind = driver.Kind{
	Name:   "service",
	Rights: func(driver.Config) string { return "" },
	Open: func(c driver.Config) (driver.Driver, error) {
		if c.Supervisor.Ref() == (supervisor.Ref{}) {
			return nil, errors.New("it needs datastore.unit")
		}
		return &service{config: c}, nil
	},
}

type service struct {
	driver.Base
	config driver.Config
}

func (s *service) Status(ctx context.Context) (driver.Facts, error) {
	state, err := s.config.Supervisor.State(ctx)
	if err != nil {
		return driver.Facts{}, err
	}
	return judge(s.config.Supervisor.String(), state), nil
}

// judge never sets RestartCures. A server that a restart can repair is UNAVAILABLE, and runs take such a node first anyway.
func judge(name string, state supervisor.State) (f driver.Facts) {
	switch state.Phase {
	case supervisor.Absent:
		f.Mark(driver.Unsupported, reason.New(record.ReasonUnit, "there is no %s", name).On("missing"))
	case supervisor.Unknown:
		f.NotKnown("the state of "+name, state.Text)
	case supervisor.Hollow:
		f.Mark(driver.Unsupported, reason.New(record.ReasonUnit, "%s has no process", name).On("no process").Advise("name the unit that contains the server"))
	case supervisor.Running:
		f.Status, f.StartID, f.PID = wire.StatusHealthy, state.RunID, state.PID
	case supervisor.Starting:
		f.Degrade(wire.StatusJoining, reason.New(record.ReasonStarting, "%s is starting", name))
	default:
		f.Degrade(wire.StatusUnavailable, reason.New(record.ReasonServerDown, "%s is %s", name, state.Text))
	}
	return f
}

func (s *service) Peers(context.Context) (map[string]error, error) { return nil, nil }

func (s *service) Close() {}
