package controller_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/controller"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/membership"
	"github.com/replicante-io/playbooks/record"
)

// pair is Patroni and etcd on three machines. The primaries are on the first and on the last.
const pair = "a:1,2,3 b:3,1,2"

func (h *machines) wantSaid(id string, words ...string) {
	h.t.Helper()
	said := describeRun(h.read(id))
	if slices.ContainsFunc(words, func(word string) bool { return !strings.Contains(said, word) }) {
		h.t.Fatalf("want %q; got %s", words, said)
	}
}

func (h *machines) wantRefused(err error, words string) {
	h.t.Helper()
	if rejected, is := errors.AsType[*record.RejectedError](err); !is || !strings.Contains(text.Rejection(rejected), words) {
		h.t.Fatalf("want a refusal with %q; got %v", words, err)
	}
}

// sent returns how many actions of a kind the nodes with a prefix have got. The kind may be empty.
func (h *machines) sent(prefix, kind string) (count int) {
	h.change(func() {
		for _, s := range h.where(func(s *server) bool { return strings.HasPrefix(s.id, prefix) }) {
			for _, a := range s.actions {
				if strings.HasSuffix(a.request.Kind, kind) {
					count++
				}
			}
		}
	})
	return count
}

func (h *machines) until(what string, done func() bool) {
	h.t.Helper()
	for end := time.Now().Add(time.Hour); !done(); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(end) {
			h.t.Fatal("want that " + what)
		}
	}
}

func (h *machines) crash(id string) { h.change(func() { h.server(id).crashed = time.Now() }) }

func (h *machines) repair(id string) { h.change(func() { h.server(id).crashed = time.Time{} }) }

func (h *machines) switchOn(name string) {
	h.change(func() {
		h.machine(name).staysDown = false
		h.boot(h.machine(name))
	})
}

func TestAPlanShowsWhatElseEachMachineStops(t *testing.T) {
	withMachines(t, newWorld(1, pair), func(h *machines) {
		plan, err := h.current.Plan(h.t.Context(), anybody, record.RunRequest{Playbook: "builtin.reboot", Cluster: "a"})
		if err != nil {
			t.Fatal(err)
		}
		var rows []string
		for _, b := range plan.Stages[0].Batches {
			n := b.Nodes[0]
			rows = append(rows, n.Machine+" "+n.Node+" "+text.PlanNeighbour(n.AlsoStops[0]))
		}
		if got := strings.Join(rows, ", "); got != "m2 a.2 b/b.3, m3 a.3 b/b.1 (hands over first), m1 a.1 b/b.2" {
			t.Error(got)
		}
	})
}

func TestRunsThatWaitForEachOtherNameTheMachineTheClusterAndTheRun(t *testing.T) {
	withMachines(t, newWorld(1, "a:1,2,3 b:1,2,3/4,5,6 c:4,5,6"), func(h *machines) {
		h.change(func() { h.machine("m2").staysDown = true })
		first := h.launch("reboot", "a")
		time.Sleep(time.Second)
		held, behind := h.launch("reboot", "b"), h.launch("reboot", "c")
		time.Sleep(40 * time.Second)
		h.wantSaid(held, "held for work on machine m2", first+" of cluster a")
		h.wantSaid(behind, "machine m5 has to wait for its turn in cluster b", first+" works on machine m2")
		h.switchOn("m2")
		for _, id := range []string{first, held, behind} {
			h.await(id, record.RunDone)
		}
		h.wantReboots("2 2 2 2 2 2")
	})
}

func TestTwoPrimariesWhoseVotesMoveWithTheirRolesMayShareAMachine(t *testing.T) {
	for _, layout := range []string{"a:1,2,3/1,3,2/2,3,1", "b:1,2,3 a:1,2,3/1,3,2/2,3,1"} {
		w := newWorld(1, layout)
		w.primariesVoteIn = "a"
		withMachines(t, w, func(h *machines) {
			h.await(h.launch("reboot", layout[:1]), record.RunDone)
			h.wantReboots("1 1 1")
		})
	}
}

