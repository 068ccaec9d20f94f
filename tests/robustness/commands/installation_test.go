//go:build integration

package commands

import (
	"bytes"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/robustness/cluster"
	"github.com/replicante-io/playbooks/tests/testenv"
)

func TestMain(m *testing.M) { os.Exit(testenv.Main(m)) }

var (
	//go:embed action.sh
	action []byte
	//go:embed playbooks.yaml
	playbooks []byte
)

// nodesPerCluster are in the zones a, b and c.
const nodesPerCluster = 3

// patience bounds a wait for something that takes a second or two on an idle machine.
const patience = time.Minute

// operator uses one cluster of an installation.
type operator struct {
	*cluster.Installation
	t       *testing.T
	cluster string
	nodes   []string
	client  *client.Client
}

// start starts an installation with these clusters, which knows their nodes and has the playbooks.
func start(t *testing.T, clusters []string) *cluster.Installation {
	t.Helper()
	config := cluster.Config{
		Dir: t.TempDir(), Programs: t.TempDir(), Mongod: testenv.Mongod(t), Mongods: 1, Etcds: 1, Replicas: 2, Agents: len(clusters) * nodesPerCluster,
		LeaseTTL: 2 * time.Second, ClusterOf: func(i int) string { return clusters[i/nodesPerCluster] },
	}
	must(t, cluster.Build(t.Context(), config.Programs))
	script, file := filepath.Join(config.Dir, "action.sh"), filepath.Join(config.Dir, "playbooks.yaml")
	must(t, os.WriteFile(script, action, 0o600))
	must(t, os.WriteFile(file, playbooks, 0o600))
	config.AgentYAML = func(string) string {
		yaml := "actions:\n"
		for _, name := range []string{"prepare", "tidy", "apply", "restore", "report"} {
			yaml += fmt.Sprintf("  %s: {command: [/bin/sh, %q, %q, %s], timeout: 2m}\n", name, script, config.Dir, name)
		}
		return yaml
	}
	in, err := cluster.Start(t.Context(), config)
	must(t, err)
	t.Cleanup(in.Stop)
	for i := range clusters {
		o := operatorOf(t, in, clusters, i)
		o.await("the control plane knows all nodes", func() bool {
			nodes, err := o.client.Nodes(t.Context(), o.cluster)
			return err == nil && len(nodes) == nodesPerCluster
		})
		if i == 0 {
			o.ok("apply", "-f", file)
		}
	}
	return in
}

