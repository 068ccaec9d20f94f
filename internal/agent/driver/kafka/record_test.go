//go:build outside

package kafka

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/recorded"
	"github.com/replicante-io/playbooks/tests/drivertest"
)

// record repeats the status check of a server until the predicate accepts the facts, and saves the answers of that check. To keep
// the recording small, it saves only the first three partitions.
func (l *lab) record(name string, d driver.Driver, holds func(driver.Facts) bool) {
	l.Helper()
	k := d.(*kafka)
	var a answers
	l.until(name, func(ctx context.Context) (err error) {
		if a, err = k.ask(ctx); err != nil {
			return err
		}
		a.Partitions = a.Partitions[:min(3, len(a.Partitions))]
		if f := judge(a, k.config.MaxLag); !holds(f) {
			return fmt.Errorf("the facts are %+v", f)
		}
		return nil
	})
	a.Node = new(*a.Node) // make a copy, because the driver caches the original
	a.Node.PID, a.Node.StartID = 100, "start-1"
	for i := range a.Cluster.Brokers {
		b := &a.Cluster.Brokers[i]
		b.Host, b.Port = fmt.Sprint("kafka-", b.NodeID), 9092
	}
	recorded.Save(l, name, "Kafka "+l.version, a)
}

// With UPDATE=1, this test rewrites the recordings in testdata.
func TestRecordAnswers(t *testing.T) {
	t.Parallel()
	l := start(drivertest.NewLab(t), newest, combined, combined, broker, controller)
	first, third := l.open(l.brokers[0], "replicante"), l.open(l.brokers[2], "replicante")
	inSync := func(f driver.Facts) bool { return free(f) && f.Attributes["partitions"] == 3 }
	l.record("combined", first, inSync)
	l.record("broker", third, inSync)
	l.record("controller", l.open(l.controllers[3], "replicante"), free)

	lift := l.Lag(l.Servers[2])
	writer := drivertest.StartWriter(l, 500*time.Millisecond)
	l.record("out-of-sync", third, func(f driver.Facts) bool { return strings.Contains(f.Reason, "not an in-sync replica") })
	l.record("other-out-of-sync", first, isUnsafe("waiting for node 3"))
	writer.Stop()

	l.addTopic("lonely", 1, 1, 1)
	lift()
	l.moveLonely(1)
	l.record("single-replica", first, func(f driver.Facts) bool { return free(f) && f.Cause(driver.Offline) != "" })

	l.Servers[2].Kill()
	l.moveLonely(1, 3)
	l.record("reassignment", first, func(f driver.Facts) bool { return isUnsafe("waiting for node 3")(f) && movesLonely(f) })
	_, err := l.admin.DeleteTopic(t.Context(), "lonely")
	l.Must(err)

	l.Servers[3].Kill()
	l.record("broker-and-voter-down", first, func(f driver.Facts) bool {
		return isUnsafe("waiting for node 3", "node 4")(f) && f.Status == wire.StatusHealthy && f.Cause(driver.Offline) == ""
	})
	l.Servers[1].Kill()
	l.record("no-quorum", first, isUnsafe("no active controller"))
}
