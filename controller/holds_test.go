package controller_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/controller/notify"
	"github.com/replicante-io/playbooks/internal/builtin"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/membership"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
	"github.com/replicante-io/playbooks/tests/wait"
)

const restarts = `  defaults: 2
  stages: [{name: s, health: {settle: 0s, timeout: 1m}, steps: [{name: restart, action: x/restart, args: {delay: 3s}}]}]
`

// holds is an installation with simulated holders. They poll once a second while the test advances time.
type holds struct {
	*installation
	asking []*holding
}

// holding is one simulated holder.
type holding struct {
	name string
	node record.NodeKey
	run  record.Run // the run in the last response
	dead bool
}

func withBuiltins(s store.Store) store.Store {
	return store.WithBuiltins{Store: s, Builtins: builtin.All()}
}

func withHolds(t *testing.T, nodes int, spec string, test func(t *testing.T, h *holds)) {
	synctest.Test(t, func(t *testing.T) {
		h := &holds{installation: newInstallation(t, nodes, spec)}
		h.fleet.reports = map[string]wire.NodeInfo{}
		h.wrap = withBuiltins
		h.lead()
		defer func() { h.kill() }()
		test(t, h)
	})
}

func (h *holds) try(name, node string, ask record.HoldRequest) (*holding, error) {
	one := &holding{name: name, node: record.NodeKey{Cluster: "c", Node: node}}
	var err error
	if one.run, err = h.current.Hold(h.t.Context(), record.Request{Actor: name}, one.node, ask, time.Hour); err == nil {
		h.asking = append(h.asking, one)
	}
	return one, err
}

func (h *holds) hold(name, node string, ask ...record.HoldRequest) *holding {
	h.t.Helper()
	one, err := h.try(name, node, append(ask, record.HoldRequest{})[0])
	if err != nil {
		h.t.Fatal(err)
	}
	return one
}

func (h *holds) pass(d time.Duration) {
	every := time.Second
	if d > time.Minute { // poll just often enough to count as alive
		every *= 12
	}
	for range d / every {
		time.Sleep(every)
		for _, one := range h.asking {
			if one.dead || one.run.State.Final() {
				continue
			}
			if run, err := h.current.RenewHold(h.t.Context(), one.name, one.node, one.run.ID); err == nil {
				one.run = run
			}
		}
	}
}

func (h *holds) release(by string, one *holding, release ...record.ReleaseRequest) error {
	_, err := h.current.Release(h.t.Context(), record.Request{Actor: by}, one.node, append(release, record.ReleaseRequest{})[0])
	return err
}

func (h *holds) free(one *holding) {
	h.t.Helper()
	if err := h.release(one.name, one); err != nil {
		h.t.Fatal(err)
	}
}

func (h *holds) read(id string) record.Run {
	h.t.Helper()
	run, err := h.store.Run(h.t.Context(), id)
	if err != nil {
		h.t.Fatal(err)
	}
	return text.ForRun(run)
}

// wantRun checks the state of a run, or of its hold while the run is open. It also checks that the wait reason or error contains
// the given words.
func (h *holds) wantRun(id string, state any, words ...string) {
	h.t.Helper()
	run, said := h.read(id), ""
	got := string(run.State)
	if run.Hold != nil && run.Running() {
		got = string(run.Hold.State)
	}
	if run.Waiting != nil {
		said = run.Waiting.Message
	} else if run.Error != nil {
		said = run.Error.Message
	}
	if got != fmt.Sprint(state) || slices.ContainsFunc(words, func(word string) bool { return !strings.Contains(said, word) }) {
		h.t.Fatalf("want %s and %q; got %s: %s", state, words, got, said)
	}
}

func (h *holds) want(one *holding, state any, words ...string) {
	h.t.Helper()
	h.wantRun(one.run.ID, state, words...)
}

func (h *holds) granted(name, node string, ask ...record.HoldRequest) *holding {
	h.t.Helper()
	one := h.hold(name, node, ask...)
	h.pass(3 * time.Second)
	h.want(one, record.HoldGranted)
	return one
}

// report changes a node's facts, both in its agent's responses and in its etcd key.
func (h *holds) report(node, status, role, boot string) {
	h.fleet.mu.Lock()
	h.fleet.reports["http://"+node] = wire.NodeInfo{NodeID: node, NodeStatus: wire.FormatStatus(status, ""), Role: role, BootID: boot}
	h.fleet.down["http://"+node] = false
	h.fleet.mu.Unlock()
	key := h.key(node)
	key.Node.Status, key.Node.Role = status, role
	h.join <- membership.Update{Changes: []membership.Change{key}}
}

func (h *holds) switchOff(node string) {
	h.setDown(node, true)
	key := h.key(node)
	key.Gone = true
	h.join <- membership.Update{Changes: []membership.Change{key}}
}

func (h *holds) wantRefusal(err error, words string) {
	h.t.Helper()
	var rejected *record.RejectedError
	if !errors.As(err, &rejected) || !strings.Contains(text.Rejection(rejected), words) {
		h.t.Fatalf("want a refusal with %q; got %v", words, err)
	}
}

