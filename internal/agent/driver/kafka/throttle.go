package kafka

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/internal/escape"
)

// A replication throttle applies to every replica that is out of sync, not only during a reassignment. If it is left behind, a restarted
// broker may never catch up. It needs two settings: the topic lists the replica, and that replica's broker has a rate.

const (
	throttledReplicas = ".replication.throttled.replicas"
	throttledRate     = ".replication.throttled.rate"
)

// throttle limits how fast this broker catches up on a topic.
type throttle struct {
	Topic, Setting string
	Broker         int32    // the broker that has the setting
	Rate           int64    // bytes per second
	Lists          []string // the settings of the topic that list replicas
}

// readThrottle returns a throttle on a partition in which the broker is out of sync, or nil. It only explains a lag, so it ignores errors.
// The function broker returns the connection to a broker, because only that broker tells its settings.
func readThrottle(ctx context.Context, broker func(id int32) kmsg.Requestor, own int32, held []partition) *throttle {
	behind := slices.DeleteFunc(slices.Clone(held), func(p partition) bool { return p.Leader < 0 || p.Moving || !p.lacks(own) })
	var topics []string
	for _, p := range behind {
		topics = append(topics, p.Topic)
	}
	topics = slices.Compact(topics)
	if len(topics) == 0 {
		return nil
	}
	lists, _, _ := readConfigs(ctx, broker(own), kmsg.ConfigResourceTypeTopic, topics[:min(len(topics), topicsPerRequest)],
		"follower"+throttledReplicas, "leader"+throttledReplicas)
	asked := map[int32]bool{}
	for _, p := range behind {
		for _, id := range []int32{own, p.Leader} {
			side := "leader"
			if id == own {
				side = "follower"
			}
			if asked[id] || !listsReplica(lists[p.Topic][side+throttledReplicas], p.Number, id) {
				continue
			}
			asked[id] = true
			name := strconv.Itoa(int(id))
			rates, _, _ := readConfigs(ctx, broker(id), kmsg.ConfigResourceTypeBroker, []string{name}, side+throttledRate)
			if rate, err := strconv.ParseInt(rates[name][side+throttledRate], 10, 64); err == nil && rate < unlimitedRate {
				set := lists[p.Topic]
				maps.DeleteFunc(set, func(_, list string) bool { return list == "" }) // kafka-configs.sh may refuse to delete a default
				return &throttle{Topic: p.Topic, Setting: side + throttledRate, Broker: id, Rate: rate, Lists: slices.Sorted(maps.Keys(set))}
			}
		}
	}
	return nil
}

// unlimitedRate is the default of a rate.
const unlimitedRate = 1<<63 - 1

// listsReplica reports whether a value such as "0:1,0:2" or "*" includes the replica of a partition on a broker.
func listsReplica(list string, partition, broker int32) bool {
	return slices.ContainsFunc(strings.Split(list, ","), func(entry string) bool {
		entry = strings.TrimSpace(entry)
		return entry == "*" || entry == fmt.Sprintf("%d:%d", partition, broker)
	})
}

// explain adds the throttle to the reason of a broker that is out of sync. The receiver may be nil.
func (t *throttle) explain(behind *reason.Reason) *reason.Reason {
	if t == nil {
		return behind
	}
	return reason.Errorf("%w, and a throttle on the topic %s lets it copy only %d bytes a second (%s of broker %d)", behind, t.Topic, t.Rate, t.Setting, t.Broker).
		Advise("if no reassignment needs the throttle, remove it: kafka-configs.sh --bootstrap-server BROKER --alter --topic %s --delete-config %s",
			escape.Shell(t.Topic), strings.Join(t.Lists, ","))
}
