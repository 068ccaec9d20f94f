package datastore

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/agent"
	"github.com/replicante-io/playbooks/agent/internal/advice"
	"github.com/replicante-io/playbooks/agent/internal/driver"
	"github.com/replicante-io/playbooks/agent/internal/machine"
	"github.com/replicante-io/playbooks/agent/internal/units"
	"github.com/replicante-io/playbooks/record"
)

// risks returns the problems on the machine that only cause a warning. Their texts contain no PIDs or measurements, so that a run can
// merge the warnings of its nodes.
func (s *machineCheck) risks(ctx context.Context, status *serverStatus) (caveats []record.Obstacle) {
	var unit units.Unit
	if s.file.Unit != "" && len(s.file.Allow) > 0 {
		unit, _ = s.systemd.Unit(ctx, s.file.Unit) // wrongUnit reports the error
	}
	// MariaDB asks systemd for more time when it needs more.
	if why := timeoutRisk(s.file.Unit, unit, &status.Facts); why != "" && machine.Name(status.PID) != "mariadbd" {
		caveats = append(caveats, record.Obstacle{Kind: record.ObstacleRisk, Cause: why, Actions: record.StopActions})
	}
	if !s.file.Allows("patch", "reboot") {
		return caveats
	}
	var services []string
	for pid, name := range machine.QuorumMembers() {
		if pid != status.PID && name != s.file.Driver && !machine.InGroup(pid, unit.Group) {
			services = append(services, name)
		}
	}
	slices.Sort(services)
	if len(services) > 0 {
		caveats = append(caveats, record.Obstacle{Kind: record.ObstacleRisk, Actions: []string{record.ActionPatch, record.ActionReboot},
			Cause: "the machine also runs " + strings.Join(slices.Compact(services), " and ") + ", whose quorum the run does not check; " +
				"a reboot or a package update stops that member, so make sure that all other members are healthy"})
	}
	return caveats
}

// bytesPerSecond is a cautious guess of how fast a server loads or saves its data.
const bytesPerSecond = 50 << 20

// timeoutRisk says why systemd may kill the server during its next stop or start, or returns "".
func timeoutRisk(name string, unit units.Unit, f *driver.Facts) (why string) {
	exceeds := func(bytes int64, timeout time.Duration) bool {
		return float64(bytes)/bytesPerSecond > timeout.Seconds()
	}
	if unit.StopTimeout > 0 && exceeds(f.SaveBytes, unit.StopTimeout) {
		raise := advice.New("raise TimeoutStopSec")
		f.NoteAdvice(raise)
		why = fmt.Sprintf("systemd kills %s if its stop takes %s, and saving its data may take longer; %s", name, unit.StopTimeout, raise)
	}
	var cause string
	switch {
	case unit.StartTimeout == 0 || !strings.HasPrefix(unit.Type, "notify"): // systemd does not wait until the server is ready
		return why
	case unit.LastStart > unit.StartTimeout/2:
		cause = "its last start took more than half of that time"
	case exceeds(f.LoadBytes, unit.StartTimeout):
		cause = "loading its data may take longer"
	default:
		return why
	}
	raise := advice.New("raise TimeoutStartSec")
	f.NoteAdvice(raise)
	return agent.JoinReasons(why, fmt.Sprintf("systemd kills %s if its start takes %s, and %s; %s", name, unit.StartTimeout, cause, raise))
}
