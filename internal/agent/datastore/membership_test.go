package datastore_test

import (
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/record"
)

// view is what a server says of its cluster. Each member is written as ID@address, and the server itself comes first.
type view struct{ start, mark, shard, members string }

func (v view) fill(f *driver.Facts) {
	f.StartID, f.Marks, f.Shards = v.start, []string{v.mark}, []agent.Shard{{ID: v.shard, Role: f.Role}}
	for member := range strings.FieldsSeq(v.members) {
		id, address, _ := strings.Cut(member, "@")
		f.Members = append(f.Members, record.Member{ID: id, Address: address})
		f.MemberID = f.Members[0].ID
	}
}

var inTrio = view{"1", "ours", "s", "a@h1:1 b@h2:1 c@h3:1"}

func TestAServerIsAStrangerOnlyIfItKnowsNoFormerMemberAndHasChanged(t *testing.T) {
	for name, c := range map[string]struct {
		then     view
		stranger bool
	}{
		"alone with a new ID":           {view{"2", "", "t", "x@h1:1"}, true},
		"reset while it runs":           {view{"1", "", "s", "x@h1:1"}, true},
		"alone with other data":         {view{"2", "theirs", "s", "a@h1:1"}, true},
		"alone in another shard":        {view{"2", "ours", "t", "a@h1:1"}, true},
		"in another cluster":            {view{"2", "theirs", "s", "a@h1:1 y@h8:1 z@h9:1"}, true},
		"restarted":                     {view{"2", "ours", "s", "a@h1:1 b@h2:1 c@h3:1"}, false},
		"the first after a full stop":   {view{"2", "ours", "s", "a@h1:1"}, false},
		"the others have been removed":  {view{"1", "new", "t", "a@h1:1"}, false},
		"added again with a new ID":     {view{"2", "ours", "s", "x@h1:1 b@h2:1"}, false},
		"rebuilt on the same addresses": {view{"2", "new", "s", "x@h1:1 y@h2:1 z@h3:1"}, false},
	} {
		t.Run(name, func(t *testing.T) {
			p := (&primary{adjust: inTrio.fill}).start(t)
			p.facts()
			p.with(func() { p.adjust = c.then.fill })
			for range 2 { // a new agent knows it too
				got := p.facts()
				shown := got.Shards != nil || got.Role != "" || got.Upkeep.Writes != nil || got.Upkeep.MemberCount > 0
				if (got.Status == wire.StatusNotInCluster) != c.stranger || shown == c.stranger {
					t.Fatalf("want a stranger without a view: %t; got %+v, %+v", c.stranger, got, got.Upkeep)
				}
				p.startAgent()
			}
			p.with(func() { p.adjust = view{"3", "ours", "s", "n@h1:1 b@h2:1 c@h3:1"}.fill })
			if got := p.facts(); c.stranger && got.Status != wire.StatusHealthy {
				t.Errorf("want it back among its former members; got %+v", got)
			}
		})
	}
}

func TestAPersonMayAcceptAStranger(t *testing.T) {
	p := (&primary{adjust: inTrio.fill}).start(t)
	for _, stranger := range []bool{false, true} {
		p.facts()
		if stranger {
			p.with(func() { p.adjust = view{"2", "theirs", "t", "x@h1:1"}.fill })
			if reasons := p.facts().AllReasons(); len(reasons) == 0 || !reasons[0].Storable().EndsByAcceptance() {
				t.Fatalf("want a reason that the control plane offers to accept; got %+v", reasons)
			}
		}
		if accepted, err := p.store.AcceptMissedWrites(t.Context()); err != nil || accepted != stranger {
			t.Fatalf("want it accepted: %t; got %t, %v", stranger, accepted, err)
		}
	}
	p.startAgent()
	if got := p.facts(); got.Status != wire.StatusHealthy {
		t.Errorf("want it healthy for a new agent too; got %+v", got)
	}
}
