// Package api is the control plane's HTTP interface.
//
// Any replica answers reads, from the store; while that does not answer, the leader answers from memory about its unfinished
// runs. Only the leader answers writes: another replica forwards them to it, once. The API decides nothing about runs and
// never writes one: the controller does. Every answer that is not a success is application/problem+json with a stable code.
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
	"golang.org/x/sync/singleflight"

	playbooks "github.com/replicante-io/playbooks"
	"github.com/replicante-io/playbooks/api/live"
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

// controller is what the API uses of a leader's controller. It carries out a request once under its key. A request that it
// rejects is a *record.RejectedError; other errors are the store's.
type controller interface {
	Start(ctx context.Context, request record.Request, start record.RunRequest) (record.Run, error)
	Command(ctx context.Context, request record.Request, runID string, command record.Command) (record.Run, error)
	Forget(ctx context.Context, request record.Request, node record.NodeKey) error
	// Plan is what Start would begin; it changes nothing.
	Plan(ctx context.Context, request record.Request, start record.RunRequest) (record.Plan, error)
	// PlanRun is what a run will still do; with fresh, all agents are asked first. It changes nothing.
	PlanRun(ctx context.Context, runID string, fresh bool) (record.Plan, error)
	// Apply stores documents as store.Apply does; they are in force when it returns. It does not look the key up first.
	Apply(ctx context.Context, documents record.Documents, written *record.RequestRecord,
		answer func(record.Documents) string) (record.Documents, error)
	Suspend(ctx context.Context, request record.Request, schedule string, suspended bool) error
	DeleteSchedule(ctx context.Context, request record.Request, name string) error
	DeleteFreeze(ctx context.Context, request record.Request, name string) error
	DeleteCluster(ctx context.Context, request record.Request, name string) error
	// Save has something stored that no run depends on: save is called with the term and with what has to be stored with it.
	Save(ctx context.Context, request record.Request, about record.AuditTarget,
		save func(ctx context.Context, term int64, written *record.RequestRecord) error) error

	// RetryDelivery has what a hook was not told of a run sent to it again.
	RetryDelivery(ctx context.Context, request record.Request, runID, hook string) error

	// CommittedRun is an unfinished run as its last commit left it, from memory. delayed is true while its next commit waits
	// for the store, which its Waiting then says.
	CommittedRun(runID string) (run record.Run, delayed, ok bool)
	// CommittedNodes are the records of its nodes, by name.
	CommittedNodes(runID string) ([]record.RunNode, bool)
	// CommittedRuns are all unfinished runs, newest first, without their playbooks' specs.
	CommittedRuns() []record.Run
}

// Config is what the API works with.
type Config struct {
	Store store.Store
	// Leader is the replica that leads, as last seen.
	Leader func() (election.Leader, bool)
	// Replicas are all that take part in the election, as last seen, the leader first; it may be nil.
	Replicas func() []election.Leader
	// LeaderChanged returns a channel that is closed when Leader may return another; it may be nil.
	LeaderChanged func() <-chan struct{}
	// NotReady returns why this replica is not ready, nothing when it is; it may be nil.
	NotReady func(ctx context.Context) []string
	// StoreUnavailable is since when the store has not answered, zero where it does, and its last error; it may be nil.
	StoreUnavailable func() (since time.Time, reason error)
	// Directory knows who may do what, and stores which requests were refused. It may be nil for LoginNone.
	Directory *Directory
	Login     Login
	// Provider is where people log in, and Programs are known by signed tokens; nil for none.
	Provider *openid.Provider
	Programs *openid.Programs
	// Proxies are those whose header X-Forwarded-For says from which address a request comes.
	Proxies []netip.Prefix
	// Authority is the certificate authority that nodes enrol with, as it is now; nil: there is none.
	Authority func() (*ca.Authority, error)
	// Name and Instance are this replica's; Version is the program's.
	Name, Instance, Version string
	// Metrics serves /metrics, if it is not nil.
	Metrics http.Handler
	// Hub takes the lasting connections of agents and of other replicas; nil: none are taken.
	Hub hub
	// Agents are asked for the output of actions; nil: only what runs have stored is served.
	Agents outputAgents
	// TLS is for calls of the leader; nil: none.
	TLS *transport.Credentials
	Log hclog.Logger
}

const (
	readTimeout  = 5 * time.Second
	writeTimeout = 30 * time.Second
)

