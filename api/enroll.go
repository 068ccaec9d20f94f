package api

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/internal/ca"
	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// enrollPath is called by nodes that have no certificate yet: the token in the body says for which node they get one.
const enrollPath = "/api/v1/enroll"

// enrolling is the caller of enrollPath, who has proven nothing.
const enrolling = "a node that enrols"

var (
	errNoAuthority = fail(http.StatusNotFound, codeNoAuthority,
		"this replica has no certificate authority: set ca.cert_file and ca.key_file, or issue certificates with your own")
	errNotEnrolled = fail(http.StatusUnauthorized, codeUnauthenticated,
		"the token does not enrol this node: it is for another one, was used, has expired or was revoked; make another one with replictl node enroll-token")
)

func (s *server) registerEnrolment() {
	register(s, write(huma.Operation{OperationID: "create-enroll-token", Method: http.MethodPost, Path: "/clusters/{id}/enroll-tokens", DefaultStatus: http.StatusCreated,
		Summary: "Register a token that enrols one node, once"}),
		onKnown(access.Enroll, func(in *enrollTokenInput) access.Target { return access.Target{Cluster: in.Cluster} }), s.createEnrollToken)
	register(s, write(huma.Operation{OperationID: "enroll", Method: http.MethodPost, Path: "/enroll",
		Summary: "Get the certificate of a node, with a token for it"}), somewhere[enrollInput](access.Known), s.enroll)
	register(s, huma.Operation{OperationID: "renew", Method: http.MethodPost, Path: "/renew",
		Summary: "Renew the caller's certificate"}, somewhere[renewInput](access.Known), s.renew)
}

// authority is the present one. It is read at each use: its files may be replaced at any time.
func (s *server) authority() (*ca.Authority, error) {
	if s.Authority == nil {
		return nil, errNoAuthority
	}
	authority, err := s.Authority()
	if err != nil {
		s.Log.Error("the certificate authority cannot be used", "error", err)
		return nil, fail(http.StatusServiceUnavailable, codeNoAuthority, "this replica cannot read its certificate authority: see its log")
	}
	return authority, nil
}

type enrollTokenInput struct {
	Cluster string `path:"id"`
	Body    struct {
		Node     string    `json:"node,omitempty" maxLength:"253" doc:"Default: any node of the cluster."`
		Hash     string    `json:"hash" pattern:"^[0-9a-f]{64}$" doc:"The SHA-256 of the token, in hex."`
		ExpireTS time.Time `json:"expire_ts" doc:"In at most 7 days."`
	}
}

// maxEnrollLife is how long after it was made a token that enrols expires at the latest.
const maxEnrollLife = 7 * 24 * time.Hour

type enrollToken struct {
	record.Token
	// Pin is that of the root that the node has to trust.
	Pin string `json:"pin"`
}

func (s *server) createEnrollToken(ctx context.Context, in *enrollTokenInput) (*oneOutput[enrollToken], error) {
	authority, err := s.authority()
	if err != nil {
		return nil, err
	}
	now := record.Now()
	node := in.Body.Node
	if node == "" {
		node = "any"
	}
	if err := (transport.Peer{Installation: authority.Installation(), Cluster: in.Cluster, Node: node}).Check(); err != nil {
		return nil, fail(http.StatusUnprocessableEntity, "bad_value", err.Error())
	}
	token := record.Token{ID: access.TokenID(in.Body.Hash), Hash: in.Body.Hash, Kind: record.TokenEnroll, Cluster: in.Cluster, Node: in.Body.Node,
		CreatedBy: callerOf(ctx).Actor(), CreatedTS: now, ExpireTS: in.Body.ExpireTS.UTC().Truncate(time.Millisecond)}
	if !token.ExpireTS.After(now) || token.ExpireTS.After(now.Add(maxEnrollLife)) {
		return nil, fail(http.StatusUnprocessableEntity, "bad_value", "body.expire_ts must be in the future, in at most 7 days")
	}
	if err := s.save(ctx, "token/"+token.ID, func(ctx context.Context, term int64, written *record.RequestRecord) error {
		return store.SaveToken(ctx, s.Store, term, token, written)
	}); errors.Is(err, store.ErrExists) {
		return nil, fail(http.StatusConflict, codeExists, "this token is known already: make another one")
	} else if err != nil {
		return nil, err
	}
	token.Hash = ""
	return &oneOutput[enrollToken]{Body: enrollToken{token, ca.Pin(authority.Root())}}, nil
}

// maxRequest bounds a certificate request: one for a key on P-256 has about 200 bytes.
const maxRequest = 4096

type enrollInput struct {
	Body struct {
		Token   string `json:"token" maxLength:"200"`
		Cluster string `json:"cluster" maxLength:"253"`
		Node    string `json:"node" maxLength:"253"`
		Request []byte `json:"request" doc:"A certificate request (PKCS #10, DER) for an ECDSA key on P-256; only its key counts."`
	}
}

