package notify

import (
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

const (
	// A silence lasts for silenceFor, and is extended when only extendBefore remains.
	silenceFor   = 20 * time.Minute
	extendBefore = 10 * time.Minute
	// silenceAfter is how long a silence outlives its batch: alerts take a while to resolve after a node is back.
	silenceAfter = 2 * time.Minute
	// maxSilenced limits the number of nodes in one silence.
	maxSilenced = 2000
)

// silenceBatch silences exactly the nodes in a run's open batches. While the run waits for an operator, silences are neither created
// nor extended, because nothing is working on those nodes and their alerts should fire.
//
// The delivery record is kept until all batches are closed and their silences are about to end, so that a new leader can continue.
func (q *queue) silenceBatch(ctx context.Context, e *entry, d *record.Delivery) (time.Time, error) {
	run, err := q.n.store.Run(ctx, d.RunID)
	if err != nil {
		return time.Time{}, err
	}
	nodes, size, err := q.inBatches(ctx, &run)
	if err != nil {
		return time.Time{}, err
	}
	waitsForPerson := runWaitsForPerson(&run)
	after := silenceAfter
	// The node of an overdue hold is unlikely to come back soon. During an outage, the datastore's own alerts must fire.
	if run.Hold != nil && run.Hold.Overdue != "" || run.Writes.Alarmed() {
		nodes, after = nil, time.Second
	}
	extend, failed := q.silenceOnly(ctx, e, d, nodes, waitsForPerson, after)
	switch {
	case ctx.Err() != nil:
		return time.Time{}, ctx.Err()
	case failed == nil:
	case size == 0 && e.endsSince.IsZero():
		e.endsSince = time.Now()
	case size == 0 && time.Since(e.endsSince) >= silenceFor: // any silences have expired by now
		failed = nil
	}
	if failed != nil {
		e.searched = false // the failed call may still have taken effect
		if d.Attempts == 0 {
			d.SinceTS = q.n.clock.Now()
		}
		next, err := q.failed(ctx, e, d, failed)
		if soon := time.Now().Add(silenceAfter); next.After(soon) {
			next = soon // retry soon, because a wrong silence causes a needless or a missed page
		}
		return next, err
	}
	if size == 0 {
		q.rememberSilences(e)
		return time.Time{}, q.delivered(ctx, e, d, d.Until)
	}
	e.endsSince = time.Time{}
	if d.Attempts > 0 {
		d.Attempts, d.Reason = 0, ""
		if err := q.save(ctx, d); err != nil {
			return time.Time{}, err
		}
	}
	// A long delay is safe here, because the run's next event wakes the queue.
	if waitsForPerson {
		return time.Now().Add(silenceFor), nil
	}
	next := time.Now().Add(extend)
	if len(nodes) < size { // the other nodes are about to enter the batch, or have failed
		if soon := time.Now().Add(e.backoff.Next()); soon.Before(next) {
			next = soon
		}
	}
	return next, nil
}

// silenceOnly keeps one silence for the given nodes, and shortens the run's other silences. The argument after says how much
// longer those other silences last. The argument waitsForPerson is true if the run waits for an operator. No silence is then created or
// extended. The result is the delay until the silence must be extended. All times use Alertmanager's clock.
func (q *queue) silenceOnly(ctx context.Context, e *entry, d *record.Delivery, nodes []string, waitsForPerson bool, after time.Duration) (extend time.Duration, failed *sendError) {
	failed = q.findSilences(ctx, e)
	if failed != nil {
		return 0, failed
	}
	now := q.hook.receiverNow()
	wanted := q.hook.silenceOf(d, nodes, now)
	var kept *silence
	for i := range e.silences {
		s := &e.silences[i]
		if len(nodes) > 0 && kept == nil && s.EndsAt.After(now) && s.sameMatchers(&wanted) {
			kept = s
		} else if soon := now.Add(after); s.EndsAt.After(soon) {
			failed = q.silenceUntil(ctx, e, s, soon)
			if failed != nil {
				return 0, failed
			}
		}
	}
	extend = silenceFor - extendBefore
	if kept != nil && kept.EndsAt.Sub(now) > extendBefore {
		return kept.EndsAt.Sub(now) - extendBefore, nil
	}
	if len(nodes) == 0 || waitsForPerson {
		return extend, nil
	}
	if kept == nil {
		e.silences = append(slices.DeleteFunc(e.silences, func(s silence) bool { return !s.EndsAt.After(now) }), wanted)
		kept = &e.silences[len(e.silences)-1]
	}
	return extend, q.silenceUntil(ctx, e, kept, now.Add(silenceFor))
}

// silenceUntil creates a silence, or changes its end time.
func (q *queue) silenceUntil(ctx context.Context, e *entry, s *silence, end time.Time) *sendError {
	s.EndsAt = end
	id, failed := q.hook.putSilence(ctx, s)
	if ctx.Err() != nil {
		return failed
	}
	q.n.config.Result(q.hook.Name, failed == nil)
	if failed == nil {
		s.ID = id
		q.answered(e, true)
		e.backoff.Reset()
	}
	return failed
}

// findSilences loads a run's existing silences, which an earlier leader or an unanswered call may have created. The list is read
// once per term, and again after a failed call.
func (q *queue) findSilences(ctx context.Context, e *entry) *sendError {
	if e.searched {
		return nil
	}
	q.finding.Lock()
	defer q.finding.Unlock()
	if q.earlier == nil || e.silences != nil {
		found, failed := q.hook.listSilences(ctx)
		if failed != nil {
			if ctx.Err() == nil {
				q.n.config.Result(q.hook.Name, false)
			}
			return failed
		}
		if q.earlier == nil {
			q.earlier = found
		}
		q.earlier[e.run] = found[e.run]
	}
	e.silences, e.searched = q.earlier[e.run], true
	delete(q.earlier, e.run)
	return nil
}

// rememberSilences keeps the silences of an entry that is about to leave the queue. They outlive their batch, and an alarm must
// still be able to end them.
func (q *queue) rememberSilences(e *entry) {
	if !e.searched {
		return
	}
	q.finding.Lock()
	defer q.finding.Unlock()
	q.earlier[e.run] = e.silences
	e.silences, e.searched = nil, false
	now := q.hook.receiverNow()
	maps.DeleteFunc(q.earlier, func(_ string, silences []silence) bool {
		return !slices.ContainsFunc(silences, func(s silence) bool { return s.EndsAt.After(now) })
	})
}

// inBatches returns the sorted running nodes of a run's open batches, and the total size of those batches.
func (q *queue) inBatches(ctx context.Context, run *record.Run) (nodes []string, size int, err error) {
	if run.State.Final() {
		return nil, 0, nil
	}
	for i := range run.Stages {
		for _, group := range run.Stages[i].Groups {
			if group.State != record.GroupIdle {
				size += group.Size
			}
		}
	}
	if size == 0 {
		return nil, 0, nil
	}
	running, _, err := q.n.store.RunNodes(ctx, run.ID, []record.NodeState{record.NodeRunning}, store.Page{Limit: maxSilenced})
	for i := range running {
		nodes = append(nodes, running[i].Node)
	}
	return nodes, min(size, maxSilenced), err
}

// silenceOf builds the silence for the nodes of a batch. Its start is in the past, so that Alertmanager activates it on receipt.
func (h *hook) silenceOf(d *record.Delivery, nodes []string, now time.Time) silence {
	names := make([]string, len(nodes))
	for i, node := range nodes {
		names[i] = regexp.QuoteMeta(node)
	}
	values := strings.NewReplacer("{cluster}", regexp.QuoteMeta(d.Cluster), "{node}", "("+strings.Join(names, "|")+")")
	s := silence{StartsAt: now.Add(-time.Minute), CreatedBy: silencer,
		Comment: fmt.Sprintf("%s%s of playbook %s works on these nodes of cluster %s", silencedRun, d.RunID, d.Playbook, d.Cluster)}
	for _, label := range slices.Sorted(maps.Keys(h.Matchers)) {
		s.Matchers = append(s.Matchers, silenceMatcher{Name: label, Value: values.Replace(h.Matchers[label]), IsRegex: true, IsEqual: true})
	}
	return s
}