func TestAHeldNodeCountsAsDownUntilItIsReleasedAndHealthy(t *testing.T) {
	withHolds(t, 3, restarts, func(t *testing.T, h *holds) {
		first := h.granted("ann", "node-1", record.HoldRequest{Reason: "new disk"})
		second := h.hold("bo", "node-2")
		h.pass(10 * time.Minute)
		h.want(second, record.HoldWaiting, "node node-1 is held by ann (", `"new disk"`, "replictl node release node-1 -c c --force")
		h.report("node-1", "UNAVAILABLE", "", "")
		h.kill()
		h.lead()
		h.free(first)
		h.pass(40 * time.Minute)
		h.want(first, record.HoldReleased, "has not become healthy", "UNAVAILABLE")
		h.want(second, record.HoldWaiting, "ann", "Repair the node")
		h.report("node-1", "HEALTHY", "SECONDARY", "")
		h.pass(4 * time.Second)
		h.want(second, record.HoldWaiting)
		h.pass(6 * time.Second)
		h.want(first, record.RunDone)
		h.want(second, record.HoldGranted)
	})
}

func TestOnlyItsHolderFreesAHoldThatIsNotOverdue(t *testing.T) {
	withHolds(t, 3, restarts, func(t *testing.T, h *holds) {
		one := h.granted("ann", "node-1", record.HoldRequest{Command: true})
		h.wantRefusal(h.release("bo", one), "only the holder")
		for _, verb := range []record.Verb{record.VerbCancel, record.VerbPause} {
			h.wantRefusal(commandOf(h.installation, one.run.ID, verb), "not possible during a hold")
		}
		h.switchOff("node-1")
		h.pass(time.Minute)
		h.wantRefusal(h.current.Forget(t.Context(), record.Request{}, one.node), "forget is not possible")
		one.dead = true
		h.pass(time.Minute)
		h.want(one, record.HoldGranted, "The holder is gone")
		h.kill()
		h.lead()
		h.want(one, record.HoldGranted, "The holder is gone")
		one.dead = false
		h.pass(2 * time.Second)
		h.want(one, record.HoldGranted, "becomes overdue at")
		h.pass(time.Hour)
		h.want(one, record.HoldGranted, "has expired")
		h.wantRefusal(h.release("bo", one, record.ReleaseRequest{Own: true}), "this holder has no hold")
		if err := h.release("bo", one); err != nil {
			t.Fatal(err)
		}
		h.report("node-1", "HEALTHY", "SECONDARY", "")
		h.pass(10 * time.Second)
		h.want(one, record.RunDone)
		h.wantRefusal(commandOf(h.installation, one.run.ID, record.VerbRetry), "only a holder can start playbook")
	})
}

func TestAHolderThatGivesUpOrDiesBeforeTheGrantLeavesNothing(t *testing.T) {
	withHolds(t, 3, restarts, func(t *testing.T, h *holds) {
		first := h.granted("ann", "node-1")
		gives, dies := h.hold("bo", "node-2"), h.hold("cy", "node-3")
		h.pass(5 * time.Second)
		h.free(gives)
		dies.dead = true
		h.free(first) // the dead holder's turn comes before its death is noticed
		h.pass(20 * time.Second)
		h.want(gives, record.RunCancelled, "gave up")
		h.want(dies, record.RunCancelled, "stopped answering")
		if granted := h.read(dies.run.ID).Hold.GrantedTS; granted != nil {
			t.Errorf("a dead holder was granted its node at %s", granted)
		}
		h.granted("di", "node-1")
	})
}

func TestTheSameHolderGetsTheSameHoldAndOneInsideItNone(t *testing.T) {
	withHolds(t, 3, restarts, func(t *testing.T, h *holds) {
		one := h.granted("ann", "node-1")
		h.pass(50 * time.Minute)
		again, inside := h.hold("ann", "node-1"), h.hold("bo", "node-1", record.HoldRequest{Inside: one.run.ID})
		elsewhere := h.hold("bo", "node-2", record.HoldRequest{Inside: one.run.ID})
		h.pass(50 * time.Minute)
		if again.run.ID != one.run.ID || inside.run.ID != one.run.ID || elsewhere.run.ID == one.run.ID {
			t.Errorf("the hold is %s; again %s, inside %s, on another node %s", one.run.ID, again.run.ID, inside.run.ID, elsewhere.run.ID)
		}
		h.want(one, record.HoldGranted, "becomes overdue at")
		h.want(elsewhere, record.HoldWaiting)
	})
}

