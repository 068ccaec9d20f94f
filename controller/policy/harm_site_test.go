package policy_test

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/controller/cluster"
	"github.com/replicante-io/playbooks/controller/policy"
	"github.com/replicante-io/playbooks/controller/reservation"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/robustness/harm"
)

const (
	siteProbeEvery = 5 * time.Second // also the timeout of a probe
	siteLease      = 10 * time.Second
	siteBlind      = 3 * time.Second // the delay from a status check to the resulting order
	siteOperator   = 30 * time.Second
)

var siteEpoch = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// site simulates a scenario second by second, including the datastore, the agents, an operator and the leader. It uses only the
// engine's inputs and effects.
type site struct {
	scenario
	t         tb
	now       time.Duration
	datastore *harm.Datastore
	history   harm.History
	lines     []string
	armed     map[harm.Verb]mishap     // faults that wait for the next command of their kind
	commands  map[string]*siteCommand  // by action
	begun     map[[2]string]bool       // by node and stage
	answered  map[string]time.Duration // when each agent last could be reached
	resumeAt  time.Duration

	// The leader.
	outstanding
	playbook *playbook.Spec
	engine   *policy.Engine
	records  map[string]record.RunNode
	known    map[string]record.Node
	mailbox  []policy.Input
	nextPoll map[int64]time.Duration // by request
	away     mishap                  // the last outage or takeover
}

// siteCommand is the agent's side of an action.
type siteCommand struct {
	ordered, ends   time.Duration // the end time is 0 until the command starts
	failure         string
	silenceReported bool
}

func playScenario(t tb, sc scenario) *site {
	s := &site{
		scenario: sc, t: t, datastore: harm.New(sc.layout), history: harm.History{Layout: sc.layout},
		armed: map[harm.Verb]mishap{}, commands: map[string]*siteCommand{}, begun: map[[2]string]bool{}, answered: map[string]time.Duration{},
		records: map[string]record.RunNode{}, known: map[string]record.Node{},
	}
	p := parse(t, "apiVersion: replicante.io/v1\nkind: Playbook\nmetadata: {name: test}\nspec:\n"+sc.spec)
	s.playbook, s.mishaps = p.Spec, slices.Clone(sc.mishaps)
	for _, id := range sc.layout.Nodes() {
		s.records[id] = record.RunNode{RunID: "run-1", Cluster: "c", Node: id, State: record.NodePending, Membership: record.MemberKnown}
		s.known[id] = s.probe(id)
	}
	s.lead(record.Run{
		ID: "run-1", Cluster: "c", State: record.RunPending, Term: 1, Rev: 1, Seq: 1, CommitID: "1.1", CreatedTS: siteEpoch, Stages: policy.NewStages(p.Spec),
		Playbook: record.PlaybookCopy{Name: "test", Spec: p.Document}, Counts: map[record.NodeState]int{record.NodePending: len(s.records)},
	})
	s.mailbox = append(s.mailbox, policy.Admit{})
	for ; s.engine.Run().FinishTS == nil && s.now < 30*time.Minute; s.now += time.Second {
		s.datastore.Advance(s.now)
		for i := 0; i < len(s.mishaps); i++ {
			if s.mishaps[i].At == s.now {
				s.suffer(s.mishaps[i])
			}
		}
		if s.now >= s.away.At+s.away.Lasts {
			s.work()
		}
	}
	if run := s.engine.Run(); run.State.Final() {
		s.rest(&run)
	}
	s.history.End = s.now
	return s
}

func (s *site) happen(e harm.Event) {
	e.At = s.now
	s.datastore.Apply(e)
	s.history.Events, s.lines = append(s.history.Events, e), append(s.lines, e.String())
}

func (s *site) suffer(m mishap) {
	switch m.Verb {
	case badRelease, switchFails:
		s.armed[m.Verb] = m
	case pauseRun:
		s.mailbox = append(s.mailbox, command(record.VerbPause))
	case cancelRun:
		s.mailbox = append(s.mailbox, command(record.VerbCancel))
	case harm.Outage, takeover:
		if s.away.Verb == "" {
			s.away = m
			s.happen(harm.Event{Verb: harm.Outage, Lasts: m.Lasts, Note: map[harm.Verb]string{takeover: "and a takeover"}[m.Verb]})
		}
	default:
		s.happen(m)
	}
}

// lead gives the run a new engine.
func (s *site) lead(run record.Run) {
	var nodes []record.RunNode
	var known []record.Node
	for _, id := range sorted(s.records) {
		nodes, known = append(nodes, copied(s.records[id])), append(known, s.known[id])
	}
	engine, err := policy.Load(policy.Config{Grace: 30 * time.Second, Claimed: run.Term > 1}, run, s.playbook, nodes, known)
	if err != nil {
		s.t.Fatalf("load: %v", err)
	}
	s.engine, s.outstanding, s.nextPoll = engine, nothing(), map[int64]time.Duration{}
	for _, id := range policy.Busy(nodes) {
		s.locked[id] = true
	}
	s.carryOut(engine.Resume(siteEpoch.Add(s.now)))
	s.mailbox = []policy.Input{policy.Members{Complete: true, Present: slices.DeleteFunc(known, func(n record.Node) bool { return !n.Present })}}
}

