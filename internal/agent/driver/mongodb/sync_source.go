package mongodb

import (
	"context"
	"errors"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver"
)

// redirectFollowers makes the secondaries that replicate from this one use the primary. After the loss of its source, a secondary takes a
// second to choose another, and writes to a majority wait that long. A failure costs no more than that second, so it is not reported.
func (m *mongodb) redirectFollowers(ctx context.Context, own *hello, s *set) {
	const timeout = 3 * time.Second
	if !own.Secondary || own.Primary == "" {
		return
	}
	followers := filter(s.others, func(other member) bool { return other.acknowledges() && other.Host != own.Primary })
	driver.Each(followers, func(other member) error {
		follower := m.loggedIn.Get(other.Host)
		return driver.Await(ctx, timeout, func(ctx context.Context) error {
			var status struct {
				Source string `bson:"syncSourceHost"` // empty while the member chooses, and it may choose this one again
			}
			if follower.run(ctx, &status, "replSetGetStatus", 1) != nil || status.Source != own.Me && status.Source != "" {
				return nil
			}
			if status.Source == own.Me && follower.runOnce(ctx, nil, "replSetSyncFrom", own.Primary) != nil { // this holds for one choice
				return nil
			}
			return errors.New("it has not changed its source yet")
		})
	})
}
