// Package dev runs a whole installation in one process, for use on a laptop. It consists of an embedded etcd, one replica, and
// the agents of simulated nodes. The store is embedded by default. A private CA issues all certificates, and clients need a token.
//
// With a data directory, the installation survives even kill -9, because runs are in the store and actions are in the agents'
// journals. etcd starts empty every time, so a restart does not have to wait for old leases to expire.
package dev

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sync/errgroup"

	agentclient "github.com/replicante-io/playbooks/agent/client"
	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/cmd/internal/replica"
	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/internal/etcd/embedded"
	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/record"
)

// Cluster is the name of the cluster of demo nodes.
const Cluster = "demo"

const (
	name         = "dev" // the name of both the replica and the token
	installation = "dev" // the installation name in the certificates

	prefix   = "/replicante"
	database = "replicante" // the database name, if the store is MongoDB
	leaseTTL = 5 * time.Second
	// MaxAgents is how many agents one process may have.
	MaxAgents = 500
)

// Config says what the installation consists of.
type Config struct {
	Agents int
	Fleet  bool   // if true, the simulated clusters are added
	Data   string // the data directory; if empty, a temporary directory is used
	Listen string // must be a loopback address
	Store  string // URL of a primary store; "" for an embedded one
	// Etcd is an optional loopback address for the embedded etcd. Agents in other processes can register there without
	// certificates.
	Etcd    string
	Version string
	Log     hclog.Logger
	// Ready is called once, after the replica has become leader and all agents have registered. If Ready fails, Run returns.
	Ready func(Access) error
}

// Run runs the installation until ctx ends, and then returns nil.
func Run(ctx context.Context, c Config) (err error) {
	if !config.Loopback(c.Listen) {
		return fmt.Errorf("cannot listen on %s\n  replicore dev accepts only local connections.\n  Use a loopback address, such as 127.0.0.1:16016", c.Listen)
	}
	if c.Etcd != "" && !config.Loopback(c.Etcd) {
		return fmt.Errorf("etcd cannot listen on %s\n  replicore dev accepts only local connections.\n  Use a loopback address, such as 127.0.0.1:2379", c.Etcd)
	}
	if c.Agents < 0 || c.Agents > MaxAgents {
		return fmt.Errorf("cannot run %d agents\n  --agents must be at least 0 and at most %d", c.Agents, MaxAgents)
	}
	if c.Data == "" {
		if c.Data, err = os.MkdirTemp("", "replicore-dev-"); err != nil {
			return fmt.Errorf("make a data directory: %w", err)
		}
		defer func() { err = errors.Join(err, os.RemoveAll(c.Data)) }()
	} else if c.Data, err = filepath.Abs(c.Data); err != nil {
		return fmt.Errorf("find the data directory: %w", err)
	}
	unlock, err := lock(c.Data)
	if err != nil {
		return err
	}
	defer unlock()

	stores := &ownStore{unmarked: c.Store == "" && madeByFirstVersion(c.Data)}
	defer stores.release()
	authority, err := openAuthority(c.Data)
	if err != nil {
		return err
	}
	host, _, _ := net.SplitHostPort(c.Listen)
	tls, err := authority.issue(transport.Peer{Installation: installation, Controller: name}, c.Data, host)
	if err != nil {
		return err
	}
	token, err := tokenIn(c.Data)
	if err != nil {
		return err
	}
	etcd, err := c.startEtcd(ctx, tls)
	if err != nil {
		return err
	}
	defer etcd.Close()
	core := c.core(etcd.Endpoint, tls)
	credentials, err := replica.NewCredentials(core, c.Log)
	if err != nil {
		return err
	}
	var agents *agentclient.Client // if nil, the replica creates its own client
	if c.Etcd != "" {
		if agents, err = c.agentClient(core); err != nil {
			return err
		}
		defer agents.Close()
	}

	// Stop the replica first, while its dependencies are still running.
	work, working := errgroup.WithContext(context.WithoutCancel(ctx))
	working, stop := context.WithCancel(working)
	defer stop()
	leading, end := context.WithCancel(working)
	defer context.AfterFunc(ctx, end)()
	fleet, err := newFleet(c, authority, core.Etcd, credentials.Etcd)
	if err != nil {
		return err
	}
	defer fleet.Close()
	work.Go(func() error { return fleet.Run(working) })
	work.Go(func() error {
		select {
		case err := <-etcd.Err():
			return fmt.Errorf("the embedded etcd ended: %w", err)
		case <-working.Done():
			return nil
		}
	})
	work.Go(func() error {
		defer stop()
		serving := make(chan string, 1)
		work.Go(func() error {
			err := c.await(leading, serving)
			if err == nil {
				fleet.failOver(leading)
			}
			return err
		})
		return replica.New(replica.Config{Core: core, Credentials: credentials, Agents: agents, Alone: stores.alone(token, c.Data), Version: c.Version, Log: c.Log,
			Serving: func(url string) { serving <- url }}).Run(leading)
	})
	return work.Wait()
}