// work simulates one second of the leader. Agent responses reach the engine in the next second, or after the outage ends.
func (s *site) work() {
	if s.away.Verb == takeover {
		run := s.engine.Run()
		run.Term, run.Rev = run.Term+1, run.Rev+1
		s.readKeys(true)
		s.lead(run)
	} else if s.away.Verb == harm.Outage {
		s.mailbox = append(s.mailbox, policy.Stalled{For: s.away.Lasts})
	}
	s.away = mishap{}
	if s.engine.Run().State == record.RunPaused && s.now >= s.resumeAt {
		s.mailbox = append(s.mailbox, command(record.VerbResume))
	}
	if now := siteEpoch.Add(s.now); len(s.mailbox) > 0 || s.wake != nil && !s.wake.After(now) {
		commit, effects, _ := s.engine.Apply(now, append(s.mailbox, policy.Tick{}))
		s.mailbox = nil
		s.carryOut(commit, effects)
	}
	s.readKeys(s.now%siteProbeEvery == 0)
	for _, id := range sorted(s.orders) {
		s.dispatch(s.orders[id])
	}
	for _, request := range slices.SortedFunc(maps.Values(s.asked), func(a, b policy.FactRequest) int { return cmp.Compare(a.ID, b.ID) }) {
		if s.now >= s.nextPoll[request.ID] {
			s.nextPoll[request.ID] = s.now + request.Every
			s.poll(request)
		}
	}
}

func (s *site) carryOut(commit record.Commit, effects policy.Effects) {
	for {
		for _, n := range commit.Nodes {
			if n.State.Failed() && !s.records[n.Node].State.Failed() {
				s.happen(harm.Event{Run: "run", Verb: harm.Fail, Node: n.Node, Note: errorNote(n.Error)})
			}
			s.records[n.Node] = copied(n)
		}
		for _, e := range commit.Events {
			s.hear(e, &commit.Run)
		}
		answers := s.execute(effects)
		if len(answers) == 0 && !s.more {
			return
		}
		commit, effects, _ = s.engine.Apply(siteEpoch.Add(s.now), append(answers, policy.Tick{}))
	}
}

func errorNote(err *record.Error) string {
	if err == nil {
		return ""
	}
	return "(" + err.Code + ")"
}

// hear processes an event that operators would see.
func (s *site) hear(e record.Event, run *record.Run) {
	switch e.Type {
	case record.EventRunStarted, record.EventRunResumed:
		s.happen(harm.Event{Run: "run", Verb: harm.Begin})
	case record.EventMaintenanceLeftOn:
		s.happen(harm.Event{Run: "run", Verb: harm.LeftOff})
	case record.EventRunPaused:
		s.resumeAt = s.now + siteOperator
		s.rest(run)
	case record.EventRunWaiting:
		if reason := e.Data["for"]; reason != nil {
			s.lines = append(s.lines, fmt.Sprintf("%6.1fs   (it waits: %v %s)", s.now.Seconds(), reason, e.Node))
		}
	}
}

func (s *site) rest(run *record.Run) {
	if run.Unsettled == 0 { // otherwise the run reports that an action may still be running
		s.happen(harm.Event{Run: "run", Verb: harm.Rest, Note: string(run.State) + " " + errorNote(run.Error)})
	}
}

// probe returns what the leader learns by asking a node now.
func (s *site) probe(id string) record.Node {
	r := s.datastore.Probe(id)
	if r.Silent || r.State != harm.Running {
		n := cluster.Unreachable(s.known[id], "")
		if r.Silent {
			return n
		}
		if n.Status, n.Attributes = record.StatusUnavailable, nil; r.State == harm.Hung {
			n.Status, n.Hangs = record.StatusUnknown, r.For >= 2*siteProbeEvery
		}
		return n
	}
	n := record.Node{
		NodeID: id, ClusterID: "c", AgentURL: "http://" + id, JournalID: id, Present: true, Status: record.StatusHealthy, Role: r.Role,
		StartID: strconv.Itoa(r.Starts), Attributes: record.Document{"off": s.datastore.Off(s.switchOf(id))},
	}
	if r.Sick {
		n.Status = record.StatusUnhealthy
	}
	if s.declares {
		n.Effects = map[string]record.Effect{}
		for _, name := range []string{"download", "switchover", "switch-off", "switch-on"} {
			n.Effects[siteKinds+name] = record.EffectNone
		}
		n.Effects[siteKinds+"restart"] = record.EffectRestart
	}
	for _, c := range r.Copies {
		if s.shardless {
			n.MinHealthyCopies = c.Needs
		} else {
			n.Shards = append(n.Shards, record.Shard{ID: c.Shard, Role: c.Role, MinHealthyCopies: c.Needs})
		}
	}
	return n
}

const siteKinds = "external.agent.replicante.io/"

