package opensearch

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

// allNodes is the one shard that the driver reports. The cluster moves its own shards at any time, so any two nodes may share data.
const allNodes = "nodes"

// judge turns the answers of one status check into facts.
func judge(a answers) (f driver.Facts) {
	if !a.Own.supported() {
		return driver.NotSupported(reason.New(record.ReasonUnsupported, "this server has the version %.20q, and the driver supports only OpenSearch 2 and 3, and Elasticsearch 7.17, 8 and 9", a.Own.Version))
	}
	s, p := a.State, a.Own.product()
	f.Info = agent.Info{Status: wire.StatusHealthy, StoreID: s.name(a.ID), StoreVersion: a.Own.Version, StartID: strconv.FormatInt(a.Own.JVM.Started, 10),
		Attributes: map[string]any{"cluster_name": s.ClusterName, "roles": strings.Join(a.Own.Roles, ",")}}
	f.SetProduct(p.name, driver.Release(a.Own.Version))
	f.MemberID, f.GoesLate, f.Order = a.ID, a.Own.mayManage(), a.Own.order()
	if s.Manager == "" {
		f.Degrade(wire.StatusUnhealthy, reason.New(record.ReasonNoLeader, "it knows no %s", p.manager))
		f.Mark(driver.Unsafe, reason.New(record.ReasonNoLeader, "without a %s, the state of the other nodes is unknown", p.manager))
		f.WritesDown(a.whyNoManager())
		return f
	}
	f.Role, f.Marks = "SECONDARY", []string{s.ClusterUUID}
	if s.Manager == a.ID {
		f.Role, f.Side = record.RolePrimary, sideOf(s, p)
	}
	f.Shards = []agent.Shard{{ID: allNodes, MinHealthyCopies: len(s.Nodes) - 1}}
	judgeNodes(&a, &f)
	judgeAllocation(s, a.ID, &f)
	judgeArchived(&a, &f)
	if a.AboveWatermark {
		why := reason.New(record.ReasonDiskFull, "its disk is above the low watermark, so it would not get its replicas back").On(lowWatermark)
		f.Mark(driver.Unsafe, why.Advise("make room, or raise %s", lowWatermark))
		f.NeedsOperator(driver.Unsafe, why.Advise(makeRoom))
	}
	shards := s.shards()
	judgeShards(&a, shards, &f)
	judgeUnassigned(&a, shards, &f)
	judgeWrites(&a, shards, &f)
	for _, job := range s.Snapshots.Running {
		f.AddWork(record.WorkBackup, time.UnixMilli(job.Started), reason.Errorf("snapshot %s is being taken", job.Name).Advise("GET _snapshot/_status shows what is left."))
	}
	for _, job := range s.Restores.Running {
		f.AddWork(record.WorkBackup, time.Time{}, reason.Errorf("snapshot %s is being restored", job.Name).Advise("GET _cat/recovery?active_only shows what is left."))
	}
	return f
}

// sideOf counts the cluster's name as an origin, because a node that bootstraps a new cluster gets a new UUID.
func sideOf(s *state, p *product) *record.Side {
	side := &record.Side{Shard: allNodes, Size: len(s.Nodes), Origins: []string{s.ClusterUUID},
		Repair: "Stop " + p.name + " on the node, and move its data directory away. In its configuration, remove " + p.firstManagers +
			", and list the other nodes in discovery.seed_hosts. Then start it."}
	if s.ClusterName != p.id && s.ClusterName != "docker-cluster" { // unrelated clusters share these defaults
		side.Origins = append(side.Origins, s.ClusterName)
	}
	return side
}

// judgeNodes checks that all nodes answer, and that the voters have a majority without this node.
func judgeNodes(a *answers, f *driver.Facts) {
	var silent []string
	for _, id := range slices.Sorted(maps.Keys(a.State.Nodes)) {
		f.Members = append(f.Members, record.Member{ID: id, Address: a.State.Nodes[id].Address})
		if !a.answers(id) {
			silent = append(silent, a.State.name(id))
		}
	}
	if len(silent) > 0 {
		f.Mark(driver.Unsafe, reason.New(record.ReasonMembersUnknown, "it gets no answer from %s", machine.Some(silent)).About(a.down(slices.Sorted(maps.Keys(a.State.Nodes)))...))
	}
	voters := a.State.Metadata.Coordination.Voters
	others := slices.DeleteFunc(slices.Clone(voters), func(id string) bool { return id == a.ID || !a.answers(id) })
	switch majority := len(voters)/2 + 1; {
	case len(voters) == 0:
		f.NotKnown("the list of voters", "")
	case len(others) >= majority || !slices.Contains(voters, a.ID):
	case len(others) == len(voters)-1:
		f.Mark(driver.Downtime, reason.New(record.ReasonNoSpare, "without it, the cluster cannot elect a %s, and takes no writes", a.Own.product().manager))
	default:
		f.Mark(driver.Unsafe, reason.New(record.ReasonQuorumAtRisk, "a %s needs %d of %d votes, and only %d would be left",
			a.Own.product().manager, majority, len(voters), len(others)).
			About(a.down(voters)...).Lacking(min(majority, len(voters)-1)-len(others)))
	}
}

