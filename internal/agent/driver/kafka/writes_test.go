package kafka

import (
	"testing"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver/recorded"
)

func TestWritesAreDownIfAPartitionFailsUnannounced(t *testing.T) {
	elsewhere := func(leader int32, minInSync int, adding ...int32) func(*answers) {
		return func(a *answers) {
			a.Degraded = []partition{{Topic: "far", Leader: leader, Replicas: append([]int32{5, 6}, adding...), Adding: adding, InSync: []int32{5}, MinInSync: minInSync}}
		}
	}
	offline := func(a *answers) { a.Partitions[0].Leader = -1 }
	for _, row := range []struct {
		name, recording string
		change          func(*answers)
		writes, work    string
	}{
		{"healthy", "broker", nil, "up:", ""},
		{"one replica is out of sync", "other-out-of-sync", nil, "up:", ""},
		{"no leader", "broker", offline, "down: There is no leader for numbers-0…1, 2, 3.…can lose", ""},
		{"too few in sync", "broker", func(a *answers) { a.Partitions[0].InSync = []int32{3} }, "down: …numbers-0…back: 1, 2.", ""},
		{"no leader on other brokers", "broker", elsewhere(-1, 1), "down: …far-0", ""},
		{"degraded on other brokers", "broker", elsewhere(5, 1), "up:", ""},
		{"announced, with one replica", "single-replica", offline, "", ""},
		{"announced, with two replicas", "broker", elsewhere(5, 2), "", ""},
		{"a new replica is no spare", "broker", elsewhere(5, 2, 7), "", ""},
		{"an announced outage hides no other", "broker", func(a *answers) { elsewhere(5, 2)(a); offline(a) }, "down: …numbers-0.", ""},
		{"never writable", "broker", elsewhere(5, 3), "up:", ""},
		{"offline, with fewer replicas than the minimum", "broker", elsewhere(-1, 3), "", ""},
		{"unknown minimum", "broker", elsewhere(5, 0), "", ""},
		{"a dead leader is still listed", "combined", func(a *answers) { a.fetched(3, time.Minute, time.Minute) }, "", ""},
		{"stale metadata", "broker", func(a *answers) { offline(a); a.fetched(3, 0, time.Minute) }, "", ""},
		{"no quorum", "no-quorum", offline, "", ""},
		{"controller", "controller", nil, "", ""},
		{"reassignment", "reassignment", func(a *answers) { a.Partitions = a.Partitions[:1] }, "up:", "resharding: a reassignment is moving lonely-0"},
	} {
		t.Run(row.name, func(t *testing.T) {
			a := recorded.Load[answers](t, row.recording)
			if row.change != nil {
				row.change(&a)
			}
			recorded.WritesAndWork(t, judge(a, testMaxLag), row.writes, row.work)
		})
	}
}
