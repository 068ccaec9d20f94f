//go:build integration

package upgrade

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/robustness/cluster"
	"github.com/replicante-io/playbooks/tests/testenv"
)

func TestMain(m *testing.M) { os.Exit(testenv.Main(m)) }

const (
	patience    = 90 * time.Second
	stopTimeout = 60 * time.Second
	lease       = 5 * time.Second
	// noPortCluster has the agents without a port.
	noPortCluster = "dialling"
	// mixedCluster has an agent of each version. Both have a port, and register through the replicas.
	mixedCluster = "mixed"
	healthy      = "probe: {command: [/bin/echo, '{\"status\": \"HEALTHY\"}'], interval: 1s}"
)

// installation is one whose programs are first those of the previous version.
type installation struct {
	*cluster.Installation
	t              *testing.T
	previous, this string // directories of programs
	client         *client.Client
	starts         string // file in which the commands of agents record their starts
	ended          string // file: once it exists, the run's endless step ends
}

func start(t *testing.T) *installation {
	t.Helper()
	previous := os.Getenv("PREVIOUS_PROGRAMS")
	if previous == "" {
		t.Skip("SKIPPED: it needs the programs of an earlier version: run make upgrade-test")
	}
	dir := t.TempDir()
	in := &installation{t: t, previous: previous, this: filepath.Join(dir, "programs"), starts: filepath.Join(dir, "starts"), ended: filepath.Join(dir, "ended")}
	in.must(cluster.Build(t.Context(), in.this))
	var err error
	in.Installation, err = cluster.Start(t.Context(), cluster.Config{
		Dir: dir, Programs: in.this, Previous: previous, Store: testenv.Mongo(t), Database: "upgrade-" + uuid.NewString(),
		Etcds: 1, Replicas: 3, Agents: 4, LeaseTTL: lease, Relayed: []string{mixedCluster},
		NoPort: func(cluster, _ string) bool { return cluster == noPortCluster },
		AgentYAML: func(string) string {
			return fmt.Sprintf("actions:\n  work: {command: [/bin/sh, -c, %q], timeout: 60s}\n",
				cluster.RecordStart(in.starts)+"sleep 0.1; [ -e "+in.ended+" ]") + healthy
		},
	})
	in.must(err)
	t.Cleanup(func() {
		in.Stop()
		if keep := os.Getenv("KEEP_LOGS"); t.Failed() && keep != "" {
			in.must(os.CopyFS(keep, os.DirFS(dir)))
		}
	})
	in.client = in.clientOf(in.Replicas...)
	in.knowsNodes()
	return in
}

func (in *installation) knowsNodes() {
	in.t.Helper()
	in.await("the control plane knows all nodes", func() bool {
		nodes, err := in.client.Nodes(in.t.Context(), in.Cluster)
		return err == nil && len(nodes) == len(in.Nodes)
	})
}

func (in *installation) must(err error) {
	in.t.Helper()
	if err != nil {
		in.t.Fatal(err)
	}
}

func (in *installation) await(what string, holds func() bool) {
	in.t.Helper()
	for deadline := time.Now().Add(patience); !holds(); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(deadline) {
			in.t.Fatalf("%s: not within %s", what, patience)
		}
	}
}

func (in *installation) clientOf(replicas ...*cluster.Member) *client.Client {
	in.t.Helper()
	servers := make([]string, len(replicas))
	for i, m := range replicas {
		servers[i] = m.URL
	}
	c, err := client.New(client.Config{Servers: servers, Patience: patience})
	in.must(err)
	return c
}

func apply(t *testing.T, c *client.Client, text string) error {
	_, err := c.Apply(t.Context(), []client.File{{Name: "playbooks.yaml", Data: []byte(text)}})
	return err
}

func (in *installation) run(id string) record.Run {
	in.t.Helper()
	run, err := in.client.Run(in.t.Context(), id)
	in.must(err)
	return run
}

func (in *installation) awaitState(id string, state record.RunState) {
	in.t.Helper()
	in.await(fmt.Sprintf("run %s is %s", id, state), func() bool {
		run := in.run(id)
		if run.State.Final() && run.State != state {
			in.t.Fatalf("the run ended %s: %+v", run.State, run.Error)
		}
		return run.State == state
	})
}

// started is how many actions have been started.
func (in *installation) started() int {
	in.t.Helper()
	all, err := cluster.ReadStarts(in.starts)
	in.must(err)
	return len(all)
}

// leader is the replica that leads now.
func (in *installation) leader() *cluster.Member {
	in.t.Helper()
	leader, err := in.Leader(in.t.Context())
	in.must(err)
	return leader
}

// leaderLast are the replicas in the order in which they are replaced.
func (in *installation) leaderLast() []*cluster.Member {
	leader := in.leader()
	return append(slices.DeleteFunc(slices.Clone(in.Replicas), func(m *cluster.Member) bool { return m == leader }), leader)
}

// replace has a program replaced as a package and systemd do, and waits until the other one is ready.
func (in *installation) replace(m *cluster.Member, programs string) {
	in.t.Helper()
	in.must(m.Terminate(stopTimeout))
	m.Use(programs)
	in.must(m.Start(in.t.Context()))
}

// replaceAgents replaces all agents while a run is paused, so that they stop no action.
func (in *installation) replaceAgents(run, programs string) {
	in.t.Helper()
	_, err := in.client.Command(in.t.Context(), run, record.Command{Verb: record.VerbPause})
	in.must(err)
	in.awaitState(run, record.RunPaused)
	for _, agent := range in.Agents {
		in.replace(agent, programs)
	}
	_, err = in.client.Command(in.t.Context(), run, record.Command{Verb: record.VerbResume})
	in.must(err)
	in.goesOn()
}

// goesOn waits until a further action has started.
func (in *installation) goesOn() {
	in.t.Helper()
	before := in.started()
	in.await("another action starts", func() bool { return in.started() > before })
}

// version is what a replica says about itself.
func (in *installation) version(m *cluster.Member) string {
	in.t.Helper()
	answer, err := http.Get(m.URL + "/healthz")
	in.must(err)
	defer func() { _ = answer.Body.Close() }()
	var health struct{ Version string }
	in.must(json.NewDecoder(answer.Body).Decode(&health))
	return health.Version
}
