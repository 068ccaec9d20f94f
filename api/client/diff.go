package client

import (
	"context"
	"encoding/json"
)

// Difference is what Apply would do with one document.
type Difference struct {
	Kind string `json:"kind"`
	Name string `json:"name"`
	// Result is created, changed, text_changed (only comments or layout differ) or unchanged.
	Result   string           `json:"result"`
	Revision int64            `json:"revision,omitempty"` // the stored revision
	Before   *DocumentVersion `json:"before,omitempty"`   // nil if Result is created or unchanged
	After    *DocumentVersion `json:"after,omitempty"`    // nil if Result is unchanged
	Warnings []Problem        `json:"warnings,omitempty"`
}

// DocumentVersion is a document before or after Apply.
type DocumentVersion struct {
	Manifest json.RawMessage `json:"manifest"`       // a record.Manifest, kept raw to preserve numbers and key order
	Text     string          `json:"text,omitempty"` // set only for playbooks and campaigns
}

// Diff returns what Apply would do with the documents of all files. It stores nothing.
func (c *Client) Diff(ctx context.Context, files []File) ([]Difference, error) {
	return send[Difference](ctx, c, "/diff", "", files)
}
