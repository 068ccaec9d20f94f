package mysql

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/internal/failpoint"
	"github.com/replicante-io/playbooks/internal/retry"
	"github.com/replicante-io/playbooks/record"
)

// This file takes a member out of its group, and brings it back. The driver never forces a membership, and never bootstraps.

const (
	// openSeconds is how long a hand-over waits for open transactions. Their connections are then closed.
	openSeconds = 5
	// catchUpTime is how long a successor may take to apply what the primary has, while writes go on.
	catchUpTime = 3 * time.Second
	// changeTime limits a change of the primary, and the leaving of a member.
	changeTime = time.Minute
	// maxJoins is how often the driver lets one process join. Each attempt makes the group change its view.
	maxJoins = 3

	listsRights = "repliagent check lists the required privileges"

	noteMember = "member" // the start ID before the stop of a member that should join its group again
	noteJoins  = "joins"  // a start ID, and how often that process was told to join
)

// HandOver implements driver.Switcher.
func (m *mysql) HandOver(ctx context.Context, notes driver.Notes) error {
	return m.SwitchOver(ctx, notes, "")
}

// SwitchOver implements driver.Switcher. The group finishes the change by itself if the agent dies, so there is nothing to undo.
func (m *mysql) SwitchOver(ctx context.Context, _ driver.Notes, to string) error {
	own, successor, err := m.chooseSuccessor(ctx, to)
	if err != nil || successor == nil {
		return driver.NotBegun(err)
	}
	failpoint.Point(failpoint.HandingOver)
	ctx, cancel := context.WithTimeout(ctx, changeTime)
	defer cancel()
	err = own.passRole(ctx, successor)
	failpoint.Point(failpoint.HandingOver)
	const cannotBegin, refused = 1123, 3910
	switch {
	case hasNumber(err, cannotBegin):
		return driver.NotBegun(reason.New(record.ReasonHandOverRefused, "the group refuses to change its primary now: %w", err))
	case hasNumber(err, refused):
		return fmt.Errorf("the group has not changed its primary: %w", err)
	}
	// The server may have closed the connection on its way.
	return driver.Unconfirmed(driver.Await(ctx, changeTime, func(ctx context.Context) error {
		if now, unread := m.read(ctx, successor.address); unread != nil || !now.leadsGroup() || now.isReadOnly() {
			return errors.Join(reason.Errorf("%s has not become a writable primary", reason.Named(successor.address)), err, unread)
		}
		return nil
	}))
}

// passRole runs the group's command on its primary.
//
// The command's own timeout makes this server reject all new transactions until every member has confirmed the change, even those of its
// applier. If the successor takes a write before that, this server leaves the group with an error. All consistency levels but EVENTUAL hold
// such a write back. With EVENTUAL the agent therefore keeps the time, and writes go on while the group waits.
func (s *server) passRole(ctx context.Context, successor *server) error {
	if !successor.isEventual() {
		return s.exec(ctx, "SELECT group_replication_set_as_primary(?, ?)", successor.uuid(), openSeconds)
	}
	waiting, ended := context.WithCancel(ctx)
	var closer sync.WaitGroup
	defer closer.Wait()
	defer ended()
	closer.Go(func() {
		for pause := openSeconds * time.Second; retry.Sleep(waiting, pause); pause = time.Second / 4 {
			sessions, _ := s.idleTransactions(waiting) // after a failure here or below, the group waits on
			for _, session := range sessions {
				_ = s.kill(waiting, session.number("id"))
			}
		}
	})
	return s.exec(ctx, "SELECT group_replication_set_as_primary(?)", successor.uuid())
}

func (s *server) isEventual() bool { return s.Variables[groupConsistency] == "EVENTUAL" }

// idleTransactions lists the clients that are between two statements of a transaction older than openSeconds.
func (s *server) idleTransactions(ctx context.Context) ([]fields, error) {
	const picoseconds = 1e12
	sessions, err := s.query(ctx, "SELECT processlist_id AS id FROM performance_schema.events_transactions_current JOIN performance_schema.threads USING (thread_id) "+
		"WHERE state = 'ACTIVE' AND timer_wait >= ? AND processlist_command = 'Sleep'", openSeconds*picoseconds)
	if isMissingRight(err) {
		return nil, reason.New(record.ReasonMissingRight, "the driver's user cannot see open transactions: %w", err).Advise(listsRights)
	}
	return sessions, err
}

// CheckHandOver implements driver.Switcher.
func (m *mysql) CheckHandOver(ctx context.Context) error {
	_, _, err := m.chooseSuccessor(ctx, "")
	return err
}

