package mysql

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	gomysql "github.com/go-sql-driver/mysql"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/internal/retry"
	"github.com/replicante-io/playbooks/record"
)

const noteBefore = "before"

// notedState returns the state that Prepare has saved, or nil.
func notedState(notes driver.Notes) (was *savedState, err error) {
	if text := notes.Get(noteBefore); text != "" {
		if err := json.Unmarshal([]byte(text), &was); err != nil {
			return nil, fmt.Errorf("read the settings that were saved before the stop: %w", err)
		}
	}
	return was, nil
}

// restoring reports whether Finish has yet to start a replica's threads after a restart.
func (m *mysql) restoring(own *server) bool {
	if m.config.Notes == nil {
		return false
	}
	was, _ := notedState(m.config.Notes) // Finish reports an error
	return was != nil && was.plan(own) == restoreReplication && len(was.Threads) > len(own.threads())
}

// readOwn reads this server, and fails if the server reports a value that the driver does not know.
func (m *mysql) readOwn(ctx context.Context) (*server, error) {
	own, err := m.read(ctx, m.config.Address)
	if err != nil {
		return nil, err
	}
	return own, own.checkValues()
}

// Prepare saves the server's replication state in the notes, unless Finish has yet to restore the state from before an earlier stop.
// It also verifies the privileges that Finish will need, by running statements that change nothing.
func (m *mysql) Prepare(ctx context.Context, notes driver.Notes) error {
	own, err := m.readOwn(ctx)
	if err != nil {
		return err
	}
	// A start ID has a resolution of one second. If the server has just started, wait, so that the next start gets a different ID.
	if own.number("uptime") == 0 && !retry.Sleep(ctx, time.Second) {
		return ctx.Err()
	}
	// Other servers get a short timeout, because the deadline of ctx can be hours away.
	asking, cancel := context.WithTimeout(ctx, 4*time.Second)
	defer cancel()
	if own.isGroup() {
		return m.prepareMember(ctx, own, notes)
	}
	if own.isGalera() {
		m.adoptNextAddress(ctx, own)
		if own.isLastNode() && findOtherComponent(own, m.askAbsent(asking, own)) == nil {
			return reason.New(record.ReasonLastCopy, lastNode)
		}
		return nil
	}
	if err := own.exec(ctx, "SET GLOBAL read_only = @@global.read_only"); err != nil {
		return reason.Errorf("read_only could not be restored after the start: %w", err).Advise("see repliagent check")
	}
	if earlier, err := notedState(notes); err != nil || earlier != nil && earlier.StartID != own.startID() {
		return err
	}
	connected, err := own.replicas(ctx)
	if err != nil {
		return err
	}
	was := stateOf(own, m.askReplicas(asking, connected))
	filters, err := own.readFilters(ctx)
	if err != nil {
		return fmt.Errorf("read its replication filters: %w", err)
	}
	was.Filters = filters.filtersFrom(fromSQL, fromUnknown)
	if err := own.controlThreads(ctx, "START", was.Threads); err != nil {
		return reason.Errorf("replication could not be started after the start: %w", err).Advise("see repliagent check")
	}
	text, _ := json.Marshal(was) // encoding plain values cannot fail
	return notes.Set(noteBefore, string(text))
}

// fenced reports whether only an open hand-over may make the server writable.
func (m *mysql) fenced() bool { return m.config.Fenced != nil && m.config.Fenced() }