func TestTwoWaitingRequestsShareAHoldOnlyIfTheyNameItsHolder(t *testing.T) {
	for name, c := range map[string]struct {
		ask    record.HoldRequest
		shared bool
	}{
		"no name":           {record.HoldRequest{}, false},
		"a name by default": {record.HoldRequest{Holder: "root", Unnamed: true}, false},
		"a chosen name":     {record.HoldRequest{Holder: "job"}, true},
	} {
		t.Run(name, func(t *testing.T) {
			withHolds(t, 3, restarts, func(t *testing.T, h *holds) {
				first, second := h.hold("ann", "node-1", c.ask), h.hold("ann", "node-1", c.ask)
				if shared := first.run.ID == second.run.ID; shared != c.shared {
					t.Fatalf("want shared %t; got %t", c.shared, shared)
				} else if shared {
					return
				}
				h.pass(20 * time.Second)
				if second.run.Hold.Is(record.HoldGranted) {
					first, second = second, first
				}
				h.want(first, record.HoldGranted)
				h.want(second, record.HoldWaiting)
				if extended := h.hold("ann", "node-1", c.ask); extended.run.ID != first.run.ID {
					t.Errorf("want the granted hold extended; got %+v", extended.run.Hold)
				}
				if err := h.release("ann", first, record.ReleaseRequest{Holder: c.ask.Holder}); err != nil {
					t.Fatal(err)
				}
				h.pass(30 * time.Second)
				h.want(first, record.RunDone)
				h.want(second, record.HoldGranted)
			})
		})
	}
}

func TestANewBootIDReleasesAHoldForAReboot(t *testing.T) {
	withHolds(t, 3, restarts, func(t *testing.T, h *holds) {
		_, err := h.try("ann", "node-1", record.HoldRequest{Reboot: true})
		h.wantRefusal(err, "does not report a boot id")
		h.report("node-1", "HEALTHY", "SECONDARY", "boot-1")
		one := h.granted("ann", "node-1", record.HoldRequest{Command: true})
		h.hold("inner", "node-1", record.HoldRequest{Inside: one.run.ID, Reboot: true}).dead = true
		one.dead = true
		h.pass(time.Minute)
		h.switchOff("node-1")
		h.pass(5 * time.Minute)
		h.report("node-1", "HEALTHY", "SECONDARY", "boot-1") // only the agent has restarted
		h.pass(time.Minute)
		h.want(one, record.HoldGranted, "until the machine has rebooted")
		h.report("node-1", "JOINING", "", "boot-2")
		h.pass(time.Minute)
		h.want(one, record.HoldReleased, "JOINING")
		h.report("node-1", "HEALTHY", "SECONDARY", "boot-2")
		h.pass(10 * time.Second)
		h.want(one, record.RunDone)
	})
}

func TestANodeThatIsDownIsGrantedUnlessItAwaitsItsFailover(t *testing.T) {
	withHolds(t, 3, restarts, func(t *testing.T, h *holds) {
		h.report("node-1", "HEALTHY", "PRIMARY", "")
		h.report("node-2", "HEALTHY", "SECONDARY", "")
		h.report("node-3", "HEALTHY", "SECONDARY", "")
		h.describe(record.Document{"guard": `nodes.all(n, n.status == "HEALTHY")`})
		h.applyLive(frozen("f", 0, 24*time.Hour, "c"))
		h.report("node-1", "UNAVAILABLE", "", "")
		primary := h.hold("ann", "node-1")
		h.pass(70 * time.Minute)
		h.want(primary, record.HoldWaiting, "may lack writes")
		h.report("node-2", "HEALTHY", "PRIMARY", "")
		h.pass(10 * time.Second)
		h.want(primary, record.HoldGranted)
		h.switchOff("node-3")
		unsure := h.hold("bo", "node-3")
		h.pass(15 * time.Second)
		h.want(unsure, record.HoldWaiting, "freeze f") // the agent is gone, but the datastore may be up
		h.free(unsure)
		gone := h.hold("di", "node-3", record.HoldRequest{Override: []record.Rule{record.RuleLimit}, OverrideFreeze: true, Reason: "it is switched off"})
		h.pass(15 * time.Second) // each status check waits briefly for the missing agent
		h.want(gone, record.HoldGranted)
		healthy := h.hold("cy", "node-2")
		h.pass(time.Minute)
		h.want(healthy, record.HoldWaiting, "freeze f")
	})
}

func TestANodeBehindASilentAgentIsNotHeldBesideAnother(t *testing.T) {
	withHolds(t, 3, restarts, func(t *testing.T, h *holds) {
		first := h.granted("ann", "node-1")
		second := h.hold("bo", "node-2")
		h.pass(5 * time.Second)
		h.switchOff("node-2") // its datastore may still be serving
		h.pass(time.Minute)
		h.want(second, record.HoldWaiting, "held by ann")
		h.free(first)
		h.pass(30 * time.Second)
		h.want(second, record.HoldGranted)
	})
}

