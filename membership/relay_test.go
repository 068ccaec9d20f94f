package membership_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"regexp"
	"runtime/pprof"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-hclog"

	"github.com/replicante-io/playbooks/membership"
	"github.com/replicante-io/playbooks/tests/etcdtest"
	"github.com/replicante-io/playbooks/tests/wait"
)

// remote is an agent that registers through relays.
type remote struct {
	*membership.Remote
	log    *lockedBuffer
	cancel context.CancelFunc
	done   chan struct{}
	conns  chan net.Conn // the agent's ends of its connections, oldest first
	away   atomic.Bool   // if set, connecting fails
}

// registerThrough runs a Remote until it is stopped or the test ends. Each connection gets a new relay.
func (k *nodeKeys) registerThrough(n membership.Node, allowed func(cluster, node string) error) *remote {
	return k.registerAt(k.relay(), 3*time.Second, n, allowed)
}

// registerFor runs a Remote with the given lease_ttl.
func (k *nodeKeys) registerFor(ttl time.Duration, n membership.Node) *remote {
	return k.registerAt(k.relay(), ttl, n, everyNode)
}

// relay returns a function that creates a new relay on each call.
func (k *nodeKeys) relay() func() *membership.Relay {
	client, _ := etcdtest.Dial(k.t, k.cluster)
	return func() *membership.Relay { return membership.NewRelay(client, k.prefix, hclog.NewNullLogger()) }
}

// registerAt runs a Remote, and calls relay to get the relay for each connection.
func (k *nodeKeys) registerAt(relay func() *membership.Relay, ttl time.Duration, n membership.Node, allowed func(cluster, node string) error) *remote {
	r := &remote{log: &lockedBuffer{}, done: make(chan struct{}), conns: make(chan net.Conn, 100)}
	log := hclog.New(&hclog.LoggerOptions{Output: r.log})
	ctx, cancel := context.WithCancel(context.Background())
	r.cancel = cancel
	r.Remote = membership.NewRemote(membership.RemoteConfig{TTL: ttl, Node: n, Log: log,
		Connect: func(context.Context) (io.ReadWriteCloser, error) {
			if r.away.Load() {
				return nil, errors.New("there is no relay")
			}
			ours, theirs := net.Pipe()
			r.conns <- ours
			go func() { _ = relay().Serve(context.Background(), theirs, theirs, allowed) }()
			return ours, nil
		}})
	go func() {
		defer close(r.done)
		if err := r.Run(ctx); err != nil {
			k.t.Errorf("Run: %v", err)
		}
	}()
	k.t.Cleanup(func() { r.cancel(); <-r.done })
	return r
}

func everyNode(string, string) error { return nil }

// relayed checks that a key never disappears while it moves between relays.
func relayed(t *testing.T, k *nodeKeys) {
	p := k.watch()
	k.put("b", node("b"))
	r := k.registerThrough(node("a"), everyNode)
	first := k.registered(node("a"))
	want := node("a")
	want.Status = "HEALTHY"
	r.Update(want)
	k.registered(want)
	_ = (<-r.conns).Close()
	wait.Until(t, "another relay has the key", func() bool {
		_, lease, there := k.value("a")
		if !there {
			t.Fatal("the key was gone in between")
		}
		return lease != first
	})
	if _, err := k.etcd.Revoke(t.Context(), first); err != nil { // simulate the expiry of the lease
		t.Fatal(err)
	}
	if _, _, there := k.value("a"); !there {
		t.Error("the key has gone with the lease of the first relay")
	}
	if p.completes() > 1 {
		t.Error("the watcher has begun again")
	}
}

// relayedLeave checks that the key is removed when the agent stops.
func relayedLeave(t *testing.T, k *nodeKeys) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	client, _ := etcdtest.Dial(t, k.cluster)
	relay := membership.NewRelay(client, k.prefix, hclog.NewNullLogger())
	r := membership.NewRemote(membership.RemoteConfig{TTL: time.Minute, Node: node("a"), Log: hclog.NewNullLogger(),
		Connect: func(context.Context) (io.ReadWriteCloser, error) {
			ours, theirs := net.Pipe()
			go func() { _ = relay.Serve(context.Background(), theirs, theirs, everyNode) }()
			return ours, nil
		}})
	done := make(chan error, 1)
	go func() { done <- r.Run(ctx) }()
	k.registered(node("a"))
	cancel()
	if err := <-done; err != nil {
		t.Error(err)
	}
	if _, _, there := k.value("a"); there {
		t.Error("the key still exists after Run has returned")
	}
}

