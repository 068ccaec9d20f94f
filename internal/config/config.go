// Package config reads the configuration of the control plane and of agents.
//
// Config files are decoded strictly, with the same YAML rules as playbooks. All problems are reported at once, each with its file,
// line, column and key. The returned configuration is validated, and has its defaults filled in.
//
// A key with a single value or a list of strings can also be set by a flag or an environment variable. The order of precedence is
// flag, environment, file, default.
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

	"github.com/replicante-io/playbooks/internal/textfile"
	"github.com/replicante-io/playbooks/internal/yamltree"
)

// Core configures one replica of the control plane.
type Core struct {
	Name       string     `key:"name" usage:"name of this replicore process (default: the host name)"`
	API        API        `key:"api" usage:"where the program serves HTTP"`
	TLS        TLS        `key:"tls" usage:"the certificate of the replicore process, and the roots that it trusts"`
	CA         CA         `key:"ca" usage:"the built-in certificate authority (CA), which issues certificates to nodes when they enrol"`
	Metrics    Metrics    `key:"metrics" usage:"where the program serves its metrics"`
	Auth       Auth       `key:"auth" usage:"authentication and authorization"`
	Etcd       Etcd       `key:"etcd" usage:"the connection to etcd"`
	Store      Store      `key:"store" usage:"the primary store to use"`
	Runs       Runs       `key:"runs" usage:"how long runs are kept"`
	Audit      Audit      `key:"audit" usage:"how long audit entries are kept"`
	Membership Membership `key:"membership" usage:"what happens to nodes that disappear"`
	Notify     []Hook     `key:"notify" empty:"unset" only:"file" usage:"the hooks that receive the events of runs"`
	Log        Log        `key:"log" usage:"what is logged"`
}

// API is where a program serves HTTP, and the URL under which others reach it.
type API struct {
	Listen    string   `key:"listen" usage:"address to serve HTTP on"`
	Advertise string   `key:"advertise" usage:"URL that replicore processes use to reach this program (default: the listen address, with https:// where tls is set)"`
	Insecure  bool     `key:"insecure" usage:"allow serving without TLS on an address that other machines can reach"`
	Hosts     []string `key:"hosts" empty:"unset" usage:"more host names that clients may use, such as a load balancer's"`
}

// ListenNone is the value of api.listen for an agent that opens no port. Such an agent is reached through its own connection to a replica.
const ListenNone = "none"

// TLS names the files for mutual TLS between replicas and agents. Either all three files are set, or none.
type TLS struct {
	CertFile string `key:"cert_file" usage:"file with the program's certificate, followed by its intermediate certificates"`
	KeyFile  string `key:"key_file" usage:"file with the certificate's private key"`
	CAFile   string `key:"ca_file" usage:"file with the trusted root certificates"`
	Mode     string `key:"mode" choices:"required optional" usage:"required or optional. In required mode, only TLS is accepted. Use optional mode while you migrate to TLS: it also accepts plain connections and callers without a login"`
}

// Files names the TLS files for connecting to an external server, such as etcd or MongoDB. All are optional.
type Files struct {
	CertFile string `key:"cert_file" usage:"file with the client certificate, if the server asks for one"`
	KeyFile  string `key:"key_file" usage:"file with the certificate's private key"`
	CAFile   string `key:"ca_file" usage:"file with the trusted root certificates (default: those of the system)"`
}

// CA names the files of the authority that issues and renews certificates. Both are set, or neither.
type CA struct {
	CertFile string `key:"cert_file" usage:"the built-in CA's issuing.crt file, which contains the issuing certificate and the root certificate"`
	KeyFile  string `key:"key_file" usage:"the built-in CA's issuing.key file, which contains the issuing key"`
}

// Metrics configures an additional listen address for metrics.
type Metrics struct {
	Listen string `key:"listen" usage:"second address, which serves only /metrics, /healthz and /readyz, without TLS and without a login"`
}

// Etcd configures the connection to etcd.
type Etcd struct {
	Endpoints    []string      `key:"endpoints" usage:"URLs of etcd 3.4 or newer (if no URL is set, a replicore process that uses SQLite runs an embedded etcd)"`
	Prefix       string        `key:"prefix" usage:"prefix of every key in etcd; installations that share an etcd need different prefixes"`
	LeaseTTL     time.Duration `key:"lease_ttl" usage:"how long etcd keeps the keys of a program that has stopped answering"`
	Username     string        `key:"username" usage:"user name for etcd"`
	PasswordFile string        `key:"password_file" usage:"file with the password for etcd"`
	TLS          Files         `key:"tls" usage:"TLS files for connecting to etcd, if its URLs begin with https:// (default: the files in the top-level tls section)"`
}

