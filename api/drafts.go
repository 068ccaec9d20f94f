package api

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/api/internal/problem"
	"github.com/replicante-io/playbooks/api/internal/upload"
	"github.com/replicante-io/playbooks/api/internal/view"
	"github.com/replicante-io/playbooks/controller/agenda"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// A draft is a text of documents that has not been applied. Nothing here stores anything.

// foreseenTimes is how many due times of a schedule a check returns.
const foreseenTimes = 3

func (r *documentRoutes) registerDrafts(s *server) {
	register(s, huma.Operation{OperationID: "check-draft", Method: http.MethodPost, Path: "/drafts/check",
		Summary: "Check a text for an editor: its problems, or its documents"}, somewhere[checkDraftInput](access.Read), r.checkDraft)
	// The right to write a playbook covers all clusters, and includes reading them. So the plan reveals nothing that the caller may not see.
	register(s, onLeader(huma.Operation{OperationID: "plan-draft", Method: http.MethodPost, Path: "/drafts/plan",
		Summary: "Plan a run of a playbook or campaign in a text that has not been applied"}),
		onKnown(access.Write, func(in *planDraftInput) access.Target { return access.Target{Playbook: in.Body.Playbook} }), r.planDraft)
	register(s, huma.Operation{OperationID: "list-actions", Method: http.MethodGet, Path: "/actions",
		Summary: "List the actions that the agents of nodes know"}, somewhere[struct{}](access.Read), r.listActions)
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
	Kind       string             `json:"kind"`
	Name       string             `json:"name"`
	Warnings   []record.Problem   `json:"warnings,omitempty"`
	Text       string             `json:"text,omitempty" doc:"Of a playbook or campaign: the text that apply would store."`
	Spec       record.Document    `json:"spec,omitempty" doc:"Of a playbook or campaign: the spec that apply would store."`
	NextTS     []time.Time        `json:"next_ts,omitempty" doc:"Of a schedule: its next due times."`
	Collisions []agenda.Collision `json:"collisions,omitempty" doc:"Of a schedule: what its next start would collide with."`
}

type checkDraftInput struct {
	Body Draft
}

func (r *documentRoutes) readDraft(ctx context.Context, draft Draft) (*upload.Upload, error) {
	if !upload.PrintableName(draft.File) {
		return nil, problem.BadRequest("body.file: a file name must be at most 255 printable characters")
	}
	return r.uploads.Read(ctx, &upload.Input{File: draft.File, RawBody: []byte(draft.Text)})
}

