package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"unicode"

	"github.com/danielgtaylor/huma/v2"
	"github.com/google/uuid"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/internal/api/auth"
	"github.com/replicante-io/playbooks/internal/api/problem"
	"github.com/replicante-io/playbooks/internal/duration"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// holdRoutes hold and release nodes.
type holdRoutes struct{ backend }

type holdOutput = oneOutput[record.HoldStatus]

// HeldNode names the node of a request. It is exported because huma ignores unexported embedded structs.
type HeldNode struct {
	Cluster string `path:"id"`
	Node    string `path:"node"`
}

func (in HeldNode) key() record.NodeKey { return record.NodeKey{Cluster: in.Cluster, Node: in.Node} }

type (
	holdInput struct {
		HeldNode
		Body record.HoldRequest
	}
	renewHoldInput struct {
		HeldNode
		Run     string `path:"run"`
		PID     int    `query:"pid" minimum:"0" maximum:"2147483647" doc:"The process ID of the command that the hold wraps."`
		Granted bool   `query:"granted" doc:"Set this if the hold has already been granted. If the store has lost the hold, the server then creates and returns a replacement."`
	}
	releaseInput struct {
		HeldNode
		Body record.ReleaseRequest
	}
)

func (r *holdRoutes) registerHolds(s *server) {
	const node = "/clusters/{id}/nodes/{node}"
	register(s, write(huma.Operation{OperationID: "hold-node", Method: http.MethodPost, Path: node + "/hold",
		Summary: "Ask for a hold on a node. Renew it every second until it is GRANTED"}), onOwnNode[holdInput](access.Start), r.hold)
	register(s, onLeader(huma.Operation{OperationID: "renew-hold", Method: http.MethodPost, Path: node + "/hold/{run}",
		Summary: "Renew a hold to show that its holder is alive, and get the hold's status"}), onOwnNode[renewHoldInput](access.Start), r.renew)
	register(s, write(huma.Operation{OperationID: "release-node", Method: http.MethodPost, Path: node + "/release",
		Summary: "Release a hold, or withdraw a hold that is not granted yet"}), onOwnNode[releaseInput](access.Control), r.release)
}

// onOwnNode requires either the permission on the cluster's holds, or the certificate of the node that the request names.
func onOwnNode[I interface{ key() record.NodeKey }](permission access.Permission) right[I] {
	needs := onKnown(permission, func(in *I) access.Target {
		return access.Target{Cluster: (*in).key().Cluster, Playbook: record.HoldPlaybook}
	})
	needs.node = func(in *I) record.NodeKey { return (*in).key() }
	return needs
}

func (r *holdRoutes) hold(ctx context.Context, in *holdInput) (*holdOutput, error) {
	ask, lasts := in.Body, record.DefaultHoldFor
	ask.ByNode = ask.ByNode || auth.CallerOf(ctx).Kind == record.CallerNode
	if ask.For != "" {
		var err error
		if lasts, err = duration.Parse(ask.For); err != nil || lasts.Seconds() < 1 || lasts > record.MaxHoldFor {
			return nil, problem.BadRequest("body.for must be a duration from 1s to 7d, such as 2h")
		}
	}
	switch {
	case strings.ContainsFunc(ask.Holder, func(r rune) bool { return !unicode.IsPrint(r) }):
		return nil, problem.BadRequest("body.holder must be one line of text")
	case ask.ByNode && (ask.OverrideFreeze || slices.ContainsFunc(ask.Override, func(rule record.Rule) bool { return rule != record.RuleBadStart })):
		return nil, problem.Forbidden("a hold requested by a node cannot override any rule but bad_start")
	}
	if err := cmp.Or(requireReason(ask.Reason, "override_freeze", ask.OverrideFreeze), checkReason(ask.Reason)); err != nil {
		return nil, err
	}
	if err := checkOverride(false, &ask.Override, ask.Reason); err != nil {
		return nil, err
	}
	out, err := r.answer(ctx, "hold", in.HeldNode, func(c controller) (record.Run, error) { return c.Hold(ctx, requestOf(ctx), in.key(), ask, lasts) })
	// The request comes from inside a run that is already working on the node. Hide that run's details from the caller.
	if err == nil && (out.Body.RunID == ask.Inside || out.Body.Hold.IsLinked()) {
		out.Body = record.HoldStatus{RunID: out.Body.RunID, State: out.Body.State, Hold: out.Body.Hold, Inside: true}
	}
	return out, err
}

func (r *holdRoutes) renew(ctx context.Context, in *renewHoldInput) (*holdOutput, error) {
	return r.answer(ctx, "renew the hold of", in.HeldNode, func(c controller) (record.Run, error) {
		if in.PID != 0 {
			run, err := c.NoteHeldCommand(ctx, requestOf(ctx).Actor, in.key(), in.Run, in.PID)
			return run, problem.Missing("hold", in.Run, err)
		}
		run, err := c.RenewHold(ctx, requestOf(ctx).Actor, in.key(), in.Run)
		if in.Granted && errors.Is(err, store.ErrNotFound) && uuid.Validate(in.Run) == nil {
			run, err = c.ReplaceLostHold(ctx, in.key(), in.Run)
		}
		return run, problem.Missing("hold", in.Run, err)
	})
}

func (r *holdRoutes) release(ctx context.Context, in *releaseInput) (*holdOutput, error) {
	if err := cmp.Or(requireReason(in.Body.Reason, "force", in.Body.Force), checkReason(in.Body.Reason)); err != nil {
		return nil, err
	}
	accepted := false
	out, err := r.answer(ctx, "release", in.HeldNode, func(c controller) (_ record.Run, err error) {
		if in.Body.Force && in.Body.RunID == "" && auth.CallerOf(ctx).Kind != record.CallerNode { // only a person accepts a loss
			if accepted, err = c.AcceptMissedWrites(ctx, in.key()); accepted || err != nil {
				return record.Run{State: record.RunDone}, err
			}
		}
		run, err := c.Release(ctx, requestOf(ctx), in.key(), in.Body)
		return run, problem.Missing("hold", in.Body.RunID, err)
	})
	if err == nil {
		out.Body.Accepted = accepted
	}
	return out, err
}

// answer calls the controller, and converts the resulting run to the status that the holder may see.
func (r *holdRoutes) answer(ctx context.Context, verb string, node HeldNode, call func(controller) (record.Run, error)) (*holdOutput, error) {
	c, err := r.leader.leading()
	if err != nil {
		return nil, err
	}
	run, err := call(c)
	if err != nil {
		return nil, r.leader.problemOfWrite(ctx, fmt.Errorf("%s node %s of cluster %s: %w", verb, node.Node, node.Cluster, err))
	}
	return &holdOutput{Body: text.ForHold(run)}, nil
}

// addHolds sets the Hold field of each held node, if the caller may see the cluster's holds.
func (r *backend) addHolds(ctx context.Context, cluster string, nodes []record.Node) error {
	if !r.rights.Sees(ctx)(cluster, record.HoldPlaybook) {
		return nil
	}
	holds, err := store.Holds(ctx, r.Store, cluster)
	for i := range nodes {
		nodes[i].Hold = text.ForOpenHold(holds[nodes[i].Key()])
	}
	return err
}
