package membership

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/replicante-io/playbooks/internal/etcd"
)

// removeTimeout is how long an agent that leaves, and a relay that stops, wait for a key to be removed.
const removeTimeout = 2 * time.Second

// heirPatience is the shortest time for which a refused agent leaves the node to the other one after that has gone: it may only restart.
var heirPatience = time.Minute

// RegistrarConfig is what a Registrar needs.
type RegistrarConfig struct {
	Client *clientv3.Client
	Prefix string        // of the installation
	TTL    time.Duration // of the lease, in whole seconds
	Node   Node
	Log    hclog.Logger
	// Report is called with "" when the node is registered, and else with why it is not; away is true if etcd cannot be used. It may
	// be nil.
	Report func(problem string, away bool)
}

// Registrar keeps the key of one node alive.
type Registrar struct {
	client  *clientv3.Client
	self    Node // as configured; its ids and journal are final
	key     string
	ttl     time.Duration
	log     hclog.Logger
	report  func(problem string, away bool)
	shared  *shared       // of a relayedKey; nil: it has a lease and a watch of its own
	changed chan struct{} // holds one token after a change of the key or of its value; for Run
	*keyValue

	registration registration // only Run, or the work of a relayedKey, uses it
}

// NewRegistrar returns a Registrar that does not register yet.
func NewRegistrar(c RegistrarConfig) *Registrar {
	changed := make(chan struct{}, 1)
	r := newRegistrar(c, func() { signal(changed) })
	r.changed = changed
	return r
}

func newRegistrar(c RegistrarConfig, updated func()) *Registrar {
	if c.Report == nil {
		c.Report = func(string, bool) {}
	}
	r := &Registrar{
		client:   c.Client,
		self:     c.Node,
		key:      key(c.Prefix, c.Node.ClusterID, c.Node.NodeID),
		ttl:      c.TTL,
		log:      c.Log.Named("membership").With("node", c.Node.NodeID, "cluster", c.Node.ClusterID),
		report:   c.Report,
		keyValue: &keyValue{node: c.Node, updated: updated},
	}
	r.registration = registration{registrar: r, leases: map[clientv3.LeaseID]bool{},
		outage: etcd.OutageLog{Log: r.log, Down: "cannot register the node; trying again", Up: "registers the node again"}}
	return r
}

// Update changes the value of the key; of several updates the last one counts. Another status, role, start_id or boot_id is written as
// soon as it can be, anything else at most once in a quietPeriod, and lags alone in a lagPeriod. The ids and the journal stay what they were.
func (r *Registrar) Update(n Node) { r.update(n, false) }

// UpdateAtOnce is Update for a change that is rare, whatever it changes.
func (r *Registrar) UpdateAtOnce(n Node) { r.update(n, true) }

func (r *Registrar) update(n Node, atOnce bool) {
	n.NodeID, n.ClusterID, n.JournalID, n.MachineID = r.self.NodeID, r.self.ClusterID, r.self.JournalID, r.self.MachineID
	n.Connection = r.self.Connection
	r.keyValue.update(n, atOnce)
}

// Run keeps the key in etcd until ctx ends, then removes it and returns nil. It puts the key again whenever it is lost:
// with its lease, with etcd's data, or because somebody deleted it. An older key of the same journal and machine, which an
// earlier process of this agent left behind, is taken over at once. A key of another journal or machine is never
// overwritten, nor is one that was put over ours: Run logs that, announces this agent as refused, and waits until the key
// has been gone for a while (see inheritsAt). Run returns an error only for a node that cannot have a key.
func (r *Registrar) Run(ctx context.Context) error {
	if err := r.check(); err != nil {
		return err
	}
	defer follow(etcd.Follower{Client: r.client, Key: r.key, Log: r.log}, func(etcd.Batch) { signal(r.changed) })()
	backoff := etcd.NewBackoff()
	for ctx.Err() == nil {
		began := time.Now()
		err := etcd.Hold(ctx, r.client, r.ttl, r.keep)
		if ctx.Err() != nil {
			break
		}
		r.registration.failed(err)
		if time.Since(began) > 2*r.ttl {
			backoff.Reset()
		}
		backoff.Wait(ctx)
	}
	return nil
}