// whyNoManager names the voters that an election lacks, if there are any.
func (a *answers) whyNoManager() *reason.Reason {
	voters, manager := a.State.Metadata.Coordination.Voters, strings.TrimPrefix(a.Own.product().manager, "cluster ")
	var missing []error
	for _, id := range voters {
		member := reason.Down(a.State.name(id))
		if _, listed := a.State.Nodes[id]; !listed { // the server asks only the nodes of its last cluster state
			member = reason.Unfit(id)
		}
		if id != a.ID && !a.answers(id) {
			missing = append(missing, reason.Errorf("%s", member))
		}
	}
	majority := len(voters)/2 + 1
	if lacks := majority - (len(voters) - len(missing)); lacks > 0 && len(missing) > 0 && len(a.Answering) > 0 {
		return reason.New(record.ReasonNoQuorum, "The cluster has no %s. An election needs %d of %d voters, and this node has no contact with %s.",
			manager, majority, len(voters), reason.Join(missing, ", ")).Lacking(lacks).
			Advise("Bring back the missing nodes, or repair the network. The cluster then elects a %s by itself.", manager)
	}
	return reason.New(record.ReasonNoLeader, "The cluster has no %s.", manager).
		Advise("An election usually takes a few seconds. It needs a majority of the nodes that can be %ss.", manager)
}

// down returns those of the other nodes that do not answer.
func (a *answers) down(ids []string) (members []reason.Member) {
	for _, id := range ids {
		if id != a.ID && !a.answers(id) {
			members = append(members, reason.Down(a.State.name(id)))
		}
	}
	return members
}

// diskBlock is the ID of the block that an index gets when a disk exceeds the flood-stage watermark.
const diskBlock = "12"

// judgeWrites reports whether all indices take writes. It ignores indices that are read-only on purpose.
func judgeWrites(a *answers, shards []shard, f *driver.Facts) {
	blocks := a.State.Blocks
	for _, id := range slices.Sorted(maps.Keys(blocks.Global)) {
		if b := blocks.Global[id]; slices.Contains(b.Levels, "write") {
			f.WritesDown(reason.New(record.ReasonAlarm, "The cluster blocks writes: %s.", b.Description).On(id).Advise("GET _cluster/state/blocks shows the block."))
			f.Mark(driver.Unsafe, reason.New(record.ReasonAlarm, "the cluster is blocked: %s", b.Description).On(id))
		}
	}
	if full := slices.Sorted(maps.Keys(blocks.Indices)); len(full) > 0 {
		f.WritesDown(reason.New(record.ReasonDiskFull, "A full disk has made these indices read-only: %s.", machine.Some(full)).
			Advise("GET _cat/allocation shows which node needs room."))
	}
	known := true
	for _, s := range shards {
		silent := slices.IndexFunc(s.copies, func(c shardCopy) bool { return c.started() && !c.SearchOnly && !a.answers(c.Node) })
		switch lost := s.primary().Source.Type == "EXISTING_STORE"; {
		case (lost || silent >= 0) && !s.hasReplicas(): // the plan announces this downtime
			known = false
		case lost:
			awaited := a.awaited(s)
			f.WritesDown(reason.New(record.ReasonUnassigned, "Shard %s has no primary.", s.id()).About(awaited...).Lacking(min(1, len(awaited))).
				Advise("Bring back a node that has a copy. GET _cluster/allocation/explain gives the cause."))
		case silent >= 0:
			f.WritesDown(reason.New(record.ReasonMembersUnknown, "Node %s does not answer, and writes to %s wait for it.", reason.Down(a.State.name(s.copies[silent].Node)), s.id()).
				Advise("By default, the cluster goes on without that node after about 30 seconds."))
		}
	}
	if known {
		f.WritesUp()
	}
}
