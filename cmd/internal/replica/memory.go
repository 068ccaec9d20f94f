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
	// tendEvery is how often a replica looks at its memory.
	tendEvery = 5 * time.Second
	// usualPercent is Go's own GOGC. Each collection scans all connections, so a lower one slows runs.
	usualPercent = 100
	// arrivingPercent is GOGC while agents arrive. The garbage of their handshakes leaves holes between what their connections keep, and
	// those cannot be returned.
	arrivingPercent = 50
	// A replica is calm if it has allocated less than 1/calmShare of its heap since the last look. It was busy if it has allocated
	// 1/busyShare since it last returned memory.
	calmShare = 256
	busyShare = 4
)

// memory is what a replica has seen at a look.
type memory struct {
	agents    int
	allocated uint64 // bytes since the start
	returned  uint64 // allocated, when memory was last returned
}

// look returns the GOGC for the time until the next look, and whether a burst is over, such as a large run. Heap is the size at which the next
// collection is due.
func (m *memory) look(agents int, allocated, heap uint64) (percent int, burstOver bool) {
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

// tendMemory sets GOGC, unless the environment does, and returns garbage to the system after a burst: the runtime alone keeps it for minutes.
// It ends with ctx.
func (r *Replica) tendMemory(ctx context.Context) {
	samples := []runtimemetrics.Sample{{Name: "/gc/heap/allocs:bytes"}, {Name: "/gc/heap/goal:bytes"}}
	var m memory
	for set := usualPercent; retry.Sleep(ctx, tendEvery); {
		runtimemetrics.Read(samples)
		agents, _ := r.hub.Agents()
		percent, burstOver := m.look(agents, samples[0].Value.Uint64(), samples[1].Value.Uint64())
		if percent != set && os.Getenv("GOGC") == "" {
			debug.SetGCPercent(percent)
			set = percent
		}
		if burstOver {
			debug.FreeOSMemory()
		}
	}
}
