package controller_test

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/controller"
	"github.com/replicante-io/playbooks/controller/notify"
	"github.com/replicante-io/playbooks/membership"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
	"github.com/replicante-io/playbooks/tests/storetest"
	"github.com/replicante-io/playbooks/tests/wait"
)

// fleet simulates the agents of a test in memory. An action lasts for args.delay, and fails if args.fail is set. The fleet
// records which actions really started.
type fleet struct {
	mu      sync.Mutex
	term    int64
	agents  map[string]*fakeAgent
	down    map[string]bool  // nodes that refuse connections
	fails   map[string]bool  // nodes whose actions fail
	wild    map[string]int64 // nodes that refuse all requests because they have seen this term
	payload map[string]string
	changed chan struct{} // closed and replaced whenever an action ends

	kinds      map[string][]string        // the actions that each agent reports, if any
	hangs      map[string]bool            // agents that hang when asked for their actions
	reports    map[string]wire.NodeInfo   // overrides the usual status response, by node
	started    map[string]json.RawMessage // the start report of each action, by node
	relayLeft  time.Time                  // when the replica that holds the tunnel of node-2 has died; see lost_machine_test.go
	moved      bool                       // true once the key of node-2 no longer names that replica
	kindsAsked int
	infosAsked int
	maxAge     time.Duration // the highest wire.MaxAge of all status requests
	lastAge    time.Duration // the wire.MaxAge of the last status request
	postedAge  time.Duration // lastAge when the last action was posted

	downtime   time.Duration        // how long a node stays UNHEALTHY after an action, or 0 if it stays healthy
	latency    func() time.Duration // the delay of status responses; may be nil
	outAtOnce  int                  // the peak number of nodes that ran an action or were UNHEALTHY
	startOrder []string             // the nodes on which actions started, in order
}

// outNow finds the nodes that are running an action, or have not recovered from one yet. The caller holds mu.
func (f *fleet) outNow() map[string]bool {
	out := map[string]bool{}
	if f.downtime <= 0 {
		return out
	}
	for url, a := range f.agents {
		for _, action := range a.actions {
			if time.Now().Before(action.ends.Add(f.downtime)) {
				out[url] = true
			}
		}
	}
	return out
}

type fakeAgent struct {
	actions map[string]*fakeAction
	starts  []string // the IDs of the actions that have started, in order
}

type fakeAction struct {
	request wire.ActionRequest
	state   wire.State
	ends    time.Time
}

func newFleet() *fleet {
	return &fleet{agents: map[string]*fakeAgent{}, down: map[string]bool{}, fails: map[string]bool{}, wild: map[string]int64{},
		payload: map[string]string{}, kinds: map[string][]string{}, hangs: map[string]bool{}, changed: make(chan struct{})}
}

func (f *fleet) agent(ctx context.Context, url string) (*fakeAgent, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	if url == "http://node-2" && !f.relayLeft.IsZero() && !f.moved {
		return nil, fmt.Errorf("%w: %w", wire.ErrNotSent, wire.ErrCannotCall)
	}
	if f.down[url] {
		return nil, fmt.Errorf("%w: connection refused", wire.ErrNotSent)
	}
	if f.agents[url] == nil {
		f.agents[url] = &fakeAgent{actions: map[string]*fakeAction{}}
	}
	return f.agents[url], nil
}

func (f *fleet) fence(url string, metadata map[string]string) error {
	if term, wild := f.wild[url]; wild {
		return &wire.Fenced{Reason: wire.FencedTerm, Message: "stale", Term: term}
	}
	term, _ := strconv.ParseInt(metadata[wire.MetaTerm], 10, 64)
	if term < f.term {
		return &wire.Fenced{Reason: wire.FencedTerm, Message: "stale", Term: f.term}
	}
	f.term = term
	return nil
}

func (f *fleet) Post(ctx context.Context, at wire.Agent, request wire.ActionRequest, _ time.Duration) (wire.Action, error) {
	url := at.URL
	f.mu.Lock()
	defer f.mu.Unlock()
	f.postedAge = f.lastAge
	a, err := f.agent(ctx, url)
	if err != nil {
		return wire.Action{}, err
	}
	if err := f.fence(url, request.Metadata); err != nil {
		return wire.Action{}, err
	}
	if a.actions[request.ID] != nil {
		return wire.Action{}, wire.ErrExists
	}
	var args struct{ Delay string }
	_ = json.Unmarshal(request.Args, &args)
	delay, _ := time.ParseDuration(args.Delay)
	action := &fakeAction{request: request, state: wire.State{Phase: wire.PhaseRunning}, ends: time.Now().Add(delay)}
	a.actions[request.ID] = action
	a.starts = append(a.starts, request.ID)
	f.startOrder = append(f.startOrder, strings.TrimPrefix(url, "http://"))
	f.outAtOnce = max(f.outAtOnce, len(f.outNow()))
	time.AfterFunc(delay, func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		if action.state.Phase == wire.PhaseRunning {
			action.state.Phase, action.state.Payload = wire.PhaseDone, json.RawMessage(f.payload[url])
			action.state.StartReport = f.started[url]
			if f.fails[url] {
				action.state.Phase = wire.PhaseFailed
				action.state.Error = json.RawMessage(`{"code":"exit","message":"exit status 1"}`)
			}
		}
		f.signal()
	})
	return wire.Action{ID: request.ID}, nil
}

