package agent

import (
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
)

const (
	// bootIDFile has another text after each boot of the machine.
	bootIDFile = "/proc/sys/kernel/random/boot_id"
	// shutdownFile exists while a shutdown is scheduled, as by "shutdown -r +1": systemd-logind writes and removes it.
	shutdownFile = "/run/systemd/shutdown/scheduled"
	// shutdownNear is how soon a shutdown must be due to count. unattended-upgrades schedules one for the next night.
	shutdownNear = 15 * time.Minute
)

// ownBootID returns the boot ID of this machine, "" if the kernel does not report it.
var ownBootID = sync.OnceValue(func() string {
	text, _ := os.ReadFile(bootIDFile)
	return strings.TrimSpace(string(text))
})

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
