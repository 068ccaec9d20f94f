package mysql

import (
	"cmp"
	"slices"
	"strconv"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/internal/release"
	"github.com/replicante-io/playbooks/record"
)

const (
	lastMember = "it is the last member of its group, and the group would not start again without a bootstrap"
	// joinTime is how long a server tries to join its group at its start.
	joinTime = time.Minute

	restoreMajority = "If the missing members still run, repair the network. If they are down, starting them is not enough, because nobody can join a group without a majority. " +
		"In that case, make sure that no other part of the group takes writes, and restore the group from the member with the most transactions: " +
		"with forceQuorumUsingPartitionOf or group_replication_force_members while a member is still ONLINE, and otherwise with " +
		"rebootClusterFromCompleteOutage or a bootstrap. The agents do neither."
	repairMember = "Run STOP GROUP_REPLICATION and SET GLOBAL super_read_only = ON on the node, and turn " + groupBootstrap + " off. " +
		"Save the writes that only this node has, clone a member of the other side into it, and run START GROUP_REPLICATION."
)

// judgeGroup judges a member of Group Replication.
func judgeGroup(a answers, o options, h *history, now time.Time, f *driver.Facts) {
	own, self := a.Own, a.Own.self()
	size := max(len(own.view()), cmp.Or(o.size, 1+len(a.Nodes)))
	needed := min(size/2+1, size-1) // a member that stops leaves the group first, so a group of two can spare one
	own.identifyInGroup(f)
	f.Shards[0].MinHealthyCopies = needed
	// The state in which a member may be stuck: out of its group, failing to reach a donor, or read-only as the primary.
	stuck := h.failing.Observe(self.State != online || own.leadsGroup() && own.isReadOnly(),
		own.startID()+self.State+strconv.FormatInt(own.Group.RecoveryError, 10), now)

	if rival := a.rivalGroup(); rival != nil { // the repair needs a stop, so the member is not marked as unsafe to stop
		f.Degrade(wire.StatusUnhealthy, reason.New(record.ReasonSecondPrimary, "it is in a group of its own, apart from the group of %s", reason.Named(rival.Address)).
			Advise("check its %s", groupBootstrap))
		return
	}
	if !own.hasMajority() {
		judgeOutsider(a, h.joined == own.startID(), stuck, f)
		return
	}
	h.joined = own.startID()
	if size == 1 {
		f.Mark(driver.Unsupported, reason.New(record.ReasonUnsupported, lastMember).On("last node").Advise("add two more members"))
		return
	}
	judgeMajority(a, size, needed, f)
	if self.State == recovering {
		judgeRecovery(own, stuck, f)
		return
	}
	judgeRole(own, stuck, f)
	judgeOnline(a, f)
	judgeGroupWrites(a, f)
}

func (s *server) identifyInGroup(f *driver.Facts) {
	f.SetProduct(f.Product, "with Group Replication")
	f.MemberID, f.Marks, f.Elects = s.uuid(), []string{s.Variables[groupName]}, true
	f.Attributes["topology"], f.Attributes["single_primary"], f.Attributes["state"] = "group", s.is(singlePrimary), s.self().State
	if s.self().takesPart() {
		f.Attributes["cluster_size"], f.Aliases = len(s.view()), []string{s.self().Address}
		for _, m := range s.view() {
			f.Members = append(f.Members, record.Member{ID: m.UUID, Address: m.Address})
		}
	}
	if s.is(singlePrimary) {
		f.Role = roleSecondary
	}
}

// rivalGroup returns a member of a group with the same name that is apart from this member's, and at least as large, or nil.
func (a *answers) rivalGroup() *reply {
	own := a.Own
	for _, r := range a.Nodes {
		// If either lists the other, one of the two answers is just older.
		if s := r.Server; own.hasMajority() && anyMajority(own.Variables[groupName], []reply{r}) && len(s.view()) >= len(own.view()) &&
			s.sees(own.uuid()).State == offline && own.sees(s.uuid()).State == offline {
			return &r
		}
	}
	return nil
}

