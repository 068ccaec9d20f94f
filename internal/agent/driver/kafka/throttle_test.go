package kafka

import (
	"context"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/replicante-io/playbooks/internal/agent/driver/recorded"
)

// fixedSettings answers DescribeConfigs from settings by the name of their topic or broker.
type fixedSettings map[string]map[string]string

func (s fixedSettings) Request(_ context.Context, request kmsg.Request) (kmsg.Response, error) {
	answer := new(kmsg.DescribeConfigsResponse)
	for _, asked := range request.(*kmsg.DescribeConfigsRequest).Resources {
		resource := kmsg.DescribeConfigsResponseResource{ResourceName: asked.ResourceName}
		for name, value := range s[asked.ResourceName] {
			resource.Configs = append(resource.Configs, kmsg.DescribeConfigsResponseResourceConfig{Name: name, Value: &value})
		}
		answer.Resources = append(answer.Resources, resource)
	}
	return answer, nil
}

func TestAThrottleIsNamedOnlyIfItSlowsTheBroker(t *testing.T) {
	const follower, leader, none = "follower", "leader", "of numbers-0>"
	for name, row := range map[string]struct{ side, list, broker, rate, want string }{
		"all followers":     {follower, "*", "3", "500", "throttle on the topic numbers…500 bytes…follower.replication.throttled.rate of broker 3…--topic numbers --delete-config follower.replication.throttled.replicas>"},
		"this follower":     {follower, "0:2, 0:3", "3", "500", "throttle"},
		"its leader":        {leader, "0:1", "1", "500", "leader.replication.throttled.rate of broker 1"},
		"another partition": {follower, "1:3", "3", "500", none},
		"another broker":    {follower, "*", "2", "500", none},
		"the default rate":  {follower, "*", "3", "9223372036854775807", none},
	} {
		a := recorded.Load[answers](t, "broker")
		a.Partitions = a.Partitions[:1]
		a.Partitions[0] = partition{Topic: "numbers", Leader: 1, Replicas: []int32{1, 2, 3}, InSync: []int32{1, 2}, MinInSync: 2}
		settings := fixedSettings{"numbers": {row.side + throttledReplicas: row.list}, row.broker: {row.side + throttledRate: row.rate}}
		a.Throttle = readThrottle(t.Context(), func(int32) kmsg.Requestor { return settings }, a.Node.ID, a.Partitions)
		recorded.Text(t, "the reason with "+name, judge(a, testMaxLag).Reason+">", row.want)
	}
}
