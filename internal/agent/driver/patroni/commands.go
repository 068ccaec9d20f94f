package patroni

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptrace"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/internal/failpoint"
	"github.com/replicante-io/playbooks/record"
)

// Patroni completes a switchover even if the agent dies, so the driver notes these times.
const (
	noteAsked    = "switchover"          // when the driver requested the switchover
	noteAccepted = "switchover_accepted" // when Patroni answered that it had stored the request, and was still waiting for its result
)

// Patroni does not show a pending switchover. So Finish assumes that one is under way for beginsWithin after a request that may have been
// lost, and for endsWithin after an accepted one. The leader first writes a checkpoint, and looks like any primary meanwhile.
const beginsWithin, endsWithin = 40 * time.Second, 5 * time.Minute

// askTimeout limits each round of queries in a hand-over.
const askTimeout = 8 * time.Second

func (p *patroni) handsOver() bool {
	return p.config.Notes != nil && p.config.Notes.Get(noteAsked) != ""
}

func noteNow(notes driver.Notes) error { return notes.Set(noteAsked, time.Now().Format(time.RFC3339)) }

// HandOver requests a switchover, and blocks until this member follows the new leader. No write is lost, because Patroni shuts the
// primary down cleanly, and a clean shutdown first sends all WAL to the replicas.
func (p *patroni) HandOver(ctx context.Context, notes driver.Notes) error {
	return p.SwitchOver(ctx, notes, "")
}

// SwitchOver implements driver.Switcher.
func (p *patroni) SwitchOver(ctx context.Context, notes driver.Notes, wanted string) error {
	accepted := p.reportedWork() // the agent calls HandOver despite this work only if the run overrides it
	c, successors, err := p.choose(ctx, wanted)
	if len(successors) == 0 {
		return driver.NotBegun(err)
	}
	failpoint.Point(failpoint.HandingOver)
	if err = p.checkWork(ctx, c, accepted); err == nil {
		err = noteNow(notes)
	}
	if err != nil {
		return driver.NotBegun(err)
	}
	return p.requestSwitchover(ctx, notes, c.self.Name, c.candidate(successors))
}

func (p *patroni) CheckHandOver(ctx context.Context) error {
	if err := p.api.checkCommandLogin(ctx); err != nil {
		return err
	}
	_, _, err := p.choose(ctx, "")
	return err
}

// checkWork returns an error if other work has begun since the last status check, or if a consumer has yet to show progress.
func (p *patroni) checkWork(ctx context.Context, c *cluster, accepted []record.NodeReason) (err error) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	if c.self.status, err = p.api.ownStatus(ctx); err != nil {
		return fmt.Errorf("its Patroni cannot be queried: %w", err)
	}
	p.watch.requireProgress()
	return p.askWork(ctx, c, 0).refuseNew(c, accepted)
}

// requestSwitchover sends the request, and waits for its outcome. Patroni cannot take back a switchover that it has accepted.
// If "to" is empty, Patroni chooses the successor.
func (p *patroni) requestSwitchover(ctx context.Context, notes driver.Notes, from, to string) error {
	const answerTimeout, returnTimeout = 2 * time.Minute, 10 * time.Minute
	var connected atomic.Bool
	asking, cancel := context.WithTimeout(httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GotConn:      func(httptrace.GotConnInfo) { connected.Store(true) },
		WroteRequest: func(httptrace.WroteRequestInfo) { failpoint.Point(failpoint.HandingOver) },
	}), answerTimeout)
	defer cancel()
	request := map[string]string{"leader": from}
	if to != "" {
		request["candidate"] = to
	}
	err := p.api.post(asking, "/switchover", request)
	failed := fmt.Errorf("switch over to a synchronous standby: %w", err)
	if to != "" {
		failed = reason.Errorf("switch over to %s: %w", reason.Named(to), err)
	}
	_, unreachable := errors.AsType[*net.OpError](err)
	switch refused, answered := errors.AsType[*refusal](err); {
	case unreachable && !connected.Load(), answered && refused.code >= http.StatusBadRequest && refused.code < http.StatusInternalServerError:
		return errors.Join(driver.NotBegun(failed), notes.Set(noteAsked, ""))
	case answered && refused.text == "Switchover failed": // the request is gone from the DCS, but the leader may have stopped for it
		return errors.Join(failed, notes.Set(noteAsked, ""))
	case answered && refused.text == "Switchover status unknown":
		_ = notes.Set(noteAccepted, time.Now().Format(time.RFC3339)) // after an error, the shorter wait applies
		fallthrough
	case answered || asking.Err() != nil: // the request may be in the DCS, even if Patroni says that it could not write it
		_ = noteNow(notes) // after an error, the earlier note remains
	}
	unfinished := driver.Await(ctx, returnTimeout, func(ctx context.Context) error { return p.Finish(ctx, notes) })
	// If this member is no longer the primary, the switchover succeeded despite the error, and only the response was lost.
	checking, stop := context.WithTimeout(ctx, askTimeout)
	defer stop()
	if own, _ := p.api.ownStatus(checking); err != nil && own.servesAsPrimary() {
		return driver.Unconfirmed(failed)
	}
	return unfinished
}

