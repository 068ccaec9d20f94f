//go:build integration

package redis

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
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

func TestANodeThatIsReleasedWithItsServerDeadIsAFindingAndCanBeHeldAgain(t *testing.T) {
	t.Parallel()
	l := replicated(drivertest.NewLab(t), testenv.Redis(t), "", "", "", "").watch()
	s, f := l.servers[1], l.attach()
	doctor := func() string { return f.Try("", nil, "doctor", "-c", drivertest.ClusterID).Stdout }
	says(f, 0, "node hold redis-2 --holder ann", "is held")
	l.Must(s.Stop())
	f.AwaitNode(s, "is down", func(n record.Node) bool { return n.Status == record.StatusUnavailable })
	wait.ForText(t, "Held by ann", doctor)
	says(f, 0, "node release redis-2 --holder ann --no-wait", "is released")
	wait.ForText(t, "server_down", func() string { return f.Try("", nil, "doctor", "-c", drivertest.ClusterID, "-o", "json").Stdout })
	if printed := doctor(); strings.Contains(printed, "Held") {
		t.Errorf("want a released node not to be called held; got:\n%s", printed)
	}
	says(f, 0, "node get redis-2", "replictl node hold redis-2")
	says(f, 0, "node hold redis-2", "is held")
	l.Must(s.Start())
	says(f, 0, "node release redis-2", "is healthy")
}
