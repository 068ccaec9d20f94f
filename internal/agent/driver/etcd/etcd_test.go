//go:build outside

package etcd

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/wait"
)

func TestEtcdIsRestartedWithoutALoss(t *testing.T) {
	t.Parallel()
	eachVersion(t, func(t *testing.T, program string) {
		drivertest.Run(t, drivertest.Topology{Name: "etcd, three voters and a learner", Elections: 1, FailsOver: true, HandOverPoints: 2,
			Measured: program == newestProgram(t), MoreFindings: drivertest.KillTwoVoters(0, record.FindingWritesDown),
			Start: func(l *drivertest.Lab) drivertest.Cluster { return start(l, program, 3).addLearner() }})
	})
}

// open returns a new driver for a server, after applying the changes to the driver's configuration.
func (l *lab) open(s *drivertest.Server, changes ...func(*driver.Config)) driver.Switcher {
	c := driver.Config{TLS: l.ClientTLS(), MaxLag: time.Second,
		Login: driver.Login{Address: l.addresses[slices.Index(l.Servers, s)], User: "replicante", Password: drivertest.Password}}
	for _, change := range changes {
		change(&c)
	}
	d, err := Kind.Open(c)
	l.Must(err)
	l.Cleanup(d.Close)
	return d.(driver.Switcher)
}

// await repeats the status check until the predicate accepts the facts.
func (l *lab) await(d driver.Driver, what string, holds func(driver.Facts) bool) (f driver.Facts) {
	l.Helper()
	wait.For(l, what, func() (err error) {
		ctx, cancel := context.WithTimeout(l.Context(), 5*time.Second)
		defer cancel()
		if f, err = d.Status(ctx); err == nil && !holds(f) {
			err = fmt.Errorf("the facts are %+v", f)
		}
		return err
	})
	return f
}

func free(f driver.Facts) bool { return f.Status == wire.StatusHealthy && f.UnsafeToStop() == "" }

func unhealthy(reason string) func(driver.Facts) bool {
	return func(f driver.Facts) bool {
		return f.Status == wire.StatusUnhealthy && strings.Contains(f.Reason, reason)
	}
}

// roles returns the leader and the other servers.
func (l *lab) roles() (leader *drivertest.Server, others []*drivertest.Server) {
	wait.Until(l, "there is one leader", func() bool {
		leaders := l.Primaries(l.Context())
		if len(leaders) == 1 {
			leader = leaders[0]
		}
		return leader != nil
	})
	return leader, slices.DeleteFunc(slices.Clone(l.Servers), func(s *drivertest.Server) bool { return s == leader })
}

func TestAMemberWithoutAnAgentCountsForTheQuorum(t *testing.T) {
	t.Parallel()
	eachVersion(t, func(t *testing.T, program string) {
		l := start(drivertest.NewLab(t), program, 3)
		leader, others := l.roles()
		d, sick := l.open(others[0]), others[1]
		before := l.await(d, "it may stop", free)
		objects := func(f driver.Facts) bool {
			return f.Status == wire.StatusHealthy && strings.Contains(f.UnsafeToStop(), sick.Name)
		}

		thaw := sick.Freeze()
		l.await(d, "it objects while another hangs", objects)
		thaw()
		l.await(d, "it may stop", free)

		lift := l.Lag(sick)
		l.await(d, "it objects while another is cut off", objects)
		l.await(l.open(sick), "the member that is cut off is unhealthy", unhealthy("no leader"))
		l.Must(l.open(leader).HandOver(t.Context(), nil))
		l.await(d, "the only fit voter leads", func(f driver.Facts) bool { return f.HandOverMode == driver.CanHandOver })
		lift()
		l.await(d, "it may stop", free)

		sick.Kill()
		l.await(d, "it objects while another is down", objects)
		leader.Kill()
		if err := d.HandOver(t.Context(), nil); err != nil && !strings.Contains(err.Error(), "too few voting members") {
			t.Errorf("want no hand-over without a fit voter; got %v", err)
		}
		for _, d := range []driver.Driver{d, l.open(others[0])} { // the new driver cannot log in
			if f := l.await(d, "it has no quorum", unhealthy("no leader")); f.StartID != before.StartID || f.UnsafeToStop() == "" {
				t.Errorf("want the start id %s, and an objection; got %+v", before.StartID, f)
			}
		}
	})
}