func (f *fleet) signal() {
	close(f.changed)
	f.changed = make(chan struct{})
}

func (f *fleet) Get(ctx context.Context, at wire.Agent, id string, wait time.Duration) (wire.Action, error) {
	url := at.URL
	timeout := time.After(wait)
	for {
		f.mu.Lock()
		a, err := f.agent(ctx, url)
		if err != nil {
			f.mu.Unlock()
			return wire.Action{}, err
		}
		action := a.actions[id]
		if action == nil {
			f.mu.Unlock()
			return wire.Action{}, wire.ErrNotFound
		}
		answer := wire.Action{ID: id, Kind: action.request.Kind, State: action.state}
		changed := f.changed
		f.mu.Unlock()
		if answer.State.Phase.Ended() || wait == 0 {
			return answer, nil
		}
		select {
		case <-changed:
		case <-timeout:
			return answer, nil
		case <-ctx.Done():
			return wire.Action{}, ctx.Err()
		}
	}
}

func (f *fleet) Cancel(ctx context.Context, at wire.Agent, id string, request wire.CancelRequest) (wire.CancelAnswer, error) {
	url := at.URL
	f.mu.Lock()
	defer f.mu.Unlock()
	a, err := f.agent(ctx, url)
	if err != nil {
		return wire.CancelAnswer{}, err
	}
	if err := f.fence(url, request.Metadata); err != nil {
		return wire.CancelAnswer{}, err
	}
	action := a.actions[id]
	if action == nil {
		action = &fakeAction{state: wire.State{Phase: wire.PhaseFailed, Error: json.RawMessage(`{"code":"never_started","message":"cancelled before it came"}`)}}
		a.actions[id] = action
	} else if request.Kill && action.state.Phase == wire.PhaseRunning {
		action.state.Phase = wire.PhaseFailed
		action.state.Error = json.RawMessage(`{"code":"` + request.Code + `","message":"killed"}`)
		f.signal()
	}
	return wire.CancelAnswer{ID: id, State: action.state}, nil
}

func (f *fleet) NodeInfo(ctx context.Context, at wire.Agent) (wire.NodeInfo, error) {
	url := at.URL
	f.mu.Lock()
	defer f.mu.Unlock()
	if _, err := f.agent(ctx, url); err != nil {
		return wire.NodeInfo{}, err
	}
	f.infosAsked++
	f.maxAge, f.lastAge = max(f.maxAge, wire.MaxAge(ctx)), wire.MaxAge(ctx)
	if info, given := f.reports[url]; given {
		return info, nil
	}
	status := wire.FormatStatus("HEALTHY", "")
	if f.outNow()[url] {
		status = wire.FormatStatus("UNHEALTHY", "it starts")
	}
	if f.latency != nil {
		latency := f.latency()
		f.mu.Unlock()
		time.Sleep(latency)
		f.mu.Lock()
	}
	return wire.NodeInfo{NodeID: strings.TrimPrefix(url, "http://"), NodeStatus: status, Role: "SECONDARY"}, nil
}

func (f *fleet) StoreInfo(context.Context, wire.Agent) (wire.StoreInfo, error) {
	return wire.StoreInfo{}, errors.New("no store")
}

func (f *fleet) ShardsInfo(context.Context, wire.Agent) (wire.ShardsInfo, error) {
	return wire.ShardsInfo{}, nil
}

func (f *fleet) SeriesInfo(context.Context, wire.Agent, string, string) (record.SeriesCheck, error) {
	return record.SeriesCheck{}, nil
}

func (f *fleet) AcceptMissedWrites(context.Context, wire.Agent) (bool, error) { return false, nil }

func (f *fleet) PollMembers(context.Context, wire.Agent, wire.MemberPoll, time.Duration) ([]wire.MemberRequest, error) {
	return nil, wire.ErrNotFound
}

