// Package store is the primary store of the control plane. Each database implements Store. The rules for playbooks, schedules, freezes,
// tokens, bindings and disabled nodes are functions above it.
//
// Everything that a leader writes about runs is fenced: it names the term in which it is written, and a store in which a
// later term has claimed the run, or has begun, refuses it with ErrStaleTerm. Reads may be as old as the store's own reads,
// except those of Claim, Term and OpenRuns.
//
// Several replicas need MongoDB: it survives the loss of a machine, and has transactions and a way to follow changes. SQLite serves one replica,
// and tests, without a server. etcd is not made for the megabytes of a large run. Each store has to pass tests/storetest, and the rest of the
// code must not see a feature that only one of them has; that cost is why there is no third.
package store

import (
	"context"
	"errors"
	"time"

	"github.com/replicante-io/playbooks/record"
)

var (
	// ErrStaleTerm means that a later term has begun: stop leading.
	ErrStaleTerm = errors.New("a later term has begun")
	// ErrConflict means that the record is not in the state that the write was decided on: claim the run and read it again.
	ErrConflict = errors.New("the record has changed")
	// ErrNotFound means that there is no such record.
	ErrNotFound = errors.New("not found")
	// ErrExists means that the record exists already.
	ErrExists = errors.New("already exists")
	// ErrUnavailable means that the store could not be reached or did not answer in time: a write may have been applied.
	ErrUnavailable = errors.New("the primary store cannot be reached")
	// ErrUnusable means that the store cannot be used by this program, or is not set up for it: the message says what to do.
	ErrUnusable = errors.New("the primary store cannot be used")
	// ErrNotStorable means that the store never takes a record as it is, however often it is tried: it is too large, nested too deep,
	// or has what the database cannot hold. A RecordError names the record if it is known.
	ErrNotStorable = errors.New("a record cannot be stored")
	// ErrKeyReused means that the idempotency key was used before, for another request.
	ErrKeyReused = errors.New("the idempotency key was used for another request")
)

// RecordError is an ErrNotStorable that is due to what a commit has about one node.
type RecordError struct {
	Node string
	Err  error
}

func (e *RecordError) Error() string { return "node " + e.Node + ": " + e.Err.Error() }

// Unwrap makes it an ErrNotStorable.
func (e *RecordError) Unwrap() []error { return []error{ErrNotStorable, e.Err} }

