// Package announce decides which findings and outages hooks hear of, and when. It has no clock, and does no I/O.
//
// Track follows each finding of a cluster from its beginning to its end. An Outbox compares the result with what one hook has heard, and
// plans the messages. All that a new leader needs is in the announcements, so nothing is queued.
package announce

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/internal/condition"
	"github.com/replicante-io/playbooks/internal/outage"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
)

const (
	// settle is how long a new finding waits for the report of its cause, which may come from another node. An outage does not wait.
	settle = 3 * time.Second
	// afterCause replaces settle if the finding's cause has just ended, because its effects often end a moment later.
	afterCause = 30 * time.Second
	// hold is how long a finding must stay away before that is announced.
	hold = 8 * time.Second
	// quiet replaces hold for a finding that has returned within this time.
	quiet = 15 * time.Minute
	// maxEnded limits the ended announcements of one cluster. The oldest are dropped.
	maxEnded = 200
)

// Track returns the announcements of a cluster after a new judgement. The argument ended has the outages that have ended since the previous
// one. Track changes none of its arguments.
func Track(facts *condition.Facts, previous, next *record.ConditionRecord, ended []outage.Ended) []record.Announcement {
	t := tracker{facts: facts, previous: previous, next: next}
	t.all = slices.DeleteFunc(slices.Clone(previous.Announcements), func(a record.Announcement) bool { return a.Events != nil })
	t.found = slices.DeleteFunc(slices.Clone(next.Problems()), func(f record.ClusterFinding) bool {
		return f.Code == record.FindingNodeDisabled // a person has just done that
	})
	for i := range t.all {
		if a := &t.all[i]; a.Change != record.FindingEnded {
			t.followCause(a)
		}
	}
	for i := range t.found {
		if f := &t.found[i]; f.ExplainedBy == "" && t.open(f) == nil {
			t.begin(f)
		}
	}
	kept := trackOutages(previous.Announcements, next.Outages, ended, facts.At)
	for _, a := range t.all {
		if t.advance(&a) {
			kept = append(kept, a)
		}
	}
	return dropOldest(kept)
}

// Waits reports whether the mere passing of a few seconds may change an announcement.
func Waits(all []record.Announcement) bool {
	return slices.ContainsFunc(all, func(a record.Announcement) bool { return a.Revision == 0 || a.BetterSince != nil })
}

type tracker struct {
	facts          *condition.Facts
	previous, next *record.ConditionRecord
	found          []record.ClusterFinding
	all            []record.Announcement
}

func sameKind(a, b *record.ClusterFinding) bool  { return a.Code == b.Code && a.Shard == b.Shard }
func sameCause(a, b *record.ClusterFinding) bool { return sameKind(a, b) && a.CauseID() == b.CauseID() }

// overlap reports whether two findings of one kind share a node, or are both about the whole cluster.
func overlap(a, b *record.ClusterFinding) bool {
	return sameKind(a, b) && (len(a.Nodes) == 0 || slices.ContainsFunc(a.Nodes, b.Concerns))
}

// open returns the announcement of a finding's cause, or nil if there is none that has not ended.
func (t *tracker) open(f *record.ClusterFinding) *record.Announcement {
	for i := range t.all {
		if a := &t.all[i]; a.Change != record.FindingEnded && sameCause(&a.Finding, f) {
			return a
		}
	}
	return nil
}

// followCause lets an announcement go on if its nodes now give another cause for the same problem.
func (t *tracker) followCause(a *record.Announcement) {
	if slices.ContainsFunc(t.found, func(f record.ClusterFinding) bool { return sameCause(&a.Finding, &f) }) {
		return
	}
	for i := range t.found {
		if f := &t.found[i]; overlap(&a.Finding, f) && t.open(f) == nil {
			a.Finding.Data = f.Data
			return
		}
	}
}

