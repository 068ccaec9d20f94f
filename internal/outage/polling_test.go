package outage

import (
	"strconv"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/record"
)

// fleet has a tracker for each cluster.
type fleet map[string]*Tracker

// fail adds a cluster with one node, whose writes go down.
func (f fleet) fail(cluster string, at time.Time) {
	f[cluster] = NewTracker(nil, at)
	f[cluster].Key(&record.Node{NodeID: "primary", Status: record.StatusUnavailable, Upkeep: &record.Upkeep{Driver: "redis", Writes: down}}, at)
	f[cluster].Judge(at)
}

func failedFleet(clusters int) fleet {
	f := fleet{}
	for i := range clusters {
		f.fail(strconv.Itoa(i), timeAt(0))
	}
	return f
}

func TestAFewOutagesAreAskedEachSecond(t *testing.T) {
	f := failedFleet(64)
	for second := 1; second <= 60; second++ {
		if asked := len(TakeDue(f, timeAt(second))); asked != 64 {
			t.Fatalf("second %d: %d of 64 nodes are asked", second, asked)
		}
	}
}

func TestManyOutagesTakeTurnsAndANewOneIsAskedEachSecond(t *testing.T) {
	f, askedAt := failedFleet(1000), map[string]int{}
	for second := 1; second <= 120; second++ {
		if second == 20 {
			f.fail("new", timeAt(second))
		}
		due := TakeDue(f, timeAt(second))
		if len(due) > 400 {
			t.Fatalf("second %d: %d nodes are asked", second, len(due))
		}
		for _, node := range due {
			askedAt[node.Cluster] = second
		}
		for cluster := range f {
			if idle := second - askedAt[cluster]; idle >= 4 || cluster == "new" && second <= 80 && idle > 0 {
				t.Fatalf("second %d: cluster %s was last asked at second %d", second, cluster, askedAt[cluster])
			}
		}
	}
}

func TestALateCallAsksAllThatAreOverdue(t *testing.T) {
	if asked := len(TakeDue(failedFleet(1000), timeAt(4))); asked != 1000 {
		t.Errorf("%d of 1000 nodes are asked", asked)
	}
}
