package record

import (
	"slices"
	"time"

	"github.com/google/uuid"
)

// AuditEntry is an entry of the audit log. It records one request that wrote something or was refused.
type AuditEntry struct {
	ID        string      `json:"id"`
	TS        time.Time   `json:"ts"`
	Caller    Caller      `json:"caller"`
	Call      string      `json:"call,omitempty"` // HTTP method and path; empty if a schedule made the request
	Operation string      `json:"operation"`      // name of the API operation
	Target    AuditTarget `json:"target"`
	Result    AuditResult `json:"result"`
	Status    int         `json:"status,omitempty"` // HTTP status of a refused request
	Code      string      `json:"code,omitempty"`   // error code of a refused request
	RequestID string      `json:"request_id,omitempty"`
}

// AuditTarget identifies the objects that a request concerned. Unknown fields are empty.
type AuditTarget struct {
	Cluster  string `json:"cluster,omitempty"`
	Playbook string `json:"playbook,omitempty"`
	RunID    string `json:"run_id,omitempty"`
	Stage    string `json:"stage,omitempty"`
	Node     string `json:"node,omitempty"`
	// Reason is the caller's reason for starting the run or sending the command.
	Reason string `json:"reason,omitempty"`
	// Objects lists up to MaxAuditObjects other objects as kind/name, such as schedule/nightly or token/01jd….
	Objects []string `json:"objects,omitempty"`
}

// MaxAuditObjects is the maximum number of objects in an audit entry.
const MaxAuditObjects = 100

// AuditResult is the outcome of a request.
type AuditResult string

// The results.
const (
	AuditDone     AuditResult = "done"
	AuditRejected AuditResult = "rejected" // the caller was authorized, but the request could not be carried out
	AuditDenied   AuditResult = "denied"   // the caller was not authorized, or not authenticated
)

// Request holds the metadata of a write request: who made it, and its idempotency key.
type Request struct {
	Actor     string   // the caller as runs and events show it
	AlsoBy    []string // the people behind a schedule's request: see Schedule.RequestedBy
	Caller    Caller
	Call      string // method and path
	Operation string // name of the API operation
	RequestID string
	Key       string // Idempotency-Key; "" for none
	Digest    string // hash of the request
	// Placed makes the controller's Start() wait until the run has either begun or recorded what it is waiting for.
	Placed bool
	// Draft is a playbook that has not been applied. If it is set, Plan uses it instead of a stored revision.
	Draft *Playbook
}

// Also returns the additional requesters besides r.Actor. These are the people in r.AlsoBy, and any program that acts on behalf of
// r.Actor.
func (r *Request) Also() []string {
	if program := r.Caller.Program(); program != "" {
		return append(slices.Clone(r.AlsoBy), program)
	}
	return r.AlsoBy
}

// AuditEntry returns an audit entry for the request with the given result.
func (r *Request) AuditEntry(result AuditResult) AuditEntry {
	return AuditEntry{
		ID: uuid.Must(uuid.NewV7()).String(), TS: Now(), Caller: r.Caller, Call: r.Call, Operation: r.Operation,
		Result: result, RequestID: r.RequestID,
	}
}

// Record returns the records to store when the request succeeds.
func (r *Request) Record() *RequestRecord {
	entry := r.AuditEntry(AuditDone)
	stored := &RequestRecord{Audit: &entry}
	if r.Key != "" {
		stored.Idempotency = &IdempotencyRecord{Key: r.Key, Digest: r.Digest}
	}
	return stored
}

// RequestRecord holds the idempotency record and the audit entry of a request. They are stored atomically with the changes that the
// request makes.
type RequestRecord struct {
	Idempotency *IdempotencyRecord // nil if the request has no key
	Audit       *AuditEntry
}

// About returns a copy of the record with its target filled in.
func (r *RequestRecord) About(target AuditTarget) *RequestRecord {
	about := *r
	if r.Idempotency != nil {
		key := *r.Idempotency
		key.RunID, about.Idempotency = target.RunID, &key
	}
	if r.Audit != nil {
		entry := *r.Audit
		entry.Target, about.Audit = target, &entry
	}
	return &about
}
