package etcd

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

// tooOld matches the etcd versions that do not report their applied index.
var tooOld = regexp.MustCompile(`^3\.[0-3]\.`)

// judge turns the answers of one status check into facts.
func judge(a answers) (f driver.Facts) {
	f.StartID = a.StartID
	if a.LoginError != "" {
		judgeWithoutLogin(a, &f)
		return f
	}
	if tooOld.MatchString(a.Own.Version) {
		return driver.NotSupported(reason.New(record.ReasonUnsupported, "this is etcd %s, and the driver needs 3.4 or later", a.Own.Version))
	}
	describe(a.Own, &f)
	switch c := newCluster(a.Own, a.Members); {
	case a.MembersError != "":
		key := record.ReasonMembersUnknown
		if a.NoLeader {
			key = record.ReasonNoLeader
		}
		f.Degrade(wire.StatusUnhealthy, reason.New(key, "its lag cannot be measured: %s", a.MembersError).Advise("%s", a.MembersAdvice))
	case c.self == nil:
		f.Degrade(wire.StatusNotInCluster, reason.New(record.ReasonNotMember, "this node is not in etcd's member list").
			Advise("%s", addAgain))
	default:
		c.describe(&f)
		f.Aliases = []string{name(c.self)}
		for _, m := range c.all {
			f.Members = append(f.Members, record.Member{ID: hex(m.ID), Address: cmp.Or(addressOf(m, a.Scheme), m.Name)})
		}
		c.judgeWrites(a.Voters, &f)
		c.judgeReplication(a, &f)
		if f.Writes.Is(record.WritesDown) { // this member already had no leader when it answered
			f.Writes.ForMS = a.OwnAge.Milliseconds()
		}
		f.Side = c.side(a.Voters, machine.BootID())
	}
	judgeAlarms(a.Own, &f)
	checkErrors(a.Own, &f)
	if a.Snapshots > 0 {
		f.AddWork(record.WorkBackup, time.Time{}, reason.Errorf("a client is downloading a snapshot").
			Advise("If that takes too long, check the backup job that runs etcdctl snapshot save."))
	}
	return f
}

// describe adds the facts that follow from the member's own status.
func describe(own *pb.StatusResponse, f *driver.Facts) {
	f.Status, f.Role, f.StoreID, f.StoreVersion = wire.StatusHealthy, roleSecondary, hex(own.Header.GetMemberId()), own.Version
	f.SetProduct("etcd", driver.Release(own.Version))
	f.MemberID, f.Marks = f.StoreID, []string{hex(own.Header.GetClusterId())}
	switch {
	case own.IsLearner:
		f.Role = roleLearner
	case leads(own):
		f.Role = record.RolePrimary
	}
	f.Shards = []agent.Shard{{ID: "raft", Role: f.Role}}
	f.Attributes = map[string]any{"cluster_id": hex(own.Header.GetClusterId()), "db_bytes": own.DbSize, "has_leader": own.Leader != 0}
	if own.Leader == 0 {
		f.Degrade(wire.StatusUnhealthy, reason.New(record.ReasonNoLeader, "it has no leader"))
	}
}

func leads(s *pb.StatusResponse) bool { return s.Leader != 0 && s.Leader == s.Header.GetMemberId() }

func hex(id uint64) string { return strconv.FormatUint(id, 16) }

func hasApplied(s *pb.StatusResponse, index uint64) bool { return s.RaftAppliedIndex >= index }

// cluster is one member's view of the member list.
type cluster struct {
	own    *pb.StatusResponse
	self   *pb.Member   // nil if this member has been removed
	others []*pb.Member // the other voters
	all    []*pb.Member
	voters int
}

func newCluster(own *pb.StatusResponse, members []*pb.Member) *cluster {
	c := &cluster{own: own, all: members}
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
	return c
}

func (c *cluster) quorum() int { return c.voters/2 + 1 }

// otherVoter returns the voter with this ID. It returns nil for this member's own ID, and for an unknown ID.
func (c *cluster) otherVoter(id uint64) *pb.Member {
	if at := slices.IndexFunc(c.others, func(m *pb.Member) bool { return m.ID == id }); at >= 0 {
		return c.others[at]
	}
	return nil
}

// describe adds the facts that follow from the member list.
func (c *cluster) describe(f *driver.Facts) {
	f.Attributes["member"], f.Attributes["voters"] = c.self.Name, c.voters
	f.Shards[0].MinHealthyCopies = c.quorum()
	switch {
	case c.own.IsLearner:
	case c.voters == 1:
		f.HandOverMode = driver.Alone
		f.Mark(driver.Downtime, reason.New(record.ReasonNoSpare, "it is the only member that votes"))
	case c.voters == 2:
		f.Mark(driver.Downtime, reason.New(record.ReasonNoSpare, "a cluster of two voters has no quorum while one is stopped"))
	}
	if leads(c.own) && c.voters > 1 {
		f.HandOverMode = driver.CanHandOver
	}
	for _, m := range c.all {
		if m.IsLearner {
			f.Switchover.Bar(hex(m.ID), "that member is a learner")
		}
	}
}

