package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/cmd/internal/dev"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
)

// plane is an in-process control plane. Its agents run in separate processes.
type plane struct {
	t      *testing.T
	listen string
	etcd   string
	data   string
	api    *client.Client

	stop  context.CancelFunc
	ended chan error
}

func startPlane(t *testing.T) *plane {
	t.Helper()
	p := &plane{t: t, data: t.TempDir(), listen: fmt.Sprintf("127.0.0.1:%d", testenv.FreePort(t)), etcd: fmt.Sprintf("127.0.0.1:%d", testenv.FreePort(t))}
	p.start()
	t.Cleanup(p.end)
	return p
}

func (p *plane) start() {
	p.t.Helper()
	ctx, stop := context.WithCancel(context.Background())
	p.stop, p.ended = stop, make(chan error, 1)
	ready := make(chan dev.Access, 1)
	go func() {
		p.ended <- dev.Run(ctx, dev.Config{
			Data: p.data, Listen: p.listen, Etcd: p.etcd, Log: hclog.NewNullLogger(),
			Ready: func(access dev.Access) error {
				ready <- access
				return nil
			},
		})
	}()
	select {
	case access := <-ready:
		var err error
		if p.api, err = access.Client(); err != nil {
			p.t.Fatal(err)
		}
	case err := <-p.ended:
		p.t.Fatalf("the control plane ended: %v", err)
	}
}

func (p *plane) end() {
	p.stop()
	if err := <-p.ended; err != nil {
		p.t.Error(err)
	}
}

// nodes holds the agents of one cluster. They are numbered from 1, and named n1, n2 and so on.
type nodes struct {
	*plane
	t       *testing.T
	cluster string
	dir     string
	agents  []*exec.Cmd // indexed by node number; nil for a stopped agent
	started string      // the file to which the action "act" appends its node's name
}

