package patroni

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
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
	Own     *status // nil if Down is set
	Listens string  // the address of PostgreSQL; empty if unknown
	// Down is set if Patroni does not know the state of PostgreSQL and nothing listens at its address. It describes Patroni's problem.
	Down  string        `json:",omitempty"`
	Signs writeEvidence `json:",omitzero"`

	// These fields are set only while PostgreSQL is running. A leader that has stopped also sets Cluster.
	Cluster      *cluster     `json:",omitempty"`
	ClusterError string       `json:",omitempty"` // why Cluster is nil
	ClusterFault reason.Fault `json:",omitzero"`  // the other parts of ClusterError
	Citus        bool         `json:",omitempty"`
	Lag          *agent.Lag   `json:",omitempty"` // the lag of this replica; nil if unknown
	Behind       string       `json:",omitempty"` // describes this replica's lag; empty if the lag is within max_lag
	BehindFault  reason.Fault `json:",omitzero"`  // the other parts of Behind
	// Edited names the parameters that need a restart, and whose change Patroni may not have processed yet.
	Edited []string `json:",omitempty"`
	// OthersBehind names the other members that exceed max_lag. A primary checks only its possible successors, and a replica checks
	// only the members that fallbacks() returns.
	OthersBehind []string `json:",omitempty"`
	// StandInsBehind names the members that could replace this replica as the synchronous standby, but exceed max_lag.
	StandInsBehind []string      `json:",omitempty"`
	Work           work          `json:",omitzero"`
	GivenUp        bool          `json:",omitempty"` // true if this replica has long failed to follow a sound leader
	Span           time.Duration `json:",omitempty"` // see driver.SpanMeter
	// Limits and LeaderLimits are set only while the replay is paused.
	Limits, LeaderLimits map[string]int64 `json:",omitempty"`
}

func (a *answers) pause() pg.Pause { return pg.Pause{Own: a.Limits, Primary: a.LeaderLimits} }

// judge turns the answers of a status check into facts. It sends no requests.
func judge(a *answers) driver.Facts {
	f := judgeMember(a)
	if a.mayResume() {
		f.NeedsOperator(driver.Unsafe, reason.New(record.ReasonFailoverPaused, "Patroni is paused, so nothing would fail over").
			Advise("When the work that needed the pause is done, run patronictl resume."))
	}
	switch {
	case a.Own == nil || f.Has(driver.Unsupported):
	case a.Cluster != nil && a.Own.runs():
		a.Cluster.checkValues(&f)
	default:
		a.Own.checkValues(&f)
	}
	return f
}

// mayResume reports whether Patroni is paused, and has no second primary. Resuming would rewind that primary, so a split has its own advice.
func (a *answers) mayResume() bool {
	if c := a.Cluster; c != nil {
		return c.Pause && !c.hasSecondPrimary()
	}
	return a.Own != nil && a.Own.Pause && !a.Own.runs()
}

func judgeMember(a *answers) (f driver.Facts) {
	own, c := a.Own, a.Cluster
	switch {
	case a.Down != "":
		f.Degrade(wire.StatusUnavailable, reason.New(record.ReasonServerDown, "%s, and nothing listens at %s", a.Down, a.Listens))
		return f
	case !own.supported():
		return driver.NotSupported(reason.New(record.ReasonUnsupported, "this is Patroni %s, and the driver supports only versions 3 and 4", own.Patroni.Version))
	case !own.runs():
		return judgeNotRunning(own)
	}
	f = describe(own)
	f.Listens, f.Side = a.Listens, a.side()
	own.reportBackups(&f, "")
	if c == nil {
		why := a.ClusterFault.Or(record.ReasonManagerLost).Reason(a.ClusterError)
		f.Degrade(wire.StatusUnhealthy, why)
		f.Mark(driver.Unsafe, why.Consequence("the status of the other members is unknown"))
		return f
	}
	f.StoreID, f.Attributes["failover_priority"] = c.self.Name, c.self.priority()
	if len(a.Edited) > 0 {
		f.NeedsRestart = cmp.Or(f.NeedsRestart, "these settings wait for a restart: "+strings.Join(a.Edited, ", "))
		f.Mark(driver.Unsafe, reason.New(record.ReasonSettingInTheWay, unprocessed).On("latest change"))
	}
	a.Work.report(c, &f)
	a.Work.addCaveats(c, &f)
	f.MemberID = c.self.Name
	for _, m := range c.Members {
		f.Members = append(f.Members, record.Member{ID: m.Name, Address: m.postgresql()})
	}
	switch {
	case c.settings.standby():
		f.Mark(driver.Unsupported, reason.New(record.ReasonUnsupported, "this is a standby cluster, and the driver supports only clusters that have a primary").
			On("standby_cluster"))
	case a.Citus:
		f.Mark(driver.Unsupported, reason.New(record.ReasonUnsupported, "the server has loaded Citus, and the driver does not support Citus groups").On("citus"))
	case own.isPrimary():
		judgePrimary(a, &f)
		c.barSuccessors(&f.Switchover)
	default:
		judgeReplica(a, &f)
		if own.Log.Paused {
			a.pause().Explain(&f, a.Behind)
		}
	}
	return f
}

