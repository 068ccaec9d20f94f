package service

import (
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/recorded"
	"github.com/replicante-io/playbooks/internal/agent/units"
)

func TestOnlyKnownStatesOfAUnitCountAsHealthyOrDown(t *testing.T) {
	for _, c := range []struct {
		active, sub string
		died        bool
		want        string
	}{
		{"active", "running", false, "HEALTHY"},
		{"reloading", "reload-notify", false, "HEALTHY"},
		{"refreshing", "mounting", false, "HEALTHY"},
		{"activating", "start", false, "JOINING"},
		{"activating", "auto-restart", false, "UNAVAILABLE"},
		{"activating", "auto-restart-queued", false, "UNAVAILABLE"},
		{"failed", "failed", false, "UNAVAILABLE"},
		{"active", "exited", true, "UNAVAILABLE"},
		{"active", "exited", false, " unit db has no process"},
		{"moving", "running", false, `UNKNOWN the state of unit db is "moving"`},
		{"active", "dozing", false, `UNKNOWN the substate of unit db is "dozing"`},
	} {
		f := judge("db", units.Unit{Loaded: true, Active: c.active, Sub: c.sub, Died: c.died})
		if got := f.Status + " " + f.Reason + f.Cause(driver.Unsupported); !strings.HasPrefix(got, c.want) {
			t.Errorf("want %+v; got %q", c, got)
		}
	}
}

func TestEachFaultOfAUnitHasItsKey(t *testing.T) {
	for _, row := range []struct {
		unit units.Unit
		want string
	}{
		{units.Unit{}, "unit"},
		{units.Unit{Loaded: true, Active: "active", Sub: "exited"}, "unit"},
		{units.Unit{Loaded: true, Active: "active", Sub: "exited", Died: true}, "server_down"},
		{units.Unit{Loaded: true, Active: "failed", Sub: "failed"}, "server_down"},
		{units.Unit{Loaded: true, Active: "activating", Sub: "start"}, "starting"},
	} {
		f := judge("db", row.unit)
		recorded.Values(t, append(f.Reasons, f.Obstacles...), row.want)
	}
}
