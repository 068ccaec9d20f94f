// Package forwarder carries the requests between the agents of a shard, which never connect to each other. It keeps no state and needs no
// store, so a hand-over that has begun goes on under any leader, whatever has become of its run.
package forwarder

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/google/uuid"
	"golang.org/x/sync/errgroup"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/retry"
	"github.com/replicante-io/playbooks/record"
)

const (
	pollWait = 30 * time.Second
	// margin is the time for a request beyond what it waits for.
	margin = 5 * time.Second
	// maxTimeout, maxInFlight and maxReceivers bound the work that one agent can cause.
	maxTimeout   = time.Minute
	maxInFlight  = 64
	maxReceivers = 64
)

// Agents is the client for requests to agents.
type Agents interface {
	PollMembers(ctx context.Context, agent wire.Agent, poll wire.MemberPoll, wait time.Duration) ([]wire.MemberRequest, error)
	AskMember(ctx context.Context, agent wire.Agent, delivery wire.MemberDelivery) (wire.MemberAnswer, error)
}

// Config holds the dependencies of a Forwarder.
type Config struct {
	Agents Agents
	Term   record.Term
	// Known returns the nodes of a cluster.
	Known func(cluster string) []record.Node
	// InBatch reports whether a run works on a node.
	InBatch func(record.NodeKey) bool
}

// Forwarder polls each agent that reports Upkeep.Forwarding.
type Forwarder struct {
	Config
	metadata map[string]string
	wake     chan struct{} // buffers one signal

	mu      sync.Mutex // no other lock is taken while mu is held
	changed map[record.NodeKey]source
	// takesPart has the nodes that have reported Upkeep.Forwarding in this term. The facts of a status check that has timed out lack that.
	takesPart map[record.NodeKey]bool
}

// source identifies a running agent. The zero value stands for a node that is not polled.
type source struct {
	url     string
	started int64
}

// New returns a Forwarder. It does nothing until Run is called.
func New(c Config) *Forwarder {
	return &Forwarder{Config: c, wake: make(chan struct{}, 1), changed: map[record.NodeKey]source{}, takesPart: map[record.NodeKey]bool{},
		metadata: map[string]string{wire.MetaTerm: strconv.FormatInt(c.Term.Term, 10), wire.MetaInstallation: c.Term.Installation}}
}

// NodesChanged takes the changes of a cluster's nodes. It does not block.
func (f *Forwarder) NodesChanged(cluster string, present []record.Node, gone []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for i := range present {
		if n := &present[i]; forwards(n) {
			f.takesPart[n.Key()] = true
			f.changed[n.Key()] = source{n.AgentURL, cmp.Or(n.StartTS, new(time.Time)).UnixMilli()}
		}
	}
	for _, node := range gone {
		f.changed[record.NodeKey{Cluster: cluster, Node: node}] = source{}
	}
	if len(f.changed) > 0 {
		select {
		case f.wake <- struct{}{}:
		default:
		}
	}
}

func forwards(n *record.Node) bool { return n.Upkeep != nil && n.Upkeep.Forwarding }

// Run polls the agents until ctx ends.
func (f *Forwarder) Run(ctx context.Context) {
	type poller struct {
		source
		stop context.CancelFunc
	}
	var working sync.WaitGroup
	defer working.Wait()
	pollers := map[record.NodeKey]poller{}
	for {
		select {
		case <-ctx.Done():
			return
		case <-f.wake:
		}
		f.mu.Lock()
		changed := f.changed
		f.changed = map[record.NodeKey]source{}
		f.mu.Unlock()
		for key, from := range changed {
			old, polled := pollers[key]
			if old.source == from {
				continue
			}
			if polled {
				old.stop()
				delete(pollers, key)
			}
			if from != (source{}) {
				ctx, stop := context.WithCancel(ctx)
				pollers[key] = poller{from, stop}
				working.Go(func() { f.poll(ctx, wire.Agent{URL: from.url, Cluster: key.Cluster, Node: key.Node}) })
			}
		}
	}
}

// poll forwards the requests of one agent.
func (f *Forwarder) poll(ctx context.Context, sender wire.Agent) {
	var forwarding errgroup.Group
	defer func() { _ = forwarding.Wait() }()
	forwarding.SetLimit(maxInFlight)
	backoff := retry.New(50*time.Millisecond, time.Second)
	for session := uuid.NewString(); ctx.Err() == nil; {
		began := time.Now()
		asking, cancel := context.WithTimeout(ctx, pollWait+margin)
		requests, err := f.Agents.PollMembers(asking, sender, wire.MemberPoll{Metadata: f.metadata, Session: session}, pollWait)
		cancel()
		if err != nil || len(requests) == 0 && time.Since(began) < pollWait/2 {
			session = uuid.NewString() // the response may have had requests
			backoff.Wait(ctx)
			continue
		}
		backoff.Reset()
		for _, request := range requests {
			forwarding.Go(func() error {
				answers := map[string][]wire.MemberAnswer{request.ID: f.forward(ctx, sender, request)}
				answering, cancel := context.WithTimeout(ctx, margin)
				defer cancel()
				_, err := f.Agents.PollMembers(answering, sender, wire.MemberPoll{Metadata: f.metadata, Answers: answers}, 0)
				return err // the sender asks again
			})
		}
	}
}

// forward returns an answer for each receiver of a request. A request never leaves its sender's cluster.
func (f *Forwarder) forward(ctx context.Context, sender wire.Agent, request wire.MemberRequest) []wire.MemberAnswer {
	ctx, cancel := context.WithTimeout(ctx, time.Duration(min(request.TimeoutMS, maxTimeout.Milliseconds()))*time.Millisecond)
	defer cancel()
	allowed := !strings.HasPrefix(request.Kind, wire.MemberOrderPrefix) || f.InBatch(record.NodeKey{Cluster: sender.Cluster, Node: sender.Node})
	to := f.receivers(f.Known(sender.Cluster), sender.Node, request.To)
	answers := make([]wire.MemberAnswer, len(to))
	var asking sync.WaitGroup
	for i := range to {
		asking.Go(func() {
			var err error
			switch n := &to[i]; {
			case !allowed:
				err = errors.New("no run works on " + sender.Node)
			case !n.Present:
				err = errors.New("it does not report")
			case i >= maxReceivers:
				err = errors.New("the shard has more than " + strconv.Itoa(maxReceivers) + " other nodes")
			default:
				answers[i], err = f.Agents.AskMember(ctx, wire.Agent{URL: n.AgentURL, Cluster: n.ClusterID, Node: n.NodeID},
					wire.MemberDelivery{Metadata: f.metadata, From: sender.Node, Kind: request.Kind, Body: request.Body})
			}
			if err != nil {
				answers[i] = wire.MemberAnswer{Error: err.Error()}
			}
			answers[i].Node = to[i].NodeID
		})
	}
	asking.Wait()
	return answers
}

// receivers returns the named node, or else the other nodes that take requests and may belong to the sender's shard.
func (f *Forwarder) receivers(known []record.Node, sender, named string) []record.Node {
	f.mu.Lock()
	defer f.mu.Unlock()
	shard := ""
	if at := slices.IndexFunc(known, func(n record.Node) bool { return n.NodeID == sender }); at >= 0 {
		shard = known[at].WriteShard()
	}
	return slices.DeleteFunc(known, func(n record.Node) bool {
		if named != "" || n.NodeID == sender {
			return n.NodeID != named || n.NodeID == sender
		}
		return n.Disabled || !forwards(&n) && !f.takesPart[n.Key()] || shard != "" && n.WriteShard() != "" && n.WriteShard() != shard
	})
}
