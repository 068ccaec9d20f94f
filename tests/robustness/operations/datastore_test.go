//go:build integration

package operations

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/cmd/cmdtest"
	"github.com/replicante-io/playbooks/internal/agent"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/robustness/cluster"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
)

// datastore is a simulated cluster whose nodes have the action "restart". Marker files in dir control each node. The markers "sick",
// "dead" and "joining" set its status. "broken" makes its restart fail, "fragile" leaves it dead after a restart, and "held" blocks
// a restart that has begun.
type datastore struct {
	testenv.Plane
	in      *installation
	cluster string
	dir     string
	// restartsLate is the delay between the end of the restart command and the actual restart.
	restartsLate time.Duration

	mu      sync.Mutex
	primary string               // if empty, the roles come from nodeFacts
	started map[string]time.Time // when each node's datastore last started
}

const (
	// catchUp is how long a node takes to become HEALTHY after a restart.
	catchUp       = 200 * time.Millisecond
	probeInterval = 500 * time.Millisecond
)

// restart returns the command of the restart action. The command logs its start to the file "begun", and its success to the file
// "ended". It stops waiting if its agent dies.
func (d *datastore) restart() []string {
	down := `touch "down-$node"`
	if d.restartsLate > 0 {
		down = "" // the node goes down later
	}
	return d.command(down + `
while test -e "held-$node" && kill -0 "$PPID"; do sleep 0.05; done
if test -e "broken-$node"; then rm -f "down-$node"; echo "disk full" >&2; exit 1; fi
` + cluster.RecordStart("ended") + `
test -e "fragile-$node" && touch "dead-$node"
touch "restarted-$node" && rm -f "down-$node"
`)
}

// command wraps a script, so that it logs its start.
func (d *datastore) command(script string) []string {
	return []string{"/bin/sh", "-c", fmt.Sprintf(`cd '%s' && node=$REPLICANTE_NODE_ID && `, d.dir) + cluster.RecordStart("begun") + "\n" + script}
}

// actions returns a node's actions: restart, and several actions that create or remove marker files.
func (d *datastore) actions() map[string]agent.Command {
	end := "\n" + cluster.RecordStart("ended")
	return map[string]agent.Command{
		"restart": {Command: d.restart()},
		"stop":    {Command: d.command(`touch "dead-$node"` + end)},
		"start":   {Command: d.command(`rm "dead-$node"` + end)},
		"repair":  {Command: d.command(`rm "sick-$node"` + end)},
		"dump":    {Command: d.command(`test ! -e "dead-$node"` + end)},
	}
}

func newDatastore(t *testing.T, in *installation, name string) *datastore {
	return &datastore{Plane: in.With(t).Plane, in: in, cluster: name, dir: t.TempDir(), started: map[string]time.Time{}}
}

// mark creates a marker file for each node: sick, dead, joining, broken, fragile or held. clear removes the marker.
func (d *datastore) mark(how string, nodes ...string) {
	d.T.Helper()
	for _, id := range nodes {
		d.Must(os.WriteFile(filepath.Join(d.dir, how+"-"+id), nil, 0o600))
	}
}

func (d *datastore) clear(how string, nodes ...string) {
	d.T.Helper()
	for _, id := range nodes {
		d.Must(os.Remove(filepath.Join(d.dir, how+"-"+id)))
	}
}

func (d *datastore) is(how, id string) bool {
	_, err := os.Stat(filepath.Join(d.dir, how+"-"+id))
	return err == nil
}

// probe returns the facts of a node. A dead node reports only that it is unavailable.
func (d *datastore) probe(node nodeFacts) agent.Info {
	if d.is("dead", node.id) {
		return agent.Info{Status: wire.StatusUnavailable, Reason: "connection refused"}
	}
	info := agent.Info{Role: node.role, StoreID: node.id, Status: wire.StatusHealthy}
	restarted, err := os.Stat(filepath.Join(d.dir, "restarted-"+node.id))
	d.mu.Lock()
	defer d.mu.Unlock()
	if err == nil && time.Since(restarted.ModTime()) >= d.restartsLate {
		d.started[node.id] = restarted.ModTime()
	}
	switch {
	case d.is("down", node.id):
		info.Status, info.Reason = wire.StatusUnhealthy, "it is being restarted"
	case d.is("sick", node.id):
		info.Status, info.Reason = wire.StatusUnhealthy, "replication is broken"
	case d.is("joining", node.id):
		info.Status, info.Reason = wire.StatusJoining, "it copies the data"
	case time.Since(d.started[node.id]) < d.restartsLate+catchUp:
		info.Status, info.Reason = wire.StatusUnhealthy, "it is catching up"
	}
	info.StartID = strconv.FormatInt(d.started[node.id].UnixMicro(), 10)
	if d.primary != "" {
		info.Role = "SECONDARY"
		if d.primary == node.id {
			info.Role = "PRIMARY"
		}
	}
	for _, shard := range strings.Fields(node.shard) {
		info.Shards = append(info.Shards, agent.Shard{
			ID: shard, Role: info.Role, Lag: &agent.Lag{Value: node.lag, Unit: "bytes"}, MinHealthyCopies: node.copies,
		})
	}
	return info
}