func TestANodeThatBecomesThePrimaryAfterItHasLeftHandsOverBeforeTheGrant(t *testing.T) {
	for _, role := range []string{"SECONDARY", "PRIMARY"} {
		withHolds(t, 3, restarts, func(t *testing.T, h *holds) {
			h.keys = map[string][]string{"node-2": {record.ActionHandOver, record.ActionLeave, record.ActionRejoin}}
			h.report("node-2", "HEALTHY", role, "")
			one := h.hold("ann", "node-2")
			time.Sleep(2 * time.Second) // the node leaves service before the holder polls again
			h.report("node-1", "UNAVAILABLE", "", "")
			h.report("node-2", "UNHEALTHY", "PRIMARY", "")
			time.Sleep(4 * time.Second)
			h.pass(10 * time.Second)
			h.want(one, record.HoldWaiting, "node-1")
			_, before := h.fleet.starts()
			h.report("node-1", "HEALTHY", "SECONDARY", "")
			h.pass(15 * time.Second)
			h.want(one, record.HoldGranted) // granted although the node is still the primary, because some datastores stop without a switchover
			if _, after := h.fleet.starts(); after["node-2"] != before["node-2"]+2 {
				t.Errorf("it was %s: want hand_over and leave once more; got %d actions after %d", role, after["node-2"], before["node-2"])
			}
		})
	}
}

func TestANodeThatOnlyItsAgentHasSeenHealthyCountsWhileItIsDown(t *testing.T) {
	withHolds(t, 2, restarts, func(t *testing.T, h *holds) {
		h.report("node-3", "UNAVAILABLE", "", "")
		h.free(h.granted("ann", "node-1")) // node-3 has just joined, and has never served
		h.pass(10 * time.Second)
		key := h.key("node-3")
		key.Node.Status, key.Node.WasHealthy = "UNAVAILABLE", true
		h.join <- membership.Update{Changes: []membership.Change{key}}
		synctest.Wait()
		one, run := h.hold("bo", "node-2"), h.start(record.Request{}, record.RunRequest{Nodes: []string{"node-1"}})
		h.pass(30 * time.Second)
		h.want(one, record.HoldWaiting, "node-3 is UNAVAILABLE")
		h.wantRun(run.ID, record.RunRunning, "node-3 is UNAVAILABLE")
	})
}

// leaveFor makes a node report that it has left service for the hold of a run. An empty run ID means that the node has rejoined.
func (h *holds) leaveFor(node, run string) {
	key := h.key(node)
	key.Node.Status, key.Node.WasHealthy, key.Node.Upkeep = "UNHEALTHY", true, &record.Upkeep{LeftFor: run}
	if run == "" {
		key.Node.Status = "HEALTHY"
	}
	h.fleet.mu.Lock()
	h.fleet.reports["http://"+node] = wire.NodeInfo{NodeID: node, NodeStatus: wire.FormatStatus(key.Node.Status, ""), Upkeep: []byte(`{"left_for": "` + run + `"}`)}
	h.fleet.mu.Unlock()
	h.join <- membership.Update{Changes: []membership.Change{key}}
	synctest.Wait()
}

// wantHolds checks the Replaces field of each hold that has locked its node.
func (h *holds) wantHolds(want map[string]string) {
	h.t.Helper()
	open, err := store.Holds(h.t.Context(), h.store, "c")
	got := map[string]string{}
	for key, hold := range open {
		got[key.Node] = hold.Replaces
	}
	if err != nil || !maps.Equal(got, want) {
		h.t.Fatalf("want the holds %v; got %v, %v", want, got, err)
	}
}

func TestAHoldThatOnlyItsAgentRemembersKeepsItsNodeUntilAPersonReleasesIt(t *testing.T) {
	withHolds(t, 3, restarts, func(t *testing.T, h *holds) {
		const lost = "Make sure that the work on the node has ended, then release the node. To do that, run: replictl node release"
		h.leaveFor("node-1", "lost-1")
		h.leaveFor("node-2", "lost-2") // no limit applies to a hold on a node that is already out of service
		h.pass(5 * time.Second)
		h.kill()
		h.lead()
		h.leaveFor("node-1", "lost-1")
		h.leaveFor("node-2", "lost-2")
		same, other := h.hold("ann", "node-1"), h.hold("bo", "node-3")
		run := h.start(record.Request{}, record.RunRequest{Nodes: []string{"node-2"}})
		h.pass(30 * time.Second)
		h.wantHolds(map[string]string{"node-1": "lost-1", "node-2": "lost-2"})
		h.want(same, record.HoldWaiting, "because of a lost hold", lost)
		h.want(other, record.HoldWaiting, "because of a lost hold", lost)
		h.wantRun(run.ID, record.RunRunning, lost)

		h.wantRefusal(h.release("cy", same, record.ReleaseRequest{Holder: "a play", Own: true}), lost)
		h.wantRefusal(h.release("cy", same, record.ReleaseRequest{RunID: "lost-1"}), lost)
		_, err := h.current.Release(t.Context(), record.Request{Actor: "node-1", Caller: record.Caller{Kind: record.CallerNode}}, same.node, record.ReleaseRequest{})
		h.wantRefusal(err, lost)
		h.free(same)
		for _, node := range []string{"node-1", "node-2"} {
			if err := h.release("cy", &holding{node: record.NodeKey{Cluster: "c", Node: node}}); err != nil {
				t.Fatal(err)
			}
			h.pass(5 * time.Second)
			h.leaveFor(node, "")
		}
		h.pass(30 * time.Second)
		h.want(other, record.HoldGranted)
		h.wantHolds(map[string]string{"node-3": ""})
	})
}

