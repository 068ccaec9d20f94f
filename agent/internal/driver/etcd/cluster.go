package etcd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/replicante-io/playbooks/agent"
	"github.com/replicante-io/playbooks/agent/internal/driver"
	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/failpoint"
)

// cluster is the cluster as one member sees it.
type cluster struct {
	own    *pb.StatusResponse
	self   *pb.Member   // nil if it has been removed
	others []*pb.Member // that vote
	all    []*pb.Member
	voters int
}

func (e *etcd) readCluster(ctx context.Context, own *pb.StatusResponse) (c *cluster, err error) {
	var members []*pb.Member
	list := func(ctx context.Context, from *client) (err error) {
		members, err = from.members(ctx)
		return err
	}
	if own.IsLearner {
		err = anyVoter(ctx, e.own.voters(), list)
	} else {
		err = list(ctx, e.own)
	}
	c = &cluster{own: own, all: members}
	for _, m := range members {
		if m.ID == own.Header.GetMemberId() {
			c.self = m
		} else if !m.IsLearner {
			c.others = append(c.others, m)
		}
		if !m.IsLearner {
			c.voters++
		}
	}
	return c, err
}

func (c *cluster) quorum() int { return c.voters/2 + 1 }

// describe adds what follows from the list of members.
func (c *cluster) describe(f *driver.Facts) {
	f.Attributes["member"], f.Attributes["voters"], f.Shards[0].MinHealthyCopies = c.self.Name, c.voters, c.quorum()
	switch {
	case c.own.IsLearner:
	case c.voters == 1:
		f.Duty, f.Downtime = driver.Alone, "it is the only member that votes"
	case c.voters == 2:
		f.Downtime = "a cluster of two voters has no quorum while one is stopped"
	}
	if leads(c.own) && c.voters > 1 {
		f.Duty = driver.CanHandOver
	}
}

func name(m *pb.Member) string { return cmp.Or(m.Name, hex(m.ID)) }

// addressOf returns the best of a member's client URLs as an address, or "". Loopback is the last choice, since it may be another machine's.
func (e *etcd) addressOf(m *pb.Member) (address string) {
	scheme := "http"
	if e.config.TLS != nil {
		scheme = "https"
	}
	for _, text := range m.ClientURLs {
		u, err := url.Parse(text)
		if err != nil || u.Scheme != scheme {
			continue
		}
		address = u.Host
		if ip := net.ParseIP(u.Hostname()); !ip.IsLoopback() && !ip.IsUnspecified() && u.Hostname() != "localhost" {
			break
		}
	}
	return address
}

// ask returns the status of another member.
func (e *etcd) ask(ctx context.Context, m *pb.Member) (*pb.StatusResponse, error) {
	address := e.addressOf(m)
	switch {
	case len(m.ClientURLs) == 0:
		return nil, errors.New("it has never started")
	case address == "":
		return nil, fmt.Errorf("datastore.tls does not fit %s", strings.Join(m.ClientURLs, ", "))
	}
	theirs, _, err := e.peers.Get(address).status(ctx)
	if err == nil && theirs.Header.GetMemberId() != m.ID {
		err = fmt.Errorf("another member answers at %s; correct its advertise-client-urls", address)
	}
	return theirs, err
}

// follows returns the status of another member that has a leader.
func (e *etcd) follows(ctx context.Context, m *pb.Member) (*pb.StatusResponse, error) {
	theirs, err := e.ask(ctx, m)
	if err == nil && theirs.Leader == 0 {
		err = errors.New("it has no leader")
	}
	return theirs, err
}

// askLeader returns the status of the member's leader, or nil if it knows none.
func (e *etcd) askLeader(ctx context.Context, c *cluster) (*pb.StatusResponse, error) {
	if leads(c.own) {
		return c.own, nil
	}
	at := slices.IndexFunc(c.others, func(m *pb.Member) bool { return m.ID == c.own.Leader })
	switch {
	case c.own.Leader == 0:
		return nil, nil
	case at < 0:
		return nil, fmt.Errorf("its leader %s is not in its list of members", hex(c.own.Leader))
	}
	theirs, err := e.follows(ctx, c.others[at])
	if err != nil {
		return nil, fmt.Errorf("its leader %s is not well: %w", name(c.others[at]), err)
	}
	return theirs, nil
}

