package kafka

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

const (
	// maxShards limits how many shards a broker reports. A broker that would exceed the limit reports a single shard instead.
	maxShards = 1000
	// maxSilence is how long a node may go without fetching the metadata before the driver treats it as down. A healthy node fetches
	// at least twice a second. Kafka needs 9 s or more to notice a dead broker, and lists the broker as in sync until then.
	maxSilence = 3 * time.Second
	// maxElections limits the partitions in one ElectLeaders request, because the controller rejects very large requests.
	maxElections = 1000
	// These are the lengths of a list of topics in a reason, which the agent may cut at 200 bytes, and in a warning.
	shortList, longList = 60, 500
)

// isBroker distinguishes a broker from a controller by the APIs that the server offers. It returns an error for an unsupported
// server.
func isBroker(apis []kmsg.Key) (bool, error) {
	serves := func(key kmsg.Key) bool { return slices.Contains(apis, key) }
	switch {
	case serves(kmsg.LeaderAndISR) || !serves(kmsg.DescribeQuorum):
		return false, unsupported("this is Kafka with ZooKeeper, or another server without KRaft, and the driver supports only KRaft")
	case !serves(kmsg.Metadata) && !serves(kmsg.DescribeCluster):
		return false, unsupported("this controller does not answer clients, because its Kafka is older than 3.7")
	}
	return serves(kmsg.Metadata), nil
}

// judge turns the answers of one status check into facts.
func judge(a answers, maxLag time.Duration) (f driver.Facts) {
	n, cluster := a.Node, a.Cluster
	f.Info = agent.Info{Status: wire.StatusHealthy, StoreID: strconv.Itoa(int(n.ID)), StoreVersion: n.Version, StartID: n.StartID, PID: n.PID,
		Attributes: map[string]any{"cluster_id": cluster.ClusterID, "broker": n.Broker}}
	f.SetProduct("Kafka", driver.Release(n.Version), map[bool]string{true: "broker", false: "controller"}[n.Broker])
	f.MemberID, f.Aliases, f.VotingShard = f.StoreID, []string{alias(n.ID)}, metadataTopic
	for _, broker := range cluster.Brokers {
		if broker.NodeID == n.ID && broker.Rack != nil {
			f.Attributes["rack"] = *broker.Rack
		}
	}
	judgeFeatures(a, &f)
	if cluster.ClusterID != "" {
		f.Marks = []string{cluster.ClusterID}
	}
	judgeDirectories(a.Offline, &f)
	if n.Broker && addressOf(cluster, n.ID) == "" {
		f.Degrade(wire.StatusUnhealthy, reason.New(record.ReasonNotListed, "it is fenced"))
	}
	if a.Quorum == nil {
		judgeWithoutController(a, &f)
		return f
	}
	q := newQuorumHealth(a.Quorum, maxLag)
	f.Shards = judgePartitions(a, q, &f)
	f.Members, f.Side = q.members(n, cluster), sideOf(a, q)
	q.judge(n, &f)
	judgeWrites(a, q, &f)
	return f
}

// judgeWithoutController says why no active controller answers. It finds a lost quorum only if controller.quorum.voters lists the voters.
func judgeWithoutController(a answers, f *driver.Facts) {
	voters := len(a.Node.Voters)
	majority := voters/2 + 1
	if lacks := majority - (voters - len(a.SilentVoters)); lacks > 0 && len(a.SilentVoters) > 0 {
		var silent []string
		for _, id := range a.SilentVoters {
			silent = append(silent, alias(id))
		}
		why := reason.New(record.ReasonNoQuorum, "the controllers need %d of %d voters, and there is no answer from %s",
			majority, voters, reason.List(reason.Down, silent)).Lacking(lacks)
		f.Degrade(wire.StatusUnhealthy, why)
		// Writes go on until a partition needs a new leader, so this key makes the finding no_failover instead of an outage.
		f.Mark(driver.Unsafe, reason.New(record.ReasonNoCandidate, "no active controller can be elected, and so no partition leader: %w", why).
			Advise("bring the missing controllers back"))
		return
	}
	var asked []reason.Member
	if a.Controller.Name != "" {
		asked = append(asked, a.Controller)
	}
	f.Degrade(wire.StatusUnhealthy, reason.New(record.ReasonManagerLost, "the active controller cannot be queried: %s", a.ControllerError).About(asked...))
	f.Mark(driver.Unsafe, reason.New(record.ReasonManagerLost, "no active controller answers").About(asked...))
}

