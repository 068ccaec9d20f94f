package record

import "time"

// Commit is an atomic change to the records of one run.
//
// Run.Rev and Run.CommitID hold the values after the commit. The commit expects the stored run to have revision Run.Rev-1 and the
// commit ID in the field After. Commits are idempotent: if the stored run already has this commit's ID, repeating the commit does
// nothing.
type Commit struct {
	ID    string
	After string
	// Run is the whole run after the commit. Its immutable parts (Playbook, Params, Cluster, Concurrency, Reason,
	// RequestedBy, IdempotencyKey, CreatedTS) are not written again.
	Run Run
	// Nodes holds the full new value of each changed node record. Records that do not exist yet are inserted.
	Nodes []RunNode
	// Events continue the run's sequence; Run.Seq is the last one's number.
	Events []Event
	// Requests are the records of the commands that the commit carries out.
	Requests []RequestRecord
	// Deliveries queue the events for notification hooks. If a delivery already exists, the commit can only increase Delivery.Until.
	Deliveries []Delivery
	// Fence is set if the commit lets a run leave the queue, or reopens a run. Such a commit also writes the Term record.
	Fence bool
}

// Empty reports whether there is nothing to commit.
func (c *Commit) Empty() bool { return c.ID == "" }

// Add adds an event to a commit that creates a run.
func (c *Commit) Add(e Event, actor string) {
	c.Run.Seq++
	e.RunID, e.Seq, e.TS, e.Actor = c.Run.ID, c.Run.Seq, c.Run.CreatedTS, actor
	c.Events = append(c.Events, e)
}

// IdempotencyRecord holds the result of a write that had an Idempotency-Key. It is stored together with the write.
type IdempotencyRecord struct {
	Key string `json:"key"`
	// Digest is the hash of the request. Reusing the key for a different request is refused.
	Digest string `json:"digest"`
	// RunID is the run that the request concerned, if any. The key is then kept as long as the run.
	RunID string `json:"run_id,omitempty"`
	// Answer is the JSON response. It is stored only if it cannot be rebuilt from the run.
	Answer string `json:"answer,omitempty"`
}

// Term records the current leadership term, which only increases, and the metadata of the store.
type Term struct {
	Term         int64  `json:"term"`
	Installation string `json:"installation"` // random ID, generated when the store is created
	Schema       int    `json:"schema"`
	// Upgrading is true while some records may still use the previous schema.
	Upgrading bool `json:"upgrading,omitempty"`
	// CreatedBy is CreatedByDev if replicore dev created the store for its own use. Otherwise it is empty.
	CreatedBy string `json:"created_by,omitempty"`
	// FinishedTTLSeconds is how long finished runs are kept. It is 0 if that has not been set yet.
	FinishedTTLSeconds int64 `json:"finished_ttl_seconds,omitempty"`
	// AccessRevision is the current revision of tokens and bindings: see Access.Revision.
	AccessRevision int64 `json:"access_revision,omitempty"`
}

// CreatedByDev marks the stores of replicore dev.
const CreatedByDev = "dev"

// FinishedTTL returns how long finished runs are kept, or 0 if that has not been set yet.
func (t *Term) FinishedTTL() time.Duration { return time.Duration(t.FinishedTTLSeconds) * time.Second }
