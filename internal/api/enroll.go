package api

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/internal/api/auth"
	"github.com/replicante-io/playbooks/internal/api/problem"
	"github.com/replicante-io/playbooks/internal/ca"
	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

var (
	errNoAuthority = problem.New(http.StatusNotFound, problem.CodeNoAuthority,
		"this replicore process has no certificate authority: set ca.cert_file and ca.key_file, or issue certificates with your own")
	errNotEnrolled = problem.New(http.StatusUnauthorized, problem.CodeUnauthenticated,
		"the token does not enrol this node: it is for another one, was used, has expired or was revoked; make another one with replictl node enroll-token")
)

func (r *accessRoutes) registerEnrolment(s *server) {
	register(s, write(huma.Operation{OperationID: "create-enroll-token", Method: http.MethodPost, Path: "/clusters/{id}/enroll-tokens", DefaultStatus: http.StatusCreated,
		Summary: "Register a single-use token that enrols one node"}),
		onKnown(access.Enroll, func(in *enrollTokenInput) access.Target { return access.Target{Cluster: in.Cluster} }), r.createEnrollToken)
	register(s, write(huma.Operation{OperationID: "enroll", Method: http.MethodPost, Path: "/enroll",
		Summary: "Exchange an enrolment token for a node certificate"}), somewhere[enrollInput](access.Known), r.enroll)
	register(s, huma.Operation{OperationID: "renew", Method: http.MethodPost, Path: "/renew",
		Summary: "Renew the caller's certificate"}, somewhere[renewInput](access.Known), r.renew)
}

// authority returns the current certificate authority. The authority is not cached, because its files may be replaced at any time.
func (r *accessRoutes) authority() (*ca.Authority, error) {
	if r.Authority == nil {
		return nil, errNoAuthority
	}
	authority, err := r.Authority()
	if err != nil {
		r.Log.Error("the certificate authority cannot be used", "error", err)
		return nil, problem.New(http.StatusServiceUnavailable, problem.CodeNoAuthority, "this replicore process cannot read its certificate authority: see its log")
	}
	return authority, nil
}

type enrollTokenInput struct {
	Cluster string `path:"id"`
	Body    struct{ EnrollTokenBody }
}

// EnrollTokenBody describes a token for nodes. It is exported so that huma reads its fields.
type EnrollTokenBody struct {
	Node     string    `json:"node,omitempty" maxLength:"253" doc:"The only node that may use the token, which then replaces an existing node of that name. By default, the token admits only new names."`
	Hash     string    `json:"hash" pattern:"^[0-9a-f]{64}$" doc:"The SHA-256 of the token, in hex."`
	ExpireTS time.Time `json:"expire_ts" doc:"When the token expires, at most 7 days from now."`
}

// maxEnrollLife is the maximum lifetime of an enrolment token.
const maxEnrollLife = 7 * 24 * time.Hour

type enrollToken struct {
	record.Token
	// Pin identifies the root certificate that the node has to trust.
	Pin string `json:"pin"`
}

func (r *accessRoutes) createEnrollToken(ctx context.Context, in *enrollTokenInput) (*oneOutput[enrollToken], error) {
	return r.saveTokenForNodes(ctx, record.Token{Kind: record.TokenEnroll, Cluster: in.Cluster}, in.Body.EnrollTokenBody)
}

// authorityFor returns the certificate authority, after checking that the cluster and node names are valid in a certificate. An
// empty node name stands for any node.
func (r *accessRoutes) authorityFor(cluster, node string) (*ca.Authority, error) {
	authority, err := r.authority()
	if err != nil {
		return nil, err
	}
	if err := (transport.Peer{Installation: authority.Installation(), Cluster: cluster, Node: cmp.Or(node, "any")}).Check(); err != nil {
		return nil, problem.BadValue(err.Error())
	}
	return authority, nil
}

