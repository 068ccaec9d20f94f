// Package access decides who may do what. It uses bindings, which grant roles to users, groups and tokens. It does no I/O, so
// callers pass in the bindings.
package access

import (
	"slices"

	"github.com/replicante-io/playbooks/record"
)

// Permission is a right that an API operation requires.
type Permission string

// The permissions.
const (
	Known   Permission = "known"   // any authenticated caller may read data about itself
	Read    Permission = "read"    // read runs, nodes, playbooks, schedules and freezes
	Start   Permission = "start"   // start and plan runs
	Control Permission = "control" // pause, resume, confirm, cancel, retry and resolve runs
	Approve Permission = "approve" // approve runs; controller/policy prevents approving one's own run
	Reject  Permission = "reject"
	Write   Permission = "write"  // apply playbooks; apply and delete schedules and freezes; suspend schedules
	Forget  Permission = "forget" // forget, disable and enable nodes
	Enroll  Permission = "enroll" // create enrolment tokens for nodes
	Grant   Permission = "grant"  // manage bindings, and the tokens that are not for enrolment
	Audit   Permission = "audit"  // read the audit log
	// Describe allows applying and deleting cluster documents, whose rules affect every playbook.
	Describe Permission = "describe"
	// OnBehalf allows making requests on behalf of a user. The user must have the permission for the request.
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

// RolesWith returns the roles that have a permission.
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

// Target is the cluster and the playbook that a request concerns. A field may be a pattern, for example in a freeze. A field is
// empty if the request concerns no particular cluster or playbook. An empty field counts as the pattern "*".
//
// To read, a caller needs a binding that matches at least one of the pattern's names. For any other operation, the binding must
// match all of these names.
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
	// Reading a campaign requires access to all its clusters, because a campaign shows the errors of every cluster.
	if permission == Read && (target.Playbook == "" || !record.IsPattern(target.Cluster)) {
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

// pretends reports whether a user makes a request on behalf of another user. Only programs may do that, because users could
// otherwise approve their own runs.
func pretends(caller *record.Caller) bool {
	return caller.OnBehalfOf != "" && caller.Kind == record.CallerUser
}

func granted(caller record.Caller, bindings []record.Binding, permission Permission, target Target, match func(pattern, name string) bool) bool {
	return slices.ContainsFunc(bindings, func(b record.Binding) bool {
		return binds(&b, &caller) && slices.Contains(permissions[b.Role], permission) &&
			includes(b.Clusters, target.Cluster, permission, match) && includes(b.Playbooks, target.Playbook, permission, match)
	})
}

// maxReading limits the patterns that Reading returns, because the store compares every pattern with every listed record.
const maxReading = 200

// Reading returns the bindings that let a caller read, so that the store can prefilter a list. Can() still makes the final decision.
// The result is nil if a filter would not help, because a binding covers everything or there are too many patterns.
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

// Of returns the bindings that apply to a caller.
func Of(caller record.Caller, bindings []record.Binding) []record.Binding {
	own := []record.Binding{}
	for i := range bindings {
		if binds(&bindings[i], &caller) {
			own = append(own, bindings[i])
		}
	}
	return own
}

// binds reports whether a binding applies to a caller.
func binds(b *record.Binding, caller *record.Caller) bool {
	switch {
	case b.User != "":
		return caller.Kind == record.CallerUser && b.User == caller.Name
	case b.Group != "":
		return slices.Contains(caller.Groups, b.Group)
	}
	return b.Token != "" && caller.Kind == record.CallerToken && b.Token == caller.Name
}

// includes reports whether any of a binding's patterns matches the given name. The name may itself be a pattern.
func includes(patterns []string, name string, permission Permission, match func(pattern, name string) bool) bool {
	if name == "" {
		if permission == Read || permission == OnBehalf {
			return len(patterns) > 0
		}
		name = "*"
	}
	return slices.ContainsFunc(patterns, func(pattern string) bool { return match(pattern, name) })
}

// CheckName validates a caller's name. See record.CheckCallerName.
func CheckName(name string) error { return record.CheckCallerName(name) }

// CheckBinding validates a requested binding.
func CheckBinding(b *record.Binding) error { return b.Check() }
