package mongodb

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

// idleGap is the longest gap between two oplog entries of an idle primary. The primary checks every 10 s, and writes a no-op
// only if nothing was written since the previous check.
const idleGap = 20 * time.Second

// judge turns the answers of one status check into facts.
func judge(a answers, c driver.Config) (f driver.Facts) {
	if a.Own.isRouter() {
		return driver.NotSupported(reason.New(record.ReasonUnsupported, "this is a mongos").Advise("use the driver service for a router, as docs/datastores/sharded-mongodb.md shows"))
	}
	own, s := a.Own, newSet(a.View.Config, a.Own.Me)
	f.Info = agent.Info{Status: wire.StatusHealthy, Role: own.role(), StartID: own.startID(), StoreID: cmp.Or(own.Me, c.Address), StoreVersion: a.Version}
	f.SetProduct("MongoDB", driver.Release(f.StoreVersion))
	if !own.standalone() {
		f.SetProduct(f.Product, "replica set", own.SetName)
	}
	switch {
	case a.ViewError != "":
		judgeWithoutView(a, &f)
	case a.Listed:
		f.Role = roleRecovering
		f.Degrade(wire.StatusNotInCluster, reason.New(record.ReasonNotMember, "it runs as a standalone server, but its replica set still lists it").On("standalone").
			Advise("set replication.replSetName, and restart it; if it is meant to stand alone, run rs.remove() on the primary"))
	case own.standalone():
		f.HandOverMode, f.Shards = driver.Alone, []agent.Shard{{ID: "data", Role: f.Role, Lag: driver.Seconds(0)}}
	default:
		s.describe(own, &f)
		if a.View.ClusterRole == configServer {
			f.Attributes["shard_sets"] = a.ShardSets
		}
		cause := reportedCause(a.View.Status)
		judgeState(own, a.View.Status, cause.Value().Key, &f)
		s.judgeReplication(a, c.MaxLag, cause.Value().Key, &f)
		f.Explained = f.Status != wire.StatusHealthy && !cause.Empty()
		if f.Explained {
			f.Degrade(f.Status, cause)
		}
		s.judgeConcern(a, &f)
		if why := a.Oplog.tooShort(); why != nil {
			f.Mark(record.ObstacleRisk, why)
			f.NeedsOperator(record.ObstacleRisk, why)
		}
		s.checkValues(cmp.Or(a.Primary.Hello, own), &f)
		if own.Writable {
			f.Side = s.side(own, a.View.Status)
		}
	}
	judgeCompatibility(a, &f)
	f.Knows("msg in the response to hello", own.Msg, "")
	s.judgeWork(own, a.Activity, &f)
	if a.holdsChunks() && a.Activity.Refused {
		f.Mark(record.ObstacleRisk, reason.New(record.ReasonMissingRight, "the agent cannot see chunk migrations").On("inprog").
			Advise("grant the action inprog to its user's role"))
	}
	return f
}

func (h *hello) role() string {
	switch {
	case h.Writable || h.leads():
		return record.RolePrimary
	case h.Arbiter:
		return roleArbiter
	case h.Secondary:
		return roleSecondary
	}
	return roleRecovering
}

// judgeWithoutView judges a member that answers hello, but whose replica set status or configuration cannot be read.
func judgeWithoutView(a answers, f *driver.Facts) {
	switch {
	case a.Own.Arbiter:
		why := reason.New(record.ReasonNoLeader, "%s", a.ViewError)
		if a.ViewDown {
			why = reason.New(record.ReasonPrimaryLost, "%w", why).About(reason.Down(a.Own.Primary))
		} else if a.Own.Primary != "" {
			why = reason.New(record.ReasonPrimaryLost, "%w", why).About(reason.Named(a.Own.Primary))
		}
		f.Degrade(wire.StatusUnhealthy, why)
		f.Mark(driver.Unsafe, why)
	case a.Removed:
		f.Degrade(wire.StatusNotInCluster, reason.New(record.ReasonNotMember, "this member is not in the replica set's configuration").
			Advise("add it with rs.add() on the primary, or correct its host there; if it is retired, disable its node"))
	case a.Own.WithoutConfig:
		f.Degrade(wire.StatusJoining, reason.New(record.ReasonNotJoined, "this member has no replica set configuration yet").
			Advise("if that lasts, check that rs.conf() on the primary lists it"))
	default:
		f.Degrade(wire.StatusJoining, reason.New(record.ReasonSyncing, "it is copying data or recovering, and may have no users yet: %s", a.ViewError))
		f.Mark(driver.Unsafe, reason.New(record.ReasonSyncing, "it is copying data or recovering"))
	}
}