func TestAHoldOnAMachineIsRefusedIfItWouldMissANode(t *testing.T) {
	w := newWorld(1, pair)
	w.server("a.2").unpaired, w.server("a.2").caveats = true, []record.Caveat{{Code: record.CodeRisk, Message: "another matter"}}
	withMachines(t, w, func(h *machines) {
		_, err := h.current.Hold(h.t.Context(), anybody, record.NodeKey{Cluster: "a", Node: "a.2"}, record.HoldRequest{Machine: true}, time.Hour)
		h.wantRefused(err, "repliagent pair")
		_, err = h.try(anybody, "reboot", "b")
		h.wantRefused(err, "repliagent pair")
	})
}

func TestAHoldNamesTheNeighboursThatItMissesAndEndsOnlyWhenThoseThatItHasAreBack(t *testing.T) {
	withMachines(t, newWorld(1, pair), func(h *machines) {
		s, d := h.server("a.2"), &disturber{machines: h}
		hold := func(machine bool) record.Run {
			run, err := h.current.Hold(h.t.Context(), requestBy(record.Caller{Name: "dba", Kind: record.CallerAnonymous}), s.key(), record.HoldRequest{Machine: machine}, time.Hour)
			if err != nil {
				t.Fatal(err)
			}
			d.people = []*person{{server: s, run: run.ID, name: run.Hold.Actor, reboots: machine}}
			return text.ForRun(run)
		}
		pass := func(seconds int) {
			for range seconds {
				time.Sleep(time.Second)
				d.tendHolds()
			}
		}
		if run := hold(false); !strings.Contains(fmt.Sprint(run.Warnings), "node b.3 of cluster b, which this hold does not cover") {
			t.Errorf("want a warning; got %v", run.Warnings)
		}
		pass(5)
		_, err := h.current.Hold(h.t.Context(), record.Request{Actor: d.people[0].name, Caller: anybody.Caller}, s.key(), record.HoldRequest{Machine: true}, time.Hour)
		h.wantRefused(err, "ask again with --machine")
		pass(55)
		id := hold(true).ID
		pass(10)
		h.crash("b.3")
		pass(120)
		h.wantSaid(id, "RUNNING", "b/b.3 on machine m2 is not back yet")
		h.repair("b.3")
		h.await(id, record.RunDone)
	})
}

func TestADeadMemberOfTheNeighbourKeepsAllRolesInPlaceAndFailsTheRunInTheEnd(t *testing.T) {
	withMachines(t, newWorld(1, pair), func(h *machines) {
		h.crash("b.2") // on the last machine
		id := h.launch("reboot", "a")
		time.Sleep(time.Minute)
		h.wantSaid(id, "machine m2 also has b/b.3, which cannot stop now", "b.2")
		time.Sleep(time.Hour)
		h.wantSaid(id, "FAILED", "Nothing on the machine was stopped")
		if open := h.open(); h.sent("", "") > 0 || len(open) > 0 {
			t.Errorf("want no action and no open run; got %d open runs", len(open))
		}
		h.repair("b.2")
		h.tell(id, record.Command{Verb: record.VerbRetry})
		h.await(id, record.RunDone)
		h.wantReboots("1 1 1")
	})
}

func TestACrashDuringTheOwnHandOverTakesTheClearanceOfTheNeighbourBack(t *testing.T) {
	w := newWorld(1, "a:1,4,5 b:2,1,3")
	w.handOverAtLeast = 20 * time.Second
	withMachines(t, w, func(h *machines) {
		id := h.launch("reboot", "a")
		h.until("the primary hands over", func() bool { return h.sent("a.1", "hand_over") > 0 })
		h.crash("b.3")
		time.Sleep(2 * time.Minute)
		h.wantReboots("0 1 1 0 0")
		h.repair("b.3")
		h.await(id, record.RunDone)
	})
}

func TestAPausedRunBlocksNoOtherTeam(t *testing.T) {
	w := newWorld(1, pair)
	w.handOverAtLeast = 10 * time.Second
	withMachines(t, w, func(h *machines) {
		id := h.launch("reboot", "a")
		h.until("a neighbour hands over", func() bool { return h.sent("b.", "hand_over") > 0 })
		h.tell(id, record.Command{Verb: record.VerbPause})
		h.await(id, record.RunPaused)
		h.await(h.launch("reboot", "b"), record.RunDone)
		h.tell(id, record.Command{Verb: record.VerbResume})
		h.await(id, record.RunDone)
		h.wantReboots("2 2 2")
	})
}

