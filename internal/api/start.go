package api

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/internal/api/limit"
	"github.com/replicante-io/playbooks/internal/api/problem"
	"github.com/replicante-io/playbooks/internal/api/upload"
	"github.com/replicante-io/playbooks/internal/api/view"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// maxPlans limits the number of concurrent plans, because each can keep a CPU busy for several seconds.
const maxPlans = 2

var errManyPlans = problem.Busy("the leader is busy with other plan requests: try again in a moment")

// startRoutes start runs, and plan them.
type startRoutes struct {
	backend
	plans limit.Slots
}

func (r *startRoutes) registerStarts(s *server) {
	register(s, write(huma.Operation{OperationID: "start-run", Method: http.MethodPost, Path: "/runs",
		DefaultStatus: http.StatusCreated, Summary: "Start a playbook on a cluster, or start a campaign"}), mayStart(r, (*startInput).request), r.start)
	register(s, onLeader(huma.Operation{OperationID: "plan", Method: http.MethodPost, Path: "/plan",
		Summary: "Show what a run would do. Nothing is started or stored"}), mayStart(r, (*startInput).request), r.plan)
}

type startInput struct {
	Prefer string `header:"Prefer" maxLength:"256" doc:"With wait=1, the server delays its response for up to a second, until the run has begun or has a reason to wait."`
	Body   record.RunRequest
}

func (in *startInput) request() *record.RunRequest { return &in.Body }

const maxWhere = 16 << 10 // bytes

// checkStart rejects a request for a run or a plan that is incomplete or too large.
func (r *startRoutes) checkStart(ctx context.Context, start *record.RunRequest) error {
	if err := r.defaultCluster(ctx, start); err != nil {
		return err
	}
	switch {
	case start.Playbook == "":
		return problem.BadRequest("body.playbook is required")
	case start.Revision < 0:
		return problem.BadRequest("body.revision must be at least 1, or 0 for the latest")
	case !slices.Contains([]string{"", "queue", "fail"}, start.IfBusy):
		return problem.BadRequest("body.if_busy must be queue or fail")
	case len(start.Where) > maxWhere:
		return problem.BadRequest(fmt.Sprintf("body.where must be at most %d bytes", maxWhere))
	case len(start.Nodes) > view.MaxNamed:
		return problem.BadRequest(fmt.Sprintf("body.nodes must be at most %d; use a \"where\" filter to select more", view.MaxNamed))
	}
	if err := checkReason(start.Reason); err != nil {
		return err
	}
	if err := requireReason(start.Reason, "override_freeze", start.OverrideFreeze); err != nil {
		return err
	}
	if err := checkOverride(start.OverrideLimit, &start.Override, start.Reason); err != nil {
		return err
	}
	if err := record.CheckStorable(start.Params, maxParams); err != nil {
		return problem.BadRequest("body.params: " + err.Error())
	}
	slices.SortFunc(start.Nodes, record.CompareIDs)
	start.Nodes = slices.Compact(start.Nodes)
	return checkParamsVisible(ctx)
}

// checkParamsVisible rejects params with characters that are invisible or resemble a space. Documents have the same rule. A caller
// who really wants such a character must escape it, for example as \u00a0.
func checkParamsVisible(ctx context.Context) error {
	body, _ := ctx.Value(bodyKey{}).([]byte)
	var sent struct{ Params map[string]json.RawMessage }
	if json.Unmarshal(body, &sent) != nil { // the request has no body
		return nil
	}
	problems := playbook.CheckWritten(sent.Params)
	if len(problems) == 0 {
		return nil
	}
	return &record.RejectedError{Code: record.CodeBadParams, Problems: problems}
}

func (r *startRoutes) start(ctx context.Context, in *startInput) (*runOutput, error) {
	if err := r.checkStart(ctx, &in.Body); err != nil {
		return nil, err
	}
	c, err := r.leader.leading()
	if err != nil {
		return nil, err
	}
	request := requestOf(ctx)
	request.Placed = strings.Contains(in.Prefer, "wait=")
	run, err := c.Start(ctx, request, in.Body)
	if err != nil {
		return nil, r.leader.problemOfWrite(ctx, fmt.Errorf("start playbook %s on cluster %s: %w", in.Body.Playbook, in.Body.Cluster,
			withPlaybook(r.withHints(ctx, err), in.Body.Playbook)))
	}
	return &runOutput{Body: shownRun(run)}, nil
}

