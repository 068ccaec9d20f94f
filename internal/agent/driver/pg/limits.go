package pg

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

// LimitNames lists the settings that must be at least as high on a standby as on its primary.
var LimitNames = []string{"max_connections", "max_locks_per_transaction", "max_prepared_transactions", "max_wal_senders", "max_worker_processes"}

// listLimits reports the limits. If the files are unknown, a limit counts as unchanged unless it waits for a restart.
func (p *Prediction) listLimits() {
	for _, name := range LimitNames {
		before, err := strconv.ParseInt(p.server.Running(name), 10, 64)
		if _, known := p.next[name]; known {
			p.Limits = append(p.Limits, record.ReplicaLimit{Name: name, Before: before, After: p.next.number(name)})
		} else if err == nil && !p.server.settings[name].Pending {
			p.Limits = append(p.Limits, record.ReplicaLimit{Name: name, Before: before, After: before})
		}
	}
}

const primaryFirst = "To lower the limit, change it on all servers, and run builtin.restart with -p " + record.ParamPrimaryFirst + "=true."

// JudgeAsStandby adds a harm for each limit that would be below the primary's. The primary is the zero value if it did not answer.
func (p *Prediction) JudgeAsStandby(primary Peer) {
	for _, l := range p.Limits {
		assumed := p.server != nil && p.next[l.Name] == ""
		switch has, known := primary.Limits[l.Name]; {
		case !known && l.After < l.Before:
			p.AddNotChecked("the agent cannot see the primary's " + l.Name)
			p.Undecided = append(p.Undecided, record.HarmReplicaLimit)
		case l.After < has && !assumed:
			advice := primaryFirst
			if l.After >= l.Before {
				advice = fmt.Sprintf("Set %s to %d on this server too.", l.Name, has)
			}
			p.Harm(record.HarmReplicaLimit, l.Name, fmt.Sprintf("It would start with %s %d, while the primary %s has %d. A standby cannot run with the lower value.",
				l.Name, l.After, primary.Name, has), advice)
		}
	}
}

// JudgeAsPrimary adds a harm for each changed limit that the standbys would not match. A standby that did not answer has no Limits.
func (p *Prediction) JudgeAsPrimary(standbys []Peer, handsOver bool) {
	for _, l := range p.Limits {
		if handsOver && l.After < l.Before {
			p.Harm(record.HarmReplicaLimit, l.Name, fmt.Sprintf("It would return as a standby with %s %d, while its successor has at least %d.", l.Name, l.After, l.Before), primaryFirst)
		}
		if l.After <= l.Before {
			continue
		}
		// After a hand-over, the primary has the raised limit only if the successor has it.
		raises := !handsOver || slices.ContainsFunc(standbys, func(s Peer) bool { return s.Limits[l.Name] >= l.After })
		for _, standby := range standbys {
			if has, known := standby.Limits[l.Name]; !known {
				p.AddNotChecked("the agent cannot see " + l.Name + " on " + standby.Name)
			} else if raises && has < l.After {
				p.Harm(record.HarmReplicaLimit, l.Name, fmt.Sprintf("The primary would have %s %d, while the standby %s has %d. That standby would stop replaying.",
					l.Name, l.After, standby.Name, has), fmt.Sprintf("Set %s to %d on every standby too, and restart them first.", l.Name, l.After))
				break
			}
		}
	}
}

// AwaitReplay waits until replayed() is true. A standby that lowers a limit calls it before its stop. The standby reads its
// primary's limits from the WAL, and cannot start below the last values that it has replayed.
func AwaitReplay(ctx context.Context, replayed func(context.Context) bool) error {
	return driver.Await(ctx, time.Minute, func(ctx context.Context) error {
		if replayed(ctx) {
			return nil
		}
		return reason.Errorf("the standby cannot start with a lower limit until it replays the WAL in which the primary lowered that limit").
			Advise("retry when it has caught up")
	})
}

// Pause describes the paused replay of a standby. PostgreSQL itself pauses the replay if a limit is lower than the primary's. All reasons
// of one pause have the same key and subject.
type Pause struct {
	Own, Primary map[string]int64 // the limits; a limit is absent if it is unknown
}

// TooLow returns the name of a limit that is lower than the primary's, or "".
func (p Pause) TooLow() string {
	for _, name := range LimitNames {
		if has, known := p.Own[name]; known && has < p.Primary[name] {
			return name
		}
	}
	return ""
}

// reason has the key of the other work if a backup job may have paused the replay, because that pause needs no person.
func (p Pause) reason(f *driver.Facts, cause string) *reason.Reason {
	why := reason.New(record.ReasonReplayPaused, "%s", cause)
	if name := p.TooLow(); name != "" {
		return why.On(name)
	}
	if work := f.OtherWork(); len(work) > 0 {
		return driver.WorkReason(work[0].Work, why)
	}
	return why
}

// Objection returns why the standby must not restart. Its facts must have all other work.
func (p Pause) Objection(f *driver.Facts) *reason.Reason {
	return p.reason(f, "WAL replay is paused on this replica, and a restart would resume it")
}

// Explain adds the cause of the pause to a standby's facts, after all other work has been added. The argument "behind" describes a lag
// that exceeds max_lag, and may be empty. That lag is a symptom of the pause, so the caller does not report it.
//
// Resuming shuts the standby down if a limit is too low. A backup job may pause the replay for its dump, and resumes it afterwards.
func (p Pause) Explain(f *driver.Facts, behind string) {
	const resume = "when nobody needs the standby's present data any more, run SELECT pg_wal_replay_resume() on it"
	cause, advice := "its replay is paused", resume
	switch name := p.TooLow(); {
	case name != "":
		cause = fmt.Sprintf("its replay is paused, and its %s (%d) is lower than the primary's (%d)", name, p.Own[name], p.Primary[name])
		advice = "raise the setting, and restart this standby by hand"
		f.Mark(driver.Unsafe, p.reason(f, cause).Advise("%s", advice))
		f.NeedsOperator(driver.Unsafe, p.reason(f, cause).Advise("Set %s to %d on this standby, and restart it by hand.", name, p.Primary[name]))
	case len(f.OtherWork()) > 0:
		advice = "wait for the other work on this standby, because a backup job may have paused the replay"
	case slices.ContainsFunc(LimitNames, p.unknown):
		advice = "if its log reports insufficient parameter settings, raise them and restart it; otherwise, " + resume
	}
	if behind != "" || f.Status != wire.StatusHealthy {
		f.Degrade(wire.StatusUnhealthy, p.reason(f, agent.JoinReasons(behind, cause)).Advise("%s", advice))
	}
}

func (p Pause) unknown(limit string) bool {
	_, own := p.Own[limit]
	_, primary := p.Primary[limit]
	return !own || !primary
}