// choose returns the cluster and the members that can take over now, best first. It returns no members and no error if another member
// has already taken over. If a member is wanted, no other member is considered.
func (p *patroni) choose(ctx context.Context, wanted string) (c *cluster, successors []*member, err error) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	own, err := p.api.ownStatus(ctx)
	if err != nil {
		return nil, nil, fmt.Errorf("its Patroni cannot be queried: %w", err)
	}
	if c, err = p.api.survey(ctx, own, settings{}); err != nil {
		return nil, nil, err
	}
	if needed, err := c.needsSwitchover(); !needed {
		return nil, nil, err
	}
	replicas := slices.DeleteFunc(c.byPriority(), func(m *member) bool { return wanted != "" && m.Name != wanted })
	w := p.askWork(ctx, c, 0)
	var passedOver map[string]bool
	if wanted == "" { // the start check judges a wanted member
		if passedOver, err = p.passedOver(ctx, c, w); err != nil {
			return nil, nil, err
		}
	}
	var reasons []error
	secondBest := false
	for i, err := range driver.Each(replicas, func(m *member) error { return p.ready(ctx, c, m) }) {
		switch lost := w.leftBehind(c, replicas[i]); {
		case err != nil:
			reasons = append(reasons, err)
		case len(lost) > len(w.leastLoss(c)):
			secondBest = true
			reasons = append(reasons, reason.Errorf("%s has not shown the logical slot %s", reason.Named(replicas[i].Name), lost[0]))
		case passedOver[replicas[i].Name]:
			secondBest = true
			reasons = append(reasons, reason.Errorf("%s would not keep all duties of the leader", reason.Named(replicas[i].Name)))
		default:
			successors = append(successors, replicas[i])
		}
	}
	if len(replicas) == 0 {
		reasons = []error{errors.New("there is no other")}
	}
	if len(successors) == 0 {
		key := record.ReasonNoCandidate
		// Patroni could still fail over to a member that is not the wanted one, or that only lacks a slot or a setting.
		if wanted != "" || secondBest {
			key = record.ReasonHandOverRefused
		}
		return nil, nil, reason.New(key, "no member can take over now: %s", anyOf(reasons))
	}
	return c, successors, nil
}

// candidate returns the successor to name in a switchover, or "" to let Patroni choose. After a switchover to a named candidate, the
// other members sleep for 2 s before they follow it, and synchronous commits wait for them. So in synchronous mode, Patroni chooses if
// every member that it could promote is among the successors, and all have the same priority.
func (c *cluster) candidate(successors []*member) string {
	best := successors[0]
	worse := func(m *member) bool {
		return m.priority() > 0 && (m.priority() != best.priority() || !slices.Contains(successors, m))
	}
	if c.settings.synchronous() && len(successors) > 1 && !slices.ContainsFunc(c.replicas(), worse) {
		return ""
	}
	return best.Name
}

// ready returns an error unless m can take over as the leader immediately.
func (p *patroni) ready(ctx context.Context, c *cluster, m *member) error {
	const timeout = 2 * time.Second // short, because a switchover blocks writes until the successor has caught up
	if err := c.checkEligible(m); err != nil {
		return err
	}
	return driver.Await(ctx, timeout, func(ctx context.Context) error {
		if now, err := p.api.status(ctx, m.URL); err != nil || !now.applied(c.leader.status.Log.Written) {
			return reason.Errorf("%s is behind", reason.Unfit(m.Name))
		}
		return nil
	})
}

// notedWithin reports whether a note has a time that is less than limit ago.
func notedWithin(notes driver.Notes, key string, limit time.Duration) bool {
	at, err := time.Parse(time.RFC3339, notes.Get(key))
	return err == nil && time.Since(at).Abs() < limit
}

