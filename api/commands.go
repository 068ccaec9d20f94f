package api

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/api/internal/problem"
	"github.com/replicante-io/playbooks/record"
)

func (s *server) registerCommands() {
	operation := func(verb record.Verb, summary string) huma.Operation {
		return huma.Operation{OperationID: string(verb) + "-run", Method: http.MethodPost,
			Path: "/runs/{id}/" + string(verb), Summary: summary}
	}
	byID := func(in *commandInput) string { return in.ID }
	register(s, write(operation(record.VerbPause, "Pause a run: it starts nothing until it is resumed")),
		onRun(s, access.Control, func(in *pauseInput) string { return in.ID }), s.pause)
	register(s, write(operation(record.VerbResume, "Resume a paused run, or one that waits because nodes are down")),
		onRun(s, access.Control, func(in *resumeInput) string { return in.ID }), s.resume)
	register(s, write(operation(record.VerbCancel, "Cancel a run")), onRun(s, access.Control, func(in *cancelInput) string { return in.ID }), s.cancel)
	register(s, write(huma.Operation{OperationID: "resolve-node", Method: http.MethodPost,
		Path: "/runs/{id}/nodes/{node}/resolve", Summary: "Resolve a node whose state is UNKNOWN, or accept a FAILED one as DONE"}),
		onRun(s, access.Control, func(in *resolveInput) string { return in.ID }), s.resolve)
	register(s, write(operation(record.VerbApprove, "Approve a run, or a stage of it, that waits for its approval")), onRun(s, access.Approve, byID),
		s.simpleCommand(record.VerbApprove))
	register(s, write(operation(record.VerbReject, "Reject a run, or a stage of it, that waits for its approval: the run is cancelled")),
		onRun(s, access.Reject, byID), s.simpleCommand(record.VerbReject))
	register(s, write(operation(record.VerbRetry, "Retry a paused or ended run: nodes that are not done begin again where they stopped")),
		onRun(s, access.Control, func(in *retryInput) string { return in.ID }), s.retry)
}

type commandInput struct {
	ID   string `path:"id"`
	Body *struct {
		Stage  string `json:"stage,omitempty"`
		Reason string `json:"reason,omitempty"`
	} `nameHint:"Command"`
}

// simpleCommand is a command that has a reason and may name a stage.
func (s *server) simpleCommand(verb record.Verb) func(context.Context, *commandInput) (*runOutput, error) {
	return func(ctx context.Context, in *commandInput) (*runOutput, error) {
		command := record.Command{Verb: verb}
		if in.Body != nil {
			command.Stage, command.Reason = in.Body.Stage, in.Body.Reason
		}
		return s.command(ctx, in.ID, command)
	}
}

type pauseInput struct {
	ID   string `path:"id"`
	Body *struct {
		Stage  string `json:"stage,omitempty"`
		Reason string `json:"reason,omitempty"`
		All    bool   `json:"all,omitempty" doc:"For a campaign: pause its open children too."`
	} `nameHint:"Pause"`
}

func (s *server) pause(ctx context.Context, in *pauseInput) (*runOutput, error) {
	command := record.Command{Verb: record.VerbPause}
	if in.Body != nil {
		command.Stage, command.Reason, command.All = in.Body.Stage, in.Body.Reason, in.Body.All
	}
	return s.command(ctx, in.ID, command)
}

type resumeInput struct {
	ID   string `path:"id"`
	Body *struct {
		Stage         string        `json:"stage,omitempty"`
		Reason        string        `json:"reason,omitempty"`
		OverrideLimit bool          `json:"override_limit,omitempty" doc:"Do not wait for nodes that are down or for missing copies. It needs a reason."`
		Override      []record.Rule `json:"override,omitempty" doc:"Lift these rules, and no others. It needs a reason."`
		All           bool          `json:"all,omitempty" doc:"For a campaign: resume the children that were paused with it too."`
	} `nameHint:"Resume"`
}

func (s *server) resume(ctx context.Context, in *resumeInput) (*runOutput, error) {
	command := record.Command{Verb: record.VerbResume}
	if in.Body != nil {
		command.Stage, command.Reason, command.OverrideLimit, command.All = in.Body.Stage, in.Body.Reason, in.Body.OverrideLimit, in.Body.All
		command.Override = in.Body.Override
	}
	return s.command(ctx, in.ID, command)
}

