package api

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/api/internal/auth"
	"github.com/replicante-io/playbooks/api/internal/problem"
	rule "github.com/replicante-io/playbooks/internal/command"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
	"github.com/replicante-io/playbooks/text"
)

func (s *server) registerOffers() {
	register(s, huma.Operation{OperationID: "list-run-commands", Method: http.MethodGet, Path: "/runs/{id}/commands",
		Summary: "List the commands that a run, or one node of it, takes now and that the caller may give, with what they would do"},
		onRun(s, access.Read, func(in *offersInput) string { return in.ID }), s.offers)
}

type offersInput struct {
	ID   string `path:"id"`
	Node string `query:"node" doc:"The commands for this node of the run."`
}

// offer is a command that can be given now.
type offer struct {
	Verb  record.Verb      `json:"verb"`
	Stage string           `json:"stage,omitempty" doc:"Which the command has to name."`
	Kill  bool             `json:"kill,omitempty" doc:"The command with kill: actions in flight are stopped."`
	State record.NodeState `json:"state,omitempty" doc:"The only state that a resolve may name; absent if it may name either."`
	// OverrideLimit and Override need a reason.
	OverrideLimit bool          `json:"override_limit,omitempty" doc:"The command with override_limit: the run goes on however many nodes are down."`
	Override      []record.Rule `json:"override,omitempty" doc:"The command with override: these rules no longer block the run."`
	All           bool          `json:"all,omitempty" doc:"The command with all: it is for the children of the campaign too."`
	Latest        bool          `json:"latest,omitempty" doc:"The command with latest: a new run of the latest revision does what is left. A campaign continues with the latest revisions."`
	Failed        bool          `json:"failed,omitempty" doc:"The command with failed: it retries only the nodes that have failed."`
	Nodes         int           `json:"nodes" doc:"How many nodes it concerns; in a campaign, how many clusters."`
	Label         string        `json:"label,omitempty" doc:"What to call an override, for people."`
	// Consequence is for people.
	Consequence string `json:"consequence"`
}

// permissionFor returns what a command needs.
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
	for _, c := range commands {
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

// commandsOf reads what decides about the commands for a run or, if one is named, for a node of it.
func (s *server) commandsOf(ctx context.Context, stored *record.Run, name string) (run rule.Run, commands []record.Command, err error) {
	if name != "" {
		node, err := s.runs.Node(ctx, stored.ID, name)
		run = s.withPresence(ctx, rule.With(stored, node))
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
	if run.Campaign == nil && run.State.Final() {
		latest, err := s.Store.Playbook(ctx, run.Playbook.Name, 0)
		run.Outdated = err == nil && latest.Revision > run.Playbook.Revision
	}
	return run, run.Offers(), nil
}

// withPresence finds out which of the removed nodes have returned. One that cannot be read has not.
func (s *server) withPresence(ctx context.Context, run rule.Run) rule.Run {
	for i, n := range run.Nodes {
		if n.State == record.NodeRemoved {
			known, err := s.Store.Node(ctx, record.NodeKey{Cluster: run.Cluster, Node: n.Node})
			run.Nodes[i].Present = err == nil && known.Present
		}
	}
	return run
}
