package journal

import (
	"slices"
	"sync"
	"time"

	"github.com/google/uuid"

	"github.com/replicante-io/playbooks/agent/wire"
)

// memoryJournal is a journal that exists only in memory. Callers must not modify an entry after writing it.
type memoryJournal struct {
	name    string
	mu      sync.Mutex
	actions map[string]*Entry // the value is nil for a purged action
	ended   []*Entry          // oldest first
}

// InMemory returns an empty journal that is lost when the agent closes.
func InMemory() Journal {
	return &memoryJournal{name: uuid.NewString(), actions: map[string]*Entry{}}
}

func (j *memoryJournal) ID() string { return j.name }

func (j *memoryJournal) Terms() (map[string]int64, error) { return map[string]int64{}, nil }

func (j *memoryJournal) Unfinished() ([]*Entry, error) { return nil, nil }

func (j *memoryJournal) Close() error { return nil }

func (j *memoryJournal) Find(id string) (*Entry, bool, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	e, known := j.actions[id]
	return e, known, nil
}

func (j *memoryJournal) Finished(limit int) ([]wire.ActionSummary, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	list := make([]wire.ActionSummary, 0, min(limit, len(j.ended)))
	for _, e := range slices.Backward(j.ended) {
		if len(list) == limit {
			break
		}
		list = append(list, e.Summary())
	}
	return list, nil
}

func (j *memoryJournal) Write(changes ...Change) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, c := range changes {
		if c.Put == nil {
			continue
		}
		j.actions[c.Put.Action.ID] = c.Put
		if c.Put.Action.State.Phase.Ended() {
			j.ended = append(j.ended, c.Put)
		}
	}
	return nil
}

func (j *memoryJournal) Purge(before time.Time, limit int) (dropped int, err error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for dropped < min(limit, len(j.ended)) && j.ended[dropped].Action.FinishedTime.Before(before) {
		j.actions[j.ended[dropped].Action.ID] = nil
		dropped++
	}
	j.ended = slices.Delete(j.ended, 0, dropped)
	return dropped, nil
}
