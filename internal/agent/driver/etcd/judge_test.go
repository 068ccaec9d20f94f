package etcd

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/recorded"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

// In the recordings, etcd-1 is the leader, etcd-2 and etcd-3 are followers, and etcd-4 is a learner.
// TestRecordAnswers makes the recordings.

// changeVoter edits the reply of etcd-N.
func (a *answers) changeVoter(n int, change func(*reply)) {
	id := a.Members[n-1].ID
	r := a.Voters[id]
	change(&r)
	a.Voters[id] = r
}

// addVoter adds a voter. The new voter is either down, or healthy and caught up.
func (a *answers) addVoter(down bool) {
	id := uint64(len(a.Members) + 1)
	a.Members = append(a.Members, &pb.Member{ID: id, Name: fmt.Sprint("etcd-", id)})
	a.Voters[id] = reply{Error: "connection refused", State: record.MemberDown}
	if !down {
		a.Voters[id] = reply{Status: &pb.StatusResponse{Header: &pb.ResponseHeader{MemberId: id, ClusterId: a.Own.Header.ClusterId}, Leader: a.Own.Leader, RaftAppliedIndex: a.Own.RaftIndex}}
	}
}

func TestAMemberIsJudgedByItsLeaderAndTheQuorum(t *testing.T) {
	type want = recorded.Want
	const unhealthy = wire.StatusUnhealthy
	withoutThird := func(a *answers) { a.Members = slices.Delete(a.Members, 2, 3) }
	for _, row := range []struct {
		name, recording string
		change          func(*answers)
		want            want
	}{
		{"healthy leader", "leader", nil, want{Role: "PRIMARY", HandOverMode: driver.CanHandOver}},
		{"healthy follower", "follower", nil, want{Role: "SECONDARY"}},
		{"healthy learner", "learner", nil, want{Role: "LEARNER"}},
		{"lagging learner", "learner-lags", nil, want{Status: unhealthy, Reason: "behind its primary"}},
		{"learner that knows no voter", "learner-without-voters", nil, want{Status: unhealthy, Reason: "options.voters"}},
		{"only voter", "single", nil, want{HandOverMode: driver.Alone, Downtime: "only member that votes"}},
		{"alarm", "alarm", nil, want{Status: unhealthy, Reason: "alarm NOSPACE,", HandOverMode: driver.Alone, Downtime: "only member"}},
		{"a member that is cut off may stop", "cut-off", nil, want{Status: unhealthy, Reason: "no leader"}},
		{"another voter is cut off", "leader-with-voter-cut-off", nil,
			want{HandOverMode: driver.CanHandOver, UnsafeToStop: "2 of 3 voters…etcd-3 (it has no leader)"}},
		{"another voter is down", "follower-with-voter-down", nil, want{UnsafeToStop: "2 of 3 voters…etcd-3…refused"}},
		{"the leader is down", "leader-down", nil, want{Status: unhealthy, Reason: "its leader etcd-1", UnsafeToStop: "its leader etcd-1"}},
		{"no quorum", "no-quorum", nil, want{Status: unhealthy, Reason: "no leader", UnsafeToStop: "etcd-1…etcd-3"}},
		{"another voter lags", "follower", func(a *answers) { a.changeVoter(3, func(r *reply) { r.Behind = "5s behind" }) },
			want{UnsafeToStop: "etcd-3 (5s behind)"}},
		{"the wrong member answers", "follower", func(a *answers) { a.changeVoter(3, func(r *reply) { r.Status = a.Own }) },
			want{UnsafeToStop: "another member answers at etcd-3:2379"}},
		{"a voter has forced a new cluster", "follower", func(a *answers) { a.changeVoter(3, func(r *reply) { r.Status.Leader = a.Members[2].ID }) },
			want{UnsafeToStop: "etcd-3 (it has another leader)"}},
		{"a voter is in another cluster", "follower", func(a *answers) { a.changeVoter(3, func(r *reply) { r.Status.Header.ClusterId++ }) },
			want{UnsafeToStop: "etcd-3 (it belongs to another cluster)"}},
		{"unknown error", "follower", func(a *answers) { a.Own.Errors = []string{"new"} }, want{Unknown: `status is "new"`}},
		{"unknown alarm", "follower", func(a *answers) { a.Own.Errors = []string{"memberID:1 alarm:NEW "} }, want{Unknown: `an alarm is "NEW"`}},
		{"unknown error of a voter", "follower", func(a *answers) { a.changeVoter(3, func(r *reply) { r.Status.Errors = []string{"new"} }) },
			want{UnsafeToStop: `etcd-3…"new"`}},
		{"two voters", "leader", withoutThird, want{HandOverMode: driver.CanHandOver, Downtime: "two voters"}},
		{"learner beside two voters", "learner", withoutThird, want{}},
		{"one of five voters is down", "follower", func(a *answers) { a.addVoter(true); a.addVoter(false) }, want{}},
		{"two of five voters are down", "follower", func(a *answers) { a.addVoter(true); a.addVoter(true) }, want{UnsafeToStop: "3 of 5 voters"}},
		{"one of four voters is down", "follower", func(a *answers) { a.addVoter(true) }, want{UnsafeToStop: "3 of 4 voters"}},
		{"removed member", "cut-off", func(a *answers) { withoutThird(a); a.Own.Leader = a.Members[0].ID },
			want{Status: wire.StatusNotInCluster, Reason: "not in etcd's member list"}},
		{"unlisted leader", "follower", func(a *answers) { a.Own.Leader = 0xabc },
			want{Status: unhealthy, Reason: "leader abc is not in its list", UnsafeToStop: "leader abc"}},
		{"login is impossible", "no-quorum", func(a *answers) { *a = answers{LoginError: "cannot log in"} },
			want{Status: unhealthy, Reason: "cannot log in", UnsafeToStop: "without a login"}},
		{"old version", "single", func(a *answers) { a.Own.Version = "3.3.27" }, want{Unsupported: "3.4 or later"}},
	} {
		t.Run(row.name, func(t *testing.T) {
			a := recorded.Load[answers](t, row.recording)
			if row.change != nil {
				row.change(&a)
			}
			row.want.Check(t, judge(a))
		})
	}
}