func TestACancelKeepsTheNeighboursHeldUntilTheBoot(t *testing.T) {
	w := newWorld(1, pair)
	w.machine("m2").staysDown = true
	withMachines(t, w, func(h *machines) {
		id := h.launch("reboot", "a")
		h.until("the reboot is ordered", func() bool { return h.sent("a.2", "reboot") > 0 })
		h.tell(id, record.Command{Verb: record.VerbCancel, Kill: true})
		time.Sleep(5 * time.Minute)
		if !slices.ContainsFunc(h.open(), func(run record.Run) bool { return run.Hold.Is(record.HoldGranted) && run.Hold.Node == "b.3" }) {
			t.Fatal("want b.3 held")
		}
		h.switchOn("m2")
		h.until("all runs end", func() bool { return len(h.open()) == 0 })
	})
}

func TestAFreezeOfTheNeighbourDelaysARebootButNoPatch(t *testing.T) {
	withMachines(t, newWorld(1, pair), func(h *machines) {
		h.applyLive(frozen("peak", 0, 20*time.Minute, "b"))
		id := h.launch("patch", "a")
		time.Sleep(10 * time.Minute)
		h.wantSaid(id, "b/b.3", "peak")
		if h.sent("a.", "/patch") == 0 || h.sent("b.", "") > 0 {
			t.Error("want a patch, and no action in the frozen cluster")
		}
		h.await(id, record.RunDone)
		h.wantReboots("1 1 1")
	})
}

func TestAnOverrideStaysInItsOwnCluster(t *testing.T) {
	withMachines(t, newWorld(1, pair), func(h *machines) {
		h.crash("b.2")
		id := h.launch("reboot", "a", record.RuleLimit, record.RuleCopies)
		time.Sleep(10 * time.Minute)
		h.wantSaid(id, "b/b.3, which cannot stop now")
		h.wantReboots("0 0 0")
	})
}

func TestAnUpgradeHoldsOnlyTheNeighboursThatShareItsPackages(t *testing.T) {
	w := newWorld(1, pair+" c:1,2,3")
	for _, s := range w.where(func(s *server) bool { return s.cluster == "b" }) {
		s.version = w.beside(s)[0].version
	}
	withMachines(t, w, func(h *machines) {
		h.await(h.launch("upgrade", "a"), record.RunDone)
		if b, c := h.sent("b.", "leave"), h.sent("c.", ""); b != 3 || c != 0 {
			t.Errorf("want 3 holds in b and no action in c; got %d and %d", b, c)
		}
	})
}

func TestTwoNodesOfAClusterOnEachMachineNeedOneReboot(t *testing.T) {
	withMachines(t, newWorld(1, "a:1,2,3/2,3,1"), func(h *machines) {
		h.await(h.launch("reboot", "a"), record.RunDone)
		h.wantReboots("1 1 1")
	})
}

func TestAMachineWithAPrimaryThatCannotHandOverIsSkippedAndNamed(t *testing.T) {
	w := newWorld(1, pair)
	w.server("b.1").caveats = []record.Caveat{{Code: record.CodeNoHandOver, Message: "it cannot hand over", Actions: record.StopActions}}
	withMachines(t, w, func(h *machines) {
		id := h.launch("reboot", "a")
		h.await(id, record.RunDone)
		h.wantReboots("1 1 0")
		n, err := h.store.RunNode(h.t.Context(), id, "a.3")
		if err != nil || n.State != record.NodeSkipped || n.History[len(n.History)-1].Cause.Data["neighbour"] != "b.1" {
			t.Errorf("%v: %+v", err, n)
		}
	})
}

