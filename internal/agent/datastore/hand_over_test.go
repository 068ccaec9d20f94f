package datastore_test

import (
	"context"
	"encoding/json"
	"errors"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/hashicorp/go-hclog"

	"github.com/replicante-io/playbooks/agent/client"
	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent"
	"github.com/replicante-io/playbooks/internal/agent/datastore"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/wait"
)

// primary is an agent with a fake driver, whose server is a primary.
type primary struct {
	driver.Base
	t         *testing.T
	dir       string
	store     *datastore.Datastore
	agent     wire.Agent
	stopAgent func()

	mu                 sync.Mutex
	obstacle, failure  error // what keeps a hand-over from beginning, and how a begun one ends
	movesLate          bool
	moved, down, works bool
	pauses             int
	unfinished         error               // what Finish returns
	notes              string              // what Finish last found in the notes
	adjust             func(*driver.Facts) // may be nil
}

func (p *primary) with(do func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	do()
}

func (p *primary) Status(context.Context) (f driver.Facts, err error) {
	f.Status, f.Role, f.StartID, f.PID = wire.StatusHealthy, "SECONDARY", "1", 9000001
	p.with(func() {
		if !p.moved {
			f.Role, f.HandOverMode = record.RolePrimary, driver.CanHandOver
			f.WritesUp()
		}
		if p.works {
			f.AddWork(record.WorkBackup, time.Time{}, reason.Errorf("%s", strings.Repeat("a backup is running ", 20)))
		}
		if p.adjust != nil {
			p.adjust(&f)
		}
		if p.down {
			err = errors.New("connection refused")
		}
	})
	return f, err
}

func (p *primary) CheckHandOver(context.Context) (err error) {
	p.with(func() { err = p.obstacle })
	return err
}

func (p *primary) HandOver(ctx context.Context, _ driver.Notes) error {
	err := driver.NotBegun(p.CheckHandOver(ctx))
	if err == nil {
		p.with(func() { p.pauses, p.moved, err = p.pauses+1, p.failure == nil || p.movesLate, p.failure })
	}
	return err
}

func (p *primary) SwitchOver(ctx context.Context, notes driver.Notes, _ string) error {
	return p.HandOver(ctx, notes)
}

func (p *primary) Finish(_ context.Context, notes driver.Notes) (err error) {
	p.with(func() { err, p.notes = p.unfinished, notes.Get("earlier") })
	return err
}

func (*primary) Peers(context.Context) (map[string]error, error) { return nil, nil }
func (*primary) Close()                                          {}

func (p *primary) start(t *testing.T) *primary {
	t.Parallel()
	p.t, p.dir = t, t.TempDir()
	p.startAgent()
	t.Cleanup(func() { p.stopAgent() })
	return p
}

// startAgent starts the agent, in place of any earlier one.
func (p *primary) startAgent() {
	if p.stopAgent != nil {
		p.stopAgent()
	}
	t := p.t
	p.openStore()
	a := agent.New(agent.Config{NodeID: "n", ClusterID: "c", DataDir: p.dir, NoMachine: true, Builtins: p.store.Builtins()})
	if err := a.Open(t.Context()); err != nil {
		t.Fatal(err)
	}
	server := httptest.NewServer(a.Handler())
	p.agent.URL = server.URL
	p.stopAgent = func() {
		_ = a.Close()
		server.Close()
	}
}

func (p *primary) openStore() {
	var err error
	p.store, err = datastore.New(datastore.Config{DataDir: p.dir, Secret: func(*config.Secret) func() (string, error) { return nil }, Log: hclog.NewNullLogger(),
		File: config.Datastore{Driver: "redis", Address: filepath.Join(p.dir, "s"), Timeout: time.Minute, Allow: []string{"hand_over"}}})
	if err != nil {
		p.t.Fatal(err)
	}
	p.store.UseDriver(p)
}

// want runs an action of the run "r". It checks the error code, and how often writes have been paused in all.
func (p *primary) want(kind, args, code string, pauses int) wire.State {
	p.t.Helper()
	request := wire.ActionRequest{ID: uuid.NewString(), Kind: kind, Args: json.RawMessage(args), Metadata: map[string]string{wire.MetaRun: "r"}}
	action, err := client.New(client.Config{}).Post(p.t.Context(), p.agent, request, 30*time.Second)
	var failure wire.Error
	_ = json.Unmarshal(action.State.Error, &failure) // a successful action has no error
	var paused int
	p.with(func() { paused = p.pauses })
	if err != nil || !action.State.Phase.Ended() || failure.Code != code || paused != pauses {
		p.t.Fatalf("want the code %q after %d pauses; got %s %+v after %d, %v", code, pauses, action.State.Phase, failure, paused, err)
	}
	return action.State
}

