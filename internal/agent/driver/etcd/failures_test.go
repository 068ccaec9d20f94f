//go:build outside

package etcd

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/statustest"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/testenv"
)

func TestAMoveOfTheLeaderThatFailsIsReported(t *testing.T) {
	t.Parallel()
	eachVersion(t, func(t *testing.T, program string) {
		l := start(drivertest.NewLab(t), program, 2)
		leading := func() (d driver.Switcher, other *drivertest.Server) {
			leader, others := l.roles()
			d = l.open(leader)
			l.await(d, "the leader may hand over", func(f driver.Facts) bool { return free(f) && f.HandOverMode == driver.CanHandOver })
			return d, others[0]
		}

		if !strings.Contains(l.Command(program, "--version"), "etcd Version: 3.4.") { // etcd 3.4 lets every user move the leader
			t.Log("the user lacks the role root")
			d, other := leading()
			l.control("user revoke-role replicante root")
			statustest.Fails(t, d.HandOver(t.Context(), nil), "permission denied")
			if _, others := l.roles(); others[0] != other {
				t.Fatal("want the same leader")
			}
			l.control("user grant-role replicante root")
		}

		t.Log("the successor answers its clients, and hears nothing from the leader")
		d, other := leading()
		lift := l.Lag(other)
		statustest.Fails(t, d.HandOver(t.Context(), nil), "move the leader to "+other.Name)

		t.Log("the leader has lost its role, and nobody has got it")
		l.await(d, "it has no quorum", unhealthy("no leader"))
		soon, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		// Newer versions require a login for a status request. The driver has lost its token if the failed move closed the connection.
		if err := d.HandOver(soon, nil); !errors.As(err, new(loginError)) {
			statustest.Fails(t, err, "no other member has taken over")
		}

		lift()
		d, other = leading()
		l.Must(d.HandOver(t.Context(), nil))
		if now := l.Primaries(t.Context()); len(now) != 1 || now[0] != other {
			t.Fatalf("want %s as the leader; got %v", other.Name, now)
		}
	})
}

func TestTheErrorOfAMemberWithoutItsDataSaysWhatHelps(t *testing.T) {
	t.Parallel()
	l := start(drivertest.NewLab(t), testenv.Program(t, "etcd", "etcd"), 3)
	fleet := l.Attach()
	defer fleet.ShowIfFailed()
	fleet.AwaitHealthy()
	_, others := l.roles()
	others[0].OnStop(func() { l.Must(os.RemoveAll(filepath.Join(l.Dir, others[0].Name))) })
	others[0].Doom()
	message := fleet.AwaitState(fleet.RestartOnly(others[0]), record.RunFailed).Error.Message
	if !strings.Contains(message, "member add") || strings.Contains(message, "The retry starts the server") {
		t.Errorf("want the advice to add the member again, and no promise of a retry; got %s", message)
	}
}