// describe adds the facts that follow from the configuration of the set.
func (s *set) describe(own *hello, f *driver.Facts) {
	if !s.id.IsZero() {
		f.Marks = []string{s.id.Hex()}
	}
	f.MemberID = s.self.Host
	for _, m := range s.all {
		f.Members = append(f.Members, record.Member{ID: m.Host})
	}
	f.Attributes = map[string]any{"set": own.SetName, "members": len(s.all), "votes": s.self.Votes, "priority": s.self.Priority,
		"hidden": s.self.Hidden, "delay_seconds": int(s.self.delay().Seconds())}
	f.Shards = []agent.Shard{{ID: own.SetName, Role: f.Role, MinHealthyCopies: s.writeMajority()}}
	if s.self.hasData() && !s.self.acknowledges() {
		f.Shards[0].Role = roleObserver
	}
	if s.self.votes() && count(s.all, member.acknowledges) < count(s.all, member.votes) {
		f.Shards = append(f.Shards, agent.Shard{ID: own.SetName + "-votes", Lag: driver.Seconds(0), MinHealthyCopies: s.majority()})
	}
	f.Mark(driver.Downtime, reason.New(record.ReasonNoSpare, "%s", s.downtime()))
	switch {
	case !own.leads():
	case slices.ContainsFunc(s.others, member.electable):
		f.HandOverMode, f.Switchover = driver.CanHandOver, s.switchoverLimits()
	case slices.ContainsFunc(s.others, member.hasData):
		f.HandOverMode = driver.CannotHandOver
	default:
		f.HandOverMode = driver.Alone
	}
}

// judgeState judges a member that is syncing, rolling back or recovering, or that is the source of an initial sync. The argument
// "cause" is the key of reportedCause.
func judgeState(own *hello, current status, cause record.ReasonKey, f *driver.Facts) {
	switch {
	case !knownState(current.State):
		f.NotKnown("myState", current.State)
	case own.serves():
	case current.State == stateInitialSync:
		f.Degrade(wire.StatusJoining, reason.New(record.ReasonSyncing, "this member is starting, or doing its initial sync"))
		f.Mark(driver.Unsafe, reason.New(record.ReasonSyncing, "a restart would make its initial sync start over"))
	case current.State == stateRollback:
		f.Degrade(wire.StatusUnhealthy, reason.New(record.ReasonSyncing, "it is rolling back writes that the primary lacks").On("rollback"))
		f.Mark(driver.Unsafe, reason.New(record.ReasonSyncing, "it is rolling back").On("rollback"))
	default:
		f.Degrade(wire.StatusUnhealthy, reason.New(cmp.Or(cause, record.ReasonRefusesQueries), "it is RECOVERING, and serves no reads"))
	}
	for _, other := range current.Members {
		switch {
		case other.SyncSource != own.Me:
		case !knownState(other.State):
			f.Mark(driver.Unsafe, reason.New(record.ReasonFeedsMember, "%s replicates from this member, and this version of the agent does not know its state %d",
				reason.Unfit(other.Name), other.State))
		case other.State == stateInitialSync:
			f.Mark(driver.Unsafe, reason.New(record.ReasonFeedsMember, "%s is copying its data from this member", reason.Unfit(other.Name)))
		}
	}
}

// reportedCause returns the cause that an unhealthy member reports in replSetGetStatus. It may be empty.
func reportedCause(current status) *reason.Reason {
	var refusing []string
	for _, other := range current.Members {
		if other.Authenticated != nil && !*other.Authenticated {
			refusing = append(refusing, other.Name)
		}
	}
	switch {
	case len(refusing) > 0:
		return reason.New(record.ReasonReplicationLogin, "its login as a member is refused by %w", reason.List(reason.Named, refusing)).
			Advise("give all members the same key file, or matching certificates, and restart each member whose files you have changed")
	case current.TooStale:
		return reason.New(record.ReasonLogGone, "it is too stale to catch up, because no member has the oplog entries that it needs, so it needs a new initial sync").
			Advise("stop it, empty its dbPath, and start it")
	}
	return reason.Text("")
}

