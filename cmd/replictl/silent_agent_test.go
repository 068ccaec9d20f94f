package main

import (
	"context"
	"encoding/json"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/replicante-io/playbooks/agent/client"
	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/controller"
	"github.com/replicante-io/playbooks/membership"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/golden"
)

// reportingAgents are the agents of the cluster demo, whose primary is node-1. They report to a real leader, and answer only its
// status requests.
type reportingAgents struct {
	*client.Client
	updates chan membership.Update
	started map[string]time.Time

	mu   sync.Mutex
	keys map[string]membership.Node // only those of living agents
}

// lead lets a leader watch the cluster on a simulated clock, from a minute before the history's start until happen() returns.
func (h *pastHours) lead(happen func(*reportingAgents)) {
	synctest.Test(h.t, func(t *testing.T) {
		time.Sleep(time.Until(h.start.Add(-time.Minute)))
		a := &reportingAgents{updates: make(chan membership.Update, 1), started: map[string]time.Time{}, keys: map[string]membership.Node{}}
		a.updates <- membership.Update{Complete: true, Changes: []membership.Change{a.change("node-1", writesUp), a.change("node-2", nil), a.change("node-3", nil)}}
		term, err := h.BeginTerm(t.Context(), 0)
		if err != nil {
			t.Fatal(err)
		}
		leader := controller.New(controller.Config{Store: h.Memory, Agents: a, Watch: a.watch, Log: hclog.NewNullLogger(), ForgetAfter: time.Hour})
		ctx, stop := context.WithCancel(t.Context())
		ended := make(chan error)
		go func() { ended <- leader.Run(ctx, term) }()
		a.after(60)
		happen(a)
		a.after(60)
		stop()
		if err := <-ended; err != nil {
			t.Fatal(err)
		}
	})
}

func (a *reportingAgents) watch(ctx context.Context, deliver func(membership.Update) error) error {
	for {
		select {
		case update := <-a.updates:
			if err := deliver(update); err != nil {
				return err
			}
		case <-ctx.Done():
			return nil
		}
	}
}

func (a *reportingAgents) NodeInfo(_ context.Context, agent wire.Agent) (wire.NodeInfo, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	n, lives := a.keys[agent.Node]
	if !lives {
		return wire.NodeInfo{}, errors.New("connection refused")
	}
	upkeep, err := json.Marshal(n.Upkeep)
	return wire.NodeInfo{NodeID: n.NodeID, NodeStatus: wire.FormatStatus(n.Status, ""), Role: n.Role, StartID: n.StartID, OneProbe: true, Upkeep: upkeep}, err
}

// change gives a node's agent a new report. It starts the agent if that is dead. The server is never restarted.
func (a *reportingAgents) change(node string, writes *record.WritesReport) membership.Change {
	a.mu.Lock()
	defer a.mu.Unlock()
	if _, lives := a.keys[node]; !lives {
		a.started[node] = time.Now()
	}
	n := membership.Node{ClusterID: "demo", NodeID: node, AgentURL: "http://" + node, Status: "HEALTHY", Role: "SECONDARY", WasHealthy: true,
		StartTS: a.started[node], StartID: "first", Upkeep: &record.Upkeep{Driver: "redis", Writes: writes}}
	if node == "node-1" {
		n.Role = record.RolePrimary
	}
	a.keys[node] = n
	return membership.Change{Node: n}
}

func (a *reportingAgents) reports(node string, writes *record.WritesReport) {
	a.updates <- membership.Update{Changes: []membership.Change{a.change(node, writes)}}
	synctest.Wait()
}

func (a *reportingAgents) dies(node string) {
	a.mu.Lock()
	last := a.keys[node]
	delete(a.keys, node)
	a.mu.Unlock()
	a.updates <- membership.Update{Changes: []membership.Change{{Node: last, Gone: true}}}
	synctest.Wait()
}

func (*reportingAgents) after(seconds time.Duration) {
	time.Sleep(seconds * time.Second)
	synctest.Wait()
}

var (
	writesUp      = &record.WritesReport{State: record.WritesUp}
	writesRefused = &record.WritesReport{State: record.WritesDown, Cause: "The primary has reached maxmemory, and may evict no key (OOM)."}
)

// A new agent repeats the outage that its predecessor has saved, until it has watched the server for five seconds.
func TestAnOutageEndsWhileThePrimarysAgentIsDead(t *testing.T) {
	for name, meanwhile := range map[string]func(*reportingAgents){
		"seen": func(a *reportingAgents) { // a replica sees that its primary takes writes again
			a.reports("node-2", writesUp)
			a.reports("node-2", nil)
		},
		"unseen": func(*reportingAgents) {},
	} {
		t.Run(name, func(t *testing.T) {
			h := newPastHours(t)
			h.lead(func(a *reportingAgents) {
				a.reports("node-1", writesRefused)
				a.after(20)
				a.dies("node-1")
				a.after(10)
				meanwhile(a)
				a.after(48)
				a.reports("node-1", writesRefused)
				a.after(5)
				a.reports("node-1", writesUp)
			})
			golden.Compare(t, "outputs/history-dead-agent-"+name+".txt", h.printed("--since", h.start.Format(time.RFC3339)))
		})
	}
}
