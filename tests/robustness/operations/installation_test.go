//go:build integration

package operations

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"sync"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/replicante-io/playbooks/internal/etcd"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/robustness/cluster"
	"github.com/replicante-io/playbooks/tests/testenv"
)

func TestMain(m *testing.M) { os.Exit(testenv.Main(m)) }

// installation is shared by all scenarios. Each scenario has its own cluster.
type installation struct {
	testenv.Installation
	etcd    *clientv3.Client
	killing sync.Mutex // held while a scenario kills the leader
}

func TestOperationsSucceedSideBySideWhileLeadersAreKilled(t *testing.T) {
	t.Parallel()
	in := start(t, cluster.Config{Replicas: 3})
	var all sync.WaitGroup // the scenarios mostly wait, so run them all at once, regardless of the CPU count
	for name, operation := range map[string]func(*datastore){
		"canary": canary, "shards": shards, "shared-runs": sharedRuns, "guard": guard, "schedule": schedule, "subset": subset, "pick": pick, "limit": limit, "paced": paced,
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
	in := &installation{Installation: testenv.Start(t, config)}
	var err error
	if in.etcd, err = etcd.Dial(etcd.DialConfig{Endpoints: in.Endpoints}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = in.etcd.Close() })
	return in
}

// killLeader kills the leader, waits until another replica leads, and starts the killed one again.
func (d *datastore) killLeader() {
	d.T.Helper()
	d.in.killing.Lock()
	defer d.in.killing.Unlock()
	leader, err := d.in.Leader(d.T.Context())
	d.Must(err)
	leader.Kill()
	next, err := d.in.Leader(d.T.Context())
	d.Must(err)
	d.T.Logf("%s was killed, %s leads", leader.Name, next.Name)
	d.Must(leader.Start(d.T.Context()))
}

// replictl runs replictl for this cluster, and returns the output and the exit code.
func (d *datastore) replictl(args ...string) (printed string, exit int) {
	d.T.Helper()
	return d.replictlWith("", args...)
}

func (d *datastore) replictlWith(input string, args ...string) (printed string, exit int) {
	d.T.Helper()
	ended := d.Try(input, []string{"RCTL_CLUSTER=" + d.cluster}, args...)
	printed, exit = ended.Stdout+ended.Stderr, ended.Exit
	d.T.Logf("$ replictl %s\n%sexit code %d", strings.Join(args, " "), printed, exit)
	return printed, exit
}

// apply applies documents after substituting the given old/new pairs. It also replaces NAME with the cluster's name, because
// playbook names must be unique in the shared installation.
func (d *datastore) apply(yaml string, pairs ...string) {
	d.T.Helper()
	if _, exit := d.replictlWith(strings.NewReplacer(append(pairs, "NAME", d.cluster)...).Replace(yaml), "apply", "-f", "-"); exit != 0 {
		d.T.Fatal("apply failed")
	}
}

var startedRun = regexp.MustCompile(`run ([0-9a-f-]{36})`)

// startRun starts a run without waiting for it.
func (d *datastore) startRun(playbook string, args ...string) (id string) {
	d.T.Helper()
	printed, exit := d.replictl(append([]string{"run", "start", playbook}, args...)...)
	started := startedRun.FindStringSubmatch(printed)
	if exit != 0 || started == nil {
		d.T.Fatal("no run was started")
	}
	return started[1]
}

// records reads the records of a run's nodes, by node.
func (d *datastore) records(id string) map[string]record.RunNode {
	d.T.Helper()
	byID := map[string]record.RunNode{}
	for _, n := range d.RunNodes(id) {
		byID[n.Node] = n
	}
	return byID
}

// errUnless turns a condition into the error that wait.For expects.
func (d *datastore) errUnless(holds bool, format string, args ...any) error {
	if holds {
		return nil
	}
	return fmt.Errorf(format, args...)
}
