package api

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/internal/api/auth"
	"github.com/replicante-io/playbooks/internal/api/problem"
	"github.com/replicante-io/playbooks/internal/calendar"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

func (s *server) registerRuns() {
	register(s, huma.Operation{OperationID: "list-runs", Method: http.MethodGet, Path: "/runs",
		Summary: "List runs, newest first, without their playbooks' specs"}, somewhere[runsInput](access.Read), s.listRuns)
	register(s, huma.Operation{OperationID: "get-run", Method: http.MethodGet, Path: "/runs/{id}",
		Summary: "Get a run"}, onRun(s, access.Read, func(in *idInput) string { return in.ID }), s.run)
	register(s, huma.Operation{OperationID: "list-run-nodes", Method: http.MethodGet, Path: "/runs/{id}/nodes",
		Summary: "List the records of a run's nodes by name"}, onRun(s, access.Read, func(in *runNodesInput) string { return in.ID }), s.runNodes)
	register(s, huma.Operation{OperationID: "get-run-node", Method: http.MethodGet, Path: "/runs/{id}/nodes/{node}",
		Summary: "Get the record of one node of a run"}, onRun(s, access.Read, func(in *runNodeInput) string { return in.ID }), s.runNode)
}

type runOutput = oneOutput[record.Run]

type runsInput struct {
	Cluster  string            `query:"cluster"`
	Playbook string            `query:"playbook"`
	Children bool              `query:"children" doc:"Also list the child runs of campaigns. The cluster and campaign filters imply this."`
	Campaign string            `query:"campaign" doc:"Only the child runs of the campaign run with this id."`
	State    []record.RunState `query:"state" doc:"One state or several, separated by commas."`
	Unknown  bool              `query:"unknown" doc:"Only runs with a node that is UNKNOWN, or with an unsettled action."`

	Since       string `query:"since" maxLength:"64" doc:"Only runs created at this time or later: an RFC 3339 time, or an age such as 7d or 12h."`
	Until       string `query:"until" maxLength:"64" doc:"Only runs created before this time: an RFC 3339 time, or an age such as 7d or 12h."`
	RequestedBy string `query:"requested_by" maxLength:"200" doc:"Only runs with a requester whose name contains this text. Case is ignored."`
	Reason      string `query:"reason" maxLength:"200" doc:"Only runs whose reason contains this text. Case is ignored."`
	Search      string `query:"search" maxLength:"200" doc:"Up to 8 words. Each word must occur in the run's playbook, cluster, reason or requested_by, ignoring case. A word of at least 6 characters also matches the start of the run's id."`
	PageInput
}

// The limits of a text search. A search that reaches searchScan may return a short or empty page, with a cursor to continue from.
const (
	maxSearchWords = 8
	searchScan     = 5000 // the number of runs that one store query scans
)

// filter validates the query, and converts it to a store filter.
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
			return problem.BadRequest(fmt.Sprintf("query.%s: %q %v", name, value, err))
		}
		return nil
	}
	err := cmp.Or(checkStates(in.State, record.RunStates), past("since", in.Since, &filter.Since), past("until", in.Until, &filter.Until),
		checkTexts("query.requested_by", in.RequestedBy, "query.reason", in.Reason, "query.search", in.Search))
	switch {
	case err != nil:
		return filter, err
	case len(filter.Words) > maxSearchWords:
		return filter, problem.BadRequest(fmt.Sprintf("query.search must have at most %d words", maxSearchWords))
	case in.Since != "" && in.Until != "" && !filter.Since.Before(filter.Until):
		return filter, problem.BadRequest("query.since must be before query.until")
	}
	return filter, nil
}

// checkStates rejects an unknown state, which would otherwise silently match nothing.
func checkStates[S ~string](states, all []S) error {
	for _, state := range states {
		if !slices.Contains(all, state) {
			names := make([]string, len(all))
			for i, name := range all {
				names[i] = string(name)
			}
			return problem.BadRequest(
				fmt.Sprintf("query.state: there is no state %q; the states are %s", state, strings.Join(names, ", ")))
		}
	}
	return nil
}

func (s *server) listRuns(ctx context.Context, in *runsInput) (*listOutput[record.Run], error) {
	filter, err := in.filter(record.Now())
	if err != nil {
		return nil, err
	}
	// Omit child runs only if the caller may read all runs. Any other caller may lack access to the campaign, and would then see
	// neither the campaign nor its child runs.
	filter.NoChildren = s.rights.SeesAll(ctx) && !in.Children && in.Campaign == "" && in.Cluster == ""
	filter.For = s.rights.Reader(ctx).For
	sees := s.rights.Sees(ctx)
	keep := func(run *record.Run) bool { return sees(run.Cluster, run.Playbook.Name) }
	items, next, partial, err := s.runs.List(ctx, filter, keep, in.page())
	output, err := list(withTexts(items, shownRun), next, err)
	if err == nil {
		output.Body.Partial = partial
	}
	return output, err
}

func (s *server) run(ctx context.Context, in *idInput) (*runOutput, error) {
	run, err := s.runs.Run(ctx, in.ID)
	return &runOutput{Body: shownRun(run)}, problem.NoRun(in.ID, err)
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
	items, next, err := s.runs.Nodes(ctx, in.ID, in.State, in.page())
	return list(s.shownNodes(ctx, in.ID, items...), next, problem.NoRun(in.ID, err))
}

// shownNodes prepares node records of a run for a response. The advice for an error depends on the playbook, so it reads the run if a
// node has an error. If that read fails, the advice is that for any playbook.
func (s *server) shownNodes(ctx context.Context, id string, nodes ...record.RunNode) []record.RunNode {
	var audience text.Audience
	hasError := func(n record.RunNode) bool {
		return n.Error != nil || slices.ContainsFunc(n.Actions, func(a record.Action) bool { return a.Error != nil })
	}
	if slices.ContainsFunc(nodes, hasError) {
		if run, err := s.runs.Run(ctx, id); err == nil {
			audience = text.AudienceOf(run.Playbook.Name)
		}
	}
	return withTexts(nodes, func(n record.RunNode) record.RunNode { return audience.ForNode(s.rights.VisibleNode(ctx, n)) })
}

type runNodeInput struct {
	ID   string `path:"id"`
	Node string `path:"node"`
}

func (s *server) runNode(ctx context.Context, in *runNodeInput) (*oneOutput[record.RunNode], error) {
	node, err := s.runs.Node(ctx, in.ID, in.Node)
	return &oneOutput[record.RunNode]{Body: s.shownNodes(ctx, in.ID, node)[0]}, problem.NoRunNode(in.ID, in.Node, err)
}

// shownRun prepares a run for a response. It adds the messages, and removes the caller identities that a campaign stores for
// permission checks.
func shownRun(run record.Run) record.Run {
	if run.Campaign != nil {
		campaign := *run.Campaign
		campaign.StartedBy, campaign.ScheduledBy, campaign.Approvals = nil, nil, nil
		run.Campaign = &campaign
		run = auth.UnquotedRun(run)
	}
	return text.ForRun(run)
}
