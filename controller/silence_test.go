package controller_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/membership"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// shard is an installation with three simulated nodes that have a driver. The primary is node-1.
type shard struct {
	*holds
	facts map[string]*membership.Node
	run   string
}

func withShard(t *testing.T, spec string, test func(s *shard)) {
	withHolds(t, 3, spec, func(_ *testing.T, h *holds) {
		s := &shard{holds: h, facts: map[string]*membership.Node{}}
		for _, node := range h.nodes {
			s.heal(node)
		}
		test(s)
	})
}

// heal gives a node its usual facts.
func (s *shard) heal(node string) {
	n := s.key(node).Node
	n.Kinds = []string{record.ActionRestart, record.ActionHandOver, record.FeaturePostpone, record.FeatureStartCheck, record.FeatureUnpredicted, record.FeatureAnnounced}
	n.Effects = map[string]string{record.ActionRestart: "restart", record.ActionHandOver: "none"}
	n.Status, n.Role, n.WasHealthy = "HEALTHY", "SECONDARY", true
	n.Upkeep = &record.Upkeep{Driver: "redis", WatchesFiles: true, StoreStartTS: new(time.Unix(1, 0))}
	if node == "node-1" {
		leads(2, true)(&n)
		n.Upkeep.Writes = &record.WritesReport{State: record.WritesUp}
	}
	s.facts[node] = &n
	s.publish(node)
}

func leads(size int, settled bool) func(*membership.Node) {
	return func(n *membership.Node) {
		n.Role, n.Upkeep.Side = record.RolePrimary, &record.Side{Shard: "data", ID: n.NodeID, Size: size, Origins: []string{"o"}, Settled: settled}
	}
}

// publish changes a node's facts, and reports them in its key and through its agent.
func (s *shard) publish(node string, changes ...func(*membership.Node)) {
	synctest.Wait() // in simulated time, an answer with the old facts would have the same timestamp as the new key
	n := s.facts[node]
	for _, change := range changes {
		change(n)
	}
	upkeep, _ := json.Marshal(n.Upkeep)
	s.fleet.mu.Lock()
	s.fleet.reports[n.AgentURL] = wire.NodeInfo{NodeID: node, NodeStatus: wire.FormatStatus(n.Status, ""), Role: n.Role, OneProbe: true,
		UnsafeToStop: n.UnsafeToStop, MinHealthyCopies: n.MinHealthyCopies, Upkeep: upkeep}
	s.fleet.down[n.AgentURL] = false
	s.fleet.mu.Unlock()
	s.deliver(membership.Change{Node: *n})
}

func (s *shard) deliver(change membership.Change) {
	s.join <- membership.Update{Changes: []membership.Change{change}}
	synctest.Wait()
}

// switchOff returns once the leader knows that the node's agent is gone.
func (s *shard) switchOff(node string) {
	s.holds.switchOff(node)
	synctest.Wait()
}

// startAgent registers an agent before its first status check, as an older or a slow agent does.
func (s *shard) startAgent(node string) {
	bare := *s.facts[node]
	bare.Status, bare.Role, bare.UnsafeToStop, bare.Upkeep = "UNKNOWN", "", "", nil
	s.deliver(membership.Change{Node: bare})
	s.publish(node)
}

func (s *shard) restart(params record.Document) {
	all := record.Document{"first_settle": "0s", "settle": "0s", "pause": "20s"}
	maps.Copy(all, params)
	s.run = s.start(record.Request{}, record.RunRequest{Playbook: "builtin.restart", Params: all}).ID
}

// touched lists the nodes of all actions so far.
func (s *shard) touched() string {
	s.fleet.mu.Lock()
	defer s.fleet.mu.Unlock()
	return strings.Join(slices.Sorted(slices.Values(s.fleet.startOrder)), " ")
}

// says returns the text that the run currently shows to an operator.
func (s *shard) says() string {
	run := s.read(s.run)
	said := string(run.State) + " " + strings.Join(text.Outages(run.Writes), " ")
	if run.Waiting != nil {
		said += run.Waiting.Explained().String()
	}
	if run.Error != nil {
		said += run.Error.Explained().String()
	}
	if run.Conclusion != nil {
		said += run.Conclusion.Message
	}
	return said
}

func (s *shard) wantSaid(when string, words ...string) {
	s.t.Helper()
	for _, word := range words {
		if said := s.says(); !strings.Contains(said, word) {
			s.t.Fatalf("%s, want the run to say %q; got %s", when, word, said)
		}
	}
}