// Store is a primary store. Its methods may be called from many goroutines; each returns when its context ends and wraps one
// of the errors above if one fits.
type Store interface {
	// Check lists what is wrong with the store, each with what to do, without changing it.
	Check(ctx context.Context) ([]string, error)
	// Init creates what is missing: collections, indexes, the installation id and the schema version. The TTL of an installation
	// that has none yet, and of any with Config.SetFinishedTTL, becomes the configured one; else it stays. Init is idempotent, and
	// refuses a store whose schema is newer (ErrUnusable).
	Init(ctx context.Context) error
	// Maintain does the store's own background work (expiry if the database has none, what Follow needs) until ctx ends.
	Maintain(ctx context.Context) error
	// Close frees everything. Calls in progress may return ErrUnavailable.
	Close() error

	// Ping reports whether the store answers, without writing anything. ErrNotFound before Init; ErrUnusable, as from Term, if the schema
	// is newer.
	Ping(ctx context.Context) error
	// Term reads the terms record, linearizably. ErrNotFound before Init.
	Term(ctx context.Context) (record.Term, error)
	// BeginTerm begins a new term, greater than every earlier one and than floor, and returns it: see NextTerm, whose errors it
	// returns. It ends whatever an earlier leader has left open in the store that could block this one. The record says Upgrading if Upgrade
	// has to be called, with its schema, before runs are read: records may be those of the first released version, or of the schema before.
	BeginTerm(ctx context.Context, floor int64) (record.Term, error)

	// Upgrade takes all records to a schema, step by step, in a term under which nobody writes anything else. Versions that do not know the
	// schema are refused from when it begins. The terms record that it returns says Upgrading while steps are not complete: if it was
	// interrupted, the next term continues it before anything else. ErrStaleTerm if that is not the latest term.
	Upgrade(ctx context.Context, term int64, schema int) (record.Term, error)

	// IdempotencyRecord reads the record of an idempotency key. ErrNotFound if there is none; ErrKeyReused if its
	// digest differs.
	IdempotencyRecord(ctx context.Context, key, digest string) (record.IdempotencyRecord, error)

	// Playbook reads a revision; 0 is the latest.
	Playbook(ctx context.Context, name string, revision int64) (record.Playbook, error)
	// Playbooks pages through the latest revision of every name, by name.
	Playbooks(ctx context.Context, page Page) ([]record.Playbook, string, error)
	// Revisions pages through the revisions of a name, newest first.
	Revisions(ctx context.Context, name string, page Page) ([]record.Playbook, string, error)

	// List calls each for the records of a table that the query selects.
	List(ctx context.Context, query Query, each func(Decode) error) error
	// Write runs a transaction over tables. It is fenced by the terms record: ErrStaleTerm if a later term has begun. Do is not
	// running when Write returns.
	Write(ctx context.Context, write Write) error

	// Create stores a new run, all its node records and its first events, visible at once or not at all. It is fenced by
	// the terms record. ErrExists if the run exists already, with the same CommitID or another.
	//
	// Wherever the record of a request is written together with what the request does, a key that is recorded already refuses all of
	// it: ErrExists if the digest is the same (see IdempotencyRecord), ErrKeyReused if it differs. So does an audit entry
	// whose ID is: ErrExists.
	Create(ctx context.Context, term int64, create record.Commit) error
	// Claim takes a run for term: later commits of earlier terms are refused. It then reads the run and all its node
	// records as of one moment, nodes by name. A claim of the same term may be repeated; one of an earlier term than the
	// run's is refused with ErrStaleTerm. It increments Run.Rev and keeps Run.CommitID.
	Claim(ctx context.Context, term int64, runID string) (record.Run, []record.RunNode, error)
	// Commit applies commit, once, if the run is as its Rev-1, After and term say: ErrStaleTerm if a later term has
	// claimed it (or, for a Fence, has begun), ErrConflict if anything else changed it. After ErrUnavailable it may have
	// been applied: repeat the same commit. ErrNotFound if there is no such run.
	//
	// A commit leaves Run.Stamped false, whatever its Run says. One that reopens a finished run (FinishTS is nil again) also
	// removes, in the same write, the finish_ts that StampFinished set, so that nothing of an open run expires.
	Commit(ctx context.Context, term int64, commit record.Commit) error
	// SetWaiting records what a run waits for that this leader does not claim: nothing else of the run changes, also nothing that this
	// version does not know. ErrStaleTerm if a later term has claimed it.
	SetWaiting(ctx context.Context, term int64, runID string, wait record.Wait) error
	// StampFinished sets finish_ts (the run's) on every node record, event and idempotency record of a finished run that has
	// none, then sets Run.Stamped without changing Rev. Only then may the run expire. It is idempotent and may be interrupted; the run
	// need not be claimed first. ErrConflict if the run has no FinishTS, even if it has ended with something unsettled; ErrStaleTerm
	// if a later term has claimed it.
	StampFinished(ctx context.Context, term int64, runID string) error

	// OpenRuns lists the heads (without Playbook.Spec) of runs that are Open, in the order of CompareQueued, linearizably.
	OpenRuns(ctx context.Context) ([]record.Run, error)
	// Run reads a whole run. ErrNotFound, here and below, if there is none.
	Run(ctx context.Context, runID string) (record.Run, error)
	// Runs pages through run heads (without Playbook.Spec), newest first: by created_ts, then by id.
	Runs(ctx context.Context, filter RunFilter, page Page) ([]record.Run, string, error)
	// RunSummaries pages through the summaries of runs, in the order of Runs. Its cursors hold a SummaryPosition. It ignores filter.Scan.
	RunSummaries(ctx context.Context, filter RunFilter, page Page) ([]record.RunSummary, string, error)
	// NodeFailures reads the FirstFailure of at most limit nodes of a run, by node name. An index finds them, however many nodes the run has.
	// A run that does not exist has none.
	NodeFailures(ctx context.Context, runID string, limit int) ([]record.NodeFailure, error)
	// NodeInRuns reads the records that one node has in some runs, in any order. It skips runs that lack the node or do not exist.
	NodeInRuns(ctx context.Context, node string, runIDs []string) ([]record.RunNode, error)
	RunNode(ctx context.Context, runID, node string) (record.RunNode, error)
	// RunNodes pages through a run's node records by node name. ErrNotFound if there is no such run.
	RunNodes(ctx context.Context, runID string, states []record.NodeState, page Page) ([]record.RunNode, string, error)
	// RunNodeHeads reads what is needed to show all nodes of a run at once, by node name: of each record only Node and State, and of its
	// Stages only Name, Pass, PassNumber, Group, Batch and State. ErrNotFound if there is no such run.
	RunNodeHeads(ctx context.Context, runID string) ([]record.RunNode, error)
	// Events reads at most limit events (0: all) of a run after seq, in order. ErrNotFound if there is no such run.
	Events(ctx context.Context, runID string, after int64, limit int) ([]record.Event, error)
	// Follow delivers a run's events after seq, in order, each once, as they are committed, in slices of at least one, until
	// ctx ends (nil) or deliver returns an error (that error). It works on every replica while Maintain runs. ErrNotFound
	// if there is no such run.
	Follow(ctx context.Context, runID string, after int64, deliver func([]record.Event) error) error

	// Delivery reads what a hook still has to be told about a run. ErrNotFound if that is nothing. It expires with the run.
	Delivery(ctx context.Context, runID, hook string) (record.Delivery, error)
	// Deliveries pages through those of a hook, or of all if that is "", by run and hook.
	Deliveries(ctx context.Context, hook string, page Page) ([]record.Delivery, string, error)
	// SaveDelivery replaces a delivery whose Rev is one less, fenced as SaveNodes is, and returns it as it is stored then: Until stays what
	// commits have made it, and a delivery of which nothing is left is deleted. ErrConflict if it has another Rev, and ErrNotFound if
	// it does not exist. request may be nil.
	SaveDelivery(ctx context.Context, term int64, delivery record.Delivery, request *record.RequestRecord) (record.Delivery, error)

	// SaveNodes inserts or replaces nodes. It is fenced by the terms record's term, without changing it.
	SaveNodes(ctx context.Context, term int64, nodes []record.Node) error
	Node(ctx context.Context, key record.NodeKey) (record.Node, error)
	// Nodes pages through nodes by cluster and node; an empty cluster means all.
	Nodes(ctx context.Context, cluster string, page Page) ([]record.Node, string, error)
	// Clusters counts nodes by cluster, by name.
	Clusters(ctx context.Context) ([]Cluster, error)
	// FindNodes returns at most limit nodes of any cluster. The shortest names come first, as they are closest to what was searched; then the
	// order is by name and cluster.
	FindNodes(ctx context.Context, search NodeSearch, limit int) ([]NodeHead, error)

	// SaveAudit stores the entries of requests that wrote nothing. It is not fenced, and may be repeated: an entry is stored once.
	SaveAudit(ctx context.Context, entries []record.AuditEntry) error
	// AuditEntries pages through the audit, newest first: by ts, then by id.
	AuditEntries(ctx context.Context, filter AuditFilter, page Page) ([]record.AuditEntry, string, error)

	// AccessRevision reads the revision of what Access returns.
	AccessRevision(ctx context.Context) (int64, error)
	// TouchTokens records when tokens were last used, by id, unless a later time is recorded. It is not fenced, and ignores tokens that do
	// not exist.
	TouchTokens(ctx context.Context, used map[string]time.Time) error
}

