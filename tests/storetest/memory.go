package storetest

import (
	"context"
	"crypto/rand"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// Memory is an in-memory store.Store for tests, which passes the same suite as the real stores. It uses no I/O, goroutines or
// timers, so it works inside testing/synctest. Expired records are deleted on the next call.
type Memory struct {
	mu          sync.Mutex // not held while an interceptor runs
	config      store.Config
	term        *record.Term // nil before Init
	runs        map[string]*memoryRun
	keys        map[string]memoryKey
	playbooks   map[string][]record.Playbook // the revisions of each playbook, keyed by its name
	nodes       map[record.NodeKey]record.Node
	tables      map[store.Table]memoryTable
	audit       map[string]memoryAudit         // keyed by ID
	history     map[string]record.HistoryEntry // keyed by ID
	interceptor func(op string, do func() error) error
}

// memoryRun is a run with its records. The channel "changed" is closed and replaced whenever events are added.
type memoryRun struct {
	run     record.Run
	nodes   map[string]record.RunNode
	events  []record.Event
	changed chan struct{}
	// deliveries is keyed by hook name.
	deliveries map[string]record.Delivery
}

type memoryKey struct {
	record.IdempotencyRecord
	finishTS *time.Time
}

var _ store.Store = (*Memory)(nil)

// NewMemory returns an empty, initialised store whose records never expire.
func NewMemory() *Memory {
	m := newEmptyMemory()
	_ = m.Init(context.Background())
	return m
}

// KeepFinished changes how long finished runs are kept.
func (m *Memory) KeepFinished(ttl time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.config.FinishedTTL, m.config.SetFinishedTTL = ttl, true
	m.config.ChangeTTL(m.term)
}

// Backup copies the runs. The function that it returns replaces all runs with those copies.
func (m *Memory) Backup() (restore func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	runs := map[string]*memoryRun{}
	for id, r := range m.runs {
		runs[id] = &memoryRun{r.run, maps.Clone(r.nodes), slices.Clone(r.events), make(chan struct{}), maps.Clone(r.deliveries)}
	}
	return func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.runs = runs
	}
}

// Know sets the schema migrations that the store knows. The steps lead from schema 1 to the latest schema.
func (m *Memory) Know(steps ...store.Step) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.config.Steps = steps
}

func newEmptyMemory() *Memory {
	return &Memory{
		runs:      map[string]*memoryRun{},
		keys:      map[string]memoryKey{},
		playbooks: map[string][]record.Playbook{},
		nodes:     map[record.NodeKey]record.Node{},
		tables:    map[store.Table]memoryTable{},
		audit:     map[string]memoryAudit{},
		history:   map[string]record.HistoryEntry{},
	}
}

// Intercept routes all later writes through an interceptor, which runs in the caller's goroutine. The interceptor gets the method
// name (or the Call of a store.Write), and a function that performs the write. The interceptor may delay or skip the write, and its
// error is returned to the caller. Pass nil to remove the interceptor.
func (m *Memory) Intercept(interceptor func(method string, do func() error) error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.interceptor = interceptor
}

// FailNext makes the next call to the named method return ErrUnavailable. If the argument "applied" is true, the write still takes
// effect. FailNext replaces the current interceptor.
func (m *Memory) FailNext(method string, applied bool) {
	m.Intercept(func(called string, do func() error) error {
		if called != method {
			return do()
		}
		m.Intercept(nil)
		if applied {
			if err := do(); err != nil {
				return err
			}
		}
		return fmt.Errorf("%s: %w", method, store.ErrUnavailable)
	})
}

// write runs a write under the store's lock. The write goes through the interceptor, if there is one.
func (m *Memory) write(ctx context.Context, method string, write func() error) error {
	m.mu.Lock()
	interceptor := m.interceptor
	m.mu.Unlock()
	do := func() error {
		return m.locked(ctx, write)
	}
	if interceptor != nil {
		return interceptor(method, do)
	}
	return do()
}

// locked calls do() under the store's lock, unless ctx is done.
func (m *Memory) locked(ctx context.Context, do func() error) error {
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("%w: %w", store.ErrUnavailable, err)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.expire()
	return do()
}

// expire deletes the records whose TTL has passed.
func (m *Memory) expire() {
	m.expireAccess(time.Now())
	if m.term == nil || m.term.FinishedTTL() == 0 {
		return
	}
	expired := time.Now().Add(-m.term.FinishedTTL())
	for id, run := range m.runs {
		if !run.run.Open() && run.run.FinishTS.Before(expired) {
			delete(m.runs, id)
		}
	}
	maps.DeleteFunc(m.history, func(_ string, e record.HistoryEntry) bool { return e.LastTS.Before(expired) })
	for key, kept := range m.keys {
		if kept.finishTS != nil && kept.finishTS.Before(expired) {
			delete(m.keys, key)
		}
	}
}