// operate lets time pass, and resumes or retries the run whenever it has stopped. It accepts no unpredicted change. A resume
// while a removed node is still gone tells the run to stop counting that node, so operate() tries that only during a split.
func (s *shard) operate(d time.Duration) {
	const every = 5 * time.Second
	for range d / every {
		nodes, _, _ := s.store.Nodes(s.t.Context(), "c", store.Page{})
		gone := slices.ContainsFunc(nodes, func(n record.Node) bool { return !n.Present && !n.Disabled })
		switch run := s.read(s.run); {
		case run.State == record.RunDone:
			return
		case run.State == record.RunPaused && gone && len(record.SplitsAmong(nodes)) == 0:
		case run.State == record.RunFailed:
			_ = commandOf(s.installation, s.run, record.VerbRetry) // refused while the only node left is gone
		case run.State == record.RunPaused && run.Error.Code != record.CodeUnpredicted:
			_ = commandOf(s.installation, s.run, record.VerbResume)
		}
		time.Sleep(every)
	}
	synctest.Wait()
}

func backsUp(n *membership.Node) {
	n.Upkeep.OtherWork = []record.OtherWork{{Kind: record.WorkBackup, What: "a dump is running", Since: time.Now()}}
}

const disableNode3 = "replictl node disable node-3 -c c"

// dangers lists what a run waits for. Each danger appears once node-2 has been restarted.
var dangers = map[string]struct {
	node      string
	appears   func(*membership.Node)
	says      string
	whileDead []string // what the run must say while the agent is dead
}{
	"split":                     {"node-3", leads(1, true), "is split", []string{"is split", "silent for", disableNode3}},
	"young split":               {"node-3", leads(1, false), "separately on node-3", []string{"is split", disableNode3}},
	"split by a restarted node": {"node-2", leads(1, true), "is split", []string{"node-2"}},
	"other work":                {"node-3", backsUp, "a dump is running", []string{"node-3"}},
	"other work on the primary": {"node-1", backsUp, "a dump is running", []string{"node-1"}},
	"unsafe stop":               {"node-3", func(n *membership.Node) { n.UnsafeToStop = "it syncs" }, "it syncs", []string{"node-3"}},
	"data loss": {"node-3", func(n *membership.Node) {
		n.Upkeep.Caveats = []record.Caveat{{Code: record.CodeDataLoss, Message: "it saves nothing"}}
	}, "it saves nothing", []string{"node-3"}},
	"blocked hand-over": {"node-1", func(n *membership.Node) { n.Upkeep.HandOverBlocked = "no successor" }, "no successor", []string{"node-1"}},
	"unhealthy node":    {"node-2", func(n *membership.Node) { n.Status = "UNHEALTHY" }, "UNHEALTHY", []string{"node-2"}},
	"dead primary": {"node-1", func(n *membership.Node) {
		n.Status, n.Role, n.Upkeep.Side, n.Upkeep.Writes = "UNAVAILABLE", "", nil, nil
	}, "has not failed over", []string{"node-1"}},
	"writes down": {"node-1", func(n *membership.Node) {
		n.Upkeep.Writes = &record.WritesReport{State: record.WritesDown, Cause: "The disk is full."}
	}, "The disk is full", []string{"The disk is full"}},
	"unpredicted change": {"node-2", func(n *membership.Node) {
		n.Upkeep.Unpredicted = []record.UnpredictedChange{{Name: "hz", Predicted: "1", Seen: "2", SeenTS: time.Now()}}
	}, "nobody predicted", []string{"node-2"}},
}

// Each danger is played once without a fault, and then with an agent that restarts or stays dead, before or while the run waits.
func TestASilentAgentCostsNoFurtherNodeAndNoWarning(t *testing.T) {
	for name, danger := range dangers {
		play := func(t *testing.T, fault func(*shard)) (during, atEnd string) {
			withShard(t, restarts, func(s *shard) {
				s.restart(nil)
				s.pass(2 * time.Second)
				s.publish(danger.node, danger.appears)
				fault(s)
				s.operate(time.Minute)
				s.wantSaid("while the danger lasts", danger.says)
				during = s.touched()
				s.heal(danger.node)
				_ = commandOf(s.installation, s.run, record.VerbResume) // refused unless the run is paused
				s.operate(10 * time.Minute)
				s.wantSaid("after the danger", "DONE")
				atEnd = s.touched()
			})
			return during, atEnd
		}
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			wantDuring, wantAtEnd := play(t, func(*shard) {})
			for _, after := range []time.Duration{0, 45 * time.Second} {
				for _, silence := range []time.Duration{5 * time.Second, 80 * time.Second} {
					t.Run(fmt.Sprint("after ", after, " for ", silence), func(t *testing.T) {
						during, atEnd := play(t, func(s *shard) {
							s.pass(after)
							s.switchOff(danger.node)
							s.operate(silence)
							if silence > time.Minute {
								s.wantSaid("while the agent is dead", danger.whileDead...)
							}
							s.startAgent(danger.node)
						})
						if during != wantDuring || atEnd != wantAtEnd {
							t.Errorf("want actions on [%s], and [%s] at the end; got [%s] and [%s]", wantDuring, wantAtEnd, during, atEnd)
						}
					})
				}
			}
		})
	}
}

