//go:build integration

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

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/internal/dev"
	"github.com/replicante-io/playbooks/internal/retry"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/testenv"
)

const (
	clusters = 10
	patience = 4 * time.Minute
)

func TestTenClustersAreUpgradedAndNoAcknowledgedWriteIsLost(t *testing.T) {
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
			x.await("a further write", func() bool { return writers[i].acknowledged.Load() > from })
		}
	}
	awaitWrites()

	run, err := x.plane.Start(t.Context(), record.RunRequest{
		Playbook: "upgrade-redis", Cluster: record.AllClusters, Params: record.Document{"version": info(t, x.ports[0])["redis_version"]},
	})
	must(t, err)
	x.await("the end of the campaign", func() bool {
		run, err = x.plane.Run(t.Context(), run.ID)
		must(t, err)
		return run.State.Final()
	})
	if run.State != record.RunDone || run.Counts[record.NodeDone] != clusters || run.Stages[0].Total != 3 {
		nodes, _ := x.plane.RunNodes(t.Context(), run.ID, []string{string(record.NodeFailed)}, 0)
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
		x.await("the replica to catch up", func() bool {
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
	histories, _ := filepath.Glob(filepath.Join(x.dir, "redis-*/history"))
	for _, name := range histories {
		text, err := os.ReadFile(name)
		must(t, err)
		if strings.Count(string(text), " install ") != 1 || strings.Count(string(text), " restart ") != 1 {
			t.Errorf("%s does not have one install and one restart:\n%s", name, text)
		}
	}
}

// writer adds the numbers from 0 to a set in one cluster. It repeats each until a server acknowledges it.
type writer struct {
	ports        []int
	acknowledged atomic.Int64
}

func (w *writer) run(ctx context.Context) {
	for i := 0; retry.Sleep(ctx, 10*time.Millisecond); i++ {
		w.writeTo(ctx, w.ports[i%len(w.ports)])
	}
}

// writeTo writes to a server until that refuses or fails.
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

// example is the example with its control plane.
type example struct {
	t     *testing.T
	dir   string
	env   []string // of the scripts
	ports []int    // of Redis: the first primary, its replica, the second primary, and so on
	plane *client.Client
}

// startExample does what the README says, up to the start of the campaign.
func startExample(t *testing.T) *example {
	testenv.Redis(t)
	x := &example{t: t, dir: t.TempDir()}
	bin := filepath.Join(x.dir, "bin")
	testenv.Build(t, bin, "replicore", "repliagent")
	var redis, agents []string
	for i := range 2 * clusters {
		x.ports = append(x.ports, testenv.FreePort(t))
		redis, agents = append(redis, strconv.Itoa(x.ports[i])), append(agents, strconv.Itoa(testenv.FreePort(t)))
	}
	api, etcd := fmt.Sprintf("127.0.0.1:%d", testenv.FreePort(t)), fmt.Sprintf("127.0.0.1:%d", testenv.FreePort(t))
	t.Setenv("RCTL_CONFIG", filepath.Join(x.dir, "contexts.yaml"))
	x.env = append(os.Environ(), "BIN="+bin, "DIR="+x.dir, "ETCD=http://"+etcd, "REDIS_PORTS="+strings.Join(redis, " "), "AGENT_PORTS="+strings.Join(agents, " "))
	data, log := filepath.Join(x.dir, "plane"), filepath.Join(x.dir, "plane.log")
	testenv.NewProgram(t, log, filepath.Join(bin, "replicore"), "dev", "--agents", "0", "--data", data, "--log-level", "info", "--listen", api, "--etcd-listen", etcd)
	t.Cleanup(func() {
		if text, _ := os.ReadFile(log); t.Failed() {
			t.Logf("the control plane:\n%s", text[max(0, len(text)-10_000):])
		}
	})
	x.await("a leader", func() bool {
		access, err := dev.AccessTo(data, "https://"+api)
		if err == nil {
			x.plane, err = access.Client()
		}
		if err == nil {
			_, err = x.plane.Leader(t.Context())
		}
		return err == nil
	})
	x.script("setup.sh")
	t.Cleanup(func() { x.script("stop.sh") })
	x.script("start.sh")
	var files []client.File
	for _, name := range []string{"clusters.yaml", "upgrade.yaml", "campaign.yaml"} {
		text, err := os.ReadFile(name)
		must(t, err)
		files = append(files, client.File{Name: name, Data: text})
	}
	_, err := x.plane.Apply(t.Context(), files)
	must(t, err)
	x.await("all agents", func() bool {
		known, _ := x.plane.Clusters(t.Context())
		present := 0
		for _, c := range known {
			present += c.Present
		}
		return present == len(x.ports)
	})
	return x
}

// script runs one of the example's scripts. What it starts keeps running.
func (x *example) script(name string) {
	x.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	out, err := os.CreateTemp(x.dir, name)
	must(x.t, err)
	defer out.Close()
	command := exec.CommandContext(ctx, "./"+name)
	command.Env, command.Stdout, command.Stderr = x.env, out, out
	if err := command.Run(); err != nil {
		output, _ := os.ReadFile(out.Name())
		x.t.Fatalf("%s: %v\n%s", name, err, output)
	}
}

func (x *example) await(what string, holds func() bool) {
	x.t.Helper()
	for deadline := time.Now().Add(patience); !holds(); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(deadline) {
			x.t.Fatalf("waited %s for %s", patience, what)
		}
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