// Check finds out whether the store is set up and whether Init would refuse it.
func (m *Memory) Check(ctx context.Context) ([]string, error) {
	var wrong []string
	err := m.locked(ctx, func() error {
		switch {
		case m.term == nil:
			wrong = append(wrong, "the store is not set up: initialise it")
		case m.term.Schema > m.config.Schema():
			wrong = append(wrong, "the store was written by a newer version: use that version")
		}
		return nil
	})
	return wrong, err
}

// Init creates the installation.
func (m *Memory) Init(ctx context.Context) error {
	return m.locked(ctx, func() error {
		if m.term == nil {
			created := m.config.NewTerm(rand.Text())
			m.term = &created
		}
		if m.term.Schema > m.config.Schema() {
			return store.NewerSchema(m.term.Schema, m.config.Schema())
		}
		m.config.ChangeTTL(m.term)
		return nil
	})
}

// Maintain only waits for ctx to end.
func (m *Memory) Maintain(ctx context.Context) error {
	<-ctx.Done()
	return nil
}

// Close keeps the data, so that the store can be used again.
func (m *Memory) Close() error { return nil }

// Ping returns an error if the terms record cannot be read.
func (m *Memory) Ping(ctx context.Context) error {
	_, err := m.Term(ctx)
	return err
}

// Term reads the terms record.
func (m *Memory) Term(ctx context.Context) (record.Term, error) {
	var term record.Term
	err := m.locked(ctx, func() error {
		if m.term == nil {
			return fmt.Errorf("terms: %w", store.ErrNotFound)
		}
		if m.term.Schema > m.config.Schema() {
			return store.NewerSchema(m.term.Schema, m.config.Schema())
		}
		term = *m.term
		return nil
	})
	return term, err
}

// BeginTerm begins a new term.
func (m *Memory) BeginTerm(ctx context.Context, floor int64) (record.Term, error) {
	var term record.Term
	err := m.write(ctx, "BeginTerm", func() error {
		if m.term == nil {
			return fmt.Errorf("terms: %w", store.ErrNotFound)
		}
		if m.term.Schema > m.config.Schema() {
			return store.NewerSchema(m.term.Schema, m.config.Schema())
		}
		next, err := store.NextTerm(*m.term, floor)
		if err != nil {
			return err
		}
		m.term.Term = next
		term = *m.term
		return nil
	})
	return term, err
}

// fence returns an error if the term is not the latest.
func (m *Memory) fence(term int64) error {
	switch {
	case m.term == nil:
		return fmt.Errorf("terms: %w", store.ErrNotFound)
	case m.term.Term > term:
		return fmt.Errorf("term %d has begun, but this request belongs to term %d: %w", m.term.Term, term, store.ErrStaleTerm)
	case m.term.Term < term:
		return fmt.Errorf("the latest term is %d, this is term %d: %w", m.term.Term, term, store.ErrConflict)
	}
	return nil
}

// checkRequests returns an error if any of the requests has already been recorded.
func (m *Memory) checkRequests(requests []record.RequestRecord) error {
	for _, key := range store.KeysOf(requests) {
		if recorded, ok := m.keys[key.Key]; ok {
			return store.KeyIsRecorded(recorded.IdempotencyRecord, key)
		}
	}
	for _, entry := range store.AuditOf(requests) {
		if _, ok := m.audit[entry.ID]; ok {
			return store.AuditIsRecorded(entry.ID)
		}
	}
	return nil
}

// putRequests stores the records of requests.
func (m *Memory) putRequests(requests []record.RequestRecord) {
	for _, key := range store.KeysOf(requests) {
		m.keys[key.Key] = memoryKey{key, store.KeyFinishTS(key)}
	}
	for _, entry := range store.AuditOf(requests) {
		m.audit[entry.ID] = memoryAudit{clone(entry), m.config.AuditExpireTS()}
	}
}

// IdempotencyRecord reads the record of a key.
func (m *Memory) IdempotencyRecord(ctx context.Context, key, digest string) (record.IdempotencyRecord, error) {
	var found record.IdempotencyRecord
	err := m.locked(ctx, func() error {
		recorded, ok := m.keys[key]
		if !ok {
			return fmt.Errorf("idempotency key %s: %w", key, store.ErrNotFound)
		}
		if err := store.MatchDigest(recorded.IdempotencyRecord, digest); err != nil {
			return err
		}
		found = recorded.IdempotencyRecord
		return nil
	})
	return found, err
}
