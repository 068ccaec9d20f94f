package controller_test

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/membership"
	"github.com/replicante-io/playbooks/record"
)

// world simulates machines with their servers and agents. It knows where each server really runs, and none of the engine's rules. Each
// shard needs a majority of its copies, and loses writes if its primary stops without a hand-over.
type world struct {
	*fleet
	random   *rand.Rand
	machines []*box
	servers  []*server
	// harms lists what the actions have done wrong. onAction judges an action before it starts, without the lock.
	harms    []string
	onAction func(s *server, request wire.ActionRequest)
	// A hand-over takes handOverAtLeast, and up to handOverTakes more.
	handOverAtLeast, handOverTakes time.Duration
	// primariesVoteIn names a cluster of three shards whose primaries are its voters.
	primariesVoteIn string
	log             []string
}

type box struct {
	name                       string
	boot, reboots              int
	down, needsReboot, ofPlane bool
	patched                    bool
	staysDown                  bool
}

// server is a node named like a.1, in cluster a.
type server struct {
	id, cluster, shard string
	on                 *box
	primary            bool
	leftFor            string // the run of the hold for which it has left service, or ""
	stopped            bool
	crashed            time.Time // zero unless a fault keeps it down
	starts, journal    int
	version            *int               // servers with the same pointer share their packages
	claims             []record.Neighbour // what it says besides the truth
	unpaired           bool
	caveats            []record.Caveat
	forbids            string // an action that its agent does not allow
	actions            map[string]*fakeAction
}

// newWorld reads a layout such as "a:1,2,3 b:2,3,4/3,4,5": each cluster with the machines of its shards. The first copy is the primary.
func newWorld(seed uint64, layout string) *world {
	w := &world{fleet: newFleet(), random: rand.New(rand.NewPCG(seed, 2)), handOverTakes: 2 * time.Second}
	for part := range strings.FieldsSeq(layout) {
		cluster, shards, _ := strings.Cut(part, ":")
		count := 0
		for shard, copies := range strings.Split(shards, "/") {
			for i, number := range strings.Split(copies, ",") {
				count++
				s := &server{id: fmt.Sprintf("%s.%d", cluster, count), cluster: cluster, shard: strconv.Itoa(shard), on: w.machine("m" + number), primary: i == 0,
					version: new(1), actions: map[string]*fakeAction{}}
				for _, other := range w.beside(s) {
					if other.cluster == cluster {
						s.version = other.version
					}
				}
				w.servers = append(w.servers, s)
			}
		}
	}
	return w
}

func (w *world) machine(name string) *box {
	if at := slices.IndexFunc(w.machines, func(b *box) bool { return b.name == name }); at >= 0 {
		return w.machines[at]
	}
	w.machines = append(w.machines, &box{name: name})
	return w.machines[len(w.machines)-1]
}

func (w *world) where(matches func(*server) bool) []*server {
	return slices.DeleteFunc(slices.Clone(w.servers), func(s *server) bool { return !matches(s) })
}

func (w *world) server(id string) *server {
	return w.servers[slices.IndexFunc(w.servers, func(s *server) bool { return s.id == id })]
}

func (w *world) beside(s *server) []*server {
	return w.where(func(other *server) bool { return other != s && other.on == s.on })
}

func (w *world) copies(s *server) []*server {
	return w.where(func(other *server) bool { return other.cluster == s.cluster && other.shard == s.shard })
}

func (s *server) key() record.NodeKey { return record.NodeKey{Cluster: s.cluster, Node: s.id} }

func (s *server) runs() bool { return !s.on.down && !s.stopped && s.crashed.IsZero() }

// change edits the world under its lock, and tells the leader.
func (w *world) change(edit func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	edit()
	w.signal()
}

func (w *world) after(d time.Duration, edit func()) {
	time.AfterFunc(d, func() { w.change(edit) })
}

func (w *world) note(format string, args ...any) {
	w.log = append(w.log, time.Now().UTC().Format("15:04:05.0 ")+fmt.Sprintf(format, args...))
}

func (w *world) harm(format string, args ...any) {
	w.note("HARM: "+format, args...)
	w.harms = append(w.harms, w.log[len(w.log)-1])
}

