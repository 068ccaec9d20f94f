package drivertest

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/internal/failpoint"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/robustness/cluster"
	"github.com/replicante-io/playbooks/tests/testenv"
)

// PlainCluster is a primary with direct replicas and no failover manager, as an ordinary client sees it.
type PlainCluster interface {
	// WriteTo writes one number to a server, whatever its role is. It returns nil only if the write was acknowledged. It must be safe for
	// concurrent use.
	WriteTo(ctx context.Context, s *Server, n int) error
	WrittenOn(ctx context.Context, s *Server) (map[int]bool, error)
	// Primaries returns the servers that take writes and follow no source.
	Primaries(ctx context.Context) []*Server
	// Follows returns an error unless a server replicates from the primary, and has nothing left of another role, such as a slot.
	Follows(ctx context.Context, s, primary *Server) error
}

// HandOvers is one way to run plain replication with primary: hand_over.
type HandOvers struct {
	// Start starts at least two servers whose Datastore has that setting.
	Start func(*Lab) PlainCluster
	// Faults adds the cases of hand_over_cases.go, and a fault of each kind in each phase. Outside the full matrix, it takes every third combination.
	Faults bool
}

// RunHandOvers moves the role by each way, while a client writes to every server.
func RunHandOvers(t *testing.T, topology HandOvers) {
	t.Run("runs and holds", func(t *testing.T) {
		t.Parallel()
		h := StartHandOvers(t, topology)
		defer h.ShowIfFailed()
		first := h.Primary()
		for _, to := range append(h.Replicas(), first) {
			h.SwitchTo(to)
		}
		var run record.Run
		h.Read(&run, "run", "start", Quick, "--yes")
		h.AwaitDone(run.ID)
		held := h.AwaitSettled()
		if held == first {
			t.Errorf("want the restart to move the role away from %s", first.Name)
		}
		h.Do("node", "hold", held.Name, "--timeout", "2m")
		if slices.Contains(h.Cluster.Primaries(t.Context()), held) {
			t.Errorf("want the role moved before the hold of %s is granted", held.Name)
		}
		h.Lab.Restart(held)
		h.Do("node", "release", held.Name, "--timeout", "2m")
		h.restartWithoutTheStep()
		h.Judge()
		h.JudgeCauses()
	})
	if topology.Faults {
		runHandOverCases(t, topology)
		t.Run("faults", func(t *testing.T) {
			t.Parallel()
			h := StartHandOvers(t, topology)
			defer h.ShowIfFailed()
			h.sweep()
			h.Judge()
		})
	}
}

// restartWithoutTheStep restarts the primary by a playbook that names no hand-over.
func (h *HandOverFleet) restartWithoutTheStep() {
	h.T.Helper()
	from := h.AwaitSettled()
	h.Apply(`apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: bare}
spec: {stages: [{name: restart, steps: [{name: restart, action: agent.replicante.io/restart}]}]}
`)
	var run record.Run
	h.Read(&run, "run", "start", "bare", "--yes", "--node", from.Name)
	h.AwaitDone(run.ID)
	if h.AwaitSettled() == from {
		h.T.Errorf("want the role moved before %s restarts", from.Name)
	}
}

// HandOverFleet is a fleet of plain replication with a client for each server. Its judge knows no rule of the hand-over: a second writer
// shows as writes that some server lacks in the end.
type HandOverFleet struct {
	*Fleet
	Cluster PlainCluster
	writers []*Writer
}

// StartHandOvers starts a topology, its fleet and its clients.
func StartHandOvers(t *testing.T, topology HandOvers) *HandOverFleet {
	t.Helper()
	l := NewLab(t)
	c := topology.Start(l)
	return l.Attach().WithWriters(c)
}

// WithWriters starts a client for each server that has an agent, and waits until the cluster has settled.
func (f *Fleet) WithWriters(c PlainCluster) *HandOverFleet {
	f.T.Helper()
	h := &HandOverFleet{Fleet: f, Cluster: c}
	h.writers = f.Lab.startWriters(c, h.members())
	h.AwaitHealthy()
	h.awaitWatched()
	return h
}

func (l *Lab) startWriters(c PlainCluster, servers []*Server) (writers []*Writer) {
	for _, s := range servers {
		w := startWriter(func(ctx context.Context, n int) error { return c.WriteTo(ctx, s, n) }, 10*time.Millisecond, 10*time.Second)
		l.Cleanup(w.Stop)
		writers = append(writers, w)
	}
	return writers
}