// DefaultDatabase is the default of store.database.
const DefaultDatabase = "replicante"

// Store is the primary store to use.
type Store struct {
	URL      string `key:"url" usage:"URL of the primary store: mongodb://…?replicaSet=…, or sqlite:///… for a single replicore process"`
	Database string `key:"database" usage:"name of the database in MongoDB"`
	TLS      Files  `key:"tls" usage:"TLS files for connecting to MongoDB, if its URL contains tls=true (default: the files in the top-level tls section)"`
}

// Runs configures how long runs are kept.
type Runs struct {
	FinishedTTL time.Duration `key:"finished_ttl" usage:"how long a finished run is kept, counted from its finish_ts; at least 1h"`
}

// Audit configures how long the audit is kept.
type Audit struct {
	TTL time.Duration `key:"ttl" usage:"how long an audit entry is kept; at least 1h"`
}

// Membership configures what happens to nodes that disappear.
type Membership struct {
	Grace       time.Duration `key:"grace" usage:"how long a node may be gone before it counts as removed"`
	ForgetAfter time.Duration `key:"forget_after" usage:"how long a node may be gone before it is forgotten. A node that holds a copy of the data is never forgotten automatically"`
}

// Log configures what is logged, and in which format.
type Log struct {
	Level  string `key:"level" choices:"trace debug info warn error" usage:"trace, debug, info, warn or error"`
	Format string `key:"format" choices:"text json" usage:"text or json"`
	// Warnings lists configuration problems that are tolerated, because an error would keep an upgraded program from starting. Logger logs them.
	Warnings []string
}

// Agent configures the agent of one node.
type Agent struct {
	Node       Node               `key:"node" usage:"the node that the agent runs on"`
	API        API                `key:"api" usage:"where the program serves HTTP"`
	TLS        TLS                `key:"tls" usage:"the certificate of the agent, and the roots that it trusts"`
	Replicas   []string           `key:"replicas" usage:"URLs of the replicore processes that the agent connects to and gets its certificate from"`
	Etcd       Etcd               `key:"etcd" usage:"the connection to etcd"`
	DataDir    string             `key:"data_dir" usage:"directory of the agent's journal; never copy or restore it"`
	Actions    map[string]Command `key:"actions" only:"file" pattern:"action" usage:"the commands that the agent may run, by name, in addition to the commands in actions_dir. A step refers to a command by this name"`
	ActionsDir string             `key:"actions_dir" only:"file" usage:"folder with more actions, one for each executable file or NAME.yaml (default: actions.d in the folder of the config file)"`
	Secrets    map[string]Secret  `key:"secrets" only:"file" pattern:"action" usage:"the secrets that playbooks can refer to as ${secret('NAME')}. An action gets only those that it lists in its own key secrets"`
	Output     Output             `key:"output" usage:"how much command output is kept in data_dir"`
	Probe      *Probe             `key:"probe" only:"file" usage:"the command that prints the facts of the node"`                                                      // nil if not configured
	Datastore  *Datastore         `key:"datastore" only:"file" usage:"the datastore of the node: its driver, and the actions that the agent may run on the datastore"` // nil if not configured
	Health     *Health            `key:"health" only:"file" usage:"derives the node's facts from readings: HTTP responses, command output or files"`                   // nil if not configured
	Log        Log                `key:"log" usage:"what is logged"`
	// Notes warn about files in ActionsDir that may be meant as actions, but are not executable.
	Notes []string
}

// Node is the node that an agent runs on.
type Node struct {
	ID         string         `key:"id" pattern:"id" usage:"id of the node, unique in its cluster"`
	Cluster    string         `key:"cluster" pattern:"id" usage:"id of the cluster"`
	Attributes map[string]any `key:"attributes" only:"file" usage:"custom attributes of the node, such as its zone. Expressions read them as node.attributes"`
}