func (r *startRoutes) plan(ctx context.Context, in *startInput) (*oneOutput[record.Plan], error) {
	plan, err := r.planStart(ctx, in.Body, nil)
	if err != nil {
		return nil, err
	}
	if of, err := r.Store.Playbook(ctx, plan.Playbook.Name, plan.Playbook.Revision); err == nil { // on an error, answer without the warnings
		addWarnings(&plan, r.uploads.WarningsOf(&of))
	}
	return &oneOutput[record.Plan]{Body: plan}, nil
}

// planStart asks the leader what a start would do. If a draft is given, it is planned instead of the stored playbook.
func (r *startRoutes) planStart(ctx context.Context, start record.RunRequest, draft *record.Playbook) (record.Plan, error) {
	if err := r.checkStart(ctx, &start); err != nil {
		return record.Plan{}, err
	}
	if !r.plans.TryTake() {
		return record.Plan{}, errManyPlans
	}
	defer r.plans.Leave()
	c, err := r.leader.leading()
	if err != nil {
		return record.Plan{}, err
	}
	request := requestOf(ctx)
	request.Draft = draft
	plan, err := c.Plan(ctx, request, start)
	if err != nil {
		return record.Plan{}, fmt.Errorf("plan playbook %s on cluster %s: %w", start.Playbook, start.Cluster, withPlaybook(r.withHints(ctx, err), start.Playbook))
	}
	return r.clusters.Conditions.ShowPlan(ctx, plan)
}

// withHints adds a hint to a rejected start: the number of the newest revision, or the name of a similar cluster.
func (r *startRoutes) withHints(ctx context.Context, err error) error {
	var rejected *record.RejectedError
	if !errors.As(err, &rejected) || rejected.Code != record.CodePlaybookNotFound {
		return r.withNearCluster(ctx, err)
	}
	name, _ := rejected.Data["playbook"].(string)
	newest, unread := r.Store.Playbook(ctx, name, 0)
	if unread != nil || rejected.Data["revision"] == nil {
		return err
	}
	return &record.RejectedError{Code: rejected.Code, Data: record.Document{"playbook": name, "revision": rejected.Data["revision"], "newest": newest.Revision}}
}

// withPlaybook names the playbook in a rejected start, because only the author of a playbook is advised to edit it.
func withPlaybook(err error, name string) error {
	rejected, ok := errors.AsType[*record.RejectedError](err)
	if !ok {
		return err
	}
	named := *rejected
	named.Data = record.Document{"playbook": name}
	maps.Copy(named.Data, rejected.Data)
	return &named
}

// defaultCluster handles a request without a cluster. A campaign gets all clusters; a playbook is refused.
func (r *startRoutes) defaultCluster(ctx context.Context, start *record.RunRequest) error {
	if start.Cluster != "" || start.Playbook == "" {
		return nil
	}
	switch kind, err := r.uploads.StoredKind(ctx, start.Playbook); {
	case err != nil:
		return err
	case kind == "":
		return problem.BadRequest(fmt.Sprintf("body.cluster is required: there is no campaign %q", start.Playbook))
	case kind == upload.KindPlaybook:
		return problem.BadRequest("body.cluster is required")
	}
	start.Cluster = record.AllClusters
	return nil
}

// mayStart requires permission to start the requested playbook in the requested cluster.
func mayStart[I any](s *startRoutes, request func(*I) *record.RunRequest) right[I] {
	return on(access.Start, func(ctx context.Context, in *I) (access.Target, error) {
		start := request(in)
		err := s.defaultCluster(ctx, start)
		return access.Target{Cluster: start.Cluster, Playbook: start.Playbook}, err
	})
}

// withNearCluster suggests a similar cluster name if a start was rejected because its cluster is unknown.
func (r *startRoutes) withNearCluster(ctx context.Context, err error) error {
	var rejected *record.RejectedError
	if !errors.As(err, &rejected) || rejected.Code != record.CodeNoNodes {
		return err
	}
	cluster, _ := rejected.Data["cluster"].(string)
	near := r.clusters.Near(ctx, cluster)
	if near == "" {
		return err
	}
	return &record.RejectedError{Code: rejected.Code, Data: record.Document{"cluster": cluster, "meant": near}}
}
