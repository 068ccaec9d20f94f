//go:build integration

package mongo_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
	"github.com/replicante-io/playbooks/store/mongo"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
)

func TestAMemberThatIsDownStillVotesButDoesNotServe(t *testing.T) {
	t.Parallel()
	set := testenv.MongoSet(t, 3)
	s, err := mongo.Open(mongo.Config{Config: store.Config{URL: set.URL, Database: "voters"}})
	must(t, err)
	defer s.Close()
	await := func(want int) {
		wait.For(t, fmt.Sprint(want, " of 3 members serve"), func() error {
			voters, err := s.Voters(t.Context())
			if len(voters) != 3 || len(slices.DeleteFunc(slices.Clone(voters), func(v record.Voter) bool { return !v.Serves })) != want {
				return fmt.Errorf("got %v, %v", voters, err)
			}
			return nil
		})
	}
	await(3)
	set.Kill((set.Primary(t) + 1) % 3)
	await(2)
}