// alias returns the name by which reasons know a node.
func alias(id int32) string { return fmt.Sprint("node ", id) }

// addressOf returns the address of a node, or "" if the response has no address for the node.
func addressOf(cluster *kmsg.DescribeClusterResponse, id int32) string {
	for _, n := range cluster.Brokers {
		if n.NodeID == id && n.Host != "" {
			return endpoint{n.Host, n.Port}.String()
		}
	}
	return ""
}

// quorumHealth judges nodes by their progress in fetching the metadata log.
type quorumHealth struct {
	leader int32
	voters []int32
	nodes  map[int32]fetcher
	maxLag time.Duration
}

func newQuorumHealth(answer *quorum, maxLag time.Duration) *quorumHealth {
	q := &quorumHealth{leader: answer.Leader, maxLag: maxLag, nodes: map[int32]fetcher{}}
	for _, state := range answer.Observers { // a node with a new disk is listed twice, so keep the entry with the latest fetch
		if other, twice := q.nodes[state.ID]; !twice || state.LastFetch > other.LastFetch {
			q.nodes[state.ID] = state
		}
	}
	for _, state := range answer.Voters {
		q.voters = append(q.voters, state.ID)
		q.nodes[state.ID] = state
	}
	return q
}

// members returns this node, the voters, and the nodes in the DescribeCluster response.
// It ignores the quorum's observers, because that list includes brokers that have left the cluster.
func (q *quorumHealth) members(n *node, cluster *kmsg.DescribeClusterResponse) (members []record.Member) {
	ids := append([]int32{n.ID}, q.voters...)
	for _, other := range cluster.Brokers {
		ids = append(ids, other.NodeID)
	}
	slices.Sort(ids)
	for _, id := range slices.Compact(ids) {
		members = append(members, record.Member{ID: strconv.Itoa(int(id)), Address: addressOf(cluster, id)})
	}
	return members
}

// silence returns how long ago a node last fetched the metadata.
func (q *quorumHealth) silence(id int32) time.Duration {
	return time.Duration(q.nodes[q.leader].LastFetch-q.nodes[id].LastFetch) * time.Millisecond
}

// blame returns a node that is not ready, as down if it has stopped fetching.
func (q *quorumHealth) blame(id int32) reason.Member {
	if q.silence(id) > maxSilence {
		return reason.Down(alias(id))
	}
	return reason.Unfit(alias(id))
}

// shortage collects the brokers that several partitions lack.
type shortage struct {
	brokers []int32 // sorted
	lacks   int
	mixed   bool // true if the partitions lack different brokers, so that no count says which of them would be enough
}

// add records a partition that needs "lacks" of these brokers.
func (s *shortage) add(brokers []int32, lacks int) {
	brokers = slices.Sorted(slices.Values(brokers))
	s.mixed = s.mixed || s.lacks > 0 && !slices.Equal(s.brokers, brokers)
	s.brokers, s.lacks = slices.Compact(slices.Sorted(slices.Values(slices.Concat(s.brokers, brokers)))), max(s.lacks, lacks)
}

// enough returns the argument for Reason.Lacking.
func (s *shortage) enough() int {
	if s.mixed || s.lacks > len(s.brokers) {
		return 0
	}
	return s.lacks
}

func (s *shortage) members(q *quorumHealth) (members []reason.Member) {
	for _, id := range s.brokers {
		members = append(members, q.blame(id))
	}
	return members
}

// measure returns a node's metadata lag, or nil if the lag is unknown.
// It also returns an error unless the node has fetched recently and is within max_lag.
func (q *quorumHealth) measure(id int32) (*agent.Lag, error) {
	state, now := q.nodes[id], q.nodes[q.leader].LastFetch
	if state.LastCaughtUp <= 0 || now <= 0 {
		return nil, errors.New("has not caught up with the active controller")
	}
	silent := q.silence(id)
	lag := time.Duration(now-state.LastCaughtUp) * time.Millisecond
	switch {
	case silent > maxSilence:
		return driver.Seconds(lag), fmt.Errorf("has not fetched the metadata for %s", silent.Round(time.Second))
	case lag > q.maxLag:
		return driver.Seconds(lag), fmt.Errorf("is %s behind the active controller", lag.Round(time.Second))
	}
	return driver.Seconds(lag), nil
}

