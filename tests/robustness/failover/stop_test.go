//go:build integration

package failover

import (
	"fmt"
	"io"
	"net"
	"net/url"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/replicante-io/playbooks/internal/etcd/embedded"
	"github.com/replicante-io/playbooks/tests/robustness/cluster"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
)

// stopTimeout is how long a replica may take to exit after SIGTERM, even if etcd or the store is unreachable.
const stopTimeout = 8 * time.Second

// Replicas are stopped during a run, after they have lost etcd or the store. Either their connections are refused, or their traffic
// is dropped.
func TestAReplicaStopsWithinSecondsWhateverItCannotReach(t *testing.T) {
	t.Parallel()
	mongo, err := url.Parse(testenv.Mongo(t))
	if err != nil {
		t.Fatal(err)
	}
	works := func(*proxy) {}
	for _, c := range []struct {
		name        string
		etcd, store func(*proxy)
	}{
		{"nothing", works, works},
		{"etcd-refuses", (*proxy).refuse, works},
		{"etcd-does-not-answer", (*proxy).drop, works},
		{"store-refuses", works, (*proxy).refuse},
		{"store-does-not-answer", works, (*proxy).drop},
		{"neither-answers", (*proxy).drop, (*proxy).drop},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			etcd, err := embedded.Start(t.Context(), filepath.Join(t.TempDir(), "etcd"), "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(etcd.Close)
			toEtcd, toStore := newProxy(t, etcd.Clients[0].Addr().String()), newProxy(t, mongo.Host)
			in := start(t, cluster.Config{
				Endpoints: []string{"http://" + toEtcd.Addr().String()}, Agents: 1, LeaseTTL: 5 * time.Second,
				Store: fmt.Sprintf("mongodb://%s/?directConnection=true", toStore.Addr()), Database: "stop-" + uuid.NewString(),
			})
			in.startSteps(1, 50, "0.2")
			wait.Until(t, "an action starts", func() bool { return len(in.StartedOnce(in.file)) > 0 })

			c.etcd(toEtcd)
			c.store(toStore)
			<-time.After(time.Second) // give the replica time to notice
			replica := in.Replicas[0]
			if err := replica.Terminate(stopTimeout); err != nil || replica.ExitCode() != 0 {
				t.Errorf("it stopped with exit code %d: %v", replica.ExitCode(), err)
			}
		})
	}
}

// proxy forwards connections to a server, until it refuses them or drops their data.
type proxy struct {
	net.Listener
	to       string
	dropping atomic.Bool
	mu       sync.Mutex
	conns    []net.Conn
}

func newProxy(t *testing.T, to string) *proxy {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	p := &proxy{Listener: listener, to: to}
	var forwarding sync.WaitGroup
	t.Cleanup(func() {
		p.refuse()
		forwarding.Wait()
	})
	forwarding.Go(func() {
		for {
			near, err := listener.Accept()
			if err != nil {
				return
			}
			forwarding.Go(func() { p.forward(near) })
		}
	})
	return p
}

func (p *proxy) forward(near net.Conn) {
	far, err := net.Dial("tcp", p.to)
	if err != nil {
		_ = near.Close()
		return
	}
	p.mu.Lock()
	p.conns = append(p.conns, near, far)
	p.mu.Unlock()
	var both sync.WaitGroup
	one := func(to, from net.Conn) {
		_, _ = io.Copy(dropper{to, p}, from)
		_ = to.Close()
	}
	both.Go(func() { one(near, far) })
	both.Go(func() { one(far, near) })
	both.Wait()
}

// dropper is a writer that discards all data while proxy.dropping is set.
type dropper struct {
	io.Writer
	proxy *proxy
}

func (d dropper) Write(data []byte) (int, error) {
	if d.proxy.dropping.Load() {
		return len(data), nil
	}
	return d.Writer.Write(data)
}

func (p *proxy) refuse() {
	_ = p.Close()
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, conn := range p.conns {
		_ = conn.Close()
	}
}

func (p *proxy) drop() { p.dropping.Store(true) }