// saveTokenForNodes fills in a token from the request body, and stores it.
func (r *accessRoutes) saveTokenForNodes(ctx context.Context, token record.Token, body EnrollTokenBody) (*oneOutput[enrollToken], error) {
	authority, err := r.authorityFor(token.Cluster, body.Node)
	if err != nil {
		return nil, err
	}
	token.Hash, token.Node = body.Hash, body.Node
	if token.ExpireTS, err = checkExpiry(body.ExpireTS, maxEnrollLife); err != nil {
		return nil, err
	}
	saved, err := r.saveToken(ctx, token)
	if err != nil {
		return nil, err
	}
	return &oneOutput[enrollToken]{Body: enrollToken{saved.Body, ca.Pin(authority.Root())}}, nil
}

// maxRequest is the maximum size of a certificate request in bytes. A request for a P-256 key has about 200.
const maxRequest = 4096

type enrollInput struct {
	Body struct {
		Token   string `json:"token" maxLength:"200"`
		Cluster string `json:"cluster" maxLength:"253"`
		Node    string `json:"node" maxLength:"253"`
		Request []byte `json:"request" doc:"A certificate request (PKCS #10, DER) for an ECDSA P-256 key. Only the public key is used."`
	}
}

// issued is the response that carries a new certificate.
type issued struct {
	Certificate string `json:"certificate" doc:"The certificate chain as PEM, from the node's certificate to the root."`
}

// enroll issues the certificate of a node. A retry with the same idempotency key also gets a certificate, so that a lost response
// does not waste the single-use token.
func (r *accessRoutes) enroll(ctx context.Context, in *enrollInput) (*oneOutput[issued], error) {
	authority, err := r.authority()
	if err != nil {
		return nil, err
	}
	if r.gate.TurnsAway(ctx, in.Body.Token) && !r.isRepeated(ctx) {
		return nil, auth.ErrManyLogins
	}
	node := record.NodeKey{Cluster: in.Body.Cluster, Node: in.Body.Node}
	if err := checkRequest(authority, node, in.Body.Request); err != nil {
		return nil, err
	}
	c, err := r.leader.leading()
	if err != nil {
		return nil, err
	}
	id := access.TokenID(access.HashToken(in.Body.Token))
	err = c.Save(ctx, requestOf(ctx), record.AuditTarget{Cluster: node.Cluster, Node: node.Node, Objects: []string{"token/" + id}},
		func(ctx context.Context, term int64, written *record.RequestRecord) error {
			_, err := store.UseToken(ctx, r.Store, term, id, node, record.Now(), written)
			return err
		})
	if errors.Is(err, store.ErrNameTaken) {
		return nil, problem.New(http.StatusConflict, problem.CodeExists, fmt.Sprintf(
			"cluster %s has a node %s already, and the token admits only new names; to replace that node, make a token for it: replictl node enroll-token -c %[1]s --node %[2]s",
			node.Cluster, node.Node))
	}
	if errors.Is(err, store.ErrNotFound) || errors.Is(err, store.ErrConflict) {
		r.gate.CountRefusal(ctx)
		return nil, errNotEnrolled
	}
	if err != nil {
		return nil, r.leader.problemOfWrite(ctx, err)
	}
	r.rights.Changed()
	certificate, err := r.issueForEnrolled(ctx, authority, node, id, in.Body.Request)
	if err != nil {
		return nil, err
	}
	return &oneOutput[issued]{Body: issued{string(certificate)}}, nil
}

// checkRequest validates a certificate request in advance, so that an invalid request does not use up a token.
func checkRequest(authority *ca.Authority, node record.NodeKey, der []byte) error {
	_, err := issueForNode(authority, node, time.Now(), der)
	return err
}

