package driver_test

import (
	"testing"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/record"
)

func TestAFormerReplicaIsAPrimaryOnlyWithEvidence(t *testing.T) {
	type former = driver.FormerReplica
	const writable, follows = driver.UpstreamWritable, driver.UpstreamFollows
	for name, row := range map[string]struct {
		former            former
		primary, promoted bool
	}{
		"read-only beside its primary":                   {former{Upstream: writable}, false, false},
		"read-only while its primary is down":            {former{}, false, false},
		"detached by a command, and still read-only":     {former{Upstream: writable, Detached: true}, false, false},
		"read-only in the middle of a chain":             {former{Upstream: writable, HasReplicas: true}, false, false},
		"writable, but unused":                           {former{Upstream: writable, Writable: true}, false, false},
		"writable while its primary is down":             {former{Writable: true}, true, false},
		"halfway through a failover":                     {former{Detached: true}, true, false},
		"restarted read-only after an unseen failover":   {former{HasReplicas: true}, true, false},
		"promoted beside its primary":                    {former{Upstream: writable, Writable: true, Detached: true}, true, true},
		"clients write to it":                            {former{Upstream: writable, Writable: true, Written: true}, true, true},
		"writable in the middle of a chain":              {former{Upstream: writable, Writable: true, HasReplicas: true}, false, false},
		"its former source follows it, even if unusable": {former{Upstream: follows}, true, true},
	} {
		f := driver.Facts{HandOverMode: driver.CannotHandOver,
			Info: agent.Info{Status: wire.StatusHealthy, Role: record.RolePrimary, Shards: []agent.Shard{{Role: record.RolePrimary}}}}
		row.former.Judge(&f, "follow again")
		if (f.Role == record.RolePrimary) != row.primary || f.Shards[0].Role != f.Role || row.former.Promoted() != row.promoted {
			t.Errorf("%s: want primary %t, for good %t; got %s, %t", name, row.primary, row.promoted, f.Role, row.former.Promoted())
		}
		if f.WhyStatus().Value().NeedsPerson() == row.primary {
			t.Errorf("%s: want a person needed only without evidence; got %q", name, f.Reason)
		}
		if protected := f.HandOverMode == driver.CannotHandOver; protected != (row.primary || row.former.Writable) {
			t.Errorf("%s: want only a primary or a writable server protected; got %t", name, protected)
		}
	}
}
