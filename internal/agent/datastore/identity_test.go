package datastore

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/record"
)

func TestAMarkOutlastsAFailoverForAWhile(t *testing.T) {
	recent, start := recentMarks{}, time.Now()
	for _, check := range []struct {
		after      time.Duration
		seen, want []string
	}{
		{0, []string{"old", ""}, []string{"old"}},
		{time.Second, nil, nil},
		{time.Minute, []string{"new"}, []string{"new", "old"}},
		{time.Hour, []string{"new"}, []string{"new"}},
	} {
		if got := recent.with(check.seen, start.Add(check.after)); !slices.Equal(got, check.want) {
			t.Errorf("after %s, want %q; got %q", check.after, check.want, got)
		}
	}
}

func TestTheNodesOfALargeDatastoreListFewMembersEachAndAllTogether(t *testing.T) {
	var members []record.Member
	for i := range 1000 {
		members = append(members, record.Member{ID: fmt.Sprint(i)})
	}
	listed := map[string]bool{}
	for i := 0; i < len(members); i += 2 { // only every second member has an agent
		some := nearMembers(members[i].ID, members)
		if len(some) != record.MaxMembers {
			t.Fatalf("want %d members; got %v", record.MaxMembers, some)
		}
		for _, m := range some {
			listed[m.ID] = true
		}
	}
	if len(listed) != len(members) {
		t.Errorf("want all members listed; got %d", len(listed))
	}
}