func TestAHoldIsReplacedOnlyIfItsNodeHasLeftForALaterOne(t *testing.T) {
	withHolds(t, 3, restarts, func(t *testing.T, h *holds) {
		restored := h.granted("ann", "node-1")
		for _, run := range []string{restored.run.ID, "0-earlier"} {
			h.leaveFor("node-1", run)
			h.pass(10 * time.Second)
			h.wantHolds(map[string]string{"node-1": ""})
		}
		h.leaveFor("node-1", "later")
		h.pass(10 * time.Second)
		h.want(restored, record.RunCancelled)
		h.wantHolds(map[string]string{"node-1": "later"})
	})
}

func TestAHoldThatOnlyItsHolderRemembersIsReplacedOnceAndEndsNoOtherHold(t *testing.T) {
	withHolds(t, 3, restarts, func(t *testing.T, h *holds) {
		replace := func(node string) (record.Run, error) {
			defer h.pass(time.Minute)
			return h.current.ReplaceLostHold(t.Context(), record.NodeKey{Cluster: "c", Node: node}, "lost")
		}
		other := h.granted("ann", "node-1")
		for _, node := range []string{"node-1", "unknown"} {
			if _, err := replace(node); err == nil {
				t.Errorf("want no new hold on %s", node)
			}
		}
		h.want(other, record.HoldGranted)

		h.join <- membership.Update{Changes: []membership.Change{{Gone: true, Node: h.key("node-3").Node}}}
		for _, node := range []string{"node-2", "node-3"} {
			first, err := replace(node)
			if again, _ := replace(node); err != nil || again.ID != first.ID {
				t.Errorf("want one hold on %s; got %q and %q, %v", node, first.ID, again.ID, err)
			}
		}
		h.wantHolds(map[string]string{"node-1": "", "node-2": "lost", "node-3": "lost"})
	})
}

func TestAHoldIsReplacedEvenIfItsHolderDisconnectsDuringTheWrite(t *testing.T) {
	withHolds(t, 3, restarts, func(t *testing.T, h *holds) {
		ctx, disconnect := context.WithCancel(t.Context())
		defer disconnect()
		h.memory.Intercept(func(method string, do func() error) error {
			err := do()
			if method == "Create" && ctx.Err() == nil {
				disconnect()
				return store.ErrUnavailable
			}
			return err
		})
		node := record.NodeKey{Cluster: "c", Node: "node-2"}
		_, _ = h.current.ReplaceLostHold(ctx, node, "lost")
		h.pass(time.Minute)
		if _, err := h.current.Release(t.Context(), record.Request{Actor: "ann"}, node, record.ReleaseRequest{}); err != nil {
			t.Errorf("want a hold that can be released; got %v", err)
		}
	})
}

func TestAHoldEndsIfItsAgentReturnsWithoutJournalAndWithoutRejoin(t *testing.T) {
	withHolds(t, 3, restarts, func(t *testing.T, h *holds) {
		h.kill()
		h.keys = map[string][]string{"node-1": {record.ActionLeave, record.ActionRejoin}}
		h.lead()
		held := h.granted("ann", "node-1")
		h.free(held)
		h.pass(3 * time.Second) // the rejoin step is done, but the node's settle time has not passed
		h.want(held, record.HoldReleased)

		reinstalled := h.key("node-1")
		reinstalled.Node.JournalID, reinstalled.Node.Kinds = "new", []string{"x/restart"}
		h.join <- membership.Update{Changes: []membership.Change{reinstalled}}
		h.pass(time.Minute)
		h.want(held, record.RunDone)
	})
}

func TestARestoredHoldThatMayHaveBeenGrantedSinceDoesNotLetItsNodeRejoin(t *testing.T) {
	withHolds(t, 3, restarts, func(t *testing.T, h *holds) {
		h.kill()
		h.lastCommit, h.keys = &memoryNote{}, map[string][]string{"node-1": {record.ActionLeave, record.ActionRejoin}}
		h.lead()
		waiting := h.hold("ann", "node-1")
		waiting.dead = true // simulate a hold that was granted after the backup
		h.pass(5 * time.Second)
		later := h.hold("bo", "node-2")
		later.dead = true
		h.pass(time.Second)
		h.kill()
		h.memory.Delete(later.run.ID)
		h.lead()
		h.leaveFor("node-1", waiting.run.ID)
		h.pass(30 * time.Second)
		h.want(waiting, record.RunCancelled)
		nodes, _, err := h.store.RunNodes(t.Context(), waiting.run.ID, nil, store.Page{})
		if err != nil || len(nodes[0].Actions) != 1 || nodes[0].Actions[0].Kind != record.ActionLeave {
			t.Fatalf("want the node to have left, and not to have rejoined; got %+v, %v", nodes, err)
		}
		h.wantHolds(map[string]string{"node-1": waiting.run.ID})
	})
}

