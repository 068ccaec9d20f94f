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
	"github.com/replicante-io/playbooks/internal/api/problem"
	"github.com/replicante-io/playbooks/record"
)

func (s *server) registerCommands() {
	registerCommand[pause](s, record.VerbPause, "Pause a run: it starts nothing until it is resumed")
	registerCommand[resume](s, record.VerbResume, "Resume a paused run, or a run that waits because nodes are down")
	registerCommand[cancel](s, record.VerbCancel, "Cancel a run")
	registerCommand[command](s, record.VerbApprove, "Approve a run or stage that is waiting for approval")
	registerCommand[command](s, record.VerbReject, "Reject a run or stage that is waiting for approval: the run is cancelled")
	registerCommand[command](s, record.VerbConfirm, "Confirm a run or stage that is waiting for confirmation. The requester may confirm their own run")
	registerCommand[retry](s, record.VerbRetry, "Retry a paused or ended run: nodes that are not done begin again where they stopped")
	register(s, write(huma.Operation{OperationID: "resolve-node", Method: http.MethodPost,
		Path: "/runs/{id}/nodes/{node}/resolve", Summary: "Resolve an UNKNOWN node, or accept a FAILED node as DONE"}),
		onRun(s, access.Control, func(in *resolveInput) string { return in.ID }), s.resolve)
}

type commandInput[B any] struct {
	ID   string `path:"id"`
	Body *B
}

// registerCommand adds the route for a command. Each field of the body type B must have the same name as a field of record.Command.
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

// The request bodies of commands. The type names become the schema names in /openapi.json.
type (
	command struct {
		Stage  string `json:"stage,omitempty"`
		Reason string `json:"reason,omitempty"`
	}
	pause struct {
		Stage  string `json:"stage,omitempty"`
		Reason string `json:"reason,omitempty"`
		All    bool   `json:"all,omitempty" doc:"For a campaign: also pause its unfinished child runs."`
	}
	resume struct {
		Stage         string        `json:"stage,omitempty"`
		Reason        string        `json:"reason,omitempty"`
		OverrideLimit bool          `json:"override_limit,omitempty" doc:"Do not wait for nodes that are down or for missing copies. Requires a reason."`
		Override      []record.Rule `json:"override,omitempty" doc:"Override only these rules. Requires a reason."`
		All           bool          `json:"all,omitempty" doc:"For a campaign: also resume the child runs that were paused together with the campaign."`
	}
	cancel struct {
		Kill   bool   `json:"kill,omitempty" doc:"Stop the actions in flight instead of waiting for them."`
		Reason string `json:"reason,omitempty"`
	}
	retry struct {
		Nodes         []string      `json:"nodes,omitempty" minItems:"1" maxItems:"10000" doc:"Retry only these nodes. Default: all nodes that are not done."`
		Failed        bool          `json:"failed,omitempty" doc:"Retry only the nodes that are FAILED, UNKNOWN or ROLLBACK_FAILED. Cannot be combined with the nodes field."`
		Reason        string        `json:"reason,omitempty"`
		OverrideLimit bool          `json:"override_limit,omitempty" doc:"Do not wait for nodes that are down or for missing copies. Requires a reason."`
		Override      []record.Rule `json:"override,omitempty" doc:"Override only these rules. Requires a reason."`
		Latest        bool          `json:"latest,omitempty" doc:"Start a new run of the latest revision for the nodes that are not done, and return the new run. A campaign starts new child runs instead."`
		Revision      int64         `json:"revision,omitempty" minimum:"1" doc:"Start a new run of this revision for the nodes that are not done. Not allowed for a campaign."`
	}
)

type resolveInput struct {
	ID   string `path:"id"`
	Node string `path:"node"`
	Body struct {
		State  record.NodeState `json:"state" enum:"DONE,FAILED"`
		Reason string           `json:"reason" doc:"It must not be blank."`
	} `nameHint:"Resolve"`
}

func (s *server) resolve(ctx context.Context, in *resolveInput) (*runOutput, error) {
	if err := requireReason(in.Body.Reason, "state", true); err != nil {
		return nil, err
	}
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

// checkOverride rejects an override that has no reason or names an unknown rule. It also removes duplicates from the list of rules.
func checkOverride(limit bool, rules *[]record.Rule, reason string) error {
	slices.Sort(*rules)
	*rules = slices.Compact(*rules)
	if slices.ContainsFunc(*rules, func(rule record.Rule) bool { return !slices.Contains(record.Rules, rule) }) {
		return problem.BadRequest("body.override may name only " + strings.Join(record.RuleNames(record.Rules), ", "))
	}
	return cmp.Or(requireReason(reason, "override_limit", limit), requireReason(reason, "override", len(*rules) > 0))
}
