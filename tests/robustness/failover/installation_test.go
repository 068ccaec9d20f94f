//go:build integration

package failover

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/robustness/cluster"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
)

// lease is the default etcd.lease_ttl of the replicas in these tests.
const lease = 2 * time.Second

// progressTimeout limits waits that take a few seconds. It catches a stall, and leaves a wide margin for a busy machine.
const progressTimeout = time.Minute

func TestMain(m *testing.M) { os.Exit(testenv.Main(m)) }

// playbooks are shared by all tests. Each has a single action, whose duration is a parameter of the run.
const playbooks = `
apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: slow}
spec:
  params: [{name: seconds, type: string, default: "0.1"}]
  stages:
    - name: work
      batch: 1
      health: {settle: 0s}
      steps: [{name: act, action: external.agent.replicante.io/act, args: {seconds: "${params.seconds}"}}]
---
apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: unchecked}
spec:
  params: [{name: seconds, type: string, default: "0.1"}]
  stages:
    - name: work
      health: none
      steps: [{name: act, action: external.agent.replicante.io/act, args: {seconds: "${params.seconds}"}}]
---
apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: wide}
spec:
  params:
    - {name: seconds, type: string, default: "0.1"}
    - {name: timeout, type: duration, default: 1m}
  stages:
    - name: work
      batch: "100%"
      health: {settle: 0s}
      steps: [{name: act, action: external.agent.replicante.io/act, args: {seconds: "${params.seconds}"}}]
---
apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: short-timeout}
spec:
  params: [{name: seconds, type: string, default: "0.1"}]
  stages:
    - name: work
      batch: "100%"
      max_failures: "100%"
      on_failure: continue
      health: none
      steps: [{name: act, action: external.agent.replicante.io/act, timeout: 3s, lost_after: 3s, args: {seconds: "${params.seconds}"}}]
---
apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: gated}
spec:
  params: [{name: seconds, type: string, default: "0.1"}]
  stages:
    - name: work
      batch: "100%"
      max_failures: 0
      steps: [{name: act, action: external.agent.replicante.io/act, timeout: 8s, args: {seconds: "${params.seconds}"}}]
      health: {check: 'node.status == "HEALTHY"', timeout: 10s, interval: 1s, settle: 2s}
`

// installation is a test installation whose programs have failpoints.
type installation struct {
	testenv.Installation
	file string // log in which the agents' commands record their starts
}

// start starts an installation, and applies the test playbooks. If the argument "seconds" is empty, the action takes 0.21 s on
// node-01, 0.22 s on node-02, and so on.
func start(t *testing.T, config cluster.Config) *installation {
	t.Helper()
	config.Programs, config.LeaseTTL = testenv.Programs(t, "failpoints"), cmp.Or(config.LeaseTTL, lease)
	file, further := filepath.Join(t.TempDir(), "starts"), config.AgentYAML
	config.AgentYAML = func(id string) string {
		yaml := fmt.Sprintf(`actions: {act: {command: [/bin/sh, -c, %q], timeout: 60s}}`,
			cluster.RecordStart(file)+`exec sleep "${REPLICANTE_ARG_SECONDS:-0.2${REPLICANTE_NODE_ID#node-0}}"`)
		if further != nil {
			yaml += "\n" + further(id)
		}
		return yaml
	}
	in := &installation{testenv.Start(t, config), file}
	in.Apply(playbooks)
	return in
}

// with returns a copy of the installation that reports to the subtest t.
func (in *installation) with(t *testing.T) *installation { return &installation{in.With(t), in.file} }

// leader waits for a leader other than the given replicas, and returns it.
func (in *installation) leader(not ...*cluster.Member) *cluster.Member {
	in.T.Helper()
	var found *cluster.Member
	wait.Within(time.Minute).Until(in.T, "another replica leads", func() bool {
		for _, m := range in.Replicas {
			if !slices.Contains(not, m) && leads(m) {
				found = m
				return true
			}
		}
		return false
	})
	return found
}

// others returns all replicas except m.
func (in *installation) others(m *cluster.Member) []*cluster.Member {
	return slices.DeleteFunc(slices.Clone(in.Replicas), func(other *cluster.Member) bool { return other == m })
}

// get sends a GET request to a replica, with a timeout of 5 s.
func get(m *cluster.Member, path string) (status int, body string) {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, m.URL+path, nil)
	if err != nil {
		return 0, err.Error()
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return 0, err.Error()
	}
	defer func() { _ = response.Body.Close() }()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		return 0, err.Error()
	}
	return response.StatusCode, string(text)
}

