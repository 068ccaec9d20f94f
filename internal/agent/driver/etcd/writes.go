package etcd

import (
	"slices"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

const (
	restoreQuorum = "Writes resume when most voters run and can reach each other. Check those servers and their network."
	freeSpace     = "Once all members have been restarted with a larger quota-backend-bytes, run etcdctl alarm disarm. " +
		"Instead of raising the quota, you can compact and defragment before you disarm the alarm, which drops old revisions."
)

// checkErrors reports unknown errors in a member's status. etcd 3.4 to 3.7 list only alarms and a missing leader as errors.
func checkErrors(s *pb.StatusResponse, f *driver.Facts) {
	for _, text := range s.Errors {
		if _, alarm, found := strings.Cut(text, "alarm:"); found {
			f.Knows("an alarm", strings.TrimSpace(alarm), pb.AlarmType_NOSPACE.String(), pb.AlarmType_CORRUPT.String())
		} else {
			f.Knows("an error in the member's status", text, rpctypes.ErrNoLeader.Error())
		}
	}
}

// judgeAlarms must be the last to judge the member's health, because it reports whether a full quota is the only problem.
func judgeAlarms(own *pb.StatusResponse, f *driver.Facts) {
	var alarms []string
	for _, text := range own.Errors {
		if _, alarm, found := strings.Cut(text, "alarm:"); found {
			alarms = append(alarms, strings.TrimSpace(alarm))
		}
	}
	slices.Sort(alarms)
	for _, alarm := range slices.Compact(alarms) {
		otherwiseHealthy := f.Status == wire.StatusHealthy
		f.Degrade(wire.StatusUnhealthy, reason.New(record.ReasonAlarm, "the cluster has the alarm %s, and refuses writes", alarm).On(alarm).
			Advise("see etcdctl alarm list"))
		if alarm == pb.AlarmType_NOSPACE.String() {
			f.ClusterFault = otherwiseHealthy
			f.WritesDown(reason.New(record.ReasonAlarm, "The database has reached its quota, and etcd has raised the alarm NOSPACE.").On(alarm).
				Advise("%s", freeSpace))
		} else {
			f.WritesDown(reason.New(record.ReasonAlarm, "The cluster has the alarm %s.", alarm).On(alarm).
				Advise("Find the member with etcdctl alarm list, and read its log."))
		}
	}
}

// judgeWrites reports that writes are up if a quorum follows a leader that answers. They are down if no voter that answers has a leader.
func (c *cluster) judgeWrites(replies map[uint64]reply, f *driver.Facts) {
	if c.own.IsLearner {
		return
	}
	statuses := []*pb.StatusResponse{c.own}
	var silent []error
	for _, m := range c.others {
		if err := replies[m.ID].checkIdentity(m); err == nil {
			statuses = append(statuses, replies[m.ID].Status)
		} else {
			silent = append(silent, reason.Errorf("%s", memberAfter(m, err)))
		}
	}
	following := map[uint64]int{}
	for _, s := range statuses {
		following[s.Leader]++
	}
	switch {
	case slices.ContainsFunc(statuses, func(s *pb.StatusResponse) bool { return leads(s) && following[s.Leader] >= c.quorum() }):
		f.WritesUp()
	case following[0] < len(statuses):
	case len(statuses) >= c.quorum():
		f.WritesDown(reason.New(record.ReasonNoLeader, "The voters are electing a leader.").
			Advise("If that takes more than a few seconds, check the network between their peer URLs."))
	default:
		f.WritesDown(reason.New(record.ReasonNoQuorum, "The cluster has no leader. It needs %d of %d voters, and there is no answer from %s.",
			c.quorum(), c.voters, reason.Join(silent, ", ")).Lacking(c.quorum()-len(statuses)).Advise("%s", restoreQuorum))
	}
}

// judgeWithoutLogin uses the only evidence that a driver has if it cannot log in.
func judgeWithoutLogin(a answers, f *driver.Facts) {
	because := func(cause string) *reason.Reason {
		if a.NoLeader {
			return reason.New(record.ReasonNoQuorum, "%s", cause).Lacking(1)
		}
		return reason.New(record.ReasonQueryFailed, "%s", cause).On("login")
	}
	f.Degrade(wire.StatusUnhealthy, because(a.LoginError).Advise("%s", a.LoginAdvice))
	f.Mark(driver.Unsafe, because("the driver cannot query the other members without a login"))
	if a.NoLeader {
		f.WritesDown(because("This member has no leader.").Advise("%s", restoreQuorum))
	}
}