// Finish restores the state that Prepare saved, once the server has restarted. It leaves a fenced server to the hand-over, which gives
// that server all settings of its next role.
func (m *mysql) Finish(ctx context.Context, notes driver.Notes) error {
	if notes.Get(noteMember) != "" || notes.Get(driver.NoteUnprepared) != "" && *m.attendance.Load() != (attendance{}) {
		return m.rejoin(ctx, notes)
	}
	was, err := notedState(notes)
	if err != nil || was == nil || m.fenced() {
		return err
	}
	own, err := m.readOwn(ctx)
	if err != nil {
		return err
	}
	plan := was.plan(own)
	switch plan {
	case doNothing:
		return nil
	case verifyPromotion:
		return m.checkPromoted(ctx, own, was.Source, notes)
	}
	if *was, err = was.withoutChanged(ctx, own, notes); err != nil {
		return err
	}
	for _, guard := range was.On {
		if err := own.turnOn(ctx, guard, was.valueToRestore(guard, own), notes); err != nil {
			return err
		}
	}
	connected, err := own.replicas(ctx)
	if err != nil {
		return err
	}
	asking, cancel := driver.PeerContext(ctx)
	defer cancel()
	replicas := m.askReplicas(asking, was.Replicas)
	if plan == restoreWrites {
		was.fenced = was.fenced || m.fenced() // the queries above may have taken seconds
		err = was.makeWritable(ctx, own, connected, replicas)
	} else { // the fix may be an edit of an option file and another restart
		err = driver.Harmless(was.startReplication(ctx, own, notes))
	}
	if err != nil {
		return err
	}
	return was.startReceivers(ctx, own, connected, replicas, notes)
}

// startReplication starts the replication threads that were running, unless a filter is missing.
func (was savedState) startReplication(ctx context.Context, own *server, notes driver.Notes) error {
	switch blocks, problem := was.judgeFilters(own); {
	case blocks:
		return problem
	case problem != nil:
		if err := driver.Warn(notes, problem); err != nil {
			return err
		}
	}
	stop, start := was.planThreads(own)
	if len(stop) > 0 {
		if err := notes.Set(noteOwnStop, own.startID()); err != nil {
			return err
		}
	}
	if err := own.controlThreads(ctx, "STOP", stop); err != nil {
		return fmt.Errorf("make its replication semi-synchronous again: %w", err)
	}
	err := own.controlThreads(ctx, "START", start)
	if refusal, refused := errors.AsType[*gomysql.MySQLError](err); refused && cures[int64(refusal.Number)] != "" {
		return reason.New(record.ReasonReplicationError, "its replication does not start: %w", err).On("start").Advise("%s", cures[int64(refusal.Number)])
	} else if err != nil {
		return fmt.Errorf("start its replication again: %w", err)
	}
	return nil
}

// turnOn re-enables a protective setting, such as read_only. If the setting's plugin is missing, turnOn only warns, because an
// operator may have removed the plugin on purpose. An empty value leaves the setting as it is.
func (s *server) turnOn(ctx context.Context, guard, value string, notes driver.Notes) error {
	name := s.spelled(guard)
	switch {
	case name == "":
		return driver.Warn(notes, reason.Errorf("%s was on before the restart, and the server no longer knows it", guard).
			Advise("load its plugin, and turn it on"))
	case value == "":
		return nil
	}
	if err := s.exec(ctx, "SET GLOBAL "+name+" = "+value); err != nil {
		return fmt.Errorf("turn %s on again: %w", name, err)
	}
	return nil
}

// checkPromoted handles a replica that has restarted without a source. It queries the old source to find out whether the replica was
// promoted.
func (m *mysql) checkPromoted(ctx context.Context, own *server, address string, notes driver.Notes) error {
	ctx, cancel := driver.PeerContext(ctx)
	defer cancel()
	warning, err := judgePromotion(own, m.askServer(ctx, address))
	if warning != nil {
		return driver.Warn(notes, warning)
	}
	return err
}

// makeWritable makes a restarted primary writable again, unless it was fenced, or one of its replicas may have been promoted.
func (was savedState) makeWritable(ctx context.Context, own *server, connected []member, replicas []reply) error {
	if was.fenced {
		return nil
	}
	if err := was.checkStillPrimary(own, connected, replicas); err != nil || !own.isReadOnly() {
		return err
	}
	if err := own.exec(ctx, "SET GLOBAL read_only = OFF"); err != nil { // this also turns super_read_only off
		return fmt.Errorf("make it writable again: %w", err)
	}
	return nil
}
