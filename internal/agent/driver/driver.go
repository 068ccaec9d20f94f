// Package driver defines the interface between the agent and one kind of datastore. Each driver is a subpackage.
//
// A driver decides whether its server is healthy and safe to stop, and hands over the primary role. It knows nothing about runs,
// systemd units or packages.
package driver

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent"
	"github.com/replicante-io/playbooks/internal/agent/handover"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/internal/agent/supervisor"
	"github.com/replicante-io/playbooks/internal/retry"
	"github.com/replicante-io/playbooks/record"
)

// Driver talks to the node's server and to the other members of its datastore. It keeps its connections open, and reconnects when
// they break. It may also implement the interfaces of optional.go.
//
// Calls of Status never overlap with each other, but they may overlap with the other methods. All methods return when their
// context ends. No error or fact may contain a password.
type Driver interface {
	// Status returns the current facts of the server. If the server cannot be queried, Status returns an error without retrying.
	// If another member does not answer, Status reports that in the facts and returns no error. See PeerContext.
	Status(ctx context.Context) (Facts, error)
	// Prepare is called just before a stop, provided that the server answers. An error prevents the stop.
	Prepare(ctx context.Context, notes Notes) error
	// Finish completes or undoes the work that HandOver or Prepare recorded in notes. The agent calls it after each hand-over and
	// each start, even if the stop never happened or the agent crashed.
	//
	// Finish does not wait. It returns an error that says what is still missing, and the agent retries at each status check.
	// Until Finish succeeds, the node is not HEALTHY and shows that error as the reason. The error also blocks the next hand-over
	// or stop, unless it is a HarmlessError.
	Finish(ctx context.Context, notes Notes) error
	// Joining describes what the server is doing while nothing listens at its address, such as copying its data. It returns nil if the
	// server may be down, and a reason with the key record.ReasonNotMember if it is down and its cluster has removed it.
	// Calls of Joining never overlap with each other or with Status.
	Joining(ctx context.Context) *reason.Reason
	// Stopping returns what the old server process is waiting for, as a noun phrase such as "the consumer at 10.0.0.7". The result is
	// nil or empty if it cannot tell. The argument pid is 0 if the process is unknown. The server may no longer accept connections.
	Stopping(ctx context.Context, pid int) *reason.Reason
	// Certificates opens a new connection to each TLS port of the node's own server. It must work while Status fails, because an expired
	// certificate may be the reason. Calls may overlap.
	Certificates(ctx context.Context) []Presented
	// Peers logs in to every other member that the driver may need to query, and returns the result for each address.
	Peers(ctx context.Context) (map[string]error, error)
	Close()
}

// HarmlessError is an error of Finish that does not block a stop. A driver returns it if the missing work can be done just as well
// after another restart, which may be what the server needs. The notes survive that stop, so Prepare must not overwrite a note
// that the missing work depends on.
type HarmlessError struct{ error }

func (e *HarmlessError) Unwrap() error { return e.error }

// Harmless wraps err in a HarmlessError. It returns nil for nil.
func Harmless(err error) error {
	if err == nil {
		return nil
	}
	return &HarmlessError{err}
}

// IsHarmless reports whether err is or wraps a HarmlessError.
func IsHarmless(err error) bool {
	_, harmless := errors.AsType[*HarmlessError](err)
	return harmless
}

// RequiredPeerError is the error that Peers reports if an essential peer is unreachable. This error makes "repliagent join" fail,
// whereas other unreachable peers only cause a warning.
type RequiredPeerError struct {
	Summary error // says which kind of peer is unreachable, and lets the caller recognize the case
	Err     error
}

func (e *RequiredPeerError) Error() string { return e.Err.Error() }

func (e *RequiredPeerError) Unwrap() error { return e.Err }

// LoginError is the error that Peers reports if a member rejects the driver's login, or denies it a right. Such a member may be healthy.
// Status wraps its error in a LoginError if the advice is only to check the login in the config file.
type LoginError struct{ Err error }

func (e *LoginError) Error() string { return e.Err.Error() }

func (e *LoginError) Unwrap() error { return e.Err }