// downtime describes the unavoidable impact on clients if this member stops while all other members are healthy. It returns "" if
// there is no impact.
func (s *set) downtime() string {
	switch {
	case len(s.others) == 0:
		return "it is the only member of its set"
	case s.self.votes() && count(s.others, member.votes) < s.majority():
		return "without this member's vote, the replica set loses its majority and its primary"
	case s.self.acknowledges() && count(s.others, member.acknowledges) < s.writeMajority():
		return fmt.Sprintf("writes with w: majority wait until it is back: they need %d voting members that hold data and are not delayed", s.writeMajority())
	}
	return ""
}

// judgeReplication checks that this member keeps up with a healthy primary, and that the replica set keeps working without this
// member. The argument "cause" is the key of reportedCause.
func (s *set) judgeReplication(a answers, maxLag time.Duration, cause record.ReasonKey, f *driver.Facts) {
	own := a.Own
	switch primary, err := writablePrimary(own, a.Primary); {
	case err != nil && own.Primary != "":
		f.Degrade(wire.StatusUnhealthy, reason.Of(err))
		f.Mark(driver.Unsafe, reason.Of(err))
		return
	case err != nil && s.missingVotes(a) > 0:
		f.Degrade(wire.StatusUnhealthy, reason.New(record.ReasonNoQuorum, "%w", err).About(s.downVoters(a)...).Lacking(s.missingVotes(a)))
	case err != nil:
		f.Degrade(wire.StatusUnhealthy, reason.New(cmp.Or(cause, record.ReasonNoLeader), "%w", err))
	case own.Writable:
		f.Shards[0].Lag = driver.Seconds(0)
	case own.Secondary:
		measured := a.OwnLag
		if s.self.delay() > 0 {
			measured = lagBeyondDelay(primary, a.Delayed, s.self.delay(), maxLag)
		}
		f.Shards[0].Lag = measured.Lag
		switch {
		case measured.Problem == "":
		case a.Activity.Locked[own.Me]:
			f.Degrade(wire.StatusUnhealthy, driver.WorkReason(record.WorkLock, reason.Errorf("%s; fsyncLock keeps this member from applying writes", measured.Problem)))
		default:
			f.Degrade(wire.StatusUnhealthy, reason.New(cmp.Or(cause, record.ReasonLag), "%s%s", measured.Problem, a.bottleneck()))
		}
	}
	if s.self.votes() {
		s.judgeVoters(a, f)
	}
}

// missingVotes returns how many more voters would have to answer for an election. It is 0 if a voter knows a primary, or if this member
// has no vote, and therefore asks no voters.
func (s *set) missingVotes(a answers) int {
	if a.Own.Primary != "" || !s.self.votes() || a.othersKnowPrimary() {
		return 0
	}
	return max(0, s.majority()-1-count(s.others, func(m member) bool { return a.Voters[m.Host].Hello != nil }))
}

func (a answers) othersKnowPrimary() bool {
	for _, r := range a.Voters {
		if r.Hello != nil && r.Hello.Primary != "" && r.Hello.Primary != a.Own.Me {
			return true
		}
	}
	return false
}

func (s *set) downVoters(a answers) (down []reason.Member) {
	for _, m := range s.others {
		if a.Voters[m.Host].down() {
			down = append(down, reason.Down(m.Host))
		}
	}
	return down
}

// lagBeyondDelay returns how far a delayed secondary lags in addition to its configured delay. It compares oplog timestamps,
// because a LagTracker has no result until the agent has run for the whole delay.
func lagBeyondDelay(primary *hello, secondary reply, delay, maxLag time.Duration) measuredLag {
	if secondary.Hello == nil {
		return measuredLag{Problem: secondary.Error}
	}
	lag := primary.LastWrite.OpTime.since(secondary.Hello.LastWrite.OpTime) - delay
	measured := measuredLag{Lag: driver.Seconds(lag)}
	if lag > maxLag+idleGap {
		measured.Problem = fmt.Sprintf("it is %s behind its primary, on top of its configured delay of %s", lag, delay)
	}
	return measured
}