// startEtcd starts the embedded etcd. If c.Etcd is set, any local process can connect. Otherwise etcd requires a certificate.
func (c Config) startEtcd(ctx context.Context, tls config.TLS) (*embedded.Etcd, error) {
	dir := filepath.Join(c.Data, "etcd")
	if c.Etcd != "" {
		return embedded.Start(ctx, dir, c.Etcd)
	}
	return embedded.StartTLS(ctx, dir, "127.0.0.1:0", tls.CertFile, tls.KeyFile, tls.CAFile)
}

// agentClient returns the client for agents. External agents that register directly in etcd may have no certificates.
func (c Config) agentClient(core config.Core) (*agentclient.Client, error) {
	core.TLS.Mode = config.TLSOptional
	credentials, err := replica.NewCredentials(core, c.Log)
	if err != nil {
		return nil, err
	}
	return agentclient.New(agentclient.Config{TLS: credentials.Peers}), nil
}

// core returns the configuration of the replica.
func (c Config) core(etcd string, tls config.TLS) config.Core {
	url := c.Store
	if url == "" {
		url = "sqlite://" + filepath.Join(c.Data, "core.db")
	}
	everything := []string{"*"}
	return config.Core{
		Name:       name,
		API:        config.API{Listen: c.Listen},
		TLS:        tls,
		CA:         issuingIn(c.Data),
		Auth:       config.Auth{Bindings: []config.Binding{{Token: name, Role: string(record.RoleAdmin), Clusters: everything, Playbooks: everything}}},
		Etcd:       config.Etcd{Endpoints: []string{etcd}, Prefix: prefix, LeaseTTL: leaseTTL, TLS: config.Files{CertFile: tls.CertFile, KeyFile: tls.KeyFile, CAFile: tls.CAFile}},
		Store:      config.Store{URL: url, Database: database},
		Runs:       config.Runs{FinishedTTL: 14 * 24 * time.Hour},
		Audit:      config.Audit{TTL: 90 * 24 * time.Hour},
		Membership: config.Membership{Grace: 30 * time.Second, ForgetAfter: 72 * time.Hour},
	}
}

// await waits until the control plane is ready, and calls Ready.
func (c Config) await(ctx context.Context, serving <-chan string) error {
	var url string
	select {
	case url = <-serving:
	case <-ctx.Done():
		return nil
	}
	if c.Ready == nil {
		return nil
	}
	access, err := AccessTo(c.Data, url)
	if err != nil {
		return err
	}
	plane, err := access.Client()
	if err != nil {
		return err
	}
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for {
		if _, err := plane.Leader(ctx); err == nil && c.allPresent(ctx, plane) {
			err := storeExamples(ctx, plane, c.Data)
			if err == nil && c.Fleet {
				err = storeLabels(ctx, plane, c.Data)
			}
			if err != nil {
				if ctx.Err() != nil {
					return nil
				}
				return err
			}
			return c.Ready(access)
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return nil
		}
	}
}

// allPresent reports whether the control plane knows all agents of this process.
func (c Config) allPresent(ctx context.Context, plane *client.Client) bool {
	sizes := map[string]int{Cluster: c.Agents}
	for _, cluster := range c.simulated() {
		sizes[cluster.name] = len(cluster.members)
	}
	for cluster, size := range sizes {
		if size == 0 { // there is no such cluster
			continue
		}
		nodes, _ := plane.Nodes(ctx, cluster)
		if len(slices.DeleteFunc(nodes, func(n record.Node) bool { return !n.Present })) < size {
			return false
		}
	}
	return true
}

// lock creates the data directory, and locks it against other processes.
func lock(dir string) (unlock func(), err error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("make the data directory: %w", err)
	}
	unlock, err = lockFile(filepath.Join(dir, "lock"))
	if errors.Is(err, syscall.EWOULDBLOCK) {
		return nil, fmt.Errorf("another process uses %s\n  The directory is locked (%w).\n  Stop that process, or choose another directory with --data", dir, err)
	}
	if err != nil {
		return nil, fmt.Errorf("lock the data directory: %w", err)
	}
	return unlock, nil
}

// lockFile locks a file for this process.
func lockFile(path string) (unlock func(), err error) {
	file, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR|syscall.O_NOFOLLOW, 0o600)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		_ = file.Close()
		return nil, fmt.Errorf("lock %s: %w", path, err)
	}
	return func() { _ = file.Close() }, nil
}
