package etcd

import (
	"context"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

// A removed member exits, and so cannot tell why it is down. The other members can.

const addAgain = "stop it, empty its data directory, run etcdctl member add, and start it with the settings that this command prints"

// removedAfter leaves time for a start script that adds its member again.
const removedAfter = 20 * time.Second

// membership is what the driver remembers of its member's place in the cluster.
type membership struct {
	Cluster  uint64   `json:"cluster,omitempty"`
	ID       uint64   `json:"id,omitempty"`
	PeerURLs []string `json:"peer_urls,omitempty"`
	Voters   []string `json:"voters,omitempty"` // the addresses of the others
}

type removalWatch struct {
	known           membership
	asked, unlisted time.Time // unlisted is zero unless the last answer lacked the member
}

// note takes the answers of a member. A removed one may answer for a moment at each start, but has no leader.
func (w *removalWatch) note(a answers) {
	if c := newCluster(a.Own, a.Members); c.self != nil && a.Own.Leader != 0 {
		*w = removalWatch{known: membership{Cluster: a.Own.Header.GetClusterId(), ID: c.self.ID, PeerURLs: c.self.PeerURLs}}
		for _, m := range c.others {
			if address := addressOf(m, a.Scheme); address != "" {
				w.known.Voters = append(w.known.Voters, address)
			}
		}
	}
}

// Joining implements driver.Driver. It reports only a member that has been removed.
func (e *etcd) Joining(ctx context.Context) *reason.Reason {
	w := &e.removal
	if time.Since(w.asked) > time.Second {
		ctx, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
		defer cancel()
		lists := slices.Concat(driver.Each(w.known.Voters, func(address string) []*pb.Member {
			if status, _, err := e.peers.Get(address).status(ctx); err != nil || status.Leader == 0 || status.Header.GetClusterId() != w.known.Cluster {
				return nil
			}
			members, _ := e.peers.Get(address).members(ctx) // a voter that fails has no say
			return members
		})...)
		w.asked = time.Now()
		switch {
		case slices.ContainsFunc(lists, w.known.is):
			w.unlisted = time.Time{}
		case len(lists) > 0 && w.unlisted.IsZero():
			w.unlisted = w.asked
		}
	}
	if w.unlisted.IsZero() || time.Since(w.unlisted) < removedAfter {
		return nil
	}
	return reason.New(record.ReasonNotMember, "it is down, and has been removed from etcd's member list").Advise("%s", addAgain)
}

// is reports whether an entry of the member list is this member, or has been added in its place.
func (known membership) is(m *pb.Member) bool {
	return m.ID == known.ID || slices.ContainsFunc(m.PeerURLs, func(url string) bool { return slices.Contains(known.PeerURLs, url) })
}
