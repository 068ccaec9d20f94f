package api

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/internal/calendar"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
	"github.com/replicante-io/playbooks/text"
)

func (s *server) registerRuns() {
	register(s, write(huma.Operation{OperationID: "start-run", Method: http.MethodPost, Path: "/runs",
		DefaultStatus: http.StatusCreated, Summary: "Start a run of a playbook on a cluster, or of a campaign"}), mayStart(s, (*startInput).request), s.start)
	register(s, huma.Operation{OperationID: "list-runs", Method: http.MethodGet, Path: "/runs",
		Summary: "List runs, newest first, without their playbooks' specs"}, somewhere[runsInput](access.Read), s.runs)
	register(s, huma.Operation{OperationID: "get-run", Method: http.MethodGet, Path: "/runs/{id}",
		Summary: "Get a run"}, onRun(s, access.Read, func(in *runInput) string { return in.ID }), s.run)
	register(s, huma.Operation{OperationID: "list-run-nodes", Method: http.MethodGet, Path: "/runs/{id}/nodes",
		Summary: "List the records of a run's nodes by name"}, onRun(s, access.Read, func(in *runNodesInput) string { return in.ID }), s.runNodes)
	register(s, huma.Operation{OperationID: "get-run-node", Method: http.MethodGet, Path: "/runs/{id}/nodes/{node}",
		Summary: "Get the record of one node of a run"}, onRun(s, access.Read, func(in *runNodeInput) string { return in.ID }), s.runNode)
	register(s, onLeader(huma.Operation{OperationID: "plan", Method: http.MethodPost, Path: "/plan",
		Summary: "Plan a run: what it would do. Nothing is started or stored"}), mayStart(s, (*startInput).request), s.plan)
}

type startInput struct {
	Prefer string `header:"Prefer" maxLength:"256" doc:"With wait=1, a start is answered once the run has begun or knows what it waits for, within a second."`
	Body   record.RunRequest
}

func (in *startInput) request() *record.RunRequest { return &in.Body }

const (
	maxWhere      = 16 << 10 // bytes
	maxStartNodes = 1000     // that a request names
)

type runOutput = oneOutput[record.Run]

// checkStart rejects a request for a run, or for the plan of one, that is not complete or too large.
func (s *server) checkStart(ctx context.Context, start *record.RunRequest) error {
	if err := s.defaultCluster(ctx, start); err != nil {
		return err
	}
	switch {
	case start.Playbook == "":
		return fail(http.StatusBadRequest, codeBadRequest, "body.playbook is required")
	case start.Revision < 0:
		return fail(http.StatusBadRequest, codeBadRequest, "body.revision must be at least 1, or 0 for the latest")
	case !slices.Contains([]string{"", "queue", "fail"}, start.IfBusy):
		return fail(http.StatusBadRequest, codeBadRequest, "body.if_busy must be queue or fail")
	case len(start.Where) > maxWhere:
		return fail(http.StatusBadRequest, codeBadRequest, fmt.Sprintf("body.where must be at most %d bytes", maxWhere))
	case len(start.Nodes) > maxStartNodes:
		return fail(http.StatusBadRequest, codeBadRequest, fmt.Sprintf("body.nodes must be at most %d; use where to select more", maxStartNodes))
	}
	if err := checkReason(start.Reason); err != nil {
		return err
	}
	if start.OverrideFreeze && start.Reason == "" {
		return fail(http.StatusBadRequest, codeBadRequest, "body.reason is required with body.override_freeze")
	}
	if err := checkOverride(start.OverrideLimit, &start.Override, start.Reason); err != nil {
		return err
	}
	if err := record.CheckStorable(start.Params, maxParams); err != nil {
		return fail(http.StatusBadRequest, codeBadRequest, "body.params: "+err.Error())
	}
	slices.SortFunc(start.Nodes, record.CompareIDs)
	start.Nodes = slices.Compact(start.Nodes)
	return checkParamsVisible(ctx)
}

// checkParamsVisible refuses params with characters that look like a space or like nothing, as apply refuses them in a document: who means one writes an
// escape, such as \u00a0.
func checkParamsVisible(ctx context.Context) error {
	body, _ := ctx.Value(bodyKey{}).([]byte)
	var sent struct{ Params map[string]json.RawMessage }
	if json.Unmarshal(body, &sent) != nil { // there is none
		return nil
	}
	problems := playbook.CheckWritten(sent.Params)
	if len(problems) == 0 {
		return nil
	}
	return &record.RejectedError{Code: record.CodeBadParams, Problems: problems}
}

