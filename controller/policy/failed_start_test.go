package policy_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/controller/policy"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
)

// startFault describes a server that does not come back.
type startFault struct {
	playbook, step string // the step that restarts the server
	node           string // node-1 is the primary
	late           bool   // the server dies after the steps have ended
	inPlace        bool   // the primary cannot hand its role over
	promoted       bool   // a person promotes node-2 before the retry
	lostReboot     bool   // the agent ends before it reports the reboot
	onlyReboot     bool   // the agent's file allows no restart
}

// failingSite simulates the servers and agents of plain replication, in which a server starts in the role that it has stopped in.
type failingSite struct {
	*builtinWorld
	startFault
	broken bool
	diesAt time.Time // zero unless the server runs for a moment
	starts []string  // as node/kind
}

func newFailingSite(t tb, fault startFault) *failingSite {
	s := &failingSite{builtinWorld: copyOf(t, fault.playbook), startFault: fault, broken: true}
	for name := range s.known {
		s.set(name, func(n *record.Node) {
			n.Effects[record.ActionUpgrade], n.Effects[record.ActionPrepareUpgrade] = record.EffectRestart, record.EffectNone
			if fault.onlyReboot {
				delete(n.Effects, record.ActionRestart)
			}
			n.Kinds = append(sorted(n.Effects), record.FeatureStartCheck, record.FeaturePostpone)
		}, map[string]func(*record.Node){"restart": needsRestart, "reboot": needsReboot, "upgrade": recovers}[fault.step])
	}
	s.load(false)
	return s
}

func (s *failingSite) start(name string, a record.Action) {
	s.starts = append(s.starts, name+"/"+strings.TrimPrefix(a.Kind, "agent.replicante.io/"))
	s.set(name, func(n *record.Node) {
		n.Status, n.StartID, n.Role, n.LastRole = record.StatusHealthy, a.ID, n.Role+n.LastRole, ""
		n.Upkeep.StoreStartTS, n.Upkeep.NeedsRestart, n.Upkeep.FailedStart, n.Upkeep.ReturnsAsPrimary = new(s.now), "", nil, false
		if a.Kind == record.ActionReboot {
			n.BootID, n.Upkeep.NeedsReboot = a.ID, ""
		}
	})
	if name == s.node && s.broken {
		if s.diesAt = s.now.Add(3 * time.Second); !s.late {
			s.die()
		}
	}
}

func (s *failingSite) die() {
	s.diesAt = time.Time{}
	s.set(s.node, func(n *record.Node) {
		n.Upkeep.ReturnsAsPrimary, n.Upkeep.StoreStartTS = n.Role == record.RolePrimary, nil
		n.Upkeep.FailedStart = &record.FailedStart{Proof: "its unit has failed", Logged: "a full disk"}
		n.Status, n.StartID, n.Role, n.LastRole = record.StatusUnavailable, "", "", n.Role
	})
}

// move lets one action end, or else lets two seconds pass. There must never be two primaries.
func (s *failingSite) move() {
	s.admit()
	if !s.diesAt.IsZero() && s.now.After(s.diesAt) {
		s.die()
	}
	if len(s.orders) == 0 {
		s.observe()
		s.pass(2 * time.Second)
		return
	}
	name := sorted(s.orders)[0]
	a := s.orders[name].Action
	if record.StartsServer(a.Kind) {
		s.start(name, a)
	} else if a.Kind == record.ActionHandOver && !s.inPlace {
		s.set(name, func(n *record.Node) { n.Role = "SECONDARY" })
		s.set("node-2", func(n *record.Node) { n.Role = record.RolePrimary })
	}
	if s.known["node-1"].Role == record.RolePrimary && s.known["node-2"].Role == record.RolePrimary {
		s.t.Fatalf("there are two primaries\n%s", s.story())
	}
	ended := policy.Ended{Node: name, ActionID: a.ID, State: record.ActionDone,
		Payload: record.Document{"needed": true, "versions": map[string]any{}, "changes": []any{"db 1.0 -> 1.1"}}}
	switch failed := s.known[name].Upkeep.FailedStart; {
	case a.Kind == record.ActionReboot && s.lostReboot:
		ended.State, ended.Error = record.ActionUnknown, &record.Error{Code: record.CodeLost}
	case a.Kind != record.ActionReboot && failed != nil:
		ended.State, ended.Error = record.ActionFailed, &record.Error{Code: record.CodeServerDown, Data: failed.Data()}
	}
	delete(s.orders, name)
	s.apply(ended)
}

