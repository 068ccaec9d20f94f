// Package api is the control plane's HTTP interface: its routes, and the forwarding of writes.
//
// Any replica answers reads from the store. While the store does not answer, the leader answers from memory about its unfinished runs. Only
// the leader carries out writes; other replicas forward them to it, once. The API decides nothing about runs and never writes one: the
// controller does. Every answer that is not a success is application/problem+json with a stable code.
//
// The packages under internal keep the state: auth has logins and rights, stream the open streams, view the reads of runs, and upload the
// checks of documents.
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
	"github.com/replicante-io/playbooks/api/internal/auth"
	"github.com/replicante-io/playbooks/api/internal/limit"
	"github.com/replicante-io/playbooks/api/internal/problem"
	"github.com/replicante-io/playbooks/api/internal/stream"
	"github.com/replicante-io/playbooks/api/internal/upload"
	"github.com/replicante-io/playbooks/api/internal/view"
	"github.com/replicante-io/playbooks/election"
	"github.com/replicante-io/playbooks/internal/ca"
	"github.com/replicante-io/playbooks/internal/manual"
	"github.com/replicante-io/playbooks/internal/openid"
	"github.com/replicante-io/playbooks/internal/schema"
	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/membership"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
	"github.com/replicante-io/playbooks/web"
)

// controller is what the API uses of a leader's controller. It carries out a request once under its key. It returns a *record.RejectedError if
// it rejects a request; other errors come from the store.
type controller interface {
	Start(ctx context.Context, request record.Request, start record.RunRequest) (record.Run, error)
	Command(ctx context.Context, request record.Request, runID string, command record.Command) (record.Run, error)
	Forget(ctx context.Context, request record.Request, node record.NodeKey) error
	// Hold, RenewHold, ReplaceLostHold and Release return the run of a hold.
	Hold(ctx context.Context, request record.Request, node record.NodeKey, ask record.HoldRequest, lasts time.Duration) (record.Run, error)
	RenewHold(ctx context.Context, actor string, node record.NodeKey, runID string) (record.Run, error)
	ReplaceLostHold(ctx context.Context, node record.NodeKey, runID string) (record.Run, error)
	Release(ctx context.Context, request record.Request, node record.NodeKey, release record.ReleaseRequest) (record.Run, error)
	// Plan returns what Start would do. It changes nothing.
	Plan(ctx context.Context, request record.Request, start record.RunRequest) (record.Plan, error)
	// PlanRun returns what a run will still do. With fresh, it asks all agents first. It changes nothing.
	PlanRun(ctx context.Context, runID string, fresh bool) (record.Plan, error)
	// Turns returns what the clusters of a campaign wait for whose children are still to come.
	Turns(ctx context.Context, runID string) (map[string]record.Turn, error)
	// Glance returns the known nodes of a cluster with their newest facts, and why agents have not answered. It changes nothing.
	Glance(ctx context.Context, cluster, first string) (nodes []record.Node, silent map[string]string, err error)
	// Exec runs a read-only action on nodes, and audits that.
	Exec(ctx context.Context, request record.Request, exec record.ExecRequest) (record.Exec, error)
	// Apply stores documents as store.Apply does. They are in force when it returns. The caller must look up the idempotency key first.
	Apply(ctx context.Context, documents record.Documents, written *record.RequestRecord,
		answer func(record.Documents) string) (record.Documents, error)
	Suspend(ctx context.Context, request record.Request, schedule string, suspended bool) error
	DeleteSchedule(ctx context.Context, request record.Request, name string) error
	DeleteFreeze(ctx context.Context, request record.Request, name string) error
	DeleteCluster(ctx context.Context, request record.Request, name string) error
	// Save stores something that no run depends on. It calls save with the term, and with the record to store in the same write.
	Save(ctx context.Context, request record.Request, about record.AuditTarget,
		save func(ctx context.Context, term int64, written *record.RequestRecord) error) error

	// RetryDelivery sends the pending events of a run to a hook again.
	RetryDelivery(ctx context.Context, request record.Request, runID, hook string) error

	view.Memory
}

// Config is what the API works with.
type Config struct {
	Store store.Store
	// Leader returns the replica that was last seen to lead.
	Leader func() (election.Leader, bool)
	// Replicas returns the replicas that were last seen in the election, the leader first. It may be nil.
	Replicas func() []election.Leader
	// LeaderChanged returns a channel that is closed when the leader may have changed. It may be nil.
	LeaderChanged func() <-chan struct{}
	// NotReady returns the reasons why this replica is not ready, or none. It may be nil.
	NotReady func(ctx context.Context) []string
	// StoreUnavailable returns when the store stopped answering, and its last error. The time is zero while the store answers. It may be nil.
	StoreUnavailable func() (since time.Time, reason error)
	// Directory knows who may do what, and stores the refused requests. It may be nil for LoginNone.
	Directory *Directory
	Login     Login
	// Provider is where people log in. Programs identifies programs by their signed tokens. Each may be nil.
	Provider *openid.Provider
	Programs *openid.Programs
	// Proxies are the addresses whose X-Forwarded-For header is trusted.
	Proxies []netip.Prefix
	// Authority returns the current certificate authority that nodes enrol with. It is nil if there is none.
	Authority func() (*ca.Authority, error)
	// StoreKind, Etcd and Certificates are for checkups. Certificates also returns why the authority cannot be read. Each may be zero.
	StoreKind    string
	Etcd         func(context.Context) record.EtcdState
	Certificates func() ([]record.Certificate, error)
	// Name and Instance identify this replica. Version is the version of the program.
	Name, Instance, Version string
	// Metrics serves /metrics, if it is not nil.
	Metrics http.Handler
	// Hub takes the lasting connections of agents and of other replicas. If it is nil, they are refused.
	Hub hub
	// Agents reads the output of actions from agents. If it is nil, only stored output is served.
	Agents outputAgents
	// TLS has the credentials for calling the leader. It may be nil.
	TLS *transport.Credentials
	Log hclog.Logger
}