// relayRefuses checks that a refused agent logs the reason.
func relayRefuses(t *testing.T, k *nodeKeys) {
	r := k.registerThrough(node("a"), func(cluster, node string) error {
		return errors.New("the certificate is not for " + cluster + "/" + node)
	})
	wait.Until(t, "the agent logs why", func() bool {
		return strings.Contains(r.log.String(), "not registered: the certificate is not for orders/a")
	})
	if _, _, there := k.value("a"); there {
		t.Error("the node is registered")
	}
}

// relayedQuietly checks that an idle key needs only the goroutine that serves its connection.
func relayedQuietly(t *testing.T, k *nodeKeys) {
	relay := k.relay()()
	k.registerAt(func() *membership.Relay { return relay }, 3*time.Second, node("first"), everyNode) // starts the shared lease and watch
	k.registered(node("first"))
	k.registerAt(func() *membership.Relay {
		pprof.SetGoroutineLabels(pprof.WithLabels(t.Context(), pprof.Labels("serves", k.prefix))) // child goroutines inherit the label
		return relay
	}, 3*time.Second, node("second"), everyNode)
	k.registered(node("second"))
	labelled := regexp.MustCompile(`(?m)^(\d+) @.*\n# labels: \{"serves":"` + regexp.QuoteMeta(k.prefix) + `"\}`)
	wait.Until(t, "one goroutine serves the second node", func() bool {
		var profile strings.Builder
		_ = pprof.Lookup("goroutine").WriteTo(&profile, 1)
		stacks := labelled.FindAllStringSubmatch(profile.String(), -1)
		return len(stacks) == 1 && stacks[0][1] == "1"
	})
}

// relayedTogether checks that the nodes of one relay share a lease, and that each key still lasts only as long as its agent.
func relayedTogether(t *testing.T, k *nodeKeys) {
	client, _ := etcdtest.Dial(t, k.cluster)
	relay := membership.NewRelay(client, k.prefix, hclog.NewNullLogger())
	together := func() *membership.Relay { return relay }
	k.registerAt(together, 3*time.Second, node("stays"), everyNode)
	returns, vanishes := k.registerAt(together, 3*time.Second, node("returns"), everyNode), k.registerAt(together, 3*time.Second, node("vanishes"), everyNode)
	lease := k.registered(node("stays"))
	if k.registered(node("returns")) != lease || k.registered(node("vanishes")) != lease {
		t.Fatal("the nodes of one relay have different leases")
	}
	if left, err := k.etcd.TimeToLive(t.Context(), lease); err != nil || left.GrantedTTL < 90 {
		t.Errorf("the lease lasts for %d s, and an agent needs up to 50 to notice that its relay hangs: %v", left.GrantedTTL, err)
	}
	other := node("stays")
	other.JournalID = "another"
	refused := k.registerAt(together, 3*time.Second, other, everyNode)
	wait.Until(t, "an agent with another journal is refused", func() bool {
		return strings.Contains(refused.log.String(), "this node is registered by an agent with another journal")
	})
	refused.cancel() // otherwise the refused agent would take over the vacant key
	<-refused.done

	k.remove("stays")
	k.registered(node("stays"))

	_ = (<-returns.conns).Close()
	<-returns.conns // the agent has reconnected to the same relay
	vanishes.away.Store(true)
	_ = (<-vanishes.conns).Close()
	wait.Until(t, "the key of an agent that has vanished is gone", func() bool {
		_, _, there := k.value("vanishes")
		return !there
	})
	for _, id := range []string{"returns", "stays"} {
		if n, on, there := k.value(id); !there || on != lease || !cmp.Equal(n, node(id)) {
			t.Errorf("node %s: %+v on lease %x, there: %t", id, n, on, there)
		}
	}
	if _, err := k.etcd.Revoke(t.Context(), lease); err != nil {
		t.Fatal(err)
	}
	wait.Until(t, "another lease takes the place of a lost one", func() bool {
		_, on, there := k.value("returns")
		return there && on != lease
	})
}

