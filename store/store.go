// Package store is the primary store of the control plane. Each database implements Store. The rules for playbooks, schedules,
// freezes, tokens, bindings and disabled nodes are functions built on that interface.
//
// Every write of a leader to a run is fenced by the leader's term. If a later term has begun or has claimed the run, the store
// refuses the write with ErrStaleTerm. Claim, Term and OpenRuns always return current data. Other reads may be stale.
//
// An installation with several replicas needs MongoDB, which survives the loss of a machine and has transactions and change streams.
// SQLite needs no server, and is for a single replica and for tests. etcd is unsuitable, because a large run takes megabytes. There
// is no third store because each one is costly: it must pass tests/storetest, and the rest of the code may use only features that
// all stores have.
package store

import (
	"context"
	"errors"
	"time"

	"github.com/replicante-io/playbooks/record"
)

var (
	// ErrStaleTerm means that a later term has begun. The caller must stop acting as the leader.
	ErrStaleTerm = errors.New("a later term has begun")
	// ErrConflict means that the record has changed since the writer read it. Claim the run and read it again.
	ErrConflict = errors.New("the record has changed")
	// ErrNotFound means that there is no such record.
	ErrNotFound = errors.New("not found")
	// ErrExists means that the record exists already.
	ErrExists = errors.New("already exists")
	// ErrUnavailable means that the store could not be reached or did not answer in time. A write may still have been applied.
	ErrUnavailable = errors.New("the primary store cannot be reached")
	// ErrUnusable means that the store cannot be used by this program, or is not set up for it. The message says what to do.
	ErrUnusable = errors.New("the primary store cannot be used")
	// ErrNotStorable means that a record is too large, is nested too deeply, or contains a value that the database cannot hold.
	// Retrying does not help. If the store knows which record is at fault, the error is a RecordError.
	ErrNotStorable = errors.New("a record cannot be stored")
	// ErrKeyReused means that the idempotency key was used before, for another request.
	ErrKeyReused = errors.New("the idempotency key was used for another request")
)

// RecordError is an ErrNotStorable that was caused by the record or the events of one node.
type RecordError struct {
	Node string
	Err  error
}

func (e *RecordError) Error() string { return "node " + e.Node + ": " + e.Err.Error() }

// Unwrap makes the error match ErrNotStorable.
func (e *RecordError) Unwrap() []error { return []error{ErrNotStorable, e.Err} }

