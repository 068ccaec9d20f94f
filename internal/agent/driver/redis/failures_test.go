//go:build integration

package redis

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/statustest"
	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
)

// driver opens the driver of a server, with its Sentinel if it has one.
func (l *lab) driver(i int) statustest.Watcher {
	c := driver.Config{TLS: l.ClientTLS(), MaxLag: 5 * time.Second,
		Login: driver.Login{Address: l.clients[i].Options().Addr, User: "replicante", Password: drivertest.Password}}
	if l.sentinels != nil {
		c.Keys = map[string]string{"sentinel.address": l.sentinels[i].Options().Addr, "sentinel.user": "watcher", "sentinel.password": "sentinel-password"}
	}
	return statustest.Open(l.T, Kind, c)
}

// allow resets the driver's user on server i to its usual rights, and applies an optional change such as -replicaof.
func (l *lab) allow(i int, change string) {
	l.Helper()
	l.Must(l.clients[i].ACLSetUser(l.Context(), "replicante", strings.Fields("-@all "+serverRights+" "+change)...).Err())
}

func (l *lab) leads(i int) bool {
	return strings.Contains(l.clients[i].Info(l.Context()).Val(), "role:master")
}

func mayHandOver(f driver.Facts) bool {
	return statustest.Free(f) && f.HandOverMode == driver.CanHandOver
}

func TestEachRefusedCommandOfAHandOverBySentinelIsReported(t *testing.T) {
	t.Parallel()
	l, ctx := replicated(drivertest.NewLab(t), testenv.Redis(t), "", "", "").watch(), t.Context()
	d := l.driver(0)
	for _, refused := range []struct{ right, named string }{
		{"client|pause", "client|pause"}, {"client|unpause", "client|unpause"}, {"client", "client|"}, {"replicaof", "replicaof"},
		{"config|rewrite", "config|rewrite"}, {"acl|dryrun -replicaof", "replicaof"}, {"acl|dryrun -client|unpause", "client|unpause"},
	} {
		t.Log("the driver lacks the right", refused.right)
		d.Await("may hand its role over", mayHandOver)
		l.allow(0, "-"+refused.right)
		notes := statustest.Notes{}
		err := d.HandOver(ctx, notes)
		statustest.Fails(t, err, "NOPERM", refused.named)
		if _, is := errors.AsType[*driver.NotBegunError](err); !is {
			t.Fatalf("want a hand-over that has not begun; got %v", err)
		}
		l.Must(d.Finish(ctx, notes))
		if err := l.Paused(ctx); err != nil || !l.leads(0) || l.leads(1) {
			t.Fatalf("want the same primary, and no pause; got %v", err)
		}
	}

	t.Log("the rights are taken away in the middle of the hand-over")
	l.allow(0, "")
	d.Await("may hand its role over", mayHandOver)
	notes := statustest.Notes{}
	l.Must(d.HandOver(ctx, notes))
	l.allow(0, "-replicaof")
	statustest.Fails(t, d.Finish(ctx, notes), "writes are paused", "NOPERM", "replicaof")
	soon, cancel := context.WithTimeout(ctx, 300*time.Millisecond)
	defer cancel()
	if l.Write(soon, 1) == nil {
		t.Fatal("want the old primary to acknowledge no write")
	}
	l.allow(0, "-client|unpause -config|rewrite")
	statustest.Fails(t, d.Finish(ctx, notes), "resume writes", "NOPERM", "client|unpause")
	l.allow(0, "-config|rewrite")
	l.Must(d.Finish(ctx, notes))
	notes.Warned(t)
	if !strings.HasSuffix(l.file(0), fmt.Sprintln("replicaof 127.0.0.1", l.ports[1])) {
		t.Errorf("want the driver to add replicaof itself; got:\n%s", l.file(0))
	}
	if err := l.Paused(ctx); err != nil || l.leads(0) || !l.leads(1) {
		t.Fatalf("want the other server as the only primary, and no pause; got %v", err)
	}
}