// issueForEnrolled issues the certificate of a node that has enrolled with a token. The certificate carries the stored enrolment
// time instead of the current time. Otherwise a machine that has been replaced could replay its request, and get a certificate that
// looks newer than the replacement.
func (r *accessRoutes) issueForEnrolled(ctx context.Context, authority *ca.Authority, node record.NodeKey, tokenID string, der []byte) ([]byte, error) {
	enrolment, err := store.Enrolment(ctx, r.Store, node)
	switch {
	case err != nil:
		return nil, err
	case enrolment == nil || enrolment.TokenID != tokenID:
		return nil, errNotEnrolled
	}
	return issueForNode(authority, node, enrolment.EnrolledTS, der)
}

// issueForNode issues the certificate of a node from a DER-encoded certificate request.
func issueForNode(authority *ca.Authority, node record.NodeKey, enrolled time.Time, der []byte) ([]byte, error) {
	request, err := parseRequest(der)
	if err != nil {
		return nil, err
	}
	peer := transport.Peer{Installation: authority.Installation(), Cluster: node.Cluster, Node: node.Node}
	if peer.Cluster == "" || peer.Node == "" || peer.Check() != nil {
		return nil, problem.BadValue("body.cluster and body.node must be the ids of a node and its cluster")
	}
	certificate, err := authority.Issue(request, ca.Subject{Path: peer.URI().Path, Enrolled: enrolled}, ca.Life, time.Now())
	if err != nil {
		return nil, problem.BadValue(err.Error())
	}
	return certificate, nil
}

func parseRequest(der []byte) (*x509.CertificateRequest, error) {
	if len(der) > maxRequest {
		return nil, problem.BadValue(fmt.Sprintf("body.request must have at most %d bytes", maxRequest))
	}
	request, err := x509.ParseCertificateRequest(der)
	if err != nil {
		return nil, problem.BadValue("body.request is not a certificate request: " + err.Error())
	}
	return request, nil
}

type renewInput struct {
	Body struct {
		Request []byte `json:"request" doc:"A certificate request (PKCS #10, DER) for an ECDSA P-256 key. Only the public key is used."`
	}
}

// renew issues a new certificate to a node that presents its current certificate. The node must be known, and must not have been
// disabled or replaced.
func (r *accessRoutes) renew(ctx context.Context, in *renewInput) (*oneOutput[issued], error) {
	authority, err := r.authority()
	if err != nil {
		return nil, err
	}
	peer, proven := transport.PeerOf(ctx)
	present := transport.CertificatesOf(ctx)
	if !proven || peer.IsController() || len(present) == 0 {
		return nil, problem.Forbidden("cannot renew the certificate: the request must use the node's current certificate")
	}
	if !r.gate.Directory.Read(ctx) { // another replica may have disabled the node just now
		return nil, fmt.Errorf("read which nodes are disabled: %w", store.ErrUnavailable)
	}
	if failure := r.gate.RefusesNode(ctx); failure != nil {
		return nil, failure
	}
	if _, err := r.Store.Node(ctx, record.NodeKey{Cluster: peer.Cluster, Node: peer.Node}); errors.Is(err, store.ErrNotFound) {
		return nil, problem.New(http.StatusForbidden, problem.CodeNotKnown, fmt.Sprintf("%s is not known: its certificate is not renewed; start its agent, or enrol it again", peer))
	} else if err != nil {
		return nil, err
	}
	if _, err := parseRequest(in.Body.Request); err != nil {
		return nil, err
	}
	certificate, err := authority.Renew(present, in.Body.Request, time.Now())
	if err != nil {
		return nil, problem.BadValue(err.Error())
	}
	r.Log.Info("certificate renewed", "cluster", peer.Cluster, "node", peer.Node)
	return &oneOutput[issued]{Body: issued{string(certificate)}}, nil
}

// isRepeated reports whether this request has already been executed with the same idempotency key.
func (r *accessRoutes) isRepeated(ctx context.Context) bool {
	request := requestOf(ctx)
	if request.Key == "" {
		return false
	}
	_, err := r.Store.IdempotencyRecord(ctx, request.Key, request.Digest)
	return err == nil
}