func TestTheFactsNameTheMembersAndTheQuorum(t *testing.T) {
	f := judge(recorded.Load[answers](t, "follower"))
	if len(f.Members) != 4 || f.Members[1] != (record.Member{ID: f.MemberID, Address: "etcd-2:2379"}) || f.StartID != "start-1" {
		t.Errorf("want the second of four members, with its start ID; got %+v", f)
	}
	if shard := f.Shards[0]; shard.MinHealthyCopies != 2 || shard.Lag == nil {
		t.Errorf("want a lag, and a quorum of 2 that ignores the learner; got %+v", shard)
	}
}

func TestTheSuccessorIsTheFirstVoterToCatchUp(t *testing.T) {
	lags := func(n int) func(*answers) {
		return func(a *answers) { a.changeVoter(n, func(r *reply) { r.Status.RaftAppliedIndex = a.Own.RaftIndex - 2 }) }
	}
	for _, row := range []struct {
		name, recording string
		change          func(*answers)
		successor, err  string
	}{
		{"all have caught up", "leader", nil, "etcd-3", ""},
		{"the fastest voter lags", "leader", lags(3), "etcd-2", ""},
		{"the fastest voter is cut off", "leader-with-voter-cut-off", nil, "etcd-2", ""},
		{"no voter has caught up", "leader-with-voter-cut-off", lags(2), "", "too few voting members…2 entries behind…no leader"},
		{"no quorum for the election", "leader-with-voter-cut-off", func(a *answers) { a.addVoter(true) }, "", "too few voting members"},
		{"no other voter", "single", nil, "", "too few voting members"},
	} {
		t.Run(row.name, func(t *testing.T) {
			a := recorded.Load[answers](t, row.recording)
			if row.change != nil {
				row.change(&a)
			}
			c := newCluster(a.Own, a.Members)
			var candidates []candidate
			for i, m := range c.others { // the last voter answers first
				candidates = append(candidates, candidate{m, time.Unix(int64(-i), 0), c.checkCaughtUp(m, a.Voters[m.ID])})
			}
			successor, err := c.chooseSuccessor(candidates, "")
			recorded.Error(t, err, row.err)
			recorded.Text(t, "the successor", successor.GetName(), row.successor)
		})
	}
}

func TestALoopbackURLIsTheLastChoice(t *testing.T) {
	for urls, want := range map[string]string{
		"https://127.0.0.1:2379 https://0.0.0.0:2379 https://etcd-1:2379 https://localhost:2379": "etcd-1:2379",
		"http://etcd-1:2379 https://localhost:2379":                                              "localhost:2379",
		"http://etcd-1:2379": "",
	} {
		recorded.Text(t, "the address", addressOf(&pb.Member{ClientURLs: strings.Fields(urls)}, "https"), want)
	}
}

