//go:build outside

package upgrade

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/robustness/cluster"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
)

func TestMain(m *testing.M) { os.Exit(testenv.Main(m)) }

const (
	stopTimeout = 60 * time.Second
	lease       = 5 * time.Second
	// noPortCluster has an agent of each version. They listen on no port.
	noPortCluster = "dialling"
	// mixedCluster has an agent of each version. Both have a port, and register through the replicas.
	mixedCluster = "mixed"
	healthy      = "probe: {command: [/bin/echo, '{\"status\": \"HEALTHY\"}'], interval: 1s}"
)

// installation is a test installation that starts with the previous version.
type installation struct {
	testenv.Installation
	previous, this string // program directories of the two versions
	starts         string // file in which the commands of agents record their starts
	ended          string // creating this file ends the run's endless step
}

// build builds a tag or commit, and returns the directory of its programs. The empty version is the previous release, or $PREVIOUS.
func build(t *testing.T, version string) string {
	t.Helper()
	command := exec.CommandContext(t.Context(), "../../../tools/previous")
	command.Env, command.Stderr = append(os.Environ(), "PREVIOUS="+cmp.Or(version, os.Getenv("PREVIOUS"))), t.Output()
	dir, err := command.Output()
	if err != nil {
		t.Fatalf("build the version %q: %v", version, err)
	}
	return strings.TrimSpace(string(dir))
}

func start(t *testing.T, version string) *installation {
	t.Helper()
	dir := t.TempDir()
	in := &installation{previous: build(t, version), this: testenv.Programs(t), starts: filepath.Join(dir, "starts"), ended: filepath.Join(dir, "ended")}
	in.Installation = testenv.Start(t, cluster.Config{
		Previous: in.previous, Replicas: 3, Agents: 4, LeaseTTL: lease, Relayed: []string{mixedCluster},
		NoPort: func(cluster, _ string) bool { return cluster == noPortCluster },
		AgentYAML: func(string) string {
			return fmt.Sprintf("actions:\n  work: {command: [/bin/sh, -c, %q], timeout: 60s}\n",
				cluster.RecordStart(in.starts)+"sleep 0.1; [ -e "+in.ended+" ]") + healthy
		},
	})
	return in
}

func apply(t *testing.T, c *client.Client, text string) error {
	_, err := c.Apply(t.Context(), []client.File{{Name: "playbooks.yaml", Data: []byte(text)}})
	return err
}

// started is how many actions have been started.
func (in *installation) started() int {
	in.T.Helper()
	all, err := cluster.ReadStarts(in.starts)
	in.Must(err)
	return len(all)
}

// leaderLast returns the replicas in upgrade order, with the leader last.
func (in *installation) leaderLast() []*cluster.Member {
	leader := in.AwaitLeader()
	return append(slices.DeleteFunc(slices.Clone(in.Replicas), func(m *cluster.Member) bool { return m == leader }), leader)
}

// replace restarts a member with another version, as a package upgrade would, and waits until it is ready.
func (in *installation) replace(m *cluster.Member, programs string) {
	in.T.Helper()
	in.Must(m.Terminate(stopTimeout))
	if code := m.ExitCode(); code != 0 {
		in.T.Errorf("%s stopped with exit code %d", m.Name, code)
	}
	m.Use(programs)
	in.Must(m.Start(in.T.Context()))
}

// replaceAgents replaces all agents. It pauses the run first, so that no action is interrupted.
func (in *installation) replaceAgents(run, programs string) {
	in.T.Helper()
	_, err := in.Client.Command(in.T.Context(), run, record.Command{Verb: record.VerbPause})
	in.Must(err)
	in.AwaitState(run, record.RunPaused)
	for _, agent := range in.Agents {
		in.replace(agent, programs)
	}
	_, err = in.Client.Command(in.T.Context(), run, record.Command{Verb: record.VerbResume})
	in.Must(err)
	in.goesOn()
}

// goesOn waits until a further action has started.
func (in *installation) goesOn() {
	in.T.Helper()
	before := in.started()
	wait.Until(in.T, "another action starts", func() bool { return in.started() > before })
}

// version returns the version that a replica reports.
func (in *installation) version(m *cluster.Member) string {
	in.T.Helper()
	answer, err := http.Get(m.URL + "/healthz")
	in.Must(err)
	defer func() { _ = answer.Body.Close() }()
	var health struct{ Version string }
	in.Must(json.NewDecoder(answer.Body).Decode(&health))
	return health.Version
}
