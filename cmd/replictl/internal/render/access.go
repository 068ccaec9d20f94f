package render

import (
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/cmd/replictl/internal/layout"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
)

// Audit lists audit log entries.
func Audit(items []record.AuditEntry) layout.Listing {
	as := layout.Table{Columns: "TIME\tCALLER\tADDRESS\tOPERATION\tTARGET\tRESULT\tID", Text: "TARGET", Spare: []string{"ADDRESS"},
		Wide: []string{"ID"}, Name: "ID"}
	return layout.List(as, items, func(e *record.AuditEntry) []string {
		target := targetText(&e.Target)
		if target == "" && e.Result != record.AuditDone { // a request can be refused before its operation and its target are known
			target = e.Call
		}
		return []string{layout.When(&e.TS), layout.Dash(e.Caller.Label()), layout.Dash(e.Caller.Address), layout.Dash(e.Operation), layout.Dash(target),
			strings.TrimSpace(string(e.Result) + " " + e.Code), e.ID}
	})
}

// Tokens lists tokens.
func Tokens(items []record.Token) layout.Listing {
	as := layout.Table{Columns: "TOKEN\tNAME\tUSER\tFOR\tSTATE\tEXPIRES\tLAST USE", Spare: []string{"LAST USE", "EXPIRES"}}
	return layout.List(as, items, func(one *record.Token) []string {
		return []string{one.ID, layout.Dash(one.Name), layout.Dash(one.User), TokenFor(one), tokenState(one), layout.When(&one.ExpireTS), layout.When(one.LastUseTS)}
	})
}

// Bindings lists role bindings, with the clusters and playbooks that they cover.
func Bindings(items []record.Binding) layout.Listing {
	as := layout.Table{Columns: "BINDING\tWHO\tROLE\tCLUSTERS\tPLAYBOOKS"}
	return layout.List(as, items, func(b *record.Binding) []string {
		return []string{layout.Dash(b.ID), Who(b), string(b.Role), text.List(b.Clusters), text.List(b.Playbooks)}
	})
}

// Identity shows who a caller is, and its roles.
func Identity(who *record.Caller, bindings []record.Binding) string {
	lines := [][]string{{"Name:", who.Label()}, {"Kind:", string(who.Kind)}, {"Proven by:", layout.Dash(who.How)}}
	if len(who.Groups) > 0 {
		lines = append(lines, []string{"Groups:", text.List(who.Groups)})
	}
	for i := range bindings {
		lines = append(lines, []string{"Role:", string(bindings[i].Role) + " " + Scope(&bindings[i])})
	}
	if who.Kind == record.CallerAnonymous {
		lines = append(lines, []string{"Role:", "none is needed: this control plane has no login, and everybody may do everything"})
	}
	return layout.Rows(lines)
}

// targetText says what a request was about: "run 0197… node redis-1 playbook restart of cluster orders".
func targetText(target *record.AuditTarget) string {
	var parts []string
	for _, part := range [][2]string{{"run", target.RunID}, {"stage", target.Stage}, {"node", target.Node}, {"playbook", target.Playbook}} {
		if part[1] != "" {
			parts = append(parts, part[0]+" "+part[1])
		}
	}
	if len(target.Objects) > 0 {
		parts = append(parts, text.List(target.Objects))
	}
	if target.Cluster != "" && !slices.Contains(target.Objects, "cluster/"+target.Cluster) {
		parts = append(parts, "of cluster "+target.Cluster)
	}
	return strings.Join(parts, " ")
}

// Scope says what a binding covers: "for clusters orders-* and all playbooks".
func Scope(b *record.Binding) string {
	of := func(kind string, patterns []string) string {
		if slices.Contains(patterns, "*") {
			return "all " + kind
		}
		return kind + " " + text.List(patterns)
	}
	return "for " + of("clusters", b.Clusters) + " and " + of("playbooks", b.Playbooks)
}

// Roles formats roles as a list of alternatives.
func Roles(roles []record.Role) string { return strings.Join(Names(roles), " or ") }

// TokenFor describes a token's kind. For an enrolment token, it says which nodes the token can enrol.
func TokenFor(token *record.Token) string {
	if !token.ForNodes() {
		return string(token.Kind)
	}
	if token.Kind == record.TokenInvite && token.Node == "" {
		return "up to " + text.Plural(token.Uses, "node") + " of " + token.Cluster
	}
	if token.Node == "" {
		return "a new node of " + token.Cluster
	}
	return "node " + token.Node + " of " + token.Cluster
}

func tokenState(token *record.Token) string {
	switch {
	case token.RevokedTS != nil:
		return "revoked"
	case token.Usable(time.Now()):
		return "valid"
	case token.UsedUp():
		return "used"
	}
	return "expired"
}

// Who names the user, group or token that a binding gives its role to.
func Who(b *record.Binding) string {
	switch {
	case b.User != "":
		return "user " + b.User
	case b.Group != "":
		return "group " + b.Group
	}
	return "token " + b.Token
}
