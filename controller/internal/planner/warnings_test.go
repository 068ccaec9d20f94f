package planner

import (
	"slices"
	"testing"

	"github.com/replicante-io/playbooks/internal/builtin"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

func TestThePrimaryThatCannotBeQueriedStillHasItsRole(t *testing.T) {
	all := builtin.All()
	spec, err := playbook.Load(all[slices.IndexFunc(all, func(p record.Playbook) bool { return p.Name == "builtin.restart" })].Spec)
	if err != nil {
		t.Fatal(err)
	}
	known := []record.Node{{Role: "replica"}, {Status: record.StatusUnknown}}
	if got := unseenRoles(spec, known); len(got) != 1 {
		t.Errorf("want a warning while no node has had the role; got %+v", got)
	}
	known[1].LastRole = record.RolePrimary
	if got := unseenRoles(spec, known); len(got) != 0 {
		t.Errorf("want no warning; got %+v", got)
	}
}

func TestARoleIsMisspeltOnlyIfTheNodesUseOtherNames(t *testing.T) {
	for _, c := range []struct {
		has, tested string
		warns       bool
	}{
		{"SECONDARY", "PRIMARY", false}, {"PRIMARY", "SECONDARY", false}, {"RECOVERING", "PRIMARY", false}, {"master", "master", false},
		{"SECONDARY", "PRIMRY", true}, {"SECONDARY", "primary", true}, {"master", "PRIMARY", true},
	} {
		parsed, err := playbook.Parse("p.yaml", []byte(`{apiVersion: replicante.io/v1, kind: Playbook, metadata: {name: p},
  spec: {stages: [{name: s, targets: 'node.role == "`+c.tested+`"', steps: [{name: s, action: a}]}]}}`))
		if err != nil {
			t.Fatal(err)
		}
		known := []record.Node{{Role: c.has}, {Status: record.StatusUnavailable}, {Status: record.StatusUnavailable}}
		if got := unseenRoles(parsed[0].Spec, known); len(got) > 0 != c.warns {
			t.Errorf("%+v: got %+v", c, got)
		}
	}
}
