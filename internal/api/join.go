package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/internal/api/auth"
	"github.com/replicante-io/playbooks/internal/api/problem"
	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

const (
	// defaultUses is the default number of nodes that may join with one invitation.
	defaultUses = 10
	// maxJoinPeers limits how many existing nodes a joining node is compared with, to check that they belong to the same datastore.
	maxJoinPeers = 500
)

func (r *accessRoutes) registerJoining(s *server) {
	register(s, write(huma.Operation{OperationID: "invite", Method: http.MethodPost, Path: "/clusters/{id}/invitations", DefaultStatus: http.StatusCreated,
		Summary: "Register an invitation: a token that lets nodes join a cluster"}),
		onKnown(access.Enroll, func(in *inviteInput) access.Target { return access.Target{Cluster: in.Cluster} }), r.invite)
	register(s, write(huma.Operation{OperationID: "revoke-invitation", Method: http.MethodDelete, Path: "/clusters/{id}/invitations/{token}",
		Summary: "Revoke an invitation; nodes that have joined stay"}),
		onKnown(access.Enroll, func(in *invitationInput) access.Target { return access.Target{Cluster: in.Cluster} }), r.revokeInvitation)
	register(s, huma.Operation{OperationID: "check-join", Method: http.MethodPost, Path: "/join/check",
		Summary: "Check whether a node could join with an invitation, without using the invitation"}, somewhere[joinInput](access.Known), r.checkJoin)
	register(s, write(huma.Operation{OperationID: "join", Method: http.MethodPost, Path: "/join",
		Summary: "Join a cluster with an invitation, and get the node's certificate"}), somewhere[joinInput](access.Known), r.join)
}

type inviteInput struct {
	Cluster string `path:"id"`
	Body    struct {
		EnrollTokenBody
		Uses int `json:"uses,omitempty" minimum:"1" maximum:"1000" doc:"How many nodes may join. Default: 10. An invitation that names a node can be used only once, and may replace an existing node of that name."`
	}
}

func (r *accessRoutes) invite(ctx context.Context, in *inviteInput) (*oneOutput[enrollToken], error) {
	token := record.Token{Kind: record.TokenInvite, Cluster: in.Cluster, Uses: cmp.Or(in.Body.Uses, defaultUses)}
	if in.Body.Node != "" {
		if in.Body.Uses > 1 {
			return nil, problem.BadValue("cannot create the invitation: \"uses\" must be 1 if a node is named")
		}
		token.Uses = 1
	}
	return r.saveTokenForNodes(ctx, token, in.Body.EnrollTokenBody)
}

// ifInvited describes which nodes an invitation would admit. It rejects the same cluster and node names as invite().
func (r *accessRoutes) ifInvited(ctx context.Context, in *ifEnrolsInput) (string, error) {
	if _, err := r.authorityFor(in.Cluster, in.Body.Node); err != nil {
		return "", err
	}
	if in.Body.Node != "" {
		return r.ifNodeEnrols(ctx, in)
	}
	return fmt.Sprintf("whoever has the line can add up to %d new nodes to the cluster", defaultUses), nil
}

type invitationInput struct {
	Cluster string `path:"id"`
	Token   string `path:"token" doc:"The id of the invitation."`
}

func (r *accessRoutes) revokeInvitation(ctx context.Context, in *invitationInput) (*struct{}, error) {
	if _, err := store.Invitation(ctx, r.Store, in.Cluster, in.Token); err != nil {
		return nil, problem.Missing("invitation", in.Token, err)
	}
	return r.revokeToken(ctx, &idInput{ID: in.Token})
}

type joinInput struct {
	Body record.JoinRequest
}

// guest describes the node that asks to join.
func (in *joinInput) guest() record.Guest {
	guest := record.Guest{Node: in.Body.Node, Machine: in.Body.Machine}
	if in.Body.Driver != "" {
		guest.Datastore = (&record.Upkeep{Driver: in.Body.Driver, Marks: in.Body.Marks}).Storable()
	}
	return guest
}

// admission checks the invitation of a request.
func (r *accessRoutes) admission(ctx context.Context, in *joinInput) (store.Admission, error) {
	if r.gate.TurnsAway(ctx, in.Body.Token) && !r.isRepeated(ctx) {
		return store.Admission{}, auth.ErrManyLogins
	}
	if err := (transport.Peer{Installation: "any", Cluster: "any", Node: in.Body.Node}).Check(); err != nil {
		return store.Admission{}, problem.BadValue(err.Error())
	}
	hash := access.HashToken(in.Body.Token)
	a, err := store.CheckInvitation(ctx, r.Store, access.TokenID(hash), hash, in.guest(), record.Now())
	return a, r.problemOfJoin(ctx, &a, err)
}

func (r *accessRoutes) checkJoin(ctx context.Context, in *joinInput) (*oneOutput[record.JoinAnswer], error) {
	a, err := r.admission(ctx, in)
	if err != nil {
		return nil, err
	}
	return &oneOutput[record.JoinAnswer]{Body: answerTo(&a)}, nil
}

func answerTo(a *store.Admission) record.JoinAnswer {
	answer := record.JoinAnswer{Cluster: a.Node.Cluster, Node: a.Node.Node, Repeated: a.Repeated}
	if a.Disabled != nil && a.Disabled.AtJoin {
		answer.Disabled = a.Disabled.Reason
	}
	if a.Repeated && a.Known != nil && a.Known.Present {
		answer.Status, answer.StatusReason = a.Known.Status, a.Known.StatusReason
	}
	return answer
}

