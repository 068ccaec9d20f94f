package controller_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/membership"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// The first stage changes node-1 and node-2. The second stage waits outside maintenance until node-4 is the primary, and has no batch
// that succeeds: it fails before its batch if node-3 is unreachable, and otherwise in its batch.
const rollsBackInMaintenance = `  defaults: 2
  maintenance: {enter: {pick: 1, steps: [{name: pause, action: x/pause}]}, exit: {pick: 1, steps: [{name: resume, action: x/resume}]}}
  stages:
    - name: change
      targets: 'node.id in ["node-1", "node-2"]'
      health: {settle: 0s, timeout: 1m}
      steps: [{name: change, action: x/change, args: {delay: 3s}}]
      rollback: [{name: undo, action: x/undo, args: {delay: 10s}}, {name: load, action: x/load, args: {delay: 10s}}]
    - name: fail
      targets: 'node.id == "node-3"'
      guard: {check: 'nodes.exists(n, has(n.role) && n.role == "PRIMARY")'}
      max_unavailable: 5
      health: {check: 'node.id == ""', settle: 0s, timeout: 5s}
      steps: [{name: fail, action: x/fail, args: {delay: 3s}}]
      on_failure: rollback_run
`

// Without a health check, the rollback asks for no facts, and its nodes do not count against the limit of a hold.
var rollsBackUnchecked = strings.Replace(rollsBackInMaintenance, "{settle: 0s, timeout: 1m}", "none", 1)

// slowRollbacks is a store that calls delay() before each commit of a rollback.
type slowRollbacks struct {
	store.Store
	delay func()
}

func (s slowRollbacks) Commit(ctx context.Context, term int64, commit record.Commit) error {
	if commit.Run.State == record.RunRollingBack {
		s.delay()
	}
	return s.Store.Commit(ctx, term, commit)
}

func (h *holds) beforeRollbackCommits(delay func()) {
	h.kill()
	h.wrap = func(s store.Store) store.Store { return withBuiltins(slowRollbacks{s, delay}) }
	h.lead()
}

// wantKinds checks the kinds of all actions that have started, in order.
func (h *holds) wantKinds(want string) {
	h.t.Helper()
	h.fleet.mu.Lock()
	defer h.fleet.mu.Unlock()
	var kinds []string
	next := map[string]int{}
	for _, node := range h.fleet.startOrder {
		agent := h.fleet.agents["http://"+node]
		if kind, own := strings.CutPrefix(agent.actions[agent.starts[next[node]]].request.Kind, "x/"); own {
			kinds = append(kinds, kind)
		}
		next[node]++
	}
	if got := strings.Join(kinds, " "); got != want {
		h.t.Fatalf("want the actions %q; got %q", want, got)
	}
}

// rollBackBesideHold makes a run fail while a node is held, and returns once the rollback has begun.
func (h *holds) rollBackBesideHold(node string) (run string, held *holding) {
	h.t.Helper()
	run = h.start(record.Request{}, record.RunRequest{}).ID
	h.pass(10 * time.Second)
	held = h.granted("ann", node)
	h.setDown("node-3", true)
	h.report("node-4", "HEALTHY", "PRIMARY", "")
	h.await(run, record.RunRollingBack)
	h.setDown("node-3", false)
	h.pass(time.Second)
	return run, held
}

func TestAWaitingHoldDoesNotGetBetweenAFailureAndItsRollback(t *testing.T) {
	withHolds(t, 5, rollsBackUnchecked, func(t *testing.T, h *holds) {
		h.beforeRollbackCommits(func() { time.Sleep(100 * time.Millisecond) })
		h.report("node-4", "HEALTHY", "PRIMARY", "")
		run := h.start(record.Request{}, record.RunRequest{}).ID
		h.pass(2 * time.Second)
		waiting := h.hold("ann", "node-5")
		h.pass(45 * time.Second)
		h.wantRun(run, record.RunRollingBack)
		h.want(waiting, record.HoldWaiting, "in maintenance")
		h.pass(20 * time.Second)
		h.want(waiting, record.HoldGranted)
		h.wantKinds("pause change change fail resume pause undo load undo load resume")
	})
}

func TestARollbackEntersMaintenanceOnlyOnceNoNodeIsHeld(t *testing.T) {
	withHolds(t, 5, rollsBackInMaintenance, func(t *testing.T, h *holds) {
		run, held := h.rollBackBesideHold("node-5")
		h.pass(20 * time.Second)
		h.wantKinds("pause change change resume undo load undo")
		h.free(held)
		h.pass(30 * time.Second)
		h.wantKinds("pause change change resume undo load undo pause load resume")
		if got := h.read(run).Rollback; got.State != record.RollbackDone {
			t.Errorf("want a complete rollback; got %+v", got)
		}
	})
}

