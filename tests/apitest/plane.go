// Package apitest provides a fake control plane for testing API clients. It serves the real API on an in-memory store. Its
// controller only records requests, so the test must advance the runs itself.
package apitest

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/hashicorp/go-hclog"

	"github.com/replicante-io/playbooks/election"
	"github.com/replicante-io/playbooks/internal/api"
	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
	"github.com/replicante-io/playbooks/tests/porttest"
	"github.com/replicante-io/playbooks/tests/storetest"
)

// Playbook is a sample playbook named "restart".
const Playbook = `apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: restart, version: "1"}
spec:
  params:
    - {name: grace, type: string, default: none}
    - {name: count, type: int, default: 1}
  stages:
    - name: restart
      steps:
        - {name: restart, action: agent.replicante.io/test.success}
`

// Campaign is a sample campaign named "everywhere", which runs the sample playbook.
const Campaign = `apiVersion: replicante.io/v1
kind: Campaign
metadata: {name: everywhere}
spec:
  stages:
    - name: restart
      run: {playbook: restart}
`

// Plane is a set of replicas that share one store. It also acts as the leader's controller.
type Plane struct {
	*storetest.Memory
	t    testing.TB
	term int64
	keys store.OpenKeys

	mu       sync.Mutex
	leader   election.Leader
	leading  bool
	requests []record.Request
	starts   []record.RunRequest
	commands []record.Command
	failure  error
	turns    map[string]record.Turn
	planned  record.Plan
	executed []record.ExecGroup
	delayed  string // the message set by Delay; empty if runs are not waiting for the store
}

// New returns a fake control plane without a leader. Its cluster "demo" contains node-1 to node-3.
func New(t testing.TB) *Plane {
	p := &Plane{Memory: storetest.NewMemory(), t: t}
	term, err := p.BeginTerm(t.Context(), 0)
	p.must(err)
	p.term = term.Term
	p.Nodes("demo", "node-1", "node-2", "node-3")
	return p
}

func (p *Plane) must(err error) {
	p.t.Helper()
	if err != nil {
		p.t.Fatal(err)
	}
}

// Nodes stores healthy nodes with the given names.
func (p *Plane) Nodes(cluster string, names ...string) {
	p.t.Helper()
	now := record.Now()
	nodes := make([]record.Node, len(names))
	for i, name := range names {
		nodes[i] = record.Node{ClusterID: cluster, NodeID: name, AgentURL: "http://" + name, Present: true,
			Status: record.StatusHealthy, ObservedTS: &now}
	}
	p.Know(nodes...)
}

// Know saves the given node records unchanged.
func (p *Plane) Know(nodes ...record.Node) {
	p.t.Helper()
	p.must(p.SaveNodes(context.Background(), p.term, nodes))
}

// Replica returns the API handler of one replica. The change functions can modify its configuration.
func (p *Plane) Replica(name string, change ...func(*api.Config)) http.Handler {
	config := api.Config{Store: p.Memory, Name: name, Instance: name + "-instance", Version: "test", Log: hclog.NewNullLogger(),
		Leader: func() (election.Leader, bool) {
			p.mu.Lock()
			defer p.mu.Unlock()
			return p.leader, p.leader.Name != ""
		},
		Replicas: func() []election.Leader {
			p.mu.Lock()
			defer p.mu.Unlock()
			return []election.Leader{p.leader, {Name: "core-9", Advertise: "http://core-9", Version: "1.2.0", Schema: 2}}
		},
	}
	for _, change := range change {
		change(&config)
	}
	handler := api.New(config, func() (*Plane, bool) {
		p.mu.Lock()
		defer p.mu.Unlock()
		return p, p.leader.Name == name && p.leading
	})
	return transport.NewServer(transport.ServerConfig{Handler: handler, Guard: api.Guard([]string{"example.com", "playbooks.example.com"}), MaxBody: api.MaxBody}).Handler()
}

// Serve serves a replica on a port of its own.
func (p *Plane) Serve(name string, change ...func(*api.Config)) *httptest.Server {
	server := porttest.Serve(p.t, p.Replica(name, change...))
	p.t.Cleanup(func() {
		server.CloseClientConnections()
		server.Close()
	})
	return server
}