// describe returns the facts that follow from the member's own status.
func describe(own *status) (f driver.Facts) {
	f.Info = agent.Info{Status: wire.StatusHealthy, Role: "SECONDARY", StartID: own.Started, StoreID: own.Patroni.Name,
		StoreVersion: fmt.Sprintf("%d.%d", own.Version/10000, own.Version%10000), Shards: []agent.Shard{{ID: own.Patroni.Scope}},
		Attributes: map[string]any{"patroni_version": own.Patroni.Version, "paused": own.Pause, "pending_restart": own.Pending, "sync": false}}
	f.SetProduct("Patroni", driver.Release(own.Patroni.Version), "with PostgreSQL", strconv.Itoa(own.Version/10000))
	f.Marks = []string{own.System}
	if own.isPrimary() {
		f.Role, f.HandOverMode, f.Shards[0].Lag = record.RolePrimary, driver.CanHandOver, driver.Seconds(0)
	}
	f.Shards[0].Role = f.Role
	if own.Pending {
		f.NeedsRestart = "settings wait for a restart"
	}
	if len(own.PendingFor) > 0 {
		f.NeedsRestart = "these settings wait for a restart: " + strings.Join(slices.Sorted(maps.Keys(own.PendingFor)), ", ")
	}
	return f
}

// side returns the side of a running primary, with or without the leader lock. It returns nil for a replica.
func (a *answers) side() *record.Side {
	if !a.Own.isPrimary() {
		return nil
	}
	side := &record.Side{Shard: a.Own.Patroni.Scope, Size: 1, Origins: []string{a.Own.System},
		Repair: "Check that all members use the same DCS and namespace, and run patronictl reinit for the node. " +
			"If Patroni is paused, save the writes before patronictl resume, which can rewind the node."}
	if c := a.Cluster; c != nil {
		side.Size += len(slices.DeleteFunc(c.others(), func(m *member) bool { return a.Own.streamTo(m.Name).Name == "" }))
	}
	return side
}

// judgeNotRunning returns the facts of a member whose Patroni reports that PostgreSQL is not running.
func judgeNotRunning(own *status) (f driver.Facts) {
	f.StartFailed = strings.Contains(own.State, "start failed") // includes "restart failed"
	if slices.Contains(joiningStates, own.State) {
		f.Degrade(wire.StatusJoining, reason.New(own.stateKey(), "Patroni reports PostgreSQL as %s", own.State))
		f.Mark(driver.Unsafe, reason.New(own.stateKey(), "it is starting or copying its data"))
	} else {
		f.Degrade(wire.StatusUnavailable, reason.New(own.stateKey(), "Patroni reports PostgreSQL as %s", own.State))
	}
	if own.Pause {
		f.Mark(driver.Unsafe, errPaused)
	}
	return f
}

// whyNoneReady describes why each replica is not ready. A replica is ready if it passes check() and is not in the "behind" list. The
// result is empty if at least one replica is ready, or if there are no replicas. It lacks one member if repairing a replica would help.
func whyNoneReady(replicas []*member, check func(*member) error, behind []string) *reason.Reason {
	var reasons []error
	for _, m := range replicas {
		switch err := check(m); {
		case err != nil:
			reasons = append(reasons, err)
		case slices.Contains(behind, m.Name):
			reasons = append(reasons, reason.Errorf("%s is behind", reason.Unfit(m.Name)))
		default:
			return nil
		}
	}
	return anyOf(reasons)
}

// anyOf joins the reasons against several members, of which one would be enough.
func anyOf(reasons []error) *reason.Reason {
	why := reason.Join(reasons, ", ")
	if slices.ContainsFunc(why.Value().Members, func(m record.NamedMember) bool { return m.State != "" }) {
		return why.Lacking(1)
	}
	return why
}

