// Package config reads the configuration of the control plane and of agents.
//
// A file is decoded strictly, with the rules for values that playbooks have: everything that is wrong with it is reported
// at once, each problem with file, line, column and key. A key that is a single value or a list of strings can also be
// set by a flag or an environment variable. A flag has precedence over the environment, the environment over the file,
// the file over the default. The configuration that is returned is complete and checked.
package config

import (
	"errors"
	"fmt"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/internal/cmdline"

	"github.com/spf13/pflag"

	"github.com/replicante-io/playbooks/internal/yamltree"
)

// Core configures one replica of the control plane.
type Core struct {
	Name       string     `key:"name" usage:"name of this replica (default: the host name)"`
	API        API        `key:"api" usage:"where the program serves HTTP"`
	TLS        TLS        `key:"tls" usage:"the certificate of the replica, and the roots that it trusts"`
	CA         CA         `key:"ca" usage:"the built-in certificate authority, with which nodes enrol"`
	Metrics    Metrics    `key:"metrics" usage:"where the program serves its metrics"`
	Auth       Auth       `key:"auth" usage:"who callers are, and what they may do"`
	Etcd       Etcd       `key:"etcd" usage:"the etcd to use"`
	Store      Store      `key:"store" usage:"the primary store to use"`
	Runs       Runs       `key:"runs" usage:"how long runs are kept"`
	Audit      Audit      `key:"audit" usage:"how long audit entries are kept"`
	Membership Membership `key:"membership" usage:"what happens to nodes that disappear"`
	Notify     []Hook     `key:"notify" only:"file" usage:"the hooks that receive the events of runs"`
	Log        Log        `key:"log" usage:"what is logged"`
}

// API is where a program serves HTTP, and the URL under which others reach it.
type API struct {
	Listen    string `key:"listen" usage:"address to serve HTTP on"`
	Advertise string `key:"advertise" usage:"URL that replicas use to reach this program (default: the listen address, with https:// where tls is set)"`
	Insecure  bool   `key:"insecure" usage:"allow a listen address that other machines can reach, without tls"`
	// Hosts are names under which clients reach the address besides that of Advertise: of a load balancer, for example.
	Hosts []string `key:"hosts" usage:"more host names that clients may use, such as a load balancer's"`
}

// ListenNone is the api.listen of an agent that opens no port. It is reached through the connection that it holds to a replica.
const ListenNone = "none"

// TLS names the files with what a program proves itself with to others of its installation, and whom it trusts. If one is set, all
// are.
type TLS struct {
	CertFile string `key:"cert_file" usage:"file with the program's certificate, followed by its intermediate certificates"`
	KeyFile  string `key:"key_file" usage:"file with the key of the certificate"`
	CAFile   string `key:"ca_file" usage:"file with the trusted root certificates"`
	Mode     string `key:"mode" choices:"required optional" usage:"required, or optional during a change to TLS; optional also accepts plain connections and callers without a login"`
}

// Files are those for connections to a server of others. None has to be set.
type Files struct {
	CertFile string `key:"cert_file" usage:"file with the client certificate, if the server asks for one"`
	KeyFile  string `key:"key_file" usage:"file with the key of the certificate"`
	CAFile   string `key:"ca_file" usage:"file with the trusted root certificates (default: those of the system)"`
}

// CA names the files of the authority that issues and renews certificates. Both are set, or neither.
type CA struct {
	CertFile string `key:"cert_file" usage:"file with the issuing certificate of the built-in authority and its root: issuing.crt"`
	KeyFile  string `key:"key_file" usage:"file with the issuing key: issuing.key"`
}

// Metrics is where a program serves its metrics besides its API.
type Metrics struct {
	Listen string `key:"listen" usage:"second address, which serves only /metrics, /healthz and /readyz, without TLS"`
}

