package datastore

import (
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/agent/internal/driver"
	"github.com/replicante-io/playbooks/agent/internal/units"
)

func TestAUnitsTimeoutIsARiskOnlyIfTheServerMayExceedIt(t *testing.T) {
	const limit = 90 * time.Second
	for _, c := range []struct {
		unit  units.Unit
		bytes int64
		want  string
	}{
		{units.Unit{Type: "notify", StartTimeout: limit, StopTimeout: limit, LastStart: 10 * time.Second}, 1 << 30, ""},
		{units.Unit{Type: "notify", StartTimeout: limit, LastStart: time.Minute}, 0, "its last start"},
		{units.Unit{Type: "notify", StartTimeout: limit}, 5 << 30, "loading its data"},
		{units.Unit{Type: "notify", LastStart: time.Hour}, 1 << 40, ""},
		{units.Unit{Type: "simple", StartTimeout: limit}, 1 << 40, ""},
		{units.Unit{Type: "simple", StopTimeout: limit}, 5 << 30, "raise TimeoutStopSec"},
	} {
		got := timeoutRisk("db", c.unit, &driver.Facts{LoadBytes: c.bytes, SaveBytes: c.bytes}).Error()
		if !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("want %+v; got %q", c, got)
		}
	}
}
