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
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/replicante-io/playbooks/agent/internal/driver"
	"github.com/replicante-io/playbooks/agent/internal/machine"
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

// node holds the properties of the server that cannot change while its process runs.
type node struct {
	PID              int
	StartID, Version string
	ID               int32
	Broker           bool
}

// unsupported is the error for a topology that the driver does not support.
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

// identify finds out which node the server is, and caches the result until the server restarts.
// It reads the start ID and the version from /proc, because Kafka's protocol reports neither.
func (k *kafka) identify(ctx context.Context) (*node, error) {
	if n := k.known.Load(); n != nil && machine.StartID(n.PID) == n.StartID {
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
	var keys []kmsg.Key
	for _, api := range versions.ApiKeys {
		keys = append(keys, kmsg.Key(api.ApiKey))
	}
	n := new(node)
	if n.Broker, err = isBroker(keys); err != nil {
		return nil, err
	}
	n.PID, _ = machine.Listener(k.config.Address) // after an error the PID is 0, for which StartID returns ""
	n.StartID, n.Version = machine.StartID(n.PID), versionOf(n.PID)
	if n.StartID == "" {
		return nil, errors.New("the agent sees no process that listens at " + k.config.Address + "; run it on that machine, as root or as Kafka's user")
	}
	if err := k.readID(ctx, n); err != nil {
		return nil, err
	}
	k.known.Store(n)
	return n, nil
}

// readID finds the server's node ID. It requests the settings of every node, and the server returns only its own settings.
func (k *kafka) readID(ctx context.Context, n *node) error {
	cluster, err := k.readNodes(ctx, n.Broker)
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
		case !n.Broker && strings.Contains(settings["process.roles"], "broker"):
			return unsupported("this is the controller's listener of a node that is a broker too; write the broker's listener into datastore.address")
		}
		n.ID = other.NodeID
		if n.Broker {
			return k.seesAllTopics(ctx)
		}
		return nil
	}
	return errors.New("it is fenced, or has not registered with the active controller")
}

var clientsJar = regexp.MustCompile(`/kafka-clients-(\d[^/]*)\.jar`)

// versionOf returns the version in the name of the kafka-clients jar that the process has open, or "" if there is no such jar.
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

func (k *kafka) Status(ctx context.Context) (driver.Facts, error) {
	a, err := k.ask(ctx)
	if errors.As(err, new(unsupported)) {
		return driver.Facts{Unsupported: err.Error()}, nil
	}
	if err != nil {
		return driver.Facts{}, err
	}
	return judge(a, k.config.MaxLag), nil
}

// Peers checks that the active controller answers. On a controller, it also logs in to every other controller.
// On a broker that is not necessary, because the broker forwards the driver's requests.
func (k *kafka) Peers(ctx context.Context) (map[string]error, error) {
	n, err := k.identify(ctx)
	if err != nil {
		return nil, err
	}
	cluster, err := k.readNodes(ctx, n.Broker)
	if err != nil {
		return nil, err
	}
	var addresses []string
	for _, other := range cluster.Brokers {
		if !n.Broker && other.NodeID != n.ID {
			addresses = append(addresses, addressOf(cluster, other.NodeID))
		}
	}
	peers := driver.Try(addresses, func(address string) error {
		_, err := kmsg.NewPtrDescribeQuorumRequest().RequestWith(ctx, k.clients.Get(address)) // any response proves that the login works
		return err
	})
	_, peers["the active controller"] = k.readQuorum(ctx, n, cluster)
	return peers, nil
}