type cancelInput struct {
	ID   string `path:"id"`
	Body *struct {
		Kill   bool   `json:"kill,omitempty" doc:"Stop what is in flight instead of waiting for it."`
		Reason string `json:"reason,omitempty"`
	} `nameHint:"Cancel"`
}

func (s *server) cancel(ctx context.Context, in *cancelInput) (*runOutput, error) {
	command := record.Command{Verb: record.VerbCancel}
	if in.Body != nil {
		command.Kill, command.Reason = in.Body.Kill, in.Body.Reason
	}
	return s.command(ctx, in.ID, command)
}

type retryInput struct {
	ID   string `path:"id"`
	Body *struct {
		Nodes         []string      `json:"nodes,omitempty" minItems:"1" maxItems:"10000" doc:"Only these; without it all that are not done."`
		Failed        bool          `json:"failed,omitempty" doc:"Only those that have failed: FAILED, UNKNOWN or ROLLBACK_FAILED. It excludes nodes."`
		Reason        string        `json:"reason,omitempty"`
		OverrideLimit bool          `json:"override_limit,omitempty" doc:"Do not wait for nodes that are down or for missing copies. It needs a reason."`
		Override      []record.Rule `json:"override,omitempty" doc:"Lift these rules, and no others. It needs a reason."`
		Latest        bool          `json:"latest,omitempty" doc:"A new run of the latest revision does the nodes that are not done, and is the answer. For a campaign: new children do."`
		Revision      int64         `json:"revision,omitempty" minimum:"1" doc:"As latest, with this revision. Not for a campaign."`
	} `nameHint:"Retry"`
}

func (s *server) retry(ctx context.Context, in *retryInput) (*runOutput, error) {
	command := record.Command{Verb: record.VerbRetry}
	if in.Body != nil {
		command.Nodes, command.Reason, command.OverrideLimit, command.Latest = in.Body.Nodes, in.Body.Reason, in.Body.OverrideLimit, in.Body.Latest
		command.Failed, command.Override, command.Revision = in.Body.Failed, in.Body.Override, in.Body.Revision
	}
	if command.Failed && len(command.Nodes) > 0 {
		return nil, problem.BadRequest("body.failed and body.nodes exclude each other")
	}
	if command.Latest && command.Revision > 0 {
		return nil, problem.BadRequest("body.latest and body.revision exclude each other")
	}
	return s.command(ctx, in.ID, command)
}

type resolveInput struct {
	ID   string `path:"id"`
	Node string `path:"node"`
	Body struct {
		State  record.NodeState `json:"state" enum:"DONE,FAILED"`
		Reason string           `json:"reason" minLength:"1"`
	} `nameHint:"Resolve"`
}

func (s *server) resolve(ctx context.Context, in *resolveInput) (*runOutput, error) {
	return s.command(ctx, in.ID, record.Command{Verb: record.VerbResolve, Node: in.Node, State: in.Body.State, Reason: in.Body.Reason})
}

func (s *server) command(ctx context.Context, id string, command record.Command) (*runOutput, error) {
	if err := checkReason(command.Reason); err != nil {
		return nil, err
	}
	if err := checkOverride(command.OverrideLimit, &command.Override, command.Reason); err != nil {
		return nil, err
	}
	c, err := s.leader.leading()
	if err != nil {
		return nil, err
	}
	run, err := c.Command(ctx, requestOf(ctx), id, command)
	if err != nil {
		return nil, s.leader.problemOfWrite(ctx, problem.NoRun(id, fmt.Errorf("%s run %s: %w", command.Verb, id, s.starts.withHints(ctx, err))))
	}
	return &runOutput{Body: shownRun(run)}, nil
}

// checkOverride rejects an override without a reason, or of an unknown rule. It leaves each rule in the list once.
func checkOverride(limit bool, rules *[]record.Rule, reason string) error {
	slices.Sort(*rules)
	*rules = slices.Compact(*rules)
	switch {
	case slices.ContainsFunc(*rules, func(rule record.Rule) bool { return !slices.Contains(record.Rules, rule) }):
		return problem.BadRequest("body.override may name only " + strings.Join(record.RuleNames(record.Rules), ", "))
	case limit && reason == "":
		return problem.BadRequest("body.reason is required with body.override_limit")
	case len(*rules) > 0 && reason == "":
		return problem.BadRequest("body.reason is required with body.override")
	}
	return nil
}