// The rollback opens its batch before it has read any message.
func TestARollbackSeesAHoldThatWasGrantedDuringItsFirstCommit(t *testing.T) {
	withHolds(t, 5, rollsBackUnchecked, func(t *testing.T, h *holds) {
		committing := make(chan struct{})
		h.beforeRollbackCommits(sync.OnceFunc(func() {
			close(committing)
			time.Sleep(5 * time.Second)
		}))
		run := h.start(record.Request{}, record.RunRequest{}).ID
		h.pass(10 * time.Second)
		h.setDown("node-3", true)
		h.report("node-4", "HEALTHY", "PRIMARY", "")
		<-committing
		h.setDown("node-3", false)
		h.granted("ann", "node-5")
		h.await(run, record.RunFailed)
		h.wantKinds("pause change change resume undo load undo load")
	})
}

// The new leader's first decision finds that the sleep is over, and that the next step is due.
func TestANewLeaderDoesNotTakeARollbackIntoMaintenanceBesideAHold(t *testing.T) {
	withHolds(t, 5, strings.Replace(rollsBackInMaintenance, "action: x/undo, args: {delay: 10s}", "sleep: 5s", 1), func(t *testing.T, h *holds) {
		run, _ := h.rollBackBesideHold("node-5")
		h.kill()
		time.Sleep(10 * time.Second)
		h.lead()
		h.await(run, record.RunFailed)
		h.wantKinds("pause change change resume load load")
	})
}

func TestANodeCanBeHeldForRepairWhileARollbackWaitsForAHeldNode(t *testing.T) {
	withHolds(t, 5, rollsBackInMaintenance, func(t *testing.T, h *holds) {
		run, held := h.rollBackBesideHold("node-1")
		h.pass(30 * time.Second)
		h.wantRun(run, record.RunRollingBack, "held by ann")
		h.report("node-5", "UNAVAILABLE", "", "")
		h.granted("bo", "node-5")
		h.free(held)
		h.await(run, record.RunFailed)
		h.wantKinds("pause change change resume undo load undo load")
	})
}

func TestARollbackSaysHowToGetANodeThatStaysUnhealthyAfterItsRelease(t *testing.T) {
	withHolds(t, 5, rollsBackUnchecked, func(t *testing.T, h *holds) {
		run, held := h.rollBackBesideHold("node-2")
		h.report("node-2", "UNHEALTHY", "", "")
		h.free(held)
		h.pass(10 * time.Second)
		if said := h.read(run).Waiting.Explanation; said.Command != "replictl run cancel --kill "+held.run.ID {
			t.Errorf("want the command that ends the hold; got %s", said)
		}
		if _, err := h.current.Command(t.Context(), record.Request{}, held.run.ID, record.Command{Verb: record.VerbCancel, Kill: true}); err != nil {
			t.Fatal(err)
		}
		for words, ended := range map[string]record.Run{
			"A rollback ended DONE, and restored 2 nodes.":             h.await(run, record.RunFailed),
			"The hold began at " + text.Time(*held.run.Hold.GrantedTS): h.read(held.run.ID),
		} {
			if said := text.RunInHistory(&ended, time.Now()).Explanation.String(); !strings.Contains(said, words) {
				t.Errorf("want %q in the history; got %s", words, said)
			}
		}
	})
}

// A run fails, rolls back and is retried, again and again. Meanwhile, holders come and go, and the leader changes.
func TestNoNodeIsHeldDuringMaintenanceWhateverFails(t *testing.T) {
	for seed := range seeds(6) {
		spec := []string{rollsBackUnchecked, rollsBackInMaintenance}[seed%2]
		withHolds(t, 5, strings.ReplaceAll(spec, "10s", "2s"), func(t *testing.T, h *holds) {
			random, grants := rand.New(rand.NewPCG(seed, 57)), 0
			h.beforeRollbackCommits(func() { time.Sleep(100 * time.Millisecond) })
			run := h.start(record.Request{}, record.RunRequest{}).ID
			for second := range 300 {
				switch dice := random.IntN(100); {
				case dice < 5:
					_, _ = h.try(fmt.Sprint("holder-", second), h.nodes[random.IntN(5)], record.HoldRequest{}) // a node may have too many holds
				case dice < 15:
					h.report("node-4", "HEALTHY", []string{"PRIMARY", "SECONDARY"}[dice%2], "")
				case dice < 23:
					h.setDown("node-3", dice < 18)
				case dice < 26:
					h.kill()
					h.lead()
				case dice < 50:
					_ = commandOf(h.installation, run, []record.Verb{record.VerbPause, record.VerbResume, record.VerbRetry}[min(dice%8, 2)]) // often refused
				}
				h.pass(time.Second)
				synctest.Wait()
				at := slices.IndexFunc(h.asking, func(one *holding) bool { return one.run.Hold.Is(record.HoldGranted) })
				if at < 0 {
					continue
				}
				grants++
				if m := h.read(run).Maintenance; m != nil && m.State != record.MaintenanceOff {
					t.Fatalf("seed %d, second %d: %s is held, and maintenance is %s", seed, second, h.asking[at].node.Node, m.State)
				}
				if random.IntN(10) == 0 {
					h.free(h.asking[at])
				}
			}
			if grants == 0 {
				t.Errorf("seed %d: no hold was granted", seed)
			}
		})
	}
}

