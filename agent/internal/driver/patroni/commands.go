package patroni

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http/httptrace"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/agent/internal/driver"
	"github.com/replicante-io/playbooks/internal/failpoint"
)

// noteAsked records the time at which the driver requested a switchover. Patroni completes the switchover even if the agent dies.
const noteAsked = "switchover"

// HandOver requests a switchover, and blocks until this member follows the new leader. No write is lost, because Patroni shuts the
// primary down cleanly, and a clean shutdown first sends all WAL to the replicas.
func (p *patroni) HandOver(ctx context.Context, notes driver.Notes) error {
	const chooseTimeout, returnTimeout = time.Minute, 10 * time.Minute
	var from, to string
	err := driver.Await(ctx, chooseTimeout, func(ctx context.Context) (err error) {
		from, to, err = p.choose(ctx)
		return err
	})
	if err != nil || to == "" {
		return err
	}
	if err := notes.Set(noteAsked, time.Now().Format(time.RFC3339)); err != nil {
		return err
	}
	asking := httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{WroteRequest: func(httptrace.WroteRequestInfo) { failpoint.Point(failpoint.HandingOver) }})
	err = p.api.post(asking, "/switchover", map[string]string{"leader": from, "candidate": to})
	if refused, ok := errors.AsType[*refusal](err); ok && !strings.Contains(refused.text, "status unknown") { // "status unknown" only means that the switchover is slow
		return errors.Join(fmt.Errorf("switch over to %s: %w", to, err), notes.Set(noteAsked, ""))
	}
	unfinished := driver.Await(ctx, returnTimeout, func(ctx context.Context) error { return p.Finish(ctx, notes) })
	// If this member is no longer the primary, the switchover succeeded despite the error, and only the response was lost.
	if own, _ := p.api.ownStatus(ctx); err != nil && own != nil && own.isPrimary() {
		return fmt.Errorf("switch over to %s: %w", to, err)
	}
	return unfinished
}

// choose returns the names of this member and of its best successor. Both are empty if another member has already taken over.
func (p *patroni) choose(ctx context.Context) (from, to string, err error) {
	const timeout = 10 * time.Second
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	own, err := p.api.ownStatus(ctx)
	if err != nil {
		return "", "", err
	}
	c, err := p.api.survey(ctx, own, settings{})
	if err != nil {
		return "", "", err
	}
	if needed, err := c.needsSwitchover(); !needed {
		return "", "", err
	}
	replicas := c.byPriority()
	var reasons []string
	for i, err := range driver.Each(replicas, func(m *member) error { return p.ready(ctx, c, m) }) {
		if err == nil {
			return c.self.Name, replicas[i].Name, nil
		}
		reasons = append(reasons, err.Error())
	}
	return "", "", fmt.Errorf("no member can take over now: %s", cmp.Or(strings.Join(reasons, ", "), "there is no other"))
}

// ready returns an error unless m can take over as the leader immediately.
func (p *patroni) ready(ctx context.Context, c *cluster, m *member) error {
	const timeout = 2 * time.Second // short, because a switchover blocks writes until the successor has caught up
	if err := c.ineligible(m); err != nil {
		return err
	}
	return driver.Await(ctx, timeout, func(ctx context.Context) error {
		if now, err := p.api.status(ctx, m.URL); err != nil || !now.applied(c.leader.status.Log.Written) {
			return fmt.Errorf("%s is behind", m.Name)
		}
		return nil
	})
}

// Finish returns an error until a requested switchover has ended. Patroni does not show a pending switchover, so if this member is
// still the primary, Finish assumes for a while that the switchover is yet to begin.
func (p *patroni) Finish(ctx context.Context, notes driver.Notes) error {
	const beginsWithin = 40 * time.Second
	asked, err := time.Parse(time.RFC3339, notes.Get(noteAsked))
	if err != nil {
		return nil
	}
	own, err := p.api.ownStatus(ctx)
	switch {
	case err != nil:
		return err
	case !own.runs():
		return fmt.Errorf("PostgreSQL is %s after a switchover", own.State)
	case own.isPrimary() && time.Since(asked).Abs() < beginsWithin:
		return errors.New("a switchover has been asked for, and it is still the primary")
	case own.isPrimary():
		return nil
	}
	c, err := p.api.survey(ctx, own, settings{})
	if err == nil {
		err = c.leaderless()
	}
	if err == nil {
		err = c.detached(c.self)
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
		return fmt.Errorf("restart by Patroni: %w", err)
	}
	return nil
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
