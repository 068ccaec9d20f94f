package record

import "time"

// Access is what decides who may do what: the tokens that can be used, and all bindings.
type Access struct {
	// Revision grows with every change of tokens and bindings, except of when a token was last used.
	Revision int64
	Tokens   []Token
	Bindings []Binding
	// Disabled are all nodes that are disabled, by cluster and node.
	Disabled []DisabledNode
}

// DisabledNode is a node whose certificate is refused, and that counts as gone whatever its key in etcd says: until it is enabled, or
// enrols with a token that was made later.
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

// Admits reports whether the node is enabled by enrolling with a token: one that was made before may have been stolen with the node.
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

// Token lets its bearer in. The token itself is not stored.
type Token struct {
	ID   string `json:"id"`
	Name string `json:"name,omitempty"` // which bindings name; several tokens may have one name
	// Hash is the SHA-256 of the token, in hex.
	Hash string    `json:"hash,omitempty"`
	Kind TokenKind `json:"kind"`
	// User is whose token it is, with the groups that the user had; "" for a program's.
	User      string    `json:"user,omitempty"`
	Groups    []string  `json:"groups,omitempty"`
	Cluster   string    `json:"cluster,omitempty"` // of the nodes that may enrol with it
	Node      string    `json:"node,omitempty"`    // "": any node of the cluster
	CreatedBy string    `json:"created_by,omitempty"`
	CreatedTS time.Time `json:"created_ts"`
	ExpireTS  time.Time `json:"expire_ts"`
	// LastUseTS is about when it was last used; a token that enrols can be used once.
	LastUseTS *time.Time `json:"last_use_ts,omitempty"`
	RevokedTS *time.Time `json:"revoked_ts,omitempty"`
	// Uses is how many nodes may join with an invitation, and Guests are those that have.
	Uses   int     `json:"uses,omitempty"`
	Guests []Guest `json:"guests,omitempty"`
}

// TokenKind is what a token is for.
type TokenKind string

// The kinds of token.
const (
	TokenAPI     TokenKind = "api"
	TokenEnroll  TokenKind = "enroll"  // a node gets its certificate with it
	TokenInvite  TokenKind = "invite"  // nodes join with it; only one for a single node may replace that
	TokenSession TokenKind = "session" // of a browser
)

// Usable reports whether the token lets anybody in at a time.
func (t *Token) Usable(at time.Time) bool {
	return t.RevokedTS == nil && !t.UsedUp() && at.Before(t.ExpireTS)
}

// ForNodes reports whether nodes get their certificates with the token.
func (t *Token) ForNodes() bool { return t.Kind == TokenEnroll || t.Kind == TokenInvite }

// UsedUp reports whether as many nodes have used the token as may.
func (t *Token) UsedUp() bool {
	return t.Kind == TokenEnroll && t.LastUseTS != nil || t.Kind == TokenInvite && len(t.Guests) >= t.Uses
}

// Enrols reports whether a node gets its certificate with the token at a time.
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
	RoleDelegate Role = "delegate" // asks on behalf of users
)

// Roles are all roles.
var Roles = []Role{RoleViewer, RoleOperator, RoleApprover, RoleAuthor, RoleAdmin, RoleDelegate}

// Binding gives a role to a user, a group, or the tokens of a name, for clusters and playbooks.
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
