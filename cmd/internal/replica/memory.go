package replica

import (
	"context"
	"os"
	"runtime/debug"
	runtimemetrics "runtime/metrics"
	"time"

	"github.com/replicante-io/playbooks/internal/retry"
)

const (
	// memorySampleInterval is how often a replica samples its memory usage.
	memorySampleInterval = 5 * time.Second
	// usualPercent is Go's default GOGC. A lower value slows runs down, because each collection scans all connections.
	usualPercent = 100
	// arrivingPercent is the GOGC while agents are connecting. Garbage from their handshakes would otherwise fragment the heap
	// around the long-lived connections, and fragmented memory cannot be returned to the OS.
	arrivingPercent = 50
	// A replica is calm if it has allocated less than 1/calmShare of its heap since the last sample. It was busy if it has
	// allocated more than 1/busyShare of its heap since it last returned memory to the OS.
	calmShare = 256
	busyShare = 4
)

// memory is the latest sample of a replica's memory usage.
type memory struct {
	agents    int
	allocated uint64 // bytes since the start
	returned  uint64 // the value of allocated when memory was last returned to the OS
}

// sample records the current usage. It returns the GOGC to use until the next sample, and whether a burst of allocations, such as
// a large run, has just ended. The argument "heap" is the heap size that triggers the next collection.
func (m *memory) sample(agents int, allocated, heap uint64) (percent int, burstOver bool) {
	percent = usualPercent
	if agents > m.agents {
		percent = arrivingPercent
	}
	burstOver = allocated-m.allocated < heap/calmShare && allocated-m.returned > heap/busyShare
	if burstOver {
		m.returned = allocated
	}
	m.agents, m.allocated = agents, allocated
	return percent, burstOver
}

// manageMemory adjusts GOGC until ctx ends, unless GOGC is set in the environment. After a burst of allocations it also returns
// free memory to the OS, which the runtime would take minutes to do.
func (r *Replica) manageMemory(ctx context.Context) {
	samples := []runtimemetrics.Sample{{Name: "/gc/heap/allocs:bytes"}, {Name: "/gc/heap/goal:bytes"}}
	var m memory
	for set := usualPercent; retry.Sleep(ctx, memorySampleInterval); {
		runtimemetrics.Read(samples)
		agents, _ := r.hub.Agents()
		percent, burstOver := m.sample(agents, samples[0].Value.Uint64(), samples[1].Value.Uint64())
		if percent != set && os.Getenv("GOGC") == "" {
			debug.SetGCPercent(percent)
			set = percent
		}
		if burstOver {
			debug.FreeOSMemory()
		}
	}
}