// check fails for a node that cannot have a key.
func (r *Registrar) check() error {
	if err := checkID(r.self.NodeID); err != nil {
		return fmt.Errorf("register node: the node id %w", err)
	}
	if err := checkID(r.self.ClusterID); err != nil {
		return fmt.Errorf("register node: the cluster id %w", err)
	}
	if _, err := r.value(maxValue); err != nil {
		return fmt.Errorf("register node: %w", err)
	}
	return nil
}

// keep keeps the key on this lease until ctx ends.
func (r *Registrar) keep(ctx context.Context, lease clientv3.LeaseID) error {
	for g := &r.registration; ; {
		if err := g.settle(ctx, lease); err != nil {
			return err
		}
		var inherits <-chan time.Time
		if !g.vacant.IsZero() {
			inherits = time.After(time.Until(g.inheritsAt()))
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-r.changed:
		case <-inherits:
		}
	}
}

// follow runs f until stop is called.
func follow(f etcd.Follower, deliver func(etcd.Batch)) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var following sync.WaitGroup
	following.Go(func() {
		_ = f.Run(ctx, func(batch etcd.Batch) error { // does not fail
			deliver(batch)
			return nil
		})
	})
	return func() {
		cancel()
		following.Wait()
	}
}

// Remove removes the key that this registrar has put, if it still is the one that it put. It tries again until ctx ends.
func (r *Registrar) Remove(ctx context.Context) {
	for backoff := etcd.NewBackoff(); !r.registration.remove(ctx) && backoff.Wait(ctx); {
	}
}

// signal puts a token into a channel that holds one, unless it holds one already.
func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// registration is what a Registrar knows of its key while it runs.
type registration struct {
	registrar *Registrar
	leases    map[clientv3.LeaseID]bool
	sent      []byte       // the value that was put last
	revision  int64        // with which it was put; 0: not known, as etcd did not answer
	held      bool         // the key was once put by this registration
	replaced  string       // boot ID of the agent whose key was taken over; "": none, or it is not known
	refused   bool         // it was logged that the key belongs to another agent
	announced announcement // that this agent is refused
	rival     bool         // by an agent on another machine, or with this agent's journal
	refusedAt time.Time    // when the refusal began
	vacant    time.Time    // since when the node has no key, while this agent is refused; zero: it has one
	outage    etcd.OutageLog
}

// announcement is the key that names this agent as refused. It is zero if there is none, or if it is not known whether there is one.
type announcement struct {
	lease    clientv3.LeaseID
	revision int64
}

func (g *registration) failed(err error) {
	g.outage.Failed(err)
	g.registrar.report(err.Error(), true)
}

// settle returns once the key is on this lease, or is known to be another agent's. It fails if ctx ends, or the lease is gone.
func (g *registration) settle(ctx context.Context, lease clientv3.LeaseID) error {
	g.leases[lease] = true
	backoff := etcd.NewBackoff()
	for {
		again, err := g.put(ctx, lease)
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if errors.Is(err, rpctypes.ErrLeaseNotFound) {
			return err // a new lease is needed: the next renewal would fail too
		}
		if err != nil {
			g.failed(err)
		} else {
			g.outage.Succeeded()
		}
		if err == nil && !again {
			return nil
		}
		if !backoff.Wait(ctx) {
			return context.Cause(ctx)
		}
	}
}

// inheritsAt returns when a refused agent may take the vacant node: it waits for as long as it has been refused. The replacement of a dead machine
// was refused only until a lease ended. A clone that has run beside its original for hours must not get the node during a reboot.
func (g *registration) inheritsAt() time.Time {
	return g.vacant.Add(max(heirPatience, g.vacant.Sub(g.refusedAt)))
}

