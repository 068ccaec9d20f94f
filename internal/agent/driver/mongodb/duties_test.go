//go:build outside

package mongodb

import (
	"slices"
	"testing"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/statustest"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/wait"
)

func TestTheRoleGoesToAMemberThatDeletesExpiredDocuments(t *testing.T) {
	t.Parallel()
	l := replicated(drivertest.NewLab(t), nil, nil, nil)
	d := l.open(l.Servers[0])
	restart := driver.Restart{Facts: l.await(d, "the first member leads", leading), HandsOver: true}
	restart.Facts.PID, _ = machine.Listener(l.addresses[0])
	l.do(l.Servers[0], &root, "grantPrivilegesToRole", "replicante", privilege("getParameter"))
	want := func(harms, barred int) {
		t.Helper()
		wait.Until(t, "the prediction knows the successors", func() bool {
			p, err := d.(driver.Predictor).Predict(t.Context(), restart)
			return err == nil && len(p.Undecided) == 0 && len(p.Harms) == harms && len(p.Successors) == barred
		})
	}
	want(0, 0)
	l.do(l.Servers[1], &root, "setParameter", 1, bson.M{"ttlMonitorEnabled": false})
	l.do(l.Servers[2], &root, "setParameter", 1, bson.M{"ttlMonitorEnabled": false})
	want(1, 2)
	l.do(l.Servers[2], &root, "setParameter", 1, bson.M{"ttlMonitorEnabled": true})
	want(0, 1)
	l.Must(d.HandOver(t.Context(), statustest.Notes{}))
	if now := l.Primaries(t.Context()); !slices.Equal(now, l.Servers[2:]) {
		t.Errorf("want the last member as the primary; got %v", now)
	}
}
