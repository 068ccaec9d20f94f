// Package units controls systemd units. Its operations continue if the agent exits, because systemd does the work.
package units

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/coreos/go-systemd/v22/dbus"
	godbus "github.com/godbus/dbus/v5"

	"github.com/replicante-io/playbooks/internal/retry"
)

// callTimeout limits one D-Bus call. It does not limit the job that the call starts.
const callTimeout = 25 * time.Second

// Manager is a client of this machine's systemd. It connects on first use, and reconnects if the connection is lost.
type Manager struct {
	mu   sync.Mutex // no other lock is taken while mu is held
	conn *dbus.Conn
}

// call runs do() with a D-Bus connection to systemd.
func (m *Manager) call(ctx context.Context, do func(context.Context, *dbus.Conn) error) error {
	conn, err := m.connection()
	if err != nil {
		return fmt.Errorf("connect to systemd: %w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	return do(ctx, conn)
}

func (m *Manager) connection() (*dbus.Conn, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.conn != nil && m.conn.Connected() {
		return m.conn, nil
	}
	if m.conn != nil {
		m.conn.Close()
	}
	var err error
	m.conn, err = dbus.NewWithContext(context.Background()) // do not use the caller's context, because the connection would close when that context ends
	return m.conn, err
}

// Close closes the connection.
func (m *Manager) Close() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.conn != nil {
		m.conn.Close()
	}
}

// Unit is the state of a service.
type Unit struct {
	Loaded, Masked bool
	Active, Sub    string // the unit's state and substate, such as "active" and "running"
	Busy           bool   // true if the unit has a pending job, such as a restart
	InvocationID   string // changes with each start
	Group          string // the unit's cgroup, or ""
	PID            int    // the main process, or 0
	Result         string // "success", or the kind of failure
	ExitStatus     int    // the exit status of the main process, or the signal that killed it
	Restarts       int    // how often systemd has restarted the service by itself, because of Restart=
	// Unprepared is true if a command of ExecStartPre has failed, so that the last start had no main process.
	Unprepared bool
	// Died is true if the unit is still "active", but the processes that it had are gone. A unit made from an init script stays so.
	Died bool
	Type string // such as "notify"
	// systemd kills a service that exceeds one of these timeouts. They are 0 if there is no limit.
	StartTimeout, StopTimeout time.Duration
	LastStart                 time.Duration // how long the main process took to become ready; 0 if unknown
}

// End says how the main process of a failed service has ended, such as "exited with status 1".
func (u Unit) End() string {
	if u.Died {
		return "exited"
	}
	if u.Unprepared {
		return "not been started, because a command in the unit's ExecStartPre has failed"
	}
	switch u.Result {
	case "exit-code", "success":
		return fmt.Sprintf("exited with status %d", u.ExitStatus)
	case "signal", "core-dump":
		return fmt.Sprintf("been ended by signal %d", u.ExitStatus)
	case "oom-kill":
		return "been killed for lack of memory"
	}
	return "failed (" + u.Result + ")"
}

// NotStartedError is the error of a service that failed to start. Such a service is still "activating" if systemd will retry.
type NotStartedError struct {
	Name string
	Unit Unit
}

func (e *NotStartedError) Error() string {
	return fmt.Sprintf("the server in unit %s has %s", e.Name, e.Unit.End())
}

// Exits returns how often the service has exited under Restart=, including an exit whose restart is still to come.
func (u Unit) Exits() int {
	if u.Sub == "auto-restart" {
		return u.Restarts + 1
	}
	return u.Restarts
}

// Stopped reports whether the unit is down and has no pending job.
func (u Unit) Stopped() bool {
	return !u.Busy && (u.Active == "failed" || u.Active == "inactive" || u.Died)
}

// IsActive reports whether systemd regards the unit as started.
func (u Unit) IsActive() bool {
	return u.Active == "active" || u.Active == "reloading" || u.Active == "refreshing"
}

// AwaitsRestart reports whether the service has exited, and systemd will start it again.
func (u Unit) AwaitsRestart() bool { return u.Sub == "auto-restart" || u.Sub == "auto-restart-queued" }

// Unit reads the state of a service. If the service does not exist, Loaded is false.
func (m *Manager) Unit(ctx context.Context, name string) (Unit, error) {
	all, err := m.Properties(ctx, name)
	if err != nil {
		return Unit{}, err
	}
	return readUnit(all), nil
}

// Properties reads all properties of a unit.
func (m *Manager) Properties(ctx context.Context, name string) (all map[string]any, err error) {
	err = m.call(ctx, func(ctx context.Context, conn *dbus.Conn) (err error) {
		if all, err = conn.GetAllPropertiesContext(ctx, name); err != nil {
			return fmt.Errorf("read unit %s: %w", name, err)
		}
		return nil
	})
	return all, err
}

func readUnit(all map[string]any) Unit {
	job := Property[[]any](all, "Job")
	u := Unit{Loaded: Property[string](all, "LoadState") == "loaded", Masked: Property[string](all, "LoadState") == "masked",
		Active: Property[string](all, "ActiveState"), Sub: Property[string](all, "SubState"),
		Busy: len(job) > 0 && job[0] != uint32(0), InvocationID: fmt.Sprintf("%x", Property[[]byte](all, "InvocationID")),
		Group: Property[string](all, "ControlGroup"), PID: int(Property[uint32](all, "MainPID")),
		Result: Property[string](all, "Result"), ExitStatus: int(Property[int32](all, "ExecMainStatus")),
		Restarts: int(Property[uint32](all, "NRestarts"))}
	duration := func(name string) time.Duration {
		if micros := Property[uint64](all, name); micros < math.MaxInt64/1000 { // the largest value means infinity
			return time.Duration(micros) * time.Microsecond
		}
		return 0
	}
	u.Type, u.StartTimeout, u.StopTimeout = Property[string](all, "Type"), duration("TimeoutStartUSec"), duration("TimeoutStopUSec")
	began, ready := duration("ExecMainStartTimestampMonotonic"), duration("ActiveEnterTimestampMonotonic")
	if began > 0 && ready > began {
		u.LastStart = ready - began
	}
	u.Unprepared = u.Result != "success" && slices.ContainsFunc(Property[[][]any](all, "ExecStartPre"), func(c []any) bool {
		const ignoresFailure, status = 2, 9
		return !Field[bool](c, ignoresFailure) && Field[int32](c, status) != 0
	})
	// A unit that was empty from the start proves nothing, because its script may have started the server elsewhere, for example with su.
	u.Died = u.Sub == "exited" && u.Type != "oneshot" && duration("StateChangeTimestampMonotonic") > ready
	return u
}

// Field returns a field of a property that is a structure, or the zero value.
func Field[T any](row []any, at int) (value T) {
	if at < len(row) {
		value, _ = row[at].(T)
	}
	return value
}

// Property returns one of the Properties, or the zero value.
func Property[T any](all map[string]any, name string) T {
	value, _ := all[name].(T)
	return value
}

// Restart restarts a service, or starts it if it is stopped. It waits until systemd has finished the job, or is trying
// again by itself. The caller has to check that the server comes up.
func (m *Manager) Restart(ctx context.Context, name string) error {
	return m.RestartWith(ctx, name, name)
}

// RestartWith is Restart for a running service that is bound to another, the carrier. It restarts both in one transaction.
func (m *Manager) RestartWith(ctx context.Context, name, carrier string) error {
	err := m.call(ctx, func(ctx context.Context, conn *dbus.Conn) error {
		_ = conn.ResetFailedUnitContext(ctx, name) // otherwise the unit's start limit could block the restart
		_, err := conn.RestartUnitContext(ctx, carrier, "replace", nil)
		return err
	})
	if err != nil {
		return fmt.Errorf("restart unit %s: %w", name, err)
	}
	u, err := m.Await(ctx, name, func(u Unit) bool { return !u.Busy || u.Restarts > 0 && u.Active == "activating" })
	if err == nil && !u.Busy && !u.IsActive() {
		return &NotStartedError{name, u}
	}
	return err
}

// Await waits until a service meets a condition. It polls, because a D-Bus signal would be lost if systemd or D-Bus is upgraded meanwhile.
func (m *Manager) Await(ctx context.Context, name string, holds func(Unit) bool) (Unit, error) {
	for {
		u, err := m.Unit(ctx, name)
		if err == nil && holds(u) {
			return u, nil
		}
		if !retry.Sleep(ctx, 200*time.Millisecond) {
			return u, errors.Join(fmt.Errorf("unit %s is still %s", name, u.Active), err)
		}
	}
}

// Reboot begins a reboot of the machine, regardless of inhibitors. See ShutdownBlockers.
func (m *Manager) Reboot(ctx context.Context) error {
	return m.call(ctx, func(ctx context.Context, conn *dbus.Conn) error {
		_, err := conn.StartUnitContext(ctx, "reboot.target", "replace-irreversibly", nil)
		return err
	})
}

// Launch starts a command as a transient service, outside the agent's own unit and sandbox. The output is appended to the given log
// file. The finished service stays loaded until Remove is called, so that its result can be read. A system shutdown waits up to 30
// minutes for the command before killing it.
func (m *Manager) Launch(ctx context.Context, name, description, log string, argv, environment []string) error {
	const shutdownTimeout = 30 * time.Minute
	// The go-systemd library calls this argument uncleanIsFailure, but systemd reads it as "ignore failure", like a "-" prefix.
	const ignoreFailure = false
	value := func(name string, v any) dbus.Property { return dbus.Property{Name: name, Value: godbus.MakeVariant(v)} }
	return m.call(ctx, func(ctx context.Context, conn *dbus.Conn) error {
		_, err := conn.StartTransientUnitContext(ctx, name, "fail", []dbus.Property{
			dbus.PropDescription(description), dbus.PropExecStart(argv, ignoreFailure), dbus.PropType("oneshot"), dbus.PropRemainAfterExit(true),
			value("Environment", environment), value("StandardOutputFileToAppend", log), value("StandardErrorFileToAppend", log),
			value("KillSignal", int32(syscall.SIGCONT)), value("TimeoutStopUSec", uint64(shutdownTimeout.Microseconds())), value("KillMode", "process"),
		}, nil)
		return err
	})
}

// Serve starts a command as a transient service outside the agent's sandbox, unless that service runs. The processes that it starts
// outlive it.
func (m *Manager) Serve(ctx context.Context, name, description string, argv ...string) error {
	value := func(name string, v any) dbus.Property { return dbus.Property{Name: name, Value: godbus.MakeVariant(v)} }
	return m.call(ctx, func(ctx context.Context, conn *dbus.Conn) error {
		_, err := conn.StartTransientUnitContext(ctx, name, "fail", []dbus.Property{dbus.PropDescription(description), dbus.PropExecStart(argv, false),
			value("KillMode", "process"), value("Delegate", true), value("CollectMode", "inactive-or-failed")}, nil)
		if refusal, is := errors.AsType[godbus.Error](err); is && refusal.Name == "org.freedesktop.systemd1.UnitExists" {
			_, err = conn.StartUnitContext(ctx, name, "replace", nil) // a process that it has left keeps it loaded
		}
		return err
	})
}

// Reload makes systemd read its unit files again.
func (m *Manager) Reload(ctx context.Context) error {
	return m.call(ctx, func(ctx context.Context, conn *dbus.Conn) error { return conn.ReloadContext(ctx) })
}

// Remove stops a finished service that Launch started. systemd unloads it once its last process has ended.
func (m *Manager) Remove(ctx context.Context, name string) error {
	err := m.call(ctx, func(ctx context.Context, conn *dbus.Conn) error {
		_ = conn.ResetFailedUnitContext(ctx, name) // ignore errors, because only one of these two calls may find the unit
		_, _ = conn.StopUnitContext(ctx, name, "replace", nil)
		return nil
	})
	if err == nil {
		_, err = m.Await(ctx, name, func(u Unit) bool { return !u.Loaded || u.Stopped() })
	}
	return err
}
