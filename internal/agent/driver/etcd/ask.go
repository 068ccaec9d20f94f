package etcd

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/replicante-io/playbooks/internal/agent"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

// answers holds everything that one status check has read from the servers.
type answers struct {
	StartID       string
	LoginError    string `json:",omitempty"` // if set, the fields after NoLeader are empty
	LoginAdvice   string `json:",omitempty"`
	NoLeader      bool   `json:",omitempty"` // true if the login has failed because the member, or a learner's voter, has no leader
	Own           *pb.StatusResponse
	OwnLag        measuredLag      `json:",omitzero"`
	Members       []*pb.Member     `json:",omitempty"`
	MembersError  string           `json:",omitempty"` // why a learner could not get the member list from a voter
	MembersAdvice string           `json:",omitempty"`
	Scheme        string           `json:",omitempty"` // the scheme of the client URLs that the driver can use
	Voters        map[uint64]reply `json:",omitempty"` // the other voters that were asked, by member ID
	Snapshots     int              `json:",omitempty"` // how many clients are downloading a snapshot
	// OwnAge is how long the check went on after Own was read. Voters that hang make it several seconds.
	OwnAge time.Duration `json:"-"`
}

// reply is another member's response to a status request.
type reply struct {
	Address string
	Status  *pb.StatusResponse `json:",omitempty"` // nil if Error is set
	Error   string             `json:",omitempty"`
	State   record.MemberState `json:",omitempty"` // what Error shows about the member
	Behind  string             `json:",omitempty"` // describes the lag; empty if the lag is within max_lag or was not measured
}

// measuredLag is this member's replication lag behind the leader.
type measuredLag struct {
	Lag     *agent.Lag `json:",omitempty"` // nil if unknown
	Problem string     `json:",omitempty"` // empty if the lag is within max_lag
}

// withoutLogin returns the answers of a member that cannot process a login.
func withoutLogin(startID string, err error) answers {
	why := reason.Of(err).Value()
	return answers{StartID: startID, LoginError: why.Cause, LoginAdvice: why.Advice, NoLeader: errors.Is(err, rpctypes.ErrNoLeader)}
}

// ask sends the requests of one status check. It returns an error only if this member cannot be asked.
func (e *etcd) ask(ctx context.Context) (a answers, err error) {
	asked := time.Now()
	a.Own, a.StartID, err = e.identify(ctx)
	if errors.As(err, new(loginError)) {
		return withoutLogin(a.StartID, err), nil
	}
	if err != nil || tooOld.MatchString(a.Own.Version) {
		return a, err
	}
	answered := time.Now()
	a.Snapshots = e.snapshots.read(ctx, e.own)

	ctx, cancel := driver.PeerContext(ctx)
	defer cancel()
	c, err := e.readCluster(ctx, a.Own)
	a.Members, a.Scheme = c.all, e.scheme()
	switch {
	case err != nil && a.Own.IsLearner:
		why := reason.Of(err).Value()
		a.MembersError, a.MembersAdvice, a.NoLeader = why.Cause, why.Advice, errors.Is(err, rpctypes.ErrNoLeader)
	case err != nil:
		return a, err
	case c.self != nil:
		e.lastCluster.Store(c)
		a.OwnLag, a.Voters = e.askVoters(ctx, c, asked)
	}
	a.OwnAge = time.Since(answered)
	return a, nil
}

// identify returns the member's status and the start ID of the process that answered. It verifies the password once per process,
// even if the status request needs no login, so that a wrong password shows up before a hand-over.
func (e *etcd) identify(ctx context.Context) (own *pb.StatusResponse, startID string, err error) {
	own, s, err := e.own.status(ctx)
	if err != nil && !errors.As(err, new(loginError)) {
		return nil, "", err
	}
	if s.startID == "" {
		id, unknown := e.own.readStartID(ctx)
		if unknown != nil {
			return nil, "", unknown
		}
		// Repeat the request on the same connection. A response proves that etcd did not restart while the start ID was being read.
		if err == nil {
			var same *session
			if own, same, err = e.own.status(ctx); same != s {
				return nil, "", cmp.Or(err, errors.New("it has closed the connection"))
			}
		}
		s.startID = id
	}
	if err == nil && e.config.User != "" && s.token.Load() == nil {
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		if err := e.own.logIn(ctx, s); errors.Is(err, rpctypes.ErrAuthFailed) {
			return nil, s.startID, err
		}
	}
	return own, s.startID, err
}

// readCluster reads the member list. A learner refuses that request, so a learner's driver asks a voter.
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
	return newCluster(own, members), err
}

func (e *etcd) scheme() string {
	if e.config.TLS != nil {
		return "https"
	}
	return "http"
}

// askMember requests the status of another member.
func (e *etcd) askMember(ctx context.Context, m *pb.Member) reply {
	address := addressOf(m, e.scheme())
	switch {
	case len(m.ClientURLs) == 0:
		return reply{Error: "it has never started", State: record.MemberUnfit}
	case address == "":
		return reply{Error: "datastore.tls does not fit " + strings.Join(m.ClientURLs, ", ")}
	}
	status, _, err := e.peers.Get(address).status(ctx)
	if err != nil {
		return reply{Address: address, Error: err.Error(), State: stateAfter(err)}
	}
	return reply{Address: address, Status: status}
}

// askVoters queries the leader first, and then measures how far this member and the remaining voters lag behind it. The argument
// "asked" must be a time from before the request for this member's status.
func (e *etcd) askVoters(ctx context.Context, c *cluster, asked time.Time) (own measuredLag, replies map[uint64]reply) {
	replies = map[uint64]reply{}
	if m := c.otherVoter(c.own.Leader); m != nil {
		replies[m.ID] = e.askMember(ctx, m)
	}
	leader, err := c.leaderStatus(replies)
	if err != nil {
		return own, replies
	}
	trackers := map[uint64]*driver.LagTracker[uint64]{}
	for _, m := range append(c.others, c.self) {
		trackers[m.ID] = cmp.Or(e.trackers[m.ID], new(driver.LagTracker[uint64]))
	}
	e.trackers = trackers
	measure := func(m *pb.Member, read func(context.Context) (*pb.StatusResponse, error)) (*agent.Lag, string, error) {
		return trackers[m.ID].Measure(ctx, e.config.MaxLag, driver.Measurement[uint64]{
			History: hex(leader.Header.GetClusterId()), Position: leader.RaftIndex, Asked: asked, Grace: e.config.LagGrace,
			Applied: func(ctx context.Context) (func(uint64) bool, error) {
				now, err := read(ctx)
				return func(index uint64) bool { return hasApplied(now, index) }, err
			}})
	}
	if leader != nil {
		own.Lag, own.Problem, err = measure(c.self, func(ctx context.Context) (*pb.StatusResponse, error) {
			if hasApplied(c.own, leader.RaftIndex) {
				return c.own, nil
			}
			now, _, err := e.own.status(ctx)
			return now, err
		})
		if err != nil {
			own.Problem = err.Error()
		}
	}
	if c.own.IsLearner {
		return own, replies
	}
	for i, r := range driver.Each(c.others, func(m *pb.Member) (last reply) {
		switch {
		case leader == nil:
			return e.askMember(ctx, m)
		case m.ID == c.own.Leader:
			return replies[m.ID]
		}
		_, behind, _ := measure(m, func(ctx context.Context) (*pb.StatusResponse, error) {
			last = e.askMember(ctx, m)
			return last.Status, last.checkHealth(m) // judge() derives the same error from the reply
		})
		last.Behind = behind
		return last
	}) {
		replies[c.others[i].ID] = r
	}
	return own, replies
}
