//go:build outside

package kafka

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/replicante-io/playbooks/internal/agent/driver/statustest"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/drivertest"
)

func TestAnElectionThatIsRefusedIsReported(t *testing.T) {
	t.Parallel()
	l := (&lab{Lab: drivertest.NewLab(t), version: newest, tls: true}).start(combined, broker)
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

func TestABrokerThatARestartLeftOutOfSyncCanBeRestartedAgain(t *testing.T) {
	t.Parallel()
	l := start(drivertest.NewLab(t), newest, combined, broker, broker)
	f, ill := l.Attach(), l.Servers[2]
	defer f.ShowIfFailed()
	f.AwaitHealthy()
	changePassword := func(from, to string) {
		const login = `username="node3" password="`
		f.EditFile(filepath.Join(l.Dir, ill.Name+".properties"), func(lines []string) []string {
			return strings.Split(strings.Replace(strings.Join(lines, "\n"), login+from, login+to, 1), "\n")
		})
	}
	restart := func() (run record.Run) {
		f.Read(&run, "run", "start", drivertest.Quick, "--yes", "--node", ill.Name)
		return run
	}
	changePassword("admin-password", "wrong")
	first := restart()
	f.AwaitNode(ill, "waits for its election", func(n record.Node) bool {
		return strings.Contains(n.StatusReason, "the election waits until it is in sync")
	})
	f.Do("run", "cancel", first.ID)
	f.Timeout.Until(t, "the run has ended", func() bool { return f.Run(first.ID).State == record.RunCancelled })

	changePassword("wrong", "admin-password")
	f.AwaitDone(restart().ID)
	held, _, err := readPartitions(t.Context(), l.open(l.brokers[2], "replicante").(*kafka).own(), 3)
	l.Must(err)
	for _, p := range held {
		if p.Replicas[0] == 3 && p.Leader != 3 {
			t.Errorf("want it to lead %s after the second restart; got the leader %d", &p, p.Leader)
		}
	}
}
