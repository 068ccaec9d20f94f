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

// removeTimeout is how long an agent or a relay that shuts down waits for a key to be removed.
const removeTimeout = 2 * time.Second

// Tests shorten these times.
var (
	// takeoverDelay is the least time that a refused agent waits before it takes over a vacant node. The other agent may only be restarting.
	takeoverDelay = time.Minute
	// cloneAfter is longer than the key of a dead agent lasts, even if its relay has died with it.
	cloneAfter = 2 * time.Minute
)

// RegistrarConfig configures a Registrar.
type RegistrarConfig struct {
	Client *clientv3.Client
	Prefix string        // the installation's key prefix in etcd
	TTL    time.Duration // the lease's TTL, in whole seconds
	Node   Node
	Log    hclog.Logger
	// Report, if set, is called with the reason why the node is not registered, or with "" when registration succeeds. away is true
	// if etcd is unavailable.
	Report func(problem string, away bool)
}

// Registrar keeps the key of one node alive.
type Registrar struct {
	client  *clientv3.Client
	self    Node // the node as configured; its IDs and journal never change
	key     string
	ttl     time.Duration
	log     hclog.Logger
	report  func(problem string, away bool)
	shared  *shared       // the relay's leases and watch; nil if the registrar has its own
	changed chan struct{} // wakes Run when the key or its desired value changes
	*keyValue

	registration registration // used only by Run or relayedKey.work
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
		outage: etcd.OutageLog{Log: r.log, Down: "cannot register the node; trying again", Up: "the node is registered again"}}
	return r
}

// Update sets the value of the key. The latest update wins. Urgent changes, such as a new status, role, start_id or boot_id, are
// written immediately. Other changes are written at most once per quietPeriod, and changes of lag alone once per lagPeriod. Update
// never changes the IDs or the journal.
func (r *Registrar) Update(n Node) { r.update(n, false) }

// UpdateAtOnce sets the value of the key without any delay. Use it only for rare changes.
func (r *Registrar) UpdateAtOnce(n Node) { r.update(n, true) }

func (r *Registrar) update(n Node, atOnce bool) {
	n.NodeID, n.ClusterID, n.JournalID, n.MachineID = r.self.NodeID, r.self.ClusterID, r.self.JournalID, r.self.MachineID
	n.Connection = r.self.Connection
	r.keyValue.update(n, atOnce)
}

// Run keeps the node's key in etcd until ctx ends, then removes the key and returns nil. It restores the key if the lease expires,
// etcd loses its data, or somebody deletes the key. It returns an error only if the node is invalid or too large.
//
// Run immediately takes over a key that an earlier process of this agent left behind (same journal and machine). It does not
// overwrite a key from another journal or machine, or a key that has replaced ours. Instead it logs the conflict, announces this
// agent as refused, and waits until that key has been gone for a while (see takeoverAt).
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

// check fails if the node's IDs are invalid or its value is too large.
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

// keep maintains the key on the given lease until ctx ends.
func (r *Registrar) keep(ctx context.Context, lease clientv3.LeaseID) error {
	for g := &r.registration; ; {
		if err := g.settle(ctx, lease); err != nil {
			return err
		}
		var takeover <-chan time.Time
		if at, may := g.takeoverAt(); may {
			takeover = time.After(time.Until(at))
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-r.changed:
		case <-takeover:
		}
	}
}

// follow runs f until stop is called.
func follow(f etcd.Follower, deliver func(etcd.Batch)) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var following sync.WaitGroup
	following.Go(func() {
		_ = f.Run(ctx, func(batch etcd.Batch) error { // the callback never returns an error
			deliver(batch)
			return nil
		})
	})
	return func() {
		cancel()
		following.Wait()
	}
}

// Remove deletes the node's key if it still belongs to this registrar. It retries until ctx ends.
func (r *Registrar) Remove(ctx context.Context) {
	for backoff := etcd.NewBackoff(); !r.registration.remove(ctx) && backoff.Wait(ctx); {
	}
}

// signal sends on a channel with a buffer of one, without blocking.
func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// registration is a running Registrar's state about its key.
type registration struct {
	registrar *Registrar
	leases    map[clientv3.LeaseID]bool
	sent      []byte       // the value that was put last
	revision  int64        // the revision of that put; 0 if etcd did not respond
	held      bool         // whether this registration has ever put the key
	replaced  string       // the boot ID of the agent whose key was taken over, if known
	refused   bool         // whether the key was found to belong to another agent
	announced announcement // the key that announces the refusal
	rival     bool         // whether the key's owner runs on another machine or uses this agent's journal
	refusedAt time.Time    // when the refusal began
	vacant    time.Time    // when the other agent's key disappeared; zero while it exists
	outage    etcd.OutageLog
}

