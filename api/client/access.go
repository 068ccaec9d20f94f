package client

import (
	"context"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/record"
)

// WhoAmI is who the control plane takes a client for.
type WhoAmI struct {
	record.Caller
	Bindings []record.Binding `json:"bindings"`
}

// WhoAmI reads who the client is.
func (c *Client) WhoAmI(ctx context.Context) (WhoAmI, error) {
	return get[WhoAmI](ctx, c, "/whoami", nil, "name", "kind", "bindings")
}

// Permitted is whether the client may do something, and which roles may.
type Permitted struct {
	Allowed bool          `json:"allowed"`
	Roles   []record.Role `json:"roles"`
}

// CanI asks whether the client may do something. "" is any cluster or playbook.
func (c *Client) CanI(ctx context.Context, permission, cluster, playbook string) (Permitted, error) {
	query := queryOf(map[string]string{"permission": permission, "cluster": cluster, "playbook": playbook})
	return get[Permitted](ctx, c, "/can-i", query, "allowed", "roles")
}

// Tokens lists the tokens by id.
func (c *Client) Tokens(ctx context.Context) ([]record.Token, error) {
	return all[record.Token](ctx, c, "/tokens", nil, 0)
}

// CreateToken has a token accepted: only its hash is sent. user is "" for that of a program.
func (c *Client) CreateToken(ctx context.Context, text, name, user string, expires time.Time) (record.Token, error) {
	return post[record.Token](ctx, c, request{want: []string{"id", "expire_ts"}}, "/tokens", struct {
		Name     string    `json:"name"`
		User     string    `json:"user,omitempty"`
		Hash     string    `json:"hash"`
		ExpireTS time.Time `json:"expire_ts"`
	}{name, user, access.HashToken(text), expires.UTC()})
}

// RevokeToken revokes a token by its id.
func (c *Client) RevokeToken(ctx context.Context, id string) error {
	return c.remove(ctx, join("tokens", id))
}

// RevokeOwnToken revokes the token that the client has.
func (c *Client) RevokeOwnToken(ctx context.Context) error { return c.remove(ctx, join("own-token")) }

// LoginURL is where somebody lets a client log in with a token, in a browser. Its server is the one that answered last.
func (c *Client) LoginURL(token string) string {
	return c.Servers[c.current.Load()] + "/login/replictl?token=" + access.HashToken(token)
}

// PageURL is where a browser shows the page of the control plane. With a token, the address logs one browser in with it, within 10 minutes.
func (c *Client) PageURL(ctx context.Context) (string, error) {
	var answer struct {
		Code string `json:"code"`
	}
	r := request{method: http.MethodGet, path: "/status", want: []string{"ts"}}
	if c.Token != "" {
		r = request{method: http.MethodPost, path: "/login-codes", want: []string{"code"}}
	}
	if err := c.call(ctx, r, &answer); err != nil {
		return "", err
	}
	page := c.Servers[c.current.Load()] + "/" // the code is known by the server that made it
	if answer.Code != "" {
		page += "#code=" + answer.Code
	}
	return page, nil
}

// LoggedIn reports whether somebody has let a client log in with a token.
func (c *Client) LoggedIn(ctx context.Context, token string) (bool, error) {
	var answer struct {
		Accepted bool `json:"accepted"`
	}
	err := c.call(ctx, request{method: http.MethodGet, path: "/login/accepted", query: url.Values{"token": {access.HashToken(token)}},
		want: []string{"accepted"}, outside: true}, &answer)
	return answer.Accepted, err
}

// Bindings lists who has which role for what.
func (c *Client) Bindings(ctx context.Context) ([]record.Binding, error) {
	return all[record.Binding](ctx, c, "/bindings", nil, 0)
}

// Bind gives a role to one of a user, a group and the tokens of a name. No patterns are all clusters or playbooks.
func (c *Client) Bind(ctx context.Context, binding record.Binding) (record.Binding, error) {
	return post[record.Binding](ctx, c, request{want: []string{"id", "role"}}, "/bindings", struct {
		User      string      `json:"user,omitempty"`
		Group     string      `json:"group,omitempty"`
		Token     string      `json:"token,omitempty"`
		Role      record.Role `json:"role"`
		Clusters  []string    `json:"clusters,omitempty"`
		Playbooks []string    `json:"playbooks,omitempty"`
	}{binding.User, binding.Group, binding.Token, binding.Role, binding.Clusters, binding.Playbooks})
}

