//go:build outside

package postgresql

import (
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/tests/drivertest"
)

func trio(in *drivertest.Lab) drivertest.Copies {
	l := newLab(in, debian(in.T), "")
	l.standby(l.members[0].address, true, "")
	l.standby(l.members[0].address, true, "")
	return l.withAgents(", primary: in_place")
}

func TestTheFirstStandbyShowsWhatNoPlanCanSee(t *testing.T) {
	t.Parallel()
	t.Run("harmless", func(t *testing.T) {
		t.Parallel()
		drivertest.RunUnpredicted(t, drivertest.Unpredicted{Start: trio, Args: []string{"-c", "shared_buffers=64MB"},
			Shown: "shared_buffers is 64MB instead of the predicted 8MB"})
	})
	t.Run("the primary would not start", func(t *testing.T) {
		t.Parallel()
		drivertest.RunUnpredicted(t, drivertest.Unpredicted{Args: []string{"-c", "max_replication_slots=1"}, Start: trio, Harm: true,
			Shown: "max_replication_slots is 1 instead of the predicted 10"})
	})
}

func TestANewPasswordForReplicationPausesNoRun(t *testing.T) {
	t.Parallel()
	drivertest.RunDrifts(t, drivertest.Drift{Name: "in primary_conninfo", Start: pair, PartlyChecked: true, Changes: map[string]string{"primary_conninfo": ""},
		Apply: func(_ *drivertest.Fleet, c drivertest.Copies) {
			primary, standby := c.(*lab).members[0], c.(*lab).members[1]
			primary.sql("CREATE ROLE copier LOGIN REPLICATION PASSWORD 'second-password'")
			login := strings.NewReplacer("user=postgres", "user=copier", adminPassword, "second-password").Replace(conninfoOf(primary.address))
			standby.add("postgresql.auto.conf", "primary_conninfo = '"+login+"'")
		}})
}
