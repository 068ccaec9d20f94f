// Package driver is what the agent needs to know about one kind of datastore. Each driver is a package below this one.
//
// A driver knows what healthy means, when a stop would do harm, and how to hand a role over. It knows nothing of runs, units or packages.
package driver

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"path/filepath"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/agent"
	"github.com/replicante-io/playbooks/agent/internal/units"
	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/retry"
	"github.com/replicante-io/playbooks/record"
)

// Driver is the connection to one server, and through it to the other members. It keeps its connections, and makes new ones when they break.
//
// Status is never called twice at once, but it is called while another method runs. All methods return when their context ends.
// No error or fact may contain a password.
type Driver interface {
	// Status reports how the server is now. It returns an error, without waiting or trying again, if the server cannot be asked. A member that
	// does not answer is a fact, not an error: see PeerContext.
	Status(ctx context.Context) (Facts, error)
	// HandOver makes another member the primary, and loses no acknowledged write. It is called only after a look with CanHandOver.
	// It never forces anything: if no member is fit, it returns an error. Whatever it pauses, it first writes into notes for Finish.
	HandOver(ctx context.Context, notes Notes) error
	// Prepare is called just before the server is stopped, if that answers. An error prevents the stop.
	Prepare(ctx context.Context, notes Notes) error
	// Finish completes or undoes what HandOver or Prepare have noted. It is called after each hand-over and each start, also if the stop
	// never happened or the agent crashed, and again at each look until it returns nil. Until then the node is not HEALTHY, and the error is
	// the reason. So it does not wait: it says what it waits for.
	Finish(ctx context.Context, notes Notes) error
	// Peers logs in to the other members that the driver would ever ask, and returns the result for each address.
	Peers(ctx context.Context) (map[string]error, error)
	Close()
}

// Restarter is a Driver whose datastore has its own way to restart. The others are restarted by their unit.
type Restarter interface {
	Restart(ctx context.Context) error
}

// Joiner is a Driver whose server does not listen while it copies its data.
type Joiner interface {
	// Joining returns what the server is doing although nothing listens at its address, or "" if it may be down. It counts as a Status.
	Joining(ctx context.Context) string
}

// Plain gives a driver the methods for which it has no work.
type Plain struct{}

// HandOver implements Driver.
func (Plain) HandOver(context.Context, Notes) error { return nil }

// Prepare implements Driver.
func (Plain) Prepare(context.Context, Notes) error { return nil }

// Finish implements Driver.
func (Plain) Finish(context.Context, Notes) error { return nil }

// Notes survive a crash of the agent, and a reboot. They are removed once Finish has succeeded.
type Notes interface {
	Get(key string) string
	// Set returns when the note is on the disk.
	Set(key, value string) error
}

// NoteWarning is the note that Warn writes.
const NoteWarning = "warning"

// Warn notes a failure that waiting does not cure, and that leaves the server fit to serve. Once Finish has succeeded, it becomes a warning of the
// action at work. Without one, the agent logs it. A text that is repeated is noted once.
func Warn(notes Notes, format string, args ...any) error {
	noted, text := notes.Get(NoteWarning), fmt.Sprintf(format, args...)
	if strings.Contains(noted, text) {
		return nil
	}
	return notes.Set(NoteWarning, agent.JoinReasons(noted, text))
}

// Facts are what a driver sees. Texts are parts of sentences for operators, such as "it is the only copy".
type Facts struct {
	// Info needs Status and StartID. Its UnsafeToStop names only what waiting cures, also if that is a member without an agent.
	// PID may be 0: the agent then finds the process that listens at the server's address.
	agent.Info
	Duty Duty
	// Downtime is why clients would notice a stop, however long the run waits. It need not say that of a primary with Alone or CannotHandOver.
	Downtime string
	// Loss is why acknowledged writes would be lost if the server were restarted as it is now, without a hand-over.
	Loss string
	// Unsupported names a topology that the driver does not know. The other facts are then ignored.
	Unsupported string
	// PendingRestart names settings that take effect only at the next start.
	PendingRestart string
	// Listens is the address of the server's process, if that is not Config.Address.
	Listens string
	// Companions are addresses of processes that run the same program and belong to this node, such as its Sentinel.
	Companions []string
	// Product names the datastore for people, such as "Redis 7.0 Cluster". See SetProduct.
	Product string
	// Marks identify the datastore. All its members have to share one; in doubt, give none. The agent keeps those of earlier looks for a while.
	Marks []string
	// Members are all that the server knows, with itself. One without an id is only counted.
	Members []record.Member
	// MemberID is the server's own id in Members, or "" if the driver cannot tell.
	MemberID string
}