func (h *HandOverFleet) members() []*Server {
	return slices.DeleteFunc(slices.Clone(h.Lab.Servers), func(s *Server) bool { return s.Datastore == "" })
}

// Primary waits until exactly one server is the primary, and returns it.
func (h *HandOverFleet) Primary() (primary *Server) {
	h.T.Helper()
	h.Timeout.For(h.T, "there is one primary", func() error {
		ctx, cancel := context.WithTimeout(h.T.Context(), 10*time.Second)
		defer cancel()
		all := h.Cluster.Primaries(ctx)
		if len(all) != 1 {
			return fmt.Errorf("there are %d", len(all))
		}
		primary = all[0]
		return nil
	})
	return primary
}

// Replicas returns the other servers that have an agent.
func (h *HandOverFleet) Replicas() []*Server {
	primary := h.Primary()
	return slices.DeleteFunc(h.members(), func(s *Server) bool { return s == primary })
}

// SwitchTo runs builtin.switchover, and checks its result and what it prints. It returns how long the command took.
func (h *HandOverFleet) SwitchTo(to *Server) (took time.Duration) {
	h.T.Helper()
	from, began := h.Primary(), time.Now()
	printed := h.Try("", nil, "run", "start", record.SwitchoverPlaybook, "--yes", "--wait", "-p", "to="+to.Name, "-p", "settle=0s")
	took = time.Since(began)
	if all := printed.Stdout + printed.Stderr; printed.Exit != 0 || !strings.Contains(all, from.Name+": handed over to "+to.Name+" in ") || !strings.Contains(all, " "+to.Name+"\n") {
		h.T.Fatalf("want the role moved from %s to %s; got %+v", from.Name, to.Name, printed)
	}
	h.T.Logf("the operator reads:\n%s%s", printed.Stdout, printed.Stderr)
	if got := h.AwaitSettled(); got != to {
		h.T.Fatalf("want %s to be the primary; got %s", to.Name, got.Name)
	}
	return took
}

// AwaitSettled waits until all servers follow one primary that takes writes, and no hand-over is open. It returns that primary.
func (h *HandOverFleet) AwaitSettled() (primary *Server) {
	h.T.Helper()
	before := h.count()
	(2 * h.Timeout).For(h.T, "the cluster has settled", func() error {
		ctx, cancel := context.WithTimeout(h.T.Context(), 10*time.Second)
		defer cancel()
		all := h.Cluster.Primaries(ctx)
		if len(all) != 1 || h.count() < before+5 {
			return fmt.Errorf("there are %d primaries, and %d new writes", len(all), h.count()-before)
		}
		primary = all[0]
		for _, s := range h.members() {
			if s != primary {
				if err := h.Cluster.Follows(ctx, s, primary); err != nil {
					return fmt.Errorf("%s does not follow %s: %w", s.Name, primary.Name, err)
				}
			}
		}
		for _, n := range h.Nodes() {
			if n.Status != record.StatusHealthy || n.UnsafeToStop != "" || (n.Role == record.RolePrimary) != (n.NodeID == primary.Name) {
				return fmt.Errorf("%s is a %s %s: %s %s", n.NodeID, n.Status, n.Role, n.StatusReason, n.UnsafeToStop)
			}
		}
		return nil
	})
	return primary
}

func (h *HandOverFleet) count() (acknowledged int) {
	for _, w := range h.writers {
		acknowledged += w.Count()
	}
	return acknowledged
}

// Judge stops the clients, and checks that every server has each write that any server has acknowledged.
func (h *HandOverFleet) Judge() {
	h.T.Helper()
	h.AwaitSettled()
	for _, w := range h.writers {
		w.Stop()
	}
	for _, s := range h.members() {
		h.Timeout.For(h.T, s.Name+" has all acknowledged writes", func() error {
			stored, err := h.Cluster.WrittenOn(h.T.Context(), s)
			for i := 0; err == nil && i < len(h.writers); i++ {
				if lost := h.writers[i].Lost(stored, never); len(lost) > 0 {
					return fmt.Errorf("it lacks %d writes that %s has acknowledged", len(lost), h.members()[i].Name)
				}
			}
			return err
		})
	}
	h.T.Logf("%d writes were acknowledged, and none is lost", h.count())
}

// Pause returns the longest time in which no server has acknowledged a write, from a moment until now.
func (h *HandOverFleet) Pause(since time.Time) time.Duration { return longestPause(h.writers, since) }

