package api

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
	"github.com/replicante-io/playbooks/text"
)

// Applied is the result for one document of an upload.
type Applied struct {
	Kind     string `json:"kind"`
	Name     string `json:"name"`
	Revision int64  `json:"revision,omitempty"`
	Version  string `json:"version,omitempty"`
	// Created is false where the latest revision was this already.
	Created bool `json:"created"`
	// TextChanged is true if only the comments or the layout of a playbook differed. Its latest revision has the new text now.
	TextChanged bool `json:"text_changed,omitempty"`
	// Warnings are what is probably wrong with a document, or with what is stored because of it, although it is accepted.
	Warnings []record.Problem `json:"warnings,omitempty"`
	// Gained is what the revision before lacked of today's defaults, and this one has.
	Gained []record.Error `json:"gained,omitempty"`
}

type appliedOutput struct {
	Body struct {
		Items []Applied `json:"items"`
	}
}

func (s *server) registerPlaybooks() {
	register(s, upload(write(huma.Operation{OperationID: "apply", Method: http.MethodPost, Path: "/apply",
		Summary: "Apply documents: store all of them, or none"})), somewhere[uploadInput](access.Write), s.apply)
	register(s, upload(huma.Operation{OperationID: "validate", Method: http.MethodPost, Path: "/validate",
		Summary: "Validate documents: check them as apply does, and store nothing"}), somewhere[uploadInput](access.Read), s.validate)
	register(s, huma.Operation{OperationID: "list-playbooks", Method: http.MethodGet, Path: "/playbooks",
		Summary: "List the latest revision of every playbook and campaign"}, somewhere[PageInput](access.Read), s.playbooks)
	register(s, huma.Operation{OperationID: "get-playbook", Method: http.MethodGet, Path: "/playbooks/{name}",
		Summary: "Get a revision of a playbook"},
		onKnown(access.Read, func(in *playbookInput) access.Target { return access.Target{Playbook: in.Name} }), s.playbook)
	register(s, huma.Operation{OperationID: "list-revisions", Method: http.MethodGet, Path: "/playbooks/{name}/revisions",
		Summary: "List the revisions of a playbook, newest first"},
		onKnown(access.Read, func(in *revisionsInput) access.Target { return access.Target{Playbook: in.Name} }), s.revisions)
}

func (s *server) apply(ctx context.Context, in *uploadInput) (*appliedOutput, error) {
	items, err := store.DoOnce(ctx, &s.keys, store.Once[[]Applied]{
		Request: requestOf(ctx),
		Find:    s.Store.IdempotencyRecord,
		Replay: func(_ context.Context, done record.IdempotencyRecord) (items []Applied, err error) {
			return items, json.Unmarshal([]byte(done.Answer), &items)
		},
		Do: func(ctx context.Context, written *record.RequestRecord) ([]Applied, error) {
			return s.store(ctx, in, written)
		},
	})
	if err != nil {
		return nil, s.problemOfWrite(ctx, fmt.Errorf("apply: %w", err))
	}
	out := &appliedOutput{}
	out.Body.Items = items
	return out, nil
}

// store stores the documents of an upload, together with the record of the request.
func (s *server) store(ctx context.Context, in *uploadInput, written *record.RequestRecord) ([]Applied, error) {
	up, err := s.readDocuments(ctx, in)
	if err != nil {
		return nil, err
	}
	c, err := s.leading()
	if err != nil {
		return nil, err
	}
	if err := s.mayStore(ctx, up.Documents); err != nil {
		return nil, err
	}
	before, err := s.before(ctx, up)
	if err != nil {
		return nil, err
	}
	stored, err := c.Apply(ctx, up.Documents, written, func(stored record.Documents) string {
		text, _ := json.Marshal(up.applied(stored, before)) // strings and numbers only
		return string(text)
	})
	if err != nil {
		return nil, err
	}
	items := up.applied(stored, before)
	for _, item := range items {
		if item.Created {
			s.Log.Info("document applied", "kind", item.Kind, "name", item.Name, "revision", item.Revision, "actor", requestOf(ctx).Actor)
		}
	}
	return items, nil
}