func (s *failingSite) moveUntil(reached func() bool) {
	s.t.Helper()
	for i := 0; !reached(); i++ {
		if i == 200 {
			s.t.Fatalf("the run does not get there: %s, waiting %+v\n%s", s.run.State, s.run.Waiting, s.story())
		}
		s.move()
	}
}

// wantEnd completes the run, and checks its state and the parts of its message.
func (s *failingSite) wantEnd(state record.RunState, parts ...string) {
	s.t.Helper()
	s.moveUntil(func() bool { return s.run.State.Final() })
	s.ended(state)
	for _, part := range parts {
		if message := text.Error(s.run.Error); !strings.Contains(message, part) {
			s.t.Fatalf("want %q in the error; got %s", part, message)
		}
	}
}

// fails runs into the fault. The run has a minute from the start of the server to say why it has failed.
func (s *failingSite) fails() {
	s.t.Helper()
	s.moveUntil(func() bool { return s.known[s.node].Status == record.StatusUnavailable })
	died, before := s.now, len(s.starts)
	s.wantEnd(record.RunFailed, "a full disk", "the server on "+s.node+" is down")
	if took := s.run.EndTS.Sub(died); took > time.Minute || len(s.starts) > before {
		s.t.Fatalf("want the run to fail within a minute, and to stop no other node; got %s and %v", took, s.starts)
	}
	s.starts = nil
}

func startFaults() (all []startFault) {
	for _, place := range [][2]string{{"restart", "restart"}, {"upgrade", "upgrade"}, {"reboot", "reboot"}, {"patch", "reboot"}, {"patch", "restart"}} {
		for _, f := range []startFault{{node: "node-2"}, {node: "node-3"}, {node: "node-1"}, {node: "node-1", inPlace: true}, {node: "node-1", inPlace: true, promoted: true}} {
			f.playbook, f.step = place[0], place[1]
			for _, f.late = range []bool{false, true} {
				all = append(all, f)
				if lost := f; f.step == "reboot" {
					lost.lostReboot = true
					all = append(all, lost)
				}
				if only := f; f.playbook == "reboot" {
					only.onlyReboot = true
					all = append(all, only)
				}
			}
		}
	}
	return all
}

func TestAfterAnyFailedStartARetryAloneFinishesOrSaysHowToRejoin(t *testing.T) {
	for _, fault := range startFaults() {
		t.Run(fmt.Sprintf("%+v", fault), func(t *testing.T) {
			s := newFailingSite(t, fault)
			s.fails()
			s.retry() // too early: the fault is still there
			s.moveUntil(func() bool { return len(s.starts) > 0 })
			s.fails()

			s.broken = false
			s.load(true)
			if fault.promoted {
				s.set("node-2", func(n *record.Node) {
					n.Role, n.Upkeep.Side = record.RolePrimary, &record.Side{ID: "new", Repair: "Copy the data again."}
				})
				s.retry()
				s.wantEnd(record.RunFailed, "node-2 has been promoted", "Make node-1 a replica of node-2", "Copy the data again.")
				s.set("node-1", func(n *record.Node) { n.LastRole = "SECONDARY" })
				s.start("node-1", record.Action{ID: "by hand", Kind: "by hand"})
			}
			s.retry()
			s.wantEnd(record.RunDone)
			if !strings.HasPrefix(s.starts[0], fault.node+"/") || s.known[fault.node].Status != record.StatusHealthy {
				t.Errorf("want the retry to begin by starting %s; got %v", fault.node, s.starts)
			}
			if fault.onlyReboot && slices.Contains(s.starts, fault.node+"/restart") {
				t.Errorf("want no action that the agent does not allow; got %v", s.starts)
			}
		})
	}
}

func TestARetryDoesNotStartAFormerPrimaryBesideASilentMember(t *testing.T) {
	s := newFailingSite(t, startFault{playbook: "restart", step: "restart", node: "node-1", inPlace: true})
	s.fails()
	s.broken = false
	s.set("node-3", func(n *record.Node) { n.Status, n.Role, n.LastRole = record.StatusUnreachable, "", n.Role })
	s.retry()
	s.wantEnd(record.RunFailed, "Node node-3 does not report its role")
	s.set("node-3", func(n *record.Node) { n.Status, n.Role, n.LastRole = record.StatusHealthy, n.LastRole, "" })
	s.retry()
	s.wantEnd(record.RunDone)
}

