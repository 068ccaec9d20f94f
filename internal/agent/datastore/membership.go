package datastore

import (
	"context"
	"fmt"
	"net"
	"slices"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

// A server that has lost its data or its settings may found a cluster of its own, and look healthy in it. So the agent remembers which
// member the server was, and whom it knew. In plain replication, driver.FormerReplica does that job.

// maxPeers bounds membership.Peers. One peer in common is enough to recognize a cluster.
const maxPeers = 32

// membership describes the server as it was last seen in its cluster. Treat it as immutable.
type membership struct {
	StartID string   `json:"start_id,omitempty"`
	ID      string   `json:"id,omitempty"` // see lastingID
	Shard   string   `json:"shard,omitempty"`
	Marks   []string `json:"marks,omitempty"`
	Peers   []string `json:"peers,omitempty"` // the IDs and addresses of other members
}

// lastingID returns the server's member ID, or "" if that ID follows from an address or a role, and so may change for a good reason.
func lastingID(f *driver.Facts) string {
	if _, _, err := net.SplitHostPort(f.MemberID); err == nil || f.PlainReplication || f.MemberID == driver.PrimaryID {
		return ""
	}
	return f.MemberID
}

func membershipOf(f *driver.Facts) membership {
	m := membership{StartID: f.StartID, ID: lastingID(f), Marks: slices.DeleteFunc(slices.Clone(f.Marks), func(mark string) bool { return mark == "" })}
	if len(f.Shards) > 0 && len(f.Members) > 0 {
		m.Shard = f.Shards[0].ID
	}
	for _, other := range f.Members {
		if other.ID != f.MemberID {
			m.Peers = append(m.Peers, other.ID, other.Address)
		}
	}
	slices.Sort(m.Peers)
	m.Peers = slices.DeleteFunc(slices.Compact(m.Peers), func(name string) bool { return name == "" || name == driver.PrimaryID })
	return m
}

// with returns the membership after a status check, and whether the server is a stranger to its former cluster. A stranger knows none of
// its former peers, and has another ID, other marks or another shard. Being alone is not enough, because the others may be down.
func (m membership) with(f *driver.Facts) (_ membership, stranger bool) {
	now := membershipOf(f)
	differs := func(a, b string) bool { return a != b && a != "" && b != "" }
	shares := func(a, b []string) bool {
		return slices.ContainsFunc(a, func(name string) bool { return slices.Contains(b, name) })
	}
	newID := differs(m.ID, now.ID) && len(f.Members) > 0
	newData := len(m.Marks) > 0 && len(now.Marks) > 0 && !shares(m.Marks, now.Marks)
	switch {
	case len(m.Peers) > 0 && !shares(m.Peers, now.Peers) && (newID || m.StartID != now.StartID && (newData || differs(m.Shard, now.Shard))):
		return m, true
	case f.PlainReplication:
		return membership{}, false
	case len(f.Members) == 0 || m.StartID != now.StartID && len(now.Peers) == 0 && f.Status != wire.StatusHealthy: // its view is not complete yet
		return m, false
	}
	now.Peers = now.Peers[:min(len(now.Peers), maxPeers)]
	return now, false
}

// forgetMembership lets the next status check take the server's present cluster as its own.
func (s *server) forgetMembership() {
	s.checking.Lock()
	defer s.checking.Unlock()
	s.membership = membership{}
}

// estrange replaces what a stranger says of its own cluster. It keeps the side, because clients may write to the stranger, and all that
// protects it from a stop.
func estrange(f *driver.Facts) {
	f.Role, f.Shards, f.Marks, f.Members, f.Writes, f.NoWrites, f.Lasting = "", nil, nil, nil, nil, record.NodeReason{}, nil
	if f.Status == wire.StatusNotInCluster { // the driver has better advice
		return
	}
	f.Status, f.Reasons = wire.StatusNotInCluster, nil
	f.Degrade(wire.StatusNotInCluster, reason.New(record.ReasonNotMember, "it has left its cluster, and knows none of the former members").On(record.SubjectStranger).
		Advise("check that it has started with its own data and settings, or else empty it, and add it to its cluster again"))
}

// addOtherMember adds a harm to the report of a restart if the server is no longer the member that it was. A loss of data explains that,
// and a playbook with "start_check: false" may replace the member on purpose.
func (a *attempt) addOtherMember(ctx context.Context, report *record.StartReport) {
	todo, _ := a.pending.read() // failUnaccepted reports an error
	before := todo.Baseline
	if before == nil || before.RunID != a.call.RunID() || before.Member == "" || before.Known.MayStartEmpty || a.args.StartCheck == record.RefuseDataLoss ||
		slices.ContainsFunc(report.Harms, func(h record.Harm) bool { return h.Kind == record.HarmLosesData }) {
		return
	}
	status, _ := a.server.check(ctx) // without an answer, the health check decides
	if now := lastingID(&status.Facts); now != "" && now != before.Member {
		report.Harms = append(report.Harms, record.Harm{Kind: record.HarmOtherMember,
			Cause:  fmt.Sprintf("It was the member %s of its cluster, and has started with the new ID %s.", before.Member, now),
			Advice: "Find out what has removed its files or changed its name. Then restore them, or add the server to its cluster again, and remove the old member."})
	}
}