// promote makes a node the primary.
func (d *datastore) promote(id string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.primary = id
}

// nodeFacts holds a node's constant facts.
type nodeFacts struct {
	id, zone, role string
	shard          string // may name several shards
	copies         int    // how many copies each shard needs
	lag            float64
}

// nodeIDs are node-1, node-2 and so on.
func nodeIDs(count int) []string {
	ids := make([]string, count)
	for i := range ids {
		ids[i] = fmt.Sprintf("node-%d", i+1)
	}
	return ids
}

// serve runs the nodes' agents in this process until the test ends. It waits until the control plane reports the nodes as healthy.
func (d *datastore) serve(nodes ...nodeFacts) {
	d.T.Helper()
	d.serveAgents(nodes...)
	d.awaitNodes(len(nodes))
}

// serveAgents runs the nodes' agents in this process, without waiting for the nodes to be healthy.
func (d *datastore) serveAgents(nodes ...nodeFacts) {
	d.T.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	d.Must(err)
	agents := map[string]*cmdtest.Node{}
	for _, facts := range nodes {
		agents[facts.id] = cmdtest.NewNode(cmdtest.NodeConfig{
			Agent: agent.Config{
				NodeID: facts.id, ClusterID: d.cluster, Attributes: map[string]any{"zone": facts.zone},
				Actions: d.actions(), ProbeInterval: probeInterval,
				Probe: func(context.Context) (agent.Info, error) { return d.probe(facts), nil },
			},
			URL: "http://" + listener.Addr().String() + "/agents/" + facts.id, Etcd: d.in.etcd, Prefix: "/replicante", TTL: 30 * time.Second, Log: hclog.NewNullLogger(),
		})
	}
	mux := http.NewServeMux()
	agent.Mount(mux, "/agents/{agent}", func(r *http.Request) *agent.Agent { return agents[r.PathValue("agent")].Agent() })
	ctx, stop := context.WithCancel(context.Background())
	var serving sync.WaitGroup
	serving.Go(func() {
		if err := cmdtest.ServeNode(ctx, listener, mux, len(agents), nil, nil, hclog.NewNullLogger()); err != nil {
			d.T.Errorf("serve the agents: %v", err)
		}
	})
	for id, n := range agents {
		serving.Go(func() {
			if err := n.Run(ctx); err != nil {
				d.T.Errorf("agent of %s: %v", id, err)
			}
		})
	}
	d.T.Cleanup(func() {
		stop()
		serving.Wait()
	})
}

// startAgent starts a node's agent as a separate process.
func (d *datastore) startAgent(id string) *cluster.Member {
	d.T.Helper()
	command := d.restart()
	m, err := d.in.StartAgent(d.T.Context(), d.cluster, id, "a", fmt.Sprintf("actions: {restart: {command: [%s, %s, %q]}}", command[0], command[1], command[2]))
	if m != nil && m.Process != nil {
		d.T.Cleanup(m.Kill)
	}
	d.Must(err)
	return m
}

// awaitNodes waits until count nodes are known and HEALTHY.
func (d *datastore) awaitNodes(count int) {
	d.T.Helper()
	wait.For(d.T, fmt.Sprintf("%d healthy nodes", count), func() error {
		known, err := d.Client.Nodes(d.T.Context(), d.cluster)
		known = slices.DeleteFunc(known, func(n record.Node) bool { return n.Status != record.StatusHealthy })
		if err == nil && len(known) != count {
			err = fmt.Errorf("there are %d", len(known))
		}
		return err
	})
}

// restartOf is one restart of a node, as its command logged it. The end time is zero unless the restart has succeeded.
type restartOf struct {
	node, action string
	begun, ended time.Time
}

// history returns all restarts that have begun, in order.
func (d *datastore) history() []restartOf {
	d.T.Helper()
	begun, err := cluster.ReadStarts(filepath.Join(d.dir, "begun"))
	ended, err2 := cluster.ReadStarts(filepath.Join(d.dir, "ended"))
	d.Must(errors.Join(err, err2))
	slices.SortFunc(begun, func(a, b cluster.ActionStart) int { return a.At.Compare(b.At) })
	var all []restartOf
	for _, b := range begun {
		r := restartOf{node: b.Node, action: b.ActionID, begun: b.At}
		for _, e := range ended {
			if e.ActionID == b.ActionID {
				r.ended = e.At
			}
		}
		all = append(all, r)
	}
	return all
}

// awaitBegun waits until count restarts have begun, and returns them.
func (d *datastore) awaitBegun(count int) (history []restartOf) {
	d.T.Helper()
	wait.For(d.T, fmt.Sprintf("%d restarts to have begun", count), func() error {
		if history = d.history(); len(history) < count {
			return fmt.Errorf("%d have", len(history))
		}
		return nil
	})
	return history
}

// restarted returns the node of each successful restart, ordered by start time.
func (d *datastore) restarted() []string {
	d.T.Helper()
	var nodes []string
	for _, r := range d.history() {
		if !r.ended.IsZero() {
			nodes = append(nodes, r.node)
		}
	}
	return nodes
}
