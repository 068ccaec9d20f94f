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
	Revision int64            `json:"revision,omitempty"` // the stored one
	Before   *DocumentVersion `json:"before,omitempty"`   // nil if it is created or unchanged
	After    *DocumentVersion `json:"after,omitempty"`    // nil if it is unchanged
	Warnings []Problem        `json:"warnings,omitempty"`
}

// DocumentVersion is a document as it is stored, or as it would be.
type DocumentVersion struct {
	Manifest json.RawMessage `json:"manifest"`       // a record.Manifest, with its numbers and the order of its keys
	Text     string          `json:"text,omitempty"` // only playbooks and campaigns may have one
}

// Diff returns what Apply would do with the documents of all files. It stores nothing.
func (c *Client) Diff(ctx context.Context, files []File) ([]Difference, error) {
	return send[Difference](ctx, c, "/diff", "", files)
}