// Command is a command that an agent may run.
type Command struct {
	Command []string      `key:"command" need:"write for example command: [/path/to/program, argument]" usage:"the program, with its arguments"`
	Timeout time.Duration `key:"timeout" usage:"how long the command may take (default: the timeout of the step)"`
	User    string        `key:"user" usage:"the user to run the command as, by name or ID. This requires the agent to run as root. The agent reads only /etc/passwd and /etc/group, so for users and groups from LDAP or SSSD, begin the command with runuser instead (default: the agent's user)"`
	Effect  string        `key:"effect" choices:"none restart reboot stop" empty:"unset" usage:"how the command affects the node: none (it stays in service), restart (the datastore restarts), reboot (the machine reboots) or stop (the datastore stays down). Without this key, runs guess the effect from the action's name"`
	Daemon  bool          `key:"daemon" usage:"set this if the command starts a server in the background. The action ends when the command exits, and the server keeps running"`

	Args     cmdline.Arguments `key:"args" pattern:"argument" usage:"declares the arguments that the command uses as ${args.NAME}, and their allowed values"`
	Secrets  []string          `key:"secrets" usage:"the names of the secrets that a step may pass to this action. Without this key, it gets no secret"`
	ReadOnly bool              `key:"read_only" usage:"declares that the command changes nothing, so that replictl exec may run it"`
	// Check fails if the command's files have become writable by other users. It is set only for commands from actions_dir.
	Check func() error
}

// Secret says where to read the value of a secret. Exactly one field is set.
type Secret struct {
	File       string `key:"file" usage:"a file with the value, read whenever a command starts"`
	Env        string `key:"env" usage:"an environment variable of the agent that holds the value. Commands do not inherit this variable"`
	Credential string `key:"credential" usage:"the ID of a systemd credential that holds the value, as set by LoadCredential= in the agent's unit"`
}

// Probe is the command that reports the state of the node.
type Probe struct {
	Command  []string          `key:"command" need:"write for example command: [/path/to/program, argument]" usage:"the program, with its arguments"`
	Interval time.Duration     `key:"interval" usage:"the longest time between two probes (default: 5s)"`
	Timeout  time.Duration     `key:"timeout" usage:"how long the probe may take (default: 10s)"`
	Env      map[string]string `key:"env" usage:"environment variables for the command"`
	Secrets  map[string]string `key:"secrets" usage:"environment variables that get their values from secrets, written as VARIABLE: secret-name. The values are redacted from the command's output"`
}

// LoadCore reads a replica's configuration from a file, the environment (REPLICORE_…) and the flags from CoreFlags. file may be
// empty, and flags may be nil. The error lists all problems.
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
		Store:      Store{Database: DefaultDatabase},
		Runs:       Runs{FinishedTTL: 336 * time.Hour},
		Audit:      Audit{TTL: 2160 * time.Hour},
		Membership: Membership{Grace: 30 * time.Second, ForgetAfter: 72 * time.Hour},
		Log:        Log{Level: "info", Format: "text"},
	}
}

// LoadStore reads a replica's configuration for commands that use only the primary store. Unrelated settings may be missing or invalid.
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

// LoadAgent reads an agent's configuration from a file, the environment (REPLIAGENT_…) and the flags from AgentFlags.
func LoadAgent(file string, flags *pflag.FlagSet) (Agent, error) {
	return loadAgent(&source{file: file, env: agentVariables, flags: flags})
}

// ParseAgent is LoadAgent for a file that has not been written. It reads no folder of actions. Errors call the file by the given name.
func ParseAgent(name, text string) (Agent, error) {
	return loadAgent(&source{file: name, text: []byte(text), env: agentVariables})
}

const agentVariables = "REPLIAGENT_"

func loadAgent(s *source) (Agent, error) {
	agent := defaultAgent()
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

// CoreFlags adds a replica's flags, such as --store-url for the key store.url.
func CoreFlags(flags *pflag.FlagSet) { addFlags(flags, defaultCore()) }

// CheckAgent validates an agent's configuration. Unlike LoadAgent, it treats warnings as errors.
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
	data, err := textfile.ReadFile(e.PasswordFile, textfile.MaxSize)
	if err != nil {
		return "", fmt.Errorf("read etcd.password_file: %w", err)
	}
	return yamltree.Trim(string(data)), nil
}

// EmbedsEtcd reports whether the replica runs an etcd of its own.
func (c *Core) EmbedsEtcd() bool { return len(c.Etcd.Endpoints) == 0 && c.Store.File() != "" }

// File returns the path of the SQLite database, or "" if the store is not SQLite.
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