// judgeOutsider judges a member that is in no group, or in one without a majority.
func judgeOutsider(a answers, hadJoined bool, stuck time.Duration, f *driver.Facts) {
	own, state := a.Own, a.Own.self().State
	// The uptime includes a recovery or an upgrade of the data, so it only rules out a start long ago.
	starting := state == offline && !hadJoined && own.is(groupAtStart) && stuck < joinTime && own.number("uptime") < int64(time.Hour.Seconds())
	if !anyMajority(own.Variables[groupName], a.Nodes) && (len(a.Nodes) > 0 || own.self().takesPart()) && !slices.ContainsFunc(a.Nodes, reply.hidesState) {
		lost := func(cause string) *reason.Reason {
			var down []reason.Member
			for _, r := range a.Nodes {
				if r.down() {
					down = append(down, reason.Down(r.Address))
				}
			}
			return reason.New(record.ReasonNoQuorum, "%s", cause).About(down...).Lacking(len(down))
		}
		f.Degrade(wire.StatusUnhealthy, lost("its group has no majority"))
		f.WritesDown(lost("No member that answers is in a group with a majority.").Advise(restoreMajority))
		if own.self().takesPart() {
			f.Mark(driver.Unsafe, lost("its group has no majority, and could not get one back without this member"))
		}
		return
	}
	switch {
	case own.self().takesPart():
		f.Degrade(wire.StatusUnhealthy, reason.New(record.ReasonNoLeader, "it is cut off from the majority of its group"))
	case state == offline && a.Restoring:
		f.Degrade(wire.StatusJoining, reason.New(record.ReasonUnfinished, "it has not joined its group again yet"))
	case starting, state == failed && stuck <= giveUpAfter:
		f.Degrade(wire.StatusJoining, reason.New(record.ReasonNotJoined, "it is trying to join its group"))
	case state == failed:
		f.Degrade(wire.StatusUnhealthy, reason.New(record.ReasonNotMember, "it has left its group after an error, or was expelled").
			Advise("find the cause in its log, and restart it"))
	default:
		f.Degrade(wire.StatusUnhealthy, reason.New(record.ReasonNotMember, "it is not in its group").
			Advise("run START GROUP_REPLICATION on it, and read its log if that fails; if it has left the group for good, clear %s", groupName))
	}
}

// hidesState reports whether a server may be sound although the driver could not read it.
func (r reply) hidesState() bool { return r.Server == nil && !r.down() }

// judgeMajority checks that the group keeps its majority without this member.
func judgeMajority(a answers, size, needed int, f *driver.Facts) {
	own, peers := a.Own, a.onlinePeers()
	others := nodeSummary{healthy: len(peers)}
	for _, r := range a.Nodes {
		switch err := r.err(); {
		case err != nil:
			others.faults = append(others.faults, nodeFault{r.blame(r.Address), reason.Errorf("cannot be queried: %w", err)})
		case !slices.Contains(peers, r.Server):
			others.faults = append(others.faults, nodeFault{reason.Unfit(r.Address), reason.Errorf("is %s", own.sees(r.Server.uuid()).State)})
		}
	}
	joining := own.viewWhere(func(m groupMember) bool { return m.State == recovering && m.UUID != own.uuid() })
	switch lacks := needed - others.healthy; {
	case len(own.view()) == 1:
		f.Mark(driver.Unsafe, others.explain(reason.New(record.ReasonLastCopy, lastMember), lacks, size-1-len(a.Nodes)))
	case lacks > 0:
		f.Mark(driver.Unsafe, others.explain(reason.New(record.ReasonQuorumAtRisk, "the group of %d needs %d other members that are ONLINE, and has %d", size, needed, others.healthy),
			lacks, size-1-len(a.Nodes)))
	case len(joining) > 0:
		f.Mark(driver.Unsafe, reason.New(record.ReasonFeedsMember, "%s is joining the group, and may be copying data from this member", reason.Unfit(joining[0].Address)))
	}
}

func judgeRecovery(own *server, stuck time.Duration, f *driver.Facts) {
	const advice = "see performance_schema.replication_connection_status, correct the channel group_replication_recovery, and restart Group Replication"
	number := own.Group.RecoveryError
	switch login := refusedLogin(number); {
	case number == 0 || stuck <= giveUpAfter:
		f.Degrade(wire.StatusJoining, reason.New(record.ReasonSyncing, "it is catching up with its group"))
		f.Mark(driver.Unsafe, reason.New(record.ReasonSyncing, "it is catching up with its group"))
	case login != nil:
		f.Degrade(wire.StatusUnhealthy, reason.New(record.ReasonReplicationLogin, "it cannot catch up with its group, after error %d; %w", number, login).Advise(advice))
	default:
		f.Degrade(wire.StatusUnhealthy, reason.New(record.ReasonReplicationError, "it cannot catch up with its group, after error %d", number).
			Advise("%s", cmp.Or(cures[number], advice)))
	}
}