// Elect makes the named replica the leader. An empty name leaves the plane without a leader.
func (p *Plane) Elect(name, advertise string) { p.elect(name, advertise, true) }

// ElectOnly makes a replica win the election, without starting to lead yet.
func (p *Plane) ElectOnly(name, advertise string) { p.elect(name, advertise, false) }

func (p *Plane) elect(name, advertise string, leading bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.leader = election.Leader{Name: name, Advertise: advertise, Instance: name + "-instance", Term: p.term}
	p.leading = leading
}

// Apply stores documents.
func (p *Plane) Apply(ctx context.Context, documents record.Documents, written *record.RequestRecord,
	answer func(record.Documents) string) (record.Documents, error) {
	return store.Apply(ctx, p.Memory, p.term, documents, written, answer)
}

// StoreOld stores a playbook in the old format, which has no "defaults" version.
func (p *Plane) StoreOld(text string) {
	p.t.Helper()
	parsed, err := playbook.Parse("", []byte(text))
	p.must(err)
	old := record.Playbook{Name: parsed[0].Name, Version: parsed[0].Version, Source: parsed[0].Source, Labels: parsed[0].Labels, Spec: parsed[0].Document, CreatedTS: record.Now()}
	delete(old.Spec, "defaults")
	old.SetDigest()
	_, err = store.Apply(context.Background(), p.Memory, p.term, record.Documents{Playbooks: []record.Playbook{old}}, &record.RequestRecord{}, nil)
	p.must(err)
}

// Suspend suspends or resumes a schedule.
func (p *Plane) Suspend(ctx context.Context, request record.Request, name string, suspended bool) error {
	return p.write(ctx, request, func(written *record.RequestRecord) error {
		schedule, err := store.Schedule(ctx, p.Memory, name)
		if err != nil {
			return err
		}
		schedule.Suspend(suspended, request.Actor, record.Now())
		schedule.Rev++
		return store.SaveSchedule(ctx, p.Memory, p.term, schedule, written)
	})
}

// DeleteSchedule deletes a schedule.
func (p *Plane) DeleteSchedule(ctx context.Context, request record.Request, name string) error {
	return p.write(ctx, request, func(written *record.RequestRecord) error {
		return store.DeleteSchedule(ctx, p.Memory, p.term, name, written)
	})
}

// DeleteFreeze deletes a freeze.
func (p *Plane) DeleteFreeze(ctx context.Context, request record.Request, name string) error {
	return p.write(ctx, request, func(written *record.RequestRecord) error {
		return store.DeleteFreeze(ctx, p.Memory, p.term, name, written)
	})
}

// DeleteCluster deletes the document of a cluster.
func (p *Plane) DeleteCluster(ctx context.Context, request record.Request, name string) error {
	return p.write(ctx, request, func(written *record.RequestRecord) error {
		return store.DeleteClusterDocument(ctx, p.Memory, p.term, name, written)
	})
}

// RetryDelivery marks a hook's undelivered events for another attempt. The fake never sends them.
func (p *Plane) RetryDelivery(ctx context.Context, request record.Request, runID, hook string) error {
	return p.write(ctx, request, func(written *record.RequestRecord) error {
		delivery, err := p.Delivery(ctx, runID, hook)
		if err != nil {
			return err
		}
		delivery.Retry(record.Now())
		delivery.Rev++
		_, err = p.SaveDelivery(ctx, p.term, delivery, written)
		return err
	})
}

// RetryHook does nothing, because the fake sends no messages.
func (p *Plane) RetryHook(context.Context, string) error { return nil }

// TestHook knows two hooks: the receiver of "chat" takes the message, and that of "archived" refuses it.
func (p *Plane) TestHook(_ context.Context, _, hook string) (record.HookTest, error) {
	answer, known := map[string]string{"chat": "200 OK", "archived": "410 Gone"}[hook]
	if !known {
		return record.HookTest{}, store.ErrNotFound
	}
	return record.HookTest{Hook: hook, Format: "slack", Delivered: hook == "chat", Answer: answer}, nil
}