// Store is a primary store. It is safe for concurrent use. Every method returns when its context ends, and wraps one of the errors
// above if applicable.
type Store interface {
	// Check lists the store's problems, each with its remedy. It changes nothing.
	Check(ctx context.Context) ([]string, error)
	// Init creates any missing collections and indexes, the installation id and the schema version. It applies the configured TTL
	// only if the store has no TTL yet or Config.SetFinishedTTL is set. Init is idempotent. It returns ErrUnusable if the store has
	// a newer schema.
	Init(ctx context.Context) error
	// Maintain runs the store's background work until ctx ends. It notifies Follow calls of new events, and deletes expired records
	// if the database does not do so itself.
	Maintain(ctx context.Context) error
	// Close releases all resources. Calls in progress may return ErrUnavailable.
	Close() error

	// Ping checks that the store responds, without writing. It returns ErrNotFound before Init. Like Term, it returns ErrUnusable if
	// the store has a newer schema.
	Ping(ctx context.Context) error
	// Term reads the terms record with a linearizable read. It returns ErrNotFound if Init has not run yet.
	Term(ctx context.Context) (record.Term, error)
	// BeginTerm begins and returns a term that is greater than the given floor and than every earlier term. See NextTerm for its
	// errors. It aborts any transaction that an earlier leader left open and that could block the new leader.
	//
	// If the result has Upgrading set, records may still be in the first release's format or in the previous schema. The caller must
	// then call Upgrade with the result's schema before it reads any run.
	BeginTerm(ctx context.Context, floor int64) (record.Term, error)

	// Upgrade migrates all records to a schema, step by step. Nothing else may write in this term meanwhile. Once the upgrade has
	// begun, the store refuses versions that do not support the schema. The terms record has Upgrading set until the steps are
	// complete, so the next leader first finishes an interrupted upgrade. Upgrade returns ErrStaleTerm if term is not the latest.
	Upgrade(ctx context.Context, term int64, schema int) (record.Term, error)

	// IdempotencyRecord reads the record of an idempotency key. It returns ErrNotFound if there is no record, and ErrKeyReused if
	// the recorded digest differs.
	IdempotencyRecord(ctx context.Context, key, digest string) (record.IdempotencyRecord, error)

	// Playbook reads one revision of a playbook. Revision 0 selects the latest.
	Playbook(ctx context.Context, name string, revision int64) (record.Playbook, error)
	// Playbooks pages through the latest revision of every playbook, sorted by name.
	Playbooks(ctx context.Context, page Page) ([]record.Playbook, string, error)
	// Revisions pages through the revisions of a playbook, newest first.
	Revisions(ctx context.Context, name string, page Page) ([]record.Playbook, string, error)

	// List calls the callback for every record that matches the query.
	List(ctx context.Context, query Query, each func(Decode) error) error
	// Write runs a transaction over tables. It returns ErrStaleTerm if a later term has begun. write.Do never runs after Write has
	// returned.
	Write(ctx context.Context, write Write) error

	// Create atomically stores a new run, all its node records and its first events. It is fenced by the terms record. It returns
	// ErrExists if the run already exists, whatever its CommitID.
	//
	// Like every write that includes a request record, Create writes nothing if the idempotency key is already recorded. It then
	// returns ErrExists if the digest is the same (see IdempotencyRecord), and ErrKeyReused if it differs. A duplicate audit entry
	// ID also fails the whole write with ErrExists.
	Create(ctx context.Context, term int64, create record.Commit) error
	// Claim takes over a run for the given term, so that commits from earlier terms are refused from then on. It returns a
	// consistent snapshot of the run and its node records, sorted by node name. It increments Run.Rev and keeps Run.CommitID. A term
	// may claim a run more than once. Claim returns ErrStaleTerm if a later term has claimed the run.
	Claim(ctx context.Context, term int64, runID string) (record.Run, []record.RunNode, error)
	// Commit writes a change to a run, at most once. The write requires that the given term owns the stored run, that the stored
	// Rev equals commit.Run.Rev-1, and that the stored CommitID equals commit.After.
	//
	// Commit returns:
	//   - ErrStaleTerm if a later term has claimed the run, or if commit.Fence is set and a later term has begun.
	//   - ErrConflict if the stored run has changed in any other way.
	//   - ErrNotFound if the run does not exist.
	//   - ErrUnavailable if the outcome is unknown. The write may have been applied, so retry the same commit.
	//
	// Every commit resets Run.Stamped to false. A commit can reopen a finished run by setting FinishTS to nil. The same write then
	// removes the finish_ts values that StampFinished set, so that the records of the reopened run do not expire.
	Commit(ctx context.Context, term int64, commit record.Commit) error
	// SetWaiting sets the wait reason of a run that this leader does not claim. It preserves all other fields, including fields that
	// this version does not know. It returns ErrStaleTerm if a later term has claimed the run.
	SetWaiting(ctx context.Context, term int64, runID string, wait record.Wait) error
	// StampFinished lets a finished run expire. It copies the run's finish_ts to every node record, event and idempotency record
	// that lacks one, and then sets Run.Stamped without changing Rev. It is idempotent, may be interrupted, and needs no Claim.
	//
	// It returns ErrConflict if the run has no FinishTS, which includes a run that has ended with unsettled actions. It returns
	// ErrStaleTerm if a later term has claimed the run.
	StampFinished(ctx context.Context, term int64, runID string) error

	// OpenRuns lists the open runs, without Playbook.Spec, in the order of CompareQueued. The read is linearizable.
	OpenRuns(ctx context.Context) ([]record.Run, error)
	// Run reads a whole run. Like the methods below, it returns ErrNotFound if the run does not exist.
	Run(ctx context.Context, runID string) (record.Run, error)
	// Runs pages through runs, and omits their Playbook.Spec. It sorts newest first, by created_ts and then by id.
	Runs(ctx context.Context, filter RunFilter, page Page) ([]record.Run, string, error)
	// RunSummaries pages through the summaries of runs, in the same order as Runs(). Its cursors hold a SummaryPosition. It ignores
	// filter.Scan.
	RunSummaries(ctx context.Context, filter RunFilter, page Page) ([]record.RunSummary, string, error)
	// NodeFailures reads the FirstFailure of each failed node in a run, up to the limit and sorted by node name. It uses an index,
	// so its cost does not depend on the size of the run. The result is empty if the run does not exist.
	NodeFailures(ctx context.Context, runID string, limit int) ([]record.NodeFailure, error)
	// NodeInRuns reads a node's records from the given runs, in any order. It skips runs that lack the node or do not exist.
	NodeInRuns(ctx context.Context, node string, runIDs []string) ([]record.RunNode, error)
	RunNode(ctx context.Context, runID, node string) (record.RunNode, error)
	// RunNodes pages through a run's node records by node name. It returns ErrNotFound if there is no such run.
	RunNodes(ctx context.Context, runID string, states []record.NodeState, page Page) ([]record.RunNode, string, error)
	// RunNodeHeads reads a summary of every node of a run, sorted by node name. Each record has only Node, State and Stages. Each
	// stage has only Name, Pass, PassNumber, Group, Batch and State. It returns ErrNotFound if there is no such run.
	RunNodeHeads(ctx context.Context, runID string) ([]record.RunNode, error)
	// Events reads a run's events after the given sequence number, in order. A limit of 0 means no limit. It returns ErrNotFound if
	// there is no such run.
	Events(ctx context.Context, runID string, after int64, limit int) ([]record.Event, error)
	// Follow streams a run's events after the given sequence number. It passes them to deliver() as they are committed: in order,
	// exactly once, and never as an empty slice. It returns nil when ctx ends, the callback's error if deliver() fails, and
	// ErrNotFound if there is no such run. Follow works on every replica while Maintain runs.
	Follow(ctx context.Context, runID string, after int64, deliver func([]record.Event) error) error

	// Delivery reads the delivery record for a run and a hook, which tracks the unsent events. It returns ErrNotFound if there are
	// no such events. The record expires with the run.
	Delivery(ctx context.Context, runID, hook string) (record.Delivery, error)
	// Deliveries pages through the deliveries of a hook, sorted by run and hook. An empty hook means all hooks.
	Deliveries(ctx context.Context, hook string, page Page) ([]record.Delivery, string, error)
	// SaveDelivery replaces a delivery if the stored Rev is delivery.Rev-1, and returns the new record. It preserves the stored
	// Until field, because only a commit may change that field. It deletes a delivery that has no events left. It is fenced like
	// SaveNodes. It returns ErrConflict for any other Rev, and ErrNotFound if the delivery does not exist. The request argument may
	// be nil.
	SaveDelivery(ctx context.Context, term int64, delivery record.Delivery, request *record.RequestRecord) (record.Delivery, error)

	// SaveNodes inserts or replaces nodes. It checks that the given term is the latest, but does not write to the terms record.
	SaveNodes(ctx context.Context, term int64, nodes []record.Node) error
	Node(ctx context.Context, key record.NodeKey) (record.Node, error)
	// Nodes pages through nodes, sorted by cluster and node name. An empty cluster selects all clusters.
	Nodes(ctx context.Context, cluster string, page Page) ([]record.Node, string, error)
	// Clusters returns the node counts of each cluster, sorted by name.
	Clusters(ctx context.Context) ([]Cluster, error)
	// FindNodes searches all clusters, and returns the matching nodes up to the limit. The shortest names come first, because they
	// are the closest matches. Ties are sorted by name and cluster.
	FindNodes(ctx context.Context, search NodeSearch, limit int) ([]NodeHead, error)

	// SaveHistory inserts or replaces entries of the clusters' history. It is fenced like SaveNodes. An entry expires like a run that
	// has finished at the entry's LastTS.
	SaveHistory(ctx context.Context, term int64, entries []record.HistoryEntry) error
	// History reads entries of one cluster, or of several. It sorts newest first, by ts and then by id.
	History(ctx context.Context, query HistoryQuery) ([]record.HistoryEntry, error)

	// SaveAudit stores the audit entries of requests that wrote nothing else. It is idempotent and not fenced.
	SaveAudit(ctx context.Context, entries []record.AuditEntry) error
	// AuditEntries pages through the audit log. It sorts newest first, by ts and then by id.
	AuditEntries(ctx context.Context, filter AuditFilter, page Page) ([]record.AuditEntry, string, error)

	// AccessRevision reads a counter that grows whenever tokens, bindings or disabled nodes change.
	AccessRevision(ctx context.Context) (int64, error)
	// TouchTokens records the time at which each token was last used, unless a later time is already stored. It is not fenced, and
	// ignores tokens that do not exist.
	TouchTokens(ctx context.Context, used map[string]time.Time) error
}