// Finish returns an error until a requested switchover has ended, or has had its time.
func (p *patroni) Finish(ctx context.Context, notes driver.Notes) error {
	if notes.Get(noteAsked) == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	began := time.Now()
	own, err := p.api.ownStatus(ctx)
	if err == nil {
		err = driver.UnknownIn(own.checkValues)
	}
	switch {
	case errors.Is(err, context.DeadlineExceeded) && time.Since(began) > time.Second: // a hung Patroni may still carry out the request when it wakes up
		return errors.Join(fmt.Errorf("its Patroni does not answer after a switchover: %w", err), noteNow(notes))
	case err != nil:
		return err
	case !own.runs():
		return fmt.Errorf("PostgreSQL is %s after a switchover", own.State)
	case own.isPrimary() && (notedWithin(notes, noteAsked, beginsWithin) || notedWithin(notes, noteAccepted, endsWithin)):
		return errors.New("this member is still the primary, but the requested switchover may still happen")
	case own.isPrimary():
		return nil
	}
	c, err := p.api.survey(ctx, own, settings{})
	if err == nil {
		err = c.checkLeader()
	}
	if err == nil {
		err = driver.Harmless(c.checkFollows(c.self)) // the switchover has ended, and a replica may need a restart to follow
	}
	if err != nil {
		return fmt.Errorf("after a switchover, %w", err)
	}
	return nil
}

// Restart asks Patroni to restart PostgreSQL. It retries while Patroni is busy with another operation or is still starting.
func (p *patroni) Restart(ctx context.Context) error { return p.restart(ctx, false) }

// RestartInPlace also restarts a leader that has a successor. Patroni keeps the leader lock meanwhile, so no member takes over.
func (p *patroni) RestartInPlace(ctx context.Context) error { return p.restart(ctx, true) }

func (p *patroni) restart(ctx context.Context, inPlace bool) error {
	const timeout = 2 * time.Minute
	var result error
	busy := driver.Await(ctx, timeout, func(asking context.Context) error {
		conditions, err := p.restartConditions(asking, inPlace)
		if err != nil || conditions == nil {
			return err
		}
		// This request has no timeout apart from ctx, because Patroni responds only after the restart has finished.
		result = p.api.post(ctx, "/restart", conditions)
		switch refused, ok := errors.AsType[*refusal](result); {
		case !ok:
		case refused.text == "postgres is still starting", refused.text == "restart already in progress":
			result = nil
		case strings.HasSuffix(refused.text, "already in progress"):
			result = nil
			return refused
		}
		return nil
	})
	if err := cmp.Or(busy, result); err != nil {
		if refused, is := errors.AsType[*refusal](err); is && inPlace && strings.Contains(refused.text, "restart failed") {
			if leader := p.awaitFailover(ctx); leader != "" {
				return reason.Errorf("restart by Patroni: %w; Patroni has then failed over to %s", err, reason.Named(leader))
			}
		}
		return fmt.Errorf("restart by Patroni: %w", err)
	}
	return nil
}

// awaitFailover returns the member that takes over after the leader's failed start, or "". Patroni tries one more start first.
func (p *patroni) awaitFailover(ctx context.Context) (leader string) {
	const timeout = 30 * time.Second                                 // three of Patroni's usual loops
	_ = driver.Await(ctx, timeout, func(ctx context.Context) error { // after an error, no failover is known
		own, err := p.api.ownStatus(ctx)
		if err != nil || own.servesAsPrimary() {
			return err
		}
		var c cluster
		if err := p.api.get(ctx, p.api.own+"/cluster", &c); err != nil || len(c.Members) < 2 {
			return err
		}
		at := slices.IndexFunc(c.Members, func(m *member) bool { return m.Role == "leader" })
		if at < 0 {
			return errors.New("no member leads")
		}
		if theirs, _ := p.api.status(ctx, c.Members[at].URL); !theirs.servesAsPrimary() {
			return errors.New("the leader does not run")
		}
		leader = c.Members[at].Name
		return nil
	})
	return leader
}

// restartConditions returns the arguments for POST /restart, or nil if Patroni will start the server by itself.
func (p *patroni) restartConditions(ctx context.Context, inPlace bool) (map[string]string, error) {
	own, err := p.api.ownStatus(ctx)
	if err != nil {
		return nil, err
	}
	var c *cluster
	if own.runs() && own.Role != "replica" {
		if c, err = p.api.survey(ctx, own, settings{}); err != nil {
			return nil, err
		}
	}
	return judgeRestart(own, c, inPlace)
}