func leads(m *cluster.Member) bool {
	if !m.Running() || m.Frozen() {
		return false
	}
	var health struct{ Leading bool }
	status, body := get(m, "/healthz")
	return status == http.StatusOK && json.Unmarshal([]byte(body), &health) == nil && health.Leading
}

// awaitReady waits until these replicas report that they are ready.
func (in *installation) awaitReady(members ...*cluster.Member) {
	in.T.Helper()
	for _, m := range members {
		wait.Within(progressTimeout).Until(in.T, m.Name+" is ready", func() bool {
			status, _ := get(m, "/readyz")
			return status == http.StatusOK
		})
	}
}

// awaitUnready waits until a replica's /readyz fails and names the given component. /healthz must still succeed.
func (in *installation) awaitUnready(m *cluster.Member, part string) {
	in.T.Helper()
	wait.Within(progressTimeout).Until(in.T, m.Name+" is not ready because of "+part, func() bool {
		status, body := get(m, "/readyz")
		return status == http.StatusServiceUnavailable && strings.Contains(body, part)
	})
	if status, body := get(m, "/healthz"); status != http.StatusOK {
		in.T.Errorf("/healthz of %s answers %d: %s", m.Name, status, body)
	}
}

// startRun starts a run whose actions each take the given duration.
func (in *installation) startRun(playbook string, lasting time.Duration) record.Run {
	in.T.Helper()
	return in.StartRun(record.RunRequest{Playbook: playbook, Cluster: in.Cluster, Params: map[string]any{"seconds": fmt.Sprintf("%.2f", lasting.Seconds())}})
}

// starts returns the action starts that the agents' commands have logged for a run.
func (in *installation) starts(id string) []cluster.ActionStart {
	in.T.Helper()
	ids := map[string]bool{}
	for _, node := range in.Nodes {
		for attempt := 1; attempt <= 3; attempt++ {
			ids[record.ActionID(id, node, "work", record.PassMain, "act", attempt)] = true
		}
	}
	all, err := cluster.ReadStarts(in.file)
	in.Must(err)
	return slices.DeleteFunc(all, func(s cluster.ActionStart) bool { return !ids[s.ActionID] })
}

// awaitStarts waits until this many actions of the run have started.
func (in *installation) awaitStarts(id string, n int) {
	in.T.Helper()
	wait.Within(progressTimeout).Until(in.T, fmt.Sprintf("%d actions have started", n), func() bool { return len(in.starts(id)) >= n })
}

// awaitDone waits until the run is DONE and all its records are final, and checks that each action was started once.
func (in *installation) awaitDone(id string) record.Run {
	in.T.Helper()
	run := in.awaitEnd(id)
	if run.State != record.RunDone {
		in.T.Errorf("the run ended %s: %+v", run.State, run.Error)
	}
	if starts := in.starts(id); len(starts) != len(in.Nodes) {
		in.T.Errorf("%d actions were started on %d nodes", len(starts), len(in.Nodes))
	}
	return run
}

// awaitEnd waits until the run has ended and all its records are final. It checks that no action started twice, and that every DONE
// action really started.
func (in *installation) awaitEnd(id string) record.Run {
	in.T.Helper()
	run := in.AwaitRun(id, "the run ends", func(run record.Run) bool { return !run.Open() })
	times := map[string]int{}
	for _, s := range in.starts(id) {
		times[s.ActionID]++
	}
	for _, n := range in.RunNodes(id) {
		if !n.State.Final() || n.FinishTS == nil || !n.FinishTS.Equal(*run.FinishTS) {
			in.T.Errorf("the record of %s is %s and finished at %v, the run at %s", n.Node, n.State, n.FinishTS, run.FinishTS)
		}
		for _, a := range n.Actions {
			if a.State.InFlight() || times[a.ID] > 1 || a.State == record.ActionDone && times[a.ID] != 1 {
				in.T.Errorf("action %s of %s is %s and was started %d times", a.ID, n.Node, a.State, times[a.ID])
			}
			delete(times, a.ID)
		}
	}
	for action, n := range times {
		in.T.Errorf("action %s, which no record contains, was started %d times", action, n)
	}
	return run
}

// awaitLog waits until the text appears in a program's log, after the given byte offset.
func (in *installation) awaitLog(m *cluster.Member, since int, text string) {
	in.T.Helper()
	wait.Within(progressTimeout).Until(in.T, fmt.Sprintf("%s logs %q", m.Name, text), func() bool { return strings.Contains(in.log(m)[since:], text) })
}

func (in *installation) log(m *cluster.Member) string {
	in.T.Helper()
	text, err := os.ReadFile(filepath.Join(in.Dir, m.Name+".log"))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		in.T.Fatal(err)
	}
	return string(text)
}