// The first stage restarts node-2 and node-3. The second stage fails after 20 seconds, which restarts them again.
const restartsAndRollsBack = `  defaults: 2
  stages:
    - name: change
      targets: 'node.id != "node-1"'
      health: {settle: 0s, timeout: 1m}
      steps: [{name: restart, action: agent.replicante.io/restart}]
      rollback: [{name: undo, action: agent.replicante.io/restart}]
    - name: fail
      targets: 'node.id == "node-1"'
      health: none
      steps: [{name: fail, wait_for: 'node.id == ""', timeout: 20s}]
      on_failure: rollback_run
`

// holdBeforeFailure holds node-2 of a cluster that needs some healthy nodes, and returns some time after the run has failed.
func (s *shard) holdBeforeFailure(needs int) *holding {
	for _, node := range s.nodes {
		s.publish(node, func(n *membership.Node) { n.MinHealthyCopies = needs })
	}
	s.run = s.start(record.Request{}, record.RunRequest{}).ID
	s.pass(5 * time.Second)
	held := s.granted("ann", "node-2")
	s.pass(30 * time.Second)
	return held
}

func TestARollbackOrACleanupStopsNoNodeThatAHoldMakesIndispensable(t *testing.T) {
	cleansUp := strings.NewReplacer("      rollback: [{name: undo, action: agent.replicante.io/restart}]\n", "", "      on_failure: rollback_run\n",
		`    - {name: clean, always: true, targets: 'node.id != "node-1"', health: {settle: 0s}, steps: [{name: undo, action: agent.replicante.io/restart}]}`).Replace(restartsAndRollsBack)
	for _, spec := range []string{restartsAndRollsBack, cleansUp} {
		for needs, want := range map[int]string{1: "node-2 node-3 node-3", 2: "node-2 node-3"} {
			withShard(t, spec, func(s *shard) {
				held := s.holdBeforeFailure(needs)
				if got := s.touched(); got != want {
					s.t.Fatalf("with a need of %d nodes, want actions on [%s]; got [%s]", needs, want, got)
				}
				s.wantSaid("during the hold", "held by ann", "replictl node release node-2")
				s.free(held)
				s.await(s.run, record.RunFailed)
				if got := s.touched(); got != "node-2 node-2 node-3 node-3" {
					s.t.Errorf("want both nodes restarted again after the hold; got [%s]", got)
				}
			})
		}
	}
}

func TestARollbackAndAHoldThatWaitForEachOtherNameTheSameWayOut(t *testing.T) {
	withShard(t, restartsAndRollsBack, func(s *shard) {
		held := s.holdBeforeFailure(2)
		s.publish("node-2", func(n *membership.Node) { n.Status = "UNAVAILABLE" })
		s.free(held)
		s.pass(10 * time.Second)
		for _, run := range []string{s.run, held.run.ID} {
			if said := s.read(run).Waiting.Explanation; said.Command != "replictl run cancel --kill "+held.run.ID {
				s.t.Errorf("want the command that ends the hold; got %s", said)
			}
		}
		if _, err := s.current.Command(s.t.Context(), record.Request{}, held.run.ID, record.Command{Verb: record.VerbCancel, Kill: true}); err != nil {
			s.t.Fatal(err)
		}
		s.pass(10 * time.Second)
		if got := s.touched(); got != "node-2 node-2 node-3" {
			s.t.Errorf("want the node that is down rolled back first; got actions on [%s]", got)
		}
		s.heal("node-2")
		if got := s.await(s.run, record.RunFailed).Rollback; got.State != record.RollbackDone {
			s.t.Errorf("want a complete rollback; got %+v", got)
		}
	})
}