func TestTheDangerOfADeadAgentEndsWhenAPersonDisablesOrForgetsItsNode(t *testing.T) {
	disable := func(s *shard) {
		s.deliver(membership.Change{Node: s.key("node-3").Node, Gone: true, Disabled: "it is off"})
	}
	forget := func(s *shard) {
		if err := s.current.Forget(s.t.Context(), record.Request{}, record.NodeKey{Cluster: "c", Node: "node-3"}); err != nil {
			s.t.Fatal(err)
		}
	}
	for _, name := range []string{"young split", "other work"} {
		for _, end := range []func(*shard){disable, forget} {
			withShard(t, restarts, func(s *shard) {
				s.restart(nil)
				s.pass(2 * time.Second)
				s.publish("node-3", dangers[name].appears)
				s.pass(25 * time.Second)
				s.switchOff("node-3")
				s.operate(time.Minute)
				s.wantSaid(name, dangers[name].says, "silent for", disableNode3)
				end(s)
				s.operate(2 * time.Minute)
				s.wantSaid(name, "DONE", "left out node-3")
			})
		}
	}
}

// Any other wait would resolve the incident.
func TestARunShowsASplitWithoutABreakWhileAnAgentRestarts(t *testing.T) {
	for _, node := range []string{"node-1", "node-2", "node-3"} {
		withShard(t, restarts, func(s *shard) {
			s.restart(nil)
			s.pass(2 * time.Second)
			s.publish("node-3", leads(1, true))
			s.pass(25 * time.Second)
			s.switchOff(node)
			for second := range 30 {
				if second == 10 {
					s.facts["node-3"].Upkeep.Side.Settled = false // as an older agent reports it
					s.startAgent(node)
				}
				s.pass(time.Second)
				s.wantSaid(fmt.Sprint("in second ", second, " after the end of the agent of ", node), "is split")
			}
		})
	}
}

func TestOnlyAnAgentThatAnswersDecidesWhetherARestartIsNeeded(t *testing.T) {
	for need, want := range map[string]string{"": "", "a file has changed": "node-3"} {
		for _, silence := range []time.Duration{10 * time.Second, 50 * time.Second} {
			withShard(t, restarts, func(s *shard) {
				s.switchOff("node-3")
				s.restart(record.Document{"only_needed": true})
				s.pass(silence)
				s.wantSaid("while the agent is dead", "node-3", "only the node's agent can tell")
				s.facts["node-3"].Upkeep.NeedsRestart = need
				s.startAgent("node-3")
				s.operate(10 * time.Second)
				s.heal("node-3")
				s.operate(time.Minute)
				s.wantSaid("after its return", "DONE")
				if got := s.touched(); got != want {
					s.t.Errorf("after a silence of %s, want actions on [%s]; got [%s]", silence, want, got)
				}
			})
		}
	}
}

func TestTheHoldOfASilentStrayNeedsTheSameOverrideAndCanBeGivenUp(t *testing.T) {
	withShard(t, restarts, func(s *shard) {
		s.publish("node-3", leads(1, true), dangers["data loss"].appears)
		s.switchOff("node-3")
		_, err := s.try("ann", "node-3", record.HoldRequest{})
		s.wantRefusal(err, "would lose data")
		held := s.hold("ann", "node-3", record.HoldRequest{Override: []record.Rule{record.RuleDataLoss}, Reason: "saved"})
		s.pass(30 * time.Second)
		s.want(held, record.HoldGranted)
		s.free(held)
		s.pass(5 * time.Second)
		s.run = held.run.ID
		s.wantSaid("just after the release", "This usually takes a few seconds")
		s.pass(record.RoutineFor)
		s.wantSaid("after the release", "replictl run cancel --kill "+s.run)
	})
}
