//go:build integration

package identity

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/robustness/cluster"
	"github.com/replicante-io/playbooks/tests/testenv"
)

// programs is the directory of those that all tests use. build fills it.
var (
	programs string
	build    = sync.OnceValue(func() error { return cluster.Build(context.Background(), programs) })
)

func TestMain(m *testing.M) {
	programs, _ = os.MkdirTemp("", "programs-") // else build fails
	code := testenv.Main(m)
	_ = os.RemoveAll(programs)
	os.Exit(code)
}

const playbook = `
apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: work}
spec:
  params: [{name: seconds, type: string, default: "0.1"}]
  stages:
    - name: work
      batch: 1
      health: {settle: 0s}
      steps: [{name: act, action: external.agent.replicante.io/act, args: {seconds: "${params.seconds}"}}]
`

// databases counts those in the store: each installation has its own.
var databases atomic.Int64

// patience bounds a wait for something that takes seconds.
const patience = time.Minute

// installation is a running one, whose actions record their starts in a file.
type installation struct {
	*cluster.Installation
	t      *testing.T
	starts string
}

// start starts an installation, by default with two replicas, and waits until its nodes are healthy.
func start(t *testing.T, config cluster.Config) installation {
	t.Helper()
	config.Dir, config.Programs, config.Etcds, config.Replicas = t.TempDir(), programs, 1, max(config.Replicas, 2)
	config.Store, config.Database, config.LeaseTTL = testenv.Mongo(t), fmt.Sprint("identity-", databases.Add(1)), 3*time.Second
	file := filepath.Join(config.Dir, "starts")
	further := config.AgentYAML
	config.AgentYAML = func(id string) string {
		yaml := fmt.Sprintf("actions: {act: {command: [/bin/sh, -c, %q], timeout: 2m}}", cluster.RecordStart(file)+`sleep "$REPLICANTE_ARG_SECONDS"`)
		if further != nil {
			yaml += "\n" + further(id)
		}
		return yaml
	}
	if err := build(); err != nil {
		t.Fatal(err)
	}
	running, err := cluster.Start(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	in := installation{running, t, file}
	t.Cleanup(func() {
		for _, m := range in.members() {
			if t.Failed() {
				t.Logf("%s printed at the end:\n%s", m.Name, m.LogTail())
			}
		}
		running.Stop()
	})
	in.await("all nodes are healthy", func() error { return in.healthy(in.Nodes...) })
	if _, err := in.client().Apply(t.Context(), []client.File{{Name: "work.yaml", Data: []byte(playbook)}}); err != nil {
		t.Fatal(err)
	}
	return in
}

// client is a new one of all replicas, which trusts the roots of now, and may do everything.
func (in installation) client() *client.Client {
	in.t.Helper()
	return in.as(in.Token, in.Servers()...)
}

// as is a client of servers with this token.
func (in installation) as(token string, servers ...string) *client.Client {
	in.t.Helper()
	config := client.Config{Servers: servers, Token: token, Patience: patience}
	if strings.HasPrefix(config.Servers[0], "https://") {
		roots, err := transport.NewCredentials(transport.TLSFiles{CAFile: in.Peers.Roots()}, nil)
		if err != nil {
			in.t.Fatal(err)
		}
		config.TLS = roots
	}
	made, err := client.New(config)
	if err != nil {
		in.t.Fatal(err)
	}
	return made
}

// await waits until check finds nothing wrong.
func (in installation) await(what string, check func() error) {
	in.t.Helper()
	in.awaitFor(patience, what, check)
}

func (in installation) awaitFor(patience time.Duration, what string, check func() error) {
	in.t.Helper()
	deadline := time.Now().Add(patience)
	for {
		err := check()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			in.t.Fatalf("%s: not within %s: %v", what, patience, err)
		}
		time.Sleep(50 * time.Millisecond)
	}
}

func (in installation) healthy(nodes ...string) error {
	for _, id := range nodes {
		if n, err := in.client().Node(in.t.Context(), in.Cluster, id); err != nil || n.Status != record.StatusHealthy {
			return fmt.Errorf("node %s is %s (%s), %w", id, n.Status, n.StatusReason, err)
		}
	}
	return nil
}

// begin starts a run, whose actions take so many seconds each.
func (in installation) begin(seconds string) record.Run {
	in.t.Helper()
	run, err := in.client().Start(in.t.Context(), record.RunRequest{Playbook: "work", Cluster: in.Cluster, Params: map[string]any{"seconds": seconds}})
	if err != nil {
		in.t.Fatal(err)
	}
	return run
}

// done waits for the end of a run: it has to be DONE.
func (in installation) done(id string) {
	in.t.Helper()
	in.await("the run ends", func() error {
		run, err := in.client().Run(in.t.Context(), id)
		if err == nil && run.State.Final() && run.State != record.RunDone {
			in.t.Fatalf("the run ended %s: %+v", run.State, run.Error)
		}
		if err == nil && run.State != record.RunDone {
			err = fmt.Errorf("it is %s, and waits for %+v", run.State, run.Waiting)
		}
		return err
	})
}

// startedOnce checks that each of the nodes has started so many actions, and none twice.
func (in installation) startedOnce(each int) {
	in.t.Helper()
	starts, err := cluster.ReadStarts(in.starts)
	if err != nil {
		in.t.Fatal(err)
	}
	actions := map[string]bool{}
	for _, s := range starts {
		if actions[s.ActionID] {
			in.t.Errorf("action %s was started twice on %s", s.ActionID, s.Node)
		}
		actions[s.ActionID] = true
	}
	if want := each * len(in.Nodes); len(actions) != want {
		in.t.Errorf("%d actions were started instead of %d", len(actions), want)
	}
}

func (in installation) members() []*cluster.Member {
	return append(append([]*cluster.Member{}, in.Replicas...), in.Agents...)
}

// status is that of a GET; the error says why there is no answer.
func status(client *http.Client, url string) (int, error) {
	response, err := client.Get(url)
	if err != nil {
		return 0, err
	}
	_ = response.Body.Close()
	return response.StatusCode, nil
}

func (in installation) read(file string) string {
	in.t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		in.t.Fatal(err)
	}
	return string(text)
}

func (in installation) write(file, text string) {
	in.t.Helper()
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		in.t.Fatal(err)
	}
}
