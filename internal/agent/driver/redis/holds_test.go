//go:build integration

package redis

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/testenv"
)

func TestAHoldThatDoesNotWaitHandsOverAndKeepsItsNodeOutOfTheBalancer(t *testing.T) {
	t.Parallel()
	l := replicated(drivertest.NewLab(t), testenv.Redis(t), "", "", "", "").watch()
	s, log := l.servers[0], filepath.Join(l.Dir, "balancer")
	s.Datastore += ", before_stop: out, after_start: in"
	s.Actions = fmt.Sprintf(", out: {command: [sh, -c, 'echo out >>%s']}, in: {command: [sh, -c, 'echo in >>%[1]s']}", log)
	f := l.attach()
	says(f, 0, "node hold redis-1 --no-wait", "has handed the primary's role over", "is held")
	if now := l.Primaries(t.Context()); len(now) != 1 || now[0] == s {
		t.Fatalf("want another primary; got %v", now)
	}
	before := f.Node(s).StartID
	l.Must(s.Stop())
	l.Must(s.Start())
	f.AwaitNode(s, "is back, and still out of service", func(n record.Node) bool {
		return n.StartID != before && n.Status == record.StatusUnhealthy && n.Hold != nil
	})
	during, _ := os.ReadFile(log)
	says(f, 0, "node release redis-1", "is healthy")
	if after, _ := os.ReadFile(log); string(during) != "out\n" || string(after) != "out\nin\n" {
		t.Fatalf("want it back in the balancer only after the release; got %q, then %q", during, after)
	}
}
