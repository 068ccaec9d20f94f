package postgresql

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/handover"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/internal/retry"
)

// The fence of a primary is the file standby.signal, and a restart. The supervisor carries that restart out even if the agent dies, and the
// server comes back as a standby without a source. The successor need not wait for that start, nor for the archiver or other standbys.

// dataDirectory is the primary's, with the rights of its user. It can be used while the server is down.
type dataDirectory struct {
	view machine.View
	path string
}

// directoryOf may be called only on the primary, whose own profile has not passed through the control plane.
func directoryOf(move handover.Move) dataDirectory {
	own := detailsOf(move.Primary)
	return dataDirectory{machine.System().As(own.User), own.DataDir}
}

func (d dataDirectory) signal() string { return filepath.Join(d.path, "standby.signal") }

func (d dataDirectory) fence() error {
	if _, err := d.view.Stat(d.signal()); err == nil {
		return nil
	}
	return d.view.WriteFile(d.signal(), nil, 0o600)
}

// The values of the state in pg_control.
const (
	shutDown, shutDownInRecovery, shuttingDown, inArchiveRecovery, inProduction = 1, 2, 3, 5, 6
)

// control is the beginning of pg_control, which is the same in PostgreSQL 13 to 18.
type control struct {
	state            uint32
	checkpoint, redo uint64
}

// readControl reads the file twice, because a read can see half of a write.
func (d dataDirectory) readControl() (control, error) {
	const state, checkpoint, redo, size = 16, 32, 40, 48
	var last []byte
	for {
		text, _, err := d.view.ReadFile(filepath.Join(d.path, "global/pg_control"))
		switch {
		case err != nil:
			return control{}, err
		case len(text) < size:
			return control{}, errors.New("pg_control is too short")
		case bytes.Equal(text, last):
			return control{binary.NativeEndian.Uint32(text[state:]), binary.NativeEndian.Uint64(text[checkpoint:]), binary.NativeEndian.Uint64(text[redo:])}, nil
		}
		last = text
	}
}

// endedCleanly reports whether the server has shut down in order since an earlier reading, and has taken no writes since. It may be a standby
// again already. Only the checkpoint of a shutdown is its own redo point.
func (c control) endedCleanly(before control) bool {
	fenced := c.state == shutDown || c.state == inArchiveRecovery || c.state == shutDownInRecovery
	return fenced && c.checkpoint > before.checkpoint && c.redo == c.checkpoint
}

// isStopping reports whether the postmaster has got a signal to stop.
func (d dataDirectory) isStopping() bool {
	text, _, _ := d.view.ReadFile(filepath.Join(d.path, "postmaster.pid"))
	return bytes.Contains(text, []byte("\nstopping"))
}

// restart is a restart that goes on beside the hand-over.
type restart struct {
	cancel context.CancelFunc
	done   chan struct{}
	err    error // valid once done is closed
}

// orderRestart begins a restart, unless the last one has not ended.
func (m *mover) orderRestart(ctx context.Context) *restart {
	m.mu.Lock()
	defer m.mu.Unlock()
	if ended, _ := m.restart.result(); ended {
		ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
		r := &restart{cancel: cancel, done: make(chan struct{}), err: errors.New("the agent may not restart the server")}
		m.restart = r
		go func() {
			defer close(r.done)
			defer cancel()
			if m.file.Restart != nil {
				r.err = m.file.Restart(ctx)
			}
		}()
	}
	return m.restart
}

// result reports whether the restart has ended, and how. The receiver may be nil.
func (r *restart) result() (ended bool, err error) {
	if r == nil {
		return true, nil
	}
	select {
	case <-r.done:
		return true, r.err
	default:
		return false, nil
	}
}

// abandon stops waiting for the supervisor. The receiver may be nil.
func (r *restart) abandon() {
	if r != nil {
		r.cancel()
		<-r.done
	}
}

func (m *mover) lastRestart() *restart {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.restart
}

func (m *mover) Fence(ctx context.Context, move handover.Move) (string, error) {
	a, err := m.asAdmin(ctx)
	if err != nil {
		return "", err
	}
	postmaster, _ := os.FindProcess(a.pid) // cannot fail on Linux, and keeps the PID from being reused
	defer func() { _ = postmaster.Release() }()
	dir := directoryOf(move)
	before, err := dir.readControl()
	if err == nil {
		err = dir.fence()
	}
	if err != nil {
		return "", err
	}
	ordered, hurried := m.orderRestart(ctx), false
	for began, busy := time.Now(), time.Now(); ; {
		gone := machine.Gone(a.pid)
		ended, failed := ordered.result()
		now, err := dir.readControl()
		stopping := time.Since(began) > 200*time.Millisecond && dir.isStopping()
		switch {
		case err != nil:
			return "", err
		case now.endedCleanly(before):
			return strconv.FormatUint(now.checkpoint+1, 10), nil
		case gone || now.state != inProduction && now.state != shuttingDown:
			return "", errors.New("the primary has not shut down cleanly")
		case failed != nil:
			return "", fmt.Errorf("the primary could not be restarted: %w", failed)
		case stopping && !hurried: // a smart shutdown would wait for all clients
			hurried = postmaster.Signal(syscall.SIGINT) == nil
		case stopping || !ended:
			busy = time.Now()
		case time.Since(busy) > 2*stepTimeout:
			return "", errors.New("the primary's restart has not stopped it")
		}
		if !retry.Sleep(ctx, pollPause(began)) {
			return "", context.Cause(ctx)
		}
	}
}

func (m *mover) KeepFence(ctx context.Context, move handover.Move, position string) error {
	dir := directoryOf(move)
	if err := dir.fence(); err != nil {
		return err
	}
	now, err := dir.readControl()
	if err != nil {
		return err
	}
	if now.state == inProduction {
		m.orderRestart(ctx)
	}
	if now.state == inProduction || now.state == shuttingDown || strconv.FormatUint(now.checkpoint+1, 10) != position {
		return fmt.Errorf("somebody has removed standby.signal, and %w", handover.ErrExtraWrites)
	}
	return nil
}

// awaitStandby waits until the old primary runs as a standby. It does not start a server that a person may have stopped.
func (m *mover) awaitStandby(ctx context.Context, move handover.Move) error {
	if err := directoryOf(move).fence(); err != nil {
		return err
	}
	return poll(ctx, stepTimeout, func(ctx context.Context) error {
		ended, failed := m.lastRestart().result()
		switch err := m.leads(ctx); {
		case errors.Is(err, errStandby):
			return nil
		case err == nil:
			m.orderRestart(ctx)
			return fmt.Errorf("somebody has removed standby.signal, and %w", handover.ErrExtraWrites)
		case ended && driver.NothingListens(err):
			return reason.Join([]error{reason.Text("its server is down").Advise("start it"), failed}, ": ")
		default:
			return err
		}
	})
}

func (m *mover) Lift(ctx context.Context, move handover.Move) error {
	dir := directoryOf(move)
	if err := dir.view.Remove(dir.signal()); err != nil { // a restart that is under way then brings the primary back by itself
		return err
	}
	ordered := false
	return poll(ctx, 2*stepTimeout, func(ctx context.Context) error {
		ended, failed := m.lastRestart().result()
		state, _ := m.config.Supervisor.State(ctx) // a user's command has no state
		err := m.leads(ctx)
		switch {
		case !ended || state.Busy:
			return errors.New("the server is restarting")
		case ordered && failed != nil:
			return failed
		case !ordered && (errors.Is(err, errStandby) || driver.NothingListens(err)):
			ordered = m.orderRestart(ctx) != nil
		}
		return err
	})
}
