package testenv

import (
	"cmp"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/tests/robustness/cluster"
	"github.com/replicante-io/playbooks/tests/wait"
)

// SQLite is a value for cluster.Config.Store. It selects a new SQLite file in the installation's directory.
const SQLite = "sqlite://"

// Installation is a running installation, with a Client that is configured for all replicas.
type Installation struct {
	*cluster.Installation
	Plane
}

// Start starts an installation, and waits until all its nodes are registered. The installation stops when the test ends.
//
// The default is one etcd member, one replica with a lease of 2 s, and a new database in the package's shared MongoDB. If the test
// fails, the tail of each log is printed. Set KEEP_LOGS to a directory to keep the full logs.
func Start(t *testing.T, config cluster.Config) Installation {
	t.Helper()
	if config.Dir == "" {
		config.Dir = t.TempDir()
	}
	switch {
	case config.Mongods > 0:
		config.Mongod = Mongod(t)
	case config.Store == SQLite:
		config.Store += filepath.Join(config.Dir, "core.db")
	case config.Store == "":
		config.Store, config.Database = Mongo(t), "test-"+uuid.NewString()
	}
	if config.Programs == "" {
		config.Programs = Programs(t)
	}
	if len(config.Endpoints) == 0 {
		config.Etcds = cmp.Or(config.Etcds, 1)
	}
	config.Replicas, config.LeaseTTL = cmp.Or(config.Replicas, 1), cmp.Or(config.LeaseTTL, 2*time.Second)

	in := Installation{Plane: Plane{T: t, Timeout: wait.Within(wait.Timeout)}}
	var err error
	in.Installation, err = cluster.Start(t.Context(), config)
	in.Must(err)
	t.Cleanup(func() {
		if in.Stop(); t.Failed() {
			in.showLogs()
		}
	})
	in.Client = in.ClientOf(in.Replicas...)
	in.replictl = func(ctx context.Context, args ...string) *exec.Cmd {
		return in.ReplictlCommand(ctx, in.Cluster, args...)
	}
	nodes := map[string]int{}
	for i := range in.Nodes {
		nodes[in.ClusterOf(i)]++
	}
	for cluster, count := range nodes {
		in.AwaitNodes(cluster, count)
	}
	return in
}

// With returns the installation for a subtest.
func (in Installation) With(t *testing.T) Installation {
	in.T = t
	return in
}

// ClientOf returns a new client that tries the given replicas in order.
func (in Installation) ClientOf(replicas ...*cluster.Member) *client.Client {
	in.T.Helper()
	var servers []string
	for _, m := range replicas {
		servers = append(servers, m.URL)
	}
	return in.ClientAs(in.Token, servers...)
}

// ClientAs returns a new client that uses the given token. The client trusts the installation's current root certificates.
func (in Installation) ClientAs(token string, servers ...string) *client.Client {
	in.T.Helper()
	if strings.HasPrefix(servers[0], "https://") {
		return in.newClient(servers, token, in.Peers.Roots())
	}
	return in.newClient(servers, token, "")
}

// AwaitLeader waits until a replica leads, and returns it.
func (in Installation) AwaitLeader() *cluster.Member {
	in.T.Helper()
	leader, err := in.Leader(in.T.Context())
	in.Must(err)
	return leader
}

// StartedOnce reads a log written by cluster.RecordStart, checks that no action started twice, and returns the action IDs.
func (in Installation) StartedOnce(file string) map[string]bool {
	in.T.Helper()
	starts, err := cluster.ReadStarts(file)
	in.Must(err)
	started := map[string]bool{}
	for _, s := range starts {
		if started[s.ActionID] {
			in.T.Errorf("action %s was started twice on %s", s.ActionID, s.Node)
		}
		started[s.ActionID] = true
	}
	return started
}

func (in Installation) showLogs() {
	const shown = 3 // how many agent logs to print; there may be fifty agents
	for _, m := range slices.Concat(in.Replicas, in.Agents[:min(shown, len(in.Agents))]) {
		in.T.Logf("$ tail %s.log\n%s", m.Name, m.LogTail())
	}
	keep := os.Getenv("KEEP_LOGS")
	if keep == "" {
		return
	}
	logs, _ := filepath.Glob(filepath.Join(in.Dir, "*.log")) // cannot fail, because the pattern is valid
	for _, log := range logs {
		text, err := os.ReadFile(log)
		in.Must(err)
		in.Must(os.WriteFile(filepath.Join(keep, strings.ReplaceAll(in.T.Name(), "/", "-")+"-"+filepath.Base(log)), text, 0o600))
	}
}