func TestWhatCannotBeMadeSafeIsRefusedAtTheStart(t *testing.T) {
	for want, c := range map[string]struct {
		layout  string
		prepare func(h *machines)
	}{
		"two copies of the same data":      {layout: "a:1,1,2"},
		"does not allow the action reboot": {pair, func(h *machines) { h.change(func() { h.server("b.2").forbids = record.ActionReboot }) }},
		"max_unavailable is 1":             {"a:1,2,3 b:1,2,3/2,3,1", func(h *machines) { h.document("Cluster", "b", "max_unavailable: 1") }},
		"never open together": {pair, func(h *machines) {
			h.document("Cluster", "a", `windows: [{cron: "0 1 * * *", for: 1h}]`)
			h.document("Cluster", "b", `windows: [{cron: "0 3 * * *", for: 1h}]`)
		}},
		"no agent of that node names it": {"a:1,2,3 b:4,5,6", func(h *machines) {
			h.change(func() { h.server("a.1").claims = []record.Neighbour{{Cluster: "b", Node: "b.1"}} })
		}},
		"would not start at boot": {pair, func(h *machines) {
			h.change(func() {
				h.server("b.2").caveats = []record.Caveat{{Code: record.CodeUnsupported, Message: "it would not start at boot", Actions: []string{record.ActionReboot}}}
			})
		}},
	} {
		t.Run(want, func(t *testing.T) {
			withMachines(t, newWorld(1, c.layout), func(h *machines) {
				if c.prepare != nil {
					c.prepare(h)
				}
				time.Sleep(time.Second)
				_, err := h.try(anybody, "reboot", "a")
				h.wantRefused(err, want)
				if h.sent("", "") > 0 {
					t.Error("want no action")
				}
			})
		})
	}
}

func TestALieRefusesOnlyTheRunsOfTheLiar(t *testing.T) {
	w := newWorld(1, "a:1,2,3 b:4,5,6 c:1,2,3")
	withMachines(t, w, func(h *machines) {
		id := h.launch("reboot", "a")
		h.change(func() {
			h.server("a.1").claims = []record.Neighbour{{Cluster: "c", Node: "c.2"}, {Cluster: "b", Node: "b.2"}}
		})
		h.await(id, record.RunFailed)
		if h.sent("b.", "") > 0 {
			t.Error("want no action in cluster b")
		}
		h.await(h.launch("reboot", "b"), record.RunDone)
	})
}

func TestTheStarterAndTheApproverNeedTheRightInEachCluster(t *testing.T) {
	withMachines(t, newWorld(1, pair), func(h *machines) {
		configure := h.configure
		h.configure = func(c *controller.Config) {
			configure(c)
			for user, clusters := range map[string][]string{"one": {"a"}, "both": {"a", "b"}} {
				c.Bindings = append(c.Bindings, record.Binding{User: user, Role: record.RoleOperator, Clusters: clusters, Playbooks: []string{"*"}})
			}
		}
		h.kill()
		h.lead()
		one, both := requestBy(record.Caller{Name: "one", Kind: record.CallerUser}), requestBy(record.Caller{Name: "both", Kind: record.CallerUser})
		_, err := h.try(one, "reboot", "a")
		h.wantRefused(err, "cluster b")
		_, err = h.current.Hold(h.t.Context(), one, record.NodeKey{Cluster: "a", Node: "a.2"}, record.HoldRequest{Machine: true}, time.Hour)
		h.wantRefused(err, "cluster b")
		run, err := h.try(one, "restart", "a")
		if err != nil {
			t.Fatal(err)
		}
		h.await(run.ID, record.RunDone)
		if run, err = h.try(both, "reboot", "a"); err != nil {
			t.Fatal(err)
		}
		h.tell(run.ID, record.Command{Verb: record.VerbPause})
		_, err = h.current.Command(h.t.Context(), one, run.ID, record.Command{Verb: record.VerbResume})
		h.wantRefused(err, "cluster b")
	})
}

func TestNodesThatAskForTheirMachinesAtOnceTakeTurns(t *testing.T) {
	withMachines(t, newWorld(1, pair), func(h *machines) {
		ask := func(s *server) (record.Run, error) {
			return h.current.Hold(h.t.Context(), record.Request{Actor: s.id}, s.key(), record.HoldRequest{Reboot: true, ByNode: true}, time.Hour)
		}
		h.document("Cluster", "a", "nodes_may_hold: true")
		_, err := ask(h.server("a.1"))
		h.wantRefused(err, "cluster b")
		h.document("Cluster", "b", "nodes_may_hold: true")
		d := &disturber{machines: h}
		for _, id := range []string{"a.1", "b.3", "a.3"} {
			run, err := ask(h.server(id))
			if err != nil {
				t.Fatal(err)
			}
			d.people = append(d.people, &person{server: h.server(id), run: run.ID, name: id, reboots: true})
		}
		h.until("all holds end", func() bool {
			d.tendHolds()
			time.Sleep(time.Second)
			return len(h.open()) == 0
		})
		h.wantReboots("1 1 1")
	})
}

