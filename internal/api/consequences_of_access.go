package api

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/internal/api/auth"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

type ifEnrolsInput struct {
	Cluster string `path:"id"`
	Body    struct {
		Node string `json:"node,omitempty" maxLength:"253"`
	}
}

func (r *accessRoutes) ifNodeEnrols(ctx context.Context, in *ifEnrolsInput) (string, error) {
	if in.Body.Node == "" {
		return "whoever has the token can add one new node to the cluster", nil
	}
	message := "whoever has the token gets the certificate of node " + in.Body.Node + ", once"
	node, err := r.Store.Node(ctx, record.NodeKey{Cluster: in.Cluster, Node: in.Body.Node})
	switch {
	case errors.Is(err, store.ErrNotFound):
		return message + "; there is no node of this name yet", nil
	case err != nil:
		return "", err
	case node.Present:
		return message + "; its agent is present, and its current certificate is refused from then on", nil
	}
	return message + ", which is gone now; its earlier certificates are refused from then on", nil
}

type ifTokenInput struct {
	Body struct {
		Name string `json:"name,omitempty" maxLength:"200"`
		User string `json:"user,omitempty" maxLength:"200"`
	}
}

func (r *accessRoutes) ifTokenCreated(ctx context.Context, in *ifTokenInput) (string, error) {
	subject := record.Binding{User: in.Body.User}
	if subject.User == "" {
		subject.Token = in.Body.Name
	}
	roles := rolesOf(r.rights.Bindings(ctx), &subject)
	if len(roles) == 0 {
		return "whoever has the token may do nothing yet: no role is given to " + subjectOf(&subject), nil
	}
	return "whoever has the token has the roles of " + subjectOf(&subject) + ": " + strings.Join(roles, ", "), nil
}

func (r *accessRoutes) ifTokenRevoked(ctx context.Context, in *idInput) (string, error) {
	known, err := store.Access(ctx, r.Store)
	if err != nil {
		return "", err
	}
	i := slices.IndexFunc(known.Tokens, func(t record.Token) bool { return t.ID == in.ID })
	switch {
	case i < 0:
		return "nothing changes: no token with this id can be used", nil
	case in.ID == auth.CallerOf(ctx).TokenID:
		return "this is the token that you use here: you are logged out within 5 seconds", nil
	case known.Tokens[i].ForNodes():
		return "no node can enrol with it any more; one that has enrolled keeps its certificate", nil
	}
	return "every replicore process refuses it within 5 seconds; give its users another token", nil
}

// roleDescriptions describes what each role allows.
var roleDescriptions = map[record.Role]string{
	record.RoleViewer:   "sees everything",
	record.RoleOperator: "starts and controls runs",
	record.RoleApprover: "approves runs that others have requested",
	record.RoleAuthor:   "applies playbooks, schedules and freezes",
	record.RoleAdmin:    "does everything, and grants access",
	record.RoleDelegate: "acts on behalf of users, within their rights",
}

func (r *accessRoutes) ifBound(ctx context.Context, in *bindInput) (string, error) {
	binding := in.binding()
	if err := r.rights.MayGrant(ctx, &binding); err != nil {
		return "", err
	}
	clusters, err := r.clusters.List(ctx)
	if err != nil {
		return "", err
	}
	matching, nodes := 0, 0
	for _, cluster := range clusters {
		if record.MatchesCluster(binding.Clusters, cluster.ClusterID) {
			matching++
			nodes += cluster.Nodes
		}
	}
	message := "within 5 seconds, " + subjectOf(&binding) + " " + roleDescriptions[binding.Role] + ": now in " + text.Plural(matching, "cluster") + " with " + text.Plural(nodes, "node")
	if !slices.Contains(binding.Playbooks, "*") {
		message += ", with the playbooks " + strings.Join(binding.Playbooks, ", ")
	}
	return message, nil
}

func (r *accessRoutes) ifUnbound(ctx context.Context, in *idInput) (string, error) {
	bindings, i, err := r.mayUnbind(ctx, in.ID)
	if err != nil || i < 0 {
		return "nothing changes: there is no such role", err
	}
	binding := bindings[i]
	left := rolesOf(slices.Concat(bindings[:i], bindings[i+1:]), &binding)
	message := "every replicore process applies the change within 5 seconds, and runs that were started with the role continue; "
	if len(left) == 0 {
		return message + subjectOf(&binding) + " has no role left", nil
	}
	return message + subjectOf(&binding) + " is left with: " + strings.Join(left, ", "), nil
}

// subjectOf describes the user, group or token that a binding applies to.
func subjectOf(b *record.Binding) string {
	switch {
	case b.User != "":
		return "user " + b.User
	case b.Group != "":
		return "group " + b.Group
	case b.Token != "":
		return "any token named " + b.Token
	}
	return "the recipient"
}

// rolesOf returns all roles of the user, group or token that the given binding applies to. Each role appears once, in the order of
// record.Roles.
func rolesOf(bindings []record.Binding, of *record.Binding) (roles []string) {
	for _, role := range record.Roles {
		if slices.ContainsFunc(bindings, func(b record.Binding) bool {
			return b.Role == role && b.User == of.User && b.Group == of.Group && b.Token == of.Token
		}) {
			roles = append(roles, string(role))
		}
	}
	return roles
}
