package datastore

import (
	"context"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/installer/apt"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/internal/agent/supervisor"
	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/record"
)

// risks returns the problems on the machine that the agent leaves to the run. Their texts contain no PIDs or measurements, so that a run can
// merge the warnings of its nodes.
func (s *machineCheck) risks(ctx context.Context, status *serverStatus) (caveats []record.NodeReason) {
	if len(s.file.Allow) > 0 {
		limits, _ := s.supervisor.Limits(ctx) // wrongSupervisor reports the error
		caveats = s.timeouts(limits, status)
	}
	if s.file.Accepts(config.AcceptManualStart) {
		why := reason.New(record.ReasonUnit, "its server is started by hand, so after the reboot the run waits until somebody has started it")
		caveats = append(caveats, driver.Obstacle(record.ObstacleRisk, why.On(config.AcceptManualStart), record.ActionReboot))
	}
	if own := s.file.Replace; own.Restart != "" && own.Upgrade == "" && s.file.Upgrades() && machine.Service(status.PID) != "" {
		if name := apt.RestartingPackage(s.file.Packages); name != "" {
			why := reason.New(record.ReasonUnit, "the scripts of package %s restart the server themselves, without the action %s in replace.restart", name, own.Restart).
				Advise("to prevent that, let /usr/sbin/policy-rc.d exit with 101 during the upgrade")
			caveats = append(caveats, driver.Obstacle(record.ObstacleRisk, why.On("scripts"), record.ActionUpgrade, record.ActionUpgradeSeries))
		}
	}
	if s.file.Upgrades() && sharesProgramWithControlPlane(status.PID) {
		name := machine.Name(status.PID)
		why := reason.New(record.ReasonSharedMachine, "the upgrade also replaces the %s of the control plane, which runs the new version from its next start", name).
			Advise("afterwards, restart that service on one control machine after the other, and run replictl doctor")
		caveats = append(caveats, driver.Obstacle(record.ObstacleRisk, why.On("control plane"), record.ActionUpgrade, record.ActionUpgradeSeries))
	}
	return caveats
}

// timeouts returns what the supervisor's timeouts may do to the server.
func (s *machineCheck) timeouts(limits supervisor.Limits, status *serverStatus) (caveats []record.NodeReason) {
	if why := killedWhileSaving(limits.Stop, &status.Facts); !why.Empty() && s.needsItsSave(&status.Facts) {
		why = reason.New(record.ReasonLosesData, "it has no successor, and would lose the writes since its last save: %w", why)
		caveats, limits.Stop.After = append(caveats, driver.Obstacle(record.ObstacleDataLoss, why.On("TimeoutStopSec"), record.StopActions...)), 0
	}
	if why := killedWhileSaving(limits.Unattended, &status.Facts); !why.Empty() && status.SaveIsOnlyCopy {
		why = reason.New(record.ReasonUnmetNeed, "a stop that no run orders may lose the writes since its last save: %w", why)
		caveats = append(caveats, driver.Obstacle(record.ObstacleRisk, why.On("stop timeout"), record.ActionLeave))
	}
	asksForTime := func(k driver.Kind) bool { return slices.Contains(k.AskForTime, machine.Name(status.PID)) }
	if why := timeoutRisk(limits, &status.Facts); !why.Empty() && !slices.ContainsFunc(kinds, asksForTime) {
		caveats = append(caveats, driver.Obstacle(record.ObstacleRisk, why.On("timeout"), record.StopActions...))
	}
	return caveats
}

func sharesProgramWithControlPlane(server int) bool {
	own, _ := machine.Program(server)
	return slices.ContainsFunc(machine.Instances(server), func(pid int) bool {
		theirs, _ := machine.Program(pid)
		return theirs == own && machine.OfControlPlane(pid)
	})
}

// bytesPerSecond is a cautious guess of how fast a server loads or saves its data.
const bytesPerSecond = 50 << 20

func exceeds(bytes int64, timeout time.Duration) bool {
	return float64(bytes)/bytesPerSecond > timeout.Seconds()
}

// killedWhileSaving says why the supervisor may kill the server during its next stop, or returns an empty reason.
func killedWhileSaving(stop supervisor.Limit, f *driver.Facts) *reason.Reason {
	if stop.After == 0 || f.LastSave < stop.After && (f.LastSaveIsCurrent || !exceeds(f.SaveBytes, stop.After)) {
		return reason.Text("")
	}
	return reason.New(record.ReasonUnit, "%s if its stop takes %s, and saving its data may take longer", stop.Kills, stop.After).Advise("%s", stop.Advice)
}

// needsItsSave reports whether the server would come back as the primary, with only the data that it has saved.
func (s *machineCheck) needsItsSave(f *driver.Facts) bool {
	return f.SaveIsOnlyCopy && (f.HandOverMode == driver.Alone || f.HandOverMode == driver.CannotHandOver && s.file.Replace.HandOver == "")
}

// timeoutRisk says why the supervisor may kill the server during its next stop or start, or returns an empty reason.
func timeoutRisk(limits supervisor.Limits, f *driver.Facts) *reason.Reason {
	why, start := killedWhileSaving(limits.Stop, f), limits.Start
	var cause string
	switch {
	case start.After == 0:
		return why
	case limits.LastStart > start.After/2:
		cause = "its last start took more than half of that time"
	case exceeds(f.LoadBytes, start.After):
		cause = "loading its data may take longer"
	default:
		return why
	}
	atStart := reason.New(record.ReasonUnit, "%s if its start takes %s, and %s", start.Kills, start.After, cause).Advise("%s", start.Advice)
	return reason.Join([]error{why, atStart}, "; ")
}