func (s *site) switchOf(node string) string {
	if s.maintenance == "alerts" {
		return "alerts of " + node
	}
	return harm.Failover
}

// readKeys reports expired and renewed etcd keys to the run. If the argument probed is true, it also reports changed keys.
func (s *site) readKeys(probed bool) {
	for _, id := range sorted(s.known) {
		switch known := s.known[id]; {
		case !s.datastore.Probe(id).Silent:
			if s.answered[id] = s.now; probed || !known.Present {
				n := s.probe(id)
				n.Present = true
				s.learn(n)
			}
		case known.Present && s.now-s.answered[id] > siteLease:
			known = cluster.Unreachable(known, "")
			known.Present = false
			s.known[id], s.mailbox = known, append(s.mailbox, policy.Members{Gone: []string{id}})
		}
	}
}

func (s *site) learn(n record.Node) {
	if n.Present && !reflect.DeepEqual(n, s.known[n.NodeID]) {
		s.known[n.NodeID], s.mailbox = n, append(s.mailbox, policy.Members{Present: []record.Node{n}})
	}
}

func (s *site) poll(request policy.FactRequest) {
	answer := policy.Facts{Key: request.Key, ID: request.ID, Locked: map[string]reservation.Holder{}}
	for id := range s.locked {
		answer.Locked[id] = reservation.Holder{RunID: "run-1"}
	}
	for _, id := range sorted(s.known) {
		if request.All || slices.Contains(request.Nodes, id) {
			n := s.probe(id)
			s.learn(n)
			answer.Nodes = append(answer.Nodes, n)
		}
	}
	s.mailbox = append(s.mailbox, answer)
}

// dispatch sends, follows or stops an action.
func (s *site) dispatch(o order) {
	c := s.commands[o.Action.ID]
	if c == nil {
		c = &siteCommand{ordered: s.now}
		s.commands[o.Action.ID] = c
	}
	silent := s.datastore.Probe(o.Node).Silent
	switch {
	case silent && !c.silenceReported:
		s.mailbox = append(s.mailbox, policy.AgentSilent{Node: o.Node})
	case !silent && c.silenceReported:
		s.mailbox = append(s.mailbox, policy.AgentAnswers{Node: o.Node})
	}
	switch c.silenceReported = silent; {
	case silent:
	case o.Stop != "" && (c.ends == 0 || c.ends > s.now):
		c.ends, c.failure = s.now, o.Stop
	case c.ends == 0:
		c.ends = s.now + s.startCommand(o, c)
		s.mailbox = append(s.mailbox, policy.Accepted{Node: o.Node, ActionID: o.Action.ID})
	case c.ends <= s.now:
		ended := policy.Ended{Node: o.Node, ActionID: o.Action.ID, State: record.ActionDone}
		if c.failure != "" {
			ended.State, ended.Error = record.ActionFailed, &record.Error{Code: c.failure}
		}
		s.mailbox = append(s.mailbox, ended)
		delete(s.orders, o.Node)
	}
}

// startCommand returns how long the command takes.
func (s *site) startCommand(o order, c *siteCommand) time.Duration {
	e := harm.Event{Run: "run", Node: o.Node, Blind: s.now - c.ordered + siteBlind, Note: fmt.Sprintf("(%s, stage %s, pass %s)", o.Action.Step, o.Action.Stage, o.Action.Pass)}
	if key := [2]string{o.Node, o.Action.Stage}; !s.begun[key] {
		s.begun[key], e.Role = true, targetedRoles[o.Action.Stage]
	}
	takes := time.Second
	switch o.Action.Step {
	case "download":
		e.Verb, e.Lasts, takes = harm.Work, s.download, s.download
	case "switchover":
		e.Verb = harm.Switchover
	case "restart":
		if e.Verb, e.Lasts, e.Delay = harm.Restart, s.restart, s.late; s.late == 0 {
			takes += s.restart
		}
		if s.maintenance == harm.Failover {
			e.Switch = harm.Failover
		}
		if m, armed := s.armed[badRelease]; armed {
			s.mishaps = append(s.mishaps, mishap{At: s.now + s.late + s.restart + m.Delay, Verb: harm.CrashLoop, Node: o.Node, Lasts: m.Lasts})
			delete(s.armed, badRelease)
		}
	case "enter":
		e.Verb, e.Switch, e.Note = harm.SwitchOff, s.switchOf(o.Node), ""
	case "exit":
		e.Verb, e.Switch, e.Note = harm.SwitchOn, s.switchOf(o.Node), ""
		if _, armed := s.armed[switchFails]; armed {
			e.Verb, e.Switch, e.Note, c.failure = harm.Work, "", "(exit fails)", record.CodeExit
			delete(s.armed, switchFails)
		}
	}
	s.happen(e)
	return takes
}

func (s *site) story() string {
	return fmt.Sprintf("shards %v (the first node is the primary), failover after %s, probes without shards: %t, effects declared: %t\n%s%s",
		s.layout.Shards, s.layout.Failover, s.shardless, s.declares, s.spec, strings.Join(s.lines, "\n"))
}
