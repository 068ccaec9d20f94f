// Package cluster runs a whole installation on loopback. Each program runs in its own process, which tests can kill, freeze,
// disconnect and restart. The processes exit when the test process exits.
package cluster

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/replicante-io/playbooks/internal/installation"
)

// Config describes an installation.
type Config struct {
	Dir      string // directory for all files; may hold the data of an earlier installation
	Programs string // output directory of Build
	Previous string // optional directory with another version, which replicas and agents start with; see Member.Use
	Mongod   string // path of mongod; not needed if Store is set

	Etcds, Replicas, Mongods, Agents int

	Store     string   // URL of an external primary store, used instead of Mongods
	Database  string   // database name; default: replicante
	Endpoints []string // endpoints of an external etcd, used instead of Etcds
	// LeaseTTL is etcd.lease_ttl of the replicas.
	LeaseTTL time.Duration
	// AgentYAML returns extra configuration for an agent, such as its actions and its probe.
	AgentYAML func(id string) string
	// ReplicaYAML is extra configuration for each replica.
	ReplicaYAML string
	// Cluster is the datastore cluster of the agents' nodes; default: test.
	Cluster string
	// ClusterOf overrides Cluster. It returns the cluster of the agent with index i.
	ClusterOf func(i int) string
	// Env is added to the environment of replicas and agents.
	Env []string
	// Relayed lists the clusters whose agents register through the replicas instead of in etcd.
	Relayed []string
	// NoPort reports whether a node's agent uses "api.listen: none". If NoPort is nil, all agents have a port.
	NoPort func(cluster, node string) bool
	// TLS enables TLS for everything except MongoDB. Installation.Peers and Installation.ForEtcd issue the certificates.
	TLS bool
}

// Installation is a running installation.
type Installation struct {
	Config
	ReplicaSet *ReplicaSet // nil without Mongods
	Etcds      []*Member
	Replicas   []*Member
	Agents     []*Member
	Nodes      []string // ids, in the order of Agents

	// The certificate authorities, if TLS is on. Peers issues certificates for replicas, agents and the test client. ForEtcd issues
	// them for etcd and its clients.
	Peers, ForEtcd *Authority
	// Token is the administrator token that LogIn created. It is empty if the installation requires no login.
	Token string
}

// Tester is the name on the certificate that tests use. That certificate has the rights of a replica.
const Tester = installation.Tester

// Start starts an installation, and waits until all its programs are serving. On error, it leaves no process running.
func Start(ctx context.Context, config Config) (*Installation, error) {
	if config.Cluster == "" {
		config.Cluster = "test"
	}
	if config.Database == "" {
		config.Database = "replicante"
	}
	if config.ClusterOf == nil {
		config.ClusterOf = func(int) string { return config.Cluster }
	}
	if config.AgentYAML == nil {
		config.AgentYAML = func(string) string { return "" }
	}
	if config.NoPort == nil {
		config.NoPort = func(string, string) bool { return false }
	}
	in := &Installation{Config: config}
	if err := in.start(ctx); err != nil {
		in.Stop()
		return nil, err
	}
	return in, nil
}

func (in *Installation) start(ctx context.Context) error {
	if err := os.MkdirAll(in.Dir, 0o700); err != nil {
		return err
	}
	if in.TLS {
		if err := in.makeAuthorities(ctx); err != nil {
			return err
		}
	}
	var starting sync.WaitGroup
	var mongoErr, etcdErr error
	if in.Mongods > 0 {
		starting.Go(func() {
			in.ReplicaSet, mongoErr = StartReplicaSet(in.Mongod, filepath.Join(in.Dir, "mongo"), in.Mongods)
		})
	}
	starting.Go(func() { etcdErr = in.startEtcd(ctx) })
	starting.Wait()
	if err := errors.Join(mongoErr, etcdErr); err != nil {
		return err
	}
	if in.ReplicaSet != nil && in.Store == "" {
		in.Store = in.ReplicaSet.URL
	}
	if len(in.Endpoints) == 0 {
		in.Endpoints = urls(in.Etcds)
	}
	if err := in.startReplicas(ctx); err != nil {
		return err
	}
	if in.TLS {
		if err := in.LogIn(ctx); err != nil {
			return err
		}
	}
	return in.startAgents(ctx)
}

// Stop kills the installation's processes.
func (in *Installation) Stop() {
	var stopping sync.WaitGroup
	for _, members := range [][]*Member{in.Agents, in.Replicas, in.Etcds} {
		for _, m := range members {
			if m.Process != nil {
				stopping.Go(func() {
					m.Kill()
					_ = os.Remove(m.socket)
				})
			}
		}
	}
	stopping.Wait()
	if in.ReplicaSet != nil {
		in.ReplicaSet.Stop()
	}
}

// Servers are the URLs of the replicas.
func (in *Installation) Servers() []string { return urls(in.Replicas) }

func urls(members []*Member) []string {
	all := make([]string, len(members))
	for i, m := range members {
		all[i] = m.URL
	}
	return all
}

// base converts this installation to the type that internal/installation uses. Tests may change any field, so nothing is cached.
func (in *Installation) base() *installation.Installation {
	base := &installation.Installation{Client: http.DefaultClient, Config: installation.Config{
		Dir: in.Dir, Programs: in.Programs, Replicas: in.Config.Replicas, Store: in.Store, Database: in.Database, Endpoints: in.Endpoints,
		LeaseTTL: in.LeaseTTL, EtcdYAML: in.etcdFiles(), ReplicaYAML: in.ReplicaYAML, Env: in.Env, TLS: in.TLS,
	}}
	if in.TLS {
		base.Peers, base.Client = in.Peers.Authority, in.Peers.Client(Tester)
	}
	for _, m := range in.Replicas {
		base.Replicas = append(base.Replicas, m.Member)
	}
	return base
}