func TestTheNextHolderMayRepairANodeThatAHoldHasLeftDown(t *testing.T) {
	withHolds(t, 3, restarts, func(t *testing.T, h *holds) {
		broke := h.granted("ann", "node-1")
		h.report("node-1", "UNAVAILABLE", "", "")
		h.free(broke)
		repairs, other := h.hold("bo", "node-1"), h.hold("cy", "node-2")
		h.pass(time.Minute)
		h.want(broke, record.RunCancelled, "another hold has taken over")
		h.want(repairs, record.HoldGranted)
		h.want(other, record.HoldWaiting)
	})
}

func TestANodeHoldsItselfOnlyIfItsClusterAllowsIt(t *testing.T) {
	withHolds(t, 3, restarts, func(t *testing.T, h *holds) {
		_, err := h.try("c/node-1", "node-1", record.HoldRequest{ByNode: true})
		h.wantRefusal(err, "nodes_may_hold: true")
		_, err = h.current.Start(t.Context(), record.Request{}, record.RunRequest{Playbook: record.HoldPlaybook, Cluster: "c"})
		h.wantRefusal(err, "only a holder can start playbook")
		h.describe(record.Document{"nodes_may_hold": true})
		h.setDown("node-2", true)
		silent := h.hold("c/node-2", "node-2", record.HoldRequest{ByNode: true})
		h.pass(time.Minute)
		h.want(silent, record.RunFailed, "the agent cannot be reached") // the node's datastore may still be serving
		h.setDown("node-2", false)
		h.granted("c/node-1", "node-1", record.HoldRequest{ByNode: true})
	})
}

func TestAHoldIsGrantedBetweenBatchesAndItsNodeIsNotRemovedFromTheRun(t *testing.T) {
	withHolds(t, 4, restarts, func(t *testing.T, h *holds) {
		run := h.await(h.start(record.Request{}, record.RunRequest{}).ID, record.RunRunning).ID
		ahead := h.hold("ann", "node-3")
		h.pass(6 * time.Second)
		h.want(ahead, record.HoldGranted)
		h.switchOff("node-3")
		h.pass(70 * time.Minute)
		h.wantRun(run, record.RunRunning, "node node-3 is held by ann", "has expired")
		if _, byNode := h.fleet.starts(); len(byNode) != 1 {
			t.Fatalf("want only the first batch before the hold; got %v", byNode)
		}
		behind := h.hold("bo", "node-1")
		h.report("node-3", "HEALTHY", "SECONDARY", "")
		h.free(ahead)
		h.pass(15 * time.Second)
		h.want(behind, record.HoldGranted)
		h.report("node-1", "UNAVAILABLE", "", "")
		h.pass(10 * time.Minute) // longer than a node may stay down after it has passed its health check
		h.report("node-1", "HEALTHY", "SECONDARY", "")
		h.free(behind)
		h.pass(time.Minute)
		if h.wantRun(run, record.RunDone); h.read(run).Counts[record.NodeDone] != 4 {
			t.Errorf("want all nodes restarted; got %v", h.read(run).Counts)
		}
	})
}

func TestAHoldOnANodeThatWentDownBlocksTheStopOfAnOpenBatch(t *testing.T) {
	const late = `  defaults: 2
  stages: [{name: s, steps: [{name: fetch, action: x/fetch, args: {delay: 1m}}, {name: restart, action: x/restart}]}]`
	withHolds(t, 3, late, func(t *testing.T, h *holds) {
		run := h.await(h.start(record.Request{}, record.RunRequest{}).ID, record.RunRunning).ID
		h.report("node-2", "UNAVAILABLE", "", "")
		h.granted("ann", "node-2")
		h.report("node-2", "HEALTHY", "SECONDARY", "") // the holder may stop the node again
		h.pass(70 * time.Minute)
		h.wantRun(run, record.RunRunning, "Step restart on node node-1 is blocked", "held by ann")
	})
}

func TestAPrimaryStaysWhileANodeIsHeldThatCouldGetItsRole(t *testing.T) {
	withHolds(t, 3, strings.Replace(restarts, "name: s,", "name: s, batch: 2,", 1), func(t *testing.T, h *holds) {
		h.report("node-1", "HEALTHY", "PRIMARY", "")
		h.granted("ann", "node-2")
		run := h.start(record.Request{}, record.RunRequest{}).ID
		h.pass(time.Minute)
		h.wantRun(run, record.RunRunning, "node node-2 is held by ann")
		if said := h.read(run).Waiting.Message; strings.Contains(said, "is down") {
			t.Errorf("want a healthy node not to be called down; got %s", said)
		}
		if _, byNode := h.fleet.starts(); byNode["node-1"] != 0 || byNode["node-3"] != 1 {
			t.Errorf("want only the other replica restarted; got %v", byNode)
		}
	})
}