// Cluster holds the node counts of a cluster.
type Cluster struct {
	ClusterID string `json:"cluster_id"`
	Nodes     int    `json:"nodes"`
	Present   int    `json:"present"` // the nodes that have a live membership key
	// Unhealthy counts the nodes that are neither HEALTHY nor disabled. FirstUnhealthy is the first of them by name.
	Unhealthy      int    `json:"unhealthy,omitempty"`
	FirstUnhealthy string `json:"first_unhealthy,omitempty"`
	Disabled       int    `json:"disabled,omitempty"`
}

// AuditFilter selects audit log entries. An empty field matches every entry.
type AuditFilter struct {
	Caller        string // the caller's name, or the user on whose behalf it called
	Operation     string
	OperationPart string // a text that the operation contains; do not set it together with Operation
	Cluster       string
	RunID         string
	Result        record.AuditResult
	Since         time.Time // entries at this time and later
	Until         time.Time // entries before this time
}

// HistoryQuery selects entries of the clusters' history.
type HistoryQuery struct {
	// Cluster selects one cluster. If it is empty, it selects the leader's own mark, which has no cluster.
	Cluster string
	// All selects all clusters instead, including record.AllClusters.
	All bool
	// Names and Patterns each limit the clusters, unless they are empty. A pattern may contain * and ?.
	Names, Patterns []string
	// From selects the entries whose TS is at this time or later. Unlike Since, it limits how much the store has to scan.
	From time.Time

	Since  time.Time // entries whose LastTS is at this time or later
	Before Position  // entries whose TS in milliseconds and ID are lower than Time and Key
	Limit  int       // must be positive
}