// Etcd is the etcd to use, and the prefix of keys in it.
type Etcd struct {
	Endpoints    []string      `key:"endpoints" usage:"URLs of etcd 3.4 or newer; without any, a replica with SQLite embeds one"`
	Prefix       string        `key:"prefix" usage:"prefix of every key in etcd; one per installation"`
	LeaseTTL     time.Duration `key:"lease_ttl" usage:"how long etcd keeps the keys of a program that has stopped answering"`
	Username     string        `key:"username" usage:"user name for etcd"`
	PasswordFile string        `key:"password_file" usage:"file with the password for etcd"`
	TLS          Files         `key:"tls" usage:"the files for etcd, if its URLs begin with https:// (default: those of tls)"`
}

// Store is the primary store to use.
type Store struct {
	URL      string `key:"url" usage:"URL of the primary store: mongodb://…?replicaSet=…, or sqlite:///… for a single replica"`
	Database string `key:"database" usage:"name of the database in MongoDB"`
	TLS      Files  `key:"tls" usage:"the files for MongoDB, if its URL has tls=true (default: those of tls)"`
}

// Runs configures how long runs are kept.
type Runs struct {
	FinishedTTL time.Duration `key:"finished_ttl" usage:"how long a run is kept after its finish_ts; at least 1h"`
}

// Audit configures how long the audit is kept.
type Audit struct {
	TTL time.Duration `key:"ttl" usage:"how long an audit entry is kept; at least 1h"`
}

// Membership configures what happens to nodes that disappear.
type Membership struct {
	Grace       time.Duration `key:"grace" usage:"how long a node may be gone before it counts as removed"`
	ForgetAfter time.Duration `key:"forget_after" usage:"how long a node may be gone before it is forgotten, unless it has a copy"`
}

// Log configures what is logged, and in which format.
type Log struct {
	Level  string `key:"level" choices:"trace debug info warn error" usage:"trace, debug, info, warn or error"`
	Format string `key:"format" choices:"text json" usage:"text or json"`
	// Warnings are what is wrong with the configuration although a program starts with it, since earlier versions did. Logger logs them.
	Warnings []string
}

// Agent configures the agent of one node.
type Agent struct {
	Node Node `key:"node" usage:"the node that the agent runs on"`
	API  API  `key:"api" usage:"where the program serves HTTP"`
	TLS  TLS  `key:"tls" usage:"the certificate of the agent, and the roots that it trusts"`
	// Replicas are where the agent gets its certificate, and the next ones.
	Replicas   []string           `key:"replicas" usage:"URLs of the replicas that issue the agent's certificate"`
	Etcd       Etcd               `key:"etcd" usage:"the etcd to use"`
	DataDir    string             `key:"data_dir" usage:"directory of the agent's journal; never copy or restore it"`
	Actions    map[string]Command `key:"actions" only:"file" pattern:"action" usage:"the commands that the agent runs, besides those in actions_dir; a step names one as its action"`
	ActionsDir string             `key:"actions_dir" only:"file" usage:"folder with more actions, one for each executable file or NAME.yaml (default: actions.d beside this file)"`
	Secrets    map[string]Secret  `key:"secrets" only:"file" pattern:"action" usage:"the secrets that playbooks name as ${secret('NAME')}, by name; only this node's commands get their values"`
	Output     Output             `key:"output" usage:"how much of the output of commands is kept in data_dir"`
	Probe      *Probe             `key:"probe" only:"file" usage:"the command that prints the facts of the node"`                              // nil: none
	Datastore  *Datastore         `key:"datastore" only:"file" usage:"the datastore of the node: its driver, and what the agent may do to it"` // nil: none
	Health     *Health            `key:"health" only:"file" usage:"readings, and the expressions that make facts of them"`                     // nil: none
	Log        Log                `key:"log" usage:"what is logged"`
	// Notes name the files in ActionsDir that may be meant as actions, and are none.
	Notes []string
}

// Node is the node that an agent runs on.
type Node struct {
	ID         string         `key:"id" pattern:"id" usage:"id of the node, unique in its cluster"`
	Cluster    string         `key:"cluster" pattern:"id" usage:"id of the cluster"`
	Attributes map[string]any `key:"attributes" only:"file" usage:"any mapping; expressions see it as node.attributes"`
}

