package record

import (
	"slices"
	"time"

	"github.com/google/uuid"
)

// AuditEntry is a line of the audit: one request that wrote something, or was refused.
type AuditEntry struct {
	ID        string      `json:"id"`
	TS        time.Time   `json:"ts"`
	Caller    Caller      `json:"caller"`
	Call      string      `json:"call,omitempty"` // method and path; none if a schedule asks
	Operation string      `json:"operation"`      // of the API
	Target    AuditTarget `json:"target"`
	Result    AuditResult `json:"result"`
	Status    int         `json:"status,omitempty"` // of HTTP, if it was refused
	Code      string      `json:"code,omitempty"`   // why it was refused
	RequestID string      `json:"request_id,omitempty"`
}

// AuditTarget is what a request was about, as far as that is known.
type AuditTarget struct {
	Cluster  string `json:"cluster,omitempty"`
	Playbook string `json:"playbook,omitempty"`
	RunID    string `json:"run_id,omitempty"`
	Stage    string `json:"stage,omitempty"`
	Node     string `json:"node,omitempty"`
	// Reason is why the caller has started a run, or given it a command.
	Reason string `json:"reason,omitempty"`
	// Objects are other things, with their kinds: schedule/nightly, token/01jd…. At most MaxAuditObjects.
	Objects []string `json:"objects,omitempty"`
}

// MaxAuditObjects is how many objects an entry names.
const MaxAuditObjects = 100

// AuditResult is what became of a request.
type AuditResult string

// The results.
const (
	AuditDone     AuditResult = "done"
	AuditRejected AuditResult = "rejected" // the caller may do it; it was not possible
	AuditDenied   AuditResult = "denied"   // the caller may not do it, or is unknown
)

// Request is who asks for a write, and how a repetition is recognised.
type Request struct {
	Actor     string   // the caller as runs and events show it
	AlsoBy    []string // who else asks, if a schedule does: see Schedule.RequestedBy
	Caller    Caller
	Call      string // method and path
	Operation string // of the API
	RequestID string
	Key       string // Idempotency-Key; "" for none
	Digest    string // of the request
	// Placed asks Start to answer once the run has begun, or knows what it waits for.
	Placed bool
	// Draft asks Plan to take this playbook, which has not been applied, in place of a stored revision.
	Draft *Playbook
}

// Also are all who ask beside Actor: AlsoBy, and the program that asks on behalf of Actor.
func (r *Request) Also() []string {
	if program := r.Caller.Program(); program != "" {
		return append(slices.Clone(r.AlsoBy), program)
	}
	return r.AlsoBy
}

// AuditEntry is the entry of the request, with this result.
func (r *Request) AuditEntry(result AuditResult) AuditEntry {
	return AuditEntry{
		ID: uuid.Must(uuid.NewV7()).String(), TS: Now(), Caller: r.Caller, Call: r.Call, Operation: r.Operation,
		Result: result, RequestID: r.RequestID,
	}
}

// Record is what is stored about the request once it is carried out.
func (r *Request) Record() *RequestRecord {
	entry := r.AuditEntry(AuditDone)
	stored := &RequestRecord{Audit: &entry}
	if r.Key != "" {
		stored.Idempotency = &IdempotencyRecord{Key: r.Key, Digest: r.Digest}
	}
	return stored
}

// RequestRecord is what is stored about a request, in the same commit as what the request does: neither is there without the
// other.
type RequestRecord struct {
	Idempotency *IdempotencyRecord // nil if the request has no key
	Audit       *AuditEntry
}

// About is the record once it is known what the request is about.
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
