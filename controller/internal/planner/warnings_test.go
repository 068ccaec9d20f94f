package planner

import (
	"slices"
	"testing"

	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/playbook/builtin"
	"github.com/replicante-io/playbooks/record"
)

func TestThePrimaryThatCannotBeQueriedStillHasItsRole(t *testing.T) {
	all := builtin.All()
	spec, err := playbook.Load(all[slices.IndexFunc(all, func(p record.Playbook) bool { return p.Name == "builtin.restart" })].Spec)
	if err != nil {
		t.Fatal(err)
	}
	known := []record.Node{{Role: "SECONDARY"}, {Status: record.StatusUnknown}}
	if got := unseenRoles(spec, known); len(got) != 1 {
		t.Errorf("want a warning while no node has had the role; got %+v", got)
	}
	known[1].LastRole = record.RolePrimary
	if got := unseenRoles(spec, known); len(got) != 0 {
		t.Errorf("want no warning; got %+v", got)
	}
}
