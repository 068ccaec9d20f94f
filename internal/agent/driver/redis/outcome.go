package redis

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

// This file decides whether the pause of a hand-over under Sentinel may end. It sends no requests.

// sentinelView is what one Sentinel says about the group. If err is set, only the address is valid.
type sentinelView struct {
	address string
	group   *group
	named   string // the primary's address that the Sentinel gives to clients; it changes as soon as a replica has been promoted
	err     error
}

func (v sentinelView) failsOver() bool {
	return v.err == nil && flagged(v.group.Primary, "failover_in_progress")
}

// roleView is what one server says about itself.
type roleView struct {
	address, runID string
	primary        bool
	err            error
}

// survey holds the answers of one round of queries.
type survey struct {
	at        time.Time
	sentinels []sentinelView // the node's own Sentinel comes first
	servers   []roleView     // the successor if a Sentinel names one, and otherwise the candidates
	renamed   renames
}

// outcome says how a pause goes on. Without a stall or a successor, the server resumes writes as the primary.
type outcome struct {
	stall     *stall
	successor string
	warning   error
	answered  []string // the Sentinels that have answered
}

// stall is a reason to keep writes paused. The cause is a clause, and the advice consists of sentences.
type stall struct {
	cause  *reason.Reason
	advice string
}

func (s *stall) Error() string { return s.cause.Error() }

func (s *stall) Unwrap() error { return reason.New(record.ReasonWritesPaused, "%w", s.cause) }

var failingOver = &stall{cause: reason.Text("the Sentinels are failing over")}

const unpauseLoses = "CLIENT UNPAUSE on the old primary can lose every write that it accepts afterwards."

// usualPause is longer than the pause of a healthy hand-over.
const usualPause = 5 * time.Second

// looksDown reports whether a Sentinel may consider the server down by now, or is about to. A pause blocks the Sentinels' pings.
func (p *pause) looksDown(now time.Time) bool { return now.Sub(p.Since) > p.DownAfter*3/4 }

// mayPromote reports whether the hand-over can have caused a failover.
func (p *pause) mayPromote(now time.Time) bool { return p.asked || p.looksDown(now) }

// justAsked reports whether the requested failover is taking its usual course, so that the other Sentinels need not be asked.
func (p *pause) justAsked(now time.Time, own sentinelView) bool {
	return own.failsOver() && now.Sub(p.Since) < usualPause
}

// named returns the successor in the newest configuration of any Sentinel, or "". Another Sentinel counts only if a promotion has
// raised its epoch, because it may be outdated, or know this server under another address.
func (p *pause) named(views []sentinelView) string {
	named, newest := p.address, p.Epoch
	for _, v := range views {
		if v.err != nil {
			continue
		}
		if epoch := v.group.Primary.number("config-epoch"); epoch > newest || !slices.Contains(p.Sentinels, v.address) {
			named, newest = v.named, max(epoch, newest)
		}
	}
	if named == p.address {
		return ""
	}
	return named
}

// isGone reports whether nothing listens. A process that has ended has forgotten its unread requests.
func isGone(err error) bool { return errors.Is(err, syscall.ECONNREFUSED) }

func (p *pause) judge(s survey) outcome {
	if named := p.named(s.sentinels); named != "" {
		if successor := s.servers[0]; successor.primary && successor.runID != p.runID {
			return outcome{successor: named}
		}
		return outcome{stall: &stall{reason.Errorf("Sentinel names %s as the new primary, but that server has not confirmed its role", reason.Unfit(named)),
			"Bring that server back, or wait until the Sentinels promote another replica. " + unpauseLoses}}
	}
	o := outcome{stall: p.judgeSentinels(s)}
	for _, v := range s.sentinels {
		if v.err == nil {
			o.answered = append(o.answered, v.address)
		}
	}
	// A machine may never come back. Sentinel abandons a failover after its timeout, and demotes a replica that is promoted later.
	const margin = 30 * time.Second
	limit := p.Since.Add(p.DownAfter + p.FailoverTimeout + margin)
	switch doubt := p.mayStillAct(s); {
	case o.stall != nil || doubt == nil:
	case s.at.Before(limit):
		o.stall = &stall{doubt, fmt.Sprintf("Check that process. Unless a failover begins, the agent resumes writes at %s UTC at the latest. %s",
			limit.UTC().Format(time.TimeOnly), unpauseLoses)}
	default:
		o.warning = reason.Errorf("writes have resumed after Sentinel's failover-timeout, although %s", doubt).Advise("check that there is only one primary")
	}
	return o
}

