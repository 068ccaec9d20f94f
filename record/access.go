package record

import "time"

// Access holds the data for authorization: the usable tokens and all role bindings.
type Access struct {
	// Revision increases whenever a token or a binding changes. Recording the last use of a token does not increase it.
	Revision int64
	Tokens   []Token
	Bindings []Binding
	// Disabled lists all disabled nodes, sorted by cluster and node.
	Disabled []DisabledNode
}

// DisabledNode records that a node is disabled. Its certificate is refused, and it counts as gone even if it has a key in etcd. The
// node stays disabled until an operator enables it, or until it enrols with a token created after DisabledTS.
type DisabledNode struct {
	ClusterID  string    `json:"cluster_id"`
	NodeID     string    `json:"node_id"`
	Reason     string    `json:"reason,omitempty"`
	DisabledBy string    `json:"disabled_by,omitempty"`
	DisabledTS time.Time `json:"disabled_ts"`
	// AtJoin is true if the node was disabled as it joined, because it is a member of another datastore.
	AtJoin bool `json:"at_join,omitempty"`
}

// Key names the node.
func (d *DisabledNode) Key() NodeKey { return NodeKey{Cluster: d.ClusterID, Node: d.NodeID} }

// Admits reports whether enrolling with the given token re-enables the node. A token created before the node was disabled does not
// enable it, because that token may have been stolen along with the node.
func (d *DisabledNode) Admits(token *Token) bool { return token.CreatedTS.After(d.DisabledTS) }

func (d *DisabledNode) String() string {
	text := "the node is disabled"
	if d.DisabledBy != "" {
		text += " by " + d.DisabledBy
	}
	if d.Reason != "" {
		text += ": " + d.Reason
	}
	return text
}

// Token describes a bearer token. Only the hash of its secret is stored.
type Token struct {
	ID   string `json:"id"`
	Name string `json:"name,omitempty"` // bindings refer to this name; several tokens may share it
	// Hash is the SHA-256 of the token, in hex.
	Hash string    `json:"hash,omitempty"`
	Kind TokenKind `json:"kind"`
	// User owns the token, and Groups are the user's groups when the token was created. User is empty for a program's token.
	User      string    `json:"user,omitempty"`
	Groups    []string  `json:"groups,omitempty"`
	Cluster   string    `json:"cluster,omitempty"` // the cluster whose nodes may enrol with the token
	Node      string    `json:"node,omitempty"`    // empty if any node of the cluster may enrol
	CreatedBy string    `json:"created_by,omitempty"`
	CreatedTS time.Time `json:"created_ts"`
	ExpireTS  time.Time `json:"expire_ts"`
	// LastUseTS is the approximate time of the last use. An enrolment token can be used only once.
	LastUseTS *time.Time `json:"last_use_ts,omitempty"`
	RevokedTS *time.Time `json:"revoked_ts,omitempty"`
	// Uses is how many nodes may join with an invitation. Guests lists the nodes that have joined.
	Uses   int     `json:"uses,omitempty"`
	Guests []Guest `json:"guests,omitempty"`
}

// TokenKind is what a token is for.
type TokenKind string

// The kinds of token.
const (
	TokenAPI     TokenKind = "api"
	TokenEnroll  TokenKind = "enroll"  // a node exchanges it for a certificate
	TokenInvite  TokenKind = "invite"  // lets nodes join; only an invitation that names a node may replace that node
	TokenSession TokenKind = "session" // a browser session
)

// Usable reports whether the token is valid at the given time.
func (t *Token) Usable(at time.Time) bool {
	return t.RevokedTS == nil && !t.UsedUp() && at.Before(t.ExpireTS)
}

// ForNodes reports whether nodes get their certificates with the token.
func (t *Token) ForNodes() bool { return t.Kind == TokenEnroll || t.Kind == TokenInvite }

// UsedUp reports whether the token has reached its maximum number of uses.
func (t *Token) UsedUp() bool {
	return t.Kind == TokenEnroll && t.LastUseTS != nil || t.Kind == TokenInvite && len(t.Guests) >= t.Uses
}

// Enrols reports whether the given node may exchange the token for a certificate at the given time.
func (t *Token) Enrols(node NodeKey, at time.Time) bool {
	return t.Kind == TokenEnroll && t.Usable(at) && t.Cluster == node.Cluster && (t.Node == "" || t.Node == node.Node)
}

// Role is a set of permissions: see package access.
type Role string

// The roles.
const (
	RoleViewer   Role = "viewer"
	RoleOperator Role = "operator"
	RoleApprover Role = "approver"
	RoleAuthor   Role = "author"
	RoleAdmin    Role = "admin"
	RoleDelegate Role = "delegate" // makes requests on behalf of users
)

// Roles are all roles.
var Roles = []Role{RoleViewer, RoleOperator, RoleApprover, RoleAuthor, RoleAdmin, RoleDelegate}

// Binding grants a role to a user, a group, or all tokens with a given name. It applies to the matching clusters and playbooks.
type Binding struct {
	ID    string `json:"id"`
	User  string `json:"user,omitempty"`
	Group string `json:"group,omitempty"`
	Token string `json:"token,omitempty"`
	Role  Role   `json:"role"`
	// Clusters and Playbooks are patterns: * stands for any characters, ? for one.
	Clusters  []string  `json:"clusters"`
	Playbooks []string  `json:"playbooks"`
	CreatedBy string    `json:"created_by,omitempty"`
	CreatedTS time.Time `json:"created_ts"`
}
