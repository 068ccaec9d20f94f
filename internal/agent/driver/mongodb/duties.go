package mongodb

import (
	"context"
	"slices"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/replicante-io/playbooks/internal/agent/driver"
)

// Only the primary deletes the documents whose time to live has ended, and only if its own parameter allows that.
var expiry = driver.Duty{Setting: "ttlMonitorEnabled", Work: "delete expired documents"}

func (m *mongodb) expires(ctx context.Context, address string) (bool, error) {
	var answer struct {
		Enabled bool `bson:"ttlMonitorEnabled"`
	}
	err := m.loggedIn.Get(address).runOnce(ctx, &answer, "getParameter", 1, bson.E{Key: expiry.Setting, Value: 1})
	return answer.Enabled, err
}

// askDuties describes the members that would keep the primary's role. It leaves out a member that is down, and
// returns none without the optional right to read parameters.
func (m *mongodb) askDuties(ctx context.Context, s *set) []driver.Successor {
	ctx, cancel := driver.PeerContext(ctx)
	defer cancel()
	if expires, _ := m.expires(ctx, m.config.Address); !expires {
		return nil
	}
	return slices.Concat(driver.Each(filter(s.others, s.keepsRole), func(other member) []driver.Successor {
		switch expires, err := m.expires(ctx, other.Host); {
		case driver.NothingListens(err):
			return nil
		case err != nil || expires:
			return []driver.Successor{{ID: other.Host, Unknown: err != nil}}
		}
		return []driver.Successor{{ID: other.Host, Drops: []driver.Duty{expiry}}}
	})...)
}

// preferred returns the members that may take over, or nil if none is known to keep fewer duties than another.
func (m *mongodb) preferred(ctx context.Context, s *set) (hosts []string) {
	all := m.askDuties(ctx, s)
	best := driver.BestSuccessors(all)
	if len(best) == len(all) || !slices.ContainsFunc(all, func(other driver.Successor) bool { return len(other.Drops) > 0 }) {
		return nil
	}
	for _, successor := range best {
		hosts = append(hosts, successor.ID)
	}
	return hosts
}