func TestHoldsAndMaintenanceOrTogetherExcludeEachOther(t *testing.T) {
	for name, spec := range map[string]string{
		"maintenance": `  defaults: 2
  maintenance: {enter: {pick: 1, steps: [{name: pause, action: x/pause}]}, exit: {pick: 1, steps: [{name: resume, action: x/resume}]}}
  stages: [{name: s, batch_pause: 20s, max_unavailable: 3, steps: [{name: a, action: x/a, args: {delay: 3s}}]}]`,
		"together": `  defaults: 2
  together: [[a, b]]
  stages:
    - {name: a, health: none, targets: 'node.id == "node-1"', steps: [{name: a, action: x/a, args: {delay: 20s}}]}
    - {name: b, health: none, targets: 'node.id == "node-2"', steps: [{name: b, action: x/b, args: {delay: 20s}}]}`,
		"together, and nothing to do at first": `  defaults: 2
  together: [[a, b]]
  stages:
    - {name: a, allow_empty: true, targets: 'node.role == "PRIMARY"', steps: [{name: a, action: x/a}]}
    - {name: b, targets: 'node.id == "node-2"', steps: [{name: b, action: x/restart, args: {delay: 40s}}]}`,
	} {
		t.Run(name, func(t *testing.T) {
			withHolds(t, 3, spec, func(t *testing.T, h *holds) {
				before := h.granted("ann", "node-3")
				run := h.start(record.Request{}, record.RunRequest{}).ID
				h.pass(time.Minute)
				h.wantRun(run, record.RunRunning, "held by ann")
				if started, _ := h.fleet.starts(); len(started) > 0 {
					t.Fatalf("%d actions started beside a hold", len(started))
				}
				h.free(before)
				h.pass(8 * time.Second)
				during := h.hold("bo", "node-3")
				h.pass(10 * time.Second)
				h.kill()
				h.lead()
				h.pass(15 * time.Second)
				h.want(during, record.HoldWaiting, "in maintenance, is rolling back, or is in stages that run together")
				h.pass(2 * time.Minute)
				h.pass(3 * time.Second)
				h.wantRun(run, record.RunDone)
				h.want(during, record.HoldGranted)
			})
		})
	}
}

// An unsettled action keeps the runner of an ended run alive.
func TestARetryForgetsAHoldThatHasEndedSinceTheRunDid(t *testing.T) {
	withHolds(t, 3, "  stages: [{name: s, health: none, steps: [{name: a, action: x/a, timeout: 10s, args: {delay: 3s}}]}]", func(t *testing.T, h *holds) {
		held := h.granted("ann", "node-3")
		run := h.await(h.start(record.Request{}, record.RunRequest{}).ID, record.RunRunning).ID
		h.setDown("node-1", true)
		h.await(run, record.RunFailed)
		h.free(held)
		h.await(held.run.ID, record.RunDone)
		if _, err := h.current.Command(t.Context(), record.Request{}, run, record.Command{Verb: record.VerbRetry, Nodes: []string{"node-3"}}); err != nil {
			t.Fatal(err)
		}
		h.pass(30 * time.Second)
		if _, byNode := h.fleet.starts(); byNode["node-3"] != 1 {
			t.Errorf("want one action on node-3; got %v, and the wait %+v", byNode, h.read(run).Waiting)
		}
	})
}

func TestAHoldThatStaysBlockedDoesNotStopARun(t *testing.T) {
	withHolds(t, 5, strings.Replace(restarts, "name: s,", `name: s, max_unavailable: 2, targets: 'node.id != "node-5"',`, 1), func(t *testing.T, h *holds) {
		h.report("node-5", "HEALTHY", "SECONDARY", "")
		h.report("node-5", "UNAVAILABLE", "", "")
		blocked := h.hold("ann", "node-1")
		run := h.start(record.Request{}, record.RunRequest{}).ID
		h.pass(time.Minute)
		h.want(blocked, record.HoldWaiting, "node-5")
		h.wantRun(run, record.RunDone)
	})
}

