// Package record defines the data that is stored and sent: runs, node records, actions, events, terms and commits. The primary
// store, the HTTP API and its clients all use the same JSON tags.
//
// All times are in UTC and truncated to milliseconds (see Now), which is the precision of MongoDB's dates.
package record

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"time"
)

// Time converts t to the form that records use: UTC, truncated to milliseconds.
func Time(t time.Time) time.Time { return t.UTC().Truncate(time.Millisecond) }

// Error explains a failure or a state with a stable code and its data. Message is not stored: the API builds it from Code and Data.
//
// For an action's error, Data contains the key "step". It may also contain "exit_code", "first_stderr_line", "last_stderr_line" and
// "message" (the agent's own text).
type Error struct {
	Code    string   `json:"code"`
	Message string   `json:"message,omitempty"`
	Data    Document `json:"data,omitempty"`
	// Explanation is the message split into headline, cause and advice. The API adds it.
	Explanation *Explanation `json:"explanation,omitempty"`
}

// Source says where a playbook's text is kept.
type Source struct {
	Repository string `json:"repository,omitempty"`
	Commit     string `json:"commit,omitempty"`
	Path       string `json:"path,omitempty"`
}

// Playbook is one applied revision. Only its Text can change.
type Playbook struct {
	Name     string            `json:"name"`
	Revision int64             `json:"revision"` // from 1 per name, without gaps
	Version  string            `json:"version,omitempty"`
	Source   *Source           `json:"source,omitempty"`
	Labels   map[string]string `json:"labels,omitempty"`
	Spec     Document          `json:"spec"`
	// Digest is the SHA-256 of the applied document, in hex. Applying a document with the same digest creates no new revision.
	Digest    string    `json:"digest"`
	CreatedTS time.Time `json:"created_ts"`
	// AppliedBy names who first applied the revision. It is empty in revisions stored by earlier versions.
	AppliedBy string `json:"applied_by,omitempty"`
	// Text is the document as last applied, including comments. It is empty in list responses, and in revisions stored by earlier versions.
	Text string `json:"text,omitempty"`
}

// SetDigest computes Digest from all values of the document, ignoring comments and layout. The values include Source, so the same
// text from another repository commit is a new revision.
func (p *Playbook) SetDigest() {
	written := Playbook{Name: p.Name, Version: p.Version, Source: p.Source, Labels: p.Labels, Spec: p.Spec}
	canonical, _ := json.Marshal(written) // cannot fail, because a Document holds only JSON values; map keys are sorted
	digest := sha256.Sum256(canonical)
	p.Digest = hex.EncodeToString(digest[:])
}

// PlaybookCopy is a run's own copy of its playbook.
type PlaybookCopy struct {
	Name     string   `json:"name"`
	Version  string   `json:"version,omitempty"`
	Revision int64    `json:"revision"`
	Source   *Source  `json:"source,omitempty"`
	Spec     Document `json:"spec,omitempty"`
}