// GiveUp marks a run's last event as undeliverable to a hook.
func (p *Plane) GiveUp(runID, hook, reason string) {
	p.t.Helper()
	ctx := context.Background()
	run, err := p.Run(ctx, runID)
	p.must(err)
	commit := record.Commit{ID: uuid.NewString(), After: run.CommitID, Run: run, Deliveries: []record.Delivery{{
		Hook: hook, RunID: runID, Cluster: run.Cluster, Playbook: run.Playbook.Name, Seq: run.Seq - 1, Until: run.Seq, SinceTS: record.Now()}}}
	commit.Run.Rev, commit.Run.CommitID = run.Rev+1, commit.ID
	p.must(p.Commit(ctx, p.term, commit))
	delivery, err := p.Delivery(ctx, runID, hook)
	p.must(err)
	delivery.Attempts, delivery.Reason = 150, reason
	delivery.GiveUp(record.Now())
	delivery.Rev++
	_, err = p.SaveDelivery(ctx, p.term, delivery, nil)
	p.must(err)
}

// Save calls save with the current term, unless the request has already been handled.
func (p *Plane) Save(ctx context.Context, request record.Request, about record.AuditTarget,
	save func(ctx context.Context, term int64, written *record.RequestRecord) error) error {
	return p.write(ctx, request, func(written *record.RequestRecord) error { return save(ctx, p.term, written.About(about)) })
}

// write handles a request that does not concern a run. A repeated request has no effect.
func (p *Plane) write(ctx context.Context, request record.Request, do func(written *record.RequestRecord) error) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.requests = append(p.requests, request)
	if p.failure != nil {
		return p.failure
	}
	_, err := p.once(ctx, request, func(written *record.RequestRecord) (record.Run, error) { return record.Run{}, do(written) })
	return err
}

// Fail makes requests to the controller fail with err, if it is not nil.
func (p *Plane) Fail(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.failure = err
}

// Delay makes the controller report that its runs are waiting for the store, with the given message. An empty message ends the
// delay.
func (p *Plane) Delay(message string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.delayed = message
}

// CommittedRun returns a run from the store, with the wait that Delay has set.
func (p *Plane) CommittedRun(runID string) (run record.Run, delayed, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	run, err := p.Run(context.Background(), runID)
	if p.delayed != "" {
		run.Waiting = &record.Wait{For: record.WaitStore, Since: record.Now(), Message: p.delayed}
	}
	return run, p.delayed != "", err == nil && run.FinishTS == nil
}

// CommittedNodes returns a run's node records from the store.
func (p *Plane) CommittedNodes(runID string) ([]record.RunNode, bool) {
	nodes, _, err := p.RunNodes(context.Background(), runID, nil, store.Page{})
	return nodes, err == nil
}

// CommittedRuns returns the stored runs that CommittedRun reports, without their playbook specs.
func (p *Plane) CommittedRuns() []record.Run {
	runs, _, err := p.Runs(context.Background(), store.RunFilter{}, store.Page{})
	p.must(err)
	open := []record.Run{}
	for _, run := range runs {
		if committed, _, ok := p.CommittedRun(run.ID); ok {
			committed.Playbook.Spec = nil
			open = append(open, committed)
		}
	}
	return open
}

// Received returns the requests that the controller has received, in order.
func (p *Plane) Received() ([]record.Request, []record.RunRequest, []record.Command) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.requests, p.starts, p.commands
}

// once handles a request, or replays the result if the request has already been handled.
func (p *Plane) once(ctx context.Context, request record.Request, do func(written *record.RequestRecord) (record.Run, error)) (record.Run, error) {
	return store.DoOnce(ctx, &p.keys, store.Once[record.Run]{
		Request: request,
		Find:    p.IdempotencyRecord,
		Replay: func(ctx context.Context, done record.IdempotencyRecord) (record.Run, error) {
			if done.RunID == "" {
				return record.Run{}, nil
			}
			return p.Run(ctx, done.RunID)
		},
		Do: func(_ context.Context, written *record.RequestRecord) (record.Run, error) { return do(written) },
	})
}

// Planned sets the result of Plan and PlanRun.
func (p *Plane) Planned(plan record.Plan) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.planned = plan
}

// Plan returns the plan that the test has set with Planned.
func (p *Plane) Plan(_ context.Context, request record.Request, start record.RunRequest) (record.Plan, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.requests, p.starts = append(p.requests, request), append(p.starts, start)
	return p.planned, p.failure
}

