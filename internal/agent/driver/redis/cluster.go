package redis

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

// memberColumns is the number of columns that CLUSTER NODES prints before the slots.
const memberColumns = 8

// member is a line of CLUSTER NODES.
type member struct {
	id, address, primary string
	flags                []string
	firstSlot            int // -1 if the member has no slots
	ranges               []slotRange
	moving               string // an open slot, such as [3300->-ID]; only the server's own line has it
	lastContact          int64  // the first unanswered ping, or else the last answer, in Unix milliseconds
}

func (m *member) has(flag string) bool { return slices.Contains(m.flags, flag) }

func (m *member) down() bool { return m.has("fail") || m.has("fail?") || m.has("noaddr") }

// missing returns a member that is down. The cluster does not know the state of a member whose address it has lost.
func (m *member) missing() reason.Member {
	if m.has("noaddr") {
		return reason.Unfit(short(m.id))
	}
	return reason.Down(m.address)
}

func allMissing(down []member) (members []reason.Member) {
	for _, m := range down {
		members = append(members, m.missing())
	}
	return members
}

func (m *member) forget() string {
	return "run CLUSTER FORGET " + m.id + " on all members within a minute"
}

// cluster is a Redis Cluster as one server sees it.
type cluster struct {
	Info  fields   // the response to CLUSTER INFO
	Nodes []string // the lines of CLUSTER NODES
	// Priorities holds the replica-priority of this server's promotable replicas, by address. Unreachable replicas are absent.
	Priorities map[string]string `json:",omitempty"`
	UnknownTo  string            `json:",omitempty"` // the address of a member that does not list this server

	// parse() derives the fields below from Info and Nodes.
	members  []member
	self     member
	state    string
	covered  bool // true if every slot has a known owner
	migrates bool // true if the server takes part in an atomic migration, which opens no slot
}

func (c *cluster) parse() error {
	const slots = 16384
	c.state = c.Info["cluster_state"]
	c.covered = c.Info.number("cluster_slots_assigned") == slots
	c.migrates = c.Info.nonzero("cluster_slot_migration_active_tasks")
	for _, line := range c.Nodes {
		if words := strings.Fields(line); len(words) >= memberColumns {
			c.members = append(c.members, parseMember(words))
		}
	}
	at := slices.IndexFunc(c.members, func(m member) bool { return m.has("myself") })
	if at < 0 {
		return errors.New("CLUSTER NODES does not list the server itself")
	}
	c.self = c.members[at]
	return nil
}

func parseMember(words []string) member {
	m := member{id: words[0], flags: strings.Split(words[2], ","), primary: words[3], firstSlot: -1}
	address, _, _ := strings.Cut(words[1], "@")
	if colon := strings.LastIndexByte(address, ':'); colon >= 0 { // CLUSTER NODES prints IPv6 addresses without brackets
		m.address = net.JoinHostPort(strings.Trim(address[:colon], "[]"), address[colon+1:])
	}
	ping, _ := strconv.ParseInt(words[4], 10, 64)
	pong, _ := strconv.ParseInt(words[5], 10, 64)
	m.lastContact = max(ping, pong)
	for _, slots := range words[memberColumns:] {
		from, to, _ := strings.Cut(slots, "-")
		first, err := strconv.Atoi(from)
		if err != nil {
			m.moving = slots
			continue
		}
		last, _ := strconv.Atoi(to) // a single slot has no end
		m.ranges = append(m.ranges, slotRange{first, max(first, last)})
		if m.firstSlot < 0 || first < m.firstSlot {
			m.firstSlot = first
		}
	}
	return m
}

func (c *cluster) where(matches func(*member) bool) (found []member) {
	for _, m := range c.members {
		if matches(&m) {
			found = append(found, m)
		}
	}
	return found
}

// owner returns the primary of the server's shard, or nil if the server belongs to no shard.
func (c *cluster) owner() *member {
	if at := slices.IndexFunc(c.members, func(m member) bool { return m.firstSlot >= 0 && (m.id == c.self.id || m.id == c.self.primary) }); at >= 0 {
		return &c.members[at]
	}
	return nil
}

