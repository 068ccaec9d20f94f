package condition

import (
	"testing"
	"time"

	"github.com/replicante-io/playbooks/record"
)

func TestAnUnfinishedUpgradeIsAFinding(t *testing.T) {
	type changes = []func(*Facts)
	runs := func(driver string, versions ...string) func(*Facts) {
		return func(f *Facts) {
			for i, n := range f.Nodes {
				n.Upkeep.Driver, n.StoreVersion = driver, versions[i]
			}
		}
	}
	tooOld := func(f *Facts) {
		f.Nodes[2].Reasons = []record.NodeReason{{Kind: record.ReasonMustNotStop, Key: record.ReasonTooOld, Obstacle: record.ObstacleRisk, Lasting: true, Cause: "why"}}
	}
	lags := func(f *Facts) {
		for _, n := range f.Nodes {
			n.Upkeep.Unfinalized = &record.Unfinalized{Setting: "featureCompatibilityVersion", Value: "7.0", Command: "raise"}
		}
	}
	held := func(f *Facts) {
		f.Add(&record.Run{State: record.RunRunning, Hold: &record.Hold{Node: "n1", State: record.HoldGranted}})
	}
	redis, mongodb := runs("redis", "7.4.1", "7.4.1", "7.0.15"), runs("mongodb", "7.0.5", "8.0.4", "7.0.5")
	for name, c := range map[string]struct {
		changes changes
		lasts   time.Duration
		want    string
	}{
		"a replica behind its primary":     {changes{redis, tooOld}, time.Minute, "error replica_too_old [n2]"},
		"the same during a run":            {changes{redis, tooOld, func(f *Facts) { f.Busy = true }}, time.Hour, ""},
		"the same during a hold":           {changes{redis, tooOld, held}, time.Hour, ""},
		"a first node that is watched":     {changes{mongodb}, 23 * time.Hour, ""},
		"an upgrade that is forgotten":     {changes{mongodb}, day, "warning mixed_series [n0 n2]"},
		"nothing to finalize while mixed":  {changes{mongodb, lags}, time.Hour, ""},
		"an upgrade that is not finalized": {changes{runs("mongodb", "8.0.4", "8.0.4", "8.0.5"), lags}, 0, "note upgrade_not_finalized []"},
		"minor releases of OpenSearch":     {changes{runs("opensearch", "2.18.0", "2.19.1", "2.19.1")}, 2 * day, ""},
		"an unknown version":               {changes{runs("redis", "7.4.1", "", "7.4.1")}, 2 * day, ""},
		"a node that is disabled":          {changes{redis, func(f *Facts) { f.Nodes[2].Disabled = true }}, 2 * day, "warning node_disabled [n2]"},
	} {
		f := sound(3)
		for _, change := range c.changes {
			change(f)
		}
		if got := listed(after(f, record.ConditionRecord{}, c.lasts)); got != c.want {
			t.Errorf("%s: want %q; got %q", name, c.want, got)
		}
	}
}
