//go:build integration

package identity

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/robustness/cluster"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
)

func TestMain(m *testing.M) { os.Exit(testenv.Main(m)) }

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

// installation is a running installation whose actions log their starts to a file.
type installation struct {
	testenv.Installation
	starts string
}

// start starts an installation, by default with two replicas, and waits until its nodes are healthy.
func start(t *testing.T, config cluster.Config) installation {
	t.Helper()
	config.Replicas, config.LeaseTTL = max(config.Replicas, 2), 3*time.Second
	file := filepath.Join(t.TempDir(), "starts")
	further := config.AgentYAML
	config.AgentYAML = func(id string) string {
		yaml := fmt.Sprintf("actions: {act: {command: [/bin/sh, -c, %q], timeout: 2m}}", cluster.RecordStart(file)+`sleep "$REPLICANTE_ARG_SECONDS"`)
		if further != nil {
			yaml += "\n" + further(id)
		}
		return yaml
	}
	in := installation{testenv.Start(t, config), file}
	in.AwaitNodes(in.Cluster, len(in.Nodes), record.StatusHealthy)
	in.Apply(playbook)
	return in
}

// client returns a new administrator client for all replicas, which trusts the current root certificates.
func (in installation) client() *client.Client {
	in.T.Helper()
	return in.ClientOf(in.Replicas...)
}

func (in installation) healthy(nodes ...string) error {
	for _, id := range nodes {
		if n, err := in.client().Node(in.T.Context(), in.Cluster, id); err != nil || n.Status != record.StatusHealthy {
			return fmt.Errorf("node %s is %s (%s), %w", id, n.Status, n.StatusReason, err)
		}
	}
	return nil
}

// begin starts a run in which each action takes the given number of seconds.
func (in installation) begin(seconds string) record.Run {
	in.T.Helper()
	run, err := in.client().Start(in.T.Context(), record.RunRequest{Playbook: "work", Cluster: in.Cluster, Params: map[string]any{"seconds": seconds}})
	if err != nil {
		in.T.Fatal(err)
	}
	return run
}

// done waits for a run to end, and checks that it is DONE.
func (in installation) done(id string) {
	in.T.Helper()
	wait.For(in.T, "the run ends", func() error {
		run, err := in.client().Run(in.T.Context(), id)
		if err == nil && run.State.Final() && run.State != record.RunDone {
			in.T.Fatalf("the run ended %s: %+v", run.State, run.Error)
		}
		if err == nil && run.State != record.RunDone {
			err = fmt.Errorf("it is %s, and waits for %+v", run.State, run.Waiting)
		}
		return err
	})
}

// startedOnce checks that the given number of actions has started per node, and that no action started twice.
func (in installation) startedOnce(each int) {
	in.T.Helper()
	actions := in.StartedOnce(in.starts)
	if want := each * len(in.Nodes); len(actions) != want {
		in.T.Errorf("%d actions were started instead of %d", len(actions), want)
	}
}

func (in installation) members() []*cluster.Member {
	return append(append([]*cluster.Member{}, in.Replicas...), in.Agents...)
}

// status sends a GET request, and returns the status code.
func status(client *http.Client, url string) (int, error) {
	response, err := client.Get(url)
	if err != nil {
		return 0, err
	}
	_ = response.Body.Close()
	return response.StatusCode, nil
}

func (in installation) read(file string) string {
	in.T.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		in.T.Fatal(err)
	}
	return string(text)
}

func (in installation) write(file, text string) {
	in.T.Helper()
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		in.T.Fatal(err)
	}
}