func (p *primary) facts() agent.Info {
	info, _ := p.store.Probe(p.t.Context()) // an error also shows in the facts
	return info
}

const firstTry = `{"run_retries": 0}`

func TestAFailedHandOverIsRepeatedOnlyAfterARetry(t *testing.T) {
	p := (&primary{failure: errors.New("no replica was promoted")}).start(t)
	p.want(record.ActionHandOver, firstTry, record.CodeHandOverFailed, 1)
	p.with(func() { p.failure = nil })
	p.want(record.ActionLeave, firstTry, record.CodeHandOverFailed, 1)
	p.want(record.ActionHandOver, `{"run_retries": 1}`, "", 2)
}

func TestAnAgentThatKeepsCrashingStopsHandingOver(t *testing.T) {
	p := new(primary).start(t)
	if err := os.WriteFile(filepath.Join(p.dir, "datastore.json"), []byte(`{"hand_over": {"run_id": "r", "begun": 2}}`), 0o600); err != nil {
		t.Fatal(err)
	}
	p.want(record.ActionHandOver, firstTry, record.CodeHandOverFailed, 0)
}

func TestPendingWorkBlocksAStopUnlessItIsHarmless(t *testing.T) {
	missing := errors.New("it does not lead its partitions")
	p := (&primary{moved: true, unfinished: missing}).start(t)
	if err := os.WriteFile(filepath.Join(p.dir, "datastore.json"), []byte(`{"finish": true, "notes": {"earlier": "kept"}}`), 0o600); err != nil {
		t.Fatal(err)
	}
	p.want(record.ActionLeave, firstTry, wire.CodeFailed, 0)
	p.with(func() { p.unfinished = driver.Harmless(missing) })
	p.want(record.ActionLeave, firstTry, "", 0)
	p.want(record.ActionRejoin, firstTry, "", 0)
	p.with(func() { p.notes = "" })
	wait.ForText(t, missing.Error(), func() string { return p.facts().Reason })
	if facts := p.facts(); facts.Status != wire.StatusUnhealthy || p.notes != "kept" {
		t.Errorf("want the work still pending after the stop, with its notes; got %s and the note %q", facts.Status, p.notes)
	}
}

func TestAHandOverThatSucceedsLateIsDone(t *testing.T) {
	(&primary{failure: context.DeadlineExceeded, movesLate: true}).start(t).want(record.ActionHandOver, firstTry, "", 1)
}

func TestAHandOverThatCannotBeginShowsInTheFacts(t *testing.T) {
	p := (&primary{obstacle: errors.New("no replica has caught up")}).start(t)
	p.want(record.ActionHandOver, firstTry, record.CodePostponed, 0)
	if facts := p.facts(); facts.Upkeep.HandOverBlocked != "no replica has caught up" || facts.Status != wire.StatusHealthy {
		t.Fatalf("want a healthy node with the obstacle; got %s, %+v", facts.Status, facts.Upkeep)
	}
	p.with(func() { p.obstacle = nil })
	wait.Until(t, "the obstacle is gone", func() bool { return p.facts().Upkeep.HandOverBlocked == "" })
	p.want(record.ActionHandOver, firstTry, "", 1)
}

func TestOtherWorkPostponesAHandOverAndAStop(t *testing.T) {
	p := (&primary{works: true}).start(t)
	facts := p.facts()
	if n := (record.Node{UnsafeToStop: facts.UnsafeToStop, Upkeep: facts.Upkeep.Storable()}); n.UnsafeToStop == "" || n.Objection() != "" {
		t.Errorf("want the work repeated in unsafe_to_stop, but no objection; got %q, %+v", n.UnsafeToStop, n.Upkeep)
	}
	const overridden = `{"run_retries": 0, "ignore_other_work": true}`
	p.want(record.ActionHandOver, firstTry, record.CodePostponed, 0)
	p.want(record.ActionHandOver, overridden, "", 1)
	p.want(record.ActionLeave, firstTry, record.CodePostponed, 1)
	p.want(record.ActionLeave, overridden, "", 1)
}

func TestOnlyADeadPrimaryMeansNoWrites(t *testing.T) {
	for name, replica := range map[string]bool{"primary": false, "replica": true} {
		t.Run(name, func(t *testing.T) {
			p := (&primary{moved: replica}).start(t)
			p.facts()
			p.with(func() { p.down = true })
			if facts := p.facts(); facts.Upkeep.Writes.Is(record.WritesDown) == replica {
				t.Errorf("the server is %s, and the report is %+v", facts.Status, facts.Upkeep.Writes)
			}
		})
	}
}