// found is what was stored before under the name of a document: its latest revision, 0 for none, and whether that is the same.
type found struct {
	revision int64
	same     bool
	lacks    []record.Error // of a playbook
	newText  bool           // a playbook has other comments or another layout
}

// before finds what is stored under the names of an upload's documents.
func (s *server) before(ctx context.Context, up *uploaded) (map[playbook.DocumentName]found, error) {
	before := map[playbook.DocumentName]found{}
	add := func(kind, name string, revision int64, same bool, err error) error {
		switch {
		case errors.Is(err, store.ErrNotFound):
			return nil
		case err != nil:
			return fmt.Errorf("read %s %s: %w", strings.ToLower(kind), name, err)
		}
		before[playbook.DocumentName{Kind: kind, Name: name}] = found{revision: revision, same: same}
		return nil
	}
	for i := range up.Playbooks {
		p := &up.Playbooks[i]
		if stored, replaces := up.latest[p.Name]; replaces {
			name := playbook.DocumentName{Kind: kindPlaybook, Name: p.Name}
			before[name] = found{stored.Revision, stored.Digest == p.Digest, s.advice.about(&stored).lacks, p.Text != "" && p.Text != stored.Text}
		}
	}
	for i := range up.Schedules {
		p := &up.Schedules[i]
		stored, err := store.Schedule(ctx, s.Store, p.Name)
		_, changes := store.NextSchedule(&stored, *p)
		if err := add(kindSchedule, p.Name, stored.Revision, !changes, err); err != nil {
			return nil, err
		}
	}
	for i := range up.Freezes {
		p := &up.Freezes[i]
		stored, err := store.Freeze(ctx, s.Store, p.Name)
		_, changes := store.NextFreeze(&stored, *p)
		if err := add(kindFreeze, p.Name, stored.Revision, !changes, err); err != nil {
			return nil, err
		}
	}
	for i := range up.Clusters {
		p := &up.Clusters[i]
		stored, err := store.ClusterDocument(ctx, s.Store, p.Name)
		_, changes := store.NextCluster(&stored, *p)
		if err := add(kindCluster, p.Name, stored.Revision, !changes, err); err != nil {
			return nil, err
		}
	}
	return before, nil
}

// applied are the results of an upload, in its order, where stored is what it became.
func (up *uploaded) applied(stored record.Documents, before map[playbook.DocumentName]found) []Applied {
	of := map[playbook.DocumentName]Applied{}
	for _, p := range stored.Playbooks {
		name := playbook.DocumentName{Kind: kindPlaybook, Name: p.Name}
		item := Applied{Revision: p.Revision, Version: p.Version, Created: p.Revision > before[name].revision && p.CreatedTS.Equal(up.Playbooks[0].CreatedTS)}
		item.TextChanged = !item.Created && before[name].newText
		if _, has := p.Spec["defaults"]; !has && !record.IsCampaign(p.Spec) && up.playbooks[p.Name].Spec.Defaults >= playbook.DefaultsNow {
			item.Warnings = append(item.Warnings, record.Problem{Code: record.CodeOldDefaults, Message: "playbook " + p.Name +
				" is stored with earlier defaults, because some replicas do not know the current ones; once all are upgraded, " + text.GetDefaults})
		} else if item.Created && up.playbooks[p.Name].Spec.Defaults >= playbook.DefaultsNow {
			item.Gained = before[name].lacks
		}
		of[name] = item
	}
	for _, p := range stored.Schedules {
		name := playbook.DocumentName{Kind: kindSchedule, Name: p.Name}
		of[name] = Applied{Revision: p.Revision, Created: p.Revision > before[name].revision && p.UpdateTS.Equal(up.Schedules[0].CreatedTS)}
	}
	for _, p := range stored.Freezes {
		name := playbook.DocumentName{Kind: kindFreeze, Name: p.Name}
		of[name] = Applied{Revision: p.Revision, Created: p.Revision > before[name].revision && p.UpdateTS.Equal(up.Freezes[0].CreatedTS)}
	}
	for _, p := range stored.Clusters {
		name := playbook.DocumentName{Kind: kindCluster, Name: p.Name}
		of[name] = Applied{Revision: p.Revision, Created: p.Revision > before[name].revision && p.UpdateTS.Equal(up.Clusters[0].CreatedTS)}
	}
	items := make([]Applied, len(up.order))
	for i, name := range up.order {
		items[i] = of[name]
		items[i].Warnings = slices.Concat(up.warnings[name], items[i].Warnings)
		items[i].Kind, items[i].Name = up.kind(name), name.Name
	}
	return items
}

