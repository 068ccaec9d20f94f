package patroni

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http/httptrace"
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/agent/internal/driver"
	"github.com/replicante-io/playbooks/internal/failpoint"
)

// noteAsked is when a switchover was asked for. Patroni goes on with it, whatever happens to the agent.
const noteAsked = "switchover"

// HandOver asks for a switchover, and returns when this member follows the new leader. Patroni stops the primary cleanly, which first sends all
// that it has written to its replicas.
func (p *patroni) HandOver(ctx context.Context, notes driver.Notes) error {
	const choosePatience, returnPatience = time.Minute, 10 * time.Minute
	var from, to string
	err := driver.Await(ctx, choosePatience, func(ctx context.Context) (err error) {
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
	if said, ok := errors.AsType[*refusal](err); ok && !strings.Contains(said.text, "status unknown") { // that only means that it takes long
		return errors.Join(fmt.Errorf("switch over to %s: %w", to, err), notes.Set(noteAsked, ""))
	}
	unfinished := driver.Await(ctx, returnPatience, func(ctx context.Context) error { return p.Finish(ctx, notes) })
	if own, _ := p.api.ownStatus(ctx); err != nil && own != nil && own.isPrimary() { // otherwise only the answer was lost
		return fmt.Errorf("switch over to %s: %w", to, err)
	}
	return unfinished
}

// choose returns the name of this member, and that of the best one to take over. The latter is "" if another member has taken over.
func (p *patroni) choose(ctx context.Context) (from, to string, err error) {
	const patience = 10 * time.Second
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	own, err := p.api.ownStatus(ctx)
	if err != nil {
		return "", "", err
	}
	c, err := p.api.survey(ctx, own, settings{})
	if err != nil {
		return "", "", err
	}
	if err := c.leaderless(); err != nil || own.runs() && !own.isPrimary() {
		return "", "", err
	}
	if err := c.busy(); err != nil {
		return "", "", err
	}
	if c.leader != c.self {
		return "", "", errors.New("it is a primary without the leader lock")
	}
	replicas := c.replicas()
	slices.SortStableFunc(replicas, func(a, b *member) int { return cmp.Compare(b.priority(), a.priority()) })
	var reasons []string
	for i, err := range driver.Each(replicas, func(m *member) error { return p.ready(ctx, c, m) }) {
		if err == nil {
			return c.self.Name, replicas[i].Name, nil
		}
		reasons = append(reasons, err.Error())
	}
	return "", "", fmt.Errorf("no member can take over now: %s", cmp.Or(strings.Join(reasons, ", "), "there is no other"))
}

// ready returns why a member cannot take over at once, or nil.
func (p *patroni) ready(ctx context.Context, c *cluster, m *member) error {
	const patience = 2 * time.Second // it has to be this close, because nothing is written until it has applied all
	if err := c.unfit(m); err != nil {
		return err
	}
	return driver.Await(ctx, patience, func(ctx context.Context) error {
		if now, err := p.api.status(ctx, m.URL); err != nil || !now.applied(c.leader.status.Log.Written) {
			return fmt.Errorf("%s is behind", m.Name)
		}
		return nil
	})
}

// Finish waits for the end of a switchover. Patroni does not show one that is pending, so a member that still leads is given some time to begin.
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

// Restart has Patroni restart PostgreSQL. It waits while Patroni is busy with the member, or is itself being started.
func (p *patroni) Restart(ctx context.Context) error {
	const patience = 2 * time.Minute
	var result error
	busy := driver.Await(ctx, patience, func(asking context.Context) error {
		conditions, err := p.restartConditions(asking)
		if err != nil || conditions == nil {
			return err
		}
		result = p.api.post(ctx, "/restart", conditions) // it answers when the restart is over, however long that takes
		switch said, ok := errors.AsType[*refusal](result); {
		case !ok:
		case said.text == "postgres is still starting", said.text == "restart already in progress":
			result = nil
		case strings.HasSuffix(said.text, "already in progress"):
			result = nil
			return said
		}
		return nil
	})
	if err := cmp.Or(busy, result); err != nil {
		return fmt.Errorf("restart by Patroni: %w", err)
	}
	return nil
}

// restartConditions returns the arguments of a restart, or nil if Patroni starts the server by itself. A server that is down must not be
// restarted by the API: that would start a former leader as a primary, without the lock.
func (p *patroni) restartConditions(ctx context.Context) (map[string]string, error) {
	own, err := p.api.ownStatus(ctx)
	switch {
	case err != nil:
		return nil, err
	case own.Role == "replica" && (own.runs() || own.State == stateUnknown):
		return map[string]string{"role": "replica"}, nil // it may be promoted at any moment
	case own.State == stateUnknown:
		return nil, errors.New("it is the primary, and does not answer Patroni")
	case !own.runs() && own.Pause:
		return nil, errors.New("PostgreSQL is down, and Patroni does not start it while it is paused")
	case !own.runs():
		return nil, nil
	}
	c, err := p.api.survey(ctx, own, settings{})
	if err != nil {
		return nil, err
	}
	if c.leader != c.self || len(c.heirs(c.replicas())) > 0 {
		return nil, errors.New("it has become the primary, and has to hand its role over first")
	}
	return map[string]string{}, nil
}