// judge measures this member and all other voters against the leader. Asked is a time before the member's own status.
func (e *etcd) judge(ctx context.Context, c *cluster, asked time.Time, f *driver.Facts) {
	leader, err := e.askLeader(ctx, c)
	if err != nil {
		f.Degrade(wire.StatusUnhealthy, "%s", err)
		f.MarkUnsafe("%s", err)
		return
	}
	trails := map[uint64]*driver.LagTracker[uint64]{}
	for _, m := range append(c.others, c.self) {
		trails[m.ID] = cmp.Or(e.trails[m.ID], new(driver.LagTracker[uint64]))
	}
	e.trails = trails
	measure := func(m *pb.Member, read func(context.Context) (*pb.StatusResponse, error)) (*agent.Lag, error) {
		lag, behind, err := trails[m.ID].Measure(ctx, e.config.MaxLag, driver.Measurement[uint64]{
			History: hex(leader.Header.GetClusterId()), Position: leader.RaftIndex, Asked: asked,
			Applied: func(ctx context.Context) (func(uint64) bool, error) {
				now, err := read(ctx)
				return func(index uint64) bool { return now.RaftAppliedIndex >= index }, err
			}})
		if behind != "" {
			err = errors.New(behind)
		}
		return lag, err
	}
	if leader != nil {
		f.Shards[0].Lag, err = measure(c.self, func(ctx context.Context) (*pb.StatusResponse, error) {
			if c.own.RaftAppliedIndex >= leader.RaftIndex {
				return c.own, nil
			}
			now, _, err := e.own.status(ctx)
			return now, err
		})
		if err != nil {
			f.Degrade(wire.StatusUnhealthy, "%s", err)
		}
	}
	if c.own.IsLearner {
		return
	}
	unfit := slices.DeleteFunc(driver.Each(c.others, func(m *pb.Member) string {
		var err error
		read := func(ctx context.Context) (*pb.StatusResponse, error) { return e.follows(ctx, m) }
		switch {
		case leader == nil:
			_, err = read(ctx)
		case m.ID != leader.Header.GetMemberId():
			_, err = measure(m, read)
		}
		if err != nil {
			return fmt.Sprintf("%s (%s)", name(m), err)
		}
		return ""
	}), func(why string) bool { return why == "" })
	if len(c.others)-len(unfit) < min(c.quorum(), len(c.others)) {
		f.MarkUnsafe("the quorum needs %d of %d voters, and cannot count on %s", c.quorum(), c.voters, strings.Join(unfit, ", "))
	}
}

// HandOver moves the leadership to the best voter. Raft first sends that voter the whole log, and gives up by itself after an election timeout.
func (e *etcd) HandOver(ctx context.Context, _ driver.Notes) error {
	const patience = 15 * time.Second
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	own, _, err := e.own.status(ctx)
	if err == nil && leads(own) {
		err = e.moveLeader(ctx, own)
	}
	if err != nil {
		return err
	}
	return driver.Await(ctx, patience, func(ctx context.Context) error { // it may have lost the role by itself, with the quorum
		now, _, err := e.own.status(ctx)
		if err == nil && (now.Leader == 0 || leads(now)) {
			return errors.New("no other member has taken over; see the logs of the voters")
		}
		return err
	})
}

// moveLeader also returns nil if the member has just lost its role.
func (e *etcd) moveLeader(ctx context.Context, own *pb.StatusResponse) error {
	c, err := e.readCluster(ctx, own)
	if err != nil {
		return err
	}
	best, err := e.bestVoter(ctx, c)
	if err != nil {
		return err
	}
	_, err = e.own.call(ctx, pb.Maintenance_MoveLeader_FullMethodName, &pb.MoveLeaderRequest{TargetID: best.ID}, new(pb.MoveLeaderResponse))
	failpoint.Point(failpoint.HandingOver)
	switch {
	case errors.Is(err, rpctypes.ErrPermissionDenied):
		return fmt.Errorf("move the leader to %s: %w; that needs the role root", name(best), err)
	case err != nil && !errors.Is(err, rpctypes.ErrNotLeader):
		return fmt.Errorf("move the leader to %s: %w", name(best), err)
	}
	return nil
}

// bestVoter returns the voter that first shows that it has applied all that this leader has committed. It wants a quorum for the election.
func (e *etcd) bestVoter(ctx context.Context, c *cluster) (*pb.Member, error) {
	const patience = 3 * time.Second
	type result struct {
		member *pb.Member
		at     time.Time
		err    error
	}
	var fit []result
	reasons := []error{errors.New("too few voters are fit for an election")}
	for _, r := range driver.Each(c.others, func(m *pb.Member) result {
		err := driver.Await(ctx, patience, func(ctx context.Context) error {
			theirs, err := e.follows(ctx, m)
			if err == nil && theirs.RaftAppliedIndex < c.own.RaftIndex {
				err = fmt.Errorf("it is %d entries behind", c.own.RaftIndex-theirs.RaftAppliedIndex)
			}
			return err
		})
		return result{m, time.Now(), err}
	}) {
		if r.err != nil {
			reasons = append(reasons, fmt.Errorf("%s: %w", name(r.member), r.err))
		} else {
			fit = append(fit, r)
		}
	}
	if len(fit) == 0 || len(fit)+1 < c.quorum() {
		return nil, errors.Join(reasons...)
	}
	return slices.MinFunc(fit, func(a, b result) int { return a.at.Compare(b.at) }).member, nil
}