// Duty says what has to happen before a server may stop.
type Duty int

// The duties of a server.
const (
	None           Duty = iota // it is no primary, or the others take over by themselves without any loss
	CanHandOver                // it is a primary, and HandOver can work once the other members are well
	CannotHandOver             // it is a primary that has or had replicas, and the driver has no way to make one of them the primary
	Alone                      // it is a primary without replicas
)

// Kind describes a driver.
type Kind struct {
	Name string
	// Address is an example of datastore.address; "" if the driver needs none.
	Address string
	// Programs are the names of the server's process, or of its script or class. By them, join finds the server.
	Programs []string
	// Manages is the program that a Manager runs. Its processes are no servers of their own.
	Manages string
	// Options are the keys of datastore.options that it knows.
	Options []string
	// Restarts is true if its Driver is a Restarter.
	Restarts bool
	// Manager is true if the address is that of a manager, without which the server may still serve. Status then has to tell whether it is down.
	Manager bool
	// Rights returns the commands that give a user the least rights that the driver needs. They have PASSWORD for the password.
	Rights func(c Config) string
	// Open checks the configuration, and returns a driver that has not connected yet. It is called again if a password or a certificate changes.
	Open func(c Config) (Driver, error)
}

// Login is how to log in somewhere.
type Login struct{ Address, User, Password string }

// Config is the configuration of a driver. User, Password and TLS serve for all members.
type Config struct {
	Login
	TLS     *tls.Config // nil: off. See TLSFor
	Options map[string]string
	MaxLag  time.Duration
	// Sentinel and SentinelName are for Redis. The address is "" if there is none.
	Sentinel     Login
	SentinelName string
	// Unit and Systemd are for the driver of any service.
	Unit    string
	Systemd *units.Manager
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
	return config
}

// Dial connects to a member. It begins with TLS if that is on.
func (c Config) Dial(ctx context.Context, address string) (net.Conn, error) {
	if config := c.TLSFor(address); config != nil {
		return (&tls.Dialer{Config: config}).DialContext(ctx, "tcp", address)
	}
	return (&net.Dialer{}).DialContext(ctx, Network(address), address)
}

// PeerContext bounds the questions to other members in a look, to half of the time that is left. A member that hangs must not make this
// server look as if it hung.
func PeerContext(ctx context.Context) (context.Context, context.CancelFunc) {
	patience := 2 * time.Second
	if deadline, bounded := ctx.Deadline(); bounded {
		patience = time.Until(deadline) / 2
	}
	return context.WithTimeout(ctx, patience)
}

// Await calls try ten times a second until it returns nil. After patience, or when ctx ends, it returns the last error that says more than that.
func Await(ctx context.Context, patience time.Duration, try func(context.Context) error) (last error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for {
		err := try(ctx)
		if err == nil {
			return nil
		}
		if deadline, _ := ctx.Deadline(); last == nil || time.Now().Before(deadline) {
			last = err
		}
		if !retry.Sleep(ctx, 100*time.Millisecond) {
			return last
		}
	}
}

// Degrade gives the facts a status other than HEALTHY, with its reason. The first status stays, and later reasons are added.
func (f *Facts) Degrade(status, format string, args ...any) {
	if f.Status == "" || f.Status == wire.StatusHealthy {
		f.Status = status
	}
	f.Reason = agent.JoinReasons(f.Reason, fmt.Sprintf(format, args...))
}

// MarkUnsafe adds a reason why the server must not be stopped now.
func (f *Facts) MarkUnsafe(format string, args ...any) {
	f.UnsafeToStop = agent.JoinReasons(f.UnsafeToStop, fmt.Sprintf(format, args...))
}