// PlanRun returns the plan that the test has set with Planned, under the given run ID.
func (p *Plane) PlanRun(_ context.Context, runID string, _ bool) (record.Plan, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	plan := p.planned
	plan.RunID = runID
	return plan, p.failure
}

// Wait sets what the clusters of every campaign are waiting for.
func (p *Plane) Wait(turns map[string]record.Turn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.turns = turns
}

// Turns returns the values that the test has set with Wait.
func (p *Plane) Turns(context.Context, string) (map[string]record.Turn, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.turns, nil
}

// Glance returns the stored node records, because the fake has no agents to query.
func (p *Plane) Glance(ctx context.Context, cluster, _ string) ([]record.Node, map[string]string, error) {
	nodes, _, err := p.Memory.Nodes(ctx, cluster, store.Page{})
	return nodes, nil, err
}

// Executed sets the answers that Exec returns.
func (p *Plane) Executed(answers ...record.ExecGroup) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.executed = answers
}

// Exec returns the answers that the test has set with Executed.
func (p *Plane) Exec(_ context.Context, _ record.Request, exec record.ExecRequest) (record.Exec, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return record.Exec{Cluster: exec.Cluster, Action: exec.Action, Answers: append([]record.ExecGroup{}, p.executed...)}, p.failure
}

// Start makes a run with a record per node and one event.
func (p *Plane) Start(ctx context.Context, request record.Request, start record.RunRequest) (record.Run, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.requests, p.starts = append(p.requests, request), append(p.starts, start)
	if p.failure != nil {
		return record.Run{}, p.failure
	}
	return p.once(ctx, request, func(written *record.RequestRecord) (record.Run, error) { return p.create(ctx, request, start, written) })
}

func (p *Plane) create(ctx context.Context, request record.Request, start record.RunRequest, written *record.RequestRecord) (record.Run, error) {
	playbook, err := p.Memory.Playbook(ctx, start.Playbook, start.Revision)
	if errors.Is(err, store.ErrNotFound) {
		return record.Run{}, &record.RejectedError{Code: record.CodePlaybookNotFound, Data: record.Document{"playbook": start.Playbook}}
	}
	if err != nil {
		return record.Run{}, err
	}
	now := record.Now()
	run := record.Run{ID: uuid.NewString(), Cluster: start.Cluster, Params: start.Params, Nodes: start.Nodes, Reason: start.Reason,
		Playbook: record.PlaybookCopy{Name: playbook.Name, Revision: playbook.Revision, Version: playbook.Version, Spec: playbook.Spec},
		State:    record.RunRunning, RequestedBy: request.Actor, IdempotencyKey: request.Key, Term: p.term, CreatedTS: now,
		StartTS: &now, UpdateTS: now, Rev: 1, Seq: 1, Counts: map[record.NodeState]int{}, CommitID: uuid.NewString(),
		Stages: []record.RunStage{{Name: "restart", State: record.StagePending}}}
	if record.IsCampaign(playbook.Spec) {
		run.Campaign = &record.Campaign{StartedBy: &request.Caller, Approvals: []record.Approval{{By: request.Caller}}}
	}
	known, err := p.members(ctx, &run)
	if err != nil {
		return run, err
	}
	commit := record.Commit{ID: run.CommitID, Fence: true, Events: []record.Event{{RunID: run.ID, Seq: 1, TS: now, Type: record.EventRunCreated}}}
	for _, node := range known {
		commit.Nodes = append(commit.Nodes, record.RunNode{RunID: run.ID, Cluster: run.Cluster, Node: node,
			State: record.NodePending, Membership: record.MemberKnown})
		run.Counts[record.NodePending]++
	}
	commit.Run, commit.Requests = run, []record.RequestRecord{*written.About(targetOf(&run))}
	return run, p.Create(ctx, p.term, commit)
}

// members returns the nodes of a new run, or the clusters of a new campaign.
func (p *Plane) members(ctx context.Context, run *record.Run) (names []string, err error) {
	if run.Campaign != nil {
		clusters, err := p.Clusters(ctx)
		for _, cluster := range clusters {
			if record.MatchesCluster([]string{run.Cluster}, cluster.ClusterID) {
				names = append(names, cluster.ClusterID)
			}
		}
		return names, err
	}
	nodes, _, err := p.Memory.Nodes(ctx, run.Cluster, store.Page{})
	for i := range nodes {
		names = append(names, nodes[i].NodeID)
	}
	return names, err
}

