package datastore

import (
	"context"
	"errors"
	"testing"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/internal/release"
)

// upgrader has one answer to StartsAs.
type upgrader struct {
	driver.Upgrader
	answer error
}

func (u upgrader) StartsAs(context.Context, driver.Facts, release.Release) error { return u.answer }

func TestADoubtAboutAnotherVersionHidesNoCertainFailureOfItsStart(t *testing.T) {
	doubt, certain := errors.New("the query has failed"), driver.WontStart(reason.Errorf("a plugin is too old"))
	for _, c := range []struct {
		name            string
		driver, program error
		harms           int
		notChecked      bool
	}{
		{"neither", nil, nil, 0, false},
		{"a doubt", doubt, nil, 0, true},
		{"a certain failure", certain, nil, 1, false},
		{"both", doubt, certain, 1, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			d := &Datastore{kind: driver.Kind{Name: "opensearch"}, server: &server{driver: upgrader{answer: c.driver}}}
			var status serverStatus
			var p prediction
			var a machineAnswer
			status.StoreVersion, p.Program = "2.19.1", &driver.NextProgram{Changed: true, Version: "2.19.2", WontStart: c.program}
			d.checkNextVersion(t.Context(), &status, &p, nil, &a)
			if len(a.harms) != c.harms || (p.NotChecked != "") != c.notChecked {
				t.Errorf("want %d harms, and a doubt: %t; got %+v and %q", c.harms, c.notChecked, a.harms, p.NotChecked)
			}
		})
	}
}
