package postgresql

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/pg"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

// answers holds everything that one status check has found out. The fields are exported so that tests can record them as JSON.
type answers struct {
	Own       *server               // nil if Rejection is set
	Rejection *rejection            `json:",omitempty"`
	CaughtUp  []int                 `json:",omitempty"` // the PIDs of the primary's senders whose client is within max_lag
	Activity  pg.Activity           `json:",omitzero"`
	Shutdown  *pg.Shutdown          `json:",omitempty"` // set while the primary shuts down
	Rival     string                `json:",omitempty"` // see findSecondPrimary
	Former    *driver.FormerReplica `json:",omitempty"` // nil unless a primary was last seen as a standby

	// These fields are set only for a standby.
	Chain      []*server    `json:",omitempty"` // the upstream servers, with the primary last; empty if one of them is unreachable
	ChainError string       `json:",omitempty"` // why Chain is empty
	ChainFault reason.Fault `json:",omitzero"`  // the other parts of ChainError
	Outage     string       `json:",omitempty"` // a sentence; set if ChainError proves that the primary accepts no connections
	Lag        *agent.Lag   `json:",omitempty"` // nil if the lag is unknown
	Behind     string       `json:",omitempty"` // describes the lag; empty if the lag is within max_lag
	OldestWAL  int64        `json:",omitempty"` // the first position that the upstream server keeps; asked only if isWaitingForWAL() is true
	// GivenUp is true if the standby has long failed to stream, and LoginRefused if its upstream server refuses its login.
	GivenUp, LoginRefused bool          `json:",omitempty"`
	Span                  time.Duration `json:",omitempty"` // see driver.SpanMeter
}

func (a *answers) chainError() *reason.Reason {
	return a.ChainFault.Or(record.ReasonPrimaryLost).Reason(a.ChainError)
}

const endSplit = "stop one of the two, and make it a standby of the other"

// splitBrain returns a sentence whose cause is the second primary.
func (a *answers) splitBrain(sentence string) *reason.Reason {
	return reason.New(record.ReasonSecondPrimary, "%s", sentence).About(reason.Named(a.Rival))
}

// pause may be called only for a standby. Without its primary's limits, the cause of the pause is unknown.
func (a *answers) pause() pg.Pause {
	if len(a.Chain) == 0 {
		return pg.Pause{}
	}
	return pg.Pause{Own: a.Own.Limits, Primary: a.Chain[len(a.Chain)-1].Limits}
}

// rejection is the error of a server that is running but accepts no connections.
type rejection struct{ Message, Detail string }

// judge turns the answers of a status check into facts. It sends no requests. The argument sinceStandby is the time since an
// earlier status check last saw this server as a primary with a standby.
func judge(c driver.Config, a *answers, sinceStandby time.Duration) (f driver.Facts) {
	if a.Rejection != nil {
		f = judgeRejection(a.Rejection.Message, a.Rejection.Detail)
		f.PlainReplication = true
		judgeWrites(a, &f)
		return f
	}
	own := a.Own
	if why := own.unsupported(); why != nil {
		return driver.NotSupported(why)
	}
	f.Info = agent.Info{Status: wire.StatusHealthy, Role: "SECONDARY", StartID: own.Started, StoreID: c.Address, StoreVersion: own.Version,
		Shards:     []agent.Shard{{ID: cmp.Or(c.Options["shard"], "data")}},
		Attributes: map[string]any{"replicas": len(own.standbys()), "wal_bytes": own.Flushed}}
	f.SetProduct("PostgreSQL", strconv.Itoa(own.Major))
	f.Marks, f.PlainReplication = []string{own.System}, true
	f.Durable = own.Settings["fsync"] == "on" && own.Settings["synchronous_commit"] != "off"
	if own.Pending != "" {
		f.NeedsRestart = "these settings wait for a restart: " + own.Pending
	}
	for _, to := range own.Senders {
		if to.State == "backup" {
			pg.AddBaseBackup(&f, to.String(), "")
		}
	}
	a.Activity.Report(&f)
	a.Activity.ReportInactiveSlots(&f, "")
	judgeWrites(a, &f)
	if own.Standby {
		judgeStandby(c, a, &f)
		if own.Paused && len(a.Chain) > 0 {
			explainPause(a, &f)
		}
	} else {
		f.Role, f.Shards[0].Lag = record.RolePrimary, driver.Seconds(0)
		f.MemberID, f.Members = driver.PrimaryID, own.selfAndStandbys()
		f.Side = own.side(f.Shards[0].ID, c.Options["shard"] != "")
		judgePrimary(a, sinceStandby, &f)
	}
	if c.CustomHandOver && f.HandOverMode == driver.CannotHandOver {
		pg.AddLostSlots(&f, pg.LeftBehind(a.Activity.Slots, func(s pg.Slot) bool { return s.Failover }), "from PostgreSQL 17, use failover slots")
	}
	f.Shards[0].Role = f.Role
	a.Former.Judge(&f, followAgain)
	checkValues(a, &f)
	return f
}

