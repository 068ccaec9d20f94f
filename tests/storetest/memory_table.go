package storetest

import (
	"context"
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// memoryTable holds the records of a store.Table, indexed by tableKey.
type memoryTable map[string]any

func tableKey(key store.Key) string { return strings.Join(key.Parts, "\x00") }

func decode(value, into any) error {
	if reflect.TypeOf(into).Elem() != reflect.TypeOf(value) { // the target type has only some of the record's fields
		text, err := json.Marshal(value)
		if err != nil {
			return err
		}
		return json.Unmarshal(text, into)
	}
	reflect.ValueOf(into).Elem().Set(deep(reflect.ValueOf(value)))
	return nil
}

// List implements store.Store.
func (m *Memory) List(ctx context.Context, query store.Query, each func(store.Decode) error) error {
	return m.locked(ctx, func() error {
		table, count := m.tables[query.Table], 0
		keys := []string{query.Name}
		if query.Name == "" {
			keys = slices.Sorted(maps.Keys(table))
		}
		for _, key := range keys {
			value := table[key]
			if value == nil || key <= query.After || query.ExpiresAfter != nil && !value.(record.Token).ExpireTS.After(*query.ExpiresAfter) {
				continue
			}
			count++
			if err := each(func(into any) error { return decode(value, into) }); err != nil || count == query.Limit {
				return err
			}
		}
		return nil
	})
}

// Write implements store.Store.
func (m *Memory) Write(ctx context.Context, write store.Write) error {
	return m.write(ctx, write.Call, func() error {
		if err := m.fence(write.Term); err != nil {
			return err
		}
		tx := &memoryTx{m: m}
		if err := write.Do(tx); err != nil {
			return err
		}
		for _, change := range tx.changes {
			change()
		}
		return nil
	})
}

// memoryTx implements store.Tx. It buffers its changes until the transaction commits.
type memoryTx struct {
	m       *Memory
	changes []func()
}

func (t *memoryTx) later(change func()) error {
	t.changes = append(t.changes, change)
	return nil
}

func (t *memoryTx) Get(key store.Key, into any) error {
	if key.Table == store.TableNodes {
		if node, exists := t.m.nodes[record.NodeKey{Cluster: key.Parts[0], Node: key.Parts[1]}]; exists {
			return decode(node, into)
		}
	}
	if value := t.m.tables[key.Table][tableKey(key)]; value != nil {
		return decode(value, into)
	}
	return store.ErrNotFound
}

func (t *memoryTx) Put(key store.Key, value any) error {
	if t.m.tables[key.Table] == nil {
		t.m.tables[key.Table] = memoryTable{}
	}
	return t.later(func() { t.m.tables[key.Table][tableKey(key)] = deep(reflect.ValueOf(value)).Interface() })
}

func (t *memoryTx) Delete(key store.Key) error {
	if key.Table == store.TableNodes {
		return deleteLater(t, t.m.nodes, record.NodeKey{Cluster: key.Parts[0], Node: key.Parts[1]})
	}
	return deleteLater(t, t.m.tables[key.Table], tableKey(key))
}

func deleteLater[K comparable, V any](t *memoryTx, from map[K]V, key K) error {
	if _, exists := from[key]; !exists {
		return store.ErrNotFound
	}
	return t.later(func() { delete(from, key) })
}

func (t *memoryTx) LatestPlaybook(name string) (record.Playbook, error) {
	if revisions := t.m.playbooks[name]; len(revisions) > 0 {
		return clone(revisions[len(revisions)-1]), nil
	}
	return record.Playbook{}, store.ErrNotFound
}

func (t *memoryTx) AddPlaybook(playbook record.Playbook) error {
	return t.later(func() { t.m.playbooks[playbook.Name] = append(t.m.playbooks[playbook.Name], clone(playbook)) })
}

func (t *memoryTx) SetPlaybookText(name string, revision int64, text string) error {
	return t.later(func() { t.m.playbooks[name][revision-1].Text = text })
}

func (t *memoryTx) Record(request *record.RequestRecord) error {
	if err := t.m.checkRequests(store.RequestList(request)); err != nil {
		return err
	}
	return t.later(func() { t.m.putRequests(store.RequestList(request)) })
}

func (t *memoryTx) AccessChanged() error { return t.later(func() { t.m.term.AccessRevision++ }) }
