package host

import (
	"context"
	"sync"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/supervisor"
)

// A question to an engine may start Podman or Compose. So status checks get the last answer about a container, as long as its server runs.

// How long an answer counts. One with a fault expires sooner, because an operator may be fixing the cause.
const (
	soundTTL = 10 * time.Minute
	faultTTL = 30 * time.Second
)

// memory holds answers by their questions.
type memory struct{ answers sync.Map }

type answer struct {
	value   any
	err     error
	process machine.Process
	until   time.Time
}

// Forget makes the next questions reach the engine. Call it before a prediction.
func (h *Host) Forget() { h.memory.answers.Clear() }

// recall returns the last answer to a question about a process, or else calls ask(), which also says whether its answer shows a fault.
func recall[T any](m *memory, question string, pid int, ask func() (value T, fault bool, err error)) (T, error) {
	process := machine.Find(pid)
	if last, known := m.answers.Load(question); known && last.(answer).process == process && time.Now().Before(last.(answer).until) {
		return last.(answer).value.(T), last.(answer).err
	}
	value, fault, err := ask()
	ttl := soundTTL
	if fault || err != nil || !process.Runs() {
		ttl = faultTTL
	}
	m.answers.Store(question, answer{value, err, process, time.Now().Add(ttl)})
	return value, err
}

// Recent returns the supervisor of the agent's file for the status checks of a process, which may be 0.
func (h *Host) Recent(pid int) supervisor.Supervisor {
	if h.Container == nil {
		return h.Named
	}
	return recent{h.Named, &h.memory, pid}
}

type recent struct {
	supervisor.Supervisor
	memory *memory
	pid    int
}

func (r recent) Check(ctx context.Context, pid int) error {
	_, err := recall(r.memory, "check", pid, func() (bool, bool, error) { return false, false, r.Supervisor.Check(ctx, pid) })
	return err
}

func (r recent) Limits(ctx context.Context) (supervisor.Limits, error) {
	return recall(r.memory, "limits", r.pid, func() (supervisor.Limits, bool, error) {
		limits, err := r.Supervisor.Limits(ctx)
		return limits, false, err
	})
}

func (r recent) StaysDown(ctx context.Context) (*supervisor.Fault, error) {
	return recall(r.memory, "boot", r.pid, func() (*supervisor.Fault, bool, error) {
		f, err := r.Supervisor.StaysDown(ctx)
		return f, f != nil, err
	})
}