func (f *fleet) AskMember(context.Context, wire.Agent, wire.MemberDelivery) (wire.MemberAnswer, error) {
	return wire.MemberAnswer{}, wire.ErrNotFound
}

func (f *fleet) SettingsInfo(context.Context, wire.Agent) (record.Settings, error) {
	return record.Settings{}, wire.ErrNotFound
}

func (f *fleet) RestartInfoAfter(context.Context, wire.Agent, []record.UnpredictedChange) (record.StartReport, error) {
	return record.StartReport{}, nil
}

func (f *fleet) RestartInfoInPlace(context.Context, wire.Agent, []record.UnpredictedChange) (record.StartReport, error) {
	return record.StartReport{}, nil
}

func (f *fleet) DigestsInfo(context.Context, wire.Agent, []string) (wire.DigestsInfo, error) {
	return wire.DigestsInfo{}, errors.New("status 404")
}

// ActionsInfo returns the agent's actions, unless it simulates a third-party agent.
func (f *fleet) ActionsInfo(ctx context.Context, at wire.Agent) (wire.ActionsInfo, error) {
	url := at.URL
	f.mu.Lock()
	kinds, hangs := f.kinds[url], f.hangs[url]
	f.kindsAsked++
	f.mu.Unlock()
	if hangs {
		<-ctx.Done()
		return wire.ActionsInfo{}, ctx.Err()
	}
	if kinds == nil {
		return wire.ActionsInfo{}, errors.New("status 404")
	}
	return wire.ActionsInfo{Kinds: kinds}, nil
}

// starts counts the starts of actions, by action ID and by node.
func (f *fleet) starts() (byID map[string]int, byNode map[string]int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	byID, byNode = map[string]int{}, map[string]int{}
	for url, a := range f.agents {
		for _, id := range a.starts {
			byID[id]++
			byNode[strings.TrimPrefix(url, "http://")]++
		}
	}
	return byID, byNode
}

// installation is a test setup with a store, agents, nodes and a succession of leaders.
type installation struct {
	t          testing.TB
	store      store.Store
	memory     *storetest.Memory // the store, if the test uses the in-memory store
	fleet      *fleet
	nodes      []string
	keys       map[string][]string    // the action kinds that each node's etcd key lists
	editKey    func(*membership.Node) // may be nil
	join       chan membership.Update
	current    *controller.Controller
	aside      []record.NodeKey // the next leader's Config.SetAside
	wall       func() time.Time // the next leader's Config.Wall
	wrap       func(store.Store) store.Store
	log        hclog.Logger // the next leader's logger
	hooks      *notify.Hooks
	lastCommit controller.NoteStore
	// forgetAfter is the next leader's Config.ForgetAfter, if it is set.
	forgetAfter time.Duration
	// scheduleResult is the next leader's Config.ScheduleResult.
	scheduleResult func(state record.FiringState, code string)
	// knownToOthers is the next leader's Config.KnownToOthers.
	knownToOthers func(ctx context.Context, documents record.Documents) error
	// configure changes the next leader's Config. It may be nil.
	configure func(*controller.Config)
	stop      context.CancelFunc
	ended     chan error
}

func newInstallation(t testing.TB, nodes int, spec string) *installation {
	memory := storetest.NewMemory()
	h := newInstallationOn(t, memory, nodes, spec)
	h.memory = memory
	return h
}

func newInstallationOn(t testing.TB, primary store.Store, nodes int, spec string) *installation {
	h := &installation{t: t, store: primary, fleet: newFleet(), log: hclog.NewNullLogger(), join: make(chan membership.Update)}
	for i := range nodes {
		h.nodes = append(h.nodes, fmt.Sprintf("node-%d", i+1))
	}
	h.apply("test", spec)
	return h
}

func (h *installation) apply(name, spec string) {
	h.t.Helper()
	parsed, err := playbook.Parse(name, []byte("apiVersion: replicante.io/v1\nkind: Playbook\nmetadata: {name: "+name+"}\nspec:\n"+spec))
	if err != nil {
		h.t.Fatal(err)
	}
	if err := h.applyDocuments(record.Documents{Playbooks: []record.Playbook{{Name: name, Spec: parsed[0].Document, Digest: name}}}); err != nil {
		h.t.Fatal(err)
	}
}

// applyDocuments stores documents in the latest term.
func (h *installation) applyDocuments(documents record.Documents) error {
	latest, err := h.store.Term(h.t.Context())
	if err != nil {
		return err
	}
	_, err = store.Apply(h.t.Context(), h.store, latest.Term, documents, nil, nil)
	return err
}

