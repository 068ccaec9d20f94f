package mongodb

import (
	"cmp"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

// writesHistory holds what earlier status checks have seen of the primary.
type writesHistory struct {
	primary  string    // the last primary that this member has known
	answered string    // the last primary that has answered as writable
	silentAt *position // this member's commit point at the previous status check, if the primary did not answer then
	commits  driver.Stall[position]
}

const pausedForHandOver = "Writes are paused for a hand-over."

// judgeWrites reports whether the set takes writes with {w: "majority"}, and updates the history. The argument handingOver is true
// while this member's hand-over is under way.
func judgeWrites(a answers, h *writesHistory, handingOver bool, now time.Time, f *driver.Facts) {
	own, s := a.Own, newSet(a.View.Config, a.Own.Me)
	h.primary = cmp.Or(own.Primary, h.primary)
	silentAt := h.silentAt
	h.silentAt = nil
	switch primary := cmp.Or(a.Primary.Hello, own); {
	case a.ViewError != "" || a.Listed || primary.SetName != own.SetName:
	case primary.Writable:
		h.answered = primary.Me
		s.judgeCommits(a, primary, h, now, f)
	case primary.leads() && handingOver:
		f.WritesDown(reason.New(record.ReasonWritesPaused, pausedForHandOver))
	case primary.leads():
		f.WritesDown(reason.New(record.ReasonRoleMoving, "The primary %s is stepping down, or has just been elected.", reason.Named(primary.Me)))
	case a.Primary.Error != "" && handingOver: // the successor may have hung before its own agent saw it as the primary
		f.WritesDown(reason.New(record.ReasonPrimaryLost, "The new primary %s does not answer.", blame(own.Primary, askError{a.Primary})).
			Advise("Bring that member back, or wait until the others elect a primary."))
	case a.Primary.Error != "" && own.Primary == h.answered:
		h.silentAt = new(own.LastWrite.Majority)
		s.judgeUnresponsivePrimary(a, silentAt, f)
	case own.Primary == "" && s.self.votes():
		s.judgeElection(a, h.primary == own.Me || h.answered == own.Me || handingOver, handingOver, f)
	}
}

// judgeCommits judges a primary that reports itself as writable.
func (s *set) judgeCommits(a answers, primary *hello, h *writesHistory, now time.Time, f *driver.Facts) {
	written, committed := primary.LastWrite.OpTime, primary.LastWrite.Majority
	stalled := h.commits.Observe(!committed.Time.IsZero() && !committed.reaches(written), committed, now)
	switch locked, known := a.Activity.Locked[primary.Me]; {
	case locked:
		name := reason.Text("server")
		if primary.Me != "" {
			name = reason.Errorf("%s", reason.Named(primary.Me))
		}
		f.WritesDown(driver.WorkReason(record.WorkLock, reason.Errorf("The primary %w is locked with fsyncLock.", name).Advise(unlockAdvice)))
	case stalled >= driver.StalledAfter:
		sound := count(s.all, func(m member) bool { return m.acknowledges() && a.voterState(m.Host) == "" })
		f.WritesDown(reason.New(record.ReasonTooFewReplicas, "Writes with w: majority are stalled, because fewer than %d members confirm them.%w",
			s.writeMajority(), s.describeUnhealthyVoters(a, member.acknowledges)).Lacking(max(0, s.writeMajority()-sound)).
			Advise("Bring back the secondaries that are down, locked or behind. rs.status() on the primary shows their state."))
	case known && written.since(committed) <= driver.StalledAfter:
		f.WritesUp()
	}
}

// judgeUnresponsivePrimary judges a primary that has stopped answering, before the set has noticed. That counts as an outage only if a
// majority of the voters still answers, and no new commits arrive. The argument "before" is writesHistory.silentAt.
func (s *set) judgeUnresponsivePrimary(a answers, before *position, f *driver.Facts) {
	_, heard := a.Activity.Locked[a.Own.Primary]
	switch {
	case before != nil && a.Own.LastWrite.Majority.since(*before) >= driver.StalledAfter:
		f.WritesUp()
	case !heard && len(a.Activity.Locked) >= s.majority():
		f.WritesDown(reason.New(record.ReasonPrimaryLost, "The primary %s does not answer.", blame(a.Own.Primary, askError{a.Primary})).
			Advise("The other members elect a new primary after the election timeout."))
	}
}

// judgeElection judges a voter that sees no primary. The voter may only be cut off, so the voters that it cannot ask must be too few
// to elect a primary. The last primary needs no such proof, because a successor's report overrules its own.
func (s *set) judgeElection(a answers, wasPrimary, handingOver bool, f *driver.Facts) {
	silent := 0
	for _, r := range a.Voters {
		if r.Hello == nil && !r.Refused {
			silent++
		}
	}
	down := func(m member) bool { return a.Voters[m.Host].down() }
	switch {
	case a.othersKnowPrimary(), silent >= s.majority() && !wasPrimary:
	case s.missingVotes(a) > 0:
		f.WritesDown(reason.New(record.ReasonNoQuorum, "The set has no primary, and an election needs %d voters.%w", s.majority(), s.describeUnhealthyVoters(a, down)).
			Lacking(s.missingVotes(a)).
			Advise("Bring back the missing members. The set then elects a primary by itself."))
	case handingOver:
		f.WritesDown(reason.New(record.ReasonWritesPaused, pausedForHandOver+"%w", s.describeUnhealthyVoters(a, func(member) bool { return false })))
	default:
		f.WritesDown(reason.New(record.ReasonNoLeader, "The set has no primary.%w", s.describeUnhealthyVoters(a, down)).
			Advise("An election usually takes a few seconds. If it takes longer, check that a member with a priority above 0 is up to date and not frozen."))
	}
}

// describeUnhealthyVoters returns a sentence for each voter that cannot confirm writes. Each sentence begins with a space. The function
// matters says whose repair would help.
func (s *set) describeUnhealthyVoters(a answers, matters func(member) bool) *reason.Reason {
	var sentences []*reason.Reason
	for _, m := range filter(s.all, member.votes) {
		state, name := a.voterState(m.Host), reason.Named(m.Host)
		if state == "" {
			continue
		}
		if r, asked := a.Voters[m.Host]; asked && matters(m) {
			name = blame(m.Host, r.check(a.Own, m.Host))
		}
		sentences = append(sentences, reason.Errorf(" Member %s %s.", name, state))
	}
	return reason.Join(sentences, "")
}

// voterState says why a voter cannot confirm writes, as a sentence without its subject. It returns "" if the voter can.
func (a answers) voterState(host string) string {
	switch r, asked := a.Voters[host]; {
	case a.Activity.Locked[host]:
		return "is locked with fsyncLock"
	case r.Refused:
		return "is down"
	case asked && r.Hello == nil:
		return "does not answer"
	case r.LagProblem != "" || asked && !r.Hello.serves():
		return "is behind"
	}
	return ""
}