// judgeRole gives a member that is ONLINE its role, and checks that read_only fits that role.
func judgeRole(own *server, stuck time.Duration, f *driver.Facts) {
	switch {
	case own.leadsGroup():
		f.Role, f.HandOverMode = record.RolePrimary, driver.CanHandOver
		newer := own.viewWhere(func(m groupMember) bool { return !own.mayLead(m) && m.UUID != own.uuid() })
		for _, m := range newer {
			f.Switchover.Bar(m.UUID, "that member has a later version than another, and the lowest version has to lead")
		}
		if len(newer) > 0 && len(newer) == len(own.view())-1 { // Prepare makes it leave, and the group elects
			f.HandOverMode = driver.NoHandOverNeeded
		}
		if own.isReadOnly() && stuck <= giveUpAfter {
			f.Degrade(wire.StatusUnhealthy, reason.New(record.ReasonRoleMoving, "it is the primary, and takes no writes until the change of the role has ended"))
		} else if own.isReadOnly() {
			f.Degrade(wire.StatusUnhealthy, reason.New(record.ReasonReadOnly, "it is the primary, and is read-only").
				Advise("once it has applied its queue, run SET GLOBAL read_only = OFF on it"))
		}
	case own.is(singlePrimary) && !own.isReadOnly():
		f.Degrade(wire.StatusUnhealthy, reason.New(record.ReasonRoleConflict, "it is a secondary, and is not read-only").Advise("run SET GLOBAL super_read_only = ON on it"))
	}
	// A group admits no member below its lowest version. From 8.0.35 on, only the series counts.
	admitting := own.viewWhere(func(m groupMember) bool {
		mine := own.self().Version
		return !release.Older(mine, m.Version) || own.atLeast(8, 0, 35) && driver.Release(m.Version) == driver.Release(mine)
	})
	if len(admitting) == 1 && len(own.view()) > 1 {
		f.Mark(record.ObstacleRisk, reason.New(record.ReasonOtherSeries, "all other members run a later version, so it can join them again only after its upgrade"),
			record.ActionRestart, record.ActionReboot, record.ActionLeave)
	}
}

// judgeOnline checks that the others see the member ONLINE, and that it has applied its queue.
func judgeOnline(a answers, f *driver.Facts) {
	own, peers := a.Own, a.onlinePeers()
	if own.is("offline_mode") {
		f.Degrade(wire.StatusUnhealthy, reason.New(record.ReasonRefusesQueries, "offline_mode is on, so it turns its clients away").
			Advise("run SET GLOBAL offline_mode = OFF on it"))
	}
	if at := slices.IndexFunc(peers, func(peer *server) bool { return peer.sees(own.uuid()).State != online }); at >= 0 {
		f.Degrade(wire.StatusUnhealthy, reason.New(record.ReasonNotListed, "%s sees it as %s", reason.Named(peers[at].self().Address), peers[at].sees(own.uuid()).State))
	}
	f.Shards[0].Lag = a.NodeLag.Lag
	switch lag, others := a.NodeLag.problem(), own.viewWhere(func(m groupMember) bool { return m.State == online }); {
	case lag != nil:
		f.Degrade(wire.StatusUnhealthy, a.Activity.explainLag(reason.Errorf("%w; %s", lag, notApplied)))
	case len(peers) > 0:
	case len(others) == 1 || own.leadsGroup():
		f.Shards[0].Lag = driver.Seconds(0)
	default:
		f.Degrade(wire.StatusUnhealthy, reason.New(record.ReasonMembersUnknown, "its lag cannot be measured, because no other member can be queried").
			Advise("check report_host and report_port of each member, and the driver's login"))
	}
}

// judgeGroupWrites reports the writes of a group with a majority.
func judgeGroupWrites(a answers, f *driver.Facts) {
	own := a.Own
	lock, advice := a.Activity.readLock()
	lost := own.viewWhere(func(m groupMember) bool { return m.Role == "PRIMARY" && m.State == unreachable })
	switch {
	case !own.isReadOnly() && lock == "" && !own.is("offline_mode"):
		f.WritesUp()
	case !own.is(singlePrimary):
	case own.leadsGroup() && lock != "":
		f.WritesDown(driver.WorkReason(record.WorkLock, reason.Errorf("On the primary, %s.", lock).Advise("%s", advice)))
	case own.leadsGroup() && len(f.Reasons) > 0:
		f.WritesDown(reason.New(f.Reasons[0].Key, "The primary takes no writes.").Advise("%s", record.AsSentence(f.Reasons[0].Advice)))
	case len(lost) > 0:
		f.WritesDown(reason.New(record.ReasonPrimaryLost, "The primary %s does not answer.", reason.Down(lost[0].Address)).
			Advise("The group expels it after group_replication_member_expel_timeout, and elects another."))
	}
}

// groupSide returns the side of a writable member. One that is in no group is a side of its own.
func (s *server) groupSide(shard string) *record.Side {
	side := &record.Side{Shard: shard, ID: s.identity(), Size: 1, Origins: []string{s.Variables[groupName]}, Repair: repairMember}
	switch {
	case s.hasMajority() && s.is(singlePrimary):
		side.Size = len(s.view())
	case s.hasMajority(): // a forced membership keeps Founded, so the ID adds the first member
		side.ID, side.Size = s.Group.Founded+"/"+s.view()[0].UUID, len(s.view())
	case s.self().takesPart(): // its commits wait for a majority
		return nil
	}
	return side
}