// judgeVoters marks a stop as unsafe if too few other members are healthy for an election, for majority writes, or for a hand-over.
// It never requires more members than the set has, because waiting would not help. The downtime method covers that case.
func (s *set) judgeVoters(a answers, f *driver.Facts) {
	own := a.Own
	var voting, healthy, faulty []member
	for _, other := range s.others {
		if !other.votes() { // the driver does not query non-voting members
			healthy = append(healthy, other)
			continue
		}
		if a.Voters[other.Host].check(own, other.Host) == nil {
			voting = append(voting, other) // a lagging member still votes
		}
		if a.Voters[other.Host].problem(own, other.Host) != nil {
			faulty = append(faulty, other)
		} else {
			healthy = append(healthy, other)
		}
	}
	lacks := func(have []member, need int, matches func(member) bool) int {
		return min(need, count(s.others, matches)) - count(have, matches)
	}
	names := func(matters func(member) bool) *reason.Reason { return listProblems(own, faulty, a.Voters, matters) }
	const needsVotes = "a primary needs %d votes, and these members are not ready: %w"
	votes, copies := lacks(voting, s.majority(), member.votes), lacks(healthy, s.writeMajority(), member.acknowledges)
	down := func(m member) bool { return a.Voters[m.Host].down() }
	switch {
	case votes > 0 && s.missingVotes(a) > 0:
		f.Mark(driver.Unsafe, reason.New(record.ReasonNoQuorum, needsVotes, s.majority(), names(down)).Lacking(s.missingVotes(a)))
	case votes > 0 && own.Primary == "" && !a.othersKnowPrimary():
		f.Mark(driver.Unsafe, reason.New(record.ReasonNoLeader, needsVotes, s.majority(), names(down)))
	case votes > 0:
		absent := func(m member) bool { return a.Voters[m.Host].check(own, m.Host) != nil }
		f.Mark(driver.Unsafe, reason.New(record.ReasonQuorumAtRisk, needsVotes, s.majority(), names(absent)).Lacking(votes))
	case s.self.acknowledges() && copies > 0:
		f.Mark(driver.Unsafe, reason.New(record.ReasonNeededForWrites, "majority writes need %d members, and these members are not ready: %w",
			s.writeMajority(), names(member.acknowledges)).Lacking(copies))
	case own.leads() && lacks(healthy, 1, member.electable) > 0:
		f.Mark(driver.Unsafe, reason.New(record.ReasonNoCandidate, "no other member can become the primary: %w", names(member.electable)).Lacking(1))
	}
}

// listProblems names members, each of which must have a problem. The function matters says whose repair would help.
func listProblems(own *hello, faulty []member, replies map[string]reply, matters func(member) bool) *reason.Reason {
	var all []*reason.Reason
	for _, m := range faulty {
		err, name := replies[m.Host].problem(own, m.Host), reason.Named(m.Host)
		if matters(m) {
			name = blame(m.Host, err)
		}
		all = append(all, reason.Errorf("%s (%w)", name, err))
	}
	return reason.Join(all, ", ")
}

var errWrongMember = errors.New("the server at its address is not the expected member of the replica set")

// blame returns the member for a reason that follows from an error of check. A member that fails the driver in another way than by
// being down may be healthy.
func blame(host string, err error) reason.Member {
	switch failed, unasked := errors.AsType[askError](err); {
	case failed.reply.down():
		return reason.Down(host)
	case unasked, errors.Is(err, errWrongMember):
		return reason.Named(host)
	}
	return reason.Unfit(host)
}

// check returns an error unless the reply comes from the expected member, and that member is operational and knows a primary.
func (r reply) check(own *hello, host string) error {
	switch theirs := r.Hello; {
	case theirs == nil:
		return askError{r}
	case theirs.SetName != own.SetName || theirs.Me != host:
		return errWrongMember
	case !theirs.serves():
		return errors.New("it is recovering")
	case theirs.Primary == "":
		return errors.New("it sees no primary")
	}
	return nil
}

