package replica

import (
	"os"
	"runtime/debug"
)

// gcPercent is the default for GOGC. A leader keeps the records of open runs, several KiB for each node. With Go's default of 100, half of its
// memory would be garbage, and collecting more often costs little.
const gcPercent = 50

// collectOften applies gcPercent, unless the environment sets GOGC.
func collectOften() {
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(gcPercent)
	}
}
