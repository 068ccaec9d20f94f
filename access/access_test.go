package access_test

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/record"
)

var all = []string{"*"}

func user(name string, groups ...string) record.Caller {
	return record.Caller{Name: name, Kind: record.CallerUser, Groups: groups}
}

func program(name string) record.Caller { return record.Caller{Name: name, Kind: record.CallerToken} }

func TestEachRoleHasItsPermissions(t *testing.T) {
	every := []access.Permission{access.Known, access.Read, access.Start, access.Control, access.Approve, access.Reject, access.Write,
		access.Forget, access.Enroll, access.Grant, access.Audit, access.OnBehalf}
	for role, want := range map[record.Role]string{
		"":                  "known",
		"root":              "known",
		record.RoleViewer:   "known read",
		record.RoleOperator: "known read start control",
		record.RoleApprover: "known read approve reject",
		record.RoleAuthor:   "known read write",
		record.RoleAdmin:    "known read start control approve reject write forget enroll grant audit",
		record.RoleDelegate: "known on-behalf",
	} {
		bindings := []record.Binding{{User: "alice", Role: role, Clusters: all, Playbooks: all}}
		var got []string
		for _, permission := range every {
			if access.Can(user("alice"), bindings, permission, access.Target{Cluster: "orders", Playbook: "restart"}) {
				got = append(got, string(permission))
			}
			if has := slices.Contains(access.RolesWith(permission), role); has != (permission != access.Known && slices.Contains(got, string(permission))) {
				t.Errorf("role %q is among the roles with %s: %t", role, permission, has)
			}
		}
		if strings.Join(got, " ") != want {
			t.Errorf("role %q has the permissions %v, want %s", role, got, want)
		}
	}
}

func TestARoleIsForWhomItIsBoundTo(t *testing.T) {
	everywhere := record.Binding{Role: record.RoleViewer, Clusters: all, Playbooks: all}
	forUser, forGroup, forToken := everywhere, everywhere, everywhere
	forUser.User, forGroup.Group, forToken.Token = "alice", "dba", "ci"
	for _, test := range []struct {
		caller   record.Caller
		bindings []record.Binding
		want     bool
	}{
		{user("alice"), []record.Binding{forUser}, true},
		{user("alice"), []record.Binding{forGroup, forToken, forUser}, true},
		{user("alice"), []record.Binding{forGroup, forToken}, false},
		{user("alice"), nil, false},
		{user("bob", "dev", "dba"), []record.Binding{forGroup}, true},
		{user("dba"), []record.Binding{forGroup}, false},
		{program("ci"), []record.Binding{forToken}, true},
		{user("ci"), []record.Binding{forToken}, false},
		{program("alice"), []record.Binding{forUser}, false},
		{record.Caller{Name: "alice", Kind: record.CallerNode}, []record.Binding{forUser, forToken}, false},
		{user("alice"), []record.Binding{everywhere}, false},
		{user(""), []record.Binding{everywhere, forUser}, false},
		{record.Caller{Name: "alice"}, []record.Binding{forUser}, false},
		{record.Caller{}, []record.Binding{forUser}, false},
		{record.Caller{Name: "10.0.0.1", Kind: record.CallerAnonymous}, nil, true}, // there is no login
	} {
		if got := access.Can(test.caller, test.bindings, access.Read, access.Target{Cluster: "orders"}); got != test.want {
			t.Errorf("%+v with %+v may read: %t", test.caller, test.bindings, got)
		}
	}
}

