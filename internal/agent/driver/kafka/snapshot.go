package kafka

import (
	"cmp"
	"context"
	"errors"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/needs"
	"github.com/replicante-io/playbooks/record"
)

// factDirectories lists the IDs of the node's data directories. Kafka generates an ID when it formats a directory, and the ID moves
// with the data. The fact is empty unless all IDs are known.
const factDirectories = "directories"

var (
	publicTypes = []kmsg.ConfigType{kmsg.ConfigTypeBoolean, kmsg.ConfigTypeShort, kmsg.ConfigTypeInt, kmsg.ConfigTypeLong, kmsg.ConfigTypeDouble}
	// enumerations lists the strings and lists that hold only enumerations or addresses.
	enumerations = []string{"advertised.listeners", "compression.type", "controller.quorum.bootstrap.servers", "controller.quorum.voters", "listeners",
		"log.cleanup.policy", "log.message.timestamp.type", "process.roles", "security.inter.broker.protocol", "ssl.client.auth"}
	directoryID = regexp.MustCompile(`(?m)^directory\.id=(\S+)`)
)

var errMayNotDescribe = errors.New("the driver's user lacks the permission DescribeConfigs on the cluster")

// describeOwn returns the node's settings. A node describes them without asking the active controller.
func (k *kafka) describeOwn(ctx context.Context) (n *node, configs []kmsg.DescribeConfigsResponseResourceConfig, err error) {
	if n, err = k.identify(ctx); err != nil {
		return n, nil, err
	}
	request := kmsg.NewPtrDescribeConfigsRequest()
	request.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: strconv.Itoa(int(n.ID))}}
	answer, err := request.RequestWith(ctx, k.own())
	switch {
	case err != nil:
		return n, nil, err
	case len(answer.Resources) != 1:
		return n, nil, errors.New("the DescribeConfigs response lacks this node")
	case answer.Resources[0].ErrorCode == kerr.ClusterAuthorizationFailed.Code:
		return n, nil, errMayNotDescribe
	}
	return n, answer.Resources[0].Configs, refusal("DescribeConfigs", answer.Resources[0].ErrorCode)
}

// Snapshot implements driver.Snapshotter.
func (k *kafka) Snapshot(ctx context.Context) (driver.Snapshot, error) {
	n, configs, err := k.describeOwn(ctx)
	if errors.Is(err, errMayNotDescribe) {
		return driver.Snapshot{NotChecked: err.Error()}, nil
	} else if err != nil {
		return driver.Snapshot{}, err
	}
	settings, directories := settingsOf(configs, n.Broker)
	s := driver.Snapshot{Settings: settings, Facts: map[string]string{factDirectories: readDirectoryIDs(n.PID, directories)}}
	if s.Facts[factDirectories] == "" {
		s.NotChecked = "the agent finds no directory.id in meta.properties, so it cannot detect an empty start"
	}
	return s, nil
}

// settingsOf returns the settings that Kafka reveals, and the directories with a broker's partitions or a controller's metadata.
func settingsOf(configs []kmsg.DescribeConfigsResponseResourceConfig, broker bool) (settings driver.Settings, directories []string) {
	settings, values := driver.Settings{}, map[string]string{}
	for _, c := range configs {
		if c.Value != nil {
			values[c.Name] = *c.Value
		}
		switch {
		case c.IsSensitive: // Kafka sends no value
		case slices.Contains(publicTypes, c.ConfigType) || slices.Contains(enumerations, c.Name):
			settings[c.Name] = driver.Public(values[c.Name])
		default:
			settings[c.Name] = driver.Private(values[c.Name])
		}
	}
	list := cmp.Or(values["log.dirs"], values["log.dir"])
	if !broker {
		list = cmp.Or(values["metadata.log.dir"], list)
	}
	return settings, strings.Split(list, ",")
}

// readDirectoryIDs returns the value of factDirectories. It resolves the paths as the Kafka process does.
func readDirectoryIDs(pid int, directories []string) string {
	view, err := machine.ViewOf(pid)
	if err != nil {
		return ""
	}
	var ids []string
	for _, directory := range directories {
		content, _, err := view.ReadFile(needs.Launch{Dir: machine.WorkingDirectory(pid)}.Path(strings.TrimSpace(directory) + "/meta.properties"))
		found := directoryID.FindStringSubmatch(string(content))
		if err != nil || found == nil {
			return ""
		}
		ids = append(ids, found[1])
	}
	return strings.Join(ids, " ")
}

// Review implements driver.Snapshotter. A node that keeps any of its directories is not empty, so a single disk may be replaced.
func (*kafka) Review(before, after driver.Snapshot) []record.Harm {
	was, is := strings.Fields(before.Facts[factDirectories]), strings.Fields(after.Facts[factDirectories])
	if len(was) == 0 || len(is) == 0 || slices.ContainsFunc(is, func(id string) bool { return slices.Contains(was, id) }) {
		return nil
	}
	return []record.Harm{{Kind: record.HarmLosesData, Setting: "log.dirs",
		Cause:  "The node has started with none of the data directories that it had before the stop.",
		Advice: "Check log.dirs and metadata.log.dir in its configuration, and check that the data volumes are mounted."}}
}