// Command is a command that an agent may run.
type Command struct {
	Command []string      `key:"command" need:"write for example command: [/path/to/program, argument]" usage:"the program, with its arguments"`
	Timeout time.Duration `key:"timeout" usage:"how long it may take (default: the timeout of the step)"`                                                                                                                                                                         // 0: the timeout of the request
	User    string        `key:"user" usage:"the user that it runs as, by name or number; the agent must then run as root. Only /etc/passwd and /etc/group are read: for users and groups from LDAP or SSSD, begin the command with runuser instead (default: the agent's user)"` // "": the agent's own user
	Effect  string        `key:"effect" choices:"none restart reboot stop" empty:"unset" usage:"what it does to the node's service: none, restart (the datastore), reboot (the machine) or stop (the datastore stays down). Without it, runs guess from the action's name"`
	Daemon  bool          `key:"daemon" usage:"the command starts a server: the action ends with the command, and the server stays"`

	Args     cmdline.Arguments `key:"args" pattern:"argument" usage:"the arguments that the command has as ${args.NAME}"`
	ReadOnly bool              `key:"read_only" usage:"it changes nothing, so replictl exec may run it"`
	// Check refuses a command from actions_dir whose files others can write by now. It is nil for other commands.
	Check func() error
}

// Secret is where the value of a secret is: exactly one of its fields is set.
type Secret struct {
	File       string `key:"file" usage:"a file with the value, read whenever a command starts"`
	Env        string `key:"env" usage:"an environment variable of the agent with the value; no command inherits it"`
	Credential string `key:"credential" usage:"a systemd credential with the value: LoadCredential= in the unit of the agent"`
}

// Probe is the command that reports the state of the node.
type Probe struct {
	Command  []string          `key:"command" need:"write for example command: [/path/to/program, argument]" usage:"the program, with its arguments"`
	Interval time.Duration     `key:"interval" usage:"the longest time between two probes (default: 5s)"`
	Timeout  time.Duration     `key:"timeout" usage:"how long it may take (default: 10s)"`
	Env      map[string]string `key:"env" usage:"variables for the command"`
	Secrets  map[string]string `key:"secrets" usage:"more variables, each with the name of the secret that is its value; the values are hidden in what the command prints"`
}

// LoadCore reads the configuration of a replica from a file, the environment (REPLICORE_…) and the flags of CoreFlags. The
// file may be "" and flags nil. The error lists everything that is wrong.
func LoadCore(file string, flags *pflag.FlagSet) (Core, error) {
	core := defaultCore()
	s := &source{file: file, env: "REPLICORE_", flags: flags}
	if err := s.load(&core); err != nil {
		return Core{}, err
	}
	core.Log.Warnings = s.warnings
	if core.Name == "" {
		core.Name, _ = os.Hostname()
	}
	core.API.complete(core.TLS)
	core.Etcd.complete(core.TLS)
	core.Store.complete(core.TLS)
	core.Auth.complete()
	for i := range core.Notify {
		core.Notify[i].complete()
	}
	core.check(s)
	return core, s.err()
}

func defaultCore() Core {
	return Core{
		API:        API{Listen: "127.0.0.1:16016"},
		TLS:        TLS{Mode: TLSRequired},
		Auth:       Auth{OIDC: OIDC{Scopes: []string{"profile", "email"}, GroupsClaim: "groups"}},
		Etcd:       Etcd{Prefix: "/replicante", LeaseTTL: 5 * time.Second},
		Store:      Store{Database: "replicante"},
		Runs:       Runs{FinishedTTL: 336 * time.Hour},
		Audit:      Audit{TTL: 2160 * time.Hour},
		Membership: Membership{Grace: 30 * time.Second, ForgetAfter: 72 * time.Hour},
		Log:        Log{Level: "info", Format: "text"},
	}
}

// LoadStore is LoadCore for programs that use only the primary store: the rest may be missing or wrong.
func LoadStore(file string, flags *pflag.FlagSet) (Core, error) {
	core := defaultCore()
	s := &source{file: file, env: "REPLICORE_", flags: flags}
	if err := s.load(&core); err != nil {
		return Core{}, err
	}
	core.Log.Warnings = s.warnings
	core.Store.complete(core.TLS)
	core.Store.check(s)
	core.Runs.check(s)
	core.Audit.check(s)
	core.Log.check(s)
	return core, s.err()
}

