package tunnel

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/replicante-io/playbooks/election"
)

func TestTheAgentsOfADepartedReplicaGetTimeToMove(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var members atomic.Value
		both := []election.Leader{{Instance: "other"}, {Instance: "self"}}
		members.Store(both)
		h := NewHub(HubConfig{Instance: "self", Replicas: func() []election.Leader { return members.Load().([]election.Leader) }, Log: hclog.NewNullLogger()})
		go h.Run(t.Context())
		for _, step := range []struct {
			name, instance string
			members        []election.Leader
			lasts          time.Duration
			gone, overdue  bool
		}{
			{"it is a member", "other", both, time.Minute, false, false},
			{"etcd has lost all members", "other", nil, time.Minute, true, false},
			{"its agents are moving", "other", both[1:], 8 * time.Second, true, false},
			{"they should have moved", "other", both[1:], 3 * time.Second, true, true},
			{"it is back", "other", both, time.Second, false, false},
			{"it was never seen", "earlier", both, 0, true, false},
			{"it stays away", "earlier", both, time.Minute, true, true},
		} {
			members.Store(step.members)
			time.Sleep(step.lasts)
			if gone, overdue := h.Departed(step.instance); gone != step.gone || overdue != step.overdue {
				t.Errorf("%s: want gone %t and overdue %t; got %t and %t", step.name, step.gone, step.overdue, gone, overdue)
			}
		}
	})
}