func TestOnlyRelatedLeadersAreASplit(t *testing.T) {
	side := func(clusterID, leader uint64, hosts ...string) *record.Side {
		var members []*pb.Member
		for i, host := range hosts {
			members = append(members, &pb.Member{ID: leader + uint64(i), PeerURLs: []string{"http://" + host + ":2380"}})
		}
		own := &pb.StatusResponse{Header: &pb.ResponseHeader{ClusterId: clusterID, MemberId: leader}, Leader: leader}
		return newCluster(own, members).side(nil, fmt.Sprint("machine-", leader))
	}
	for name, row := range map[string]struct {
		a, b   *record.Side
		splits int
	}{
		"forced, and removed":      {side(7, 1, "a", "b"), side(7, 3, "c"), 1},
		"wiped":                    {side(7, 1, "a", "b", "c"), side(8, 3, "c"), 1},
		"unrelated":                {side(7, 1, "a", "b"), side(8, 3, "c"), 0},
		"loopback on two machines": {side(7, 1, "localhost", "127.0.0.2"), side(7, 2, "127.0.0.2", "localhost"), 0},
	} {
		if got := record.FindSplits(map[string]*record.Side{"a": row.a, "b": row.b}); len(got) != row.splits {
			t.Errorf("%s: want %d splits; got %v", name, row.splits, got)
		}
	}
}

func TestEachFaultHasItsKeyAndMembers(t *testing.T) {
	for _, row := range []struct {
		recording string
		change    func(*answers)
		want      string // the status, the obstacles and the writes
	}{
		{"follower-with-voter-down", nil, "quorum_at_risk(down etcd-3; lacks 1)"},
		{"leader-with-voter-cut-off", nil, "quorum_at_risk(unfit etcd-3; lacks 1)"},
		{"follower", func(a *answers) { a.addVoter(true); a.addVoter(true) }, "quorum_at_risk(down etcd-5, down etcd-6; lacks 1)"},
		{"leader-down", nil, "primary_lost(down etcd-1) primary_lost(down etcd-1)"},
		{"leader-down", func(a *answers) { a.changeVoter(1, func(r *reply) { r.Error, r.State = "tls: bad certificate", "" }) },
			"query_failed(etcd-1, etcd-1:2379) query_failed(etcd-1, etcd-1:2379)"},
		{"no-quorum", nil, "no_leader no_quorum(down etcd-1, down etcd-3; lacks 2) no_quorum(down etcd-1, down etcd-3; lacks 1)"},
		{"no-quorum", func(a *answers) { *a = answers{LoginError: "no", NoLeader: true} }, "no_quorum(lacks 1) no_quorum(lacks 1) no_quorum(lacks 1)"},
		{"alarm", nil, "alarm no_spare alarm"},
		{"learner-lags", nil, "lag"},
		{"learner-without-voters", nil, "members_unknown"},
		{"learner-without-voters", func(a *answers) { a.NoLeader = true }, "no_leader"},
	} {
		a := recorded.Load[answers](t, row.recording)
		if row.change != nil {
			row.change(&a)
		}
		f := judge(a)
		all := slices.Concat(f.Reasons, f.Obstacles)
		if f.Writes.Is(record.WritesDown) {
			all = append(all, f.NoWrites)
		}
		recorded.Values(t, all, row.want)
	}
}

func TestOnlyAMemberThatDoesNotAnswerIsDown(t *testing.T) {
	for transport, want := range map[string]callError{
		"Error while dialing: dial tcp a:1: connect: connection refused": {"connection refused", record.MemberDown},
		"Error while dialing: dial tcp a:1: connect: no route to host":   {"no answer", record.MemberDown},
		"Error while dialing: dial tcp: lookup a: i/o timeout":           {"dial tcp: lookup a: i/o timeout", record.MemberUnfit},
		"Error while dialing: lookup a: read: connection refused":        {"lookup a: read: connection refused", record.MemberUnfit},
		"authentication handshake failed: tls: bad certificate":          {"authentication handshake failed: tls: bad certificate", ""},
	} {
		if got := newCallError(codes.Unavailable, fmt.Sprintf("connection error: desc = %q", "transport: "+transport)); got != want {
			t.Errorf("want %#v; got %#v", want, got)
		}
	}
	late := newCallError(codes.DeadlineExceeded, "context deadline exceeded")
	if hung, slow := stateAfter(late), stateAfter(loginError{late}); hung != record.MemberDown || slow != record.MemberUnfit {
		t.Errorf("want a member down only if it has not answered at all; got %q and %q", hung, slow)
	}
}

func TestTheAdviceOfAFailedLoginStaysApartFromItsCause(t *testing.T) {
	err := anyVoter(t.Context(), nil, nil)
	f := judge(withoutLogin("", loginError{err}))
	if got, want := f.Reasons[0], reason.Of(err).Value().Advice; got.Advice != want || strings.Contains(got.Cause, want) {
		t.Errorf("want the advice %q apart; got %#v", want, got)
	}
}
