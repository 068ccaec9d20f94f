package condition

import (
	"testing"
	"time"

	"github.com/replicante-io/playbooks/record"
)

func TestASplitExplainsThatItsStrayHasLeftTheDatastore(t *testing.T) {
	for name, c := range map[string]struct {
		splits bool
		listed string // the third member of the datastore that n2 is not in
		want   string
	}{
		"it is still listed":       {true, "n2", "writes shard_split [n0 n2] [node_foreign member_without_agent]"},
		"another member is listed": {true, "n3", "writes shard_split [n0 n2] [node_foreign]; visibility member_without_agent []"},
		"it is no side":            {false, "n2", "visibility node_foreign [n2]; visibility member_without_agent []"},
	} {
		f := sound(3)
		for _, n := range f.Nodes {
			n.Upkeep.Marks, n.Upkeep.MemberID, n.Upkeep.MemberCount = []string{"old"}, n.NodeID, 3
			n.Upkeep.Members = []record.Member{{ID: "n0"}, {ID: "n1"}, {ID: "third", Address: "at-" + c.listed}}
		}
		f.Nodes[0].Upkeep.Side = &record.Side{ID: "old", Size: 2, Origins: []string{"data"}, Settled: true}
		stray := f.Nodes[2].Upkeep
		stray.Marks, stray.MemberCount, stray.Members, stray.Aliases = []string{"new"}, 1, nil, []string{"at-n2"}
		if c.splits {
			stray.Side = &record.Side{ID: "new", Size: 1, Origins: []string{"data"}, Settled: true}
		}
		if got := tree(after(f, record.ConditionRecord{}, time.Minute)); got != c.want {
			t.Errorf("%s: want %q; got %q", name, c.want, got)
		}
	}
}
