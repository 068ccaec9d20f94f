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
	"github.com/replicante-io/playbooks/controller/agenda"
	"github.com/replicante-io/playbooks/internal/api/problem"
	"github.com/replicante-io/playbooks/internal/api/upload"
	"github.com/replicante-io/playbooks/internal/api/view"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// A draft is YAML text whose documents have not been applied. The routes in this file store nothing.

// dueTimesShown is the number of upcoming due times that checkDraft returns for a schedule.
const dueTimesShown = 3

func (r *documentRoutes) registerDrafts(s *server) {
	register(s, huma.Operation{OperationID: "check-draft", Method: http.MethodPost, Path: "/drafts/check",
		Summary: "Validate a draft for an editor, and return its problems or its documents"}, somewhere[checkDraftInput](access.Read), r.checkDraft)
	// The plan cannot leak anything, because a caller who may write a playbook may also read all clusters.
	register(s, onLeader(huma.Operation{OperationID: "plan-draft", Method: http.MethodPost, Path: "/drafts/plan",
		Summary: "Plan a run of a playbook or campaign that has not been applied yet"}),
		onKnown(access.Write, func(in *planDraftInput) access.Target { return access.Target{Playbook: in.Body.Playbook} }), r.planDraft)
	register(s, huma.Operation{OperationID: "list-actions", Method: http.MethodGet, Path: "/actions",
		Summary: "List the actions that agents offer"}, somewhere[struct{}](access.Read), r.listActions)
}

// Draft is YAML text that has not been applied.
type Draft struct {
	Text string `json:"text" doc:"One or more documents, in the format that apply accepts."`
	File string `json:"file,omitempty" doc:"The file name to report problems under."`
}

// CheckedDraft is the result of validating a draft.
type CheckedDraft struct {
	Problems  []record.Problem `json:"problems" doc:"Why apply would refuse the text."`
	Documents []DraftDocument  `json:"documents" doc:"Empty if there are problems."`
}

// DraftDocument is a valid document of a draft.
type DraftDocument struct {
	Kind       string             `json:"kind"`
	Name       string             `json:"name"`
	Warnings   []record.Problem   `json:"warnings,omitempty"`
	Text       string             `json:"text,omitempty" doc:"The text that apply would store. Only for a playbook or campaign."`
	Spec       record.Document    `json:"spec,omitempty" doc:"The spec that apply would store. Only for a playbook or campaign."`
	NextTS     []time.Time        `json:"next_ts,omitempty" doc:"The next due times. Only for a schedule."`
	Collisions []agenda.Collision `json:"collisions,omitempty" doc:"The collisions that the next start would have. Only for a schedule."`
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

// nextTimes returns the next few due times of a valid schedule after the given time.
func nextTimes(spec *record.ScheduleSpec, after time.Time) (next []time.Time) {
	times, err := playbook.TimesOf(spec)
	for err == nil && len(next) < dueTimesShown {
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
	Playbook string          `json:"playbook" minLength:"1" maxLength:"63" doc:"The name of the playbook or campaign to plan, which the text must define."`
	Cluster  string          `json:"cluster,omitempty" doc:"The cluster to plan for. For a campaign this is a pattern, by default *."`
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

// checkDraftChildren refuses to plan a campaign if the draft also changes a playbook that the campaign starts. The plan would be
// misleading, because it uses the stored revision of that playbook.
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
				fmt.Sprintf("campaign %s is planned with the stored revision of playbook %s, which the text changes", p.Name, child)).Advise("Apply that playbook first.")
		}
	}
	return nil
}

const (
	// actionsTTL is how long a replica caches the actions that nodes offer. Refreshing the cache reads every node.
	actionsTTL = 15 * time.Second
	// actionsPage is the number of nodes per read during a refresh.
	actionsPage = 2000
	// maxActions limits the number of actions per cluster and per response, because agents can report any number of names.
	maxActions = 1000
)

// KnownAction is an action that agents report.
type KnownAction struct {
	Action   string `json:"action"`
	Nodes    int    `json:"nodes" doc:"The number of nodes that offer the action."`
	Clusters int    `json:"clusters" doc:"The number of clusters in which a node offers the action."`
}

// actionCounts counts the nodes that offer an action, keyed by cluster and then by action.
type actionCounts map[string]map[string]int

// actionIndex caches the latest counts.
type actionIndex struct {
	mu     sync.Mutex // held during a refresh, so that concurrent requests share the result
	counts actionCounts
	read   time.Time
}

// get returns counts that are at most actionsTTL old. Callers must not change them.
func (x *actionIndex) get(ctx context.Context, from store.Store) (actionCounts, error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if len(x.counts) > 0 && time.Since(x.read) < actionsTTL {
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
