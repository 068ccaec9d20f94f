package mongodb

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/agent/internal/driver"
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
	case a.ViewError != "" || primary.SetName != own.SetName:
	case primary.Writable:
		h.answered = primary.Me
		s.judgeCommits(a, primary, h, now, f)
	case primary.leads() && handingOver:
		f.WritesDown(pausedForHandOver, "")
	case primary.leads():
		f.WritesDown(fmt.Sprintf("The primary %s is stepping down, or has just been elected.", primary.Me), "")
	case a.Primary.Error != "" && handingOver: // the successor may have hung before its own agent saw it as the primary
		f.WritesDown(fmt.Sprintf("The new primary %s does not answer.", own.Primary), "Bring that member back, or wait until the others elect a primary.")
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
		f.WritesDown(fmt.Sprintf("The primary %s is locked with fsyncLock.", cmp.Or(primary.Me, "server")), unlockAdvice)
	case stalled >= driver.StalledAfter:
		f.WritesDown(fmt.Sprintf("Writes with w: majority are stalled, because fewer than %d members confirm them.%s", s.writeMajority(), s.describeUnhealthyVoters(a)),
			"Bring back the secondaries that are down, locked or behind. rs.status() on the primary shows their state.")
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
		f.WritesDown(fmt.Sprintf("The primary %s does not answer.", a.Own.Primary), "The other members elect a new primary after the election timeout.")
	}
}

// judgeElection judges a voter that sees no primary. The voter may only be cut off, so the voters that it cannot ask must be too few
// to elect a primary. The last primary needs no such proof, because a successor's report overrules its own.
func (s *set) judgeElection(a answers, wasPrimary, handingOver bool, f *driver.Facts) {
	answering, silent := 1, 0
	for _, r := range a.Voters {
		switch {
		case r.Hello != nil && r.Hello.Primary != "" && r.Hello.Primary != a.Own.Me:
			return
		case r.Hello != nil:
			answering++
		case !r.Refused:
			silent++
		}
	}
	switch {
	case silent >= s.majority() && !wasPrimary:
	case answering < s.majority():
		f.WritesDown(fmt.Sprintf("The set has no primary, and an election needs %d voters.%s", s.majority(), s.describeUnhealthyVoters(a)),
			"Bring back the missing members. The set then elects a primary by itself.")
	case handingOver:
		f.WritesDown(pausedForHandOver+s.describeUnhealthyVoters(a), "")
	default:
		f.WritesDown("The set has no primary."+s.describeUnhealthyVoters(a),
			"An election usually takes a few seconds. If it takes longer, check that a member with a priority above 0 is up to date and not frozen.")
	}
}

// describeUnhealthyVoters returns a sentence for each voter that cannot confirm writes. Each sentence begins with a space.
func (s *set) describeUnhealthyVoters(a answers) string {
	var text strings.Builder
	for _, m := range filter(s.all, member.votes) {
		var state string
		switch r, asked := a.Voters[m.Host]; {
		case a.Activity.Locked[m.Host]:
			state = "is locked with fsyncLock"
		case r.Refused:
			state = "is down"
		case asked && r.Hello == nil:
			state = "does not answer"
		case r.LagProblem != "" || asked && !r.Hello.serves():
			state = "is behind"
		default:
			continue
		}
		fmt.Fprintf(&text, " Member %s %s.", m.Host, state)
	}
	return text.String()
}