// relayedLeaveWhileAway lets an agent leave during an etcd outage that is longer than its lease_ttl. A second agent keeps their
// shared lease alive.
func relayedLeaveWhileAway(t *testing.T, k *nodeKeys) {
	client, link := etcdtest.Dial(t, k.cluster)
	relay := membership.NewRelay(client, k.prefix, hclog.NewNullLogger())
	k.registerAt(func() *membership.Relay { return relay }, 3*time.Second, node("stays"), everyNode)
	lease := k.registered(node("stays"))
	ours, theirs := net.Pipe()
	ctx, stop := context.WithCancel(t.Context())
	var serving sync.WaitGroup
	defer serving.Wait()
	defer stop()
	serving.Go(func() { _ = relay.Serve(ctx, theirs, theirs, everyNode) })
	if _, err := fmt.Fprintln(ours, `{"node":{"node_id":"leaves","cluster_id":"orders"},"ttl":2}`); err != nil {
		t.Fatal(err)
	}
	if answer := bufio.NewScanner(ours); !answer.Scan() {
		t.Fatal(answer.Err())
	}
	link.Cut()
	if _, err := fmt.Fprintln(ours, `{"leave":true}`); err != nil {
		t.Fatal(err)
	}
	_, _ = io.Copy(io.Discard, ours) // until the relay closes the connection
	link.Heal()
	wait.Until(t, "the key of the agent that has left is gone", func() bool {
		_, _, there := k.value("leaves")
		return !there
	})
	// The other node may move to a new lease, if the outage interrupted one of its etcd calls.
	left, err := k.etcd.TimeToLive(t.Context(), lease)
	if _, _, there := k.value("stays"); err != nil || left.TTL <= 0 || !there {
		t.Errorf("want the key removed while its lease lasts and the other node stays; got %+v (%v), other node there: %t", left, err, there)
	}
}

// relayedRarely lets two agents go silent. The older agent must send a heartbeat within its lease_ttl, but the newer one need not.
func relayedRarely(t *testing.T, k *nodeKeys) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = listener.Close() }()
	client, _ := etcdtest.Dial(t, k.cluster)
	relay := membership.NewRelay(client, k.prefix, hclog.NewNullLogger())
	ctx, stop := context.WithCancel(t.Context())
	var serving sync.WaitGroup
	defer serving.Wait()
	defer stop()
	agent := func(id, keepalive string) (net.Conn, *bufio.Scanner) {
		conn, err := net.Dial("tcp", listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		accepted, err := listener.Accept()
		if err != nil {
			t.Fatal(err)
		}
		serving.Go(func() { _ = relay.Serve(ctx, accepted, accepted, everyNode) })
		// The relay gives etcd half of this lease for a write. On a busy machine, a second is not enough.
		if _, err := fmt.Fprintf(conn, `{"node":{"node_id":"%s","cluster_id":"orders"},"ttl":6%s}`+"\n", id, keepalive); err != nil {
			t.Fatal(err)
		}
		return conn, bufio.NewScanner(conn)
	}
	rare, answers := agent("rare", `,"keepalive":true`)
	defer func() { _ = rare.Close() }()
	allowed := func() bool { return strings.HasPrefix(answers.Text(), `{"next_ms":`) }
	if answers.Scan(); !allowed() {
		t.Errorf("the first answer: %q", answers.Text())
	}
	older, olderAnswers := agent("older", "")
	defer func() { _ = older.Close() }()
	for olderAnswers.Scan() {
		if olderAnswers.Text() != `{"registered":true}` {
			t.Errorf("the older agent is answered: %q", olderAnswers.Text())
		}
	}
	wait.Until(t, "the key of the older agent is gone", func() bool {
		_, _, there := k.value("older")
		return !there
	})
	if _, _, there := k.value("rare"); !there {
		t.Error("the other node is not registered")
	}
	if _, err := fmt.Fprintln(rare, "{}"); err != nil {
		t.Error(err)
	}
	for answers.Scan() && !allowed() {
	}
	if !allowed() {
		t.Errorf("the relay no longer answers: %v", answers.Err())
	}
}

func TestARelayThatStopsDoesNotWaitForAnAgentThatSendsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, stop := context.WithCancel(t.Context())
		ours, theirs := net.Pipe()
		defer func() { _ = ours.Close() }()
		time.AfterFunc(time.Second, stop)
		begun := time.Now()
		if err := membership.NewRelay(nil, "/test", hclog.NewNullLogger()).Serve(ctx, theirs, theirs, everyNode); err == nil {
			t.Error("it has registered a node")
		}
		if took := time.Since(begun); took != time.Second {
			t.Errorf("it returned after %s", took)
		}
	})
}