// issued is a certificate.
type issued struct {
	Certificate string `json:"certificate" doc:"PEM, with those of the authorities above it, the root last."`
}

// enroll issues the certificate of a node. The same request under the same key gets a certificate again, so that a lost answer does not
// cost the token.
func (s *server) enroll(ctx context.Context, in *enrollInput) (*oneOutput[issued], error) {
	authority, err := s.authority()
	if err != nil {
		return nil, err
	}
	address := callerOf(ctx).Address
	if s.refusals.many(address) && !s.enrolsAnyway(ctx, in.Body.Token) {
		return nil, errManyLogins
	}
	request, err := parseRequest(in.Body.Request)
	if err != nil {
		return nil, err
	}
	peer := transport.Peer{Installation: authority.Installation(), Cluster: in.Body.Cluster, Node: in.Body.Node}
	if peer.Cluster == "" || peer.Node == "" || peer.Check() != nil {
		return nil, fail(http.StatusUnprocessableEntity, "bad_value", "body.cluster and body.node must be the ids of a node and its cluster")
	}
	certificate, err := authority.Issue(request, ca.Subject{Path: peer.URI().Path}, ca.Life, time.Now())
	if err != nil {
		return nil, fail(http.StatusUnprocessableEntity, "bad_value", err.Error())
	}
	c, err := s.leading()
	if err != nil {
		return nil, err
	}
	id, node := access.TokenID(access.HashToken(in.Body.Token)), record.NodeKey{Cluster: peer.Cluster, Node: peer.Node}
	err = c.Save(ctx, requestOf(ctx), record.AuditTarget{Cluster: node.Cluster, Node: node.Node, Objects: []string{"token/" + id}},
		func(ctx context.Context, term int64, written *record.RequestRecord) error {
			_, err := store.UseToken(ctx, s.Store, term, id, node, record.Now(), written)
			return err
		})
	if errors.Is(err, store.ErrNotFound) || errors.Is(err, store.ErrConflict) {
		s.refusals.count(address)
		return nil, errNotEnrolled
	}
	if err != nil {
		return nil, s.problemOfWrite(ctx, err)
	}
	s.Directory.reread()
	return &oneOutput[issued]{Body: issued{string(certificate)}}, nil
}

func parseRequest(der []byte) (*x509.CertificateRequest, error) {
	if len(der) > maxRequest {
		return nil, fail(http.StatusUnprocessableEntity, "bad_value", fmt.Sprintf("body.request must have at most %d bytes", maxRequest))
	}
	request, err := x509.ParseCertificateRequest(der)
	if err != nil {
		return nil, fail(http.StatusUnprocessableEntity, "bad_value", "body.request is not a certificate request: "+err.Error())
	}
	return request, nil
}

type renewInput struct {
	Body struct {
		Request []byte `json:"request" doc:"A certificate request (PKCS #10, DER) for an ECDSA key on P-256; only its key counts."`
	}
}

// renew issues a certificate for whom the present one is for, as long as that node is known and not disabled.
func (s *server) renew(ctx context.Context, in *renewInput) (*oneOutput[issued], error) {
	authority, err := s.authority()
	if err != nil {
		return nil, err
	}
	peer, proven := transport.PeerOf(ctx)
	present := transport.CertificatesOf(ctx)
	if !proven || peer.IsController() || len(present) == 0 {
		return nil, fail(http.StatusForbidden, codeForbidden, "only the agent of a node, with its present certificate, gets another one")
	}
	if !s.Directory.Read(ctx) { // another replica may have disabled the node just now
		return nil, fmt.Errorf("read which nodes are disabled: %w", store.ErrUnavailable)
	}
	if s.disabled(peer) != nil {
		return nil, errDisabled
	}
	if _, err := s.Store.Node(ctx, record.NodeKey{Cluster: peer.Cluster, Node: peer.Node}); errors.Is(err, store.ErrNotFound) {
		return nil, fail(http.StatusForbidden, codeNotKnown, fmt.Sprintf("%s is not known: its certificate is not renewed; start its agent, or enrol it again", peer))
	} else if err != nil {
		return nil, err
	}
	if _, err := parseRequest(in.Body.Request); err != nil {
		return nil, err
	}
	certificate, err := authority.Renew(present[0], present[1:], in.Body.Request, time.Now())
	if err != nil {
		return nil, fail(http.StatusUnprocessableEntity, "bad_value", err.Error())
	}
	s.Log.Info("certificate renewed", "cluster", peer.Cluster, "node", peer.Node)
	return &oneOutput[issued]{Body: issued{string(certificate)}}, nil
}