// judgeReplication checks that this member keeps up with a healthy leader, and that the other voters have a quorum without this
// member. Call it after judgeWrites, which finds out whether the quorum is lost already.
func (c *cluster) judgeReplication(a answers, f *driver.Facts) {
	leader, err := c.leaderStatus(a.Voters)
	if err != nil {
		f.Degrade(wire.StatusUnhealthy, reason.Of(err))
		f.Mark(driver.Unsafe, reason.Of(err))
		return
	}
	f.Shards[0].Lag = a.OwnLag.Lag
	if a.OwnLag.Problem != "" {
		f.Degrade(wire.StatusUnhealthy, reason.New(record.ReasonLag, "%s%s", a.OwnLag.Problem, bottleneck(c.own, leader)))
	}
	if c.own.IsLearner {
		return
	}
	var unfit []error
	for _, m := range c.others {
		if err := c.checkFollows(m, a.Voters[m.ID]); err != nil {
			unfit = append(unfit, reason.Errorf("%s (%s)", memberAfter(m, err), err))
		}
	}
	key := record.ReasonQuorumAtRisk
	if f.NoWrites.Key == record.ReasonNoQuorum {
		key = record.ReasonNoQuorum
	}
	if lacks := min(c.quorum(), len(c.others)) - (len(c.others) - len(unfit)); lacks > 0 {
		f.Mark(driver.Unsafe, reason.New(key, "the quorum needs %d of %d voters, and these members are not ready: %s",
			c.quorum(), c.voters, reason.Join(unfit, ", ")).Lacking(lacks))
	}
}

// bottleneck continues the description of a lag with whether receiving or applying is further behind. The leader may be nil.
func bottleneck(own, leader *pb.StatusResponse) string {
	unapplied, unreceived := int64(own.RaftIndex-own.RaftAppliedIndex), int64(leader.GetRaftIndex()-own.RaftIndex)
	switch {
	case unapplied > max(unreceived, 0):
		return "; it has received writes that it has yet to apply, so check its disk"
	case unreceived > 0:
		return "; it has not received or stored those writes, so check its link to the leader, and its disk"
	}
	return ""
}

// identityError says why the driver has no status of a member.
type identityError struct {
	error
	state record.MemberState
}

func (e identityError) Unwrap() error { return e.error }

// memberAfter returns a member that has failed a check with this error.
func memberAfter(m *pb.Member, err error) reason.Member {
	if failure, is := errors.AsType[identityError](err); is {
		return reason.Member{Name: name(m), State: failure.state}
	}
	return reason.Unfit(name(m))
}

// leaderStatus returns the leader's status, or nil if this member knows no leader. An unhealthy or unlisted leader is an error.
func (c *cluster) leaderStatus(replies map[uint64]reply) (*pb.StatusResponse, error) {
	if leads(c.own) {
		return c.own, nil
	}
	leader := c.otherVoter(c.own.Leader)
	switch {
	case c.own.Leader == 0:
		return nil, nil
	case leader == nil:
		return nil, reason.New(record.ReasonMembersUnknown, "its leader %s is not in its list of members", reason.Named(hex(c.own.Leader))).On("leader")
	}
	r := replies[leader.ID]
	err := r.checkHealth(leader)
	if err == nil {
		return r.Status, nil
	}
	member := memberAfter(leader, err)
	why := reason.New(record.ReasonPrimaryLost, "its leader %s is unhealthy: %w", member, err)
	if member.State == "" { // the driver's login, its TLS settings or the leader's URL is at fault
		why = reason.New(record.ReasonQueryFailed, "%w", why).On("leader")
		if r.Address != "" { // Peers knows the leader by its address
			why = why.About(reason.Named(r.Address))
		}
	}
	return nil, why
}

// checkIdentity returns an error unless the request succeeded and the response came from m.
func (r reply) checkIdentity(m *pb.Member) error {
	switch {
	case r.Status == nil:
		return identityError{errors.New(r.Error), r.State}
	case r.Status.Header.GetMemberId() != m.ID:
		return identityError{error: reason.Errorf("another member answers at %s", r.Address).Advise("correct its advertise-client-urls")}
	}
	return nil
}

// checkHealth returns an error unless m answered, knows a leader, and does not lag.
func (r reply) checkHealth(m *pb.Member) error {
	switch err := r.checkIdentity(m); {
	case err != nil:
		return err
	case r.Status.Leader == 0:
		return errors.New("it has no leader")
	case r.Behind != "":
		return errors.New(r.Behind)
	}
	return nil
}