// ErrLoginDelayed is wrapped by the error of Status if a delayed replica rejects a login that its primary accepts.
var ErrLoginDelayed = errors.New("the driver's login works on the primary, but has not reached this member yet")

// Base implements the methods of Driver that many datastores do not need, as no-ops. Drivers embed it.
type Base struct{}

// Joining implements Driver.
func (Base) Joining(context.Context) *reason.Reason { return nil }

// Stopping implements Driver.
func (Base) Stopping(context.Context, int) *reason.Reason { return nil }

// Certificates implements Driver.
func (Base) Certificates(context.Context) []Presented { return nil }

// Prepare implements Driver.
func (Base) Prepare(context.Context, Notes) error { return nil }

// Finish implements Driver.
func (Base) Finish(context.Context, Notes) error { return nil }

// Notes is a driver's key-value store, which survives agent crashes and reboots. Once Finish has succeeded, the agent clears all
// notes except those whose key begins with PersistentPrefix.
type Notes interface {
	Get(key string) string
	// Set stores a note, and blocks until the note is on disk.
	Set(key, value string) error
}

// NoteUnprepared is the key of a note that the agent sets in place of calling Prepare, if the server does not answer before its stop.
const NoteUnprepared = "unprepared"

// PersistentPrefix begins the key of a note that is kept after Finish, because a later stop depends on it.
const PersistentPrefix = "lasting."

// NoteLeft is the key of a clause about what Prepare has changed beyond its own server. A run that fails before Finish shows it.
const NoteLeft = "left"

// The keys of the notes that Warn writes. The last two have one item per line.
const (
	NoteWarning = "warning"
	NoteAdvice  = "warning_advice"
	NoteMembers = "warning_members"
)

// Warn records a problem that will not go away by waiting, but does not keep the server from serving. Once Finish has succeeded,
// the agent adds the warning to the running action, or else to the node's status until the next action.
// Duplicate warnings are recorded once. The newest comes first, because a long text is cut off at its end.
func Warn(notes Notes, problem error) error {
	why := reason.Of(problem).Value()
	noted, members := notes.Get(NoteWarning), ""
	if strings.Contains(noted, why.String()) {
		return nil
	}
	for _, m := range why.Members {
		members += m.Name + "\n"
	}
	var err error
	if why.Advice != "" {
		err = notes.Set(NoteAdvice, notes.Get(NoteAdvice)+why.Advice+"\n")
	}
	if members != "" && err == nil {
		err = notes.Set(NoteMembers, members+notes.Get(NoteMembers))
	}
	if err != nil {
		return err
	}
	return notes.Set(NoteWarning, agent.JoinReasons(why.String(), noted))
}

