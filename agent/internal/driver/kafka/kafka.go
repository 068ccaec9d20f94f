// Package kafka is the driver of Kafka with KRaft: brokers, controllers, and nodes that are both.
package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/replicante-io/playbooks/agent"
	"github.com/replicante-io/playbooks/agent/internal/driver"
	"github.com/replicante-io/playbooks/agent/internal/machine"
	"github.com/replicante-io/playbooks/agent/wire"
)

// Kind describes the driver.
var Kind = driver.Kind{Name: "kafka", Address: "127.0.0.1:9092", Programs: []string{"kafka.Kafka"},
	Options: []string{"sasl"}, Rights: rights, Open: open}

func rights(c driver.Config) string {
	return fmt.Sprintf(`# only with an authorizer; Alter is for preferred elections, and for the list of controllers
kafka-acls.sh --bootstrap-server BROKER --add --allow-principal User:%s --cluster --operation Alter --operation DescribeConfigs
kafka-acls.sh --bootstrap-server BROKER --add --allow-principal User:%[1]s --topic '*' --operation Describe --operation DescribeConfigs`,
		cmp.Or(c.User, "replicante"))
}

type kafka struct {
	driver.Plain
	config  driver.Config
	clients driver.Pool[*client]
	known   atomic.Pointer[node]
}

// node is what stays the same for as long as the server's process runs.
type node struct {
	pid              int
	startID, version string
	id               int32
	broker           bool
}

// unsupported is a topology that the driver does not know.
type unsupported string

func (u unsupported) Error() string { return string(u) }

func open(c driver.Config) (driver.Driver, error) {
	login, err := mechanisms(c)
	if err != nil {
		return nil, err
	}
	k := &kafka{config: c}
	k.clients.Open = func(address string) *client { return &client{config: c, login: login, address: address} }
	k.clients.Close = (*client).close
	return k, nil
}

func (k *kafka) own() *client { return k.clients.Get(k.config.Address) }

func (k *kafka) Close() { k.clients.CloseAll() }

// identify finds out which node the server is, once for each of its starts. Kafka's protocol tells neither its start nor its version.
func (k *kafka) identify(ctx context.Context) (*node, error) {
	if n := k.known.Load(); n != nil && machine.StartID(n.pid) == n.startID {
		return n, nil
	}
	request := kmsg.NewPtrApiVersionsRequest()
	request.ClientSoftwareName, request.ClientSoftwareVersion = "repliagent", "1"
	versions, err := request.RequestWith(ctx, k.own())
	if err != nil {
		return nil, err
	}
	if err := refusal("ApiVersions", versions.ErrorCode); err != nil {
		return nil, err
	}
	serves := func(key kmsg.Key) bool {
		return slices.ContainsFunc(versions.ApiKeys, func(api kmsg.ApiVersionsResponseApiKey) bool { return api.ApiKey == key.Int16() })
	}
	if serves(kmsg.LeaderAndISR) || !serves(kmsg.DescribeQuorum) {
		return nil, unsupported("this is Kafka with ZooKeeper, or another server without KRaft, and the driver knows only KRaft")
	}
	n := &node{broker: serves(kmsg.Metadata)}
	if !n.broker && !serves(kmsg.DescribeCluster) {
		return nil, unsupported("this is a controller of a Kafka before 3.7, which does not answer clients")
	}
	n.pid, _ = machine.Listener(k.config.Address) // 0 has no id
	n.startID, n.version = machine.StartID(n.pid), versionOf(n.pid)
	if n.startID == "" {
		return nil, errors.New("the agent sees no process that listens at " + k.config.Address + "; run it on that machine, as root or as Kafka's user")
	}
	if err := k.readID(ctx, n); err != nil {
		return nil, err
	}
	k.known.Store(n)
	return n, nil
}

