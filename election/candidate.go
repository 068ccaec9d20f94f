// Package election elects one leader among the replicas, on etcd.
//
// A leader's context ends before another replica can lead, even if etcd is unreachable. The leader's own monotonic clock enforces this. A
// leader that shuts down finishes its work before it releases the lease, and its successor leads as soon as etcd reports the release.
//
// An old leader can still act too late if its process was suspended, its clock runs wrong, or it was wrongly declared dead (see
// failureDetector). Terms protect against these cases.
//
// The keys have the layout of etcd's client/v3/concurrency package, so that other tools can watch the election. That package itself
// is not used: its Campaign may return after losing its key or keep waiting after losing its lease, and its Session.Done fires late.
// Here a watch event is only a hint, and a candidate leads only after a linearizable read.
package election

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/replicante-io/playbooks/internal/etcd"
	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/internal/version"
)

// Leader is the value of an election key. Term is 0 until the leader has announced it.
type Leader struct {
	Name      string `json:"name"`
	Advertise string `json:"advertise"` // the URL of the replica's API
	Instance  string `json:"instance"`  // a unique ID for each process of the replica
	Term      int64  `json:"term"`
	Version   string `json:"version,omitempty"` // the program's version
	Release   int    `json:"release,omitempty"` // the number of the program's release; release 1 omits it
	Schema    int    `json:"schema,omitempty"`  // the latest store schema that the replica supports
	Tunnels   bool   `json:"tunnels,omitempty"` // always true; release 1 refuses agents without a port if a candidate omits it
}

// Config configures a Candidate.
type Config struct {
	Client    *clientv3.Client
	Prefix    string // the installation's key prefix in etcd
	Name      string
	Advertise string
	Instance  string
	Version   string
	Schema    int
	TTL       time.Duration          // the lease's TTL, in whole seconds
	TLS       *transport.Credentials // the credentials for calling other replicas; nil disables TLS
	Log       hclog.Logger
}

// Candidate campaigns until it is stopped.
type Candidate struct {
	client   *clientv3.Client
	prefix   string
	self     Leader
	ttl      time.Duration
	log      hclog.Logger
	queue    *queue
	detector *failureDetector
}

// New returns a Candidate that does not campaign yet.
func New(c Config) *Candidate {
	log := c.Log.Named("election")
	return &Candidate{
		client:   c.Client,
		prefix:   keysOf(c.Prefix),
		self:     Leader{Name: c.Name, Advertise: c.Advertise, Instance: c.Instance, Version: c.Version, Release: version.Release, Schema: c.Schema, Tunnels: true},
		ttl:      c.TTL,
		log:      log,
		queue:    newQueue(),
		detector: &failureDetector{client: c.Client, log: log, name: c.Name, instance: c.Instance, tls: c.TLS, silence: c.TTL},
	}
}

func keysOf(prefix string) string { return strings.TrimSuffix(prefix, "/") + "/election/controller/" }

// Candidates returns all who take part in the election under a prefix, for a caller that does not. An unreadable key counts, without a name.
func Candidates(ctx context.Context, client *clientv3.Client, prefix string) ([]Leader, error) {
	answer, err := client.Get(ctx, keysOf(prefix), clientv3.WithPrefix())
	if err != nil {
		return nil, err
	}
	all := make([]Leader, len(answer.Kvs))
	for i, key := range answer.Kvs {
		_ = json.Unmarshal(key.Value, &all[i])
	}
	return all, nil
}

// Leader returns the leader that etcd last reported, which may be outdated while etcd cannot be reached. It returns
// false while nobody leads, or Run is not running.
func (c *Candidate) Leader() (Leader, bool) { return c.queue.leader() }

// Others returns the other candidates, the leader included, as etcd last reported them.
func (c *Candidate) Others() []Leader { return c.queue.others(c.self.Instance) }

// All returns all candidates, the leader first, as etcd last reported them.
func (c *Candidate) All() []Leader { return c.queue.all() }

