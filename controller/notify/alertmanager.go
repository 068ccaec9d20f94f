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
	// silenceFor is how long a silence lasts that nobody extends, and extendBefore how long before its end it is extended.
	silenceFor   = 20 * time.Minute
	extendBefore = 10 * time.Minute
	// silenceAfter is how long a silence outlives its batch: alerts need a while to see that a node is back.
	silenceAfter = 2 * time.Minute
	// maxSilenced bounds the nodes of one silence.
	maxSilenced = 2000
)

// silenceBatch sees to it that the nodes in open batches of a run are silenced, and only they. While the run waits for a person, no silence is
// made or extended: nothing is done about these nodes, and somebody has to hear of them. The delivery stays until no batch is open and no silence
// outlives it for long, so that the next leader knows of the run.
func (q *queue) silenceBatch(ctx context.Context, e *entry, d *record.Delivery) (time.Time, error) {
	run, err := q.n.store.Run(ctx, d.RunID)
	if err != nil {
		return time.Time{}, err
	}
	nodes, size, err := q.inBatches(ctx, &run)
	if err != nil {
		return time.Time{}, err
	}
	still := standsStill(&run)
	after := silenceAfter
	if run.Hold != nil && run.Hold.Overdue != "" { // its node is not about to come back
		nodes, after = nil, time.Second
	}
	extend, failed := q.silenceOnly(ctx, e, d, nodes, still, after)
	switch {
	case ctx.Err() != nil:
		return time.Time{}, ctx.Err()
	case failed == nil:
	case size == 0 && e.endsSince.IsZero():
		e.endsSince = time.Now()
	case size == 0 && time.Since(e.endsSince) >= silenceFor: // whatever there was has ended by itself
		failed = nil
	}
	if failed != nil {
		e.searched = false // the call may have had an effect all the same
		if d.Attempts == 0 {
			d.SinceTS = q.n.clock.Now()
		}
		next, err := q.failed(ctx, e, d, failed)
		if soon := time.Now().Add(silenceAfter); next.After(soon) {
			next = soon // somebody may be paged in vain, or not be paged
		}
		return next, err
	}
	if size == 0 {
		return time.Time{}, q.delivered(ctx, e, d, d.Until)
	}
	e.endsSince = time.Time{}
	if d.Attempts > 0 {
		d.Attempts, d.Reason = 0, ""
		if err := q.save(ctx, d); err != nil {
			return time.Time{}, err
		}
	}
	if still { // the event with which it continues wakes the queue
		return time.Now().Add(silenceFor), nil
	}
	next := time.Now().Add(extend)
	if len(nodes) < size { // the others are about to enter the batch, or have failed
		if soon := time.Now().Add(e.backoff.Next()); soon.Before(next) {
			next = soon
		}
	}
	return next, nil
}

// silenceOnly has the silences of a run be one for these nodes: what else there is ends after a while. It returns when that one has to be extended. If
// the run stands still, none is made or extended. The times of silences are by the clock of Alertmanager.
func (q *queue) silenceOnly(ctx context.Context, e *entry, d *record.Delivery, nodes []string, still bool, after time.Duration) (extend time.Duration, failed *sendError) {
	failed = q.findSilences(ctx, e)
	if failed != nil {
		return 0, failed
	}
	now := q.hook.theirNow()
	wanted := q.hook.silenceOf(d, nodes, now)
	var kept *silence
	for i := range e.silences {
		s := &e.silences[i]
		if len(nodes) > 0 && kept == nil && s.EndsAt.After(now) && s.silencesAs(&wanted) {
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
	if len(nodes) == 0 || still {
		return extend, nil
	}
	if kept == nil {
		e.silences = append(slices.DeleteFunc(e.silences, func(s silence) bool { return !s.EndsAt.After(now) }), wanted)
		kept = &e.silences[len(e.silences)-1]
	}
	return extend, q.silenceUntil(ctx, e, kept, now.Add(silenceFor))
}

// silenceUntil makes a silence, or changes its end.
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

// findSilences finds the silences of a run that earlier leaders have made, or a call that got no answer. They are read once in a term, and again
// after a call that failed.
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

// inBatches are the nodes that go through open batches of a run, by name, and how many these batches have.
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

// silenceOf is the silence of nodes in a batch. It has begun already: Alertmanager takes the time at which it gets it instead, and never waits.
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