// Facts are the result of a driver's status check. Each reason has a key, and names other members with reason.Member.
type Facts struct {
	// Info must have Status and StartID. If PID is 0, the agent finds the process that listens at the server's address.
	agent.Info
	// Reasons explain the status. Only Degrade sets them, and their message in Info.Reason.
	Reasons []record.NodeReason
	// Reported becomes the node's Upkeep. The agent sends its fields to the control plane unchanged, except those that it fills in itself.
	//
	//   - NeedsRestart names settings that take effect only at the next start. The agent adds its own reasons.
	//   - Marks identify the cluster. All members must share one, so a driver that is unsure returns none. The agent keeps reporting the
	//     marks of earlier status checks for a while.
	//   - Members lists all members that the server knows, including itself. The agent counts them, and reports a few that have an ID.
	//   - Aliases needs only the names that the driver's messages use besides MemberID, StoreID and the server's addresses.
	//   - ClusterFault is cleared by Degrade, because any further reason is a problem of this node.
	//   - Explained keeps the agent from searching the server's log for a cause.
	//   - Side detects a split brain. The agent fills in Settled, and uses StartID if the ID is empty.
	//   - Writes is set by WritesUp and WritesDown.
	Reported
	HandOverMode HandOverMode
	// PlainReplication is true if the topology has no hand-over, whichever member is the primary. Replicas report it too.
	PlainReplication bool
	// Durable is true if the server writes each change to its disk before it acknowledges or replicates that change, or if its
	// start cannot replace newer data for another reason.
	Durable bool
	// Obstacles lists the reasons not to stop the server. Copies of the facts share it, so change it only with Add, Mark and Remove.
	Obstacles []record.NodeReason
	// Lasting is set by NeedsOperator, and NoWrites by WritesDown.
	Lasting  []record.NodeReason
	NoWrites record.NodeReason
	// StartFailed is true while a Manager reports that its last attempt to start the server has failed.
	StartFailed bool
	// LoadBytes and SaveBytes estimate how much data the server loads before it is ready, and saves when it stops. They may be 0.
	LoadBytes, SaveBytes int64
	// SaveIsOnlyCopy is true if the latest writes reach the disk only when the server saves at its stop.
	SaveIsOnlyCopy bool
	// LastSave is how long the server's last save took, or 0. LastSaveIsCurrent is true if the data has hardly changed since.
	LastSave          time.Duration
	LastSaveIsCurrent bool
	// Rewrites lists the paths of config files that this server writes itself, in addition to Kind.Rewrites.
	Rewrites []string
	// Revision changes when settings are changed outside the server's files, so that the agent predicts again. It may be empty.
	Revision string
	// Listens is the address on which the server's process listens, if it differs from Config.Address.
	Listens string
	// Companions are the addresses of this node's helper processes that run the same program as the server. The agent does not
	// count them as other instances of the datastore.
	Companions []string
	// Switchover has the limits that the datastore sets on this primary's switchover. The agent adds those that follow from HandOverMode.
	Switchover record.Switchover
	// Memory is kept on the node's disk for Config.Memory, unless it is empty. It should change rarely.
	Memory string
	// WatchFor is how long the driver has to watch this server before it can rule out other work, such as a backup. It is at most 15
	// seconds. After its own start, the agent allows no hand-over or stop until that time has passed. Anything that takes longer to
	// observe belongs in Memory.
	WatchFor time.Duration
	// Unknown is set by NotKnown. The agent then ignores the other facts, except that it remembers a primary.
	Unknown string
}

// Reported lets Facts embed record.Upkeep without hiding the field Info.Upkeep.
type Reported = record.Upkeep

// HandOverMode says whether a server has a primary role to hand over before it stops, and whether it can.
type HandOverMode int

// The hand-over modes. The agent stores their numbers on disk, so keep their order.
const (
	NoHandOverNeeded HandOverMode = iota // the server is not a primary, or the other members take over automatically without losing writes
	CanHandOver                          // the server is a primary, and HandOver can succeed once the other members are healthy
	CannotHandOver                       // the server is a primary that has or had replicas, but the driver cannot promote any of them
	Alone                                // the server is a primary without replicas
)

// Login is an address with the credentials for it.
type Login struct{ Address, User, Password string }

// Config is the configuration of a driver. The driver uses the same User, Password and TLS for all members.
type Config struct {
	Login
	TLS     *tls.Config // nil if TLS is off; see TLSFor
	Options map[string]string
	MaxLag  time.Duration
	// Keys holds the values of the driver's own section of the config file, by "SECTION.KEY". Passwords have already been read.
	Keys map[string]string
	// Supervisor is the one that the agent's file names. It and Host may be nil in tests.
	Supervisor supervisor.Supervisor
	Host       supervisor.Host
	// Notes lets Status see a hand-over that has not finished. Status must only read the notes. They may be nil in tests.
	Notes Notes
	// Memory returns the last Facts.Memory that was saved, even before a restart of the agent. It may be nil in tests.
	Memory func() string
	// CustomHandOver is true if a command from the agent's file replaces the driver's HandOver.
	CustomHandOver bool
	// HandOver is nil unless the agent's file has primary: hand_over. See Mover.
	HandOver *HandOverConfig
	// Fenced reports whether only an open hand-over may make the server writable. It may be nil in tests.
	Fenced func() bool
	// Post reaches the Consulter of other nodes. It may be nil in tests.
	Post handover.Post
	// TakesPart is true if the agent's file allows a hand-over or a stop. Otherwise the driver must change nothing for another node.
	TakesPart bool
	// Accept has the values of datastore.accept.
	Accept []string
	// LagGrace must be passed to each Measurement. It may be nil in tests.
	LagGrace *LagGrace
	// DataDir is the agent's own directory.
	DataDir string
	// Borrowed is set if nobody has given a login, so that repliagent inspect uses what the server itself has.
	Borrowed *Borrowed
}

