package upload

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// Applied is the result for one document of an upload.
type Applied struct {
	Kind     string `json:"kind"`
	Name     string `json:"name"`
	Revision int64  `json:"revision,omitempty"`
	Version  string `json:"version,omitempty"`
	// Created is false if the document equals its latest revision.
	Created bool `json:"created"`
	// TextChanged is true if only the comments or the layout of a playbook changed. The new text then replaces the text of the
	// latest revision.
	TextChanged bool `json:"text_changed,omitempty"`
	// Warnings name probable mistakes in an accepted document, or in stored documents that it affects.
	Warnings []record.Problem `json:"warnings,omitempty"`
}

// Stored describes how an uploaded document differs from the stored document with the same name. Revision is 0 if no such document
// is stored.
type Stored struct {
	Revision int64
	Same     bool
	NewText  bool // true if a playbook's comments or layout differ

	was      DocumentVersion
	next     record.Manifest // the document as apply would store it
	readable bool            // true if the caller may read the stored document
}

// Before compares each document of an upload with its stored version.
func (c *Checker) Before(ctx context.Context, up *Upload) (map[playbook.DocumentName]Stored, error) {
	before := map[playbook.DocumentName]Stored{}
	sees, seesFreeze := c.rights.Sees(ctx), c.rights.SeesFreeze(ctx)
	add := func(kind, name string, stored Stored, err error) error {
		switch {
		case errors.Is(err, store.ErrNotFound):
			return nil
		case err != nil:
			return fmt.Errorf("read %s %s: %w", strings.ToLower(kind), name, err)
		}
		before[playbook.DocumentName{Kind: kind, Name: name}] = stored
		return nil
	}
	for _, p := range up.Playbooks {
		if stored, replaces := up.latest[p.Name]; replaces {
			name := playbook.DocumentName{Kind: KindPlaybook, Name: p.Name}
			before[name] = Stored{Revision: stored.Revision, Same: stored.Digest == p.Digest, NewText: p.Text != "" && p.Text != stored.Text,
				was: DocumentVersion{stored.Manifest(), stored.Text}, next: p.Manifest(), readable: sees("", p.Name)}
		}
	}
	for _, p := range up.Schedules {
		stored, err := store.Schedule(ctx, c.Store, p.Name)
		next, changes := store.NextSchedule(&stored, p)
		compared := Stored{Revision: stored.Revision, Same: !changes,
			was: DocumentVersion{Manifest: stored.Manifest()}, next: next.Manifest(), readable: sees(stored.Spec.Cluster, stored.Spec.Playbook)}
		if err := add(KindSchedule, p.Name, compared, err); err != nil {
			return nil, err
		}
	}
	for _, p := range up.Freezes {
		stored, err := store.Freeze(ctx, c.Store, p.Name)
		next, changes := store.NextFreeze(&stored, p)
		compared := Stored{Revision: stored.Revision, Same: !changes,
			was: DocumentVersion{Manifest: stored.Manifest()}, next: next.Manifest(), readable: seesFreeze(&stored)}
		if err := add(KindFreeze, p.Name, compared, err); err != nil {
			return nil, err
		}
	}
	for _, p := range up.Clusters {
		stored, err := store.ClusterDocument(ctx, c.Store, p.Name)
		next, changes := store.NextCluster(&stored, p)
		compared := Stored{Revision: stored.Revision, Same: !changes,
			was: DocumentVersion{Manifest: stored.Manifest()}, next: next.Manifest(), readable: sees(p.Name, "")}
		if err := add(KindCluster, p.Name, compared, err); err != nil {
			return nil, err
		}
	}
	return before, nil
}

// Applied returns a result for each document, in the order of the upload. The argument stored holds the documents that the
// controller has stored.
func (up *Upload) Applied(stored record.Documents, before map[playbook.DocumentName]Stored) []Applied {
	of := map[playbook.DocumentName]Applied{}
	for _, p := range stored.Playbooks {
		name := playbook.DocumentName{Kind: KindPlaybook, Name: p.Name}
		item := Applied{Revision: p.Revision, Version: p.Version, Created: p.Revision > before[name].Revision && p.CreatedTS.Equal(up.Playbooks[0].CreatedTS)}
		item.TextChanged = !item.Created && before[name].NewText
		of[name] = item
	}
	for _, p := range stored.Schedules {
		name := playbook.DocumentName{Kind: KindSchedule, Name: p.Name}
		of[name] = Applied{Revision: p.Revision, Created: p.Revision > before[name].Revision && p.UpdateTS.Equal(up.Schedules[0].CreatedTS)}
	}
	for _, p := range stored.Freezes {
		name := playbook.DocumentName{Kind: KindFreeze, Name: p.Name}
		of[name] = Applied{Revision: p.Revision, Created: p.Revision > before[name].Revision && p.UpdateTS.Equal(up.Freezes[0].CreatedTS)}
	}
	for _, p := range stored.Clusters {
		name := playbook.DocumentName{Kind: KindCluster, Name: p.Name}
		of[name] = Applied{Revision: p.Revision, Created: p.Revision > before[name].Revision && p.UpdateTS.Equal(up.Clusters[0].CreatedTS)}
	}
	items := make([]Applied, len(up.Order))
	for i, name := range up.Order {
		items[i] = of[name]
		items[i].Warnings = up.Warnings[name]
		items[i].Kind, items[i].Name = up.Kind(name), name.Name
	}
	return items
}
