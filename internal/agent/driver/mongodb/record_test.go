//go:build outside

package mongodb

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/recorded"
	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/wait"
)

// record repeats the status check of a server until the predicate accepts the facts, and saves the answers of that check.
func (l *lab) record(name string, d driver.Driver, holds func(driver.Facts) bool) {
	l.Helper()
	m := d.(*mongodb)
	var a answers
	wait.For(l, name, func() (err error) {
		time.Sleep(200 * time.Millisecond) // this sleep only saves CPU time
		ctx, cancel := context.WithTimeout(l.Context(), 5*time.Second)
		defer cancel()
		if a, err = m.ask(ctx); err == nil && !holds(judge(a, m.config)) {
			err = fmt.Errorf("the facts are %+v", judge(a, m.config))
		}
		return err
	})
	var replacements []string
	for i, address := range l.addresses {
		replacements = append(replacements, address, fmt.Sprintf("mongo-%d:27017", i+1))
	}
	recorded.Save(l, name, "MongoDB "+a.Version, a, replacements...)
}

func hasReason(text string) func(driver.Facts) bool {
	return func(f driver.Facts) bool { return strings.Contains(f.Reason, text) }
}

// With UPDATE=1, this test rewrites the recordings in testdata.
func TestRecordAnswers(t *testing.T) {
	t.Parallel()
	t.Run("three members", func(t *testing.T) {
		t.Parallel()
		l := replicated(drivertest.NewLab(t), nil, nil, nil)
		primary, secondary, third := l.open(l.Servers[0]), l.open(l.Servers[1]), l.open(l.Servers[2])
		l.await(third, "it may stop", free)
		l.record("secondary", secondary, free)
		l.record("primary", primary, leading)

		lift := l.Lag(l.Servers[2])
		l.Must(l.Write(t.Context(), 1))
		l.record("lagging", third, hasReason("behind"))
		l.record("primary-with-lagging-member", primary, isUnsafe("behind"))
		lift()

		l.do(l.Servers[2], &root, "replSetMaintenance", true, nil)
		l.record("recovering", third, hasReason("RECOVERING"))
		l.Servers[2].Kill()
		l.record("secondary-with-member-down", secondary, isUnsafe("refused"))
		l.Servers[0].Kill()
		l.record("no-majority", secondary, hasReason("sees no primary"))
	})
	t.Run("an arbiter and a delayed member", func(t *testing.T) {
		t.Parallel()
		l := replicated(drivertest.NewLab(t), nil, nil, arbiter, bson.M{"priority": 0, "votes": 0, "hidden": true, "secondaryDelaySecs": 5})
		d := l.open(l.Servers[2])
		l.record("delayed", l.open(l.Servers[3]), free)
		l.record("secondary-with-arbiter", l.open(l.Servers[1]), free)
		l.record("arbiter", d, free)
		l.Servers[1].Kill()
		l.Servers[0].Kill()
		l.record("arbiter-without-primary", d, hasReason("sees no primary"))
	})
	t.Run("a member joins and leaves", func(t *testing.T) {
		t.Parallel()
		l := replicated(drivertest.NewLab(t), nil)
		first := l.Servers[0]
		source := l.open(first)
		l.record("single", source, leading)
		joining := l.add("--replSet", "rs0", "--oplogSize", "64", "--setParameter", `failpoint.initialSyncHangBeforeCopyingDatabases={"mode":"alwaysOn"}`)
		d := l.open(joining)
		l.record("without-config", d, hasReason("no replica set configuration"))
		reconfigure := func(version int, members ...any) {
			l.do(first, &root, "replSetReconfig", bson.M{"_id": "rs0", "version": version, "members": members}, nil)
		}
		reconfigure(100, bson.M{"_id": 0, "host": l.addresses[0]}, bson.M{"_id": 1, "host": l.addresses[1], "votes": 0, "priority": 0})
		l.record("sync-source", source, isUnsafe("is copying its data"))
		l.record("initial-sync", d, isUnsafe("copying data"))
		l.do(joining, nil, "configureFailPoint", "initialSyncHangBeforeCopyingDatabases", bson.M{"mode": "off"})
		l.await(d, "it has joined", free)
		reconfigure(200, bson.M{"_id": 0, "host": l.addresses[0]})
		l.record("removed", d, func(f driver.Facts) bool { return f.Status == wire.StatusNotInCluster })
	})
	t.Run("standalone", func(t *testing.T) {
		t.Parallel()
		l := newLab(drivertest.NewLab(t))
		s := l.add()
		l.addUsers(s)
		l.record("standalone", l.open(s), leading)
	})
}
