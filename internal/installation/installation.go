// Package installation runs replicas on loopback, each in its own process. The processes exit when their parent does.
//
// replibench measures such replicas. The harness in tests/robustness/cluster adds etcd, MongoDB, agents and failpoints.
package installation

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/internal/freeport"
	"github.com/replicante-io/playbooks/internal/retry"
	"github.com/replicante-io/playbooks/internal/transport"
)

// Config describes the replicas of an installation.
type Config struct {
	Dir      string // directory for all files that the replicas write
	Programs string // the directory that contains the replicore binary
	Replicas int

	Store, Database string   // URL of the primary store, and the database in it
	Endpoints       []string // etcd endpoints
	LeaseTTL        time.Duration
	// EtcdYAML holds extra entries for the etcd mapping, and must start with a comma. ReplicaYAML is appended to the config file.
	EtcdYAML, ReplicaYAML string
	Env                   []string // added to the environment
	TLS                   bool
}

// Installation is a set of replicas.
type Installation struct {
	Config
	Replicas []*Member
	Client   *http.Client // for requests to the replicas

	Peers *Authority // issues the certificates of replicas, agents and Tester; nil without TLS
	Token string     // the admin token from LogIn; empty if no login is required
}

// Tester is the name in the replica certificate that the calling test or benchmark uses.
const Tester = "tester"

// Start starts the replicas and waits until all are serving. If it fails, it stops them all.
func Start(ctx context.Context, config Config) (*Installation, error) {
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
	roots, err := in.makeAuthority(ctx)
	if err != nil {
		return err
	}
	in.Client = transport.NewClient(transport.ClientConfig{DialTimeout: 5 * time.Second, NewConnections: true, ForPeople: true, Direct: true, TLS: roots})
	if err := in.StartReplicas(ctx, func(*Member) {}); err != nil || !in.TLS {
		return err
	}
	return in.LogIn(ctx)
}

// makeAuthority creates the CA in the field Peers, and returns client credentials that trust this CA. Without TLS it does nothing.
func (in *Installation) makeAuthority(ctx context.Context) (_ *transport.Credentials, err error) {
	if !in.TLS {
		return nil, nil
	}
	if in.Peers, err = NewAuthority(ctx, in.Programs, filepath.Join(in.Dir, "ca"), "test"); err != nil {
		return nil, err
	}
	if _, err := in.Peers.Issue(ctx, Tester); err != nil {
		return nil, err
	}
	return transport.NewCredentials(transport.TLSFiles{CAFile: in.Peers.Roots()}, nil)
}

// Stop kills the replicas.
func (in *Installation) Stop() {
	for _, m := range in.Replicas {
		if m.Running() {
			m.Kill()
		}
	}
}

// Servers returns the URLs of the replicas.
func (in *Installation) Servers() (urls []string) {
	for _, m := range in.Replicas {
		urls = append(urls, m.URL)
	}
	return urls
}

// URL returns the base URL for the server on the given port.
func (c *Config) URL(port int) string {
	if c.TLS {
		return fmt.Sprintf("https://127.0.0.1:%d", port)
	}
	return fmt.Sprintf("http://127.0.0.1:%d", port)
}

// NewMember describes a program whose output goes to <dir>/<name>.log. The program counts as serving once a GET of the probe path
// returns 200.
func (in *Installation) NewMember(name, program, probe string, port int, args ...string) *Member {
	m := &Member{Name: name, Port: port, URL: in.URL(port), Client: in.Client,
		Program: filepath.Join(in.Programs, program), Args: args, Env: in.Env, Log: filepath.Join(in.Dir, name+".log")}
	m.Serves = func(ctx context.Context) error {
		_, err := get(ctx, m.Client, m.URL+probe, "")
		return err
	}
	return m
}

// Configured writes yaml to <dir>/<name>.yaml, and returns a Member that runs with this config file.
func (in *Installation) Configured(name, program, probe string, port int, yaml string, args ...string) (*Member, error) {
	file := filepath.Join(in.Dir, name+".yaml")
	return in.NewMember(name, program, probe, port, append(args, "--config", file)...), os.WriteFile(file, []byte(yaml), 0o600)
}

// StartReplicas starts the replicas and waits until all are serving. It calls prepare() on each replica before starting it.
func (in *Installation) StartReplicas(ctx context.Context, prepare func(*Member)) error {
	for i := range in.Config.Replicas {
		m, err := in.newReplica(ctx, fmt.Sprintf("core-%d", i+1))
		if err != nil {
			return err
		}
		prepare(m)
		in.Replicas = append(in.Replicas, m)
		if err := m.Launch(); err != nil {
			return err
		}
	}
	for _, m := range in.Replicas {
		if err := m.WaitServing(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (in *Installation) newReplica(ctx context.Context, name string) (*Member, error) {
	port, err := freeport.Reserve()
	if err != nil {
		return nil, err
	}
	secure := ""
	if in.TLS {
		if secure, err = in.Peers.Issue(ctx, name); err != nil {
			return nil, err
		}
		secure += fmt.Sprintf("ca: {cert_file: %s/issuing.crt, key_file: %s/issuing.key}\n", in.Peers.Dir, in.Peers.Dir)
	}
	return in.Configured(name, "replicore", "/readyz", port, secure+fmt.Sprintf(`
name: %s
api: {listen: 127.0.0.1:%d}
etcd: {endpoints: [%s], lease_ttl: %s%s}
store: {url: "%s", database: %s}
membership: {grace: 15s}
log: {level: debug, format: json}
%s
`, name, port, strings.Join(in.Endpoints, ", "), in.LeaseTTL, in.EtcdYAML, in.Store, in.Database, in.ReplicaYAML), "server")
}

// LogIn creates the first admin token, and waits until every replica accepts it.
func (in *Installation) LogIn(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, StartTimeout)
	defer cancel()
	printed, err := exec.CommandContext(ctx, filepath.Join(in.Programs, "replicore"), "auth", "bootstrap", "--ttl", "24h",
		"--config", filepath.Join(in.Dir, in.Replicas[0].Name+".yaml")).Output()
	if err != nil {
		return fmt.Errorf("make the first token: %w", err)
	}
	in.Token = strings.TrimSpace(string(printed))
	for _, m := range in.Replicas {
		err := m.Until(ctx, time.Second/2, func() error { // poll slowly, because replicas count refused logins
			_, err := get(ctx, in.Client, m.URL+"/api/v1/whoami", in.Token)
			return err
		})
		if err != nil {
			return fmt.Errorf("%s does not accept the first token: %w", m.Name, err)
		}
	}
	return nil
}

// Leader waits until a replica reports that it leads, and returns it.
func (in *Installation) Leader(ctx context.Context) (*Member, error) {
	ctx, cancel := context.WithTimeout(ctx, StartTimeout)
	defer cancel()
	for {
		for _, m := range in.Replicas {
			var health struct{ Leading bool }
			getCtx, stop := context.WithTimeout(ctx, 500*time.Millisecond) // a frozen replica does not answer
			text, err := get(getCtx, m.Client, m.URL+"/healthz", "")
			stop()
			if err == nil && json.Unmarshal(text, &health) == nil && health.Leading {
				return m, nil
			}
		}
		if !retry.Sleep(ctx, 20*time.Millisecond) {
			return nil, fmt.Errorf("no replica leads: %w", ctx.Err())
		}
	}
}
