//go:build outside

package postgresql

import (
	"os"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/internal/agent/driver/statustest"
	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/wait"
)

func TestACheckpointThatFailsPreventsTheStop(t *testing.T) {
	t.Parallel()
	l := newLab(drivertest.NewLab(t), debian(t), "")
	primary := l.members[0]
	seen, folder := primary.driver(), primary.data+"/pg_logical/snapshots" // every checkpoint reads this directory
	l.Must(os.Chmod(folder, 0))
	statustest.Fails(t, seen.Prepare(t.Context(), statustest.Notes{}), "write a checkpoint", "checkpoint request failed")
	l.Must(os.Chmod(folder, 0o700))
	l.Must(seen.Prepare(t.Context(), statustest.Notes{}))
}

// The restart happens during a hold, so no action is running that could receive the driver's warning.
func TestAStandbyThatDoesNotReturnToItsPrimaryIsLogged(t *testing.T) {
	t.Parallel()
	l := newLab(drivertest.NewLab(t), debian(t), "")
	primary := l.members[0]
	standby := l.standby(primary.address, false, "")
	l.withAgents(", primary: in_place")
	standby.Datastore = ""
	fleet := l.Attach()
	fleet.AwaitHealthy()

	fleet.Do("node", "hold", primary.Name)
	primary.stop()
	standby.stop()
	primary.startAgain()
	fleet.Do("node", "release", primary.Name)
	fleet.AwaitHealthy()
	wait.Until(t, "the agent logs a warning", func() bool {
		return strings.Contains(fleet.Agents[primary.Name].LogTail(), "only 0 of its 1 standbys have connected again")
	})
}
