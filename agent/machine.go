package agent

import (
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/agent/internal/machine"
	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/record"
)

const (
	// shutdownFile exists while a shutdown is scheduled, as by "shutdown -r +1": systemd-logind writes and removes it.
	shutdownFile = "/run/systemd/shutdown/scheduled"
	// shutdownNear is how soon a shutdown must be due to count. unattended-upgrades schedules one for the next night.
	shutdownNear = 15 * time.Minute
)

// withUpkeep returns the info with what the machine says about itself, and about the process of the datastore. Watch may be nil.
func (i Info) withUpkeep(watch *machine.Watch) Info {
	if watch == nil {
		return i
	}
	var upkeep record.Upkeep
	if i.Upkeep != nil {
		upkeep = *i.Upkeep
	}
	seen := watch.Status(i.PID)
	upkeep.BootTS, upkeep.StoreStartTS = seen.Booted, seen.Started
	upkeep.NeedsReboot, upkeep.NeedsRestart = seen.NeedsReboot, JoinReasons(upkeep.NeedsRestart, seen.Outdated)
	i.Upkeep = &upkeep
	return i
}

// onMachine returns the info with the status UNHEALTHY if the machine is about to shut down and the node is HEALTHY.
func (i Info) onMachine(shutdownFile string) Info {
	if shutdownFile == "" || i.Status != wire.StatusHealthy {
		return i
	}
	if reason := scheduledShutdown(shutdownFile); reason != "" {
		i.Status, i.Reason = wire.StatusUnhealthy, JoinReasons(reason, i.Reason)
	}
	return i
}

// scheduledShutdown describes the shutdown that is scheduled in a file of systemd-logind, "" if none is near.
func scheduledShutdown(file string) string {
	text, err := os.ReadFile(file)
	if err != nil {
		return ""
	}
	does, at := "shuts down", ""
	for line := range strings.Lines(string(text)) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		switch key {
		case "DRY_RUN": // of "shutdown -k", which only warns; later versions of systemd do not say so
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