// Cluster is how many nodes of a cluster are known.
type Cluster struct {
	ClusterID string `json:"cluster_id"`
	Nodes     int    `json:"nodes"`
	Present   int    `json:"present"` // of them with a live key
	// Unhealthy counts the nodes that are neither HEALTHY nor disabled. FirstUnhealthy is the least of their names.
	Unhealthy      int    `json:"unhealthy,omitempty"`
	FirstUnhealthy string `json:"first_unhealthy,omitempty"`
	Disabled       int    `json:"disabled,omitempty"`
}

// AuditFilter selects entries of the audit; empty fields select all.
type AuditFilter struct {
	Caller    string // its name, or the user on whose behalf it asked
	Operation string
	Cluster   string
	RunID     string
	Result    record.AuditResult
	Since     time.Time // entries at this time and later
	Until     time.Time // entries before this time
}

// Config is the configuration that all stores share.
type Config struct {
	URL         string
	Database    string
	FinishedTTL time.Duration // how long after finish_ts a record is kept, if the store has no TTL yet; 0: forever
	// SetFinishedTTL makes Init change the store's TTL to FinishedTTL.
	SetFinishedTTL bool
	CreatedBy      string // of a store that Init creates: see record.Term
	// AuditTTL is how long the audit entries are kept that this store writes; 0: forever.
	AuditTTL time.Duration
	Steps    []Step // nil: those of this version
	// Shared lets an embedded store be opened while a replica uses it.
	Shared bool
	// Afresh lets Init set up an embedded store in the place of one that has vanished.
	Afresh bool
}

// NewTerm is the terms record of a store that Init creates.
func (c *Config) NewTerm(installation string) record.Term {
	return record.Term{
		Installation: installation, Schema: c.Schema(), CreatedBy: c.CreatedBy, FinishedTTLSeconds: c.ttlSeconds(),
	}
}

// ChangeTTL makes the TTL of a terms record what Init has to make it, and reports whether it differs.
func (c *Config) ChangeTTL(term *record.Term) bool {
	if term.FinishedTTLSeconds != 0 && !c.SetFinishedTTL || term.FinishedTTLSeconds == c.ttlSeconds() {
		return false
	}
	term.FinishedTTLSeconds = c.ttlSeconds()
	return true
}

// AuditExpireTS is when an audit entry that is written now expires; nil: never.
func (c *Config) AuditExpireTS() *time.Time {
	if c.AuditTTL <= 0 {
		return nil
	}
	return new(record.Now().Add(c.AuditTTL))
}

// ttlSeconds is FinishedTTL in whole seconds.
func (c *Config) ttlSeconds() int64 {
	return int64((max(c.FinishedTTL, 0) + time.Second - 1) / time.Second)
}
