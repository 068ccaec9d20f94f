//go:build outside

package kafka

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/statustest"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/drivertest"
)

func TestABrokerWithAnOfflineDirectoryGoesFirstAndThePlanNamesTopics(t *testing.T) {
	t.Parallel()
	l := (&lab{Lab: drivertest.NewLab(t), version: newest, spareDisk: true}).start(combined, combined, combined)
	l.addTopic("pairs", 3, 2, 2)
	l.addTopic("unique", 3, 1, 1)
	f := l.Attach()
	defer f.ShowIfFailed()
	f.AwaitHealthy()
	l.until("the plan names both topics, the worse first", func(context.Context) error {
		printed := f.Try("", nil, "plan", drivertest.Quick)
		plan := strings.Join(strings.Fields(printed.Stdout+printed.Stderr), " ")
		if _, rest, _ := strings.Cut(plan, "topic unique would be offline"); !strings.Contains(rest, "topic pairs") {
			return errors.New(plan)
		}
		return nil
	})

	t.Log("a disk of the active controller fails; that node would normally go last")
	damaged := l.Primaries(t.Context())[0]
	directory := filepath.Join(l.Dir, damaged.Name+"-spare")
	l.Must(os.Rename(directory, directory+".gone"))
	f.AwaitNode(damaged, "a restart is no cure yet", func(n record.Node) bool {
		return strings.Contains(n.StatusReason, directory+" is offline, and the directory is missing") && !n.RestartCures()
	})
	d, notes := l.open(l.brokers[slices.Index(l.Servers, damaged)], "replicante"), statustest.Notes{}
	if err := d.Finish(t.Context(), notes); err != nil && !driver.IsHarmless(err) {
		t.Errorf("want an earlier start not to block the cure; got %v", err)
	}

	t.Log("the disk is back")
	l.Must(os.Rename(directory+".gone", directory))
	f.AwaitNode(damaged, "a restart is the cure", func(n record.Node) bool { return n.RestartCures() && n.UnsafeToStop == "" })
	stopped := make(chan string, len(l.Servers))
	for _, s := range l.Servers {
		s.OnStop(func() { stopped <- s.Name })
	}
	f.Do("run", "start", drivertest.Quick, "--yes")
	select {
	case first := <-stopped:
		if first != damaged.Name {
			t.Fatalf("want %s stopped first; got %s", damaged.Name, first)
		}
	case <-time.After(2 * time.Minute):
		t.Fatalf("want %s stopped; got no stop", damaged.Name)
	}
	f.AwaitNode(damaged, "the restart has cured the broker", func(n record.Node) bool { return n.Status == record.StatusHealthy })
}