// LoadAgent is LoadCore for the configuration of an agent. Its environment variables start with REPLIAGENT_.
func LoadAgent(file string, flags *pflag.FlagSet) (Agent, error) {
	agent := defaultAgent()
	s := &source{file: file, env: "REPLIAGENT_", flags: flags}
	if err := s.load(&agent); err != nil {
		return Agent{}, err
	}
	agent.Log.Warnings = s.warnings
	agent.API.complete(agent.TLS)
	agent.Etcd.complete(agent.TLS)
	if agent.Probe != nil && !s.given("probe.interval") {
		agent.Probe.Interval = 5 * time.Second
	}
	if agent.Probe != nil && !s.given("probe.timeout") {
		agent.Probe.Timeout = 10 * time.Second
	}
	agent.Datastore.complete(s)
	agent.Health.complete(s)
	agent.readActionsDir(s)
	agent.check(s)
	return agent, s.err()
}

func defaultAgent() Agent {
	return Agent{
		API:     API{Listen: "127.0.0.1:16018"},
		TLS:     TLS{Mode: TLSRequired},
		Etcd:    Etcd{Prefix: "/replicante", LeaseTTL: 10 * time.Second},
		DataDir: "/var/lib/replicante-agent",
		Output:  Output{MaxSize: "256MiB", TTL: 24 * time.Hour},
		Log:     Log{Level: "info", Format: "text"},
	}
}

// CoreFlags adds the flags of a replica: store.url is --store-url.
func CoreFlags(flags *pflag.FlagSet) { addFlags(flags, defaultCore()) }

// CheckAgent is LoadAgent, which also refuses what an agent starts with only because earlier versions did.
func CheckAgent(file string, flags *pflag.FlagSet) error {
	agent, err := LoadAgent(file, flags)
	if err == nil && len(agent.Log.Warnings) > 0 {
		err = errors.New(strings.Join(agent.Log.Warnings, "\n"))
	}
	return err
}

// AgentFlags adds the flags of an agent.
func AgentFlags(flags *pflag.FlagSet) { addFlags(flags, defaultAgent()) }

// Password reads the password file, if there is one.
func (e Etcd) Password() (string, error) {
	if e.PasswordFile == "" {
		return "", nil
	}
	data, err := os.ReadFile(e.PasswordFile)
	if err != nil {
		return "", fmt.Errorf("read etcd.password_file: %w", err)
	}
	return yamltree.Trim(string(data)), nil
}

// EmbedsEtcd reports whether the replica runs an etcd of its own.
func (c *Core) EmbedsEtcd() bool { return len(c.Etcd.Endpoints) == 0 && c.Store.File() != "" }

// File returns the file of a store in SQLite, or "" for another store.
func (c Store) File() string {
	u, err := url.Parse(c.URL)
	if err != nil || u.Scheme != "sqlite" {
		return ""
	}
	if u.Opaque != "" {
		path, _ := url.PathUnescape(u.Opaque)
		return path
	}
	return u.Path
}

// Names are the names under which clients reach the API: host names, addresses and URLs.
func (a *API) Names() []string { return append([]string{a.Listen, a.Advertise}, a.Hosts...) }

func (a *API) complete(t TLS) {
	if host, _, ok := splitListen(a.Listen); ok && a.Advertise == "" && !everywhere(host) {
		a.Advertise = t.Scheme() + a.Listen
	}
	a.Advertise = strings.TrimRight(a.Advertise, "/")
}

func (e *Etcd) complete(t TLS) {
	e.Prefix = strings.TrimRight(e.Prefix, "/")
	for i, endpoint := range e.Endpoints {
		e.Endpoints[i] = strings.TrimRight(strings.TrimSpace(endpoint), "/")
	}
	if e.TLS == (Files{}) && e.usesTLS() {
		e.TLS = t.files()
	}
}
