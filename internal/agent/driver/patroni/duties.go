package patroni

import (
	"context"
	"errors"
	"slices"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/pg"
)

// A member's own file can override the parameters in /config, and the API does not show that file. So only SQL tells whether a successor
// would keep the leader's duties.

// candidates returns the members that can take over now, and lose no more slots than any other. The preferred member comes first.
func (c *cluster) candidates(w work) []*member {
	return slices.DeleteFunc(c.byPriority(), func(m *member) bool {
		return c.checkEligible(m) != nil || len(w.leftBehind(c, m)) > len(w.leastLoss(c))
	})
}

// askDuties compares members with the leader, whose next start is the given prediction. It returns no successors if the leader's
// settings cannot be read. It fails only if the choice depends on a server that has answered before, and is too slow now.
func (p *patroni) askDuties(ctx context.Context, c *cluster, members []*member, next *pg.Prediction) (all []driver.Successor, slow error) {
	type answer struct {
		pg.PrimarySettings
		err, slow error
	}
	ctx, cancel := driver.PeerContext(ctx)
	defer cancel()
	answers := driver.Each(append([]*member{c.self}, members...), func(m *member) (a answer) {
		a.err = p.withSQL(c, m, func(client *pg.Client) (err error) {
			a.PrimarySettings, err = client.PrimarySettings(ctx)
			return err
		})
		if a.err == nil {
			p.toldDuties.Store(m.Name, true)
		} else if _, before := p.toldDuties.Load(m.Name); before && errors.Is(a.err, context.DeadlineExceeded) {
			a.slow = driver.SlowError("PostgreSQL on " + m.Name + " has not told its settings in time")
		}
		return a
	})
	if answers[0].err != nil {
		return nil, answers[0].slow
	}
	own, managed := answers[0].After(next), c.settings.synchronous()
	matters := own.HasDuties(managed)
	for i, theirs := range answers[1:] {
		s := driver.Successor{ID: members[i].Name, Unknown: theirs.err != nil && matters}
		if theirs.err == nil {
			s.Drops = own.DroppedBy(theirs.PrimarySettings, managed)
		}
		all, slow = append(all, s), errors.Join(slow, theirs.slow)
	}
	if best := driver.BestSuccessors(all); len(best) == 0 || !best[0].Unknown {
		return all, nil
	}
	return all, slow
}

// passedOver returns the candidates that keep fewer of the leader's duties than another.
func (p *patroni) passedOver(ctx context.Context, c *cluster, w work) (map[string]bool, error) {
	members := c.candidates(w)
	if len(members) < 2 {
		return nil, nil
	}
	next, _ := p.predictOwn(ctx, c, nil) // without the files, the running settings count
	all, err := p.askDuties(ctx, c, members, next)
	worse := map[string]bool{}
	for _, s := range all {
		worse[s.ID] = true
	}
	for _, s := range driver.BestSuccessors(all) {
		delete(worse, s.ID)
	}
	return worse, err
}