// checkFollows returns an error unless m is healthy, and has the same leader as this member. A member that has bootstrapped a new
// cluster can keep its ID, and looks healthy by itself.
func (c *cluster) checkFollows(m *pb.Member, r reply) error {
	if err := r.checkIdentity(m); err != nil {
		return err
	}
	switch unknown := driver.UnknownIn(func(f *driver.Facts) { checkErrors(r.Status, f) }); {
	case r.Status.Header.GetClusterId() != c.own.Header.GetClusterId():
		return errors.New("it belongs to another cluster")
	case r.Status.Leader != c.own.Leader && r.Status.Leader != 0 && c.own.Leader != 0:
		return errors.New("it has another leader")
	case unknown != nil:
		return unknown
	}
	return r.checkHealth(m)
}

// side returns nil unless this member leads. A forced new cluster keeps the cluster ID, and a wiped member keeps its peer URL, so both
// are origins. etcd derives its IDs from the peer URLs, so with loopback URLs both are valid only on one machine.
func (c *cluster) side(replies map[uint64]reply, bootID string) *record.Side {
	if !leads(c.own) {
		return nil
	}
	clusterID := hex(c.own.Header.GetClusterId())
	side := &record.Side{Shard: "raft", ID: clusterID + "/" + hex(c.own.Leader), Size: 1, Origins: []string{clusterID + " " + bootID},
		Repair: "Stop etcd on the node, move its data directory away, and run etcdctl member remove and member add on the other side. " +
			"Then start etcd with the settings that member add prints, and without force-new-cluster."}
	for _, m := range c.all {
		for _, origin := range m.PeerURLs {
			if u, err := url.Parse(origin); err != nil || driver.IsLoopback(u.Hostname()) {
				origin += " " + bootID
			} else {
				side.Origins[0] = clusterID
			}
			side.Origins = append(side.Origins, origin)
		}
	}
	slices.Sort(side.Origins[1:])
	for _, m := range c.others {
		if r := replies[m.ID]; r.checkIdentity(m) == nil && r.Status.Leader == c.own.Leader {
			side.Size++
		}
	}
	return side
}

// checkCaughtUp returns an error unless m is healthy and has applied every entry that this member has committed.
func (c *cluster) checkCaughtUp(m *pb.Member, r reply) error {
	err := c.checkFollows(m, r)
	if err == nil && !hasApplied(r.Status, c.own.RaftIndex) {
		err = fmt.Errorf("it is %d entries behind", c.own.RaftIndex-r.Status.RaftAppliedIndex)
	}
	return err
}

// candidate is the result of waiting for one voter to catch up.
type candidate struct {
	member *pb.Member
	at     time.Time // when the wait ended
	err    error     // nil if the voter caught up
}

// chooseSuccessor returns the voter with the member ID "to", or else the voter that caught up first. It fails unless the leader and
// the voters that caught up form a quorum, because the successor has to win an election.
func (c *cluster) chooseSuccessor(candidates []candidate, to string) (*pb.Member, error) {
	var fit []candidate
	reasons := []error{errors.New("too few voting members are healthy and caught up to elect a new leader")}
	for _, r := range candidates {
		if r.err != nil {
			reasons = append(reasons, reason.Errorf("%s: %w", memberAfter(r.member, r.err), r.err))
		} else {
			fit = append(fit, r)
		}
	}
	if lacks := max(c.quorum()-1, 1) - len(fit); lacks > 0 {
		return nil, reason.New(record.ReasonQuorumAtRisk, "%w", errors.Join(reasons...)).Lacking(lacks)
	}
	fit = slices.DeleteFunc(fit, func(r candidate) bool { return to != "" && hex(r.member.ID) != to })
	if len(fit) == 0 {
		reasons[0] = reason.Errorf("member %s is not fit for an election", reason.Unfit(to))
		return nil, errors.Join(reasons...)
	}
	return slices.MinFunc(fit, func(a, b candidate) int { return a.at.Compare(b.at) }).member, nil
}

func name(m *pb.Member) string { return cmp.Or(m.Name, hex(m.ID)) }

// addressOf returns the host and port from one of m's client URLs, or "" if no URL has the given scheme. A loopback URL is the last
// choice, because the member may run on another machine.
func addressOf(m *pb.Member, scheme string) (address string) {
	for _, text := range m.ClientURLs {
		u, err := url.Parse(text)
		if err != nil || u.Scheme != scheme {
			continue
		}
		address = u.Host
		if !driver.IsLoopback(u.Hostname()) {
			break
		}
	}
	return address
}