func TestARoleIsForItsClustersAndPlaybooks(t *testing.T) {
	for _, test := range []struct {
		clusters, playbooks string
		permission          access.Permission
		target              access.Target
		want                bool
	}{
		{"orders*", "restart", access.Start, access.Target{Cluster: "orders-eu", Playbook: "restart"}, true},
		{"orders*", "restart", access.Start, access.Target{Cluster: "orders-eu", Playbook: "restart-all"}, false},
		{"orders*", "restart", access.Start, access.Target{Cluster: "users", Playbook: "restart"}, false},
		{"orders*", "restart", access.Start, access.Target{Cluster: "orders-eu"}, false},
		{"users orders", "restart", access.Start, access.Target{Cluster: "orders", Playbook: "restart"}, true},
		{"", "*", access.Start, access.Target{Cluster: "orders", Playbook: "restart"}, false},

		{"orders*", "restart", access.Read, access.Target{Playbook: "restart"}, true}, // a playbook belongs to no cluster
		{"orders*", "restart", access.Read, access.Target{Playbook: "backup"}, false},
		{"orders*", "restart", access.Read, access.Target{Cluster: "orders"}, true},
		{"orders*", "*", access.Read, access.Target{Cluster: "*", Playbook: "campaign"}, false},
		{"orders*", "*", access.Read, access.Target{Cluster: "orders-eu*", Playbook: "campaign"}, true},
		{"", "", access.Read, access.Target{}, false},

		{"orders*", "*", access.Write, access.Target{Playbook: "restart"}, false}, // a write would also affect the other clusters that use this playbook
		{"*", "re*", access.Write, access.Target{Playbook: "restart"}, true},
		{"*", "re*", access.Write, access.Target{Playbook: "backup"}, false},
		{"orders*", "*", access.Write, access.Target{Cluster: "orders-*"}, true}, // the target is a freeze
		{"orders*", "*", access.Write, access.Target{Cluster: "*"}, false},
		{"orders*", "*", access.Grant, access.Target{}, false},
		{"*", "*", access.Grant, access.Target{}, true},
	} {
		bindings := []record.Binding{{User: "alice", Role: record.RoleAdmin, Clusters: strings.Fields(test.clusters), Playbooks: strings.Fields(test.playbooks)}}
		if got := access.Can(user("alice"), bindings, test.permission, test.target); got != test.want {
			t.Errorf("an admin of clusters %q and playbooks %q may %s %+v: %t", test.clusters, test.playbooks, test.permission, test.target, got)
		}
	}
}

func TestNoPersonAsksOnBehalfOfAnother(t *testing.T) {
	delegate := record.Binding{User: "alice", Role: record.RoleDelegate, Clusters: all, Playbooks: all}
	if access.CheckBinding(&delegate) == nil {
		t.Error("a person can be given the role delegate")
	}
	bindings := []record.Binding{delegate, {User: "bob", Role: record.RoleApprover, Clusters: all, Playbooks: all}}
	alice := user("alice")
	alice.OnBehalfOf = "bob"
	if access.Can(alice, bindings, access.Approve, access.Target{Cluster: "orders", Playbook: "restart"}) ||
		access.Somewhere(alice, bindings, access.Approve) {
		t.Error("alice approves as bob")
	}
}

func TestWhoAsksOnBehalfOfAUserNeedsThatRoleAndTheRightsOfTheUser(t *testing.T) {
	chat := program("chat")
	chat.OnBehalfOf, chat.Groups = "alice", []string{"dba"}
	operator := record.Binding{User: "alice", Role: record.RoleOperator, Clusters: []string{"orders"}, Playbooks: all}
	delegate := record.Binding{Token: "chat", Role: record.RoleDelegate, Clusters: []string{"orders", "users"}, Playbooks: all}
	admins := record.Binding{Group: "dba", Role: record.RoleAdmin, Clusters: all, Playbooks: all} // the token "chat" is in this group, but the user alice is not
	for _, test := range []struct {
		bindings []record.Binding
		cluster  string
		want     bool
	}{
		{[]record.Binding{operator, delegate}, "orders", true},
		{[]record.Binding{operator, delegate}, "users", false},
		{[]record.Binding{operator}, "orders", false},
		{[]record.Binding{delegate, admins}, "orders", false},
		{[]record.Binding{operator, admins}, "orders", false},
	} {
		if got := access.Can(chat, test.bindings, access.Start, access.Target{Cluster: test.cluster, Playbook: "restart"}); got != test.want {
			t.Errorf("with %+v, in cluster %s: %t", test.bindings, test.cluster, got)
		}
	}
}

// This test compares two patterns by trying all short names against both.
func TestAPatternIsReadByWhoMayReadAnythingThatItMatches(t *testing.T) {
	names := []string{""}
	for i := 0; len(names[i]) < 8; i++ {
		names = append(names, names[i]+"a", names[i]+"b")
	}
	patterns := rapid.StringMatching(`[ab*?]{1,4}`)
	rapid.Check(t, func(t *rapid.T) {
		a, b := patterns.Draw(t, "a"), patterns.Draw(t, "b")
		matchA, matchB := expression(a), expression(b)
		want := slices.ContainsFunc(names[1:], func(name string) bool { return matchA.MatchString(name) && matchB.MatchString(name) })
		bindings := []record.Binding{{User: "alice", Role: record.RoleViewer, Clusters: []string{a}, Playbooks: all}}
		if got := access.Can(user("alice"), bindings, access.Read, access.Target{Cluster: b}); got != want {
			t.Fatalf("who may read %s may read %s: %t", a, b, got)
		}
	})
}

