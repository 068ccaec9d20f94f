// Package record holds what is stored and sent: runs, node records, actions, events, terms and commits, with one set of
// JSON tags that the primary store, the HTTP API and its clients share.
//
// All times are UTC with milliseconds (Now), because MongoDB's dates hold no more.
package record

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"time"
)

// Time is t as records hold it: UTC, whole milliseconds.
func Time(t time.Time) time.Time { return t.UTC().Truncate(time.Millisecond) }

// Error is why something failed, or is as it is: a stable code and what it is about. Message is empty in the store: the API makes it
// from Code and Data. Of an action, Data has step and, if they are known, exit_code, first_stderr_line, last_stderr_line and message, the agent's own.
type Error struct {
	Code    string   `json:"code"`
	Message string   `json:"message,omitempty"`
	Data    Document `json:"data,omitempty"`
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
	// Digest is the SHA-256 of the document as applied, in hex: applying the same again makes no revision.
	Digest    string    `json:"digest"`
	CreatedTS time.Time `json:"created_ts"`
	// AppliedBy is who applied the revision first. Revisions that earlier versions have stored do not say.
	AppliedBy string `json:"applied_by,omitempty"`
	// Text is the document as it was last applied, with its comments. Revisions that earlier versions have stored have none, and lists leave it out.
	Text string `json:"text,omitempty"`
}

// SetDigest sets Digest. It covers every value that was written, but not comments and layout: the same text from another commit of its repository is another revision.
func (p *Playbook) SetDigest() {
	written := Playbook{Name: p.Name, Version: p.Version, Source: p.Source, Labels: p.Labels, Spec: p.Spec}
	canonical, _ := json.Marshal(written) // keys of maps are sorted; a Document holds JSON values only
	digest := sha256.Sum256(canonical)
	p.Digest = hex.EncodeToString(digest[:])
}

// PlaybookCopy is the playbook as a run carries it.
type PlaybookCopy struct {
	Name     string   `json:"name"`
	Version  string   `json:"version,omitempty"`
	Revision int64    `json:"revision"`
	Source   *Source  `json:"source,omitempty"`
	Spec     Document `json:"spec,omitempty"`
}
