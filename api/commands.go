package api

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"reflect"
	"slices"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/api/internal/problem"
	"github.com/replicante-io/playbooks/record"
)

func (s *server) registerCommands() {
	registerCommand[pause](s, record.VerbPause, "Pause a run: it starts nothing until it is resumed")
	registerCommand[resume](s, record.VerbResume, "Resume a paused run, or one that waits because nodes are down")
	registerCommand[cancel](s, record.VerbCancel, "Cancel a run")
	registerCommand[command](s, record.VerbApprove, "Approve a run, or a stage of it, that waits for its approval")
	registerCommand[command](s, record.VerbReject, "Reject a run, or a stage of it, that waits for its approval: the run is cancelled")
	registerCommand[command](s, record.VerbConfirm, "Confirm a run, or a stage of it, that waits for a confirmation. Its requester may do that")
	registerCommand[retry](s, record.VerbRetry, "Retry a paused or ended run: nodes that are not done begin again where they stopped")
	register(s, write(huma.Operation{OperationID: "resolve-node", Method: http.MethodPost,
		Path: "/runs/{id}/nodes/{node}/resolve", Summary: "Resolve a node whose state is UNKNOWN, or accept a FAILED one as DONE"}),
		onRun(s, access.Control, func(in *resolveInput) string { return in.ID }), s.resolve)
}

type commandInput[B any] struct {
	ID   string `path:"id"`
	Body *B
}

// registerCommand adds the route of a verb. Its body B has some of the fields of record.Command, under the same names.
func registerCommand[B any](s *server, verb record.Verb, summary string) {
	register(s, write(huma.Operation{OperationID: string(verb) + "-run", Method: http.MethodPost, Path: "/runs/{id}/" + string(verb), Summary: summary}),
		onRun(s, permissionFor(verb), func(in *commandInput[B]) string { return in.ID }),
		func(ctx context.Context, in *commandInput[B]) (*runOutput, error) {
			given := record.Command{Verb: verb}
			for field, value := range reflect.ValueOf(cmp.Or(in.Body, new(B))).Elem().Fields() {
				reflect.ValueOf(&given).Elem().FieldByName(field.Name).Set(value)
			}
			return s.command(ctx, in.ID, given)
		})
}

// The bodies of commands. Their names are those of the schemas in /openapi.json.
type (
	command struct {
		Stage  string `json:"stage,omitempty"`
		Reason string `json:"reason,omitempty"`
	}
	pause struct {
		Stage  string `json:"stage,omitempty"`
		Reason string `json:"reason,omitempty"`
		All    bool   `json:"all,omitempty" doc:"For a campaign: pause its open children too."`
	}
	resume struct {
		Stage         string        `json:"stage,omitempty"`
		Reason        string        `json:"reason,omitempty"`
		OverrideLimit bool          `json:"override_limit,omitempty" doc:"Do not wait for nodes that are down or for missing copies. It needs a reason."`
		Override      []record.Rule `json:"override,omitempty" doc:"Lift these rules, and no others. It needs a reason."`
		All           bool          `json:"all,omitempty" doc:"For a campaign: resume the children that were paused with it too."`
	}
	cancel struct {
		Kill   bool   `json:"kill,omitempty" doc:"Stop what is in flight instead of waiting for it."`
		Reason string `json:"reason,omitempty"`
	}
	retry struct {
		Nodes         []string      `json:"nodes,omitempty" minItems:"1" maxItems:"10000" doc:"Only these; without it all that are not done."`
		Failed        bool          `json:"failed,omitempty" doc:"Only those that have failed: FAILED, UNKNOWN or ROLLBACK_FAILED. It excludes nodes."`
		Reason        string        `json:"reason,omitempty"`
		OverrideLimit bool          `json:"override_limit,omitempty" doc:"Do not wait for nodes that are down or for missing copies. It needs a reason."`
		Override      []record.Rule `json:"override,omitempty" doc:"Lift these rules, and no others. It needs a reason."`
		Latest        bool          `json:"latest,omitempty" doc:"A new run of the latest revision does the nodes that are not done, and is the answer. For a campaign: new children do."`
		Revision      int64         `json:"revision,omitempty" minimum:"1" doc:"As latest, with this revision. Not for a campaign."`
	}
)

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
	switch {
	case command.Failed && len(command.Nodes) > 0:
		return nil, problem.BadRequest("body.failed and body.nodes exclude each other")
	case command.Latest && command.Revision > 0:
		return nil, problem.BadRequest("body.latest and body.revision exclude each other")
	}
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