func (s *server) validate(ctx context.Context, in *uploadInput) (*appliedOutput, error) {
	up, err := s.readDocuments(ctx, in)
	if err != nil {
		return nil, err
	}
	out := &appliedOutput{}
	out.Body.Items = []Applied{}
	for _, name := range up.order {
		item := Applied{Kind: up.kind(name), Name: name.Name}
		item.Warnings = up.warnings[name]
		if p := up.playbooks[name.Name]; p != nil && name.Kind == kindPlaybook {
			item.Version = p.Version
		}
		out.Body.Items = append(out.Body.Items, item)
	}
	return out, nil
}

// Playbook is a revision of a playbook or a campaign.
type Playbook struct {
	record.Playbook
	Kind string `json:"kind" doc:"Playbook or Campaign."`
}

// withKinds returns revisions as lists have them: with their kinds, and without their texts.
func withKinds(revisions []record.Playbook) []Playbook {
	items := make([]Playbook, len(revisions))
	for i := range revisions {
		items[i] = Playbook{revisions[i], kindOf(revisions[i].Spec)}
		items[i].Text = ""
	}
	return items
}

func (s *server) playbooks(ctx context.Context, in *PageInput) (*listOutput[Playbook], error) {
	items, next, err := readPage(in.page(), visible(ctx, s, func(p *record.Playbook) (string, string) { return "", p.Name }), func(page store.Page) ([]record.Playbook, string, error) {
		return s.Store.Playbooks(ctx, page)
	})
	return list(withKinds(items), next, err)
}

type playbookInput struct {
	Name     string `path:"name"`
	Revision int64  `query:"revision" minimum:"0" doc:"0: the latest."`
}

type oneOutput[T any] struct {
	Body T
}

func (s *server) playbook(ctx context.Context, in *playbookInput) (*oneOutput[warnedPlaybook], error) {
	found, err := s.Store.Playbook(ctx, in.Name, in.Revision)
	if errors.Is(err, store.ErrNotFound) {
		if newest, err := s.Store.Playbook(ctx, in.Name, 0); err == nil {
			return nil, fail(http.StatusNotFound, "not_found", fmt.Sprintf("there is no revision %d of playbook %q; the newest is %d", in.Revision, in.Name, newest.Revision))
		}
		if in.Revision > 0 {
			return nil, fail(http.StatusNotFound, "not_found", fmt.Sprintf("there is no revision %d of playbook %q", in.Revision, in.Name))
		}
		return nil, fail(http.StatusNotFound, "not_found", fmt.Sprintf("there is no playbook %q", in.Name))
	}
	if err != nil {
		return nil, err
	}
	return &oneOutput[warnedPlaybook]{Body: warnedPlaybook{Playbook{found, kindOf(found.Spec)}, s.warningsOf(&found)}}, nil
}

type revisionsInput struct {
	Name string `path:"name"`
	PageInput
}

func (s *server) revisions(ctx context.Context, in *revisionsInput) (*listOutput[Playbook], error) {
	items, next, err := readPage(in.page(), nil, func(page store.Page) ([]record.Playbook, string, error) {
		return s.Store.Revisions(ctx, in.Name, page)
	})
	if errors.Is(err, store.ErrNotFound) || err == nil && len(items) == 0 && in.Cursor == "" {
		return nil, fail(http.StatusNotFound, "not_found", fmt.Sprintf("there is no playbook %q", in.Name))
	}
	return list(withKinds(items), next, err)
}