// judgeSentinels returns why a Sentinel can still promote a replica, or nil.
func (p *pause) judgeSentinels(s survey) *stall {
	if at := slices.IndexFunc(s.sentinels, sentinelView.failsOver); at >= 0 {
		return p.explainFailover(s, s.sentinels[at])
	}
	promoted := slices.ContainsFunc(s.servers, func(v roleView) bool { return v.primary })
	if own := s.sentinels[0]; own.err != nil && (promoted || p.asked && !isGone(own.err)) {
		return &stall{reason.Errorf("the Sentinel at %s cannot be queried, and may still promote a replica", own.address),
			fmt.Sprintf("Bring that Sentinel back. If you cannot, stop it, and run SENTINEL FAILOVER %s on another Sentinel; that loses nothing while writes are paused. %s",
				p.Name, unpauseLoses)}
	}
	const election = 15 * time.Second
	for _, v := range s.sentinels {
		if v.err == nil && v.group.mayFailOver(p.Since.Add(p.DownAfter+election), s.at) {
			return &stall{cause: reason.Text("Sentinel considers the paused primary down, and may be about to fail over")}
		}
	}
	return nil
}

// mayStillAct names a process that may still act on a failover that no Sentinel reports. It returns nil if there is none.
func (p *pause) mayStillAct(s survey) *reason.Reason {
	for _, v := range s.servers {
		if v.primary {
			return reason.Errorf("replica %s has become a primary that no Sentinel names", reason.Named(v.address))
		} else if v.err != nil && !isGone(v.err) {
			return reason.Errorf("replica %s cannot be queried, and may still carry out a promotion", memberAfter(v.address, v.err))
		}
	}
	for _, v := range s.sentinels {
		if v.err != nil && !isGone(v.err) && !isRefusal(v.err) && p.looksDown(s.at) { // another Sentinel may have another password
			return reason.Errorf("the Sentinel at %s does not answer, and may have begun a failover", v.address)
		}
	}
	return nil
}

// explainFailover says why a Sentinel's failover has not promoted a replica yet.
func (p *pause) explainFailover(s survey, v sentinelView) *stall {
	at := slices.IndexFunc(s.servers, func(server roleView) bool {
		return slices.ContainsFunc(v.group.Replicas, func(f fields) bool { return flagged(f, "promoted") && f.address() == server.address })
	})
	if s.at.Sub(p.Since) < usualPause || at >= 0 && s.servers[at].primary {
		return failingOver
	}
	if at < 0 {
		return &stall{reason.Errorf("the Sentinel at %s has begun a failover, but has not chosen a replica", v.address), "See that Sentinel's log. " + unpauseLoses}
	}
	chosen, givesUp := s.servers[at], fmt.Sprintf("Sentinel can give up from %s UTC on. ", p.Since.Add(p.FailoverTimeout).UTC().Format(time.TimeOnly))
	if chosen.err != nil {
		return &stall{reason.Errorf("Sentinel is promoting replica %s, which cannot be queried", memberAfter(chosen.address, chosen.err)),
			"Bring that replica back. " + givesUp + unpauseLoses}
	}
	likely, repair := "Sentinel's user probably lacks a right", "Correct the rights of Sentinel's user; ACL LOG on the replica shows what is missing."
	if renamed := slices.DeleteFunc([]string{"CONFIG", "SLAVEOF", "CLIENT", "MULTI", "EXEC"}, func(name string) bool { return s.renamed[name] == "" }); len(renamed) > 0 {
		likely = "Sentinel probably does not know the new name of " + strings.Join(renamed, " or ")
		repair = fmt.Sprintf("Run SENTINEL SET %s rename-command %s NEW_NAME on each Sentinel.", p.Name, strings.Join(renamed, " NEW_NAME rename-command "))
	}
	return &stall{reason.Errorf("replica %s has not obeyed Sentinel's promotion, and %s", reason.Named(chosen.address), likely),
		fmt.Sprintf("%s Then run REPLICAOF NO ONE and CONFIG REWRITE on %s, under their new names if they have any. That loses nothing while the failover lasts. "+
			"%sAfter that, these commands can lose the writes that the replica accepts.",
			repair, chosen.address, givesUp)}
}
