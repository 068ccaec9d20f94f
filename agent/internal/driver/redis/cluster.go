package redis

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/agent"
	"github.com/replicante-io/playbooks/agent/internal/driver"
	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/failpoint"
	"github.com/replicante-io/playbooks/record"
)

// member is a line of CLUSTER NODES.
type member struct {
	id, address, primary string
	flags                []string
	firstSlot            int // -1 if it has none
	moving               bool
}

func (m *member) has(flag string) bool { return slices.Contains(m.flags, flag) }

func (m *member) down() bool { return m.has("fail") || m.has("fail?") || m.has("noaddr") }

// cluster is a Redis Cluster as one server sees it.
type cluster struct {
	members []member
	self    member
	state   string
	covered bool // it knows an owner of each slot
}

func (r *redis) readCluster(ctx context.Context) (*cluster, error) {
	pipe := r.own().Pipeline()
	info, nodes := pipe.ClusterInfo(ctx), pipe.ClusterNodes(ctx)
	if _, err := pipe.Exec(ctx); err != nil {
		return nil, err
	}
	const slots = 16384
	about := parseFields(info.Val(), "\n", ":")
	c := &cluster{state: about["cluster_state"], covered: about.number("cluster_slots_assigned") == slots}
	for line := range strings.Lines(nodes.Val()) {
		if words := strings.Fields(line); len(words) >= 8 {
			c.members = append(c.members, parseMember(words))
		}
	}
	at := slices.IndexFunc(c.members, func(m member) bool { return m.has("myself") })
	if at < 0 {
		return nil, errors.New("CLUSTER NODES does not list the server itself")
	}
	c.self = c.members[at]
	return c, nil
}