// StartChild creates a campaign's child run in a cluster, with the playbook "restart" and the given state. It returns the run ID.
func (p *Plane) StartChild(campaignID, cluster string, state record.RunState) string {
	p.t.Helper()
	ctx, now := context.Background(), record.Now()
	parent, err := p.Run(ctx, campaignID)
	p.must(err)
	run := record.Run{ID: record.ActionID(campaignID, cluster, "restart", record.PassMain, "run", 1), Cluster: cluster,
		Playbook: record.PlaybookCopy{Name: "restart", Revision: 1}, Parent: &record.Parent{RunID: campaignID, Campaign: parent.Playbook.Name, Stage: "restart"},
		State: state, Term: p.term, CreatedTS: now, StartTS: &now, UpdateTS: now, Rev: 1, Seq: 1, CommitID: uuid.NewString()}
	p.must(p.Create(ctx, p.term, record.Commit{ID: run.CommitID, Fence: true, Run: run, Events: []record.Event{{RunID: run.ID, Seq: 1, TS: now, Type: record.EventRunCreated}}}))
	child := record.Child{RunID: run.ID, Stage: "restart", Playbook: "restart", Revision: 1, State: state, Begun: true, Needs: run.NeedsOperator()}
	change := Change{State: parent.State, Event: record.EventNodesState, Campaign: parent.Campaign,
		Nodes: []record.RunNode{{Node: cluster, State: record.NodeRunning, Membership: record.MemberKnown, Children: []record.Child{child},
			Stages: []record.NodeStage{{Name: "restart", State: record.NodeStageActing}}}}}
	if child.Needs != "" {
		change.Campaign.Attention = append(change.Campaign.Attention, record.Attention{Cluster: cluster, RunID: run.ID, Needs: child.Needs})
		change.Campaign.AttentionTotal++
	}
	p.Move(campaignID, change)
	return run.ID
}

func targetOf(run *record.Run) record.AuditTarget {
	return record.AuditTarget{Cluster: run.Cluster, Playbook: run.Playbook.Name, RunID: run.ID}
}

// Command changes a run's state at once.
func (p *Plane) Command(ctx context.Context, request record.Request, runID string, command record.Command) (record.Run, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.requests, p.commands = append(p.requests, request), append(p.commands, command)
	if p.failure != nil {
		return record.Run{}, p.failure
	}
	change := map[record.Verb]Change{
		record.VerbPause:   {State: record.RunPaused, Event: record.EventRunPaused},
		record.VerbResume:  {State: record.RunRunning, Event: record.EventRunResumed},
		record.VerbCancel:  {State: record.RunCancelled, Event: record.EventRunFinished},
		record.VerbRetry:   {State: record.RunRunning, Event: record.EventRunRetried},
		record.VerbResolve: {State: record.RunRunning, Event: record.EventNodeResolved},
		record.VerbApprove: {State: record.RunPending, Event: record.EventRunApproved},
		record.VerbConfirm: {State: record.RunDone, Event: record.EventRunFinished},
		record.VerbReject:  {State: record.RunCancelled, Event: record.EventRunRejected},
	}[command.Verb]
	return p.once(ctx, request, func(written *record.RequestRecord) (record.Run, error) {
		return p.move(ctx, runID, written, change)
	})
}

// Forget forgets a node.
func (p *Plane) Forget(ctx context.Context, request record.Request, node record.NodeKey) error {
	return p.write(ctx, request, func(written *record.RequestRecord) error {
		return store.ForgetNode(ctx, p.Memory, p.term, node, nil, written)
	})
}

// Change describes an update of a run: a new state, an event, and changed node records. If Event is EventNodesState, the event lists
// the names of Nodes, and the state of the first node.
type Change struct {
	State  record.RunState
	Event  record.EventType
	Nodes  []record.RunNode
	Stages []record.RunStage
	Error  *record.Error
	// Waiting is what the run waits for after the change.
	Waiting *record.Wait
	// Campaign replaces the run's Campaign field, unless it is nil.
	Campaign   *record.Campaign
	Conclusion *record.Conclusion
}

