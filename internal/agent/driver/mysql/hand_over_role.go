package mysql

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/handover"
	"github.com/replicante-io/playbooks/internal/agent/reason"
)

// Fence implements handover.Server. Turning read_only on waits for the running writes, also for those that wait for a semi-synchronous
// acknowledgement. A transaction that is open and idle can no longer commit.
func (m *mover) Fence(ctx context.Context, move handover.Move) (position string, err error) {
	err = m.change(ctx, move, func(ctx context.Context, own *admin) error {
		if own.link() != nil {
			return errors.New("it has become a replica")
		}
		if err := m.fence(ctx, own); err != nil {
			return err
		}
		switch prepared, err := own.query(ctx, "XA RECOVER"); {
		case err != nil:
			return err
		case len(prepared) > 0:
			return errors.New("an XA transaction was prepared when its writes ended")
		}
		final, err := own.readProgress(ctx)
		position = final.position()
		return err
	})
	return position, err
}

// fence makes the server read-only, now and for its next start. On MariaDB, the session then holds a global read lock.
func (m *mover) fence(ctx context.Context, own *admin) error {
	var err error
	if own.isMaria() {
		err = m.fenceMariaDB(ctx, own)
	} else if err = own.exec(ctx, "SET PERSIST super_read_only = ON, read_only = ON"); err == nil {
		err = own.syncSettings()
	}
	switch _, timedOut := errors.AsType[driver.SlowError](err); {
	case timedOut:
		return reason.Errorf("a write or a lock has not ended within %ss", lockWaitSeconds).Advise("look for it in SHOW PROCESSLIST, and try again when it has ended")
	case err != nil:
		return fmt.Errorf("make it read-only: %w", err)
	}
	return nil
}

// fenceMariaDB also closes the clients' sessions, because read_only does not stop a privileged one. No query shows which sessions those
// are: a session keeps the global privileges of its login even after a REVOKE.
func (m *mover) fenceMariaDB(ctx context.Context, own *admin) error {
	if err := roleFile(m.file().OptionFile).save(startRole{}); err != nil {
		return err
	}
	if err := own.execAll(ctx, "SET GLOBAL read_only = ON", "FLUSH TABLES WITH READ LOCK"); err != nil {
		return err
	}
	return m.closeSessions(ctx, own)
}

func (s *server) execAll(ctx context.Context, statements ...string) error {
	for _, statement := range statements {
		if err := s.exec(ctx, statement); err != nil {
			return err
		}
	}
	return nil
}

// closeSessions ends the sessions of all users but those of monitoring and replication, and the given ones.
func (m *mover) closeSessions(ctx context.Context, own *admin, spared ...string) error {
	const notOwner = 1095 // MySQL protects the sessions of a SYSTEM_USER, and its fence holds for them too
	sessions, err := own.query(ctx, "SELECT id, user FROM information_schema.processlist "+
		"WHERE id <> CONNECTION_ID() AND command NOT LIKE 'Binlog Dump%' AND command NOT IN ('Daemon', 'Killed')")
	spared = append(spared, cmp.Or(m.config.User, defaultUser), m.file().Replication.User, "system user", "event_scheduler", "unauthenticated user")
	for _, session := range sessions {
		if slices.Contains(spared, session["user"]) {
			continue
		}
		if err := own.kill(ctx, session.number("id")); err != nil && (own.isMaria() || !hasNumber(err, notOwner) && !isMissingRight(err)) {
			return fmt.Errorf("close a client's session: %w", err)
		}
	}
	return err
}

// KeepFence implements handover.Server.
func (m *mover) KeepFence(ctx context.Context, move handover.Move, position string) error {
	var unsaved error
	if file := roleFile(m.file().OptionFile); handover.DetailsOf[details](move.Own()).Progress.Maria && file.exists() {
		unsaved = file.save(startRole{}) // also while the server is down
	}
	return errors.Join(unsaved, m.change(ctx, move, func(ctx context.Context, own *admin) error {
		_, err := m.keepFence(ctx, own, position)
		return err
	}))
}

// keepFence returns what the server has written and applied. It looks for extra writes even if it cannot restore the fence.
func (m *mover) keepFence(ctx context.Context, own *admin, position string) (progress, error) {
	fenced, unfenced := m.isFenced(ctx, own)
	if unfenced == nil && !fenced {
		unfenced = cmp.Or(m.fence(ctx, own), own.exec(ctx, "UNLOCK TABLES"))
	}
	now, err := own.readProgress(ctx)
	if err != nil {
		return now, err
	}
	final, err := now.parsePosition(position)
	if err != nil {
		return now, err
	}
	origin := ""
	if own.link() != nil { // it already applies the successor's writes
		origin = own.choose(own.id(), own.peerID())
	}
	if extra := now.beyond(final, origin); extra != "" {
		return now, reason.Errorf("%w (GTID %.200s)", handover.ErrExtraWrites, extra).
			Advise("find them in its binary log; if another server is the primary now, repeat them there, and load a new copy into this server")
	}
	return now, unfenced
}