// unseenFor is how long before a stop a crash may happen without the run knowing of it.
const unseenFor = 4 * time.Second

// judgeStop is called just before servers stop.
func (w *world) judgeStop(stopping []*server) {
	for _, s := range stopping {
		if !s.runs() {
			continue
		}
		if s.primary {
			w.harm("%s stops as the primary, and loses writes", s.id)
		}
		copies := w.copies(s)
		left := slices.DeleteFunc(slices.Clone(copies), func(other *server) bool {
			return slices.Contains(stopping, other) || !other.runs() && (other.crashed.IsZero() || time.Since(other.crashed) > unseenFor)
		})
		if 2*len(left) <= len(copies) {
			w.harm("the stop of %s leaves %d of %d copies", s.id, len(left), len(copies))
		}
	}
}

func (w *world) reboot(b *box) {
	if b.down {
		return
	}
	on := w.where(func(s *server) bool { return s.on == b })
	w.note("%s reboots", b.name)
	w.judgeStop(on)
	if b.ofPlane && slices.ContainsFunc(w.machines, func(other *box) bool { return other.ofPlane && other.down }) {
		w.harm("%s is the second machine of the control plane that is down", b.name)
	}
	b.down, b.reboots = true, b.reboots+1
	for _, s := range on {
		for _, a := range s.actions {
			if !a.state.Phase.Ended() {
				a.state = wire.State{Phase: wire.PhaseFailed, Error: json.RawMessage(`{"code":"lost","message":"the agent has ended"}`)}
			}
		}
	}
	w.after(time.Duration(5+w.random.IntN(20))*time.Second, func() { w.boot(b) })
}

func (w *world) boot(b *box) {
	if b.staysDown {
		return
	}
	b.down, b.boot, b.needsReboot = false, b.boot+1, false
	for _, s := range w.where(func(s *server) bool { return s.on == b }) {
		w.restart(s)
	}
}

func (w *world) restart(s *server) {
	s.stopped = true
	w.after(time.Duration(1+w.random.IntN(5))*time.Second, func() { s.stopped, s.starts = false, s.starts+1 })
}

// handOver reports whether the server is no primary afterwards.
func (w *world) handOver(s *server) bool {
	heirs := slices.DeleteFunc(w.copies(s), func(other *server) bool { return other == s || !other.runs() || other.leftFor != "" })
	if s.primary && len(heirs) > 0 {
		heir := heirs[w.random.IntN(len(heirs))]
		w.note("%s hands over to %s", s.id, heir.id)
		s.primary, heir.primary = false, true
	}
	return !s.primary
}

const newVersion = 2

// act does what the real agent does at the end of an action, and returns the payload. It ignores the argument held.
func (w *world) act(s *server, kind, run string) (payload map[string]any, ok bool) {
	sharing := w.where(func(other *server) bool {
		return other.on == s.on && other.version == s.version && *s.version < newVersion
	})
	if (kind == record.ActionHandOver || kind == record.ActionLeave || record.StartsServer(kind)) && !w.handOver(s) {
		return nil, false
	}
	switch kind {
	case record.ActionLeave:
		s.leftFor = run
	case record.ActionRejoin:
		s.leftFor = ""
	case record.ActionReboot:
		w.after(200*time.Millisecond, func() { w.reboot(s.on) })
	case record.ActionPreparePatch:
		return map[string]any{"needed": !s.on.patched}, true
	case record.ActionPatch:
		s.on.patched, s.on.needsReboot = true, s.on.needsReboot || !s.on.patched
	case record.ActionPrepareUpgrade:
		paths := []string{}
		for _, other := range sharing {
			if other != s {
				paths = append(paths, other.key().Path())
			}
		}
		return map[string]any{"needed": len(sharing) > 0, "versions": map[string]string{}, "neighbours": paths}, true
	case record.ActionRestart:
		sharing = []*server{s}
		fallthrough
	case record.ActionUpgrade:
		w.judgeStop(sharing)
		for _, other := range sharing {
			w.restart(other)
		}
		if kind == record.ActionUpgrade {
			*s.version = newVersion
		}
	}
	return nil, true
}