// startNodes starts n agents, and waits until they are registered. yaml(i) returns the extra configuration for agent i.
func (p *plane) startNodes(t *testing.T, cluster string, n int, lease time.Duration, yaml func(i int) string) *nodes {
	t.Helper()
	c := &nodes{plane: p, t: t, cluster: cluster, dir: t.TempDir(), agents: make([]*exec.Cmd, n+1)}
	c.started = filepath.Join(c.dir, "started")
	for i := 1; i <= n; i++ {
		listen, data := fmt.Sprintf("127.0.0.1:%d", testenv.FreePort(t)), filepath.Join(c.dir, fmt.Sprint("data-", i))
		text := fmt.Sprintf("node: {id: n%d, cluster: %s}\napi: {listen: %q}\netcd: {endpoints: [%q], lease_ttl: %s}\ndata_dir: %q\n"+
			"actions:\n  act: {command: [sh, -c, 'echo $REPLICANTE_NODE_ID >>%s; sleep ${REPLICANTE_ARG_SECONDS:-0}']}\n%s\n",
			i, cluster, listen, "http://"+p.etcd, lease, data, c.started, yaml(i))
		if err := os.WriteFile(c.file(i), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		c.launch(i)
	}
	t.Cleanup(func() {
		for i := range c.agents {
			c.kill(i)
		}
	})
	wait.Until(t, "all nodes are known", func() bool {
		known, err := p.api.Nodes(t.Context(), cluster)
		return err == nil && len(known) == n && !slices.ContainsFunc(known, func(n record.Node) bool { return !n.Present })
	})
	return c
}

func (c *nodes) file(i int) string { return filepath.Join(c.dir, fmt.Sprintf("n%d.yaml", i)) }

func (c *nodes) launch(i int) {
	c.t.Helper()
	command := exec.Command(os.Args[0], "--config", c.file(i))
	command.Env = append(os.Environ(), asProgram+"=1")
	if err := command.Start(); err != nil {
		c.t.Fatal(err)
	}
	c.agents[i] = command
}

// kill kills an agent, if it runs.
func (c *nodes) kill(i int) {
	if command := c.agents[i]; command != nil {
		_ = command.Process.Kill()
		_ = command.Wait()
		c.agents[i] = nil
	}
}

// run applies a playbook with this spec and starts a run of it.
func (c *nodes) run(spec string) record.Run {
	c.t.Helper()
	text := fmt.Sprintf("apiVersion: replicante.io/v1\nkind: Playbook\nmetadata: {name: %s}\nspec:\n%s", c.cluster, spec)
	if _, err := c.api.Apply(c.t.Context(), []client.File{{Name: "playbook.yaml", Data: []byte(text)}}); err != nil {
		c.t.Fatal(err)
	}
	run, err := c.api.Start(c.t.Context(), record.RunRequest{Playbook: c.cluster, Cluster: c.cluster})
	if err != nil {
		c.t.Fatal(err)
	}
	return run
}

func (c *nodes) read(id string) record.Run {
	c.t.Helper()
	run, err := c.api.Run(c.t.Context(), id)
	if err != nil {
		c.t.Fatal(err)
	}
	return run
}

// awaitRun waits until the run reaches the given state. It then checks the node states against a string such as "n1=DONE n2=FAILED".
func (c *nodes) awaitRun(id string, state record.RunState, want string) {
	c.t.Helper()
	var run record.Run
	wait.Until(c.t, "the run is "+string(state), func() bool {
		run = c.read(id)
		return run.State == state || run.State.Final()
	})
	if run.State != state {
		c.t.Errorf("the run is %s instead of %s: %+v, %+v", run.State, state, run.Error, run.Waiting)
	}
	records, err := c.api.RunNodes(c.t.Context(), id, nil, 0)
	if err != nil {
		c.t.Fatal(err)
	}
	var got []string
	for _, n := range records {
		got = append(got, fmt.Sprintf("%s=%s", n.Node, n.State))
		if n.Error != nil {
			c.t.Logf("%s: %s: %s", n.Node, n.Error.Code, n.Error.Message)
		}
	}
	if strings.Join(got, " ") != want {
		c.t.Errorf("its nodes are %v instead of %s", got, want)
	}
}

// order returns the nodes in the order in which they started the action "act".
func (c *nodes) order() string {
	text, err := os.ReadFile(c.started)
	if err != nil {
		return ""
	}
	return strings.Join(strings.Fields(string(text)), " ")
}

// lease is how long the key of a node outlives its agent.
const lease = 3 * time.Second

const act = "steps: [{name: act, action: external.agent.replicante.io/act}]"

// probe is a probe that runs a shell command.
func probe(command string) string {
	return fmt.Sprintf("probe: {command: [sh, -c, %q], interval: 5s, timeout: 20s}", command)
}

// healthy is what a probe prints for a node with this role.
func healthy(role string) string {
	return fmt.Sprintf(`{"status": "HEALTHY", "shards": [{"id": "d", "role": "%s"}]}`, role)
}

func TestNodesAreTreatedAsTheirAgentsSay(t *testing.T) {
	t.Parallel()
	p := startPlane(t)
	cases := []struct {
		name string
		test func(t *testing.T, p *plane)
	}{
		{"AProbeThatTakesSixSecondsIsWaitedFor", slowProbe},
		{"AGateSeesTheShardsOfASlowProbe", slowShards},
		{"RolesAreComparedAsWritten", rolesAsWritten},
		{"ANodeWhoseAgentCrashedIsRemovedRatherThanFailed", crashedIsRemoved},
		{"ANodeThatCannotBeDecidedAboutIsOneFailure", undecidable},
		{"ActionsAreReloadedAndTheirDifferencesShown", actionsAreReloaded},
		{"PathsAreNoDifference", pathsAreNoDifference},
		{"ArgumentsAreCheckedBeforeAStart", argumentsAreCheckedBeforeAStart},
		{"SecretsReachOnlyTheirActions", secretsReachOnlyTheirActions},
		{"AnExecWorksDuringARun", execWorksDuringARun},
		{"AProbeBesideADriverIsReloaded", probeBesideADriverIsReloaded},
		{"ReadingsAreReloadedAndBlockAStop", readingsBlockAStop},
		{"ANodeThatReturnsGoesThroughItsStage", returns},
	}
	t.Run("each", func(t *testing.T) {
		for _, c := range cases {
			t.Run(c.name, func(t *testing.T) {
				t.Parallel()
				c.test(t, p)
			})
		}
	})
}

func slowProbe(t *testing.T, p *plane) {
	c := p.startNodes(t, "slow-probe", 1, lease, func(int) string { return probe(`sleep 6; echo '{"status": "HEALTHY"}'`) })
	c.awaitRun(c.run("  stages: [{name: work, health: {settle: 0s}, "+act+"}]\n").ID, record.RunDone, "n1=DONE")
	if node, err := p.api.Node(t.Context(), c.cluster, "n1"); err != nil || node.Status != record.StatusHealthy {
		t.Errorf("the node is %s (%s), %v", node.Status, node.StatusReason, err)
	}
}

// slowShards checks that three requests for a node's facts share one run of the probe, even if the probe is slow.
func slowShards(t *testing.T, p *plane) {
	c := p.startNodes(t, "slow-shards", 1, lease, func(int) string {
		return probe(`sleep 1.5; echo '{"status": "HEALTHY", "shards": [{"id": "d", "role": "SECONDARY", ` +
			`"lag": {"value": 999999999, "unit": "bytes"}}]}'`)
	})
	run := c.run("  stages:\n    - name: work\n      " + act + "\n" +
		"      health: {check: 'node.status == \"HEALTHY\" && node.shards.all(s, s.lag.value <= 1000)', timeout: 4s, interval: 1s, settle: 0s}\n")
	c.awaitRun(run.ID, record.RunFailed, "n1=FAILED")
	if records, err := p.api.RunNodes(t.Context(), run.ID, nil, 0); err != nil || records[0].Error == nil || records[0].Error.Code != record.CodeHealthTimeout {
		t.Errorf("it failed for another reason than its gate: %+v, %v", records, err)
	}
}

func rolesAsWritten(t *testing.T, p *plane) {
	roles := []string{1: "master", 2: "slave", 3: "slave"}
	c := p.startNodes(t, "roles", 3, lease, func(i int) string { return probe("echo '" + healthy(roles[i]) + "'") })
	c.awaitRun(c.run("  stages:\n    - name: work\n      order_by: 'node.role == \"master\"'\n      health: {settle: 0s}\n      "+act+"\n").ID, record.RunDone, "n1=DONE n2=DONE n3=DONE")
	if order := c.order(); order != "n2 n3 n1" {
		t.Errorf("the order is %s", order)
	}
	c.awaitRun(c.run("  stages:\n    - name: work\n      targets: 'node.role != \"master\"'\n      health: {settle: 0s}\n      "+act+"\n").ID, record.RunDone, "n1=SKIPPED n2=DONE n3=DONE")
}

func crashedIsRemoved(t *testing.T, p *plane) {
	c := p.startNodes(t, "crashed", 6, lease, func(int) string { return "" })
	c.kill(5)
	run := c.run("  membership: {removed: ignore, grace: 1s}\n  stages:\n    - name: work\n      batch: 2\n      health: {settle: 0s}\n      " + act + "\n")
	c.awaitRun(run.ID, record.RunDone, "n1=DONE n2=DONE n3=DONE n4=DONE n5=REMOVED n6=DONE")
}

func undecidable(t *testing.T, p *plane) {
	roles := []string{1: "PRIMARY", 2: "SECONDARY", 3: "SECONDARY"}
	down := filepath.Join(t.TempDir(), "down")
	c := p.startNodes(t, "undecidable", 3, time.Minute, func(i int) string {
		return probe(fmt.Sprintf("test -e %s-n%d && exit 1; echo '%s'", down, i, healthy(roles[i])))
	})
	const spec = "  membership: {grace: 1s}\n  stages:\n    - name: work\n      max_failures: 1\n      on_failure: continue\n      health: none\n      %s\n      " + act + "\n"
	if err := os.WriteFile(down+"-n3", nil, 0o600); err != nil {
		t.Fatal(err)
	}
	wait.Until(t, "the datastore of n3 is known to be down", func() bool {
		node, err := p.api.Node(t.Context(), c.cluster, "n3")
		return err == nil && node.Status == record.StatusUnavailable
	})
	c.awaitRun(c.run(fmt.Sprintf(spec, `order_by: 'node.role == "PRIMARY"'`)).ID, record.RunFailed, "n1=DONE n2=DONE n3=FAILED")
	c.kill(3) // the node's etcd key remains
	c.awaitRun(c.run(fmt.Sprintf(spec, `targets: 'node.role != "PRIMARY"'`)).ID, record.RunFailed, "n1=SKIPPED n2=DONE n3=FAILED")
}

// returns tests an agent that comes back. It kills the agent before its node's stage, waits for the run to pause, and restarts the
// agent.
func returns(t *testing.T, p *plane) {
	c := p.startNodes(t, "returns", 3, lease, func(int) string { return "" })
	run := c.run(`  membership: {removed: pause, grace: 1s}
  stages:
    - name: one
      targets: 'node.id != "n3"'
      health: {settle: 0s}
      steps: [{name: act, action: external.agent.replicante.io/act, args: {seconds: 3}}]
    - name: two
      targets: 'node.id == "n3"'
      health: {settle: 0s}
      ` + act + "\n")
	wait.Until(t, "the first stage has started", func() bool { return c.order() != "" })
	c.kill(3)
	wait.Until(t, "the run has paused", func() bool { return c.read(run.ID).State == record.RunPaused })
	c.launch(3)
	wait.Until(t, "the node is back", func() bool {
		node, err := p.api.Node(t.Context(), c.cluster, "n3")
		return err == nil && node.Present && node.Status == record.StatusHealthy
	})
	if _, err := p.api.Command(t.Context(), run.ID, record.Command{Verb: record.VerbResume}); err != nil {
		t.Fatal(err)
	}
	c.awaitRun(run.ID, record.RunDone, "n1=DONE n2=DONE n3=DONE")
	if order := c.order(); !strings.HasSuffix(order, "n3") {
		t.Errorf("the order is %s", order)
	}
}

// The test stops the control plane for longer than any timeout.
func TestTimeWithoutAControlPlaneCountsAgainstNoNode(t *testing.T) {
	t.Parallel()
	p := startPlane(t)
	dir := t.TempDir()
	sick := filepath.Join(dir, "sick")
	gate := p.startNodes(t, "gate", 1, lease, func(int) string {
		return probe(fmt.Sprintf(`test -e %s && s=UNHEALTHY || s=HEALTHY; echo "{\"status\": \"$s\"}"`, sick))
	})
	// The first attempt times out, and its command ignores SIGTERM. The second attempt succeeds.
	hang := p.startNodes(t, "hang", 1, lease, func(int) string {
		return fmt.Sprintf("  hang: {command: [sh, -c, 'mkdir %s/first || exit 0; trap \"\" TERM; sleep 60 & wait; sleep 60']}", dir)
	})
	gated := gate.run("  stages:\n    - name: work\n      " + act + "\n      health: {check: 'node.status == \"HEALTHY\"', timeout: 8s, interval: 1s, settle: 2s}\n")
	wait.Until(t, "the action has started", func() bool { return gate.order() != "" })
	if err := os.WriteFile(sick, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	hanging := hang.run("  stages:\n    - name: work\n      health: {settle: 0s}\n      steps: [{name: hang, action: external.agent.replicante.io/hang, timeout: 3s, retry: {attempts: 2}}]\n")
	wait.Until(t, "the gate waits", func() bool {
		run := gate.read(gated.ID)
		return run.Waiting != nil && run.Waiting.For == record.WaitGate
	})
	wait.Until(t, "the command hangs", func() bool { _, err := os.Stat(filepath.Join(dir, "first")); return err == nil })
	p.end()
	if err := os.Remove(sick); err != nil {
		t.Fatal(err)
	}
	time.Sleep(14 * time.Second)
	p.start()
	gate.awaitRun(gated.ID, record.RunDone, "n1=DONE")
	hang.awaitRun(hanging.ID, record.RunDone, "n1=DONE")
}
