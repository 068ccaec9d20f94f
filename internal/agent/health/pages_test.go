//go:build outside

package health

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/wait"
)

func TestMain(m *testing.M) { drivertest.Main(m) }

// fromPage returns the keys of the sections datastore and health in a page of the manual, without the unit.
func fromPage(t *testing.T, name string) (datastore, health string) {
	page, err := os.ReadFile("../../../docs/datastores/" + name + ".md")
	must(t, err)
	_, block, _ := strings.Cut(string(page), "```yaml\ndatastore:\n")
	block, _, _ = strings.Cut(block, "```")
	datastore, health, _ = strings.Cut(block, "health:\n")
	keys := slices.DeleteFunc(strings.Split(strings.TrimSpace(datastore), "\n  "), func(key string) bool {
		return strings.HasPrefix(key, "unit:") || strings.HasPrefix(key, "allow:")
	})
	return strings.Join(keys, ", "), health
}

// withPID returns a section health in which a PID file stands in for the unit. The replacements are pairs of old and new text.
func withPID(health, file string, replacements ...string) string {
	return "health:\n  start_id: pid.text\n" + strings.NewReplacer(append(replacements, "readings:", "readings:\n    pid: {file: "+file+"}")...).Replace(health)
}

// slowStartTimeout is the time limit for servers that take long to start on a busy machine.
const slowStartTimeout = 15 * time.Minute

// judgeReadings kills one of three servers, and checks that the others report unsafe_to_stop. It then restarts the cluster with a batch
// that is too large, and checks that only one node stops at a time and that no write is lost.
func judgeReadings(l *drivertest.Lab, c drivertest.Cluster, unsafeToStop string) {
	f := l.Attach()
	f.Timeout = wait.Within(slowStartTimeout)
	defer f.ShowIfFailed()
	f.AwaitHealthy()
	writer := drivertest.StartWriter(c, 200*time.Millisecond)
	defer writer.Stop()
	awaitWrites := func() {
		before := writer.Count()
		f.Timeout.Until(l, "writes are acknowledged", func() bool { return writer.Count() >= before+20 })
	}
	awaitWrites()
	l.Servers[2].Kill()
	for _, s := range l.Servers[:2] {
		f.AwaitNode(s, "is unsafe to stop", func(n record.Node) bool { return strings.Contains(n.UnsafeToStop, unsafeToStop) })
	}
	var stops atomic.Int32
	for _, s := range l.Servers {
		s.OnStop(func() { stops.Add(1) })
	}
	run := f.StartRun(record.RunRequest{Playbook: drivertest.Quick, Cluster: drivertest.ClusterID, Params: record.Document{"batch": int64(3), "settle": "5s"}})
	f.AwaitRun(run.ID, "waits for the dead node", func(r record.Run) bool { return strings.Contains(fmt.Sprint(r.Waiting), l.Servers[2].Name) })
	awaitWrites()
	if stops.Load() > 0 {
		l.Fatal("want no stop while a node is down")
	}
	l.Must(l.Servers[2].Start())
	f.AwaitDone(run.ID)
	if batches := f.Run(run.ID).Stages[0].Groups[0].Batch; batches < 3 || stops.Load() != 3 {
		l.Errorf("want three stops, one at a time; got %d in %d batches", stops.Load(), batches)
	}
	awaitWrites()
	writer.Stop()
	stored, err := c.Written(l.Context())
	if lost := writer.Lost(stored, func(time.Time) bool { return false }); err != nil || len(lost) > 0 {
		l.Errorf("want no write lost; got %v, and lost %v", err, lost)
	}
	l.Logf("%d writes; their longest pause was %s", writer.Count(), writer.LongestPause())
}

// awaitLog waits until a starting server has logged a text.
func awaitLog(l *drivertest.Lab, s *drivertest.Server, text string) {
	wait.Within(slowStartTimeout).Until(l, s.Name+" has started", func() bool {
		if !s.Running() {
			l.Fatalf("want %s to start; it has ended", s.Name)
		}
		return strings.Contains(s.Log(), text)
	})
}
