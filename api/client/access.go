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

// WhoAmI is the client's identity as the control plane sees it, with its role bindings.
type WhoAmI struct {
	record.Caller
	Bindings []record.Binding `json:"bindings"`
}

// WhoAmI returns the client's identity.
func (c *Client) WhoAmI(ctx context.Context) (WhoAmI, error) {
	return get[WhoAmI](ctx, c, "/whoami", nil, "name", "kind", "bindings")
}

// Permitted says whether the client has a permission, and which roles grant that permission.
type Permitted struct {
	Allowed bool          `json:"allowed"`
	Roles   []record.Role `json:"roles"`
}

// CanI checks whether the client has a permission. An empty cluster or playbook means any.
func (c *Client) CanI(ctx context.Context, permission, cluster, playbook string) (Permitted, error) {
	query := queryOf(map[string]string{"permission": permission, "cluster": cluster, "playbook": playbook})
	return get[Permitted](ctx, c, "/can-i", query, "allowed", "roles")
}

// Tokens lists the tokens by id.
func (c *Client) Tokens(ctx context.Context) ([]record.Token, error) {
	return all[record.Token](ctx, c, "/tokens", nil, 0)
}

// CreateToken registers a token. It sends only the token's hash. Leave user empty for a token that belongs to a program.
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

// RevokeOwnToken revokes the token that this client uses.
func (c *Client) RevokeOwnToken(ctx context.Context) error { return c.remove(ctx, join("own-token")) }

// LoginURL returns the URL that a user opens in a browser to approve a login with this token. The URL points at the server that
// responded last.
func (c *Client) LoginURL(token string) string {
	return c.Servers[c.current.Load()] + "/login/replictl?token=" + access.HashToken(token)
}

// PageURL returns the URL of the control plane's web page. If the client has a token, the URL includes a one-time login code that is
// valid for 10 minutes.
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
	page := c.Servers[c.current.Load()] + "/" // only the server that issued the code accepts it
	if answer.Code != "" {
		page += "#code=" + answer.Code
	}
	return page, nil
}

// LoggedIn reports whether a user has approved the login with this token.
func (c *Client) LoggedIn(ctx context.Context, token string) (bool, error) {
	var answer struct {
		Accepted bool `json:"accepted"`
	}
	err := c.call(ctx, request{method: http.MethodGet, path: "/login/accepted", query: url.Values{"token": {access.HashToken(token)}},
		want: []string{"accepted"}, outside: true}, &answer)
	return answer.Accepted, err
}

// Bindings lists the role bindings.
func (c *Client) Bindings(ctx context.Context) ([]record.Binding, error) {
	return all[record.Binding](ctx, c, "/bindings", nil, 0)
}

// Bind gives a role to a user, a group, or all tokens with a given name. If Clusters or Playbooks is empty, the binding covers all
// clusters or all playbooks.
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

// Unbind removes the role binding with this ID.
func (c *Client) Unbind(ctx context.Context, id string) error {
	return c.remove(ctx, join("bindings", id))
}

// AuditFilter selects entries of the audit log. An empty field matches everything, and a Limit of 0 means no limit.
type AuditFilter struct {
	Caller, Operation, Cluster, RunID, Result string
	Since                                     time.Time
	Limit                                     int
}

// Audit lists entries of the audit log, newest first.
func (c *Client) Audit(ctx context.Context, filter AuditFilter) ([]record.AuditEntry, error) {
	query := queryOf(map[string]string{"caller": filter.Caller, "operation": filter.Operation, "cluster": filter.Cluster, "run": filter.RunID,
		"result": strings.ToLower(filter.Result), "since": timeText(filter.Since)})
	return all[record.AuditEntry](ctx, c, "/audit", query, filter.Limit)
}

// queryOf builds a URL query from the filters that are not empty.
func queryOf(filters map[string]string) url.Values {
	query := url.Values{}
	for name, value := range filters {
		if value != "" {
			query.Set(name, value)
		}
	}
	return query
}

// EnrollToken is a token that a node exchanges for its certificate. Pin identifies the root certificate that the node must trust.
type EnrollToken struct {
	record.Token
	Pin string `json:"pin"`
}

// CreateEnrollToken registers an enrolment token for a node, or for any node of the cluster if node is empty. It sends only the
// token's hash.
func (c *Client) CreateEnrollToken(ctx context.Context, text, cluster, node string, expires time.Time) (EnrollToken, error) {
	return post[EnrollToken](ctx, c, request{want: []string{"id", "pin", "expire_ts"}}, join("clusters", cluster, "enroll-tokens"), struct {
		Node     string    `json:"node,omitempty"`
		Hash     string    `json:"hash"`
		ExpireTS time.Time `json:"expire_ts"`
	}{node, access.HashToken(text), expires.UTC()})
}

// Invite registers a token that lets nodes join a cluster. If a node is named, only that node may join, even if its name is already
// taken. The argument uses must then be 1.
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

// CheckJoin is a dry run of Join. It issues no certificate, and does not count as a use of the invitation.
func (c *Client) CheckJoin(ctx context.Context, asked record.JoinRequest) (record.JoinAnswer, error) {
	return ask[record.JoinAnswer](ctx, c, request{want: []string{"cluster", "node"}}, "/join/check", asked)
}

// Join uses an invitation to get the certificate of a node.
func (c *Client) Join(ctx context.Context, asked record.JoinRequest) (record.JoinAnswer, error) {
	return post[record.JoinAnswer](ctx, c, request{want: []string{"cluster", "node", "certificate"}}, "/join", asked)
}

// Enroll exchanges an enrolment token and a DER certificate request for a node certificate. It returns the certificate chain as PEM.
func (c *Client) Enroll(ctx context.Context, token, cluster, node string, request []byte) (certificate []byte, err error) {
	return c.issue(ctx, "/enroll", struct {
		Token   string `json:"token"`
		Cluster string `json:"cluster"`
		Node    string `json:"node"`
		Request []byte `json:"request"`
	}{token, cluster, node, request})
}

// Renew gets a new certificate for the node whose current certificate the client presents.
func (c *Client) Renew(ctx context.Context, request []byte) (certificate []byte, err error) {
	return c.issue(ctx, "/renew", struct {
		Request []byte `json:"request"`
	}{request})
}

func (c *Client) issue(ctx context.Context, path string, body any) ([]byte, error) {
	answer, err := post[struct{ Certificate string }](ctx, c, request{want: []string{"certificate"}}, path, body)
	return []byte(answer.Certificate), err
}

// timeText formats a time for a URL query. It returns "" for the zero time.
func timeText(at time.Time) string {
	if at.IsZero() {
		return ""
	}
	return at.UTC().Format(time.RFC3339Nano)
}