// Unbind takes a role away, by the id of its binding.
func (c *Client) Unbind(ctx context.Context, id string) error {
	return c.remove(ctx, join("bindings", id))
}

// AuditFilter selects entries of the audit; empty fields select all. Limit 0 is no limit.
type AuditFilter struct {
	Caller, Operation, Cluster, RunID, Result string
	Since                                     time.Time
	Limit                                     int
}

// Audit lists who asked for what, newest first.
func (c *Client) Audit(ctx context.Context, filter AuditFilter) ([]record.AuditEntry, error) {
	query := queryOf(map[string]string{"caller": filter.Caller, "operation": filter.Operation, "cluster": filter.Cluster, "run": filter.RunID,
		"result": strings.ToLower(filter.Result), "since": timeText(filter.Since)})
	return all[record.AuditEntry](ctx, c, "/audit", query, filter.Limit)
}

// queryOf has the filters that are not empty.
func queryOf(filters map[string]string) url.Values {
	query := url.Values{}
	for name, value := range filters {
		if value != "" {
			query.Set(name, value)
		}
	}
	return query
}

// EnrollToken is a token with which a node gets its certificate, and the pin of the root that the node has to trust.
type EnrollToken struct {
	record.Token
	Pin string `json:"pin"`
}

// CreateEnrollToken has a token accepted for a node, or any node of the cluster: only its hash is sent.
func (c *Client) CreateEnrollToken(ctx context.Context, text, cluster, node string, expires time.Time) (EnrollToken, error) {
	return post[EnrollToken](ctx, c, request{want: []string{"id", "pin", "expire_ts"}}, join("clusters", cluster, "enroll-tokens"), struct {
		Node     string    `json:"node,omitempty"`
		Hash     string    `json:"hash"`
		ExpireTS time.Time `json:"expire_ts"`
	}{node, access.HashToken(text), expires.UTC()})
}

// Invite registers a token with which nodes join a cluster. With a node it admits only that one, which may exist; uses must then be 1.
func (c *Client) Invite(ctx context.Context, text, cluster, node string, uses int, expires time.Time) (EnrollToken, error) {
	return post[EnrollToken](ctx, c, request{want: []string{"id", "pin", "expire_ts"}}, join("clusters", cluster, "invitations"), struct {
		Node     string    `json:"node,omitempty"`
		Uses     int       `json:"uses,omitempty"`
		Hash     string    `json:"hash"`
		ExpireTS time.Time `json:"expire_ts"`
	}{node, uses, access.HashToken(text), expires.UTC()})
}

// RevokeInvitation revokes an invitation to a cluster by its id.
func (c *Client) RevokeInvitation(ctx context.Context, cluster, id string) error {
	return c.remove(ctx, join("clusters", cluster, "invitations", id))
}

// CheckJoin returns what Join would answer, without a certificate. It uses nothing up.
func (c *Client) CheckJoin(ctx context.Context, asked record.JoinRequest) (record.JoinAnswer, error) {
	return ask[record.JoinAnswer](ctx, c, request{want: []string{"cluster", "node"}}, "/join/check", asked)
}

// Join gets the certificate of a node, with an invitation.
func (c *Client) Join(ctx context.Context, asked record.JoinRequest) (record.JoinAnswer, error) {
	return post[record.JoinAnswer](ctx, c, request{want: []string{"cluster", "node", "certificate"}}, "/join", asked)
}

// Enroll gets the certificate of a node for a request (DER), with a token for it. It is PEM, with those of the authorities above it.
func (c *Client) Enroll(ctx context.Context, token, cluster, node string, request []byte) (certificate []byte, err error) {
	return c.issue(ctx, "/enroll", struct {
		Token   string `json:"token"`
		Cluster string `json:"cluster"`
		Node    string `json:"node"`
		Request []byte `json:"request"`
	}{token, cluster, node, request})
}

// Renew gets a certificate for the peer whose certificate the client shows.
func (c *Client) Renew(ctx context.Context, request []byte) (certificate []byte, err error) {
	return c.issue(ctx, "/renew", struct {
		Request []byte `json:"request"`
	}{request})
}

func (c *Client) issue(ctx context.Context, path string, body any) ([]byte, error) {
	answer, err := post[struct{ Certificate string }](ctx, c, request{want: []string{"certificate"}}, path, body)
	return []byte(answer.Certificate), err
}

// timeText returns a time for a query, or "" for the zero time.
func timeText(at time.Time) string {
	if at.IsZero() {
		return ""
	}
	return at.UTC().Format(time.RFC3339Nano)
}
