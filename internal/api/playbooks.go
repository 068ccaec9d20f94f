package api

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"

	"github.com/danielgtaylor/huma/v2"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/internal/api/problem"
	"github.com/replicante-io/playbooks/internal/api/upload"
	"github.com/replicante-io/playbooks/internal/api/view"
	"github.com/replicante-io/playbooks/internal/builtin"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// documentRoutes apply and show playbooks, schedules and freezes. They also delete schedules and freezes.
type documentRoutes struct {
	backend
	starts    *startRoutes
	keys      store.OpenKeys
	naming    sync.Mutex // held from choosing a schedule's name until the schedule is stored
	actions   actionIndex
	forecasts *view.Forecasts
}

// once calls do() at most once per idempotency key. The callback must store its result as JSON, so that a retry can get the same
// result.
func once[T any](ctx context.Context, r *documentRoutes, do func(context.Context, *record.RequestRecord) (T, error)) (T, error) {
	replay := func(_ context.Context, done record.IdempotencyRecord) (answer T, err error) {
		return answer, json.Unmarshal([]byte(done.Answer), &answer)
	}
	return store.DoOnce(ctx, &r.keys, store.Once[T]{Request: requestOf(ctx), Find: r.Store.IdempotencyRecord, Replay: replay, Do: do})
}

type appliedOutput struct {
	Body struct {
		Items []Applied `json:"items"`
	}
}

func (r *documentRoutes) registerPlaybooks(s *server) {
	register(s, withDocuments(write(huma.Operation{OperationID: "apply", Method: http.MethodPost, Path: "/apply",
		Summary: "Apply documents: store all of them, or none"})), somewhere[applyInput](access.Write), r.apply)
	register(s, withDocuments(huma.Operation{OperationID: "validate", Method: http.MethodPost, Path: "/validate",
		Summary: "Validate documents without storing them"}), somewhere[upload.Input](access.Read), r.validate)
	register(s, withDocuments(huma.Operation{OperationID: "diff", Method: http.MethodPost, Path: "/diff",
		Summary: "Compare documents with their stored versions, to show what apply would change"}), somewhere[upload.Input](access.Read), r.diff)
	register(s, huma.Operation{OperationID: "list-playbooks", Method: http.MethodGet, Path: "/playbooks",
		Summary: "List the latest revision of every playbook and campaign"}, somewhere[playbooksInput](access.Read), r.playbooks)
	register(s, huma.Operation{OperationID: "get-playbook", Method: http.MethodGet, Path: "/playbooks/{name}",
		Summary: "Get a revision of a playbook"},
		onKnown(access.Read, func(in *playbookInput) access.Target { return access.Target{Playbook: in.Name} }), r.playbook)
	register(s, huma.Operation{OperationID: "list-revisions", Method: http.MethodGet, Path: "/playbooks/{name}/revisions",
		Summary: "List the revisions of a playbook, newest first"},
		onKnown(access.Read, func(in *revisionsInput) access.Target { return access.Target{Playbook: in.Name} }), r.revisions)
}

type applyInput struct {
	upload.Input
	Base []string `query:"base,explode" maxItems:"100" doc:"Store nothing unless a document of the request still has this stored revision, as in playbook/restart@3. Revision 0 means that it must not exist."`
}

func (r *documentRoutes) apply(ctx context.Context, in *applyInput) (*appliedOutput, error) {
	items, err := once(ctx, r, func(ctx context.Context, written *record.RequestRecord) ([]Applied, error) {
		return r.store(ctx, in, written)
	})
	if err != nil {
		return nil, r.leader.problemOfWrite(ctx, fmt.Errorf("apply: %w", err))
	}
	out := &appliedOutput{}
	out.Body.Items = items
	return out, nil
}

// store stores the documents of an upload, together with the record of the request.
func (r *documentRoutes) store(ctx context.Context, in *applyInput, written *record.RequestRecord) ([]Applied, error) {
	up, err := r.uploads.Read(ctx, &in.Input)
	if err == nil {
		err = up.SetBases(in.Base)
	}
	if err != nil {
		return nil, err
	}
	c, err := r.leader.leading()
	if err != nil {
		return nil, err
	}
	if err := r.rights.MayStore(ctx, up.Documents); err != nil {
		return nil, err
	}
	before, err := r.uploads.Before(ctx, up)
	if err != nil {
		return nil, err
	}
	stored, err := c.Apply(ctx, up.Documents, written, func(stored record.Documents) string {
		text, _ := json.Marshal(up.Applied(stored, before)) // encoding strings and numbers cannot fail
		return string(text)
	})
	if changed, is := errors.AsType[*store.ChangedError](err); is {
		return nil, upload.Conflict(changed)
	} else if err != nil {
		return nil, err
	}
	items := up.Applied(stored, before)
	for _, item := range items {
		if item.Created {
			r.Log.Info("document applied", "kind", item.Kind, "name", item.Name, "revision", item.Revision, "actor", requestOf(ctx).Actor)
		}
	}
	return items, nil
}