// Borrowed is a login that comes from the server's process and its files. Any local user can start a process that looks like a server,
// so nothing of it may reach another process. Config.Password and the certificate in Config.TLS are then only for Config.Address, and the
// passwords in Config.Keys only for the address in their section.
type Borrowed struct {
	// As connects to the Unix socket, so that the server sees its user as the peer.
	As machine.View
}

// Network returns "unix" for the path of a socket, and otherwise "tcp".
func Network(address string) string {
	if filepath.IsAbs(address) {
		return "unix"
	}
	return "tcp"
}

// TLSFor returns the TLS settings for a member's address, or nil if that connection has no TLS.
func (c Config) TLSFor(address string) *tls.Config {
	if c.TLS == nil || Network(address) == "unix" {
		return nil
	}
	config := c.TLS.Clone()
	config.ServerName, _, _ = net.SplitHostPort(address)
	if c.Borrowed != nil && address != c.Address {
		config.Certificates = nil
	}
	return config
}

// Dial connects to a member, with TLS if TLS is on. See Bounded for the sessions that a driver gives up.
func (c Config) Dial(ctx context.Context, address string) (net.Conn, error) {
	conn, err := c.DialPlain(ctx, address)
	config := c.TLSFor(address)
	if err != nil || config == nil {
		return conn, err
	}
	secure := tls.Client(conn, config)
	if err := secure.HandshakeContext(ctx); err != nil {
		_ = conn.Close()
		return nil, err
	}
	return secure, nil
}

// DialPlain is Dial for a protocol that turns TLS on by itself.
func (c Config) DialPlain(ctx context.Context, address string) (net.Conn, error) {
	conn, err := c.Connect(ctx, address)
	return Track(address, conn), err
}

// PeerContext returns the context for querying other members during a status check. It expires after half of the remaining time,
// so that a hung member cannot make the status check of this server time out.
func PeerContext(ctx context.Context) (context.Context, context.CancelFunc) {
	timeout := 2 * time.Second
	if deadline, bounded := ctx.Deadline(); bounded {
		timeout = time.Until(deadline) / 2
	}
	return context.WithTimeout(ctx, timeout)
}

// Await calls try() ten times a second until it succeeds, the timeout expires or ctx ends. On failure, Await prefers the last error
// from before the deadline, because a later error usually says only "deadline exceeded".
func Await(ctx context.Context, timeout time.Duration, try func(context.Context) error) (last error) {
	const interval = 100 * time.Millisecond
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for {
		err := try(ctx)
		if err == nil {
			return nil
		}
		deadline, _ := ctx.Deadline()
		if errors.Is(err, context.DeadlineExceeded) {
			deadline = deadline.Add(-interval) // MongoDB's client gives up one round trip early
		}
		if last == nil || time.Now().Before(deadline) {
			last = err
		}
		if !retry.Sleep(ctx, interval) {
			return last
		}
	}
}

// Degrade sets a status other than HEALTHY, and adds a reason. If the status is already degraded, Degrade only adds the reason.
func (f *Facts) Degrade(status string, why *reason.Reason) {
	if f.Status == "" || f.Status == wire.StatusHealthy {
		f.Status = status
	}
	f.ClusterFault = false
	r := why.Value()
	r.Kind = record.Status(f.Status).ReasonKind()
	f.Reasons = append(slices.Clip(f.Reasons), r)
	f.Reason = record.JoinReasons(f.Reasons...).String()
}

// Degraded returns facts that consist of a status and its reason.
func Degraded(status string, why *reason.Reason) (f Facts) {
	f.Degrade(status, why)
	return f
}

// WhyStatus returns the reasons for the status as one, which may be empty.
func (f Facts) WhyStatus() *reason.Reason { return reason.Wrap(f.Reasons...) }