func (w *world) reach(ctx context.Context, at wire.Agent) (*server, error) {
	s := w.server(strings.TrimPrefix(at.URL, "http://"))
	if s.on.down {
		return nil, fmt.Errorf("%w: no route to host", wire.ErrNotSent)
	}
	return s, ctx.Err()
}

func (w *world) Post(ctx context.Context, at wire.Agent, request wire.ActionRequest, _ time.Duration) (wire.Action, error) {
	w.mu.Lock()
	s, err := w.reach(ctx, at)
	switch {
	case err != nil:
	case request.Metadata[wire.MetaJournal] != s.journalID():
		err = &wire.Fenced{Reason: wire.FencedJournal, Message: "another journal"}
	case s.actions[request.ID] != nil:
		err = wire.ErrExists
	default:
		err = w.fence(at.URL, request.Metadata)
	}
	if err != nil {
		w.mu.Unlock()
		return wire.Action{}, err
	}
	action, takes := &fakeAction{request: request, state: wire.State{Phase: wire.PhaseRunning}}, 100*time.Millisecond
	if request.Kind == record.ActionHandOver {
		takes += w.handOverAtLeast + time.Duration(w.random.Int64N(int64(w.handOverTakes)))
	}
	s.actions[request.ID] = action
	w.note("%s: %s %s for run %s", s.id, strings.TrimPrefix(request.Kind, record.ActionPrefix), request.Args, shortID(request.Metadata[wire.MetaRun]))
	w.after(takes, func() {
		if action.state.Phase.Ended() {
			return
		}
		payload, ok := w.act(s, request.Kind, request.Metadata[wire.MetaRun])
		action.state.Phase = wire.PhaseDone
		action.state.Payload, _ = json.Marshal(payload)
		if !ok {
			action.state = wire.State{Phase: wire.PhaseFailed, Error: json.RawMessage(`{"code":"failed","message":"no member can take over"}`)}
		}
	})
	w.mu.Unlock()
	w.onAction(s, request)
	return wire.Action{ID: request.ID}, nil
}

func shortID(id string) string { return id[max(len(id)-4, 0):] }

