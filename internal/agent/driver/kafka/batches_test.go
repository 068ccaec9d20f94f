//go:build outside

package kafka

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/drivertest"
)

func TestBrokersThatShareNoPartitionRestartTogether(t *testing.T) {
	t.Parallel()
	racks := []string{"a", "a", "b", "b", "c", "c"}
	l := (&lab{Lab: drivertest.NewLab(t), version: newest, racks: racks}).start(combined, broker, combined, broker, combined, broker)
	layout := map[int32][]int32{0: {1, 2, 3}, 1: {2, 4, 6}, 2: {3, 5, 1}, 3: {4, 5, 2}, 4: {5, 1, 4}, 5: {6, 1, 3}} // partition 0 is twice in rack a
	l.until("the partitions are moved", func(ctx context.Context) error {
		moved, err := l.admin.AlterPartitionAssignments(ctx, kadm.AlterPartitionAssignmentsReq{"numbers": layout})
		return errors.Join(err, moved.Error())
	})
	f := l.Attach()
	defer f.ShowIfFailed()
	for i, s := range l.Servers {
		f.AwaitNode(s, "has its rack and its partitions", func(n record.Node) bool { return n.Attributes["rack"] == racks[i] && n.UnsafeToStop == "" })
	}
	_, batches := f.RestartInBatches(l, func() {})
	for _, batch := range batches {
		for partition, replicas := range layout {
			left := slices.DeleteFunc(slices.Clone(replicas), func(id int32) bool { return slices.Contains(batch, fmt.Sprint("kafka-", id)) })
			if len(left) < 2 {
				t.Errorf("want two replicas of partition %d left; got the batch %v", partition, batch)
			}
		}
	}
}
