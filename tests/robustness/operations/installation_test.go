//go:build integration

package operations

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/internal/etcd"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/robustness/cluster"
	"github.com/replicante-io/playbooks/tests/testenv"
)

// patience bounds everything that a test waits for.
const patience = 5 * time.Minute

func TestMain(m *testing.M) { os.Exit(testenv.Main(m)) }

// installation is what all operations share. Each has a cluster of its own.
type installation struct {
	*cluster.Installation
	client  *client.Client // of all replicas
	etcd    *clientv3.Client
	killing sync.Mutex // held by whoever kills a leader
}

func TestOperationsSucceedSideBySideWhileLeadersAreKilled(t *testing.T) {
	in := start(t, cluster.Config{Dir: t.TempDir(), Mongod: testenv.Mongod(t), Mongods: 1, Replicas: 3})
	var all sync.WaitGroup // they wait more than they work: more of them than there are processors run at the same time
	for name, operation := range map[string]func(*datastore){
		"canary": canary, "shards": shards, "shared-runs": sharedRuns, "guard": guard, "schedule": schedule, "subset": subset, "pick": pick, "limit": limit,
		"added-include": addedNode("include"), "added-ignore": addedNode("ignore"), "added-pause": addedNode("pause"), "added-fail": addedNode("fail"),
		"removed-ignore": removedNode("ignore"), "removed-pause": removedNode("pause"), "removed-fail": removedNode("fail"),
	} {
		all.Go(func() { t.Run(name, func(t *testing.T) { operation(newDatastore(t, in, name)) }) })
	}
	all.Wait()
}

// start starts the installation, which is stopped when the test and its subtests have ended.
func start(t *testing.T, config cluster.Config) *installation {
	t.Helper()
	config.Programs, config.Etcds, config.LeaseTTL = t.TempDir(), 1, 2*time.Second
	if err := cluster.Build(t.Context(), config.Programs); err != nil {
		t.Fatal(err)
	}
	running, err := cluster.Start(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	in := &installation{Installation: running}
	t.Cleanup(func() {
		in.Stop()
		if t.Failed() {
			in.keepLogs(t.Name())
		}
	})
	if in.client, err = client.New(client.Config{Servers: in.Servers(), Patience: patience}); err != nil {
		t.Fatal(err)
	}
	if in.etcd, err = etcd.Dial(etcd.DialConfig{Endpoints: in.Endpoints}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = in.etcd.Close() })
	return in
}

// keepLogs copies the logs to the directory that KEEP_LOGS names, if it does.
func (in *installation) keepLogs(test string) {
	keep := os.Getenv("KEEP_LOGS")
	if keep == "" {
		return
	}
	logs, _ := filepath.Glob(filepath.Join(in.Dir, "*.log"))
	for _, log := range logs {
		if text, err := os.ReadFile(log); err == nil {
			_ = os.WriteFile(filepath.Join(keep, test+"-"+filepath.Base(log)), text, 0o600)
		}
	}
}

// killLeader kills the leader, waits until another replica leads, and starts the killed one again.
func (d *datastore) killLeader() {
	d.t.Helper()
	d.in.killing.Lock()
	defer d.in.killing.Unlock()
	leader, err := d.in.Leader(d.t.Context())
	d.must(err)
	leader.Kill()
	next, err := d.in.Leader(d.t.Context())
	d.must(err)
	d.t.Logf("%s was killed, %s leads", leader.Name, next.Name)
	d.must(leader.Start(d.t.Context()))
}

// replictl runs the operators' tool on the cluster and returns what it printed and its exit code.
func (d *datastore) replictl(args ...string) (printed string, exit int) {
	d.t.Helper()
	return d.replictlWith("", args...)
}

func (d *datastore) replictlWith(input string, args ...string) (printed string, exit int) {
	d.t.Helper()
	ctx, cancel := context.WithTimeout(d.t.Context(), patience)
	defer cancel()
	printed, exit, err := d.in.Replictl(ctx, d.cluster, input, args...)
	d.must(err)
	d.t.Logf("$ replictl %s\n%sexit code %d", strings.Join(args, " "), printed, exit)
	return printed, exit
}

// apply applies documents, in which pairs of texts are replaced, and NAME by that of the cluster: playbooks are of the installation.
func (d *datastore) apply(yaml string, pairs ...string) {
	d.t.Helper()
	if _, exit := d.replictlWith(strings.NewReplacer(append(pairs, "NAME", d.cluster)...).Replace(yaml), "apply", "-f", "-"); exit != 0 {
		d.t.Fatal("apply failed")
	}
}

var startedRun = regexp.MustCompile(`run ([0-9a-f-]{36})`)

// startRun starts a run without waiting for it.
func (d *datastore) startRun(playbook string, args ...string) (id string) {
	d.t.Helper()
	printed, exit := d.replictl(append([]string{"run", "start", playbook}, args...)...)
	started := startedRun.FindStringSubmatch(printed)
	if exit != 0 || started == nil {
		d.t.Fatal("no run was started")
	}
	return started[1]
}

// run reads a run.
func (d *datastore) run(id string) record.Run {
	d.t.Helper()
	run, err := d.in.client.Run(d.t.Context(), id)
	d.must(err)
	return run
}

// records reads the records of a run's nodes, by node.
func (d *datastore) records(id string) map[string]record.RunNode {
	d.t.Helper()
	nodes, err := d.in.client.RunNodes(d.t.Context(), id, nil, 0)
	d.must(err)
	byID := map[string]record.RunNode{}
	for _, n := range nodes {
		byID[n.Node] = n
	}
	return byID
}

// awaitRun waits until a run is in a state.
func (d *datastore) awaitRun(id string, state record.RunState) (run record.Run) {
	d.t.Helper()
	d.await(fmt.Sprintf("run %s to be %s", id, state), func() error {
		if run = d.run(id); run.State != state {
			return fmt.Errorf("it is %s with nodes %v, and waits for %+v", run.State, run.Counts, run.Waiting)
		}
		return nil
	})
	return run
}

// await repeats try until it succeeds.
func (d *datastore) await(what string, try func() error) {
	d.t.Helper()
	for deadline := time.Now().Add(patience); ; time.Sleep(50 * time.Millisecond) {
		err := try()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			d.t.Fatalf("waited %s for %s: %v", patience, what, err)
		}
	}
}

func (d *datastore) must(err error) {
	d.t.Helper()
	if err != nil {
		d.t.Fatal(err)
	}
}

// errUnless is for await.
func (d *datastore) errUnless(holds bool, format string, args ...any) error {
	if holds {
		return nil
	}
	return fmt.Errorf(format, args...)
}