func TestALearnerIsMeasuredAgainstTheLeaderAndHasNoVote(t *testing.T) {
	t.Parallel()
	eachVersion(t, func(t *testing.T, program string) {
		l := start(drivertest.NewLab(t), program, 1).addLearner()
		learner := l.Servers[1]
		l.await(l.open(learner), "it asks for the option", unhealthy("options.voters"))
		d := l.open(learner, func(c *driver.Config) { c.Options = map[string]string{"voters": l.addresses[0]} })
		if f := l.await(d, "the learner may stop", free); f.Role != roleLearner || f.Cause(driver.Downtime) != "" || f.HandOverMode != driver.NoHandOverNeeded {
			t.Errorf("want a learner without a duty or downtime; got %+v", f)
		}
		lift := l.Lag(learner)
		l.Must(l.Write(t.Context(), 1))
		if f := l.await(d, "it is behind while it is cut off", unhealthy("behind")); f.Shards[0].Lag.Value < 1 {
			t.Errorf("want a lag of more than max_lag; got %+v", f.Shards[0].Lag)
		}
		only := l.open(l.Servers[0])
		if f := l.await(only, "the voter may stop", free); f.HandOverMode != driver.Alone || f.Cause(driver.Downtime) == "" {
			t.Errorf("want the only voter to announce downtime; got %+v", f)
		}
		lift()

		id := l.await(d, "the learner has caught up", free).StoreID
		l.control("member promote " + id)
		for _, d := range []driver.Driver{only, d} {
			l.await(d, "two voters announce downtime", func(f driver.Facts) bool { return free(f) && strings.Contains(f.Cause(driver.Downtime), "two voters") })
		}
	})
}

func TestAnAlarmMakesAMemberUnhealthy(t *testing.T) {
	t.Parallel()
	eachVersion(t, func(t *testing.T, program string) {
		l := start(drivertest.NewLab(t), program, 1, "--quota-backend-bytes", "1000000")
		d := l.open(l.Servers[0])
		wait.Until(t, "the quota is used up", func() bool {
			_, err := l.admin.Put(t.Context(), "large", strings.Repeat("x", 1_100_000))
			return err != nil
		})
		l.await(d, "it names the alarm", unhealthy("alarm NOSPACE,"))
		_, err := l.admin.AlarmDisarm(t.Context(), &clientv3.AlarmMember{Alarm: pb.AlarmType_NONE})
		l.Must(err)
		l.await(d, "it is healthy again", free)
	})
}

func TestACertificateServesInPlaceOfAPassword(t *testing.T) {
	t.Parallel()
	eachVersion(t, func(t *testing.T, program string) {
		l := start(drivertest.NewLab(t), program, 3, "--client-cert-auth")
		l.grant(driver.Config{})
		leader, _ := l.roles()
		d := l.open(leader, func(c *driver.Config) { c.User, c.Password = "", "" })
		l.await(d, "the leader may hand over", func(f driver.Facts) bool { return free(f) && f.HandOverMode == driver.CanHandOver })
		l.Must(d.HandOver(t.Context(), nil))
		l.await(d, "it follows", func(f driver.Facts) bool { return free(f) && f.Role == roleSecondary })
	})
}

func TestStatusChecksDoNotLogInAgain(t *testing.T) {
	t.Parallel()
	eachVersion(t, func(t *testing.T, program string) {
		l := start(drivertest.NewLab(t), program, 1)
		d := l.open(l.Servers[0])
		index := func() uint64 {
			l.await(d, "it is healthy", free)
			now, _, err := d.(*etcd).own.status(t.Context())
			l.Must(err)
			return now.RaftIndex
		}
		if first, second := index(), index(); first != second {
			t.Errorf("want a status check to write nothing; got the index %d after %d", second, first)
		}
	})
}

func TestTheMetricsRevealARestartIfTheProcessIsHidden(t *testing.T) {
	t.Parallel()
	eachVersion(t, func(t *testing.T, program string) {
		l := start(drivertest.NewLab(t), program, 1)
		own := l.open(l.Servers[0]).(*etcd).own
		read := func() (started string) {
			wait.For(t, "the metrics are read", func() (err error) {
				started, err = own.readStartTime(t.Context())
				return err
			})
			return started
		}
		first, same := read(), read()
		l.Must(l.Servers[0].Stop())
		l.Must(l.Servers[0].Start())
		if next := read(); first != same || next == first {
			t.Errorf("want the time to change only with the start; got %s, %s, %s", first, same, next)
		}
	})
}