// lead starts a new leader, as a takeover does, and returns its term.
func (h *installation) lead() int64 {
	h.t.Helper()
	term, err := h.store.BeginTerm(h.t.Context(), 0)
	if err != nil {
		h.t.Fatal(err)
	}
	h.leadAs(term)
	wait.Until(h.t, "the leader takes commands", func() bool { // the leader may first have to retry a failed claim
		_, err := h.current.Command(h.t.Context(), record.Request{}, "nosuch", record.Command{})
		return !errors.Is(err, controller.ErrNotLeading)
	})
	return term.Term
}

func (h *installation) leadAs(term record.Term) {
	var leads store.Store = h.store
	if h.wrap != nil {
		leads = h.wrap(leads)
	}
	config := controller.Config{
		Store: leads, Agents: h.fleet, Grace: 30 * time.Second, ForgetAfter: cmp.Or(h.forgetAfter, 72*time.Hour), Log: h.log,
		SetAside: h.aside, Wall: h.wall, ScheduleResult: h.scheduleResult, KnownToOthers: h.knownToOthers, Hooks: h.hooks, LastCommit: h.lastCommit,
		Watch: func(ctx context.Context, deliver func(membership.Update) error) error {
			update := membership.Update{Complete: true}
			for _, name := range h.nodes {
				update.Changes = append(update.Changes, h.key(name))
			}
			for {
				if err := deliver(update); err != nil {
					return err
				}
				select {
				case update = <-h.join:
				case <-ctx.Done():
					return nil
				}
			}
		},
	}
	if h.configure != nil {
		h.configure(&config)
	}
	h.current = controller.New(config)
	ctx, stop := context.WithCancel(h.t.Context())
	ended := make(chan error, 1)
	h.stop, h.ended = stop, ended
	leader := h.current
	go func() { ended <- leader.Run(ctx, term) }()
}

// key returns the etcd key of a node. A node named like orders.1 is in the cluster orders. All other nodes are in cluster c.
func (h *installation) key(name string) membership.Change {
	cluster, _, named := strings.Cut(name, ".")
	if !named {
		cluster = "c"
	}
	n := membership.Node{NodeID: name, ClusterID: cluster, AgentURL: "http://" + name, JournalID: "j", Kinds: h.keys[name]}
	if h.editKey != nil {
		h.editKey(&n)
	}
	return membership.Change{Node: n}
}

// kill ends the leader, whatever it is doing.
func (h *installation) kill() {
	h.stop()
	<-h.ended
}

func (h *installation) start(request record.Request, start record.RunRequest) record.Run {
	h.t.Helper()
	start.Cluster = "c"
	if start.Playbook == "" {
		start.Playbook = "test"
	}
	run, err := h.current.Start(h.t.Context(), request, start)
	if err != nil {
		h.t.Fatal(err)
	}
	return run
}

func (h *installation) await(id string, state record.RunState) record.Run {
	h.t.Helper()
	if state == record.RunRunning { // a run may be created RUNNING: let it open its first batch
		time.Sleep(10 * time.Millisecond)
	}
	var run record.Run
	wait.Within(time.Hour).For(h.t, "the run is "+string(state), func() (err error) {
		if run, err = h.store.Run(h.t.Context(), id); err != nil {
			h.t.Fatal(err)
		}
		if run.State == state {
			return nil
		}
		err = fmt.Errorf("it is %s, not %s; error %+v; waiting %+v", run.State, state, run.Error, run.Waiting)
		if run.State.Final() {
			h.t.Fatal(err)
		}
		return err
	})
	return run
}

func (h *installation) onceEach() {
	h.t.Helper()
	byID, _ := h.fleet.starts()
	for id, n := range byID {
		if n != 1 {
			h.t.Errorf("action %s was started %d times", id, n)
		}
	}
}

// requeue changes the stored queue position of a run. Call it while there is no leader.
func (h *installation) requeue(id string, at time.Time) {
	h.t.Helper()
	term, err := h.store.BeginTerm(h.t.Context(), 0)
	if err != nil {
		h.t.Fatal(err)
	}
	run, _, err := h.store.Claim(h.t.Context(), term.Term, id)
	if err != nil {
		h.t.Fatal(err)
	}
	commit := record.Commit{ID: "requeue-" + id, After: run.CommitID, Run: run}
	commit.Run.Rev, commit.Run.CommitID, commit.Run.QueuedTS = run.Rev+1, commit.ID, &at
	if err := h.store.Commit(h.t.Context(), term.Term, commit); err != nil {
		h.t.Fatal(err)
	}
}

// seeds returns how many random histories a test tries. Under -short, that is a fifth of all, as in rapid's property tests.
func seeds(all uint64) uint64 {
	if testing.Short() {
		return max(all/5, 1)
	}
	return all
}