func parseMember(words []string) member {
	m := member{id: words[0], flags: strings.Split(words[2], ","), primary: words[3], firstSlot: -1}
	address, _, _ := strings.Cut(words[1], "@")
	if colon := strings.LastIndexByte(address, ':'); colon >= 0 { // IPv6 has no brackets here
		m.address = net.JoinHostPort(strings.Trim(address[:colon], "[]"), address[colon+1:])
	}
	for _, slots := range words[8:] {
		from, _, _ := strings.Cut(slots, "-")
		if slot, err := strconv.Atoi(from); err != nil {
			m.moving = true
		} else if m.firstSlot < 0 || slot < m.firstSlot {
			m.firstSlot = slot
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

// promotable returns the replicas of this server that the cluster may promote.
func (c *cluster) promotable() []member {
	return c.where(func(m *member) bool { return m.primary == c.self.id && !m.has("nofailover") })
}

// identify adds the members, and the marks: the lowest ids, and the owner of the first slot, which a new member learns before the replicas.
func (c *cluster) identify(f *driver.Facts) {
	f.MemberID = short(c.self.id)
	var ids []string
	for _, m := range c.members {
		if !m.has("handshake") { // its id is made up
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

// judgeCluster adds what the cluster says about a server. It returns how many other replicas of its shard are down.
func (r *redis) judgeCluster(ctx context.Context, f *driver.Facts) (missing int, err error) {
	f.Attributes["topology"] = "cluster"
	if f.Status == wire.StatusJoining { // it may not answer yet, and its shard is known from before
		f.Shards = nil
		return 0, nil
	}
	own, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second) // a primary that hangs may have used the time for peers
	defer cancel()
	c, err := r.readCluster(own)
	if err != nil {
		return 0, err
	}
	f.StoreID, f.Attributes["cluster_state"] = c.self.address, c.state
	c.identify(f)
	if len(c.members) == 1 && c.self.firstSlot < 0 {
		f.Degrade(wire.StatusNotInCluster, "it has met no other server, and has no slots")
	} else if c.state != "ok" {
		f.Degrade(wire.StatusUnhealthy, "cluster_state is %s, so clients get CLUSTERDOWN", c.state)
	}
	if f.Role == record.RolePrimary && c.self.has("slave") { // INFO calls a replica a master until the first tick after its start
		f.Role, f.Duty, f.Loss = roleSecondary, driver.None, ""
		f.Shards[0].Role, f.Shards[0].Lag = roleSecondary, nil
		f.Degrade(wire.StatusUnhealthy, "it is not connected to its primary yet")
	}
	owners := c.where(func(m *member) bool { return m.firstSlot >= 0 && (m.id == c.self.id || m.id == c.self.primary) })
	if len(owners) == 0 {
		f.Shards, f.Duty, f.Loss = []agent.Shard{}, driver.None, ""
		return 0, nil
	}
	f.Shards[0].ID = "slot-" + strconv.Itoa(owners[0].firstSlot)
	if c.self.firstSlot >= 0 {
		r.judgeOwner(ctx, c, f)
	}
	shard := c.where(func(m *member) bool { return m.id == owners[0].id || m.primary == owners[0].id })
	return len(c.where(func(m *member) bool { // one that went down before a failover still follows the old primary
		return m.down() && slices.ContainsFunc(shard, func(in member) bool { return in.id == m.primary })
	})), nil
}

// judgeOwner judges a primary with slots.
func (r *redis) judgeOwner(ctx context.Context, c *cluster, f *driver.Facts) {
	voters := c.where(func(m *member) bool { return m.firstSlot >= 0 })
	if len(voters) > 2 { // fewer cannot fail over at all
		f.Shards = append(f.Shards, agent.Shard{ID: "votes", Role: f.Role, Lag: driver.Seconds(0), MinHealthyCopies: len(voters)/2 + 1})
	}
	if err := c.obstacle(); err != nil {
		f.MarkUnsafe("%s", err)
	}
	f.Duty = driver.Alone
	if len(c.where(func(m *member) bool { return m.primary == c.self.id })) > 0 {
		f.Duty = driver.CannotHandOver
	}
	willing := driver.Each(c.promotable(), func(m member) bool {
		if m.down() {
			return true
		}
		theirs, err := readInfo(ctx, r.servers.Get(m.address))
		return err != nil || theirs.text("slave_priority") != "0"
	})
	if slices.Contains(willing, true) {
		f.Duty = driver.CanHandOver
	}
}

// obstacle returns why a primary should neither stop nor hand its role over now, or nil.
func (c *cluster) obstacle() error {
	if c.self.moving {
		return errors.New("slots are moving to or from it")
	}
	if down := c.where(func(m *member) bool { return m.firstSlot >= 0 && m.down() }); len(down) > 0 {
		return fmt.Errorf("primary %s is down, and its failover needs the votes of the others", down[0].address)
	}
	return nil
}

// handOverInCluster asks the best replica to take over. The primary pauses writes until that has them all, and ends the pause itself, whatever happens.
func (r *redis) handOverInCluster(ctx context.Context, own *server) error {
	const patience = 12 * time.Second // the replica gives up after 5 s, and the pause ends after 10 s
	c, err := r.readCluster(ctx)
	if err == nil {
		err = c.obstacle()
	}
	if err != nil {
		return err
	}
	best, err := r.bestReplica(ctx, own, c)
	if err != nil {
		return err
	}
	asking, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	if err := r.servers.Get(best).ClusterFailover(asking).Err(); err != nil {
		return fmt.Errorf("CLUSTER FAILOVER on %s: %w", best, err)
	}
	failpoint.Point(failpoint.HandingOver)
	return driver.Await(ctx, patience, func(ctx context.Context) error {
		now, err := readInfo(ctx, r.own())
		if err == nil && now.isPrimary() {
			return fmt.Errorf("%s has not taken over; see its log", best)
		}
		return err
	})
}

// bestReplica returns the replica that has caught up and has the best priority. As for Sentinel, a lower one is better, and 0 means never.
func (r *redis) bestReplica(ctx context.Context, own *server, c *cluster) (string, error) {
	type result struct {
		candidate
		err error
	}
	var fit []candidate
	reasons := []error{errors.New("no replica can take over")}
	for _, asked := range driver.Each(c.promotable(), func(m member) (asked result) {
		asked.candidate, asked.err = r.fit(ctx, own, m.address)
		return asked
	}) {
		if asked.err != nil {
			reasons = append(reasons, asked.err)
		} else if asked.priority > 0 {
			fit = append(fit, asked.candidate)
		}
	}
	if len(fit) == 0 {
		return "", errors.Join(reasons...)
	}
	return slices.MinFunc(fit, func(a, b candidate) int {
		return cmp.Or(cmp.Compare(a.priority, b.priority), cmp.Compare(b.offset, a.offset))
	}).address, nil
}
