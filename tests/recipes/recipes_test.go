//go:build outside

// Package recipes_test runs the Patroni and Galera examples against real servers, while a client writes.
package recipes_test

import (
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/example"
	"github.com/replicante-io/playbooks/tests/testenv"
)

func TestMain(m *testing.M) { os.Exit(testenv.Main(m)) }

// The examples mostly wait, so they all run at once. t.Parallel would allow only one per processor.
// The test's name is short because it is part of the path of MariaDB's socket.
func TestNoRowIsLost(t *testing.T) {
	t.Setenv("LEASE_TTL", "30s") // no agent's lease may expire here, however slow the machine is
	var tests sync.WaitGroup
	for name, test := range map[string]func(*testing.T){"patroni": testPatroni, "galera": testGalera, "paused": testPausedUpgrade} {
		tests.Go(func() { t.Run(name, test) })
	}
	tests.Wait()
}

// installation is an example with three nodes.
type installation struct {
	*example.Example
	name  string   // the cluster ID, and the prefix of the playbook names
	ports []string // $PORTS; clients use the first three
}

func install(t *testing.T, folder, name string, ports int, env ...string) installation {
	list := example.Ports(t, ports)
	return installation{example.NewIn(t, folder, name, 3, append(env, "PORTS="+list)...), name, strings.Fields(list)}
}

func (x installation) start(playbook string, params record.Document) {
	x.T.Helper()
	if strings.HasPrefix(playbook, "builtin.") {
		x.StartStored(playbook, params)
		return
	}
	x.Start(playbook+".yaml", x.name+"-"+playbook, params)
}

// run runs a playbook, and checks that the run ends in the wanted state.
func (x installation) run(playbook string, params record.Document, want record.RunState) {
	x.T.Helper()
	began := time.Now()
	x.start(playbook, params)
	x.awaitEnd(want)
	x.T.Logf("%s ended %s after %s", playbook, want, time.Since(began).Round(time.Second))
}

func (x installation) awaitEnd(want record.RunState) {
	x.T.Helper()
	run := x.AwaitRun(x.RunID(), "the run ends", func(run record.Run) bool { return run.State.Final() })
	if run.State != want {
		for _, e := range x.Events(x.RunID()) {
			x.T.Log(e.TS.Format(time.TimeOnly), e.Type, e.Node, e.Step, e.Data)
		}
		x.T.Fatalf("the run ended %s, not %s: %+v", run.State, want, run.Error)
	}
}

// checkDone checks how many actions of a step have succeeded, and returns their nodes.
func (x installation) checkDone(step string, want int) []string {
	x.T.Helper()
	var nodes []string
	for _, n := range x.Nodes() {
		for _, a := range n.Actions {
			if a.Step == step && a.State == record.ActionDone {
				nodes = append(nodes, n.Node)
			}
		}
	}
	if len(nodes) != want {
		x.T.Fatalf("step %s was done on %v, not %d times", step, nodes, want)
	}
	return nodes
}