// announcement identifies the key that marks this agent as refused. It is zero unless that key is known to exist.
type announcement struct {
	lease    clientv3.LeaseID
	revision int64
}

func (g *registration) failed(err error) {
	g.outage.Failed(err)
	g.registrar.report(err.Error(), true)
}

// settle retries until the key is on this lease, or is known to belong to another agent. It fails if ctx ends or the lease is gone.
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

// takeoverAt returns the time at which a refused agent may take over the vacant node. It returns false if the node is not vacant, or if
// this agent is a clone.
//
// A moved agent and a clone have the same files, and only the other agent's key tells them apart. The key of a dead machine soon expires.
// A key that has outlasted cloneAfter was kept alive, so both machines have run side by side, and only a person may choose between them.
func (g *registration) takeoverAt() (time.Time, bool) {
	beside := g.vacant.Sub(g.refusedAt)
	return g.vacant.Add(max(takeoverDelay, beside)), !g.vacant.IsZero() && beside < cloneAfter
}

// noteVacancy notes that the other agent's key has disappeared.
func (g *registration) noteVacancy() {
	if !g.vacant.IsZero() {
		return
	}
	g.vacant = time.Now()
	if _, may := g.takeoverAt(); !may {
		const problem = "not registered: the other agent of this node is gone, but it has run beside this one, so this machine may be a clone; " +
			"if this machine is to be the node, restart this agent"
		g.registrar.log.Error(problem, "key", g.registrar.key)
		g.registrar.report(problem, false)
	}
}

// put reads the key, and writes it if that is needed and allowed. again is true if another writer changed the key in between.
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
		g.noteVacancy()
		if at, may := g.takeoverAt(); !may || time.Now().Before(at) {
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
	// Delete this agent's refusal key. Do so on the first put too, because an earlier process of this agent may have been refused.
	if !g.held || g.refused {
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

// announce writes the key that marks this agent as refused. The key stays while the agent waits.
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

// own reports whether this registration wrote the key. An unshared lease is proof enough. On a relay's shared lease, the revision or the
// value must match too.
func (g *registration) own(current *mvccpb.KeyValue) bool {
	return g.leases[clientv3.LeaseID(current.Lease)] &&
		(g.registrar.shared == nil || current.ModRevision == g.revision || g.revision == 0 && bytes.Equal(current.Value, g.sent))
}

// remove deletes the key if this registration wrote it. It returns false if etcd does not respond.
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

// compareConnections compares our tunnel with the tunnel in a key from the same agent process. The result is positive if ours is
// newer, negative if ours is older, and 0 for unrelated keys. This keeps a slow registration on an old connection from overwriting a
// newer registration.
func (g *registration) compareConnections(value []byte) int {
	own := &g.registrar.self
	var other Node
	if own.Connection == nil || json.Unmarshal(value, &other) != nil || other.Connection == nil ||
		other.JournalID != own.JournalID || other.MachineID != own.MachineID || other.BootID != own.BootID || !other.StartTS.Equal(own.StartTS) {
		return 0
	}
	return cmp.Compare(own.Connection.Number, other.Connection.Number)
}

// mayReplace reports whether this agent may overwrite a key that it did not write. That is allowed in two cases, and both require
// the same journal and machine. Either this registration has never held the key, so an earlier process left it behind, or a clone
// wrote the key (see replacedByClone). Otherwise mayReplace records the refusal, and logs the key's owner once.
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
		r.log.Error("a clone of this machine overwrote this node's registration, which this agent now restores; stop the agent on the clone", "agent_url", address(&other),
			"machine", other.Machine, "boot", other.BootID, "own_boot", r.self.BootID)
		return true
	}
	if g.refused {
		return false
	}
	// A new journal file changes the machine ID. If the boot ID is the same, the other agent is not a clone, so no takeover delay applies.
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

// replacedByClone reports whether a clone has overwritten our key. The key seems to come from this machine after a reboot. But this
// machine is still running, so the writer must be a clone that differs only in its boot ID. When we write our key again, the clone
// backs off, because an agent yields to the agent that it replaced.
func (g *registration) replacedByClone(boot string) bool {
	own := g.registrar.self.BootID
	return g.held && own != "" && boot != "" && boot != own && boot != g.replaced
}
