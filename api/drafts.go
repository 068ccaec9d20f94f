package api

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// A draft is a text of documents that has not been applied. Nothing here stores anything.

// foreseenTimes is how many due times of a schedule a check tells.
const foreseenTimes = 3

func (s *server) registerDrafts() {
	register(s, huma.Operation{OperationID: "check-draft", Method: http.MethodPost, Path: "/drafts/check",
		Summary: "Check a text for an editor: its problems, or its documents"}, somewhere[checkDraftInput](access.Read), s.checkDraft)
	// The right to write a playbook is for all clusters, and includes reading them: the plan tells nothing that the caller may not see.
	register(s, onLeader(huma.Operation{OperationID: "plan-draft", Method: http.MethodPost, Path: "/drafts/plan",
		Summary: "Plan a run of a playbook or campaign in a text that has not been applied"}),
		onKnown(access.Write, func(in *planDraftInput) access.Target { return access.Target{Playbook: in.Body.Playbook} }), s.planDraft)
	register(s, huma.Operation{OperationID: "list-actions", Method: http.MethodGet, Path: "/actions",
		Summary: "List the actions that the agents of nodes know"}, somewhere[struct{}](access.Read), s.listActions)
}

// Draft is a text that has not been applied.
type Draft struct {
	Text string `json:"text" doc:"One or several documents, as for apply."`
	File string `json:"file,omitempty" doc:"The name of its file, for the problems that are found in it."`
}

// CheckedDraft is what a check has found.
type CheckedDraft struct {
	Problems  []record.Problem `json:"problems" doc:"Why apply would refuse the text."`
	Documents []DraftDocument  `json:"documents" doc:"Empty if there are problems."`
}

// DraftDocument is a valid document of a draft.
type DraftDocument struct {
	Kind     string           `json:"kind"`
	Name     string           `json:"name"`
	Warnings []record.Problem `json:"warnings,omitempty"`
	Text     string           `json:"text,omitempty" doc:"Of a playbook or campaign: the text that apply would store."`
	Spec     record.Document  `json:"spec,omitempty" doc:"Of a playbook or campaign: the spec that apply would store."`
	NextTS   []time.Time      `json:"next_ts,omitempty" doc:"Of a schedule: its next due times."`
}

type checkDraftInput struct {
	Body Draft
}

func (s *server) readDraft(ctx context.Context, draft Draft) (*uploaded, error) {
	if !printableName(draft.File) {
		return nil, fail(http.StatusBadRequest, codeBadRequest, "body.file: a file name must be at most 255 printable characters")
	}
	return s.readDocuments(ctx, &uploadInput{File: draft.File, RawBody: []byte(draft.Text)})
}

func (s *server) checkDraft(ctx context.Context, in *checkDraftInput) (*oneOutput[CheckedDraft], error) {
	checked := CheckedDraft{Problems: []record.Problem{}, Documents: []DraftDocument{}}
	up, err := s.readDraft(ctx, in.Body)
	if failure := (*Failure)(nil); errors.As(err, &failure) && len(failure.Problems) > 0 {
		checked.Problems = failure.Problems
		return &oneOutput[CheckedDraft]{Body: checked}, nil
	}
	if err != nil {
		return nil, err
	}
	next := map[playbook.DocumentName][]time.Time{}
	for _, schedule := range up.schedules {
		next[playbook.DocumentName{Kind: kindSchedule, Name: schedule.Name}] = nextTimes(&schedule.Spec, record.Now())
	}
	for _, name := range up.order {
		document := DraftDocument{Kind: up.kind(name), Name: name.Name, Warnings: up.warnings[name], NextTS: next[name]}
		if name.Kind == kindPlaybook {
			document.Text, document.Spec = up.playbooks[name.Name].Text, up.playbooks[name.Name].Document
		}
		checked.Documents = append(checked.Documents, document)
	}
	return &oneOutput[CheckedDraft]{Body: checked}, nil
}

// nextTimes returns the first due times of a valid schedule after a time.
func nextTimes(spec *record.ScheduleSpec, after time.Time) (next []time.Time) {
	times, err := playbook.TimesOf(spec)
	for err == nil && len(next) < foreseenTimes {
		due, found := times.Next(after)
		if !found {
			break
		}
		next, after = append(next, due.UTC()), due
	}
	return next
}

// DraftPlanRequest asks for the plan of a draft.
type DraftPlanRequest struct {
	Draft
	Playbook string          `json:"playbook" minLength:"1" maxLength:"63" doc:"Which playbook or campaign of the text."`
	Cluster  string          `json:"cluster,omitempty" doc:"For a campaign a pattern, by default *."`
	Params   record.Document `json:"params,omitempty"`
	Where    string          `json:"where,omitempty" minLength:"1"`
	Nodes    []string        `json:"nodes,omitempty" minItems:"1"`
}

type planDraftInput struct {
	Body DraftPlanRequest
}

func (s *server) planDraft(ctx context.Context, in *planDraftInput) (*oneOutput[record.Plan], error) {
	asked := &in.Body
	up, err := s.readDraft(ctx, asked.Draft)
	if err != nil {
		return nil, err
	}
	p := up.playbooks[asked.Playbook]
	if p == nil {
		return nil, fail(http.StatusUnprocessableEntity, codeNoPlaybook, fmt.Sprintf("the text contains no playbook or campaign %q", asked.Playbook))
	}
	if err := s.checkDraftChildren(ctx, up, p); err != nil {
		return nil, err
	}
	start := record.RunRequest{Playbook: p.Name, Cluster: asked.Cluster, Params: asked.Params, Where: asked.Where, Nodes: asked.Nodes}
	if start.Cluster == "" && !p.Spec.IsCampaign() {
		return nil, fail(http.StatusBadRequest, codeBadRequest, "body.cluster is required")
	} else if start.Cluster == "" {
		start.Cluster = record.AllClusters
	}
	plan, err := s.planStart(ctx, start, new(revision(p)))
	if err != nil {
		return nil, err
	}
	for _, w := range p.Spec.Warnings() {
		addWarnings(&plan, []record.Error{{Code: w.Code, Message: withPath(w.Path, w.Message), Data: record.Document{"path": w.Path}}})
	}
	return &oneOutput[record.Plan]{Body: plan}, nil
}

// checkDraftChildren refuses to plan a campaign whose text also changes a playbook that it starts: the plan would be of the stored one.
func (s *server) checkDraftChildren(ctx context.Context, up *uploaded, p *playbook.Playbook) error {
	if !p.Spec.IsCampaign() {
		return nil
	}
	before, err := s.before(ctx, up)
	if err != nil {
		return err
	}
	for _, child := range p.Spec.Children() {
		if err := s.allow(ctx, access.Read, access.Target{Playbook: child}); err != nil {
			return err
		}
		if up.playbooks[child] != nil && !before[playbook.DocumentName{Kind: kindPlaybook, Name: child}].same {
			return fail(http.StatusBadRequest, codeBadRequest,
				fmt.Sprintf("campaign %s is planned with the stored revision of playbook %s, which the text changes; apply that playbook first", p.Name, child))
		}
	}
	return nil
}