// These types are defined in the packages under internal.
type (
	// Failure is the body of every answer that is not a success.
	Failure = problem.Failure
	// Directory knows the tokens, bindings and disabled nodes of an installation.
	Directory = auth.Directory
	// Login says whether callers have to log in.
	Login = auth.Login
	// Applied is the result for one document of an upload.
	Applied = upload.Applied
	// Cluster is a cluster that has known nodes, a document, or both.
	Cluster = view.Cluster

	outputAgents = stream.Agents
)

// The values of Login. Without a login, a caller may do everything unless it is LoginRequired.
const (
	LoginNone     Login = auth.LoginNone
	LoginOptional       = auth.LoginOptional
	LoginRequired       = auth.LoginRequired
)

// CallbackPath is where the OpenID provider sends browsers back to.
const CallbackPath = auth.CallbackPath

// NewDirectory makes a directory that knows only its own tokens and bindings until its Run has read the store.
func NewDirectory(s store.Store, own record.Access, log hclog.Logger) *Directory {
	return auth.NewDirectory(s, own, log)
}

const writeTimeout = 30 * time.Second

// MaxBody is the limit that the HTTP server must put on the body of a request.
const MaxBody = 4 << 20

// server has what every request passes through, and the routes that read and command runs. Other routes have types of their own.
type server struct {
	Config
	api      huma.API
	files    http.Handler // of the page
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
}

// backend is what the other types of routes share.
type backend struct {
	Store    store.Store
	Log      hclog.Logger
	rights   *auth.Rights
	leader   *leadership
	clusters *view.Clusters
	uploads  *upload.Checker
}

// New returns the handler of all paths. leading returns the controller while this replica leads. A stream lasts until its request's context
// ends, so the server must end that context when the replica stops.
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
		// A misspelt filter would select everything.
		RejectUnknownQueryParameters: true,
	})
	s.registerRoutes()
	s.browser.Register(mux)
	complete(s.api.OpenAPI())
	// huma's own route for the description has a data race between its first requests.
	mux.Handle("GET /openapi.json", constant("application/openapi+json", func() []byte {
		description, err := json.Marshal(s.api.OpenAPI())
		if err != nil {
			panic(err) // the types are ours, so this is a bug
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
		mux.Handle("GET /metrics", config.Metrics)
	}
	return s.middleware(mux)
}

// newServer makes the parts of a server, from the bottom up.
func newServer(config Config, controller func() controller) *server {
	s := &server{Config: config, files: web.Handler(), reads: limit.NewReads()}
	s.gate = &auth.Gate{Login: s.Login, Directory: s.Directory, Programs: s.Programs, Proxies: s.Proxies, Log: s.Log}
	s.browser = &auth.Browser{Gate: s.gate, Provider: s.Provider}
	s.rights = &auth.Rights{Store: s.Store, Directory: s.Directory}
	s.runs = &view.Runs{Store: s.Store, Memory: func() view.Memory { return controller() }, StoreUnavailable: s.StoreUnavailable}
	s.streams = stream.New(stream.Config{Store: s.Store, Runs: s.runs, Rights: s.rights, Reads: s.reads, Leader: s.Leader, Agents: s.Agents, Log: s.Log}, headOfRun)
	s.leader = &leadership{Config: &s.Config, controller: controller, client: newLeaderClient(s.TLS), rights: s.rights}
	s.clusters = &view.Clusters{Store: s.Store, Rights: s.rights}
	s.leader.uploads = upload.NewChecker(s.Store, s.rights, s.clusters)
	return s
}

// registerRoutes adds all operations.
func (s *server) registerRoutes() {
	shared := backend{Store: s.Store, Log: s.Log, rights: s.rights, leader: s.leader, clusters: s.clusters, uploads: s.leader.uploads}
	s.starts = &startRoutes{backend: shared, plans: make(limit.Places, maxPlans)}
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
	s.registerCheckup()
	grids.registerGrids(s)
	fleet.registerClusters(s)
	fleet.registerNodes(s)
	fleet.registerBehind(s)
	(&holdRoutes{shared}).registerHolds(s)
	grants.registerAccess(s)
	grants.registerEnrolment(s)
	grants.registerJoining(s)
	s.registerConsequences(documents, fleet, grants)
}

// constant serves a text that never changes. It calls build once, during the first request.
func constant(mediaType string, build func() []byte) http.Handler {
	text := sync.OnceValue(build)
	return compressed(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", mediaType)
		_, _ = w.Write(text())
	}))
}