// judgePrimary judges the health of a primary, and whether another member can take over.
func judgePrimary(a *answers, f *driver.Facts) {
	c, others := a.Cluster, a.Cluster.others()
	if c.leader != c.self {
		f.Degrade(wire.StatusUnhealthy, reason.New(record.ReasonRoleConflict, "it is a primary without the leader lock"))
		if !c.Pause || c.leader == nil {
			f.Mark(driver.Unsafe, reason.New(record.ReasonRoleConflict, "Patroni is about to demote it"))
			return
		}
		// A paused Patroni leaves a second primary alone, so a person has to stop it. It has no lock to hand over.
		f.HandOverMode = driver.Alone
		if err := c.checkLeaderWith(a.Signs.Outages); err != nil {
			f.Mark(driver.Unsafe, reason.Of(err))
		}
		return
	}
	if c.lacksStandby() {
		f.Degrade(wire.StatusUnhealthy, reason.New(record.ReasonTooFewReplicas,
			"commits are blocked: synchronous_mode_strict is on, and there is no synchronous standby").
			Lacking(1))
	}
	if err := c.busy(); err != nil {
		f.Mark(driver.Unsafe, reason.Of(err))
	}
	var tagged []string
	for _, m := range others {
		if !c.maySucceed(m) {
			tagged = append(tagged, m.Name)
		}
	}
	switch successors := c.successors(others); {
	case len(others) == 0:
		f.HandOverMode = driver.Alone
	case len(successors) == 0:
		f.HandOverMode = driver.CannotHandOver
		f.Mark(driver.NoSuccessor, reason.New(record.ReasonNoCandidate, "tags rule out the promotion of %s", reason.List(reason.Named, tagged)))
	default:
		if why := whyNoneReady(successors, c.checkEligible, a.OthersBehind); !why.Empty() {
			for _, name := range tagged {
				why = why.About(reason.Named(name))
			}
			f.Mark(driver.Unsafe, reason.New(record.ReasonNoCandidate, "no member can take over now: %s", why))
		}
	}
}

// successors returns the members whose tags allow them to take over, whether or not they are healthy now.
func (c *cluster) successors(members []*member) []*member {
	return slices.DeleteFunc(slices.Clone(members), func(m *member) bool { return !c.maySucceed(m) })
}

func (c *cluster) maySucceed(m *member) bool {
	cascaded := slices.ContainsFunc(c.Members, func(from *member) bool { return from != c.leader && from.Name == m.Tags["replicatefrom"] && from != m })
	return !cascaded && !c.fromArchive(m) && m.priority() > 0 && (!c.settings.synchronous() || m.maySync())
}

// barSuccessors lists the members that Patroni would not promote in a switchover.
func (c *cluster) barSuccessors(limits *record.Switchover) {
	for _, m := range c.others() {
		if !c.maySucceed(m) {
			limits.Bar(m.Name, "the tags of that member forbid its promotion, or it does not stream from the leader")
		} else if c.settings.synchronous() && !m.synchronous() {
			limits.Bar(m.Name, "Patroni promotes only a synchronous standby, and that member is asynchronous")
		}
	}
}

// syncCandidates returns the other members that could replace this replica as the synchronous standby. The result "needed" is true if
// commits depend on such a replacement, which happens only with synchronous_mode_strict. Call it only after checkLeader() has
// returned nil.
func (c *cluster) syncCandidates() (members []*member, needed bool) {
	if !c.settings.strict() || c.leader.status.streamTo(c.self.Name).Name == "" || !c.self.maySync() {
		return nil, false
	}
	return slices.DeleteFunc(c.others(), func(m *member) bool {
		return !m.maySync() || c.fromArchive(m) || m.Tags["replicatefrom"] == c.self.Name
	}), true
}

// fallbacks returns the replicas that can cover for this replica. At least one of them must be healthy while this replica is down.
// Normally all other replicas qualify. But if this replica is one of several failover candidates, only the other candidates qualify.
func (c *cluster) fallbacks() []*member {
	if successors := c.successors(c.others()); len(successors) > 0 && c.maySucceed(c.self) {
		return successors
	}
	return slices.DeleteFunc(c.others(), c.fromArchive) // such a member never has the latest writes
}