// problem says why the member cannot confirm writes now. It returns nil for a healthy member.
func (r reply) problem(own *hello, host string) error {
	err := r.check(own, host)
	if err == nil && r.LagProblem != "" {
		err = errors.New(r.LagProblem)
	}
	return err
}

// writablePrimary extracts the primary's hello response from the result of askPrimary. It returns an error if no primary accepts
// writes.
func writablePrimary(own *hello, primary reply) (*hello, error) {
	switch {
	case own.Writable:
		return own, nil
	case own.leads():
		return nil, reason.New(record.ReasonRoleMoving, "this member has been elected primary, but does not accept writes yet")
	case own.Primary == "":
		return nil, reason.New(record.ReasonNoLeader, "it sees no primary")
	}
	key, err := record.ReasonPrimaryLost, primary.check(own, own.Primary)
	if err == nil && !primary.Hello.Writable {
		key, err = record.ReasonRoleMoving, errors.New("it takes no writes")
	}
	if err != nil {
		return nil, reason.New(key, "its primary %s is unhealthy: %w", blame(own.Primary, err), err)
	}
	return primary.Hello, nil
}

// checkCaughtUp returns an error unless another member is healthy and has this primary's last write.
func (r reply) checkCaughtUp(own *hello, host string) error {
	err := r.check(own, host)
	if err == nil && !r.Hello.LastWrite.OpTime.reaches(own.LastWrite.OpTime) {
		err = fmt.Errorf("it is more than %s behind", successorTimeout)
	}
	return err
}

// checkStepDown returns an error unless a write majority, including an electable member, has caught up with this primary.
// Each entry of results is the result of checkCaughtUp for the candidate at the same index.
func (s *set) checkStepDown(candidates []member, results []error) error {
	var fit []member
	reasons := []error{errors.New("too few members have caught up for a step-down")}
	for i, err := range results {
		if err != nil {
			reasons = append(reasons, reason.Errorf("%s: %w", blame(candidates[i].Host, err), err))
		} else {
			fit = append(fit, candidates[i])
		}
	}
	if len(fit)+1 < s.writeMajority() || !slices.ContainsFunc(fit, member.electable) {
		return reason.Errorf("%w", errors.Join(reasons...)).Lacking(max(1, s.writeMajority()-1-len(fit)))
	}
	return nil
}

// stopPlan says what Prepare has to do before the member stops.
type stopPlan struct {
	returns bool // true if the member should be the primary after its restart
	freeze  bool // true if the member must not win an election before it stops
}

// planStop decides how to prepare a stop. It refuses to stop a primary that could hand over.
func (s *set) planStop(own *hello) (stopPlan, error) {
	switch {
	case own.leads() && slices.ContainsFunc(s.others, member.electable):
		return stopPlan{}, errors.New("it has just become the primary, and was not stopped")
	case own.leads():
		return stopPlan{returns: true}, nil
	case own.Primary != "" && s.outranks(own.Primary):
		return stopPlan{returns: true, freeze: true}, nil
	}
	return stopPlan{}, nil
}

// finishPlan says what Finish has to do.
type finishPlan int

const (
	doNothing     finishPlan = iota
	unfreeze                 // let the member stand for election again
	returnRole               // make the restarted member the primary again
	awaitStepDown            // wait until the step-down has succeeded or failed
)

// planFinish decides what remains to be done after a hand-over or a stop. The arguments "steppedDown" and "stopping" are start IDs
// from the driver's notes, and may be empty. The replica set s is nil while the member is recovering.
func planFinish(own *hello, s *set, steppedDown, stopping string) finishPlan {
	knowsPrimary := s != nil && own.Primary != ""
	switch {
	case own.Writable:
		return doNothing
	case own.startID() == steppedDown && own.leads():
		return awaitStepDown
	case own.startID() == stopping: // the stop has not happened
		return unfreeze
	case own.startID() == steppedDown && knowsPrimary && s.outranks(own.Primary):
		return doNothing // unfreezing would make the member the primary again before its stop
	case own.startID() == steppedDown:
		return unfreeze
	case stopping == "", knowsPrimary && !own.leads() && !s.outranks(own.Primary):
		return doNothing
	}
	return returnRole
}