func TestAFailoverOfTheClusterThatIsRefusedOrGetsNoVotesIsReported(t *testing.T) {
	t.Parallel()
	l, ctx := clustered(drivertest.NewLab(t), testenv.Redis(t), ""), t.Context()
	d := l.driver(0)
	d.Await("may hand its role over", mayHandOver)
	l.driver(3).Await("is healthy", statustest.Free)
	l.allow(3, "-cluster|failover")
	l.driver(0).Await("is refused", func(f driver.Facts) bool { return strings.Contains(fmt.Sprint(f.Caveats()), "+cluster|failover") })
	statustest.Fails(t, d.HandOver(ctx, statustest.Notes{}), "NOPERM", "cluster|failover")
	l.allow(3, "")

	thaw, thawOther := l.servers[1].Freeze(), l.servers[2].Freeze()
	statustest.Fails(t, d.HandOver(ctx, statustest.Notes{}), "has not taken over")
	thaw()
	thawOther()
	wait.For(t, "the pause has ended", func() error { return l.Paused(ctx) })
	if !l.leads(0) || l.leads(3) {
		t.Fatal("want the same primary")
	}

	d.Await("may hand its role over", mayHandOver)
	wait.For(t, "the hand-over succeeds", func() error { return d.HandOver(ctx, statustest.Notes{}) })
	if l.leads(0) || !l.leads(3) {
		t.Fatal("want the replica as the only primary of the shard")
	}
}

func TestWhatCannotBeDoneOrCheckedInPlainReplicationIsReported(t *testing.T) {
	t.Parallel()
	l, ctx := replicated(drivertest.NewLab(t), testenv.Redis(t), "", "", ""), t.Context()
	primary, replica := l.driver(0), l.driver(1)

	t.Log("the driver may not ask whether Sentinel watches the primary")
	l.allow(0, "-pubsub|numsub")
	if f, err := primary.Status(ctx); err != nil || !strings.Contains(f.Cause(driver.Loss), "PUBSUB NUMSUB") {
		t.Errorf("want no stop in place; got %+v, %v", f, err)
	}
	l.allow(0, "")
	primary.Await("would lose nothing", func(f driver.Facts) bool { return f.Cause(driver.Loss) == "" })

	t.Log("a replica cannot be queried after the start of its primary")
	notes := statustest.Notes{}
	l.Must(primary.Prepare(ctx, notes))
	l.Must(l.clients[1].Do(ctx, "REPLICAOF", "NO", "ONE").Err())
	l.allow(1, "-info")
	wait.Until(t, "the replica has left", func() bool { return !strings.Contains(l.clients[0].Info(ctx).Val(), "state=online") })
	l.Must(primary.Finish(ctx, notes))
	notes.Warned(t, l.clients[1].Options().Addr, "NOPERM")
	l.allow(1, "")

	t.Log("somebody has promoted a replica since its start")
	l.Must(l.clients[1].Do(ctx, "REPLICAOF", "127.0.0.1", l.ports[0]).Err())
	notes = statustest.Notes{}
	l.Must(replica.Prepare(ctx, notes))
	l.Must(l.clients[1].Do(ctx, "REPLICAOF", "NO", "ONE").Err())
	late := maps.Clone(notes)
	l.Must(replica.Finish(ctx, late))
	late.Warned(t, "somebody has made it a primary")
	if !l.leads(1) {
		t.Fatal("want the promotion left in effect")
	}

	t.Log("a replica has started as a primary, and may not follow")
	l.Must(l.clients[1].ConfigResetStat(ctx).Err()) // a new process has not counted any REPLICAOF
	l.allow(0, "-info")
	unasked := replica.Finish(ctx, notes)
	statustest.Fails(t, unasked, "it has started as a primary", "NOPERM")
	l.allow(0, "")
	l.allow(1, "-replicaof")
	refused := replica.Finish(ctx, notes)
	statustest.Fails(t, refused, "it has started as a primary", "NOPERM", "replicaof")
	if driver.IsHarmless(unasked) || !driver.IsHarmless(refused) {
		t.Error("want a further restart allowed only while the former primary is known to have its data")
	}
	l.allow(1, "")
	l.Must(replica.Finish(ctx, notes))
	notes.Warned(t)
	replica.Await("follows again", func(f driver.Facts) bool { return statustest.Free(f) && f.Role == roleSecondary })
}