// put reads the key once and puts it if it may and must. again means that somebody else changed it in between.
func (g *registration) put(ctx context.Context, lease clientv3.LeaseID) (again bool, err error) {
	r := g.registrar
	if r.shared != nil {
		defer r.shared.enter(ctx)()
	}
	ctx, cancel := context.WithTimeout(ctx, max(r.ttl/2, time.Second))
	defer cancel()
	value, err := r.value(maxValue)
	if err != nil {
		return false, err
	}
	answer, err := r.client.Get(ctx, r.key)
	if err != nil {
		return false, fmt.Errorf("read %s: %w", r.key, err)
	}
	var seen int64
	if len(answer.Kvs) == 0 && g.refused && g.rival {
		if g.vacant.IsZero() {
			g.vacant = time.Now()
		}
		if time.Now().Before(g.inheritsAt()) {
			return false, g.announce(ctx, lease)
		}
	}
	if len(answer.Kvs) == 1 {
		g.vacant = time.Time{}
		current := answer.Kvs[0]
		seen = current.ModRevision
		own := g.own(current)
		if own && clientv3.LeaseID(current.Lease) == lease && bytes.Equal(current.Value, value) {
			return false, nil
		}
		if !own {
			switch newer := g.compareConnections(current.Value); {
			case newer < 0:
				r.report("no longer registered through this connection: the agent has opened a newer one", false)
				return false, nil
			case newer == 0 && !g.mayReplace(current.Value):
				return false, g.announce(ctx, lease)
			}
		}
	}
	g.sent, g.revision = value, 0
	changes := []clientv3.Op{clientv3.OpPut(r.key, string(value), clientv3.WithLease(lease))}
	if !g.held || g.refused { // an earlier process of this agent may have been refused, too
		changes = append(changes, clientv3.OpDelete(refusedKey(r.key, &r.self)))
	}
	put, err := r.client.Txn(ctx).If(clientv3.Compare(clientv3.ModRevision(r.key), "=", seen)).Then(changes...).Commit()
	if err != nil {
		return false, fmt.Errorf("put %s: %w", r.key, err)
	}
	if !put.Succeeded {
		return true, nil
	}
	g.revision = put.Header.Revision
	if !g.held || g.refused {
		r.log.Info("node registered", "key", r.key)
		r.report("", false)
	}
	g.held, g.refused, g.announced, g.vacant = true, false, announcement{}, time.Time{}
	return false, nil
}

// announce puts the key that names this agent as refused, for as long as it waits.
func (g *registration) announce(ctx context.Context, lease clientv3.LeaseID) error {
	if g.announced.lease == lease {
		return nil
	}
	value, err := json.Marshal(refusal(&g.registrar.self))
	if err != nil {
		return fmt.Errorf("encode the refused agent: %w", err)
	}
	key := refusedKey(g.registrar.key, &g.registrar.self)
	g.announced = announcement{}
	put, err := g.registrar.client.Put(ctx, key, string(value), clientv3.WithLease(lease))
	if err != nil {
		return fmt.Errorf("put %s: %w", key, err)
	}
	g.announced = announcement{lease: lease, revision: put.Header.Revision}
	return nil
}

// withdraw removes the announcement, unless the same agent has announced itself again, through another relay.
func (g *registration) withdraw(ctx context.Context) error {
	key := refusedKey(g.registrar.key, &g.registrar.self)
	var same []clientv3.Cmp
	if g.announced.revision != 0 {
		same = append(same, clientv3.Compare(clientv3.ModRevision(key), "=", g.announced.revision))
	}
	if _, err := g.registrar.client.Txn(ctx).If(same...).Then(clientv3.OpDelete(key)).Commit(); err != nil {
		return fmt.Errorf("remove %s: %w", key, err)
	}
	g.refused, g.announced = false, announcement{}
	return nil
}

// own reports whether this registration has put the key. The lease says so, unless others have it too.
func (g *registration) own(current *mvccpb.KeyValue) bool {
	return g.leases[clientv3.LeaseID(current.Lease)] &&
		(g.registrar.shared == nil || current.ModRevision == g.revision || g.revision == 0 && bytes.Equal(current.Value, g.sent))
}