// Changed returns a channel that is closed at the next change, after which Leader may answer differently.
func (c *Candidate) Changed() <-chan struct{} { return c.queue.next() }

// Run campaigns until ctx ends, then withdraws and returns nil. It calls lead() each time this replica is elected.
//
// lead() must return when its context ends, and should log the context's cause. Leadership is released only after lead() has returned.
// If lead() returns on its own, Run also releases leadership, and campaigns again after a backoff. The backoff grows if leadership
// keeps ending quickly.
func (c *Candidate) Run(ctx context.Context, lead func(ctx context.Context, l *Leadership) error) error {
	following, stop := context.WithCancel(context.WithoutCancel(ctx))
	var follower sync.WaitGroup
	follower.Go(func() {
		f := etcd.Follower{Client: c.client, Key: c.prefix, Prefix: true, Log: c.log}
		_ = f.Run(following, c.queue.apply) // apply does not fail
	})
	defer follower.Wait()
	defer stop()

	outage := &etcd.OutageLog{Log: c.log, Down: "cannot take part in the election; trying again", Up: "rejoined the election"}
	backoff := etcd.NewBackoff()
	for ctx.Err() == nil {
		lasted, err := c.campaign(ctx, outage, lead)
		if ctx.Err() != nil {
			break
		}
		if err != nil {
			outage.Failed(err)
		}
		if lasted > c.ttl {
			backoff.Reset()
		}
		backoff.Wait(ctx)
	}
	return nil
}

// campaign enters the queue once, waits until it is first, and leads. It returns how long its key was in the queue. An error means
// that it could not enter the queue, or dropped out before it was elected.
func (c *Candidate) campaign(ctx context.Context, outage *etcd.OutageLog,
	lead func(ctx context.Context, l *Leadership) error) (lasted time.Duration, err error) {
	err = etcd.Hold(ctx, c.client, c.ttl, func(ctx context.Context, lease clientv3.LeaseID) error {
		own, err := c.enter(ctx, lease)
		if err != nil {
			return err
		}
		outage.Succeeded()
		entered := time.Now()
		defer func() { lasted = time.Since(entered) }()
		if err := c.wait(ctx, own); err != nil {
			return err
		}
		c.lead(ctx, own, lead)
		return nil
	})
	return lasted, err
}

// wait returns nil once the candidacy is first in the queue. Meanwhile it monitors the candidates ahead for failures.
func (c *Candidate) wait(ctx context.Context, own *candidacy) error {
	watching, stop := context.WithCancel(ctx)
	var detecting sync.WaitGroup
	detecting.Go(func() { c.detector.watch(watching, own) })
	defer detecting.Wait()
	defer stop()
	return own.waitUntilFirst(ctx)
}

// enter adds this candidate's key to the end of the queue. The key may exist even after an error, until its lease ends.
func (c *Candidate) enter(ctx context.Context, lease clientv3.LeaseID) (*candidacy, error) {
	value, err := json.Marshal(c.self)
	if err != nil {
		return nil, fmt.Errorf("encode election key: %w", err)
	}
	own := &candidacy{
		client: c.client, queue: c.queue, prefix: c.prefix, lease: lease,
		key: fmt.Sprintf("%s%x", c.prefix, int64(lease)), pause: max(c.ttl/3, 300*time.Millisecond), noticed: make(chan struct{}, 1),
	}
	ctx, cancel := context.WithTimeout(ctx, c.ttl)
	defer cancel()
	answer, err := c.client.Txn(ctx).
		If(clientv3.Compare(clientv3.CreateRevision(own.key), "=", 0)).
		Then(clientv3.OpPut(own.key, string(value), clientv3.WithLease(lease))).
		Commit()
	if err != nil {
		return nil, fmt.Errorf("put election key %s: %w", own.key, err)
	}
	if !answer.Succeeded {
		return nil, fmt.Errorf("put election key %s: it exists already", own.key)
	}
	own.created = answer.Header.Revision
	return own, nil
}