func TestUnrelatedRunsNeverRebootTwoControlMachinesAtOnce(t *testing.T) {
	w := newWorld(1, "a:4,1,5 b:6,2,7 c:8,3,9")
	for _, name := range []string{"m1", "m2", "m3"} {
		w.machine(name).ofPlane = true
	}
	withMachines(t, w, func(h *machines) {
		for _, id := range []string{h.launch("reboot", "a"), h.launch("reboot", "b"), h.launch("reboot", "c")} {
			h.await(id, record.RunDone)
		}
	})
}

func TestASingleControlMachineRebootsOnceNoOtherRunHasAServerStopped(t *testing.T) {
	w := newWorld(1, "a:2,1,3 b:4,5,6")
	w.machine("m1").ofPlane, w.machine("m5").staysDown = true, true
	withMachines(t, w, func(h *machines) {
		other := h.launch("reboot", "b")
		time.Sleep(time.Second)
		id := h.launch("reboot", "a")
		if warnings := text.ForRun(h.read(id)).Warnings; !strings.Contains(fmt.Sprint(warnings), "all runs and notifications pause") {
			t.Errorf("want a warning; got %v", warnings)
		}
		time.Sleep(time.Minute)
		h.wantSaid(id, "It has only this machine", other)
		h.switchOn("m5")
		h.until("the reboot is ordered", func() bool { return h.sent("a.2", "reboot") > 0 })
		h.kill()
		time.Sleep(time.Minute)
		h.lead()
		h.await(id, record.RunDone)
		h.await(other, record.RunDone)
		h.wantReboots("1 1 1 1 1 1")
	})
}

func TestARunThatHoldsNeighboursCannotBeReadWithoutKnowingOfThem(t *testing.T) {
	withMachines(t, newWorld(1, pair), func(h *machines) {
		h.await(h.launch("reboot", "a"), record.RunDone)
		h.await(h.launch("restart", "a"), record.RunDone)
		for _, run := range h.runs() {
			if marked := h.read(run.ID).Playbook.Spec[record.KeyOfNeighbours] != nil; marked == (run.Playbook.Name == "builtin.restart") {
				t.Errorf("%s: marked is %t", run.Playbook.Name, marked)
			}
		}
	})
}

// BenchmarkAPlanOfARebootOf3000Nodes compares machines with one node and machines with three.
func BenchmarkAPlanOfARebootOf3000Nodes(b *testing.B) {
	for _, each := range []int{1, 3} {
		b.Run(fmt.Sprint(each, " on each machine"), func(b *testing.B) {
			h, keys := newInstallation(b, 3000, slow), map[string]membership.Node{}
			h.fleet.reports, h.wrap = map[string]wire.NodeInfo{}, withBuiltins
			for i, name := range h.nodes {
				n, first := h.key(name).Node, i/each*each
				n.Machine, n.BootID, n.Kinds, n.Effects, n.Upkeep = h.nodes[first], h.nodes[first], record.BuiltinActions, effects, &record.Upkeep{}
				for _, other := range slices.DeleteFunc(slices.Clone(h.nodes[first:first+each]), func(other string) bool { return other == name }) {
					n.Upkeep.Neighbours = append(n.Upkeep.Neighbours, record.Neighbour{Cluster: "c", Node: other})
				}
				upkeep, _ := json.Marshal(n.Upkeep)
				keys[name], h.fleet.reports[n.AgentURL] = n, wire.NodeInfo{NodeID: name, NodeStatus: wire.FormatStatus("HEALTHY", ""), Role: "SECONDARY", BootID: n.BootID,
					OneProbe: true, Shards: []wire.Shard{{ID: fmt.Sprint(i % 1000), Role: json.RawMessage(`"Secondary"`)}}, Upkeep: upkeep}
			}
			h.editKey = func(n *membership.Node) { *n = keys[n.NodeID] }
			h.lead()
			defer h.kill()
			for b.Loop() {
				plan, err := h.current.Plan(b.Context(), anybody, record.RunRequest{Playbook: "builtin.reboot", Cluster: "c"})
				if err != nil || plan.Error != nil || len(plan.Stages[0].Batches) != 3000/each {
					b.Fatalf("%v, %+v, %d stages", err, plan.Error, len(plan.Stages))
				}
			}
		})
	}
}
