package datastore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

// Errors that Try can return with any driver. A rejected login matches neither of them.
var (
	ErrDown        = errors.New("the datastore is down")
	ErrUnsupported = errors.New("the agent does not support this setup")
)

// ErrLoginDelayed means that the login is right, and that a delayed replica will accept it later.
var ErrLoginDelayed = driver.ErrLoginDelayed

// Trial is the result of Try. It describes the inspected datastore.
type Trial struct {
	Product string
	Marks   []string
	Status  record.Status
	Reason  record.Reason // why the status is not HEALTHY
	// Alone is true if the server is a primary without other members, and the config file does not set the "shard" option.
	Alone bool
	// Unit is the systemd service that has the server as its main process. Packages are the Debian packages that provide the server.
	// Both are empty if unknown. If the machine has dpkg or rpm, but the server does not come from a package, Packages is an empty, non-nil
	// slice.
	Unit     string
	Packages []string
	// LogFile is the file that the server logs to, or "" if there is none with a lasting name.
	LogFile string
	// Restarts is true if the driver needs neither a unit nor a command for a restart.
	Restarts bool
	// InPlace is true if the server is a primary that cannot hand its role over, or would be one after a failover.
	InPlace bool
	// Pauses is driver.Kind.Pauses.
	Pauses string
	// MissesMembers is true if another member cannot be queried.
	MissesMembers bool
	// Warnings describe other problems that would hinder a run.
	Warnings []string
}

// Rights returns the commands that grant the driver's user the minimum rights. It returns "" if the driver needs no rights.
func (d *Datastore) Rights() string { return strings.TrimSpace(d.kind.Rights(d.server.config)) }

// Try inspects the datastore without changing anything. It fails if the built-in actions could not work. If another member is
// unreachable, Try only adds a warning.
func (d *Datastore) Try(ctx context.Context) (Trial, error) {
	status, err := d.server.check(ctx)
	if err == nil {
		err = d.kind.Companion.Check(status.Facts)
	}
	switch {
	case err != nil:
		return Trial{}, err
	case status.Has(driver.Unsupported):
		return Trial{}, fmt.Errorf("%w: %w", ErrUnsupported, status.Why(driver.Unsupported))
	case status.Status == wire.StatusUnavailable:
		return Trial{}, fmt.Errorf("%w: %s", ErrDown, status.Reason)
	case !status.answers():
		return Trial{}, errors.New(status.Reason)
	}
	t := Trial{Product: cmp.Or(status.Product, d.kind.Name), Marks: d.marks(&status), Restarts: d.kind.Restarts, Pauses: d.kind.Pauses,
		Status: record.Status(status.Status), Reason: status.WhyStatus().Value().Parts(),
		InPlace: status.HandOverMode == driver.CannotHandOver || status.PlainReplication && status.HandOverMode == driver.NoHandOverNeeded,
		Alone:   status.HandOverMode == driver.Alone && d.file.Options["shard"] == ""}
	if t.Warnings, err = d.tryPeers(ctx); err != nil {
		return t, err
	}
	t.MissesMembers = len(t.Warnings) > 0
	for _, caveat := range d.caveats(ctx, &status) {
		// A driver's caveat only warns, because its remedy may be a key in the file that the join has yet to write.
		byDriver := slices.ContainsFunc(status.Caveats(), func(c record.NodeReason) bool { return c.CauseID() == caveat.CauseID() })
		if caveat.Obstacle == record.ObstacleUnsupported && !byDriver {
			return t, fmt.Errorf("%w: %s", ErrUnsupported, caveat)
		}
		if caveat.Key != record.ReasonSharedMachine { // the node has no entry yet, and join names the other servers at its end
			t.Warnings = append(t.Warnings, caveat.String())
		}
	}
	// If a manager such as Patroni listens at the address, the PID is the manager's and differs from status.PID.
	own, _ := d.host.Listener(d.file.Address)
	if by, _ := d.host.Of(ctx, own); by != nil { // after an error, the user has to name it
		t.Unit = strings.TrimSuffix(by.Ref().Unit, ".service")
	}
	if !machine.HasOtherRoot(own) {
		t.Packages = d.packages.Installer.Family(ctx, programOf(own), programOf(status.PID))
	}
	t.LogFile = d.server.log.known().lastingFile()
	return t, nil
}

// Cause returns the message of an error of Try without its advice.
func Cause(err error) string { return reason.Of(err).Value().Parts().Cause }

// BlamesLogin reports whether an error of Try advises only to check the login in the config file.
func BlamesLogin(err error) bool { return errors.As(err, new(*driver.LoginError)) }

// tryPeers returns a warning for each unreachable member. It fails if the server itself or a required peer is unreachable.
func (d *Datastore) tryPeers(ctx context.Context) (warnings []string, err error) {
	peers, err := d.peers(ctx)
	if err != nil {
		return nil, err
	}
	for _, address := range slices.Sorted(maps.Keys(peers)) {
		err := peers[address]
		switch peer, required := errors.AsType[*driver.RequiredPeerError](err); {
		case err == nil:
		case required:
			return nil, fmt.Errorf("%w: %s: %w", peer.Summary, address, peer.Err)
		default:
			warnings = append(warnings, fmt.Sprintf("member %s cannot be queried: %v", address, err))
		}
	}
	return warnings, nil
}

// programOf returns the path of a process's script or program, or "".
func programOf(pid int) string {
	program, _ := machine.Program(pid)
	return cmp.Or(machine.Script(pid), program)
}