func (r *accessRoutes) join(ctx context.Context, in *joinInput) (*oneOutput[record.JoinAnswer], error) {
	authority, err := r.authority()
	if err != nil {
		return nil, err
	}
	a, err := r.admission(ctx, in)
	if err != nil {
		return nil, err
	}
	if err := checkRequest(authority, a.Node, in.Body.Request); err != nil {
		return nil, err
	}
	others, _, err := r.Store.Nodes(ctx, a.Node.Cluster, store.Page{Limit: maxJoinPeers})
	if err != nil {
		return nil, err
	}
	c, err := r.leader.leading()
	if err != nil {
		return nil, err
	}
	id, hash, guest := a.Invitation.ID, a.Invitation.Hash, in.guest()
	foreign := func(a *store.Admission) string { return whyForeign(guest.Datastore, in.Body.Alone, a, others) }
	joined := a // an idempotent retry skips the callback, and uses the stored admission
	err = c.Save(ctx, requestOf(ctx), record.AuditTarget{Cluster: a.Node.Cluster, Node: a.Node.Node, Objects: []string{"token/" + id}},
		func(ctx context.Context, term int64, written *record.RequestRecord) error {
			admitted, err := store.Join(ctx, r.Store, term, id, hash, guest, record.Now(), foreign, written)
			if err == nil {
				joined = admitted
			}
			return err
		})
	if errors.Is(err, store.ErrNotFound) || errors.Is(err, store.ErrConflict) {
		return nil, r.problemOfJoin(ctx, &a, err)
	}
	if err != nil {
		return nil, r.leader.problemOfWrite(ctx, err)
	}
	r.rights.Changed()
	certificate, err := r.issueForEnrolled(ctx, authority, a.Node, id, in.Body.Request)
	if err != nil {
		return nil, err
	}
	answer := answerTo(&joined)
	answer.Certificate = string(certificate)
	return &oneOutput[record.JoinAnswer]{Body: answer}, nil
}

// whyForeign explains why a joining node seems to belong to a different datastore than the rest of its cluster. It returns "" if the
// node matches another node, or if no other node's datastore is known. The comparison includes the nodes that joined earlier with
// the same invitation, because their agents may not have started yet.
func whyForeign(own *record.Upkeep, alone bool, a *store.Admission, nodes []record.Node) (why string) {
	others := slices.Clone(a.Invitation.Guests)
	for i := range nodes {
		others = slices.DeleteFunc(others, func(g record.Guest) bool { return g.Node == nodes[i].NodeID && nodes[i].Upkeep != nil })
		others = append(others, record.Guest{Node: nodes[i].NodeID, Datastore: nodes[i].Upkeep, Foreign: nodes[i].Disabled})
	}
	for _, other := range others {
		switch {
		case other.Node == a.Node.Node || other.Foreign || !own.KnowsDatastore() || !other.Datastore.KnowsDatastore():
		case other.Datastore.Driver != own.Driver:
			why = cmp.Or(why, fmt.Sprintf("it has the driver %s, and node %s has the driver %s", own.Driver, other.Node, other.Datastore.Driver))
		case own.Foreign(other.Datastore):
			why = fmt.Sprintf("its %s server is a member of another datastore than that of node %s", own.Driver, other.Node)
		case alone && len(own.Marks) == 0 && len(other.Datastore.Marks) > 0:
			why = fmt.Sprintf("its %s server stands alone, and is no member of the datastore of node %s", own.Driver, other.Node)
		case len(own.Marks) == 0 || len(other.Datastore.Marks) > 0:
			return ""
		}
	}
	return why
}

// problemOfJoin explains why an invitation does not admit a node, and what to do about it. It returns other errors unchanged.
func (r *accessRoutes) problemOfJoin(ctx context.Context, a *store.Admission, err error) error {
	token, another := &a.Invitation, "replictl node invite -c "+a.Node.Cluster
	if token.Node != "" {
		another += " --node " + token.Node
	}
	ended := func(how string) error {
		return problem.New(http.StatusUnauthorized, problem.CodeUnauthenticated, "the invitation "+how+"; make another one: "+another)
	}
	switch {
	case errors.Is(err, store.ErrNotFound):
		r.gate.CountRefusal(ctx)
		return problem.New(http.StatusUnauthorized, problem.CodeUnauthenticated,
			"the token is not that of an invitation; copy the whole line that replictl node invite prints")
	case errors.Is(err, store.ErrRevoked):
		return ended("was revoked")
	case errors.Is(err, store.ErrExpired):
		return ended("expired at " + token.ExpireTS.UTC().Format(time.RFC3339))
	case errors.Is(err, store.ErrUsedUp):
		return ended("is used up")
	case errors.Is(err, store.ErrDisabledNode):
		return problem.New(http.StatusForbidden, problem.CodeNodeDisabled, fmt.Sprintf(
			"node %s was disabled or forgotten after the invitation was made; make another one: replictl node invite -c %s --node %[1]s", a.Node.Node, a.Node.Cluster))
	case errors.Is(err, store.ErrNameTaken):
		return problem.New(http.StatusConflict, problem.CodeExists, fmt.Sprintf(
			"cluster %s has a node %s already; choose another name with --node, or replace that node: replictl node invite -c %[1]s --node %[2]s",
			a.Node.Cluster, a.Node.Node))
	}
	return err
}