// readID asks for the settings of all nodes. A server tells only its own.
func (k *kafka) readID(ctx context.Context, n *node) error {
	cluster, err := k.readNodes(ctx, n.broker)
	if err != nil {
		return err
	}
	var ids []string
	for _, other := range cluster.Brokers {
		ids = append(ids, strconv.Itoa(int(other.NodeID)))
	}
	values, failed, err := k.own().readConfigs(ctx, kmsg.ConfigResourceTypeBroker, ids, "process.roles")
	if err != nil {
		return err
	}
	for _, other := range cluster.Brokers {
		id := strconv.Itoa(int(other.NodeID))
		switch settings, own := values[id]; {
		case failed[id] == kerr.ClusterAuthorizationFailed.Code:
			return refusal("DescribeConfigs", failed[id])
		case !own:
			continue
		case !n.broker && strings.Contains(settings["process.roles"], "broker"):
			return unsupported("this is the controller's listener of a node that is a broker too; write the broker's listener into datastore.address")
		}
		n.id = other.NodeID
		if n.broker {
			return k.seesAllTopics(ctx)
		}
		return nil
	}
	return errors.New("it is fenced, or has not registered with the active controller")
}

var clientsJar = regexp.MustCompile(`/kafka-clients-(\d[^/]*)\.jar`)

// versionOf returns the version in the name of a jar that a process has open, or "".
func versionOf(pid int) string {
	files, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", pid))
	for _, file := range files {
		target, _ := os.Readlink(file)
		if found := clientsJar.FindStringSubmatch(target); found != nil {
			return found[1]
		}
	}
	return ""
}

func (k *kafka) Status(ctx context.Context) (f driver.Facts, err error) {
	n, err := k.identify(ctx)
	if errors.As(err, new(unsupported)) {
		return driver.Facts{Unsupported: err.Error()}, nil
	}
	if err != nil {
		return f, err
	}
	cluster, err := k.readNodes(ctx, n.broker)
	if err != nil {
		return f, err
	}
	f.Info = agent.Info{Status: wire.StatusHealthy, StoreID: strconv.Itoa(int(n.id)), StoreVersion: n.version, StartID: n.startID, PID: n.pid,
		Attributes: map[string]any{"cluster_id": cluster.ClusterID, "broker": n.broker}}
	f.SetProduct("Kafka", driver.Release(n.version), map[bool]string{true: "broker", false: "controller"}[n.broker])
	f.MemberID, f.Marks = f.StoreID, []string{cluster.ClusterID}
	var held []partition
	if n.broker {
		if held, err = k.readPartitions(ctx, n.id); err != nil {
			return f, err
		}
		if addressOf(cluster, n.id) == "" {
			f.Degrade(wire.StatusUnhealthy, "it is fenced")
		}
	}

	ctx, cancel := driver.PeerContext(ctx)
	defer cancel()
	q, err := k.readQuorum(ctx, n, cluster)
	if err == nil && n.broker {
		err = k.readMoves(ctx, held)
	}
	if err != nil {
		f.Degrade(wire.StatusUnhealthy, "the active controller cannot be asked: %s", err)
		f.MarkUnsafe("no active controller answers")
		return f, nil
	}
	f.Shards = judgePartitions(held, n.id, q, len(cluster.Brokers), &f)
	f.Members = q.members(n, cluster)
	q.judge(n, &f)
	return f, nil
}

// Peers tries the other controllers for a controller. A broker passes the driver's questions on by itself.
func (k *kafka) Peers(ctx context.Context) (map[string]error, error) {
	n, err := k.identify(ctx)
	if err != nil {
		return nil, err
	}
	cluster, err := k.readNodes(ctx, n.broker)
	if err != nil {
		return nil, err
	}
	var addresses []string
	for _, other := range cluster.Brokers {
		if !n.broker && other.NodeID != n.id {
			addresses = append(addresses, addressOf(cluster, other.NodeID))
		}
	}
	peers := driver.Try(addresses, func(address string) error {
		_, err := kmsg.NewPtrDescribeQuorumRequest().RequestWith(ctx, k.clients.Get(address)) // any answer proves the login
		return err
	})
	_, peers["the active controller"] = k.readQuorum(ctx, n, cluster)
	return peers, nil
}