// adopt sets up a program's failpoint socket, and selects the version that the program starts with.
func (in *Installation) adopt(m *installation.Member) *Member {
	socket := filepath.Join(os.TempDir(), fmt.Sprintf("failpoints-%d-%d", os.Getpid(), m.Port)) // paths of sockets must be short
	m.Env = append([]string{"REPLICANTE_FAILPOINTS=" + socket}, m.Env...)
	member := &Member{m, control{func() *installation.Process { return m.Process }}, socket}
	if in.Previous != "" && filepath.Base(m.Program) != "etcd" {
		member.Use(in.Previous)
	}
	return member
}

func (in *Installation) startEtcd(ctx context.Context) error {
	var initial []string
	peers := make([]string, in.Config.Etcds)
	ports := make([]int, in.Config.Etcds)
	for i := range ports {
		port, err := FreePort()
		if err != nil {
			return err
		}
		peer, err := FreePort()
		if err != nil {
			return err
		}
		ports[i], peers[i] = port, fmt.Sprintf("http://127.0.0.1:%d", peer)
		initial = append(initial, fmt.Sprintf("etcd-%d=%s", i+1, peers[i]))
	}
	for i, port := range ports {
		name := fmt.Sprintf("etcd-%d", i+1)
		url := in.base().URL(port)
		secure, err := in.secureEtcd(ctx, name)
		if err != nil {
			return err
		}
		m := in.adopt(in.base().NewMember(name, "etcd", "/health", port, append(secure, "--name", name, "--data-dir", filepath.Join(in.Dir, name),
			"--listen-client-urls", url, "--advertise-client-urls", url,
			"--listen-peer-urls", peers[i], "--initial-advertise-peer-urls", peers[i],
			"--initial-cluster", strings.Join(initial, ","), "--heartbeat-interval", "100", "--election-timeout", "1000",
			"--log-level", "warn")...))
		if in.TLS {
			m.Client = in.ForEtcd.Client(Tester)
		}
		in.Etcds = append(in.Etcds, m)
		if err := m.Launch(); err != nil {
			return err
		}
	}
	return waitServing(ctx, in.Etcds)
}

func waitServing(ctx context.Context, members []*Member) error {
	for _, m := range members {
		if err := m.WaitServing(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (in *Installation) startReplicas(ctx context.Context) error {
	return in.base().StartReplicas(ctx, func(m *installation.Member) { in.Replicas = append(in.Replicas, in.adopt(m)) })
}

// NodeID returns the node ID of the agent with index i.
func NodeID(i int) string { return fmt.Sprintf("node-%02d", i+1) }

func (in *Installation) startAgents(ctx context.Context) error {
	for i := range in.Config.Agents {
		id := NodeID(i)
		m, err := in.launchAgent(ctx, "agent-"+id, in.ClusterOf(i), id, fmt.Sprintf("%c", 'a'+rune(i%3)), in.AgentYAML(id))
		if m != nil {
			in.Agents, in.Nodes = append(in.Agents, m), append(in.Nodes, id)
		}
		if err != nil {
			return err
		}
	}
	return waitServing(ctx, in.Agents)
}

// StartAgent starts an additional agent, and waits until it is serving. yaml is appended to the agent's config file. The caller must
// kill the agent, because Stop does not.
func (in *Installation) StartAgent(ctx context.Context, cluster, id, zone, yaml string) (*Member, error) {
	m, err := in.LaunchAgent(ctx, cluster, id, zone, yaml)
	if err == nil {
		err = m.WaitServing(ctx)
	}
	return m, err
}

// LaunchAgent starts an additional agent, but does not wait until it is serving.
func (in *Installation) LaunchAgent(ctx context.Context, cluster, id, zone, yaml string) (*Member, error) {
	return in.launchAgent(ctx, "agent-"+cluster+"-"+id, cluster, id, zone, yaml)
}

func (in *Installation) launchAgent(ctx context.Context, name, cluster, id, zone, yaml string) (*Member, error) {
	port, err := FreePort()
	if err != nil {
		return nil, err
	}
	secure, err := in.secureAgent(ctx, cluster+"/"+id)
	if err != nil {
		return nil, err
	}
	register := fmt.Sprintf("etcd: {endpoints: [%s], lease_ttl: 10s%s}", strings.Join(in.Endpoints, ", "), in.etcdFiles())
	listen, noPort := fmt.Sprintf("127.0.0.1:%d", port), in.NoPort(cluster, id)
	if noPort {
		listen = "none" // the port number is still used in the name of the failpoint socket
	}
	if noPort || slices.Contains(in.Relayed, cluster) {
		register = fmt.Sprintf("replicas: [%s]", strings.Join(in.Servers(), ", "))
	}
	configured, err := in.base().Configured(name, "repliagent", "/api/unstable/info/node", port, secure+fmt.Sprintf(`
node: {id: %s, cluster: %s, attributes: {zone: %s}}
api: {listen: %s}
%s
data_dir: %s
%s
`, id, cluster, zone, listen, register, filepath.Join(in.Dir, name), yaml))
	if err != nil {
		return nil, err
	}
	m := in.adopt(configured)
	if noPort {
		m.URL, m.Serves = "", func(context.Context) error { return m.Printed("node registered") }
		m.Use(in.Programs) // use the current version, because earlier agents cannot run without a port
	}
	return m, m.Launch()
}

// Leader waits until a replica reports that it leads, and returns it.
func (in *Installation) Leader(ctx context.Context) (*Member, error) {
	base := in.base()
	leader, err := base.Leader(ctx)
	if err != nil {
		return nil, err
	}
	return in.Replicas[slices.Index(base.Replicas, leader)], nil
}
