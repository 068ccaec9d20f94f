package datastore

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/agent/internal/driver"
	"github.com/replicante-io/playbooks/agent/internal/machine"
	"github.com/replicante-io/playbooks/agent/wire"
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
}

// Inspect checks the server, and predicts a restart in place. Unlike Probe, it completes no pending work and saves nothing. It returns an
// error if the server's state is unknown. It may take max_lag, because one sample cannot tell a short replication lag from a long one.
func (d *Datastore) Inspect(ctx context.Context) (Inspection, error) {
	status, err := d.server.check(ctx)
	end := time.Now().Add(d.file.MaxLag)
	for err == nil && status.answers() && !status.rejoined() && time.Now().Before(end) && retry.Sleep(ctx, time.Second) {
		status, err = d.server.check(ctx)
	}
	if err != nil {
		return Inspection{}, err
	}
	var found Inspection
	if status.answers() {
		predicted := d.predictInPlace(ctx, &status)
		found.Restart, found.ReplicationLoginSentTo = &predicted.StartReport, predicted.ReplicationLoginSentTo
		found.Unprivileged = !machine.MayInspect(status.PID)
	}
	if status.Status != wire.StatusUnavailable && !d.kind.LocalLogin {
		peers, _ := d.peers(ctx) // the status already says what an unreachable member means for this server
		found.LoginSentTo = slices.Sorted(maps.Keys(peers))
		if err := refusedByMember(&status, peers); err != nil {
			return Inspection{}, err
		}
	}
	status.Remove(warmingUp)
	obstacles := d.obstacles(ctx, &status)
	if status.Has(driver.Loss) && !d.stopsInPlace(&status) { // a run would hand the role over, but a crash does not
		obstacles = append(obstacles, driver.Obstacle(record.ObstacleDataLoss, status.Why(driver.Loss)))
	}
	info, upkeep := status.Info, status.Reported
	upkeep.Driver, upkeep.Elects = d.kind.Name, d.kind.Elects
	upkeep.NextStart, upkeep.Certificates = d.predictions.report(&status)
	if upkeep.NextStart != nil {
		upkeep.NextStart.Pending = false // no later prediction follows, and NotChecked names what is in doubt
	}
	info.Upkeep = &upkeep
	info.SetReasons(status.reasons(obstacles))
	found.Node = info.AsNode(d.file.Address)
	return found, ctx.Err()
}

// refusedByMember returns an error if the server may only seem unhealthy, because the given login or TLS files do not work at a member.
func refusedByMember(status *serverStatus, peers map[string]error) error {
	for _, address := range slices.Sorted(maps.Keys(peers)) {
		err := peers[address]
		named := slices.ContainsFunc(status.WhyStatus().Value().Members, func(m record.NamedMember) bool { return status.isAt(m.Name, address) })
		if err == nil || status.rejoined() || !named {
			continue
		}
		// Some clients, such as gRPC, keep only the text of a failed TLS handshake.
		if _, rejected := errors.AsType[*driver.LoginError](err); rejected || strings.Contains(err.Error(), "tls: ") {
			return fmt.Errorf("member %s cannot be queried, so the replication cannot be judged: %w", address, err)
		}
	}
	return nil
}

// isAt reports whether the member that a reason names has an address.
func (s *serverStatus) isAt(name, address string) bool {
	return name == address || slices.Contains(s.Members, record.Member{ID: name, Address: address})
}

// predictInPlace fills the prediction cache, as the refresher of a running agent does.
func (d *Datastore) predictInPlace(ctx context.Context, status *serverStatus) *prediction {
	predicted := d.predictBoth(ctx, status, false, nil)
	d.predictions.keepPrediction(time.Now(), status, predicted)
	if !predicted.byDriver {
		predicted.NotChecked = "the driver " + d.kind.Name + " does not read the server's files"
	}
	for _, h := range predicted.Harms {
		if status.Role == record.RolePrimary && raisesLimit(h, predicted.Limits) {
			predicted.addNotChecked("whether the standbys raise " + h.Setting + " too; they must restart with it before this primary does")
		}
	}
	predicted.noteUnread(d.readCertificates(ctx))
	return predicted
}