// judgeReplica judges the health of a replica, and whether the cluster can do without it.
func judgeReplica(a *answers, f *driver.Facts) {
	c := a.Cluster
	if c.Pause {
		f.Mark(driver.Unsafe, c.paused())
	}
	if a.Work.Delay != "" && !c.fromArchive(c.self) {
		pg.AddDelayRisk(f, a.Work.Delay)
	}
	if c.self.status.Log.Paused {
		f.Mark(driver.Unsafe, a.pause().Objection(f))
	}
	if err := c.checkLeaderWith(a.Signs.Outages); err != nil {
		f.Degrade(wire.StatusUnhealthy, reason.Of(err))
		f.Mark(driver.Unsafe, reason.Of(err).Consequence("the cluster has no working leader, so this member may have writes that no other member has"))
		return
	}
	toSelf := c.leader.status.streamTo(c.self.Name)
	f.Attributes["leader"], f.Attributes["sync"] = c.leader.Name, toSelf.confirmsCommits()
	f.Shards[0].Lag = a.Lag
	if kept, setting := c.settings.keptWAL(); a.Span > 0 {
		f.Mark(record.ObstacleRisk, reason.New(record.ReasonMayNotCatchUp, "its leader %s, so it may need a new base backup after a stop", pg.DescribeSpan(kept, a.Span)).
			On(setting).Advise("raise %s with patronictl edit-config", setting))
	}
	if err := c.checkFollows(c.self); err != nil && a.GivenUp {
		f.Degrade(wire.StatusUnhealthy, reason.New(record.ReasonReplicationError, "%s, and each of its tries fails", reason.Of(err).Value().Parts().Cause).
			Advise("correct the error that PostgreSQL's log repeats; if its WAL is gone or its timeline has forked, run patronictl reinit for it"))
	} else if err != nil {
		f.Degrade(wire.StatusUnhealthy, reason.Of(err))
	} else if a.Behind != "" && c.self.status.Log.Paused {
		f.Status = wire.StatusUnhealthy // pg.Pause.Explain adds the reason
	} else if a.Behind != "" {
		f.Degrade(wire.StatusUnhealthy, a.BehindFault.Or(record.ReasonLag).Reason(a.Behind))
	}

	if syncCandidates, needed := c.syncCandidates(); needed && len(syncCandidates) == 0 {
		f.Mark(driver.Downtime, reason.New(record.ReasonNoSpare,
			"commits block while this standby is down, because synchronous_mode_strict is on and no other member can be synchronous"))
	} else if why := whyNoneReady(syncCandidates, c.checkFollows, a.StandInsBehind); !why.Empty() {
		f.Mark(driver.Unsafe, reason.New(record.ReasonNeededForWrites, "commits would block without this standby: %s", why))
		return
	}
	if f.Status != wire.StatusHealthy {
		return
	}
	if why := whyNoneReady(c.fallbacks(), c.checkFollows, a.OthersBehind); !why.Empty() {
		if slices.ContainsFunc(c.successors(c.replicas()), func(m *member) bool {
			return slices.Contains(a.OthersBehind, m.Name) && m.status.Log.Received > m.status.Log.Replayed
		}) {
			why = why.Advise("if a member is delayed on purpose, give it the tag nofailover")
		}
		f.Mark(driver.Unsafe, reason.New(record.ReasonLastCopy, "no other replica is ready to cover for this replica: %s", why))
	}
}

// needsSwitchover reports whether this member should request a switchover now. It returns false without an error if another member
// has already taken over.
func (c *cluster) needsSwitchover() (bool, error) {
	if err := cmp.Or(driver.UnknownIn(c.checkValues), c.checkLeader()); err != nil {
		return false, err
	}
	if own := c.self.status; own.runs() && !own.isPrimary() {
		return false, nil
	}
	if err := c.busy(); err != nil {
		return false, err
	}
	if c.leader != c.self {
		return false, reason.New(record.ReasonRoleConflict, "it is a primary without the leader lock")
	}
	return true, nil
}

// byPriority returns the other replicas, with the preferred successor first.
func (c *cluster) byPriority() []*member {
	replicas := c.replicas()
	slices.SortStableFunc(replicas, func(a, b *member) int { return cmp.Compare(b.priority(), a.priority()) })
	return replicas
}

// judgeRestart returns the arguments for POST /restart, or an error if a restart is not safe. The cluster c is needed only for a
// running primary. With inPlace, the leader may restart although it has a successor.
//
// For a server that is down it returns nil, and leaves the start to Patroni. POST /restart would start a former leader as a primary
// without the leader lock.
func judgeRestart(own *status, c *cluster, inPlace bool) (map[string]string, error) {
	switch err := driver.UnknownIn(own.checkValues); {
	case err != nil:
		return nil, err
	case own.Role == "replica" && (own.runs() || own.State == stateUnknown):
		return map[string]string{"role": "replica"}, nil // Patroni then refuses the restart if the member has just been promoted
	case own.State == stateUnknown:
		return nil, errors.New("PostgreSQL on this primary does not answer Patroni")
	case !own.runs() && own.Pause:
		return nil, errors.New("PostgreSQL is down, and Patroni does not start it while the cluster is paused")
	case !own.runs():
		return nil, nil
	case c.leader != c.self || !inPlace && len(c.successors(c.replicas())) > 0:
		return nil, errors.New("it has become the primary, and has to hand its role over first")
	}
	return map[string]string{}, nil
}
