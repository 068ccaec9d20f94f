//go:build integration && soak

package failover

import (
	"testing"
	"time"

	"github.com/replicante-io/playbooks/tests/robustness/cluster"
)

func TestEtcdThatIsAwayForMinutesFailsNothing(t *testing.T) { etcdIsAway(t, 3*time.Minute) }

func TestAReceiverThatIsAwayForMinutesGetsEveryEvent(t *testing.T) {
	receiverIsAway(t, cluster.Config{Replicas: 3, LeaseTTL: 10 * time.Second}, 10*time.Minute)
}
