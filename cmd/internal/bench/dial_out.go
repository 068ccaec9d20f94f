package bench

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/cmd/internal/node"
	"github.com/replicante-io/playbooks/internal/agent"
	"github.com/replicante-io/playbooks/internal/agent/tunnel"
	"github.com/replicante-io/playbooks/internal/ca"
	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/membership"
)

// dialingAtOnce limits how many agents of a process open their first tunnel concurrently. The limit is needed because simulated
// agents share their CPUs with the replicas.
const dialingAtOnce = 8

// Part is a subset of a fleet whose agents dial the replicas instead of listening on a port. Each part runs in its own process,
// because every agent uses a file descriptor.
type Part struct {
	First, Nodes int // the index of the first node, and the number of nodes
	Clusters     int
	Command      string
	Replicas     []string
	Authority    string // directory of the certificate authority; empty without TLS
	Dir          string
	Version      string
}

// RunPart keeps the agents of a part connected until ctx ends, and then returns nil. It calls ready() with the base URL of the
// /starts endpoint, which counts the started actions.
func RunPart(ctx context.Context, p Part, log hclog.Logger, ready func(url string)) error {
	f, err := newFleet(ctx, FleetConfig{first: p.First, Nodes: p.Nodes, Cluster: "bench", Clusters: p.Clusters, Command: p.Command,
		Replicas: p.Replicas, Version: p.Version, Log: log})
	if err != nil {
		return err
	}
	credentials := func(int) (*transport.Credentials, error) { return nil, nil }
	if p.Authority != "" {
		if credentials, err = p.issuer(); err != nil {
			return fmt.Errorf("make the certificates of the nodes: %w", err)
		}
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return fmt.Errorf("listen for counts: %w", err)
	}
	work, ctx := errgroup.WithContext(ctx)
	work.Go(func() error { return node.Serve(ctx, listener, f.handler(), 1, nil, nil, log) })
	work.Go(func() error { return f.dialOut(ctx, credentials) })
	ready("http://" + listener.Addr().String())
	return work.Wait()
}

// issuer returns a function that issues a node's credentials. The function is not safe for concurrent use.
func (p Part) issuer() (func(i int) (*transport.Credentials, error), error) {
	authority, err := ca.Load(filepath.Join(p.Authority, "issuing.crt"), filepath.Join(p.Authority, "issuing.key"))
	if err != nil {
		return nil, err
	}
	key, requested, err := ca.NewRequest() // all certificates share one key, which does not affect the measurement
	if err != nil {
		return nil, err
	}
	request, err := x509.ParseCertificateRequest(requested)
	if err != nil {
		return nil, err
	}
	files := transport.TLSFiles{CertFile: filepath.Join(p.Dir, "node.crt"), KeyFile: filepath.Join(p.Dir, "node.key"),
		CAFile: filepath.Join(p.Authority, "ca.crt"), Self: func(transport.Peer) error { return nil }}
	if err := errors.Join(os.MkdirAll(p.Dir, 0o700), os.WriteFile(files.KeyFile, key, 0o600)); err != nil {
		return nil, err
	}
	return func(i int) (*transport.Credentials, error) {
		peer := transport.Peer{Cluster: clusterOf(i, "bench", p.Clusters), Node: nodeID(i)}
		certificate, err := authority.Issue(request, ca.Subject{Path: peer.URI().Path}, certificateLife, time.Now())
		if err != nil {
			return nil, err
		}
		if err := os.WriteFile(files.CertFile, certificate, 0o600); err != nil {
			return nil, err
		}
		return transport.NewCredentials(files, nil)
	}, nil
}

// dialOut starts agents that dial the replicas, and keeps them connected until ctx ends.
func (f *fleet) dialOut(ctx context.Context, credentials func(i int) (*transport.Credentials, error)) error {
	mux := http.NewServeMux() // shared, because a mux per agent would use more memory than the agent's connection
	agent.Mount(mux, "", func(r *http.Request) *agent.Agent { return f.agent(r, r.Host) })
	work, ctx := errgroup.WithContext(ctx)
	work.Go(func() error {
		dialing := semaphore.NewWeighted(dialingAtOnce)
		for n := 0; n < f.config.Nodes && dialing.Acquire(ctx, 1) == nil; n++ {
			own, err := credentials(f.config.first + n)
			if err != nil {
				return fmt.Errorf("make the certificate of a node: %w", err)
			}
			key := f.node(f.config.first+n, "")
			key.AgentURL = wire.NoPort
			dialer := tunnel.NewDialer(tunnel.DialerConfig{Replicas: f.config.Replicas, Cluster: key.ClusterID, Node: key.NodeID,
				MaxBody: agent.MaxBody, TLS: own, Log: hclog.NewNullLogger(),
				Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					r.Host = key.NodeID
					mux.ServeHTTP(w, r)
				})})
			dialed := sync.OnceFunc(func() { dialing.Release(1) })
			connect := func(ctx context.Context) (io.ReadWriteCloser, error) {
				conn, err := dialer.Connect(ctx)
				if err == nil {
					dialed()
				}
				return conn, err
			}
			remote := membership.NewRemote(membership.RemoteConfig{Connect: connect, Tunnels: true, TTL: relayTTL, Node: key,
				Log: hclog.NewNullLogger()})
			work.Go(func() error {
				defer dialer.Close()
				return remote.Run(ctx)
			})
		}
		return nil
	})
	return work.Wait()
}
