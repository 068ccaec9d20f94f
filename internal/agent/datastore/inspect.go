package datastore

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/needs"
	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/internal/retry"
	"github.com/replicante-io/playbooks/record"
)

// Inspection is what the agent can tell about a server that it has not watched before.
type Inspection struct {
	Node *record.Node
	// Restart describes a restart in place. It is nil if the server does not answer.
	Restart *record.StartReport
	// LoginSentTo lists the other members that the driver has logged in to, or has tried to.
	LoginSentTo []string
	// ReplicationLoginSentTo lists the members at which the driver has tried a password from the server's files.
	ReplicationLoginSentTo []string
	// Unprivileged is true if this process runs neither as root nor as the server's user.
	Unprivileged bool
	// Unsupervised is true if it is unknown what runs the server, as in a rootless container.
	Unsupervised bool
	// Checked names the checks that have run. NotChecked has the gaps beside those of Restart.
	Checked, NotChecked []string
	// Grave has the CauseIDs of the faults that no restart shows, and that would certainly cost the data or the machine.
	Grave []string
	// Details has sentences that add to the harms and reasons, by their CauseID. They name paths, and so must stay on the node.
	Details map[string]string
}

// Inspect checks the server, and predicts a restart in place. Unlike Probe, it completes no pending work and saves nothing. It returns an
// error if the server's state is unknown. It may take max_lag, because one sample cannot tell a short replication lag from a long one.
func (d *Datastore) Inspect(ctx context.Context) (found Inspection, err error) {
	status, err := d.inspectStatus(ctx, &found)
	end := time.Now().Add(d.file.MaxLag)
	for err == nil && status.answers() && !status.rejoined() && time.Now().Before(end) && retry.Sleep(ctx, time.Second) {
		status, err = d.inspectStatus(ctx, &found)
	}
	if err != nil {
		return Inspection{}, err
	}
	if err := d.kind.Companion.Check(status.Facts); err != nil { // it has connected since the login
		return Inspection{}, err
	}
	if status.answers() {
		predicted := d.predictInPlace(ctx, &status)
		found.Restart, found.ReplicationLoginSentTo, found.Details = &predicted.StartReport, predicted.ReplicationLoginSentTo, predicted.Details
		for _, f := range predicted.machine.Findings {
			if f.Verdict == needs.LosesAtCreation || f.Verdict == needs.LosesAtBoot || f.Verdict == needs.StopsBoot {
				found.Grave = append(found.Grave, reasonOf(f).Value().CauseID())
			}
		}
		found.Unprivileged = !machine.MayInspect(status.PID)
		found.Unsupervised = predicted.machine.Unsupervised || machine.IsContainerProxy(status.PID)
		found.NotChecked = append(found.NotChecked, predicted.machine.NotCheckedAtBoot...)
		if (predicted.err == nil || !predicted.byDriver) && !predicted.machine.Unfinished { // otherwise the checks have covered only a part
			found.Checked = predicted.machine.Checked
		}
		if predicted.err == nil && predicted.Compared && !found.Unprivileged {
			found.Checked = append([]string{"its settings against its files"}, found.Checked...)
		}
	}
	status.Remove(warmingUp)
	obstacles := d.obstacles(ctx, &status)
	if status.Has(driver.Loss) && !d.stopsInPlace(&status) { // a run would hand the role over, but a crash does not
		obstacles = append(obstacles, driver.Obstacle(record.ObstacleDataLoss, status.Why(driver.Loss)))
	}
	obstacles = slices.DeleteFunc(obstacles, func(o record.NodeReason) bool {
		if o.Key == record.ReasonMissingRight {
			found.NotChecked = append(found.NotChecked, o.Cause)
		}
		return o.Key == record.ReasonMissingRight || o.CauseID() == d.kind.Volatile && d.file.Accepts(config.AcceptVolatileData)
	})
	info, upkeep := status.Info, status.Reported
	upkeep.Driver, upkeep.Elects = d.kind.Name, d.kind.Elects || status.Elects
	upkeep.NextStart, upkeep.Certificates = d.predictions.report(&status)
	if upkeep.NextStart != nil {
		upkeep.NextStart.Pending = false // no later prediction follows, and NotChecked names what is in doubt
	}
	info.Upkeep = &upkeep
	info.SetReasons(status.reasons(obstacles))
	found.Node = info.AsNode(d.file.Address)
	return found, ctx.Err()
}

