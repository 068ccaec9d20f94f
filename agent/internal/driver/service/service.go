// Package service is the generic driver for any server with a systemd unit. It only knows whether the unit is running.
package service

import (
	"context"
	"errors"
	"fmt"

	"github.com/replicante-io/playbooks/agent/internal/driver"
	"github.com/replicante-io/playbooks/agent/wire"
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
	driver.Plain
	config driver.Config
}

func (s *service) Status(ctx context.Context) (f driver.Facts, err error) {
	name := s.config.Unit
	unit, err := s.config.Systemd.Unit(ctx, name)
	if err != nil {
		return f, err
	}
	switch {
	case !unit.Loaded:
		f.Unsupported = "there is no unit " + name
	case unit.Active == "active" && unit.Sub == "exited":
		f.Unsupported = "unit " + name + " has no process; name the unit that contains the server"
	case unit.Active == "active" || unit.Active == "reloading":
		f.Status, f.StartID, f.PID = wire.StatusHealthy, unit.InvocationID, unit.PID
	case unit.Active == "activating" && unit.Sub != "auto-restart":
		f.Status, f.Reason = wire.StatusJoining, "unit "+name+" is starting"
	default:
		f.Status, f.Reason = wire.StatusUnavailable, fmt.Sprintf("unit %s is %s (%s)", name, unit.Active, unit.Sub)
	}
	return f, nil
}

func (s *service) Peers(context.Context) (map[string]error, error) { return nil, nil }

func (s *service) Close() {}
