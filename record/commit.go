package record

import "time"

// Commit is one decision about one run: everything in it lands together or not at all.
//
// The run's Rev and CommitID are those after the commit; Rev-1 and After are those it was decided on. A commit whose
// ID is already the run's CommitID has landed: repeating it is harmless.
type Commit struct {
	ID    string
	After string
	// Run is the whole run after the commit. Its immutable parts (Playbook, Params, Cluster, Concurrency, Reason,
	// RequestedBy, IdempotencyKey, CreatedTS) are not written again.
	Run Run
	// Nodes are the records that change, whole, after the commit; new ones are inserted.
	Nodes []RunNode
	// Events continue the run's sequence; Run.Seq is the last one's number.
	Events []Event
	// Requests are the records of the commands that the commit carries out.
	Requests []RequestRecord
	// Deliveries are what hooks have to be told of the events. Of one that exists only Until changes, and only grows.
	Deliveries []Delivery
	// Fence is set when the commit admits or reopens a run: it then changes the terms record too.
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

// IdempotencyRecord is what a write with an Idempotency-Key did. It is kept with what it did.
type IdempotencyRecord struct {
	Key string `json:"key"`
	// Digest is of the request: the same key with another one is refused.
	Digest string `json:"digest"`
	// RunID is the run it was about, if any: the key then lives as long as the run.
	RunID string `json:"run_id,omitempty"`
	// Answer is the JSON that was answered if the run does not tell it.
	Answer string `json:"answer,omitempty"`
}

// Term is the record of who may lead. It only grows.
type Term struct {
	Term         int64  `json:"term"`
	Installation string `json:"installation"` // random, made with the store
	Schema       int    `json:"schema"`
	// Upgrading is true while records may still be those of the schema before.
	Upgrading bool `json:"upgrading,omitempty"`
	// CreatedBy is the program that made the store if it is only for that program: CreatedByDev, else "".
	CreatedBy string `json:"created_by,omitempty"`
	// FinishedTTLSeconds is how long finished runs of the installation are kept; 0: not decided.
	FinishedTTLSeconds int64 `json:"finished_ttl_seconds,omitempty"`
	// AccessRevision is Access.Revision.
	AccessRevision int64 `json:"access_revision,omitempty"`
}

// CreatedByDev marks the stores of replicore dev.
const CreatedByDev = "dev"

// FinishedTTL is how long finished runs of the installation are kept; 0: not decided.
func (t *Term) FinishedTTL() time.Duration { return time.Duration(t.FinishedTTLSeconds) * time.Second }
