package agent

import (
	"cmp"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/record"
)

const (
	// shutdownFile is created by systemd-logind while a shutdown is scheduled, for example by "shutdown -r +1".
	shutdownFile = "/run/systemd/shutdown/scheduled"
	// shutdownNear is how close a scheduled shutdown must be to make the node UNHEALTHY. Later shutdowns are ignored, because
	// unattended-upgrades schedules its reboot for the following night.
	shutdownNear = 15 * time.Minute
)

// withUpkeep adds the start times of the machine and the datastore, and whether they need a reboot or a restart. The watch argument
// may be nil.
func (i Info) withUpkeep(watch *machine.Watch) Info {
	if watch == nil {
		return i
	}
	var upkeep record.Upkeep
	if i.Upkeep != nil {
		upkeep = *i.Upkeep
	}
	seen := watch.Status(i.PID)
	upkeep.BootTS, upkeep.StoreStartTS, upkeep.ControlPlane = seen.Booted, seen.Started, seen.ControlPlane
	upkeep.NeedsReboot, upkeep.NeedsRestart = cmp.Or(seen.NeedsReboot, upkeep.NeedsReboot), JoinReasons(upkeep.NeedsRestart, seen.Outdated)
	i.Upkeep = &upkeep
	return i
}

// withNeighbours adds the result of Config.Neighbours, which may be nil.
func (i Info) withNeighbours(read func() []record.Neighbour) Info {
	if read == nil {
		return i
	}
	if all := read(); len(all) > 0 {
		i.Upkeep = new(*cmp.Or(i.Upkeep, &record.Upkeep{}))
		i.Upkeep.Neighbours = all
	}
	return i
}

// onMachine changes a HEALTHY status to UNHEALTHY if the machine is about to shut down.
func (i Info) onMachine(shutdownFile string) Info {
	if shutdownFile == "" || i.Status != wire.StatusHealthy {
		return i
	}
	if reason := scheduledShutdown(shutdownFile); reason != "" {
		i.Status = wire.StatusUnhealthy
		i.SetReasons(append([]record.NodeReason{{Kind: record.ReasonUnhealthy, Key: record.ReasonStopOrdered, Cause: reason}}, i.AllReasons()...))
	}
	return i
}

// scheduledShutdown reads systemd-logind's file and describes the scheduled shutdown. It returns "" if no shutdown is near.
func scheduledShutdown(file string) string {
	text, err := os.ReadFile(file)
	if err != nil {
		return ""
	}
	does, at := "shuts down", ""
	for line := range strings.Lines(string(text)) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		switch key {
		case "DRY_RUN": // set by "shutdown -k", which only warns users; newer versions of systemd omit this key
			return ""
		case "MODE":
			switch value {
			case "reboot", "kexec", "soft-reboot":
				does = "reboots"
			case "poweroff":
				does = "powers off"
			case "halt":
				does = "halts"
			}
		case "USEC":
			if usec, err := strconv.ParseInt(value, 10, 64); err == nil && usec > 0 {
				if time.Until(time.UnixMicro(usec)) > shutdownNear {
					return ""
				}
				at = " at " + time.UnixMicro(usec).UTC().Format(time.RFC3339)
			}
		}
	}
	return "the machine " + does + at + " (scheduled shutdown)"
}