// Holders request holds, work, die and give up at random. Meanwhile, runs start and the leader changes.
func TestNeverTwoNodesAreOutWhateverHoldersAndLeadersDo(t *testing.T) {
	for seed := range seeds(8) {
		withHolds(t, 3, restarts, func(t *testing.T, h *holds) {
			random, grants := rand.New(rand.NewPCG(seed, 40)), map[string]bool{}
			h.fleet.mu.Lock()
			h.fleet.downtime = 2 * time.Second
			h.fleet.mu.Unlock()
			for second := range 600 {
				switch dice := random.IntN(100); {
				case second > 300:
				case dice < 8:
					_, _ = h.try(fmt.Sprint("holder-", second), h.nodes[random.IntN(3)], record.HoldRequest{Command: true})
				case dice < 10:
					h.start(record.Request{}, record.RunRequest{})
				case dice < 13:
					h.kill()
					h.lead()
				case dice < 15 && len(h.asking) > 0:
					one := h.asking[random.IntN(len(h.asking))]
					one.dead = one.run.Hold.Is(record.HoldWaiting)
				}
				h.pass(time.Second)
				h.fleet.mu.Lock()
				out := h.fleet.outNow()
				h.fleet.mu.Unlock()
				for _, one := range h.asking {
					if one.run.Hold.Is(record.HoldGranted) {
						out[one.name], grants[one.name] = true, true
					}
					if !one.dead && one.run.Running() && random.IntN(map[bool]int{true: 2, false: 100}[one.run.Hold.Is(record.HoldGranted)]) == 0 {
						_ = h.release(one.name, one) // its hold may just have ended
					}
				}
				if len(out) > 1 {
					t.Fatalf("seed %d, second %d: out of service are %v", seed, second, out)
				}
			}
			for _, run := range h.runs() {
				if run.State != record.RunDone && (run.Hold == nil || run.State != record.RunCancelled || run.Hold.GrantedTS != nil) {
					t.Errorf("seed %d: run %s is %s: %+v, %+v", seed, run.Playbook.Name, run.State, run.Error, run.Waiting)
				}
			}
			if len(grants) < 3 {
				t.Errorf("seed %d: only %d holds were granted", seed, len(grants))
			}
		})
	}
}

// This test runs in real time, because its hook is a real server.
func TestAHoldCallsAPersonOnlyWhenItIsOverdue(t *testing.T) {
	t.Parallel()
	told := make(chan string, 8)
	receiver := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		told <- string(body)
	}))
	defer receiver.Close()
	file := filepath.Join(t.TempDir(), "url")
	err := os.WriteFile(file, []byte(receiver.URL), 0o600)
	h := newInstallation(t, 3, restarts)
	if err == nil {
		h.hooks, err = notify.New(notify.Config{Log: hclog.NewNullLogger(), Hooks: []notify.Hook{
			{Name: "chat", Format: notify.FormatSlack, URLFile: file, Clusters: []string{"*"}, On: []record.EventType{record.EventRunWaiting}}}})
	}
	if err != nil {
		t.Fatal(err)
	}
	h.wrap = withBuiltins
	h.lead()
	defer h.kill()
	node := record.NodeKey{Cluster: "c", Node: "node-1"}
	run, err := h.current.Hold(t.Context(), record.Request{Actor: "ann"}, node, record.HoldRequest{}, time.Second)
	wait.Until(t, "the hold is granted", func() bool {
		if err == nil {
			run, err = h.current.RenewHold(t.Context(), "ann", node, run.ID)
		}
		return err != nil || run.Hold.Is(record.HoldGranted)
	})
	if err != nil {
		t.Fatal(err)
	}
	h.start(record.Request{}, record.RunRequest{}) // a run that waits for the hold triggers no notification
	if first := <-told; !strings.Contains(first, "has expired") || !strings.Contains(first, "replictl node release node-1 -c c") {
		t.Errorf("want the expiry and its cure; got %s", first)
	}
}

func TestARestoredRunAndALostHoldOnOneNodeNameEachOther(t *testing.T) {
	const slowly = `  defaults: 2
  stages: [{name: s, health: {settle: 20s, timeout: 1h}, steps: [{name: wait, sleep: 10s}, {name: restart, action: x/restart, args: {delay: 3s}}]}]
`
	for _, backupAfter := range []time.Duration{5 * time.Second, 20 * time.Second} { // before the stop, and in the health check
		withHolds(t, 3, slowly, func(t *testing.T, h *holds) {
			run := h.start(record.Request{}, record.RunRequest{})
			h.pass(backupAfter)
			cancel, lost := "replictl run cancel "+run.ID, &holding{node: record.NodeKey{Cluster: "c", Node: "node-1"}}
			command := func(verb record.Verb) {
				if err := commandOf(h.installation, run.ID, verb); err != nil {
					t.Fatal(err)
				}
				h.pass(time.Minute)
			}
			command(record.VerbPause) // as a restore does
			h.leaveFor("node-1", "lost-1")
			h.pass(5 * time.Second)
			var err error
			if lost.run, err = h.current.Release(t.Context(), record.Request{Actor: "cy"}, lost.node, record.ReleaseRequest{}); err != nil {
				t.Fatal(err)
			}
			h.pass(5 * time.Second)
			h.want(lost, record.HoldReleased, "That run is paused", cancel)

			_, before := h.fleet.starts()
			command(record.VerbResume)
			h.wantRun(run.ID, record.RunRunning, "a hold that waits for this run", cancel)
			h.want(lost, record.HoldReleased, "only a person can repair", cancel)
			if _, after := h.fleet.starts(); !maps.Equal(before, after) || !h.read(run.ID).NeedsPerson {
				t.Fatalf("want the run to need a person, and to stop no held node; got %v", after)
			}

			h.leaveFor("node-1", "")
			command(record.VerbCancel)
			h.want(lost, record.RunDone)
		})
	}
}