// checkValues reports the values that the driver does not know. Another server's sender in an unknown state counts as behind.
func checkValues(a *answers, f *driver.Facts) {
	for _, to := range a.Own.Senders {
		pg.CheckSender(f, to.String(), to.State)
	}
	primary := a.Own
	if len(a.Chain) > 0 {
		primary = a.Chain[0]
	}
	if !primary.Standby && primary.synchronous().unknown {
		f.NotKnown("the primary's synchronous_standby_names", primary.Settings["synchronous_standby_names"])
	}
}

// judgeRejection returns the facts of a server that rejects all connections. PostgreSQL uses one error code for all causes, so only
// the message tells them apart. If the message is not in English, the server counts as starting.
func judgeRejection(message, detail string) (f driver.Facts) {
	switch {
	case strings.Contains(message, "shutting down"):
		f.Degrade(wire.StatusUnavailable, reason.New(record.ReasonStopping, "%s", message))
	case strings.Contains(detail, "Hot standby mode is disabled"):
		f.Mark(driver.Unsupported, reason.New(record.ReasonUnsupported, "this standby does not accept connections").Advise("set hot_standby = on"))
	default:
		f.Degrade(wire.StatusJoining, reason.New(record.ReasonStarting, "%s", message))
		f.Mark(driver.Unsafe, reason.New(record.ReasonStarting, "it is starting or recovering, and its role is not known"))
	}
	return f
}

// rememberFor is how long a primary still counts as having replicas after its last standby has disconnected.
const rememberFor = time.Hour

// judgePrimary judges a primary by its own view of its standbys, which includes standbys without an agent.
func judgePrimary(a *answers, sinceStandby time.Duration, f *driver.Facts) {
	own := a.Own
	standbys, needed := own.standbys(), own.synchronous().needed
	f.HandOverMode = driver.Alone
	if len(standbys) > 0 || needed > 0 || len(own.Slots) > 0 || sinceStandby < rememberFor {
		f.HandOverMode = driver.CannotHandOver
	}
	if confirming := len(own.confirming()); confirming < needed {
		blocked := fmt.Sprintf("commits are blocked: %d of the %d required synchronous standbys are connected", confirming, needed)
		if a.Rival != "" { // no standby will reconnect, and repairing the split brain needs a stop
			f.Degrade(wire.StatusUnhealthy, a.splitBrain(blocked+"; "+a.Rival+" is a primary too").Advise(endSplit))
		} else {
			awaited := reason.New(record.ReasonTooFewReplicas, "%w", reason.Join(own.awaited(nil), ", ")).Lacking(needed - confirming)
			f.Degrade(wire.StatusUnhealthy, awaited.Consequence(blocked))
			f.Mark(driver.Unsafe, awaited.Consequence("it has commits that no standby has confirmed"))
		}
	}
	_, behind := a.splitSenders(standbys)
	for _, to := range behind {
		f.Mark(driver.Unsafe, reason.New(record.ReasonFeedsMember, "standby %s is lagging or not responding, and a shutdown would wait for it",
			reason.Unfit(to.String())).On(to.String()))
	}
}