func TestAnUnknownValueIsNamedAndKeepsAPrimaryRunning(t *testing.T) {
	p := (&primary{adjust: func(f *driver.Facts) { f.NotKnown("read_only", "SOMETIMES") }}).start(t)
	if facts := p.facts(); facts.Status != wire.StatusUnknown || !strings.Contains(facts.Reason, `read_only is "SOMETIMES"`) {
		t.Errorf("want UNKNOWN with the value; got %s: %s", facts.Status, facts.Reason)
	}
	p.want(record.ActionLeave, firstTry, wire.CodeFailed, 0)
}

func TestANewSideIsNotSettled(t *testing.T) {
	p := (&primary{adjust: func(f *driver.Facts) { f.Side = &record.Side{Shard: "data", Origins: []string{"", "o"}} }}).start(t)
	if got, want := p.facts().Upkeep.Side, (&record.Side{Shard: "data", ID: "1", Origins: []string{"o"}}); !got.Equal(want) {
		t.Errorf("want %+v; got %+v", want, got)
	}
}

func TestASwitchoverNeitherWaitsNorRepeatsItself(t *testing.T) {
	p := (&primary{obstacle: errors.New("no replica has caught up"), adjust: func(f *driver.Facts) {
		f.MemberID = "self"
		f.Switchover.Bar("learner", "it cannot lead")
	}}).start(t)
	to := func(member string) string { return `{"run_retries": 0, "switchover": true, "to": "` + member + `"}` }
	p.want(record.ActionHandOver, to(""), wire.CodeFailed, 0)
	p.with(func() { p.obstacle = nil })
	p.want(record.ActionHandOver, `{"to": "other"}`, wire.CodeFailed, 0)
	p.want(record.ActionLeave, to(""), wire.CodeFailed, 0)
	p.want(record.ActionHandOver, to("learner"), wire.CodeFailed, 0)
	p.want(record.ActionHandOver, to("self"), "", 0)
	p.want(record.ActionHandOver, to(""), "", 1)
	p.want(record.ActionHandOver, to(""), "", 1)
}

func TestAHoldThatWouldSkipTheHooksIsAnnounced(t *testing.T) {
	for allowed, want := range map[string]bool{"patch": true, "restart": false} {
		store, err := datastore.New(datastore.Config{DataDir: t.TempDir(), Secret: func(*config.Secret) func() (string, error) { return nil }, Log: hclog.NewNullLogger(),
			Probe: func(context.Context) (agent.Info, error) { return agent.Info{Status: wire.StatusHealthy}, nil },
			File:  config.Datastore{Driver: "service", Timeout: time.Minute, Allow: []string{allowed}, BeforeStop: "drain", Replace: config.Replace{Restart: "r", Patch: "p"}}})
		if err != nil {
			t.Fatal(err)
		}
		facts, _ := store.Probe(t.Context())
		store.Close()
		if got := slices.ContainsFunc(facts.Upkeep.Caveats, func(c record.Caveat) bool {
			return c.Code == record.CodeRisk && strings.Contains(c.Message, "before_stop") && c.AppliesTo(record.ActionLeave, "", record.StatusHealthy)
		}); got != want {
			t.Errorf("with %s allowed, want a warning for holds: %t; got %+v", allowed, want, facts.Upkeep.Caveats)
		}
	}
}

func TestAHandOverThatMayStillHappenIsNeitherAFailureNorRepeated(t *testing.T) {
	for name, p := range map[string]*primary{
		"the driver says so":      {failure: driver.Unconfirmed(errors.New("no answer"))},
		"Finish is still waiting": {failure: errors.New("no replica was promoted"), unfinished: errors.New("a failover is under way")},
	} {
		t.Run(name, func(t *testing.T) {
			p.start(t).want(record.ActionHandOver, firstTry, record.CodeHandOverUnknown, 1)
			p.with(func() { p.unfinished = nil })
			p.want(record.ActionLeave, firstTry, record.CodeHandOverUnknown, 1)
			p.with(func() { p.moved = true })
			p.want(record.ActionLeave, `{"run_retries": 1}`, "", 1)
		})
	}
}

func TestAPrimaryThatHasSteppedDownIsNotStoppedBeforeAnotherHasTakenOver(t *testing.T) {
	p, checks := &primary{failure: driver.Unconfirmed(errors.New("no other member has taken over")), movesLate: true}, 0
	p.adjust = func(f *driver.Facts) {
		if !p.moved {
			return
		}
		if checks++; checks < 5 {
			f.WritesDown(reason.New(record.ReasonNoLeader, "There is no primary."))
		} else { // it has won the election itself
			f.Role, f.HandOverMode = record.RolePrimary, driver.CanHandOver
		}
	}
	p.start(t).want(record.ActionHandOver, firstTry, record.CodeHandOverUnknown, 1)
}