func (s *server) start(ctx context.Context, in *startInput) (*runOutput, error) {
	if err := s.checkStart(ctx, &in.Body); err != nil {
		return nil, err
	}
	c, err := s.leading()
	if err != nil {
		return nil, err
	}
	request := requestOf(ctx)
	request.Placed = strings.Contains(in.Prefer, "wait=")
	run, err := c.Start(ctx, request, in.Body)
	if err != nil {
		return nil, s.problemOfWrite(ctx, fmt.Errorf("start playbook %s on cluster %s: %w", in.Body.Playbook, in.Body.Cluster, s.withHints(ctx, err)))
	}
	return &runOutput{Body: shownRun(run)}, nil
}

func (s *server) plan(ctx context.Context, in *startInput) (*oneOutput[record.Plan], error) {
	plan, err := s.planStart(ctx, in.Body, nil)
	if err != nil {
		return nil, err
	}
	if of, err := s.Store.Playbook(ctx, plan.Playbook.Name, plan.Playbook.Revision); err == nil { // the plan is worth more than its warnings
		addWarnings(&plan, s.warningsOf(&of))
	}
	return &oneOutput[record.Plan]{Body: plan}, nil
}

// planStart asks the leader what a start would do. A draft, unless it is nil, stands in for the stored playbook.
func (s *server) planStart(ctx context.Context, start record.RunRequest, draft *record.Playbook) (record.Plan, error) {
	if err := s.checkStart(ctx, &start); err != nil {
		return record.Plan{}, err
	}
	if !s.plans.tryTake() {
		return record.Plan{}, errManyPlans
	}
	defer s.plans.leave()
	c, err := s.leading()
	if err != nil {
		return record.Plan{}, err
	}
	request := requestOf(ctx)
	request.Draft = draft
	plan, err := c.Plan(ctx, request, start)
	if err != nil {
		return record.Plan{}, fmt.Errorf("plan playbook %s on cluster %s: %w", start.Playbook, start.Cluster, s.withHints(ctx, err))
	}
	return text.ForPlan(s.visiblePlan(ctx, plan)), nil
}

// withHints adds to the rejection of a start what was probably meant: the newest revision, or a similar cluster.
func (s *server) withHints(ctx context.Context, err error) error {
	var rejected *record.RejectedError
	if !errors.As(err, &rejected) || rejected.Code != record.CodePlaybookNotFound {
		return s.withNearCluster(ctx, err)
	}
	name, _ := rejected.Data["playbook"].(string)
	newest, unread := s.Store.Playbook(ctx, name, 0)
	if unread != nil || rejected.Data["revision"] == nil {
		return err
	}
	return &record.RejectedError{Code: rejected.Code, Data: record.Document{"playbook": name, "revision": rejected.Data["revision"], "newest": newest.Revision}}
}

type runsInput struct {
	Cluster  string            `query:"cluster"`
	Playbook string            `query:"playbook"`
	Children bool              `query:"children" doc:"Also list the runs that campaigns have started. A cluster or a campaign implies it."`
	Campaign string            `query:"campaign" doc:"Only the children of the campaign's run with this id."`
	State    []record.RunState `query:"state" doc:"One state or several, separated by commas."`
	Unknown  bool              `query:"unknown" doc:"Only runs with a node that is UNKNOWN, or with an unsettled action."`

	Since       string `query:"since" maxLength:"64" doc:"Only runs created at this time or later: an RFC 3339 time, or an age such as 7d or 12h."`
	Until       string `query:"until" maxLength:"64" doc:"Only runs created before this time, written as for since."`
	RequestedBy string `query:"requested_by" maxLength:"200" doc:"A part of the name of anybody who requested the run, in any case."`
	Reason      string `query:"reason" maxLength:"200" doc:"A part of the run's reason, in any case."`
	Search      string `query:"search" maxLength:"200" doc:"Up to 8 words. Each is a part of the run's playbook, cluster, reason or requested_by, in any case, or at least 6 characters that its id begins with."`
	PageInput
}

// Bounds of a search for a part of a text. A page that reaches one may be short or empty, and has a cursor.
const (
	maxSearchWords = 8
	searchScan     = 5000 // runs that one read of the store looks at
	searchReads    = 3    // reads for one page
)

