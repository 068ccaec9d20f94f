package pg

import (
	"cmp"
	"regexp"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

// AddDelayRisk warns of the restart of a delayed standby, which connects only after it has replayed the WAL on its disk.
func AddDelayRisk(f *driver.Facts, delay string) {
	f.Mark(record.ObstacleRisk, reason.New(record.ReasonMayNotCatchUp, "after a restart, this delayed standby receives no WAL until its delay of %s has passed; "+
		"meanwhile it has no copy of new writes, and a slot, wal_keep_size or an archive must keep the WAL for it", delay).On("recovery_min_apply_delay"))
}

var delayLine = regexp.MustCompile(`(?m)^recovery_min_apply_delay = '([\d.]*[1-9][\d.]*) *(ms|s|min|h|d)?'`)

// DelayOnDisk returns the recovery_min_apply_delay that Patroni has written into a server's file. It returns "" if there is no delay, or
// if the agent may not read the file.
func DelayOnDisk(postmaster int) string {
	args, _ := machine.CommandLine(postmaster)
	for _, arg := range args {
		if path, found := strings.CutPrefix(arg, "--config-file="); found {
			if parts := delayLine.FindStringSubmatch(ReadFile(postmaster, path)); parts != nil {
				return parts[1] + cmp.Or(parts[2], "ms")
			}
		}
	}
	return ""
}
