package etcd

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// Status is the status of the etcd member at one endpoint.
type Status struct {
	Endpoint     string
	Err          error // why the member is not serving
	Version      string
	Bytes, Quota int64 // the quota is 0 before etcd 3.6, and negative if there is none
	Alarms       []string
	member       uint64
}

// Statuses queries all endpoints, and waits until they respond or ctx ends. Some etcd versions report their status only to root.
// For such a member, only Endpoint is set.
func Statuses(ctx context.Context, client *clientv3.Client) []Status {
	all := make([]Status, len(client.Endpoints()))
	for i, endpoint := range client.Endpoints() {
		all[i].Endpoint = endpoint
	}
	var asking sync.WaitGroup
	for i := range all {
		asking.Go(func() { all[i].ask(ctx, client) })
	}
	asking.Wait()
	return all
}

func (s *Status) ask(ctx context.Context, client *clientv3.Client) {
	answer, err := client.Status(ctx, s.Endpoint)
	switch {
	case errors.Is(err, rpctypes.ErrPermissionDenied):
		return
	case err != nil && ctx.Err() != nil:
		s.Err = errors.New("no answer in time")
		return
	case err != nil:
		s.Err = err
		return
	case answer.Leader == 0:
		s.Err = errors.New("it has no leader")
	}
	s.member = answer.Header.MemberId
	s.Version, s.Bytes, s.Quota = answer.Version, answer.DbSize, answer.DbSizeQuota
	for _, text := range answer.Errors {
		if _, alarm, found := strings.Cut(text, "alarm:"); found && !slices.Contains(s.Alarms, strings.TrimSpace(alarm)) {
			s.Alarms = append(s.Alarms, strings.TrimSpace(alarm))
		}
	}
}

// Uncompacted returns etcd's number of revisions if it has never been compacted. It returns 0 if etcd has been compacted or does
// not respond. The client must have permission to read key.
func Uncompacted(ctx context.Context, client *clientv3.Client, key string, timeout time.Duration) (uncompacted int64) {
	_ = Ask(ctx, client, timeout, func(ctx context.Context) error { // Statuses already reports unreachable members
		answer, err := client.Get(ctx, key, clientv3.WithRev(1), clientv3.WithCountOnly(), clientv3.WithSerializable())
		if err == nil {
			uncompacted = answer.Header.Revision
		}
		return err
	})
	return uncompacted
}

// VotingMember is a member of etcd that is not a learner.
type VotingMember struct {
	Name string
	id   uint64
	urls []string
}

// Matches reports whether a status is that of this member.
func (v VotingMember) Matches(s Status) bool {
	return s.member == v.id || slices.Contains(v.urls, strings.TrimRight(s.Endpoint, "/"))
}

// Voters lists the voting members.
func Voters(ctx context.Context, client *clientv3.Client, timeout time.Duration) (voters []VotingMember, err error) {
	var answer *clientv3.MemberListResponse
	if err := Ask(ctx, client, timeout, func(ctx context.Context) (err error) {
		answer, err = client.MemberList(ctx)
		return err
	}); err != nil {
		return nil, err
	}
	for _, m := range answer.Members {
		if !m.IsLearner {
			voters = append(voters, VotingMember{m.Name, m.ID, m.ClientURLs})
		}
	}
	return voters, nil
}