func (m *mover) isFenced(ctx context.Context, own *admin) (bool, error) {
	if own.isMaria() {
		return own.isReadOnly() && !roleFile(m.file().OptionFile).exists(), nil
	}
	persisted, err := own.readPersisted(ctx)
	return own.is(superReadOnly) && persisted[readOnly] == "ON" && persisted[superReadOnly] == "ON", err
}

// Lift implements handover.Server. The server then starts as it would have started before the fence.
func (m *mover) Lift(ctx context.Context, move handover.Move) error {
	was := handover.DetailsOf[details](move.Primary)
	return m.change(ctx, move, func(ctx context.Context, own *admin) error {
		if own.link() != nil {
			return reason.Errorf("somebody has made it a replica").Advise("if no other server is the primary, run STOP REPLICA and RESET REPLICA ALL on it")
		}
		if was.SemiSync.Source && !own.is(semiSyncSource) { // it has restarted
			if err := own.setSemiSync(ctx, "GLOBAL", semiSyncSource, true); err != nil {
				return err
			}
		}
		if own.isMaria() {
			if err := roleFile(m.file().OptionFile).save(was.Start); err != nil {
				return err
			}
			return own.exec(ctx, "SET GLOBAL read_only = OFF")
		}
		var statements []string
		for _, name := range []string{superReadOnly, readOnly} {
			if on, saved := was.Start.Persisted[name]; !saved {
				statements = append(statements, "RESET PERSIST IF EXISTS "+name)
			} else if !on {
				statements = append(statements, "SET PERSIST "+name+" = OFF")
			}
		}
		if err := own.execAll(ctx, append(statements, "SET GLOBAL read_only = OFF")...); err != nil {
			return err
		}
		return own.syncSettings()
	})
}

// Promote implements handover.Server. The server starts writable only if the old primary would have: some sites start every server
// read-only, so that a crashed primary cannot return as a second writer.
func (m *mover) Promote(ctx context.Context, move handover.Move) error {
	primary, was := handover.DetailsOf[details](move.Primary), handover.DetailsOf[details](move.Successor)
	return m.change(ctx, move, func(ctx context.Context, own *admin) error {
		if err := own.detach(ctx); err != nil {
			return fmt.Errorf("end its replication: %w", err)
		}
		if primary.SemiSync.Source {
			if err := own.becomeSemiSyncSource(ctx); err != nil {
				return err
			}
		}
		writable := []string{"SET GLOBAL read_only = OFF"} // this also turns super_read_only off
		switch {
		case own.isMaria():
			if err := roleFile(m.file().OptionFile).save(startRole{Writable: primary.Start.Writable, Source: primary.SemiSync.Source}); err != nil {
				return err
			}
		case primary.Start.Writable:
			writable = []string{"SET PERSIST super_read_only = OFF, read_only = OFF"}
		case was.Start.Writable && own.isReadOnly():
			writable = slices.Insert(writable, 0, "SET PERSIST super_read_only = ON, read_only = ON")
		}
		if err := own.execAll(ctx, writable...); err != nil {
			return fmt.Errorf("make it writable: %w", err)
		}
		return own.syncSettings()
	})
}

// detach makes a replica forget its source.
func (s *server) detach(ctx context.Context) error {
	if s.link() == nil {
		return nil
	}
	if err := s.controlThreads(ctx, "STOP", []string{receiver, applier}); err != nil {
		return err
	}
	return s.exec(ctx, s.choose("RESET SLAVE ? ALL", "RESET REPLICA ALL FOR CHANNEL ?"), s.channel())
}

// becomeSemiSyncSource makes commits wait for acknowledgements. A replica that had this role already has given up waiting, and would
// acknowledge commits by itself until a replica has caught up. Turning the role off and on ends that.
func (s *server) becomeSemiSyncSource(ctx context.Context) error {
	if s.is(semiSyncSource) && !s.is("rpl_semi_sync_source_status") && s.isReadOnly() {
		if err := s.setSemiSync(ctx, "GLOBAL", semiSyncSource, false); err != nil {
			return err
		}
	}
	return s.setSemiSync(ctx, s.choose("GLOBAL", "PERSIST"), semiSyncSource, true)
}

// setSemiSync turns a semi-synchronous role on or off. The scope is GLOBAL or PERSIST.
func (s *server) setSemiSync(ctx context.Context, scope, role string, on bool) error {
	name := s.spelled(role)
	if name == "" {
		return reason.Errorf("the server no longer knows %s", role).Advise("load its plugin")
	}
	if err := s.exec(ctx, "SET "+scope+" "+name+" = "+map[bool]string{true: "ON", false: "OFF"}[on]); err != nil {
		return fmt.Errorf("set %s: %w", name, err)
	}
	return nil
}