func (r *documentRoutes) validate(ctx context.Context, in *upload.Input) (*appliedOutput, error) {
	up, err := r.uploads.Read(ctx, in)
	if err != nil {
		return nil, err
	}
	out := &appliedOutput{}
	out.Body.Items = []Applied{}
	for _, name := range up.Order {
		item := Applied{Kind: up.Kind(name), Name: name.Name, Warnings: up.Warnings[name]}
		if p := up.Parsed[name.Name]; p != nil && name.Kind == upload.KindPlaybook {
			item.Version = p.Version
		}
		out.Body.Items = append(out.Body.Items, item)
	}
	return out, nil
}

func (r *documentRoutes) diff(ctx context.Context, in *upload.Input) (*listOutput[upload.Difference], error) {
	up, err := r.uploads.Read(ctx, in)
	if err != nil {
		return nil, err
	}
	items, err := r.uploads.Diff(ctx, up)
	return list(items, "", err)
}

// Playbook is a revision of a playbook or a campaign.
type Playbook struct {
	record.Playbook
	Kind string `json:"kind" doc:"Playbook or Campaign."`
}

// withKinds prepares revisions for a list: it adds their kinds, and drops their texts.
func withKinds(revisions []record.Playbook) []Playbook {
	items := make([]Playbook, len(revisions))
	for i := range revisions {
		items[i] = Playbook{revisions[i], upload.KindOf(revisions[i].Spec)}
		items[i].Text = ""
	}
	return items
}

type playbooksInput struct {
	Builtin bool `query:"builtin" doc:"List the built-in playbooks instead of the stored ones."`
	PageInput
}

func (r *documentRoutes) playbooks(ctx context.Context, in *playbooksInput) (*listOutput[Playbook], error) {
	sees := r.rights.Sees(ctx)
	if in.Builtin {
		latest := slices.CompactFunc(slices.Clone(builtin.All()), func(a, b record.Playbook) bool { return a.Name == b.Name })
		return list(withKinds(slices.DeleteFunc(latest, func(p record.Playbook) bool { return !sees("", p.Name) })), "", nil)
	}
	items, next, err := view.ReadPage(in.page(), func(p *record.Playbook) bool { return sees("", p.Name) }, func(page store.Page) ([]record.Playbook, string, error) {
		return r.Store.Playbooks(ctx, page)
	})
	return list(withKinds(items), next, err)
}

type playbookInput struct {
	Name     string `path:"name"`
	Revision int64  `query:"revision" minimum:"0" doc:"The revision number, or 0 for the latest revision."`
}

func (r *documentRoutes) playbook(ctx context.Context, in *playbookInput) (*oneOutput[warnedPlaybook], error) {
	found, err := r.Store.Playbook(ctx, in.Name, in.Revision)
	if errors.Is(err, store.ErrNotFound) {
		if newest, err := r.Store.Playbook(ctx, in.Name, 0); err == nil {
			missing := fmt.Sprintf("there is no revision %d of playbook %q; the newest is %d", in.Revision, in.Name, newest.Revision)
			if record.Withdrawn(in.Name, in.Revision) {
				missing += "; leave out the revision, or name that one"
			}
			return nil, problem.NotFound(missing)
		}
		if in.Revision > 0 {
			return nil, problem.NotFound(fmt.Sprintf("there is no revision %d of playbook %q", in.Revision, in.Name))
		}
		return nil, problem.NotFound(fmt.Sprintf("there is no playbook %q", in.Name))
	}
	if err != nil {
		return nil, err
	}
	warnings := append(upload.RulesChanged(found.Name, found.Revision, found.Spec), r.uploads.WarningsOf(&found)...)
	return &oneOutput[warnedPlaybook]{Body: warnedPlaybook{Playbook{found, upload.KindOf(found.Spec)}, warnings}}, nil
}

type revisionsInput struct {
	Name string `path:"name"`
	PageInput
}

func (r *documentRoutes) revisions(ctx context.Context, in *revisionsInput) (*listOutput[Playbook], error) {
	items, next, err := view.ReadPage(in.page(), nil, func(page store.Page) ([]record.Playbook, string, error) {
		return r.Store.Revisions(ctx, in.Name, page)
	})
	if errors.Is(err, store.ErrNotFound) || err == nil && len(items) == 0 && in.Cursor == "" {
		return nil, problem.NotFound(fmt.Sprintf("there is no playbook %q", in.Name))
	}
	return list(withKinds(items), next, err)
}

// withDocuments declares the request body of an operation that accepts documents. The body is YAML, or a multipart form with one
// named part per file.
func withDocuments(op huma.Operation) huma.Operation {
	// The media types have no schema, because huma would otherwise parse the body itself.
	op.RequestBody = &huma.RequestBody{Description: "Playbooks, campaigns, schedules, freezes and clusters: one or several documents.", Content: map[string]*huma.MediaType{
		"text/yaml": {}, "multipart/form-data": {},
	}}
	return op
}

// warnedPlaybook is a playbook revision, with the warnings to show before a user starts a run of it.
type warnedPlaybook struct {
	Playbook
	Warnings []record.Error `json:"warnings,omitempty"`
}

// addWarnings appends warnings to a plan, skipping duplicates.
func addWarnings(plan *record.Plan, warnings []record.Error) {
	for _, w := range warnings {
		if !slices.ContainsFunc(plan.Warnings, func(had record.Error) bool { return had.Code == w.Code && text.Error(&had) == w.Message }) {
			plan.Warnings = append(plan.Warnings, w)
		}
	}
}