// filter checks the query, and returns what it selects.
func (in *runsInput) filter(now time.Time) (store.RunFilter, error) {
	filter := store.RunFilter{Cluster: in.Cluster, Playbook: in.Playbook, States: slices.Compact(slices.Sorted(slices.Values(in.State))), Parent: in.Campaign,
		Unknown: in.Unknown, RequestedBy: strings.TrimSpace(in.RequestedBy), Reason: strings.TrimSpace(in.Reason), Words: strings.Fields(in.Search)}
	if filter.HasText() {
		filter.Scan = searchScan
	}
	past := func(name, value string, into *time.Time) (err error) {
		if value == "" {
			return nil
		}
		if *into, err = calendar.ParsePast(value, now); err != nil {
			return fail(http.StatusBadRequest, codeBadRequest, fmt.Sprintf("query.%s: %q %v", name, value, err))
		}
		return nil
	}
	err := cmp.Or(checkStates(in.State, record.RunStates), past("since", in.Since, &filter.Since), past("until", in.Until, &filter.Until),
		checkTexts("query.requested_by", in.RequestedBy, "query.reason", in.Reason, "query.search", in.Search))
	switch {
	case err != nil:
		return filter, err
	case len(filter.Words) > maxSearchWords:
		return filter, fail(http.StatusBadRequest, codeBadRequest, fmt.Sprintf("query.search must have at most %d words", maxSearchWords))
	case in.Since != "" && in.Until != "" && !filter.Since.Before(filter.Until):
		return filter, fail(http.StatusBadRequest, codeBadRequest, "query.since must be before query.until")
	}
	return filter, nil
}

// checkStates rejects a state that does not exist: it would select nothing.
func checkStates[S ~string](states, all []S) error {
	for _, state := range states {
		if !slices.Contains(all, state) {
			names := make([]string, len(all))
			for i, name := range all {
				names[i] = string(name)
			}
			return fail(http.StatusBadRequest, codeBadRequest,
				fmt.Sprintf("query.state: there is no state %q; the states are %s", state, strings.Join(names, ", ")))
		}
	}
	return nil
}

func (s *server) runs(ctx context.Context, in *runsInput) (*listOutput[record.Run], error) {
	filter, err := in.filter(record.Now())
	if err != nil {
		return nil, err
	}
	filter.NoChildren = s.seesAll(ctx) && !in.Children && in.Campaign == "" && in.Cluster == "" // others would see neither a campaign nor its children
	return s.readRuns(ctx, filter, in.page())
}

type runInput struct {
	ID string `path:"id"`
}

func (s *server) run(ctx context.Context, in *runInput) (*runOutput, error) {
	run, err := s.readRun(ctx, in.ID)
	return &runOutput{Body: shownRun(run)}, noRun(in.ID, err)
}

// noRun names the run where err is that it does not exist.
func noRun(id string, err error) error {
	if errors.Is(err, store.ErrNotFound) {
		return fail(http.StatusNotFound, "not_found", fmt.Sprintf("there is no run %q", id))
	}
	return err
}

type runNodesInput struct {
	ID    string             `path:"id"`
	State []record.NodeState `query:"state" doc:"One state or several, separated by commas."`
	PageInput
}

func (s *server) runNodes(ctx context.Context, in *runNodesInput) (*listOutput[record.RunNode], error) {
	if err := checkStates(in.State, record.NodeStates); err != nil {
		return nil, err
	}
	items, next, err := s.readNodes(ctx, in.ID, in.State, in.page())
	return list(withTexts(items, func(n record.RunNode) record.RunNode { return text.ForNode(s.visibleNode(ctx, n)) }), next, noRun(in.ID, err))
}

type runNodeInput struct {
	ID   string `path:"id"`
	Node string `path:"node"`
}

func (s *server) runNode(ctx context.Context, in *runNodeInput) (*oneOutput[record.RunNode], error) {
	node, err := s.readNode(ctx, in.ID, in.Node)
	if errors.Is(err, store.ErrNotFound) {
		err = fail(http.StatusNotFound, "not_found", fmt.Sprintf("there is no run %q with a node %q", in.ID, in.Node))
	}
	return &oneOutput[record.RunNode]{Body: text.ForNode(s.visibleNode(ctx, node))}, err
}