func longestPause(writers []*Writer, since time.Time) (longest time.Duration) {
	times := []time.Time{since}
	for _, w := range writers {
		for _, a := range w.SoFar().acked {
			if a.at.After(since) {
				times = append(times, a.at)
			}
		}
	}
	slices.SortFunc(times, time.Time.Compare)
	for i := 1; i < len(times); i++ {
		longest = max(longest, times[i].Sub(times[i-1]))
	}
	return longest
}

// The parts in a hand-over.
const (
	oldPrimary = iota
	successor
	follower
)

// handOverPoints are the moments just before or after a member records a phase.
var handOverPoints = []struct {
	part int
	when string
}{
	{successor, "after prepared"}, {oldPrimary, "after fencing"}, {oldPrimary, "before released"}, {oldPrimary, "after released"},
	{successor, "after taking"}, {successor, "before arriving"}, {oldPrimary, "after following"}, {follower, "after following"},
}

// FreezeAt starts a switchover, and returns once the agent of a server is frozen at a point such as "after released".
func (h *HandOverFleet) FreezeAt(s *Server, when string, to *Server) (runID string) {
	h.T.Helper()
	agent := h.Agents[s.Name]
	h.Must(agent.Arm(h.T.Context(), failpoint.HandingOver+" "+when, 1, "stop"))
	runID = h.StartRun(record.RunRequest{Playbook: record.SwitchoverPlaybook, Cluster: ClusterID, Params: record.Document{"to": to.Name, "settle": "0s"}}).ID
	h.Timeout.Until(h.T, "the agent of "+s.Name+" is frozen "+when, agent.Frozen)
	return runID
}

// EndRun cancels a run unless it has ended, and waits for its end.
func (h *HandOverFleet) EndRun(id string) record.Run {
	h.T.Helper()
	h.Try("", nil, "run", "cancel", id)
	return h.AwaitRun(id, "has ended", func(run record.Run) bool { return run.FinishTS != nil && run.Unsettled == 0 })
}

// sweep stages each fault at each point. Once all processes run again, the cluster has to settle without a person.
func (h *HandOverFleet) sweep() {
	type stage struct {
		parts  []*Server
		frozen *cluster.Member
		runID  string
	}
	agent := func(m *cluster.Member) func() {
		m.Kill()
		return func() { h.Must(m.Start(h.T.Context())) }
	}
	server := func(s *Server) func() {
		s.Kill()
		return func() { h.Must(s.Start()) }
	}
	machine := func(s *Server) func() {
		startAgent, startServer := agent(h.Agents[s.Name]), server(s)
		return func() { startServer(); startAgent() }
	}
	faults := []struct {
		name  string
		begin func(stage) (end func())
	}{
		{"that agent is killed", func(s stage) func() { return agent(s.frozen) }},
		{"the primary's server is killed", func(s stage) func() { return server(s.parts[oldPrimary]) }},
		{"the successor's server is killed", func(s stage) func() { return server(s.parts[successor]) }},
		{"the primary's agent and server are killed", func(s stage) func() { return machine(s.parts[oldPrimary]) }},
		{"the successor's agent and server are killed", func(s stage) func() { return machine(s.parts[successor]) }},
		{"the control plane is killed", func(stage) func() { return agent(h.Installation.Replicas[0]) }},
		{"the run is cancelled", func(s stage) func() { h.Do("run", "cancel", s.runID, "--kill"); return func() {} }},
	}
	for i, point := range handOverPoints {
		for j, fault := range faults {
			parts := append([]*Server{h.Primary()}, h.Replicas()...)
			if point.part >= len(parts) || (i+j)%3 != 0 && !testenv.FullMatrix() {
				continue
			}
			began := time.Now()
			h.T.Logf("%s on %s, from %s to %s: %s", point.when, parts[point.part].Name, parts[oldPrimary].Name, parts[successor].Name, fault.name)
			s := stage{parts, h.Agents[parts[point.part].Name], h.FreezeAt(parts[point.part], point.when, parts[successor])}
			end := fault.begin(s)
			if s.frozen.Running() {
				s.frozen.Thaw()
			}
			time.Sleep(time.Second) // like RestartSec of a unit
			end()
			h.AwaitNodes(ClusterID, len(parts))
			h.AwaitSettled()
			run := h.EndRun(s.runID)
			primary := h.AwaitSettled()
			h.awaitWatched()
			h.T.Logf("  %s is the primary, the run is %s, and writes have paused for %s", primary.Name, run.State, h.Pause(began).Round(time.Millisecond))
		}
	}
}