// judgeStandby judges the health of a standby, and whether its primary can do without it.
func judgeStandby(c driver.Config, a *answers, f *driver.Facts) {
	own, chain := a.Own, a.Chain
	f.Aliases = []string{own.name()} // as in synchronous_standby_names
	if own.delay() > 0 {
		f.Attributes["delay_seconds"] = own.delay().Seconds()
		pg.AddDelayRisk(f, cmp.Or(a.Activity.Delay, own.delay().String()))
	}
	if own.Paused {
		f.Mark(driver.Unsafe, a.pause().Objection(f))
	}
	if len(chain) == 0 {
		// A malformed primary_conninfo can have a piece of the password in place of a host, so the address must be in the reason already.
		if sources := own.upstreams(); len(sources) == 1 && strings.Contains(a.ChainError, sources[0]) {
			f.Attributes["upstream"] = sources[0]
		}
		f.Degrade(wire.StatusUnhealthy, a.chainError())
		if own.Receiver == nil && own.Waits != waitsForDelay && slices.ContainsFunc(a.ChainFault.Members, isMerelyNamed) && a.ChainFault.Key == record.ReasonPrimaryLost {
			f.Degrade(wire.StatusUnhealthy, reason.New(record.ReasonNotReplicating, "it does not stream from its primary"))
		}
		f.Mark(driver.Unsafe, a.chainError().Consequence("the primary cannot be queried, so this replica may have writes that no other server has"))
		return
	}
	upstream, primary := chain[0], chain[len(chain)-1]
	f.Attributes["primary"], f.Attributes["upstream"] = primary.Address, upstream.Address
	f.MemberID, f.Members = own.idAt(upstream, c.IsOwn), append(upstream.selfAndStandbys(), own.selfAndStandbys()[1:]...)
	if own.Receiver != nil && own.Receiver.Slot == "" && !own.Restores && upstream.KeepsNoWAL {
		f.Mark(record.ObstacleRisk, reason.New(record.ReasonMayNotCatchUp,
			"it has neither a slot nor a restore_command, and %s keeps no extra WAL, so it may need a new base backup after a stop", reason.Named(upstream.Address)).
			Advise("set wal_keep_size on that server, or create a slot there and name it in primary_slot_name"))
	}
	if a.Span > 0 {
		kept, setting := upstream.keptFor(own)
		f.Mark(record.ObstacleRisk, reason.New(record.ReasonMayNotCatchUp, "%s %s, so it may need a new base backup after a stop", reason.Named(upstream.Address),
			pg.DescribeSpan(kept, a.Span)).On(setting).Advise("raise %s on that server, or give the standby a restore_command", setting))
	}
	named := slotOf(own, upstream)
	f.Mark(record.ObstacleRisk, named.risk())
	switch {
	case own.Receiver == nil && own.Waits == waitsForDelay && !named.preventsStreaming():
		// A restarted standby connects only after it has replayed the WAL on its disk. For a delayed standby, that takes the whole delay.
		f.Shards[0].Lag = driver.Seconds(own.delay())
		return
	case own.Receiver == nil && own.Flushed < a.OldestWAL:
		f.Degrade(wire.StatusUnhealthy, named.walGone())
		f.Explained = true
		return
	case own.Receiver == nil && own.Replayed > primary.Flushed: // the primary was asked later
		f.Degrade(wire.StatusUnhealthy, reason.New(record.ReasonErrantWrites, "it cannot stream, because it has WAL that its primary %s lacks", reason.Named(primary.Address)).
			Advise("save the writes that only it has, and then run pg_rewind or take a new base backup"))
		return
	case own.Receiver == nil && named.preventsStreaming():
		f.Degrade(wire.StatusUnhealthy, named.fault())
		f.Explained = true
		return
	case a.LoginRefused:
		f.Degrade(wire.StatusUnhealthy, reason.New(record.ReasonReplicationLogin, "it does not stream, because %s refuses its login", reason.Named(upstream.Address)).
			Advise(repairLogin))
		f.Explained = true
		return
	case a.GivenUp:
		f.Degrade(wire.StatusUnhealthy, reason.New(record.ReasonReplicationError, "it does not stream from %s, and each of its tries fails", reason.Named(upstream.Address)).
			Advise("correct the error that its log repeats; if its timeline has forked, run pg_rewind or take a new base backup"))
		return
	case own.Receiver == nil:
		f.Degrade(wire.StatusUnhealthy, reason.New(record.ReasonNotReplicating, "it does not stream from %s", reason.Named(upstream.Address)))
		return
	case own.Receiver.Timeline != primary.Timeline:
		f.Degrade(wire.StatusUnhealthy, reason.New(record.ReasonNotReplicating,
			"it is on timeline %d, and its primary on %d", own.Receiver.Timeline, primary.Timeline).
			On("timeline"))
	default:
		f.Shards[0].Lag = a.Lag
		if a.Behind != "" && own.Paused {
			f.Status = wire.StatusUnhealthy // explainPause adds the reason
		} else if a.Behind != "" {
			f.Degrade(wire.StatusUnhealthy, reason.New(record.ReasonLag, "%s", a.Behind))
		}
	}
	if upstream == primary {
		judgeSpare(a, f)
	}
	// While the primary is idle, the lag does not show a broken link further up.
	if at := slices.IndexFunc(chain, func(s *server) bool { return s.Standby && s.Receiver == nil && s.Waits != waitsForDelay }); at >= 0 {
		f.Shards[0].Lag = nil
		f.Degrade(wire.StatusUnhealthy, reason.New(record.ReasonPrimaryLost, "its source %s does not stream from its own source", reason.Unfit(chain[at].Address)))
	}
}

// isMerelyNamed reports whether a member may be sound, as if it only rejects the driver's login.
func isMerelyNamed(m record.NamedMember) bool { return m.State == "" }

// explainPause says how a paused replay can end. See pg.Pause.Explain.
func explainPause(a *answers, f *driver.Facts) {
	a.pause().Explain(f, a.Behind)
	if a.pause().TooLow() == "" && len(f.OtherWork()) == 0 {
		f.NeedsOperator(driver.Unsafe, reason.New(record.ReasonReplayPaused, "WAL replay is paused on this replica").
			Advise("When nobody needs the standby's present data any more, run SELECT pg_wal_replay_resume() on it."))
	}
}

