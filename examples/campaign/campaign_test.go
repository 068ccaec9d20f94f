//go:build outside

// Package campaign_test follows the example as a user would, while a client writes to each cluster.
package campaign_test

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/internal/retry"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/example"
	"github.com/replicante-io/playbooks/tests/testenv"
)

const clusters = 10

func TestMain(m *testing.M) { os.Exit(testenv.Main(m)) }

func TestTenClustersAreRestartedAndNoAcknowledgedWriteIsLost(t *testing.T) {
	x := startExample(t)
	before := map[int]string{}
	for _, port := range x.ports {
		before[port] = info(t, port)["run_id"]
	}
	writing, stop := context.WithCancel(t.Context())
	var work sync.WaitGroup
	defer work.Wait()
	defer stop()
	writers := make([]writer, clusters)
	for i := range writers {
		writers[i].ports = x.ports[2*i : 2*i+2]
		work.Go(func() { writers[i].run(writing) })
	}
	awaitWrites := func() {
		for i := range writers {
			from := writers[i].acknowledged.Load()
			x.Timeout.Until(t, "a further write", func() bool { return writers[i].acknowledged.Load() > from })
		}
	}
	awaitWrites()

	run, err := x.Client.Start(t.Context(), record.RunRequest{Playbook: "restart-redis", Cluster: record.AllClusters})
	must(t, err)
	x.Timeout.Until(t, "the end of the campaign", func() bool {
		run, err = x.Client.Run(t.Context(), run.ID)
		must(t, err)
		return run.State.Final()
	})
	if run.State != record.RunDone || run.Counts[record.NodeDone] != clusters || run.Stages[0].Total != 3 {
		nodes, _ := x.Client.RunNodes(t.Context(), run.ID, []string{string(record.NodeFailed)}, 0)
		for _, n := range nodes {
			t.Logf("%s: %+v", n.Node, n.Error)
		}
		t.Fatalf("the campaign ended %s with clusters %v, %d of them in staging: %+v", run.State, run.Counts, run.Stages[0].Total, run.Error)
	}
	awaitWrites()
	stop()
	work.Wait()

	for i := range writers {
		w := &writers[i]
		if old := info(t, w.ports[0]); old["role"] != "slave" || info(t, w.ports[1])["role"] != "master" {
			t.Errorf("the primary on port %d has not handed over to its replica", w.ports[0])
		}
		written, _ := strconv.Atoi(info(t, w.ports[1])["master_repl_offset"])
		x.Timeout.Until(t, "the replica to catch up", func() bool {
			copied, _ := strconv.Atoi(info(t, w.ports[0])["slave_repl_offset"])
			return copied >= written
		})
		for _, port := range w.ports {
			if info(t, port)["run_id"] == before[port] {
				t.Errorf("the server on port %d was not restarted", port)
			}
			w.check(t, port)
		}
	}
	histories, _ := filepath.Glob(filepath.Join(x.Dir, "*/history"))
	if len(histories) != len(x.ports) {
		t.Errorf("want a history for each server; got %v", histories)
	}
	for _, name := range histories {
		text, err := os.ReadFile(name)
		must(t, err)
		if strings.Count(string(text), " restart ") != 1 {
			t.Errorf("want exactly one restart in %s; got:\n%s", name, text)
		}
	}
}

// writer adds the numbers 0, 1, 2… to a set in one cluster. It retries each number until a server acknowledges it.
type writer struct {
	ports        []int
	acknowledged atomic.Int64
}

func (w *writer) run(ctx context.Context) {
	for i := 0; retry.Sleep(ctx, 10*time.Millisecond); i++ {
		w.writeTo(ctx, w.ports[i%len(w.ports)])
	}
}

// writeTo writes to one server until a write fails.
func (w *writer) writeTo(ctx context.Context, port int) {
	conn, err := net.Dial("tcp", fmt.Sprintf("127.0.0.1:%d", port))
	if err != nil {
		return
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	for answers := bufio.NewReader(conn); retry.Sleep(ctx, 5*time.Millisecond); w.acknowledged.Add(1) {
		if _, err := fmt.Fprintf(conn, "SADD written %d\r\n", w.acknowledged.Load()); err != nil {
			return
		}
		if answer, err := answers.ReadString('\n'); err != nil || answer[0] != ':' {
			return
		}
	}
}

// check checks that a server has all acknowledged writes.
func (w *writer) check(t *testing.T, port int) {
	t.Helper()
	stored, lost := map[string]bool{}, 0
	for _, member := range strings.Fields(cli(t, port, "SMEMBERS", "written")) {
		stored[member] = true
	}
	for n := range w.acknowledged.Load() {
		if !stored[strconv.FormatInt(n, 10)] {
			lost++
		}
	}
	if lost > 0 {
		t.Errorf("the server on port %d has lost %d of %d acknowledged writes", port, lost, w.acknowledged.Load())
	}
}

func cli(t *testing.T, port int, args ...string) string {
	t.Helper()
	out, err := exec.Command("redis-cli", append([]string{"-p", strconv.Itoa(port)}, args...)...).Output()
	must(t, err)
	return string(out)
}

func info(t *testing.T, port int) map[string]string {
	t.Helper()
	fields := map[string]string{}
	for line := range strings.Lines(cli(t, port, "INFO")) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), ":")
		fields[name] = value
	}
	return fields
}

// redises is the example with its control plane.
type redises struct {
	*example.Example
	ports []int // Redis ports: the first primary, its replica, the second primary, and so on
}

// startExample does what the README says, up to the start of the campaign.
func startExample(t *testing.T) *redises {
	testenv.Redis(t)
	x := &redises{}
	var ports []string
	for i := range 2 * clusters {
		x.ports = append(x.ports, testenv.FreePort(t))
		ports = append(ports, strconv.Itoa(x.ports[i]))
	}
	x.Example = example.New(t, "", len(ports), "REDIS_PORTS="+strings.Join(ports, " "))
	x.Do("apply", "-f", "clusters.yaml", "-f", "campaign.yaml")
	return x
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
