// Package access decides who may do what, from the bindings of roles to users, groups and tokens. It reads nothing: the
// bindings are given to it.
package access

import (
	"slices"

	"github.com/replicante-io/playbooks/record"
)

// Permission is what an operation of the API needs.
type Permission string

// The permissions.
const (
	Known   Permission = "known"   // that the caller is known: nothing is read but what is about the caller
	Read    Permission = "read"    // runs, nodes, playbooks, schedules and freezes
	Start   Permission = "start"   // and plan
	Control Permission = "control" // pause, resume, confirm, cancel, retry and resolve runs
	Approve Permission = "approve" // runs; not those that the caller has requested, which controller/policy sees to
	Reject  Permission = "reject"
	Write   Permission = "write"  // apply playbooks; apply and delete schedules and freezes; suspend schedules
	Forget  Permission = "forget" // nodes; and disable and enable them
	Enroll  Permission = "enroll" // make tokens with which nodes enrol
	Grant   Permission = "grant"  // other tokens, and bindings
	Audit   Permission = "audit"  // read the audit
	// Describe is to apply and delete the documents of clusters, whose rules hold for every playbook.
	Describe Permission = "describe"
	// OnBehalf is to ask on behalf of users: what is asked needs the permissions of the user as well.
	OnBehalf Permission = "on-behalf"
)

var permissions = map[record.Role][]Permission{
	record.RoleViewer:   {Read},
	record.RoleOperator: {Read, Start, Control},
	record.RoleApprover: {Read, Approve, Reject},
	record.RoleAuthor:   {Read, Write},
	record.RoleAdmin:    {Read, Start, Control, Approve, Reject, Write, Forget, Enroll, Grant, Audit, Describe},
	record.RoleDelegate: {OnBehalf},
}

// RolesWith are the roles that have a permission.
func RolesWith(permission Permission) []record.Role {
	return slices.DeleteFunc(slices.Clone(record.Roles), func(role record.Role) bool { return !slices.Contains(permissions[role], permission) })
}

// Somewhere reports whether a caller may do something for at least one cluster and playbook.
func Somewhere(caller record.Caller, bindings []record.Binding, permission Permission) bool {
	switch {
	case caller.Kind == record.CallerAnonymous:
		return true
	case caller.Kind == "" || caller.Name == "":
		return false
	case permission == Known:
		return true
	}
	may := func(caller record.Caller, permission Permission) bool {
		return slices.ContainsFunc(bindings, func(b record.Binding) bool {
			return binds(&b, &caller) && slices.Contains(permissions[b.Role], permission)
		})
	}
	if caller.OnBehalfOf != "" {
		return !pretends(&caller) && may(caller, OnBehalf) && may(record.Caller{Name: caller.OnBehalfOf, Kind: record.CallerUser}, permission)
	}
	return may(caller, permission)
}

// Target is what is asked for. What belongs to no single cluster, or to no single playbook, has "" there: who may read anything of one
// of them may read it, and all else needs a binding for "*". So it is with a pattern, such as that of a freeze: who may read anything that it
// covers may read it, and all else needs a binding for all that it covers.
type Target struct {
	Cluster  string
	Playbook string
}

// Can reports whether a caller may do something. If the installation has no login, everybody may do everything.
func Can(caller record.Caller, bindings []record.Binding, permission Permission, target Target) bool {
	switch {
	case caller.Kind == record.CallerAnonymous:
		return true
	case caller.Kind == "" || caller.Name == "":
		return false
	}
	match := covers
	if permission == Read && (target.Playbook == "" || !record.IsPattern(target.Cluster)) { // a campaign shows the errors of all its clusters
		match = overlaps
	}
	if caller.OnBehalfOf != "" {
		if pretends(&caller) || !granted(caller, bindings, OnBehalf, target, match) {
			return false
		}
		caller = record.Caller{Name: caller.OnBehalfOf, Kind: record.CallerUser}
	}
	return permission == Known || granted(caller, bindings, permission, target, match)
}

// pretends reports whether a person asks on behalf of another, who could then approve their own runs. Only programs may ask so.
func pretends(caller *record.Caller) bool {
	return caller.OnBehalfOf != "" && caller.Kind == record.CallerUser
}

func granted(caller record.Caller, bindings []record.Binding, permission Permission, target Target, match func(pattern, name string) bool) bool {
	return slices.ContainsFunc(bindings, func(b record.Binding) bool {
		return binds(&b, &caller) && slices.Contains(permissions[b.Role], permission) &&
			includes(b.Clusters, target.Cluster, permission, match) && includes(b.Playbooks, target.Playbook, permission, match)
	})
}

// maxReading bounds the patterns of Reading: a store has to compare each with what it lists.
const maxReading = 200

// Reading are the bindings by which a caller may read, for a list that leaves out most of what Can refuses; nil if they do not help: they are for
// everything, or too many.
func Reading(caller record.Caller, bindings []record.Binding) []record.Binding {
	if caller.OnBehalfOf != "" {
		caller = record.Caller{Name: caller.OnBehalfOf, Kind: record.CallerUser}
	}
	var reading []record.Binding
	patterns := 0
	for i := range bindings {
		b := &bindings[i]
		if !binds(b, &caller) || !slices.Contains(permissions[b.Role], Read) {
			continue
		}
		patterns += len(b.Clusters) + len(b.Playbooks)
		if slices.Contains(b.Clusters, "*") && slices.Contains(b.Playbooks, "*") || patterns > maxReading {
			return nil
		}
		reading = append(reading, *b)
	}
	return reading
}

// Of are the bindings that are for a caller.
func Of(caller record.Caller, bindings []record.Binding) []record.Binding {
	own := []record.Binding{}
	for i := range bindings {
		if binds(&bindings[i], &caller) {
			own = append(own, bindings[i])
		}
	}
	return own
}

// binds reports whether a binding is for a caller.
func binds(b *record.Binding, caller *record.Caller) bool {
	switch {
	case b.User != "":
		return caller.Kind == record.CallerUser && b.User == caller.Name
	case b.Group != "":
		return slices.Contains(caller.Groups, b.Group)
	}
	return b.Token != "" && caller.Kind == record.CallerToken && b.Token == caller.Name
}

// includes reports whether the patterns of a binding include the name of a target, or the pattern that it has in its place.
func includes(patterns []string, name string, permission Permission, match func(pattern, name string) bool) bool {
	if name == "" {
		if permission == Read || permission == OnBehalf {
			return len(patterns) > 0
		}
		name = "*"
	}
	return slices.ContainsFunc(patterns, func(pattern string) bool { return match(pattern, name) })
}

// CheckName is record.CheckCallerName.
func CheckName(name string) error { return record.CheckCallerName(name) }

// CheckBinding says what is wrong with a binding that somebody asks for.
func CheckBinding(b *record.Binding) error { return b.Check() }