func operatorOf(t *testing.T, in *cluster.Installation, clusters []string, i int) *operator {
	t.Helper()
	c, err := client.New(client.Config{Servers: in.Servers(), Patience: time.Minute})
	must(t, err)
	return &operator{Installation: in, t: t, cluster: clusters[i], nodes: in.Nodes[i*nodesPerCluster : (i+1)*nodesPerCluster], client: c}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (o *operator) await(what string, holds func() bool) {
	o.t.Helper()
	for deadline := time.Now().Add(patience); !holds(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(deadline) {
			o.t.Fatalf("%s: not within %s; started: %v", what, patience, o.started())
		}
	}
}

// replictl runs the tool, and returns its exit code and all that it printed.
func (o *operator) replictl(args ...string) (code int, output string) {
	o.t.Helper()
	ctx, cancel := context.WithTimeout(o.t.Context(), 2*patience)
	defer cancel()
	output, code, err := o.Replictl(ctx, o.cluster, "", args...)
	must(o.t, err)
	o.t.Logf("$ replictl %s\n%s", strings.Join(args, " "), output)
	return code, output
}

// ends runs the tool, which has to end with this code and print these texts.
func (o *operator) ends(want int, texts []string, args ...string) string {
	o.t.Helper()
	code, output := o.replictl(args...)
	if code != want {
		o.t.Errorf("replictl %v: exit code %d instead of %d\n%s", args, code, want, output)
	}
	for _, text := range texts {
		if !strings.Contains(output, text) {
			o.t.Errorf("replictl %v does not print %q:\n%s", args, text, output)
		}
	}
	return output
}

func (o *operator) ok(args ...string) string {
	o.t.Helper()
	return o.ends(0, nil, args...)
}

// run starts a run and returns its id.
func (o *operator) run(playbook string) string {
	o.t.Helper()
	run, err := o.client.Start(o.t.Context(), record.RunRequest{Playbook: playbook, Cluster: o.cluster})
	must(o.t, err)
	return run.ID
}

func (o *operator) read(id string) record.Run {
	o.t.Helper()
	run, err := o.client.Run(o.t.Context(), id)
	must(o.t, err)
	return run
}

// awaitState waits until the run is in a state, and returns it.
func (o *operator) awaitState(id string, state record.RunState) record.Run {
	o.t.Helper()
	var run record.Run
	o.await(fmt.Sprintf("the run is %s", state), func() bool {
		if run = o.read(id); run.State.Final() && run.State != state {
			o.t.Fatalf("the run ended %s instead of %s: %+v, nodes %v", run.State, state, run.Error, run.Counts)
		}
		return run.State == state
	})
	return run
}

// checkNodes compares the states of the run's nodes, in their order.
func (o *operator) checkNodes(id string, want ...record.NodeState) {
	o.t.Helper()
	nodes, err := o.client.RunNodes(o.t.Context(), id, nil, 0)
	must(o.t, err)
	var got []record.NodeState
	for _, n := range nodes {
		got = append(got, n.State)
	}
	if !slices.Equal(got, want) {
		o.t.Errorf("the nodes are %v instead of %v", got, want)
	}
}

// event returns the first event of a type; the test fails without one.
func (o *operator) event(id string, kind record.EventType) record.Event {
	o.t.Helper()
	events, err := o.client.Events(o.t.Context(), id, 0)
	must(o.t, err)
	i := slices.IndexFunc(events, func(e record.Event) bool { return e.Type == kind })
	if i < 0 {
		o.t.Fatalf("there is no event %s", kind)
	}
	return events[i]
}

// started is what was started in the cluster so far, in this order, as its agents' commands recorded it: "apply 1" on the first node.
func (o *operator) started() []string {
	o.t.Helper()
	text, err := os.ReadFile(filepath.Join(o.Dir, "started-"+o.cluster))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		o.t.Fatal(err)
	}
	var all []string
	for line := range strings.Lines(string(text)) {
		action, node, _ := strings.Cut(strings.TrimSpace(line), " ")
		all = append(all, action+" "+strconv.Itoa(slices.Index(o.nodes, node)+1))
	}
	return all
}

// checkStarted compares what was started with what should have been, separated by commas.
func (o *operator) checkStarted(want string) {
	o.t.Helper()
	if got := strings.Join(o.started(), ", "); got != want {
		o.t.Errorf("started: %s\ninstead of: %s", got, want)
	}
}

// awaitStarted waits until an action was started.
func (o *operator) awaitStarted(action string) {
	o.t.Helper()
	o.await(action+" is started", func() bool { return slices.Contains(o.started(), action) })
}

// hold has an action, such as "apply 1", not end until the returned function is called.
func (o *operator) hold(action string) (release func()) {
	o.t.Helper()
	return o.flag("hold", action)
}

// fail has an action fail until the returned function is called.
func (o *operator) fail(action string) (repair func()) {
	o.t.Helper()
	return o.flag("fail", action)
}

func (o *operator) flag(what, action string) (remove func()) {
	o.t.Helper()
	name, number, _ := strings.Cut(action, " ")
	i, err := strconv.Atoi(number)
	must(o.t, err)
	file := filepath.Join(o.Dir, what+"-"+name+"-"+o.nodes[i-1])
	must(o.t, os.WriteFile(file, nil, 0o600))
	return func() {
		o.t.Helper()
		must(o.t, os.Remove(file))
	}
}

// metric sums a metric, with its labels, over all replicas.
func (o *operator) metric(name string) int {
	o.t.Helper()
	sum := 0
	for _, m := range o.Replicas {
		response, err := http.Get(m.URL + "/metrics")
		must(o.t, err)
		text, err := io.ReadAll(response.Body)
		_ = response.Body.Close()
		must(o.t, err)
		for line := range bytes.Lines(text) {
			if value, ok := strings.CutPrefix(string(line), name+" "); ok {
				n, err := strconv.Atoi(strings.TrimSpace(value))
				must(o.t, err)
				sum += n
			}
		}
	}
	return sum
}