func (w *world) Get(ctx context.Context, at wire.Agent, id string, wait time.Duration) (wire.Action, error) {
	for timeout := time.After(wait); ; {
		w.mu.Lock()
		s, err := w.reach(ctx, at)
		if err != nil || s.actions[id] == nil {
			w.mu.Unlock()
			return wire.Action{}, cmp.Or(err, wire.ErrNotFound)
		}
		answer, changed := wire.Action{ID: id, Kind: s.actions[id].request.Kind, State: s.actions[id].state, Metadata: s.actions[id].request.Metadata}, w.changed
		w.mu.Unlock()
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

func (w *world) Cancel(ctx context.Context, at wire.Agent, id string, _ wire.CancelRequest) (wire.CancelAnswer, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	s, err := w.reach(ctx, at)
	if err != nil {
		return wire.CancelAnswer{}, err
	}
	if s.actions[id] == nil {
		s.actions[id] = &fakeAction{state: wire.State{Phase: wire.PhaseFailed, Error: json.RawMessage(`{"code":"never_started","message":"cancelled before it came"}`)}}
	}
	return wire.CancelAnswer{ID: id, State: s.actions[id].state}, nil
}

func (s *server) journalID() string { return "j" + strconv.Itoa(s.journal) }

func (s *server) kinds() []string {
	return slices.DeleteFunc(slices.Clone(record.BuiltinActions), func(kind string) bool { return kind == s.forbids || kind == record.ActionCheckStart })
}

var effects = map[string]string{record.ActionLeave: "stop", record.ActionRestart: "restart", record.ActionUpgrade: "restart", record.ActionReboot: "reboot",
	record.ActionHandOver: "none", record.ActionRejoin: "none", record.ActionPatch: "none", record.ActionPreparePatch: "none", record.ActionPrepareUpgrade: "none"}

// report returns the facts of a server, as in its key.
func (w *world) report(s *server) membership.Node {
	n := membership.Node{NodeID: s.id, ClusterID: s.cluster, AgentURL: "http://" + s.id, JournalID: s.journalID(), Kinds: s.kinds(), Status: "UNAVAILABLE",
		Machine: s.on.name, BootID: s.on.name + "-" + strconv.Itoa(s.on.boot), WasHealthy: true, Effects: effects,
		Upkeep: &record.Upkeep{Neighbours: slices.Clone(s.claims), ControlPlane: s.on.ofPlane, Caveats: s.caveats, LeftFor: s.leftFor, BootTS: new(time.Unix(int64(s.on.boot), 0))}}
	if s.on.needsReboot {
		n.Upkeep.NeedsReboot = "a new kernel"
	}
	for _, other := range w.beside(s) {
		named := record.Neighbour{Cluster: other.cluster, Node: other.id}
		if other.version == s.version {
			named.Actions = []string{record.ActionUpgrade}
		}
		n.Upkeep.Neighbours = append(n.Upkeep.Neighbours, named)
	}
	if s.unpaired {
		n.Upkeep.Neighbours = nil
	}
	if s.runs() {
		n.Status, n.Role, n.StartID = "HEALTHY", map[bool]string{true: "PRIMARY", false: "SECONDARY"}[s.primary], strconv.Itoa(s.starts)
		n.Shards = []membership.Shard{{ID: s.shard, Role: n.Role, MinHealthyCopies: len(w.copies(s))/2 + 1}}
		if s.cluster == w.primariesVoteIn {
			n.Upkeep.VotingShard = "votes"
		}
		if s.cluster == w.primariesVoteIn && s.primary {
			n.Shards = append(n.Shards, membership.Shard{ID: "votes", Role: n.Role, MinHealthyCopies: 2})
		}
		if s.leftFor != "" {
			n.Status = "UNHEALTHY"
		}
	}
	return n
}

func (w *world) NodeInfo(ctx context.Context, at wire.Agent) (wire.NodeInfo, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	s, err := w.reach(ctx, at)
	if err != nil {
		return wire.NodeInfo{}, err
	}
	n := w.report(s)
	info := wire.NodeInfo{NodeID: s.id, ClusterID: s.cluster, JournalID: n.JournalID, NodeStatus: wire.FormatStatus(n.Status, ""), Role: n.Role, OneProbe: true,
		StartID: n.StartID, BootID: n.BootID, Shards: []wire.Shard{}}
	for _, shard := range n.Shards {
		role := map[bool]string{true: `"Primary"`, false: `"Secondary"`}[s.primary]
		info.Shards = append(info.Shards, wire.Shard{ID: shard.ID, Role: json.RawMessage(role), MinHealthyCopies: shard.MinHealthyCopies})
	}
	info.Upkeep, err = json.Marshal(n.Upkeep)
	return info, err
}

func (w *world) ActionsInfo(ctx context.Context, at wire.Agent) (wire.ActionsInfo, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	s, err := w.reach(ctx, at)
	if err != nil {
		return wire.ActionsInfo{}, err
	}
	return wire.ActionsInfo{Kinds: s.kinds()}, nil
}

// watch delivers the keys of the agents that run, and then each change.
func (w *world) watch(ctx context.Context, deliver func(membership.Update) error) error {
	known := map[*server]membership.Change{}
	for first := true; ; first = false {
		update := membership.Update{Complete: first}
		w.mu.Lock()
		for _, s := range w.servers {
			now := membership.Change{Node: w.report(s), Gone: s.on.down}
			if !reflect.DeepEqual(now, known[s]) && !(now.Gone && (first || known[s].Gone)) {
				update.Changes = append(update.Changes, now)
			}
			known[s] = now
		}
		changed := w.changed
		w.mu.Unlock()
		if first || len(update.Changes) > 0 {
			if err := deliver(update); err != nil {
				return err
			}
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil
		}
	}
}

// redundancy checks the control plane, which has a replica on each machine with ofPlane.
func (w *world) redundancy(context.Context) *record.Redundancy {
	w.mu.Lock()
	defer w.mu.Unlock()
	r, gap := &record.Redundancy{}, record.RedundancyGap{Part: record.PartEtcd}
	for _, b := range w.machines {
		if b.ofPlane && b.down {
			gap.Down = append(gap.Down, b.name)
		} else if b.ofPlane {
			r.Replicas++
		}
	}
	if r.Replicas < 3 {
		r.Gaps = append(r.Gaps, gap)
	}
	return r
}