// judge adds the node's role and metadata lag. For a voter, it also checks that the other voters have a majority without it.
func (q *quorumHealth) judge(n *node, f *driver.Facts) {
	lag, err := q.measure(n.ID)
	if err != nil {
		why := reason.New(record.ReasonLag, "it %s", err)
		if slices.ContainsFunc(f.Reasons, func(r record.NodeReason) bool { return r.Key == record.ReasonNotListed }) { // a fenced broker
			why = reason.New(record.ReasonNotListed, "%w", why)
		}
		f.Degrade(wire.StatusUnhealthy, why)
	}
	votes := slices.Contains(q.voters, n.ID)
	f.Attributes["voter"], f.Attributes["active_controller"] = votes, q.leader
	switch {
	case n.ID == q.leader:
		f.Role = record.RolePrimary
	case votes || n.Broker:
		f.Role = "SECONDARY"
	default:
		f.Role = "LEARNER"
	}
	if !votes {
		return
	}
	majority := len(q.voters)/2 + 1
	f.Shards = append(f.Shards, agent.Shard{ID: metadataTopic, Role: f.Role, Lag: lag, MinHealthyCopies: majority})
	var problems []error
	for _, id := range q.voters {
		if _, err := q.measure(id); err != nil && id != n.ID {
			problems = append(problems, reason.Errorf("%s %s", q.blame(id), err))
		}
	}
	others := len(q.voters) - 1
	if others < majority {
		f.Mark(driver.Downtime, reason.New(record.ReasonNoSpare, "the controllers lose their quorum without this node, so partition leaders cannot be elected").
			On(metadataTopic))
	}
	if lacks := min(majority, others) - (others - len(problems)); lacks > 0 {
		f.Mark(driver.Unsafe, reason.New(record.ReasonQuorumAtRisk, "the controllers need %d of %d voters, and %s", majority, len(q.voters),
			reason.Join(problems, ", and ")).Lacking(lacks))
	}
}

// judgePartitions checks that the broker is in sync, and that every partition has enough in-sync replicas without this broker. It
// returns the broker's shards. Partitions that have the same set of replicas form one shard.
func judgePartitions(a answers, q *quorumHealth, f *driver.Facts) []agent.Shard {
	held, id := a.Partitions, a.Node.ID
	var (
		behind  []*partition // partitions that have no leader, or for which this broker is out of sync
		moving  []*partition // partitions that are being reassigned
		atRisk  []*partition // partitions with too few other replicas in sync now
		noSpare []*partition // partitions with too few other replicas in total, so waiting does not help
		alone   []*partition // partitions with no other replica
	)
	needs, missing := map[string]int{}, shortage{}
	for i := range held {
		p := &held[i]
		if p.Moving {
			moving = append(moving, p)
		}
		if slices.Contains(p.Adding, id) {
			continue
		}
		replicas := slices.DeleteFunc(slices.Sorted(slices.Values(p.Replicas)), func(other int32) bool { return slices.Contains(p.Adding, other) })
		group := "brokers-" + join(replicas, "-")
		needs[group] = max(needs[group], p.MinInSync)
		others := len(replicas) - 1
		if others == 0 {
			alone = append(alone, p)
		} else if others < p.MinInSync {
			noSpare = append(noSpare, p)
		}
		if p.lacks(id) {
			behind = append(behind, p)
			continue
		}
		unfit := slices.DeleteFunc(replicas, func(other int32) bool {
			_, err := q.measure(other)
			return other == id || err == nil && slices.Contains(p.InSync, other)
		})
		if lacks := min(p.MinInSync, others) - (others - len(unfit)); lacks > 0 {
			atRisk = append(atRisk, p)
			missing.add(unfit, lacks)
		}
	}
	f.Attributes["partitions"], f.Attributes["out_of_sync"] = len(held), len(behind)
	if len(behind) > 0 {
		f.Degrade(wire.StatusUnhealthy, a.Throttle.explain(whyBehind(behind, f.Reasons)))
	}
	if len(atRisk) > 0 {
		f.Mark(driver.Unsafe, reason.New(record.ReasonNeededForWrites, "%s would have too few replicas in sync; waiting for node %s",
			summarize(atRisk), join(missing.brokers, ", node ")).About(missing.members(q)...).Lacking(missing.enough()))
	}
	if len(moving) > 0 {
		f.AddWork(record.WorkResharding, time.Time{}, reason.Errorf("a reassignment is moving %s", summarize(moving)).
			Advise("kafka-reassign-partitions.sh --list shows what is left. A reassignment cannot end while one of its target brokers is down."))
	}
	if len(alone) > 0 {
		f.Mark(driver.Offline, reason.New(record.ReasonNoSpare,
			"%s would be offline, because this broker has the only replica of a partition", nameTopics(alone, longList)).
			On("replicas"))
	}
	if len(noSpare) > 0 {
		f.Mark(driver.Downtime, reason.New(record.ReasonNoSpare, "without it, %s would be offline or below min.insync.replicas", nameTopics(noSpare, longList)).
			On(minInSyncKey))
	}
	if len(needs) > maxShards {
		return []agent.Shard{{ID: "brokers", MinHealthyCopies: max(1, len(a.Cluster.Brokers)-1)}}
	}
	shards := []agent.Shard{}
	for _, group := range slices.Sorted(maps.Keys(needs)) {
		shards = append(shards, agent.Shard{ID: group, MinHealthyCopies: needs[group]})
	}
	return shards
}

