//go:build outside

package mongodb

import (
	"strings"
	"testing"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/wait"
)

func TestADelayedMemberThatLacksANewUserAdvisesWaiting(t *testing.T) {
	t.Parallel()
	l := replicated(drivertest.NewLab(t), nil, bson.M{"priority": 0, "votes": 0, "hidden": true, "secondaryDelaySecs": 25})
	late, invitation := l.Servers[1], l.Invite()
	late.Datastore = strings.Replace(late.Datastore, "user: replicante", "user: newcomer", 1)
	f := l.Attach()
	l.await(l.open(late), "the delayed member is healthy", free)
	const advised = "wait until that delay has passed"
	if printed, ok := f.Check(late); ok || !strings.Contains(printed, "createUser") || strings.Contains(printed, advised) {
		t.Errorf("want the advice to create a user that no member has; got:\n%s", printed)
	}

	l.do(l.Servers[0], &root, "createUser", "newcomer", bson.M{"pwd": drivertest.Password, "roles": bson.A{"replicante"}})
	check := func() (string, bool) { return f.Check(late) }
	join := func() (string, bool) { return invitation.Join(late, Kind.Name, l.address(late), "--user", "newcomer") }
	for _, command := range []func() (string, bool){check, join} {
		if printed, ok := command(); ok || strings.Contains(printed, "createUser") || !strings.Contains(printed, "25s") || !strings.Contains(printed, advised) {
			t.Fatalf("want only the advice to wait for 25s; got:\n%s", printed)
		}
	}
	wait.Until(t, "repliagent check passes", func() bool {
		_, ok := check()
		return ok
	})
	if printed, ok := join(); !ok {
		t.Errorf("want join to succeed after the delay; got:\n%s", printed)
	}
}