// Config is the configuration that all stores share.
type Config struct {
	URL      string
	Database string
	// FinishedTTL is how long a record is kept after its finish_ts, or 0 for forever. It applies if the store has no TTL yet.
	FinishedTTL time.Duration
	// SetFinishedTTL makes Init change the store's TTL to FinishedTTL.
	SetFinishedTTL bool
	CreatedBy      string // saved in record.Term if Init creates the store
	// AuditTTL is how long new audit entries are kept, or 0 for forever.
	AuditTTL time.Duration
	Steps    []Step // if nil, the package's Steps are used
	// Shared lets an embedded store be opened while a replica uses it.
	Shared bool
	// Afresh lets Init create a new embedded store even though an earlier store has vanished from the same path.
	Afresh bool
}

// NewTerm returns the terms record for a new store.
func (c *Config) NewTerm(installation string) record.Term {
	return record.Term{
		Installation: installation, Schema: c.Schema(), CreatedBy: c.CreatedBy, FinishedTTLSeconds: c.ttlSeconds(),
	}
}

// ChangeTTL applies the configured TTL to a terms record, by the rules of Store.Init. It reports whether the record changed.
func (c *Config) ChangeTTL(term *record.Term) bool {
	if term.FinishedTTLSeconds != 0 && !c.SetFinishedTTL || term.FinishedTTLSeconds == c.ttlSeconds() {
		return false
	}
	term.FinishedTTLSeconds = c.ttlSeconds()
	return true
}

// AuditExpireTS returns the expiry time for a new audit entry, or nil if entries never expire.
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

// PassiveMemberError means that the voters of a store in MongoDB are unknown, because a member has priority 0.
type PassiveMemberError struct{ Address string }

func (e *PassiveMemberError) Error() string {
	return "member " + e.Address + " has priority 0, and only rs.conf() says whether it votes"
}