// remove removes the key if it is its own. It is false if etcd does not answer.
func (g *registration) remove(ctx context.Context) bool {
	r := g.registrar
	if r.shared != nil {
		defer r.shared.enter(ctx)()
	}
	ctx, cancel := context.WithTimeout(ctx, max(r.ttl/2, time.Second))
	defer cancel()
	if g.refused && g.withdraw(ctx) != nil {
		return false
	}
	answer, err := r.client.Get(ctx, r.key)
	if err != nil || len(answer.Kvs) == 0 || !g.own(answer.Kvs[0]) {
		return err == nil
	}
	_, err = r.client.Txn(ctx).
		If(clientv3.Compare(clientv3.ModRevision(r.key), "=", answer.Kvs[0].ModRevision)).Then(clientv3.OpDelete(r.key)).Commit()
	return err == nil
}

// compareConnections is positive if a key names an older connection of the same process of the agent, and negative if it names a newer
// one. It is 0 for any other key. The registration of an old connection may be slow, and must not undo that of the next.
func (g *registration) compareConnections(value []byte) int {
	own := &g.registrar.self
	var other Node
	if own.Connection == nil || json.Unmarshal(value, &other) != nil || other.Connection == nil ||
		other.JournalID != own.JournalID || other.MachineID != own.MachineID || other.BootID != own.BootID || !other.StartTS.Equal(own.StartTS) {
		return 0
	}
	return cmp.Compare(own.Connection.Number, other.Connection.Number)
}

// mayReplace reports whether a key that somebody else put may be overwritten: it is of this journal and machine, and this
// registration never had the key, so that whoever put it came before; or it is of a clone (see replacedByClone). Otherwise it
// logs, once, whose the key is.
func (g *registration) mayReplace(value []byte) bool {
	r := g.registrar
	var other Node
	err := json.Unmarshal(value, &other)
	sameJournal := err == nil && other.JournalID != "" && other.JournalID == r.self.JournalID
	otherMachine := err == nil && otherMachine(&other, &r.self)
	if sameJournal && !otherMachine && !g.held {
		g.replaced = other.BootID
		return true
	}
	if sameJournal && !otherMachine && g.replacedByClone(other.BootID) {
		r.log.Error("a clone of this machine has taken the place of this node; it is registered again: stop the agent of the clone", "agent_url", address(&other),
			"machine", other.Machine, "boot", other.BootID, "own_boot", r.self.BootID)
		return true
	}
	if g.refused {
		return false
	}
	// The id of a machine changes with the file of its journal. A new journal in the same boot is no clone, and need not wait for one.
	sameBoot := other.BootID != "" && other.BootID == r.self.BootID
	g.refused, g.refusedAt, g.rival = true, time.Now(), sameJournal || otherMachine && !sameBoot
	problem := "not registered: this node is registered by an agent with another journal; stop that agent, or give this one another node id"
	switch {
	case err != nil:
		problem = "not registered: the key of this node exists and cannot be read; delete it, or wait until it is gone"
	case sameJournal && otherMachine:
		problem = "not registered: this node is registered by another machine, and one of the two agents runs on a copy of the other's data directory; " +
			"stop that one, or give it another node id and an empty data directory"
	case sameJournal:
		problem = "no longer registered: another agent with this agent's own journal has put its key over ours; two agents run on one data directory or on a copy of it: stop one of them"
	}
	if otherMachine {
		problem += fmt.Sprintf(" (registered: %s; this one: %s)", describe(&other), describe(&r.self))
	}
	r.log.Error(problem, "key", r.key, "agent_url", address(&other), "journal", other.JournalID, "error", err)
	r.report(problem, false)
	return false
}

// replacedByClone reports whether an agent that seems to be ours after a reboot has put its key over ours. This machine is still running, so
// the other one is a clone that nothing but its boot tells apart. The clone learns that when we put our key again: an agent gives way to
// the one that it has replaced.
func (g *registration) replacedByClone(boot string) bool {
	own := g.registrar.self.BootID
	return g.held && own != "" && boot != "" && boot != own && boot != g.replaced
}