// Move applies a change to a run. A final state ends the run.
func (p *Plane) Move(runID string, change Change) record.Run {
	p.t.Helper()
	run, err := p.move(context.Background(), runID, nil, change)
	p.must(err)
	return run
}

func (p *Plane) move(ctx context.Context, runID string, written *record.RequestRecord, change Change) (record.Run, error) {
	run, err := p.Run(ctx, runID)
	if err != nil {
		return run, err
	}
	commit := record.Commit{ID: uuid.NewString(), After: run.CommitID, Nodes: change.Nodes}
	if written != nil {
		commit.Requests = []record.RequestRecord{*written.About(targetOf(&run))}
	}
	now := record.Now()
	run.Rev, run.Seq, run.CommitID, run.State, run.UpdateTS = run.Rev+1, run.Seq+1, commit.ID, change.State, now
	if change.Stages != nil {
		run.Stages = change.Stages
	}
	if change.Campaign != nil {
		run.Campaign = change.Campaign
	}
	run.Error, run.Waiting, run.Conclusion = change.Error, change.Waiting, change.Conclusion
	for i := range change.Nodes {
		node := &change.Nodes[i]
		node.RunID, node.Cluster = run.ID, run.Cluster
		was, err := p.RunNode(ctx, run.ID, node.Node)
		if err != nil && !errors.Is(err, store.ErrNotFound) {
			return run, fmt.Errorf("node %s: %w", node.Node, err)
		}
		if run.Counts[was.State]--; run.Counts[was.State] <= 0 {
			delete(run.Counts, was.State)
		}
		run.Counts[node.State]++
	}
	run.EndTS, run.FinishTS = nil, nil
	if run.State.Final() {
		run.EndTS, run.FinishTS = &now, &now
	}
	data := record.Document{"state": string(run.State)}
	if change.Event == record.EventNodesState {
		names := []any{}
		for i := range change.Nodes {
			names = append(names, change.Nodes[i].Node)
		}
		data["state"], data["nodes"] = string(change.Nodes[0].State), names
	}
	commit.Events = []record.Event{{RunID: run.ID, Seq: run.Seq, TS: now, Type: change.Event, Data: data}}
	commit.Run = run
	return run, p.Commit(ctx, p.term, commit)
}

// Hold always fails. The fake does not advance runs, so it cannot support holds.
func (p *Plane) Hold(context.Context, record.Request, record.NodeKey, record.HoldRequest, time.Duration) (record.Run, error) {
	return record.Run{}, errNoHolds
}

// RenewHold always fails, because the fake does not support holds.
func (p *Plane) RenewHold(context.Context, string, record.NodeKey, string) (record.Run, error) {
	return record.Run{}, errNoHolds
}

// ReplaceLostHold always fails, because the fake does not support holds.
func (p *Plane) ReplaceLostHold(context.Context, record.NodeKey, string) (record.Run, error) {
	return record.Run{}, errNoHolds
}

// AcceptMissedWrites finds no node that has missed writes.
func (*Plane) AcceptMissedWrites(context.Context, record.NodeKey) (bool, error) { return false, nil }

// Release always fails, because the fake does not support holds.
func (p *Plane) Release(context.Context, record.Request, record.NodeKey, record.ReleaseRequest) (record.Run, error) {
	return record.Run{}, errNoHolds
}

var errNoHolds = &record.RejectedError{Code: record.CodeNotHeld}

// Differences finds none, because a Plane has no agents.
func (p *Plane) Differences(context.Context, string, bool) (record.Differences, error) {
	return record.Differences{Columns: []record.DifferenceColumn{}, Rows: []record.DifferenceRow{}}, nil
}

// NoteHeldCommand only renews the hold.
func (p *Plane) NoteHeldCommand(ctx context.Context, actor string, node record.NodeKey, runID string, _ int) (record.Run, error) {
	return p.RenewHold(ctx, actor, node, runID)
}

// PlanRestart reports that the node was not checked, because a Plane has no agents.
func (p *Plane) PlanRestart(context.Context, record.NodeKey) (record.StartReport, error) {
	return record.StartReport{NotChecked: "the agent is not connected"}, nil
}
