// Package service is the generic driver for any server with a systemd unit. It only knows whether the unit is running.
package service

import (
	"context"
	"errors"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/internal/agent/units"
	"github.com/replicante-io/playbooks/record"
)

// Kind describes the driver.
var Kind = driver.Kind{
	Name:   "service",
	Rights: func(driver.Config) string { return "" },
	Open: func(c driver.Config) (driver.Driver, error) {
		if c.Unit == "" {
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
	unit, err := s.config.Systemd.Unit(ctx, s.config.Unit)
	if err != nil {
		return driver.Facts{}, err
	}
	return judge(s.config.Unit, unit), nil
}

// judge never sets RestartCures. A unit that a restart can repair is UNAVAILABLE, and runs take such a node first anyway.
func judge(name string, unit units.Unit) (f driver.Facts) {
	switch {
	case !unit.Loaded:
		f.Mark(driver.Unsupported, reason.New(record.ReasonUnit, "there is no unit %s", name).On("missing"))
	case !f.Knows("the state of unit "+name, unit.Active, "active", "reloading", "refreshing", "activating", "deactivating", "inactive", "failed", "maintenance"):
	case unit.Active == "active" && !f.Knows("the substate of unit "+name, unit.Sub, "running", "exited"):
	case unit.Died:
		f.Degrade(wire.StatusUnavailable, reason.New(record.ReasonServerDown, "the processes of unit %s have exited", name))
	case unit.Sub == "exited":
		f.Mark(driver.Unsupported, reason.New(record.ReasonUnit, "unit %s has no process", name).On("no process").Advise("name the unit that contains the server"))
	case unit.IsActive():
		f.Status, f.StartID, f.PID = wire.StatusHealthy, unit.InvocationID, unit.PID
	case unit.Active == "activating" && !unit.AwaitsRestart():
		f.Degrade(wire.StatusJoining, reason.New(record.ReasonStarting, "unit %s is starting", name))
	default:
		f.Degrade(wire.StatusUnavailable, reason.New(record.ReasonServerDown, "unit %s is %s (%s)", name, unit.Active, unit.Sub))
	}
	return f
}

func (s *service) Peers(context.Context) (map[string]error, error) { return nil, nil }

func (s *service) Close() {}