func TestARetryRepeatsNoStartThatAPersonHasMadeOrBegun(t *testing.T) {
	for _, fault := range []startFault{{playbook: "patch", step: "restart"}, {playbook: "reboot", step: "reboot", late: true}} {
		fault.node = "node-2"
		s := newFailingSite(t, fault)
		s.fails()
		s.broken = false
		if fault.late {
			s.set("node-2", func(n *record.Node) {
				n.Upkeep.FailedStart = nil
				n.SetStatus(record.StatusUnavailable, record.StatusUnavailable.Because(record.ReasonStarting, "its unit is starting it"))
			})
			s.retry()
			for range 20 {
				s.move()
			}
			s.start("node-2", record.Action{ID: "by hand", Kind: "by hand"})
		} else {
			s.start("node-2", record.Action{ID: "by hand", Kind: "by hand"})
			s.retry()
		}
		s.wantEnd(record.RunDone)
		if got := strings.Join(s.starts, " "); strings.Count(got, "node-2/") != 1 {
			t.Errorf("%+v: want node-2 started only by hand; got %s", fault, got)
		}
	}
}

func TestARetryBeginsWithTheFailedNodeWhateverRoleItReports(t *testing.T) {
	s := newFailingSite(t, startFault{playbook: "restart", step: "restart", node: "node-2"})
	s.fails()
	s.broken = false
	s.set("node-2", breaks, func(n *record.Node) { n.Role, n.LastRole, n.Upkeep.FailedStart = record.RolePrimary, "", nil })
	s.retry()
	s.moveUntil(func() bool { return len(s.orders) > 0 })
	if _, first := s.orders["node-2"]; !first {
		t.Errorf("want node-2 first; got %v", sorted(s.orders))
	}
}

func TestAFailedRunSaysWhatItLeavesBehind(t *testing.T) {
	s := newFailingSite(t, startFault{playbook: "upgrade", step: "upgrade", node: "node-3"})
	s.moveUntil(func() bool { return s.orders["node-3"].Action.Step == "upgrade" })
	s.set("node-3", func(n *record.Node) { n.Upkeep.LeftBehind = "allocation is limited" }) // only the agent knows it yet
	s.wantEnd(record.RunFailed, "the server on node-3 is down", "Left behind for node-3: allocation is limited.", "Installed on node-3 and node-2: db 1.0 -> 1.1.")
}

func TestARunThatIsCancelledWhileANodeSettlesSaysThatItHasRestartedIt(t *testing.T) {
	w := copyOf(t, "restart")
	w.after("node-2/restart")
	w.apply(policy.Command{Command: record.Command{Verb: record.VerbCancel}})
	w.moveUntil(func() bool { return w.run.State.Final() })
	if got := text.Error(w.run.Error); !strings.Contains(got, "has restarted node-2,") {
		t.Errorf("want node-2 named as restarted; got %q", got)
	}
}

func TestAWaitThatNoWaitingEndsNeedsAPerson(t *testing.T) {
	for key, needed := range map[record.ReasonKey]bool{record.ReasonNotMember: true, record.ReasonSyncing: false} {
		w := copyOf(t, "restart")
		w.after("node-2/restart")
		w.set("node-2", func(n *record.Node) {
			why := record.StatusUnhealthy.Because(key, "it is out")
			why.Advice = "add it again"
			n.SetStatus(record.StatusUnhealthy, why)
		})
		for range 8 {
			w.move()
		}
		run := text.ForRun(w.run)
		if message := run.Waiting.Message; run.NeedsPerson != needed || needed && !strings.Contains(message, "Add it again") {
			t.Errorf("%s: want needs_person=%t, with the way on; got %t and %s", key, needed, run.NeedsPerson, message)
		}
		w.set("node-2", func(n *record.Node) { n.SetStatus(record.StatusHealthy) })
		w.endsAs(record.RunDone, "the primary is node-2")
	}
}

func TestADeadServerFailsItsNodeWithStartCheckOffToo(t *testing.T) {
	s := newFailingSite(t, startFault{playbook: "restart", step: "restart", node: "node-2", late: true})
	spec := *s.spec
	spec.StartCheck, s.spec = false, &spec
	s.load(false)
	s.fails()
}

func TestAPlanDoesNotPromiseToStartAFormerPrimaryThatWasReplaced(t *testing.T) {
	s := newFailingSite(t, startFault{playbook: "restart", step: "restart", node: "node-1", inPlace: true})
	s.die()
	s.set("node-2", func(n *record.Node) { n.Role = record.RolePrimary })
	if plan := s.planned(); plan.Error == nil || plan.Error.Code != record.CodePrimaryReplaced || len(plan.Undecided) > 0 {
		t.Errorf("want the plan to fail for the promotion; got %+v and %+v", plan.Error, plan.Undecided)
	}
}