// expression converts a pattern to an equivalent regular expression.
func expression(pattern string) *regexp.Regexp {
	return regexp.MustCompile("^" + strings.NewReplacer("*", ".*", "?", ".").Replace(pattern) + "$")
}

// Pattern A covers pattern B only if A matches every name that B matches.
func TestABindingNeverReachesFurtherThanItsPattern(t *testing.T) {
	patterns, names := rapid.StringMatching(`[ab*?]{1,5}`), rapid.StringMatching(`[ab]{1,6}`)
	rapid.Check(t, func(t *rapid.T) {
		pattern, name := patterns.Draw(t, "pattern"), names.Draw(t, "name")
		can := func(cluster string) bool {
			bindings := []record.Binding{{User: "alice", Role: record.RoleOperator, Clusters: []string{pattern}, Playbooks: all}}
			return access.Can(user("alice"), bindings, access.Start, access.Target{Cluster: cluster, Playbook: "restart"})
		}
		if can(name) != expression(pattern).MatchString(name) {
			t.Fatalf("%s matches %s: %t", pattern, name, can(name))
		}
		if other := patterns.Draw(t, "other"); can(other) && expression(other).MatchString(name) && !can(name) {
			t.Fatalf("%s covers %s, and does not match %s", pattern, other, name)
		}
	})
}

func TestABindingIsChecked(t *testing.T) {
	valid := record.Binding{User: "alice@example.com", Role: record.RoleOperator, Clusters: []string{"orders*", "us?rs"}, Playbooks: all}
	if err := access.CheckBinding(&valid); err != nil {
		t.Error(err)
	}
	for want, change := range map[string]func(b *record.Binding){
		"exactly one user":             func(b *record.Binding) { b.User = "" },
		"group or token name":          func(b *record.Binding) { b.Token = "ci" },
		"is not a valid name":          func(b *record.Binding) { b.User = "a\x00b" },
		"use 1 to 200 bytes":           func(b *record.Binding) { b.User = strings.Repeat("a", 254) },
		`"root" is not a role`:         func(b *record.Binding) { b.Role = "root" },
		"clusters: name 1 to 100":      func(b *record.Binding) { b.Clusters = nil },
		"playbooks: name 1 to 100":     func(b *record.Binding) { b.Playbooks = make([]string, 101) },
		`playbooks: "[ab]" is not`:     func(b *record.Binding) { b.Playbooks = []string{"*", "[ab]"} },
		`clusters: "" is not a valid `: func(b *record.Binding) { b.Clusters = []string{""} },
	} {
		changed := valid
		change(&changed)
		if err := access.CheckBinding(&changed); err == nil || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%+v: %v, want %q", changed, err, want)
		}
	}
}

func TestAListIsReadWithThePatternsOfItsReader(t *testing.T) {
	some := record.Binding{Group: "dba", Role: record.RoleOperator, Clusters: []string{"orders-*"}, Playbooks: all}
	every := record.Binding{User: "alice", Role: record.RoleViewer, Clusters: all, Playbooks: all}
	many := record.Binding{User: "alice", Role: record.RoleViewer, Clusters: slices.Repeat([]string{"a"}, 100), Playbooks: slices.Repeat([]string{"b"}, 100)}
	delegate := record.Binding{Token: "chat", Role: record.RoleDelegate, Clusters: all, Playbooks: all}
	alice, chat := user("alice"), program("chat")
	alice.Groups, chat.OnBehalfOf = []string{"dba"}, "alice"
	own := record.Binding{User: "alice", Role: record.RoleViewer, Clusters: []string{"users"}, Playbooks: []string{"restart"}}
	for name, test := range map[string]struct {
		caller   record.Caller
		bindings []record.Binding
		want     int
	}{
		"some": {alice, []record.Binding{some, own, delegate}, 2}, "everything": {alice, []record.Binding{some, every}, 0},
		"too many": {alice, []record.Binding{some, many}, 0}, "on behalf": {chat, []record.Binding{delegate, some, own}, 1},
	} {
		if got := access.Reading(test.caller, test.bindings); len(got) != test.want {
			t.Errorf("%s: %+v", name, got)
		}
	}
}