// whyBehind returns the reason of a broker that is out of sync. If the broker is fenced or has an offline directory, the first of those
// earlier reasons is the cause.
func whyBehind(behind []*partition, earlier []record.NodeReason) *reason.Reason {
	why := record.NodeReason{Key: record.ReasonLag, Cause: "the broker is not an in-sync replica of " + summarize(behind)}
	switch {
	case len(earlier) > 0:
		why.Key, why.Subject = earlier[0].Key, earlier[0].Subject
	case !slices.ContainsFunc(behind, func(p *partition) bool { return p.Leader >= 0 }):
		why.Key = record.ReasonUnassigned
	}
	return reason.Wrap(why)
}

// planElections returns the partitions that prefer this broker as their leader but have another leader. The list has at most
// maxElections partitions, and the result "wanted" is the total number. planElections returns an error while the broker is out of
// sync in any partition. Partitions that are being reassigned are ignored.
func planElections(held []partition, id int32) (topics []kmsg.ElectLeadersRequestTopic, wanted int, err error) {
	for _, p := range held {
		switch {
		case p.Moving:
		case !slices.Contains(p.InSync, id):
			return nil, 0, errors.New("the election waits until it is in sync")
		case p.Replicas[0] == id && p.Leader != id:
			wanted++
			if wanted > maxElections {
				continue
			}
			if last := len(topics) - 1; last < 0 || topics[last].Topic != p.Topic {
				topics = append(topics, kmsg.ElectLeadersRequestTopic{Topic: p.Topic})
			}
			topic := &topics[len(topics)-1]
			topic.Partitions = append(topic.Partitions, p.Number)
		}
	}
	return topics, wanted, nil
}

// summarize names the first partition and counts the rest. If the sorted partitions belong to several topics, it names those too.
func summarize(partitions []*partition) string {
	if len(partitions) == 1 {
		return partitions[0].String()
	}
	summary := fmt.Sprintf("%s and %d more partitions", partitions[0], len(partitions)-1)
	if partitions[0].Topic != partitions[len(partitions)-1].Topic {
		summary += " of " + nameTopics(partitions, shortList)
	}
	return summary
}

// nameTopics names the topics of sorted partitions, and counts those that do not fit. Kafka's own topics, such as __consumer_offsets,
// come first, because all clients depend on them.
func nameTopics(partitions []*partition, maxLength int) string {
	var internal, others []string
	for _, p := range partitions {
		if strings.HasPrefix(p.Topic, "__") {
			internal = append(internal, p.Topic)
		} else {
			others = append(others, p.Topic)
		}
	}
	topics := slices.Compact(append(internal, others...))
	if len(topics) == 1 {
		return "the topic " + topics[0]
	}
	list := "the topics " + topics[0]
	for i, topic := range topics[1:] {
		if len(list)+len(topic) > maxLength {
			return fmt.Sprintf("%s and %d more", list, len(topics)-1-i)
		}
		list += ", " + topic
	}
	return list
}

func join(ids []int32, separator string) string {
	texts := make([]string, len(ids))
	for i, id := range ids {
		texts[i] = strconv.Itoa(int(id))
	}
	return strings.Join(texts, separator)
}
