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

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/reason"
)

// Kind describes the driver.
var Kind = driver.Kind{Name: "kafka", Address: "127.0.0.1:9092", Programs: []string{"kafka.Kafka"},
	LogName: regexp.MustCompile(`^server\.log$`), Log: dialect,
	Options: []string{"sasl"}, Elects: true, Rights: rights, Open: open,
	Individual: []string{"partitions", "out_of_sync", "node.id", "broker.id", "listeners", "advertised.listeners"}}

func rights(c driver.Config) string {
	return fmt.Sprintf(`# only with an authorizer; Alter is for preferred elections, and for the list of controllers
kafka-acls.sh --bootstrap-server BROKER --add --allow-principal User:%s --cluster --operation Alter --operation DescribeConfigs
kafka-acls.sh --bootstrap-server BROKER --add --allow-principal User:%[1]s --topic '*' --operation Describe --operation DescribeConfigs`,
		cmp.Or(c.User, "replicante"))
}

type kafka struct {
	driver.Base
	config  driver.Config
	clients driver.Pool[*client]
	known   atomic.Pointer[node]

	minISRCache minISRCache
}

var (
	_ driver.Predictor   = (*kafka)(nil)
	_ driver.Snapshotter = (*kafka)(nil)
	_ driver.Upgrader    = (*kafka)(nil)
)

// node holds the properties of the server that cannot change while its process runs.
type node struct {
	PID              int
	StartID, Version string
	ID               int32
	Broker           bool
	Voters           map[int32]endpoint `json:"-"` // from controller.quorum.voters; empty with a dynamic quorum
}

// unsupported is the error for a topology that the driver does not support.
type unsupported string

func (u unsupported) Error() string { return string(u) }

// unknownValue is the error for a value that the driver does not understand.
type unknownValue struct{ name, value string }

func (u unknownValue) facts() (f driver.Facts) {
	f.NotKnown(u.name, u.value)
	return f
}

func (u unknownValue) Error() string { return u.facts().Unknown }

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

func (k *kafka) Certificates(ctx context.Context) []driver.Presented {
	return k.config.Presented(ctx, driver.ClientPort, nil)
}

func (k *kafka) Close() { k.clients.CloseAll() }

// identify finds out which node the server is, and caches the result until the server restarts.
// It reads the start ID and the version from /proc, because Kafka's protocol reports neither.
func (k *kafka) identify(ctx context.Context) (*node, error) {
	if n := k.known.Load(); n != nil && machine.StartID(n.PID) == n.StartID {
		return n, nil
	}
	versions, err := askVersions(ctx, k.own())
	if err != nil {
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
	n.PID, _ = k.config.Listener(k.config.Address) // after an error the PID is 0, for which StartID returns ""
	n.StartID, n.Version = machine.StartID(n.PID), versionOf(n.PID)
	if n.StartID == "" {
		return nil, reason.Errorf("the agent sees no process that listens at %s", k.config.Address).
			Advise("run the agent on Kafka's machine, as root or as Kafka's user")
	}
	if err := readID(ctx, k.own(), n); err != nil {
		return nil, err
	}
	if n.Broker {
		if err := k.seesAllTopics(ctx); err != nil {
			return nil, err
		}
	}
	k.known.Store(n)
	return n, nil
}

// readID finds the server's node ID and its configured voters. It requests the settings of every node, and the server returns only
// its own settings.
func readID(ctx context.Context, from kmsg.Requestor, n *node) error {
	const rolesKey, votersKey = "process.roles", "controller.quorum.voters"
	ids, err := possibleIDs(ctx, from, n)
	if err != nil {
		return err
	}
	values, failed, err := readConfigs(ctx, from, kmsg.ConfigResourceTypeBroker, ids, rolesKey, votersKey)
	if err != nil {
		return err
	}
	for _, id := range ids {
		settings, own := values[id]
		switch {
		case failed[id] == kerr.ClusterAuthorizationFailed.Code:
			return refusal("DescribeConfigs", failed[id])
		case !own:
			continue
		case !n.Broker && strings.Contains(settings[rolesKey], "broker"):
			return reason.Errorf("%w", unsupported("the address is the controller listener of a combined broker and controller")).
				Advise("write the broker's listener into datastore.address")
		}
		for role := range strings.SplitSeq(settings[rolesKey], ",") {
			role = strings.TrimSpace(role)
			if role != "broker" && role != "controller" {
				return unknownValue{rolesKey, settings[rolesKey]}
			}
		}
		number, err := strconv.ParseInt(id, 10, 32)
		n.ID, n.Voters = int32(number), parseVoters(settings[votersKey])
		return err
	}
	return errors.New("it is fenced, or has not registered with the active controller")
}

var expectedID = regexp.MustCompile(`expected (\d{1,10})\b`)

// possibleIDs returns the node IDs that the server may have. A controller that cannot list the controllers reveals its ID only in the
// error message for a wrong ID.
func possibleIDs(ctx context.Context, from kmsg.Requestor, n *node) (ids []string, err error) {
	cluster, err := readNodes(ctx, from, n)
	if err != nil {
		return nil, err
	}
	for _, other := range cluster.Brokers {
		ids = append(ids, strconv.Itoa(int(other.NodeID)))
	}
	if n.Broker || cluster.ClusterID != "" {
		return ids, nil
	}
	request := kmsg.NewPtrDescribeConfigsRequest()
	request.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: "-1"}}
	answer, err := request.RequestWith(ctx, from)
	if err != nil {
		return nil, err
	}
	for _, resource := range answer.Resources {
		if resource.ErrorCode == kerr.ClusterAuthorizationFailed.Code {
			return nil, refusal("DescribeConfigs", resource.ErrorCode)
		}
		if found := expectedID.FindStringSubmatch(*cmp.Or(resource.ErrorMessage, new(""))); found != nil {
			return found[1:], nil
		}
	}
	return nil, reason.Errorf("this controller does not reveal its node ID").
		Advise("raise metadata.version to 3.7 or later with kafka-features.sh upgrade")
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
	if unknown, is := errors.AsType[unknownValue](err); is {
		return unknown.facts(), nil
	}
	if errors.As(err, new(unsupported)) {
		return driver.NotSupported(err), nil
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
	cluster, err := readNodes(ctx, k.own(), n)
	if err != nil {
		return nil, err
	}
	var addresses []string
	for _, other := range cluster.Brokers {
		if !n.Broker && other.NodeID != n.ID && other.Host != "" {
			addresses = append(addresses, addressOf(cluster, other.NodeID))
		}
	}
	peers := driver.Try(addresses, func(address string) error {
		_, err := kmsg.NewPtrDescribeQuorumRequest().RequestWith(ctx, k.clients.Get(address)) // any response proves that the login works
		if errors.Is(err, kerr.SaslAuthenticationFailed) {
			return &driver.LoginError{Err: err}
		}
		return err
	})
	_, peers["the active controller"] = k.readQuorum(ctx, n, cluster)
	return peers, nil
}
