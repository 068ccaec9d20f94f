//go:build integration

package commands

import (
	"bytes"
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

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/robustness/cluster"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
)

func TestMain(m *testing.M) { os.Exit(testenv.Main(m)) }

var (
	//go:embed action.sh
	action []byte
	//go:embed playbooks.yaml
	playbooks string
)

// nodesPerCluster is the size of each cluster, which has one node in each of the zones a, b and c.
const nodesPerCluster = 3

// objectingNode is the installation's first node. Its probe reports that the node must not be stopped.
const objectingNode = "node-01"

// operator uses one cluster of an installation.
type operator struct {
	testenv.Installation
	cluster string
	nodes   []string
}

// start starts an installation with the given clusters, and applies the test playbooks.
func start(t *testing.T, clusters []string) testenv.Installation {
	t.Helper()
	dir := t.TempDir()
	script := filepath.Join(dir, "action.sh")
	if err := os.WriteFile(script, action, 0o600); err != nil {
		t.Fatal(err)
	}
	in := testenv.Start(t, cluster.Config{
		Dir: dir, Replicas: 2, Agents: len(clusters) * nodesPerCluster, ClusterOf: func(i int) string { return clusters[i/nodesPerCluster] },
		AgentYAML: func(node string) string {
			yaml := "actions:\n"
			for _, name := range []string{"prepare", "tidy", "apply", "restore", "report"} {
				yaml += fmt.Sprintf("  %s: {command: [/bin/sh, %q, %q, %s], timeout: 2m}\n", name, script, dir, name)
			}
			if node == objectingNode {
				yaml += fmt.Sprintf("  bounce: {command: [/bin/sh, %q, %q, bounce], effect: restart}\n", script, dir) +
					`probe: {command: [echo, '{"status": "HEALTHY", "unsafe_to_stop": "a backup is running"}']}` + "\n"
			}
			return yaml
		},
	})
	in.Apply(playbooks)
	return in
}

func operatorOf(t *testing.T, in testenv.Installation, clusters []string, i int) *operator {
	return &operator{in.With(t), clusters[i], in.Nodes[i*nodesPerCluster : (i+1)*nodesPerCluster]}
}

// replictl runs the tool, and returns its exit code and all that it printed.
func (o *operator) replictl(args ...string) (code int, output string) {
	o.T.Helper()
	printed := o.Try("", []string{"RCTL_CLUSTER=" + o.cluster}, args...)
	code, output = printed.Exit, printed.Stdout+printed.Stderr
	o.T.Logf("$ replictl %s\n%s", strings.Join(args, " "), output)
	return code, output
}

// ends runs replictl, and checks its exit code and that its output contains the texts.
func (o *operator) ends(want int, texts []string, args ...string) string {
	o.T.Helper()
	code, output := o.replictl(args...)
	if code != want {
		o.T.Errorf("replictl %v: exit code %d instead of %d\n%s", args, code, want, output)
	}
	for _, text := range texts {
		if !strings.Contains(output, text) {
			o.T.Errorf("replictl %v does not print %q:\n%s", args, text, output)
		}
	}
	return output
}

func (o *operator) ok(args ...string) string {
	o.T.Helper()
	return o.ends(0, nil, args...)
}

// run starts a run and returns its id.
func (o *operator) run(playbook string) string {
	o.T.Helper()
	return o.StartRun(record.RunRequest{Playbook: playbook, Cluster: o.cluster}).ID
}

// checkNodes checks that the run's nodes have the expected states, in order.
func (o *operator) checkNodes(id string, want ...record.NodeState) {
	o.T.Helper()
	var got []record.NodeState
	for _, n := range o.RunNodes(id) {
		got = append(got, n.State)
	}
	if !slices.Equal(got, want) {
		o.T.Errorf("the nodes are %v instead of %v", got, want)
	}
}

// event returns the first event of a type; the test fails without one.
func (o *operator) event(id string, kind record.EventType) record.Event {
	o.T.Helper()
	events := o.Events(id)
	i := slices.IndexFunc(events, func(e record.Event) bool { return e.Type == kind })
	if i < 0 {
		o.T.Fatalf("there is no event %s", kind)
	}
	return events[i]
}

// started returns the actions that have started in the cluster, in order, from the commands' own log. For example, "apply 1" is the
// action "apply" on the first node.
func (o *operator) started() []string {
	o.T.Helper()
	text, err := os.ReadFile(filepath.Join(o.Dir, "started-"+o.cluster))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		o.T.Fatal(err)
	}
	var all []string
	for line := range strings.Lines(string(text)) {
		action, node, _ := strings.Cut(strings.TrimSpace(line), " ")
		all = append(all, action+" "+strconv.Itoa(slices.Index(o.nodes, node)+1))
	}
	return all
}

// checkStarted compares the started actions with the comma-separated list want.
func (o *operator) checkStarted(want string) {
	o.T.Helper()
	if got := strings.Join(o.started(), ", "); got != want {
		o.T.Errorf("started: %s\ninstead of: %s", got, want)
	}
}

// awaitStarted waits until an action was started.
func (o *operator) awaitStarted(action string) {
	o.T.Helper()
	wait.Until(o.T, action+" is started", func() bool { return slices.Contains(o.started(), action) })
}

// hold blocks an action, such as "apply 1", until release is called.
func (o *operator) hold(action string) (release func()) {
	o.T.Helper()
	return o.flag("hold", action)
}

// fail makes an action fail until repair is called.
func (o *operator) fail(action string) (repair func()) {
	o.T.Helper()
	return o.flag("fail", action)
}

func (o *operator) flag(what, action string) (remove func()) {
	o.T.Helper()
	name, number, _ := strings.Cut(action, " ")
	i, err := strconv.Atoi(number)
	o.Must(err)
	file := filepath.Join(o.Dir, what+"-"+name+"-"+o.nodes[i-1])
	o.Must(os.WriteFile(file, nil, 0o600))
	return func() {
		o.T.Helper()
		o.Must(os.Remove(file))
	}
}

// metric sums a metric, with its labels, over all replicas.
func (o *operator) metric(name string) int {
	o.T.Helper()
	sum := 0
	for _, m := range o.Replicas {
		response, err := http.Get(m.URL + "/metrics")
		o.Must(err)
		text, err := io.ReadAll(response.Body)
		_ = response.Body.Close()
		o.Must(err)
		for line := range bytes.Lines(text) {
			if value, ok := strings.CutPrefix(string(line), name+" "); ok {
				n, err := strconv.Atoi(strings.TrimSpace(value))
				o.Must(err)
				sum += n
			}
		}
	}
	return sum
}