func (t *tracker) begin(f *record.ClusterFinding) {
	now := t.facts.At
	a := record.Announcement{ID: fmt.Sprintf("%s-%d", f.ID, now.UnixMilli()), Finding: *f, TS: now.Add(settle),
		Key: string(f.Code) + "-" + record.SubjectOf(f.Shard+"/"+f.CauseID())}
	if slices.ContainsFunc(t.previous.Findings, func(old record.ClusterFinding) bool { return old.ExplainedBy != "" && overlap(f, &old) }) {
		a.TS = now.Add(afterCause)
		if f.Rank == record.RankWrites { // it takes over when the end of its cause is announced
			a.TS = now.Add(hold)
		}
	}
	t.all = append(t.all, a)
}

// advance compares an announcement with the facts, and reports whether it is still needed.
func (t *tracker) advance(a *record.Announcement) bool {
	now := t.facts.At
	if a.Change == record.FindingEnded {
		return now.Sub(a.TS) < quiet && len(t.facts.Nodes) > 0 || len(a.Listeners) > 0
	}
	current, exists := t.observe(a)
	switch {
	case a.Revision == 0 && !current.unexplained:
		return false
	case a.Revision == 0:
		if waitsForCause := a.TS.Sub(now) <= settle; !now.Before(a.TS) || waitsForCause && current.Rank == record.RankWrites {
			a.Returned = slices.ContainsFunc(t.all, func(old record.Announcement) bool {
				return old.Change == record.FindingEnded && now.Sub(old.TS) < quiet && sameCause(&old.Finding, &a.Finding) && overlap(&old.Finding, &a.Finding)
			})
			t.revise(a, record.FindingBegan, current)
			a.BeganTS = now
		}
	case exists && current.unexplained && exceeds(current.state, stateOf(a)):
		a.Returned = a.Returned || a.Change == record.FindingBetter && now.Sub(a.TS) < quiet
		t.revise(a, record.FindingWorse, current)
	case exists && !exceeds(stateOf(a), current.state):
		a.BetterSince = nil
	default:
		t.improve(a, current, exists)
	}
	return true
}

// improve announces that a finding is better or over, once that has lasted.
func (t *tracker) improve(a *record.Announcement, current observed, exists bool) {
	now, wait := t.facts.At, hold
	left := len(t.facts.Nodes) == 0 || len(a.Finding.Nodes) > 0 && !slices.ContainsFunc(a.Finding.Nodes, func(id string) bool { return !t.facts.HasLeft(id) })
	if a.Returned {
		wait = quiet
	}
	a.BetterSince = cmp.Or(a.BetterSince, &now)
	switch {
	case now.Sub(*a.BetterSince) < wait && (exists || !left):
	case exists:
		before := a.Finding.Explanation.Headline
		t.revise(a, record.FindingBetter, current)
		a.Before, a.Returned = before, false
	default:
		a.Revision, a.Change, a.TS, a.Before, a.BetterSince, a.NodesLeft = a.Revision+1, record.FindingEnded, *a.BetterSince, "", nil, left
	}
}

func (t *tracker) revise(a *record.Announcement, change record.FindingChange, current observed) {
	shown := text.ForCondition(record.Condition{Cluster: t.next.Cluster, Findings: append([]record.ClusterFinding{current.ClusterFinding}, current.effects...)},
		t.facts.At).Findings[0]
	shown.Nodes, shown.MoreNodes, shown.ExplainedBy = current.Nodes, 0, ""
	a.Finding, a.Outages = shown, current.outages
	a.Revision, a.Change, a.TS, a.Before, a.BetterSince = a.Revision+1, change, t.facts.At, "", nil
}

// dropOldest applies maxEnded. It first drops what no hook waits for.
func dropOldest(all []record.Announcement) []record.Announcement {
	ended := 0
	for i := range all {
		if all[i].Change == record.FindingEnded {
			ended++
		}
	}
	for _, evenAwaited := range []bool{false, true} {
		all = slices.DeleteFunc(all, func(a record.Announcement) bool {
			drops := ended > maxEnded && a.Change == record.FindingEnded && (evenAwaited || len(a.Listeners) == 0)
			if drops {
				ended--
			}
			return drops
		})
	}
	return all
}