// judgeSpare judges whether the primary can do without this server, which is one of its direct standbys.
func judgeSpare(a *answers, f *driver.Facts) {
	own, primary := a.Own, a.Chain[0]
	caughtUp, behind := a.splitSenders(primary.relevantSenders())
	var self sender
	if at := primary.find(own, caughtUp); at >= 0 {
		self, caughtUp = caughtUp[at], slices.Delete(slices.Clone(caughtUp), at, at+1)
	} else if at := primary.find(own, behind); at >= 0 {
		self, behind = behind[at], slices.Delete(slices.Clone(behind), at, at+1)
	} else {
		f.Degrade(wire.StatusUnhealthy, reason.New(record.ReasonNotListed, "the primary does not list this standby as %s in pg_stat_replication", own.name()))
		return
	}
	f.Attributes["synchronous"] = self.Priority > 0

	if self.Priority > 0 {
		confirming := len(slices.DeleteFunc(slices.Clone(caughtUp), func(to sender) bool { return to.Priority == 0 }))
		awaited := primary.awaited(behind)
		switch needed := primary.synchronous().needed; {
		case confirming >= needed:
		case confirming+len(awaited) >= needed:
			f.Mark(driver.Unsafe, reason.New(record.ReasonNeededForWrites,
				"commits would block without this standby, because these synchronous standbys are disconnected or lagging: %s",
				reason.Join(awaited, ", ")).Lacking(needed-confirming))
			return
		default:
			f.Mark(driver.Downtime, reason.New(record.ReasonNoSpare,
				"commits block while this standby is down, because synchronous_standby_names has no standby to spare"))
		}
	}
	missing := primary.idleSlots()
	for _, to := range behind {
		if to.Replays {
			missing = append(missing, unfit(to.String()))
		}
	}
	if f.Status == wire.StatusHealthy && len(missing) > 0 && !slices.ContainsFunc(caughtUp, func(to sender) bool { return to.Replays }) {
		f.Mark(driver.Unsafe, reason.New(record.ReasonLastCopy, "this node is the last standby that is caught up; disconnected or lagging: %s",
			reason.Join(missing, ", ")).Lacking(1))
	}
}

// peerAnswer is the result of querying another member.
type peerAnswer struct {
	address string
	server  *server
	err     error
}

// chooseUpstream picks the upstream server of a standby from the candidates. A standby that is not streaming can have several
// candidates in primary_conninfo. In that case chooseUpstream prefers a primary.
func chooseUpstream(standby *server, candidates []peerAnswer) (*server, error) {
	var found *server
	var failure error
	for _, a := range candidates {
		switch {
		case a.err != nil:
			failure = &upstreamError{a.address, a.err}
		case a.server.System != standby.System:
			failure = reason.New(record.ReasonNoSource, "%s, from which it replicates, has a different system identifier", reason.Named(a.address)).
				On("system identifier").Advise("correct primary_conninfo, or find out which of the two has started with the wrong data")
		case !a.server.Standby:
			return a.server, nil
		case found == nil && !a.server.is(standby):
			found = a.server
		}
	}
	if found == nil {
		return nil, cmp.Or[error](failure, reason.New(record.ReasonNoSource, "this standby is not streaming, and primary_conninfo names no other host").
			On("primary_conninfo").Advise("point primary_conninfo at the primary"))
	}
	return found, nil
}

// judgeOnlyPrimary checks a server that has just started as a primary. It returns an error while another member may also be a
// primary. The argument "wasStandby" is the server's role before the stop, and "had" is its number of standbys at that time.
//
// A standby that streams from this server again is not a primary, even if it cannot be queried. A standby that neither streams nor
// answers may be dead, so after a timeout the result is only a warning.
func judgeOnlyPrimary(own *server, members []peerAnswer, wasStandby bool, had int) (warning, err error) {
	const timeout = 30 * time.Second
	var unknown error
	for _, a := range members {
		if a.err != nil {
			unknown = reason.Errorf("%s cannot be queried: %w", pg.Failed(a.address, a.err), driver.Brief(a.err))
		} else if a.isSecondPrimary(own) {
			return nil, reason.New(record.ReasonSecondPrimary, "%s is a primary too", reason.Named(a.address)).
				Advise(endSplit)
		}
	}
	switch back := len(own.standbys()); {
	case wasStandby && unknown != nil && back == 0: // if the server has standbys, somebody promoted it on purpose
		return nil, fmt.Errorf("it was a standby and has started as a primary, and %w", unknown)
	case back >= had:
		return nil, nil
	case own.Uptime < timeout.Seconds():
		return nil, fmt.Errorf("%d of its %d standbys have connected again", back, had)
	default:
		return reason.Errorf("only %d of its %d standbys have connected again", back, had).
			Advise("check that the others are neither down nor promoted"), nil
	}
}
