//go:build outside

package kafka

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/replicante-io/playbooks/agent/internal/driver/statustest"
	"github.com/replicante-io/playbooks/tests/drivertest"
)

func TestAnElectionThatIsRefusedIsReported(t *testing.T) {
	l := start(drivertest.NewLab(t), newest, combined, broker)
	d := l.open(l.brokers[1], "replicante")
	l.await(d, "it is in sync", free)
	denial := kadm.NewACLs().Deny("User:replicante").DenyHosts("*").Clusters().Operations(kadm.OpAlter)
	l.addACLs(denial)
	l.Must(l.Servers[1].Stop())
	l.Must(l.Servers[1].Start())

	const refused = "ElectLeaders: CLUSTER_AUTHORIZATION_FAILED"
	notes := statustest.Notes{}
	l.until("the election is refused", func(ctx context.Context) error {
		if err := d.Finish(ctx, notes); err == nil || !strings.Contains(err.Error(), refused) {
			return fmt.Errorf("the driver says %v", err)
		}
		return nil
	})
	notes.Warned(t)

	t.Log("the driver gives up")
	notes["elect_by"] = time.Now().Add(-time.Second).Format(time.RFC3339)
	l.Must(d.Finish(t.Context(), notes))
	notes.Warned(t, "has not regained the leadership of its partitions", refused)

	t.Log("the right is back")
	_, err := l.admin.DeleteACLs(t.Context(), denial)
	l.Must(err)
	notes = statustest.Notes{}
	l.until("the start is finished", func(ctx context.Context) error { return d.Finish(ctx, notes) })
	notes.Warned(t)
	held, _, err := readPartitions(t.Context(), d.(*kafka).own(), 2)
	l.Must(err)
	for _, p := range held {
		if p.Replicas[0] == 2 && p.Leader != 2 {
			t.Errorf("want it to lead %s once Finish has succeeded; got the leader %d", &p, p.Leader)
		}
	}
}