// MaxBody bounds a request's body: it is for the server.
const MaxBody = 4 << 20

type server struct {
	Config
	controller func() controller // nil while this replica does not lead
	api        huma.API
	leaders    *http.Client // of writes that are forwarded
	keys       store.OpenKeys
	reads      readBound
	streams    streamPlaces
	replays    places
	outputs    outputPlaces
	followers  followers
	live       live.Runs
	columns    singleflight.Group // of grids
	uploads    places
	plans      places
	runPlans   runPlans
	naming     sync.Mutex // held while a schedule gets a name and is stored under it
	refusals   refusalCount
	targets    runTargets
	codes      loginCodes
	advice     adviser
	actions    actionIndex
	files      http.Handler // of the page
}

// New returns the handler of all paths. leading returns the controller while this replica leads. A stream ends with its
// request's context, which therefore has to end when the replica stops.
func New[C controller](config Config, leading func() (C, bool)) http.Handler {
	mux := http.NewServeMux()
	s := &server{Config: config, leaders: newLeaderClient(config.TLS), reads: readBound{places: make(places, maxReads)},
		replays: make(places, maxReplays), uploads: make(places, maxUploads), plans: make(places, maxPlans), files: web.Handler()}
	s.controller = func() controller {
		if c, leads := leading(); leads {
			return c
		}
		return nil
	}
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
	s.registerPlaybooks()
	s.registerDrafts()
	s.registerSchedules()
	s.registerRuns()
	s.registerStats()
	s.registerCommands()
	s.registerOffers()
	s.registerRunPlan()
	s.registerStageGrid()
	s.registerConsequences()
	s.registerEvents()
	s.registerLive()
	s.registerOutput()
	s.registerClusters()
	s.registerNodes()
	s.registerNodeSearch()
	s.registerAccess()
	s.registerAudit()
	s.registerNotifications()
	s.registerBrowser(mux)
	s.registerPage(mux)
	s.registerEnrolment()
	s.registerHealth()
	complete(s.api.OpenAPI())
	// The description is encoded here: huma would do it in the first request, with a race.
	description, err := json.Marshal(s.api.OpenAPI())
	if err != nil {
		panic(err) // of our own types: a mistake in this package
	}
	mux.HandleFunc("GET /openapi.json", compressed(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/openapi+json")
		_, _ = w.Write(description)
	})))
	for _, kind := range schema.Kinds {
		text := schema.JSON(kind, playbook.Keys)
		mux.HandleFunc("GET /schemas/"+kind+".json", compressed(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "application/schema+json")
			_, _ = w.Write(text)
		})))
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

// register adds an operation of /api/v1, which its caller needs a right for. Its errors become problems, and its context has a deadline.
func register[I, O any](s *server, op huma.Operation, needs right[I], answer func(context.Context, *I) (*O, error)) {
	op.Path = "/api/v1" + op.Path
	op.MaxBodyBytes = MaxBody + 1 // the server's limit is reached first
	op.BodyReadTimeout = writeTimeout
	op.Middlewares = append(op.Middlewares, compressAnswers)
	writes, audited := op.Metadata[writes] != nil, op.Metadata[audited] != nil
	if writes {
		op.Middlewares = append(op.Middlewares, s.toLeader)
	} else if op.Method == http.MethodGet {
		op.Middlewares = append(op.Middlewares, s.boundReads)
	}
	huma.Register(s.api, op, func(ctx context.Context, input *I) (*O, error) {
		timeout := readTimeout
		switch {
		case writes:
			timeout = writeTimeout
		case s.storeWait() != nil:
			timeout = degradedAfter
		}
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		err := needs.check(ctx, s, input)
		var output *O
		if err == nil {
			output, err = answer(ctx, input)
		}
		if err != nil {
			err = s.problem(ctx, err)
			if failure, ok := err.(*Failure); ok && failure == errManyLogins {
				return nil, err // there are entries enough
			} else if ok && failure.Status == http.StatusForbidden {
				s.recordRefusal(ctx, op.OperationID, needs.about(ctx, input), record.AuditDenied, failure)
			} else if ok && audited && failure.Status < http.StatusInternalServerError { // else it may have been carried out
				s.recordRefusal(ctx, op.OperationID, needs.about(ctx, input), record.AuditRejected, failure)
			}
			return nil, err
		}
		return output, nil
	})
}
