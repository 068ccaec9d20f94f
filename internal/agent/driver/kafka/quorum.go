package kafka

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/replicante-io/playbooks/internal/agent/driver"
)

// quorum is the active controller's view of the nodes that fetch the metadata log. Brokers that do not vote are observers.
type quorum struct {
	Leader, Epoch     int32
	Voters, Observers []fetcher
	Endpoints         map[int32]endpoint `json:"-"` // the voters' listeners, since Kafka 3.9
}

// fetcher is a node's progress in fetching the metadata log. The times are Unix milliseconds on the active controller's clock.
type fetcher struct {
	ID                      int32
	LastFetch, LastCaughtUp int64
}

// endpoint is a controller's listener.
type endpoint struct {
	Host string
	Port int32
}

func (e endpoint) String() string { return net.JoinHostPort(e.Host, strconv.Itoa(int(e.Port))) }

func isWildcard(host string) bool { return host == "" || net.ParseIP(host).IsUnspecified() }

// parseVoters parses controller.quorum.voters, such as "1@a:9093,2@b:9093". It skips entries without a usable address.
func parseVoters(list string) map[int32]endpoint {
	voters := map[int32]endpoint{}
	for entry := range strings.SplitSeq(list, ",") {
		idText, address, _ := strings.Cut(strings.TrimSpace(entry), "@")
		host, portText, _ := net.SplitHostPort(address)
		id, badID := strconv.ParseInt(idText, 10, 32)
		port, badPort := strconv.ParseUint(portText, 10, 16)
		if badID == nil && badPort == nil && !isWildcard(host) {
			voters[int32(id)] = endpoint{host, int32(port)}
		}
	}
	return voters
}

// readNodes lists the unfenced brokers if the server is a broker. Otherwise it lists the controllers.
//
// The configured voters fill two gaps. Controllers of Kafka 3.7 and 3.8 register the host 0.0.0.0 if they listen on that address. And while
// metadata.version is below 3.7, controllers do not register at all. The result then has no cluster ID and no active controller.
func readNodes(ctx context.Context, from kmsg.Requestor, n *node) (*kmsg.DescribeClusterResponse, error) {
	const controllers = 2
	request := kmsg.NewPtrDescribeClusterRequest()
	if !n.Broker {
		request.EndpointType = controllers
	}
	answer, err := request.RequestWith(ctx, from)
	switch {
	case err != nil:
		return nil, err
	case n.Broker:
	case answer.ErrorCode == kerr.UnsupportedVersion.Code:
		answer = &kmsg.DescribeClusterResponse{ControllerID: -1}
		for _, id := range slices.Sorted(maps.Keys(n.Voters)) {
			answer.Brokers = append(answer.Brokers, kmsg.DescribeClusterResponseBroker{NodeID: id, Host: n.Voters[id].Host, Port: n.Voters[id].Port})
		}
	default:
		for i, other := range answer.Brokers {
			if isWildcard(other.Host) {
				answer.Brokers[i].Host = n.Voters[other.NodeID].Host
			}
		}
	}
	return answer, refusal("DescribeCluster", answer.ErrorCode)
}

// readQuorum asks the active controller for the state of the metadata log. A broker forwards the request, but a controller does not.
func (k *kafka) readQuorum(ctx context.Context, n *node, cluster *kmsg.DescribeClusterResponse) (*quorum, error) {
	ask := func(id int32) (*quorum, error) {
		if n.Broker || id == n.ID {
			return describeQuorum(ctx, k.own())
		}
		if address := addressOf(cluster, id); address != "" {
			return describeQuorum(ctx, k.clients.Get(address))
		}
		return nil, errors.New("it knows none")
	}
	if n.Broker || cluster.ClusterID != "" {
		return ask(cluster.ControllerID)
	}
	// The controller does not say which voter is active. Only the active controller answers without an error.
	found := driver.Each(cluster.Brokers, func(voter kmsg.DescribeClusterResponseBroker) *quorum {
		if q, err := ask(voter.NodeID); err == nil {
			return q
		}
		return nil
	})
	found = slices.DeleteFunc(found, func(q *quorum) bool { return q == nil })
	if len(found) == 0 {
		return nil, errors.New("no node in controller.quorum.voters answers as the active controller")
	}
	return slices.MaxFunc(found, func(a, b *quorum) int { return cmp.Compare(a.Epoch, b.Epoch) }), nil
}

// silentVoters returns the other voters whose listeners accept no connection. It needs no login, which a broker's driver may lack there.
func silentVoters(ctx context.Context, c driver.Config, n *node) (silent []int32) {
	ctx, cancel := driver.PeerContext(ctx)
	defer cancel()
	others := slices.DeleteFunc(slices.Sorted(maps.Keys(n.Voters)), func(id int32) bool { return id == n.ID })
	for i, silence := range driver.Each(others, func(id int32) error {
		conn, err := c.Connect(ctx, n.Voters[id].String())
		if err == nil {
			_ = conn.Close()
		}
		return driver.Silence(err)
	}) {
		if silence != nil {
			silent = append(silent, others[i])
		}
	}
	return silent
}

func describeQuorum(ctx context.Context, from kmsg.Requestor) (*quorum, error) {
	request := kmsg.NewPtrDescribeQuorumRequest()
	request.Topics = []kmsg.DescribeQuorumRequestTopic{{Topic: metadataTopic, Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{}}}}
	answer, err := request.RequestWith(ctx, from)
	switch {
	case err != nil:
		return nil, err
	case answer.ErrorCode != 0:
		return nil, refusal("DescribeQuorum", answer.ErrorCode)
	case len(answer.Topics) != 1 || len(answer.Topics[0].Partitions) != 1:
		return nil, errors.New("the DescribeQuorum response lacks the metadata partition")
	}
	log := answer.Topics[0].Partitions[0]
	q := &quorum{Leader: log.LeaderID, Epoch: log.LeaderEpoch, Voters: fetchers(log.CurrentVoters), Observers: fetchers(log.Observers),
		Endpoints: map[int32]endpoint{}}
	for _, voter := range answer.Nodes {
		if len(voter.Listeners) > 0 {
			q.Endpoints[voter.NodeID] = endpoint{voter.Listeners[0].Host, int32(voter.Listeners[0].Port)}
		}
	}
	return q, refusal("DescribeQuorum", log.ErrorCode)
}

func fetchers(states []kmsg.DescribeQuorumResponseTopicPartitionReplicaState) (all []fetcher) {
	for _, state := range states {
		all = append(all, fetcher{ID: state.ReplicaID, LastFetch: state.LastFetchTimestamp, LastCaughtUp: state.LastCaughtUpTimestamp})
	}
	return all
}
