// Package api is the control plane's HTTP interface. It defines the routes, and forwards writes to the leader.
//
// Any replica serves reads from the store. While the store is unavailable, the leader serves its unfinished runs from memory. Only
// the leader executes writes. Other replicas forward a write to the leader, and a write is forwarded at most once. The API leaves
// all decisions about runs, and all changes to them, to the controller. Every error response is application/problem+json with a
// stable code.
//
// The internal packages hold the state. Package auth handles logins and permissions, package stream tracks open streams, package
// view reads runs, and package upload validates documents.
package api

import (
	"context"
	"encoding/json"
	"net/http"
	"net/netip"
	"sync"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"
	"github.com/hashicorp/go-hclog"

	playbooks "github.com/replicante-io/playbooks"
	"github.com/replicante-io/playbooks/election"
	"github.com/replicante-io/playbooks/internal/api/auth"
	"github.com/replicante-io/playbooks/internal/api/limit"
	"github.com/replicante-io/playbooks/internal/api/problem"
	"github.com/replicante-io/playbooks/internal/api/stream"
	"github.com/replicante-io/playbooks/internal/api/upload"
	"github.com/replicante-io/playbooks/internal/api/view"
	"github.com/replicante-io/playbooks/internal/ca"
	"github.com/replicante-io/playbooks/internal/manual"
	"github.com/replicante-io/playbooks/internal/openid"
	"github.com/replicante-io/playbooks/internal/schema"
	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/internal/web"
	"github.com/replicante-io/playbooks/membership"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// controller is the part of the leader's controller that the API uses. The controller executes a request at most once per
// idempotency key. It rejects a request with a *record.RejectedError. All other errors come from the store.
type controller interface {
	Start(ctx context.Context, request record.Request, start record.RunRequest) (record.Run, error)
	Command(ctx context.Context, request record.Request, runID string, command record.Command) (record.Run, error)
	Forget(ctx context.Context, request record.Request, node record.NodeKey) error
	// These five methods return the run that carries out the hold.
	Hold(ctx context.Context, request record.Request, node record.NodeKey, ask record.HoldRequest, lasts time.Duration) (record.Run, error)
	RenewHold(ctx context.Context, actor string, node record.NodeKey, runID string) (record.Run, error)
	NoteHeldCommand(ctx context.Context, actor string, node record.NodeKey, runID string, pid int) (record.Run, error)
	ReplaceLostHold(ctx context.Context, node record.NodeKey, runID string) (record.Run, error)
	AcceptMissedWrites(ctx context.Context, node record.NodeKey) (bool, error)
	Release(ctx context.Context, request record.Request, node record.NodeKey, release record.ReleaseRequest) (record.Run, error)
	// Plan returns what Start would do. It changes nothing.
	Plan(ctx context.Context, request record.Request, start record.RunRequest) (record.Plan, error)
	PlanRestart(ctx context.Context, node record.NodeKey) (record.StartReport, error)
	Differences(ctx context.Context, cluster string, settings bool) (record.Differences, error)
	// PlanRun returns the remaining work of a run. If fresh is true, it queries all agents first. It changes nothing.
	PlanRun(ctx context.Context, runID string, fresh bool) (record.Plan, error)
	// Turns returns what each cluster of a campaign is waiting for. It covers only clusters whose child run has not started yet.
	Turns(ctx context.Context, runID string) (map[string]record.Turn, error)
	// Glance returns the known nodes of a cluster with their latest status. The map silent contains the error of each agent that did
	// not respond. Glance changes nothing.
	Glance(ctx context.Context, cluster, first string) (nodes []record.Node, silent map[string]string, err error)
	// Exec runs a read-only action on nodes, and writes an audit entry.
	Exec(ctx context.Context, request record.Request, exec record.ExecRequest) (record.Exec, error)
	// Apply stores documents with store.Apply, and returns once they are in effect. The caller must check the idempotency key first.
	Apply(ctx context.Context, documents record.Documents, written *record.RequestRecord,
		answer func(record.Documents) string) (record.Documents, error)
	Suspend(ctx context.Context, request record.Request, schedule string, suspended bool) error
	DeleteSchedule(ctx context.Context, request record.Request, name string) error
	DeleteFreeze(ctx context.Context, request record.Request, name string) error
	DeleteCluster(ctx context.Context, request record.Request, name string) error
	// Save stores data that no run depends on, such as a token. The callback save receives the leader's term and the request record.
	// The callback must store that record in the same write as the data.
	Save(ctx context.Context, request record.Request, about record.AuditTarget,
		save func(ctx context.Context, term int64, written *record.RequestRecord) error) error

	// RetryDelivery sends the pending events of a run to a hook again.
	RetryDelivery(ctx context.Context, request record.Request, runID, hook string) error
	RetryHook(ctx context.Context, hook string) error
	TestHook(ctx context.Context, actor, hook string) (record.HookTest, error)

	view.Memory
}

// Config holds the dependencies and settings of the API.
type Config struct {
	Store store.Store
	// Leader returns the last known leader.
	Leader func() (election.Leader, bool)
	// Replicas returns the last known members of the election, with the leader first. It may be nil.
	Replicas func() []election.Leader
	// LeaderChanged returns a channel that is closed when the leader may have changed. It may be nil.
	LeaderChanged func() <-chan struct{}
	// NotReady returns the reasons why this replica is not ready. An empty result means that it is ready. NotReady may be nil.
	NotReady func(ctx context.Context) []string
	// StoreUnavailable returns the time at which the store became unavailable, and the latest error. The time is zero while the
	// store is available. StoreUnavailable may be nil.
	StoreUnavailable func() (since time.Time, reason error)
	// Directory holds the tokens and bindings, and writes refused requests to the audit log. It may be nil with LoginNone.
	Directory *Directory
	Login     Login
	// Provider is the OpenID provider at which users log in. Programs verifies the signed tokens of programs. Both may be nil.
	Provider *openid.Provider
	Programs *openid.Programs
	// Proxies are the addresses whose X-Forwarded-For header is trusted.
	Proxies []netip.Prefix
	// Authority returns the current certificate authority, which issues the certificates of nodes. The field is nil if the
	// installation has no authority.
	Authority func() (*ca.Authority, error)
	// EtcdVoters and StoreVoters list the voting members for a checkup. Both are optional, and StoreVoters needs EtcdVoters.
	// EtcdVoters also returns the result of Etcd, so that a checkup asks each member only once.
	EtcdVoters  func(context.Context) (record.EtcdState, []record.Voter, error)
	StoreVoters func(context.Context) ([]record.Voter, error)
	// OfferRedundancy gets the check of the control plane's redundancy, for the leader. It may be nil.
	OfferRedundancy func(check func(context.Context) *record.Redundancy)
	// StoreFCV returns the feature compatibility version of the store, and Mongod the version of this machine's program. Both are set
	// only for the MongoDB of replicore apply.
	StoreFCV, Mongod func(context.Context) (string, error)
	// StoreKind, Etcd and Certificates are optional, and only checkups use them. Certificates returns an error if the certificate
	// authority cannot be read.
	StoreKind    string
	Etcd         func(context.Context) record.EtcdState
	Certificates func() ([]record.Certificate, error)
	// Hooks, Disks and StoreRestarts are optional. They return the fields of record.ReplicaState.
	Hooks         func() []record.HookState
	Disks         func() []record.Disk
	StoreRestarts func() map[string]int
	// Name and Instance identify this replica. Version is the version of the program.
	Name, Instance, Version string
	// Metrics serves /metrics to the callers who may read everything, if it is not nil.
	Metrics http.Handler
	// Hub accepts long-lived connections from agents and other replicas. If Hub is nil, such connections are refused.
	Hub hub
	// Agents reads the output of actions from agents. If it is nil, only stored output is served.
	Agents outputAgents
	// TLS has the credentials for calling the leader. It may be nil.
	TLS *transport.Credentials
	Log hclog.Logger
}

// These types are defined in the packages under internal.
type (
	// Failure is the body of every error response.
	Failure = problem.Failure
	// Directory caches the tokens, bindings and disabled nodes of an installation.
	Directory = auth.Directory
	// Login says whether callers have to log in.
	Login = auth.Login
	// Applied is the result for one document of an upload.
	Applied = upload.Applied
	// Cluster is a cluster that has known nodes, a document, or both.
	Cluster = view.Cluster

	outputAgents = stream.Agents
)

// The values of Login. An anonymous caller has all permissions unless the value is LoginRequired.
const (
	LoginNone     Login = auth.LoginNone
	LoginOptional       = auth.LoginOptional
	LoginRequired       = auth.LoginRequired
)

// CallbackPath is the path to which the OpenID provider redirects a browser after a login.
const CallbackPath = auth.CallbackPath

// NewDirectory creates a directory. The argument own provides its initial tokens and bindings. The Run method later adds the stored
// ones.
func NewDirectory(s store.Store, own record.Access, log hclog.Logger) *Directory {
	return auth.NewDirectory(s, own, log)
}

const writeTimeout = 30 * time.Second

// MaxBody is the limit that the HTTP server must put on the body of a request.
const MaxBody = 4 << 20

// server holds the middleware of all requests, and the routes that read and control runs. Other routes have their own types.
type server struct {
	Config
	api      huma.API
	files    http.Handler // the static files of the web page
	gate     *auth.Gate
	browser  *auth.Browser
	rights   *auth.Rights
	leader   *leadership
	reads    *limit.Reads
	runs     *view.Runs
	clusters *view.Clusters
	streams  *stream.Streams
	starts   *startRoutes
	runPlans runPlans

	operations map[string]bool // the IDs of the registered operations
}

// backend holds the dependencies that the route types share.
type backend struct {
	Store    store.Store
	Log      hclog.Logger
	rights   *auth.Rights
	leader   *leadership
	clusters *view.Clusters
	uploads  *upload.Checker
}

// New returns the handler for all paths. The callback leading must return the controller while this replica is the leader. A stream
// stays open until its request's context ends, so the HTTP server must cancel that context when the replica stops.
func New[C controller](config Config, leading func() (C, bool)) http.Handler {
	mux := http.NewServeMux()
	s := newServer(config, func() controller {
		if c, leads := leading(); leads {
			return c
		}
		return nil
	})
	s.api = humago.New(mux, huma.Config{
		OpenAPI: &huma.OpenAPI{
			OpenAPI:    "3.1.0",
			Info:       &huma.Info{Title: "Replicante Playbooks", Version: config.Version},
			Components: &huma.Components{},
		},
		Formats:       map[string]huma.Format{"application/json": huma.DefaultJSONFormat, "json": huma.DefaultJSONFormat},
		DefaultFormat: "application/json",
		// Reject unknown parameters, because ignoring a misspelt filter would make the request select everything.
		RejectUnknownQueryParameters: true,
	})
	s.registerRoutes()
	s.browser.Register(mux)
	complete(s.api.OpenAPI())
	// Serve the OpenAPI document here, because huma's built-in route has a data race between its first requests.
	mux.Handle("GET /openapi.json", constant("application/openapi+json", func() []byte {
		description, err := json.Marshal(s.api.OpenAPI())
		if err != nil {
			panic(err) // our own types always encode, so this is a bug
		}
		return description
	}))
	for _, kind := range schema.Kinds {
		mux.Handle("GET /schemas/"+kind+".json", constant("application/schema+json", func() []byte { return schema.JSON(kind, playbook.Keys) }))
	}
	mux.Handle("GET /{$}", s.files)
	mux.Handle("GET "+web.AssetPath, s.files)
	mux.Handle("GET "+manual.Path, manual.New(playbooks.Documents, s.Version))
	mux.Handle("GET "+election.PresencePath, election.Presence(s.Instance))
	mux.HandleFunc("GET "+membership.RelayPath, s.relay)
	if config.Metrics != nil {
		mux.HandleFunc("GET /metrics", s.metrics)
	}
	return s.middleware(mux)
}

// newServer creates the components of a server in dependency order.
func newServer(config Config, controller func() controller) *server {
	s := &server{Config: config, files: web.Handler(), reads: limit.NewReads(), operations: map[string]bool{}}
	s.gate = &auth.Gate{Login: s.Login, Directory: s.Directory, Programs: s.Programs, Proxies: s.Proxies, Log: s.Log}
	s.browser = &auth.Browser{Gate: s.gate, Provider: s.Provider}
	s.rights = &auth.Rights{Store: s.Store, Directory: s.Directory}
	s.runs = &view.Runs{Store: s.Store, Memory: func() view.Memory { return controller() }, StoreUnavailable: s.StoreUnavailable}
	s.streams = stream.New(stream.Config{Store: s.Store, Runs: s.runs, Rights: s.rights, Reads: s.reads, Leader: s.Leader, Agents: s.Agents, Log: s.Log}, headOfRun)
	s.leader = &leadership{Config: &s.Config, controller: controller, client: newLeaderClient(s.TLS), rights: s.rights}
	s.clusters = &view.Clusters{Store: s.Store, Rights: s.rights,
		Conditions: &view.Conditions{Store: s.Store, Rights: s.rights, Version: s.Version}}
	s.leader.uploads = upload.NewChecker(s.Store, s.rights, s.clusters)
	return s
}

// registerRoutes adds all operations.
func (s *server) registerRoutes() {
	shared := backend{Store: s.Store, Log: s.Log, rights: s.rights, leader: s.leader, clusters: s.clusters, uploads: s.leader.uploads}
	s.starts = &startRoutes{backend: shared, plans: make(limit.Slots, maxPlans)}
	fleet := &fleetRoutes{backend: shared, Hub: s.Hub, TLS: s.TLS, surveyor: view.NewSurveyor(s.Store)}
	documents := &documentRoutes{backend: shared, starts: s.starts, forecasts: view.NewForecasts(s.Store, s.rights)}
	grants := &accessRoutes{backend: shared, gate: s.gate, browser: s.browser, Authority: s.Authority}
	grids := &gridRoutes{backend: shared, runs: s.runs, streams: s.streams}
	documents.registerPlaybooks(s)
	documents.registerDrafts(s)
	documents.registerSchedules(s)
	documents.registerAgenda(s)
	s.starts.registerStarts(s)
	s.starts.registerExec(s)
	s.registerRuns()
	s.registerStats()
	s.registerCommands()
	s.registerOffers()
	s.registerRunPlan()
	s.registerRecaps()
	s.registerPictures(fleet)
	s.registerStreams()
	s.registerNotifications()
	s.registerHealth()
	s.registerCheckup(shared)
	grids.registerGrids(s)
	fleet.registerClusters(s)
	fleet.registerNodes(s)
	fleet.registerBehind(s)
	fleet.registerClusterViews(s)
	(&holdRoutes{shared}).registerHolds(s)
	grants.registerAccess(s)
	s.registerAudit()
	grants.registerEnrolment(s)
	grants.registerJoining(s)
	s.registerConsequences(documents, fleet, grants)
}

// constant serves a body that never changes. It calls build() once, during the first request.
func constant(mediaType string, build func() []byte) http.Handler {
	text := sync.OnceValue(build)
	return compressed(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", mediaType)
		_, _ = w.Write(text())
	}))
}