// inspectStatus checks the status, and leaves out the reasons that exist only because another member does not admit the login. A login
// that somebody has given is meant to work there, so its rejection is an error.
func (d *Datastore) inspectStatus(ctx context.Context, found *Inspection) (serverStatus, error) {
	status, err := d.server.check(ctx)
	if err != nil || status.Status == wire.StatusUnavailable || d.kind.LocalLogin {
		return status, err
	}
	peers, _ := d.peers(ctx) // the status already says what an unreachable member means for this server
	found.LoginSentTo, found.NotChecked = slices.Sorted(maps.Keys(peers)), nil
	for _, address := range found.LoginSentTo {
		names := func(r record.NodeReason) bool {
			return slices.ContainsFunc(r.Members, func(m record.NamedMember) bool { return status.isAt(m.Name, address) })
		}
		switch err := peers[address]; {
		case !rejectsLogin(err):
		case d.file.Password == nil && d.file.TLS == nil:
			found.NotChecked = append(found.NotChecked, "the replication with "+address+", because that member wants a login of its own")
			status.drop(func(r record.NodeReason) bool {
				return names(r) && r.Key != record.ReasonNotReplicating && r.Key != record.ReasonFeedsMember
			})
		case !status.rejoined() && slices.ContainsFunc(status.Reasons, names):
			return status, fmt.Errorf("member %s cannot be queried, so the replication cannot be judged: %w", address, err)
		}
	}
	return status, nil
}

// rejectsLogin reports whether a member rejects the login or the TLS files. Some clients, such as gRPC, keep only the text of a failed
// TLS handshake.
func rejectsLogin(err error) bool {
	_, rejected := errors.AsType[*driver.LoginError](err)
	return rejected || err != nil && strings.Contains(err.Error(), "tls: ")
}

// drop removes reasons and obstacles. The server is HEALTHY if no reason remains.
func (s *serverStatus) drop(matches func(record.NodeReason) bool) {
	had := len(s.Reasons)
	s.Reasons, s.Obstacles = slices.DeleteFunc(slices.Clone(s.Reasons), matches), slices.DeleteFunc(slices.Clone(s.Obstacles), matches)
	s.Reason = s.WhyStatus().Error()
	if had > 0 && len(s.Reasons) == 0 {
		s.Status = wire.StatusHealthy
	}
}

// isAt reports whether the member that a reason names has an address.
func (s *serverStatus) isAt(name, address string) bool {
	return name == address || slices.Contains(s.Members, record.Member{ID: name, Address: address})
}

// predictInPlace fills the prediction cache, as the refresher of a running agent does.
func (d *Datastore) predictInPlace(ctx context.Context, status *serverStatus) *prediction {
	predicted := d.predictAll(ctx, status, false, nil)
	if at := predicted.machine.Settles; !at.IsZero() && retry.Sleep(ctx, time.Until(at)) {
		predicted = d.predictAll(ctx, status, false, nil)
	}
	d.predictions.keepPrediction(time.Now(), status, predicted)
	if !predicted.byDriver {
		predicted.NotChecked = "the driver " + d.kind.Name + " does not read the server's files"
	}
	for _, h := range predicted.Harms {
		if status.Role == record.RolePrimary && raisesLimit(h, predicted.Limits) {
			predicted.AddNotChecked("whether the standbys raise " + h.Setting + " too; they must restart with it before this primary does")
		}
	}
	predicted.noteUnread(d.readCertificates(ctx, predicted.machine.Chains))
	return predicted
}
