package api

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/internal/api/auth"
	"github.com/replicante-io/playbooks/internal/api/problem"
	rule "github.com/replicante-io/playbooks/internal/command"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

func (s *server) registerOffers() {
	register(s, huma.Operation{OperationID: "list-run-commands", Method: http.MethodGet, Path: "/runs/{id}/commands",
		Summary: "List the commands that the caller can give to a run or one of its nodes now, and what each would do"},
		onRun(s, access.Read, func(in *offersInput) string { return in.ID }), s.offers)
}

type offersInput struct {
	ID   string `path:"id"`
	Node string `query:"node" doc:"List the commands for this node instead of the whole run."`
}

// offer is a command that can be given now.
type offer struct {
	Verb  record.Verb      `json:"verb"`
	Stage string           `json:"stage,omitempty" doc:"The stage that the command must name."`
	Kill  bool             `json:"kill,omitempty" doc:"The command sets kill, which stops the actions in flight."`
	State record.NodeState `json:"state,omitempty" doc:"The only state that the node can be resolved to. Absent if both DONE and FAILED are allowed."`
	// OverrideLimit and Override need a reason.
	OverrideLimit bool          `json:"override_limit,omitempty" doc:"The command sets override_limit, so the run continues no matter how many nodes are down."`
	Override      []record.Rule `json:"override,omitempty" doc:"The command overrides these rules, so they no longer block the run."`
	All           bool          `json:"all,omitempty" doc:"The command sets all, so it also applies to the campaign's child runs."`
	Latest        bool          `json:"latest,omitempty" doc:"The command sets latest, so a new run of the latest revision does the remaining work. A campaign continues with the latest revisions."`
	Failed        bool          `json:"failed,omitempty" doc:"The command sets failed, so it retries only the nodes that have failed."`
	Nodes         int           `json:"nodes" doc:"The number of nodes that the command affects. For a campaign, the number of clusters."`
	Label         string        `json:"label,omitempty" doc:"A human-readable name for the override."`
	// Consequence describes in a sentence what the command would do.
	Consequence string `json:"consequence"`
}

// permissionFor returns the permission that a command requires.
func permissionFor(verb record.Verb) access.Permission {
	switch verb {
	case record.VerbApprove:
		return access.Approve
	case record.VerbReject:
		return access.Reject
	}
	return access.Control
}

func (s *server) offers(ctx context.Context, in *offersInput) (*listOutput[offer], error) {
	stored, err := s.runs.Run(ctx, in.ID)
	if err != nil {
		return nil, problem.NoRun(in.ID, err)
	}
	run, commands, err := s.commandsOf(ctx, &stored, in.Node)
	if err != nil {
		return nil, err
	}
	caller, bindings := auth.CallerOf(ctx), s.rights.KnownBindings()
	target := access.Target{Cluster: run.Cluster, Playbook: run.Playbook.Name}
	own := caller.Kind != record.CallerAnonymous && run.AskedFor(caller.Actor())
	var offers []offer
	settling := stored.Waiting.FollowsHandOver() && stored.Waiting.Routine(record.Now())
	for _, c := range commands {
		if settling && (len(c.Override) > 0 || c.OverrideLimit) { // every hand-over has this wait, and overriding it can lose writes
			continue
		}
		if access.Can(caller, bindings, permissionFor(c.Verb), target) && (!own || c.Verb != record.VerbApprove) {
			o := offer{Verb: c.Verb, Stage: c.Stage, Kill: c.Kill, State: c.State, OverrideLimit: c.OverrideLimit, Override: c.Override,
				All: c.All, Latest: c.Latest, Failed: c.Failed}
			o.Nodes, o.Consequence = text.Consequence(run, c)
			if len(c.Override) > 0 {
				o.Label = text.Override(c.Override[0])
			}
			offers = append(offers, o)
		}
	}
	return list(offers, "", nil)
}

// commandsOf returns the commands that a run accepts now, together with the run state that they were derived from. If a node name is
// given, it returns the commands for that node instead.
func (s *server) commandsOf(ctx context.Context, stored *record.Run, name string) (run rule.Run, commands []record.Command, err error) {
	if name != "" {
		node, err := s.runs.Node(ctx, stored.ID, name)
		run = s.withPresence(ctx, rule.With(stored, node))
		run.Outdated = s.isOutdated(ctx, stored)
		return run, run.OffersFor(name), problem.NoRunNode(stored.ID, name, err)
	}
	var nodes []record.RunNode
	states := rule.Doubtful(stored)
	for page, more := (store.Page{Limit: 1000}), len(states) > 0; more; more = page.Cursor != "" {
		var items []record.RunNode
		if items, page.Cursor, err = s.runs.Nodes(ctx, stored.ID, states, page); err != nil {
			return run, nil, err
		}
		nodes = append(nodes, items...)
	}
	run = s.withPresence(ctx, rule.With(stored, nodes...))
	run.Outdated = s.isOutdated(ctx, stored)
	return run, run.Offers(), nil
}

// isOutdated reports whether the playbook of a run that may be retried has a later revision. It returns false if the store does not say so.
func (s *server) isOutdated(ctx context.Context, run *record.Run) bool {
	if run.Campaign != nil || !run.State.Final() && run.State != record.RunPaused {
		return false
	}
	latest, err := s.Store.Playbook(ctx, run.Playbook.Name, 0)
	return err == nil && latest.Revision > run.Playbook.Revision
}

// withPresence marks the removed nodes that have come back. A node whose record cannot be read counts as still absent.
func (s *server) withPresence(ctx context.Context, run rule.Run) rule.Run {
	for i, n := range run.Nodes {
		if n.State == record.NodeRemoved {
			known, err := s.Store.Node(ctx, record.NodeKey{Cluster: run.Cluster, Node: n.Node})
			run.Nodes[i].Present = err == nil && known.Present
		}
	}
	return run
}