// chooseSuccessor returns a member that may lead, and has caught up. It prefers the highest weight. The successor is nil if this server is
// no longer the primary.
func (m *mysql) chooseSuccessor(ctx context.Context, wanted string) (own, successor *server, err error) {
	ctx, cancel := context.WithTimeout(ctx, 4*catchUpTime)
	defer cancel()
	switch own, err = m.readOwn(ctx); {
	case err != nil:
		return nil, nil, err
	case !own.hasMajority():
		return nil, nil, reason.New(record.ReasonNoQuorum, "it is in no group with a majority")
	case !own.leadsGroup():
		return own, nil, nil
	}
	if err := own.checkGroupAdmin(ctx); err != nil {
		return nil, nil, err
	}
	if away := own.viewWhere(func(m groupMember) bool { return m.State != online }); len(away) > 0 {
		return nil, nil, reason.New(record.ReasonHandOverRefused, "the group changes its primary only while all members are ONLINE, and %s is %s", reason.Unfit(away[0].Address), away[0].State)
	}
	a := answers{Own: own, Nodes: m.askMembers(ctx, own)}
	candidates := slices.DeleteFunc(a.onlinePeers(), func(s *server) bool {
		return !own.mayLead(s.self()) || s.is("offline_mode") || wanted != "" && s.uuid() != wanted
	})
	if len(candidates) == 0 {
		return nil, nil, reason.New(record.ReasonNoCandidate, "no wanted member with the group's lowest version takes clients, and can be queried")
	}
	slices.SortStableFunc(candidates, func(a, b *server) int { return cmp.Compare(b.number(memberWeight), a.number(memberWeight)) })
	// The new primary takes no writes until it has applied its queue, so a short queue is a short pause.
	caughtUp := driver.Each(candidates, func(s *server) error {
		return driver.Await(ctx, catchUpTime, func(ctx context.Context) error {
			has, err := s.readProgress(ctx)
			if err == nil && !has.includes(own.Group.Executed) {
				err = reason.New(record.ReasonLag, "%s has not caught up within %s", reason.Unfit(s.address), catchUpTime)
			}
			return err
		})
	})
	at := slices.Index(caughtUp, nil)
	if at < 0 {
		return nil, nil, caughtUp[0]
	}
	if candidates[at].isEventual() {
		if _, err := own.idleTransactions(ctx); err != nil {
			return nil, nil, err
		}
	}
	return own, candidates[at], nil
}

// checkGroupAdmin fails unless the driver's user may change the primary, and start or stop Group Replication.
func (s *server) checkGroupAdmin(ctx context.Context) error {
	const right = "GROUP_REPLICATION_ADMIN"
	rows, err := s.query(ctx, "SHOW GRANTS")
	for _, row := range rows {
		for _, grant := range row {
			if privileges, _, global := strings.Cut(grant, " ON *.* "); global && (strings.Contains(privileges, right) || strings.Contains(privileges, "SUPER")) {
				return nil
			}
		}
	}
	return cmp.Or[error](err, reason.New(record.ReasonMissingRight, "the driver's user lacks %s", right).On(right).Advise(listsRights))
}

// prepareMember is Prepare for a member of a group. A member that somebody has taken out of its group is not brought back.
func (m *mysql) prepareMember(ctx context.Context, own *server, notes driver.Notes) error {
	asking, cancel := context.WithTimeout(ctx, 4*time.Second)
	defer cancel()
	a := answers{Own: own, Nodes: m.askMembers(asking, own)}
	switch {
	case !a.inOwnGroup():
		return nil
	case own.hasMajority() && len(own.view()) == 1:
		return reason.New(record.ReasonLastCopy, lastMember)
	case !own.is(groupAtStart) || own.leadsGroup():
		if err := own.checkGroupAdmin(asking); err != nil {
			return err
		}
	}
	if err := notes.Set(noteMember, own.startID()); err != nil || !own.leadsGroup() || !own.hasMajority() {
		return err
	}
	// No other member may take over as long as this one, with its lower version, is in the group.
	leaving, cancel := context.WithTimeout(ctx, changeTime)
	defer cancel()
	if err := own.exec(leaving, "STOP GROUP_REPLICATION"); err != nil {
		return fmt.Errorf("leave the group, so that it elects a primary: %w", err)
	}
	return nil
}

// rejoin is Finish for a member of a group. Its errors block no stop, because the cure may be another restart.
func (m *mysql) rejoin(ctx context.Context, notes driver.Notes) error {
	own, err := m.readOwn(ctx)
	if err != nil {
		return err
	}
	tries, _ := strconv.Atoi(strings.TrimPrefix(notes.Get(noteJoins), own.startID()+" ")) // 0 if they are those of another process
	stopped := m.stoppedMember(own, notes)
	if stopped != notes.Get(noteMember) { // so that it also joins after a further restart
		if err := notes.Set(noteMember, stopped); err != nil {
			return err
		}
	}
	switch {
	case stopped == "", !own.isGroup(), own.self().State != offline, own.startID() != stopped && own.is(groupAtStart), tries >= maxJoins:
		return nil // status checks tell the rest
	case own.is(groupBootstrap):
		return driver.Harmless(reason.New(record.ReasonNotMember, "%s is on, so the agent does not start Group Replication", groupBootstrap).Advise("turn it off"))
	}
	if err := own.mayJoin(m.askMembers(ctx, own)); err != nil {
		return driver.Harmless(err)
	}
	const underWay, running = 3663, 3093
	switch err = own.exec(ctx, "START GROUP_REPLICATION"); {
	case err == nil:
		return nil
	case hasNumber(err, underWay, running):
		return driver.Harmless(reason.New(record.ReasonUnfinished, "START GROUP_REPLICATION is under way"))
	}
	err = errors.Join(err, notes.Set(noteJoins, fmt.Sprint(own.startID(), " ", tries+1)))
	return driver.Harmless(reason.New(record.ReasonUnfinished, "START GROUP_REPLICATION has not succeeded: %w", err))
}

// mayJoin fails while the group would turn this server away, so that it spends none of its attempts.
func (s *server) mayJoin(others []reply) error {
	stillLists := func(r reply) bool {
		return r.Server != nil && r.Server.hasMajority() && r.Server.sees(s.uuid()).State == unreachable
	}
	switch {
	case !anyMajority(s.Variables[groupName], others):
		return reason.New(record.ReasonNoQuorum, "no other member is known to be in a group that it could join")
	case slices.ContainsFunc(others, stillLists):
		return reason.New(record.ReasonUnfinished, "it can join only after the group has expelled its former process")
	}
	return nil
}
