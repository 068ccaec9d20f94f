package upload

import (
	"context"

	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// Difference is what apply would do with one document.
type Difference struct {
	Kind   string `json:"kind"`
	Name   string `json:"name"`
	Result string `json:"result" enum:"created,changed,text_changed,unchanged" doc:"text_changed means that only comments or layout differ, so apply would create no new revision."`
	// Revision is the stored revision, or 0 for a new document.
	Revision int64            `json:"revision,omitempty"`
	Before   *DocumentVersion `json:"before,omitempty" doc:"Absent if the result is created or unchanged."`
	After    *DocumentVersion `json:"after,omitempty" doc:"Absent if the result is unchanged."`
	Warnings []record.Problem `json:"warnings,omitempty"`
}

// DocumentVersion is a document before or after apply.
type DocumentVersion struct {
	Manifest record.Manifest `json:"manifest"`
	Text     string          `json:"text,omitempty" doc:"The source text of a playbook or campaign. Absent if an earlier version stored the revision without its text."`
}

// Diff returns what apply would do with each document of an upload. A stored document that the caller may not read counts as absent.
func (c *Checker) Diff(ctx context.Context, up *Upload) ([]Difference, error) {
	before, err := c.Before(ctx, up)
	if err != nil {
		return nil, err
	}
	written := map[playbook.DocumentName]record.Manifest{}
	for _, m := range up.Manifests() {
		written[playbook.DocumentName{Kind: m.Kind, Name: m.Metadata.Name}] = m
	}
	items := make([]Difference, len(up.Order))
	for i, name := range up.Order {
		d := Difference{Kind: up.Kind(name), Name: name.Name, Result: "created", Warnings: up.Warnings[name]}
		d.After = &DocumentVersion{Manifest: written[playbook.DocumentName{Kind: d.Kind, Name: d.Name}]}
		if name.Kind == KindPlaybook {
			d.After.Text = up.Parsed[name.Name].Text
		}
		if stored := before[name]; stored.readable {
			d.Result, d.Revision, d.Before, d.After.Manifest = "changed", stored.Revision, &stored.was, stored.next
			if stored.Same && stored.NewText {
				d.Result = "text_changed"
			} else if stored.Same {
				d.Result, d.Before, d.After = "unchanged", nil, nil
			}
		}
		items[i] = d
	}
	return items, nil
}