func (r *documentRoutes) checkDraft(ctx context.Context, in *checkDraftInput) (*oneOutput[CheckedDraft], error) {
	checked := CheckedDraft{Problems: []record.Problem{}, Documents: []DraftDocument{}}
	up, err := r.readDraft(ctx, in.Body)
	if failure := (*Failure)(nil); errors.As(err, &failure) && len(failure.Problems) > 0 {
		checked.Problems = failure.Problems
		return &oneOutput[CheckedDraft]{Body: checked}, nil
	}
	if err != nil {
		return nil, err
	}
	next := map[playbook.DocumentName][]time.Time{}
	for _, schedule := range up.ParsedSchedules {
		next[playbook.DocumentName{Kind: upload.KindSchedule, Name: schedule.Name}] = nextTimes(&schedule.Spec, record.Now())
	}
	var collisions map[string][]agenda.Collision
	if len(up.Schedules) > 0 {
		if collisions, err = r.forecasts.Next(ctx, up.Documents); err != nil {
			return nil, err
		}
	}
	for _, name := range up.Order {
		document := DraftDocument{Kind: up.Kind(name), Name: name.Name, Warnings: up.Warnings[name], NextTS: next[name]}
		if name.Kind == upload.KindPlaybook {
			document.Text, document.Spec = up.Parsed[name.Name].Text, up.Parsed[name.Name].Document
		}
		if name.Kind == upload.KindSchedule {
			document.Collisions = collisions[name.Name]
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

func (r *documentRoutes) planDraft(ctx context.Context, in *planDraftInput) (*oneOutput[record.Plan], error) {
	asked := &in.Body
	up, err := r.readDraft(ctx, asked.Draft)
	if err != nil {
		return nil, err
	}
	p := up.Parsed[asked.Playbook]
	if p == nil {
		return nil, problem.New(http.StatusUnprocessableEntity, problem.CodeNoPlaybook, fmt.Sprintf("the text contains no playbook or campaign %q", asked.Playbook))
	}
	if err := r.checkDraftChildren(ctx, up, p); err != nil {
		return nil, err
	}
	start := record.RunRequest{Playbook: p.Name, Cluster: asked.Cluster, Params: asked.Params, Where: asked.Where, Nodes: asked.Nodes}
	if start.Cluster == "" && !p.Spec.IsCampaign() {
		return nil, problem.BadRequest("body.cluster is required")
	} else if start.Cluster == "" {
		start.Cluster = record.AllClusters
	}
	plan, err := r.starts.planStart(ctx, start, new(upload.RevisionOf(p)))
	if err != nil {
		return nil, err
	}
	addWarnings(&plan, upload.AsWarnings(p.Spec.Warnings()))
	return &oneOutput[record.Plan]{Body: plan}, nil
}

// checkDraftChildren refuses to plan a campaign if the text also changes a playbook that it starts. The plan would use the stored revision.
func (r *documentRoutes) checkDraftChildren(ctx context.Context, up *upload.Upload, p *playbook.Playbook) error {
	if !p.Spec.IsCampaign() {
		return nil
	}
	before, err := r.uploads.Before(ctx, up)
	if err != nil {
		return err
	}
	for _, child := range p.Spec.Children() {
		if err := r.rights.Allow(ctx, access.Read, access.Target{Playbook: child}); err != nil {
			return err
		}
		if up.Parsed[child] != nil && !before[playbook.DocumentName{Kind: upload.KindPlaybook, Name: child}].Same {
			return problem.BadRequest(
				fmt.Sprintf("campaign %s is planned with the stored revision of playbook %s, which the text changes; apply that playbook first", p.Name, child))
		}
	}
	return nil
}

const (
	// actionsLife is how long a replica remembers which actions nodes know. To find out, it reads every node.
	actionsLife = 15 * time.Second
	// actionsPage is how many nodes it reads at a time.
	actionsPage = 2000
	// maxActions bounds the actions of a cluster and of an answer, because agents choose the names.
	maxActions = 1000
)

// KnownAction is an action that agents report.
type KnownAction struct {
	Action   string `json:"action"`
	Nodes    int    `json:"nodes" doc:"How many nodes know it."`
	Clusters int    `json:"clusters" doc:"In how many clusters they are."`
}

// actionCounts counts the nodes that know an action, by cluster and action.
type actionCounts map[string]map[string]int

// actionIndex remembers the latest counts.
type actionIndex struct {
	mu     sync.Mutex // held while the nodes are read, so that one request reads them for all
	counts actionCounts
	read   time.Time
}

// get returns counts that are at most actionsLife old. Callers must not change them.
func (x *actionIndex) get(ctx context.Context, from store.Store) (actionCounts, error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if len(x.counts) > 0 && time.Since(x.read) < actionsLife {
		return x.counts, nil
	}
	counts := actionCounts{}
	if err := view.EachNode(ctx, from, "", actionsPage, counts.add); err != nil {
		return nil, fmt.Errorf("list the nodes: %w", err)
	}
	x.counts, x.read = counts, time.Now()
	return counts, nil
}

func (c actionCounts) add(node *record.Node) {
	for _, action := range record.ActionKinds(node.Kinds) {
		if c[node.ClusterID] == nil {
			c[node.ClusterID] = map[string]int{}
		}
		if known := c[node.ClusterID]; known[action] > 0 || len(known) < maxActions {
			known[action]++
		}
	}
}

func (r *documentRoutes) listActions(ctx context.Context, _ *struct{}) (*listOutput[KnownAction], error) {
	counts, err := r.actions.get(ctx, r.Store)
	if err != nil {
		return nil, err
	}
	sees, known := r.rights.Sees(ctx), map[string]KnownAction{}
	for cluster, actions := range counts {
		if !sees(cluster, "") {
			continue
		}
		for action, nodes := range actions {
			known[action] = KnownAction{action, known[action].Nodes + nodes, known[action].Clusters + 1}
		}
	}
	var items []KnownAction
	for _, action := range slices.Sorted(maps.Keys(known))[:min(len(known), maxActions)] {
		items = append(items, known[action])
	}
	return list(items, "", nil)
}