func (c *cluster) epoch() int64 { return c.Info.number("cluster_current_epoch") }

// otherOwners returns the addresses of the other primaries that have slots.
func (c *cluster) otherOwners() (addresses []string) {
	for _, m := range c.where(func(m *member) bool { return m.firstSlot >= 0 && m.id != c.self.id }) {
		addresses = append(addresses, m.address)
	}
	return addresses
}

// promotable returns the replicas of this server that the cluster may promote.
func (c *cluster) promotable() []member {
	return c.where(func(m *member) bool { return m.primary == c.self.id && !m.has("nofailover") })
}

// identify adds the members and the marks, which identify the cluster. The marks are the two lowest member IDs and the ID of the
// owner of slot 0. That owner is included because a new member learns about the owner before it learns about the replicas.
func (c *cluster) identify(f *driver.Facts) {
	f.MemberID = short(c.self.id)
	var ids []string
	for _, m := range c.members {
		if !m.has("handshake") { // during the handshake, a member has only a temporary ID
			ids, f.Members = append(ids, short(m.id)), append(f.Members, record.Member{ID: short(m.id), Address: m.address})
		}
		if c.covered && m.firstSlot == 0 {
			f.Marks = append(f.Marks, short(m.id))
		}
	}
	if c.covered {
		slices.Sort(ids)
		f.Marks = append(f.Marks, ids[:min(len(ids), 2)]...)
	}
}

// judgeCluster adds the cluster's view of the server to the facts. It returns the replicas of the server's shard that are down.
// The argument c is nil if the server is JOINING.
func judgeCluster(c *cluster, f *driver.Facts) (missing downReplicaSet) {
	f.Attributes["topology"], f.VotingShard = "cluster", "votes"
	if f.Status == wire.StatusJoining {
		f.Shards = nil // the shard is known from earlier status checks
		return downReplicaSet{}
	}
	f.StoreID, f.Attributes["cluster_state"] = c.self.address, c.state
	c.identify(f)
	if len(c.members) == 1 && c.self.firstSlot < 0 {
		f.Degrade(wire.StatusNotInCluster, reason.New(record.ReasonNotMember, "this server has not joined a Redis Cluster, and has no slots").
			Advise("if it has lost its nodes.conf, add it with CLUSTER MEET and CLUSTER REPLICATE"))
	} else if c.state != "ok" {
		f.Degrade(wire.StatusUnhealthy, c.outage("cluster_state is %s, so clients get CLUSTERDOWN", c.state))
	}
	// Right after a start, INFO wrongly reports a replica as a master, until the server's periodic task has run once.
	if f.Role == record.RolePrimary && c.self.has("slave") {
		f.Role, f.HandOverMode = roleSecondary, driver.NoHandOverNeeded
		f.Remove(driver.Loss)
		f.Shards[0].Role, f.Shards[0].Lag = roleSecondary, nil
		f.Degrade(wire.StatusUnhealthy, reason.New(record.ReasonNotReplicating, "it is not connected to its primary yet"))
	}
	if c.UnknownTo != "" {
		f.Degrade(wire.StatusUnhealthy, reason.New(record.ReasonNotListed, "the member %s does not list this server", reason.Named(c.UnknownTo)).
			Advise("if it was removed by mistake, add it again with CLUSTER MEET"))
	}
	owner := c.owner()
	if owner == nil {
		f.Shards, f.HandOverMode = []agent.Shard{}, driver.NoHandOverNeeded
		f.Remove(driver.Loss)
		return downReplicaSet{}
	}
	f.Shards[0].ID = "slot-" + strconv.Itoa(owner.firstSlot)
	if c.self.firstSlot >= 0 {
		c.judgeOwner(f)
	}
	return c.downReplicaSet(owner.id)
}

// downReplicas returns the replicas of an owner's shard that are down.
func (c *cluster) downReplicas(owner string) []member {
	shard := c.where(func(m *member) bool { return m.id == owner || m.primary == owner })
	return c.where(func(m *member) bool { // a replica that went down before a failover is still listed under the old primary
		return m.down() && slices.ContainsFunc(shard, func(in member) bool { return in.id == m.primary })
	})
}

func (c *cluster) downReplicaSet(owner string) downReplicaSet {
	down := c.downReplicas(owner)
	if len(down) == 0 {
		return downReplicaSet{}
	}
	return downReplicaSet{len(down), allMissing(down), fmt.Sprintf("if replica %s is gone for good, %s", down[0].address, down[0].forget())}
}

// judgeOwner judges a primary that owns hash slots.
func (c *cluster) judgeOwner(f *driver.Facts) {
	voters := c.where(func(m *member) bool { return m.firstSlot >= 0 })
	if len(voters) > 2 { // a cluster with fewer than three primaries cannot fail over at all
		f.Shards = append(f.Shards, agent.Shard{ID: f.VotingShard, Role: f.Role, Lag: driver.Seconds(0), MinHealthyCopies: len(voters)/2 + 1})
	}
	if err := c.obstacle(); err != nil {
		f.Mark(driver.Unsafe, reason.Of(err))
	}
	f.HandOverMode = driver.Alone
	if len(c.where(func(m *member) bool { return m.primary == c.self.id })) > 0 {
		f.HandOverMode = driver.CannotHandOver
		key := record.ReasonNoCandidate
		if len(c.promotable()) > 0 { // the cluster's own failover ignores replica-priority
			key = record.ReasonNoHandOver
		}
		f.Mark(driver.NoSuccessor, reason.New(key, allPriorityZero+" or cluster-replica-no-failover yes"))
	}
	for _, m := range c.where(func(m *member) bool {
		return m.primary == c.self.id && (m.has("nofailover") || c.Priorities[m.address] == "0")
	}) {
		f.Switchover.Bar(short(m.id), "that replica has replica-priority 0 or cluster-replica-no-failover yes")
	}
	// An unreachable replica counts as a successor, because it may be able to take over once it is back.
	if slices.ContainsFunc(c.promotable(), func(m member) bool { return c.Priorities[m.address] != "0" }) {
		f.HandOverMode = driver.CanHandOver
		f.Remove(driver.NoSuccessor)
	}
}

// downOwners returns the primaries with slots that are down.
func (c *cluster) downOwners() []member {
	return c.where(func(m *member) bool { return m.firstSlot >= 0 && m.down() })
}

// outage returns a reason with the key and the members that explain why cluster_state is not ok.
func (c *cluster) outage(format string, args ...any) *reason.Reason {
	voters, down := len(c.where(func(m *member) bool { return m.firstSlot >= 0 })), c.downOwners()
	switch lacks := voters/2 + 1 - (voters - len(down)); {
	case len(down) > 0 && lacks > 0:
		return reason.New(record.ReasonNoQuorum, format, args...).About(allMissing(down)...).Lacking(lacks)
	case slices.ContainsFunc(down, func(m member) bool { return m.has("fail") }):
		return reason.New(record.ReasonPrimaryLost, format, args...).About(allMissing(down)...)
	case !c.covered:
		return reason.New(record.ReasonUnassigned, format, args...)
	}
	return reason.New(record.ReasonStarting, format, args...).On("cluster_state")
}

// obstacle returns an error if it is currently unsafe for a primary to stop or to hand over its role.
func (c *cluster) obstacle() error {
	const cause = "primary %s is down, and its failover needs the votes of the other primaries"
	down := c.downOwners()
	if len(down) == 0 {
		return nil
	}
	if why := c.outage(cause, down[0].address); c.state != "ok" && len(why.Value().Members) > 0 {
		return why
	}
	return reason.New(record.ReasonQuorumAtRisk, cause, down[0].address).About(allMissing(down)...)
}
