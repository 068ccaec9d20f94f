package storetest

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// commitDeliveries stores the deliveries of a commit.
func (r *memoryRun) commitDeliveries(committed []record.Delivery) {
	for _, delivery := range committed {
		var stored *record.Delivery
		if kept, ok := r.deliveries[delivery.Hook]; ok {
			stored = &kept
		}
		r.deliveries[delivery.Hook] = clone(store.CommittedDelivery(stored, delivery))
	}
}

func (m *Memory) findDelivery(runID, hook string) (record.Delivery, error) {
	if run, ok := m.runs[runID]; ok {
		if found, ok := run.deliveries[hook]; ok {
			return found, nil
		}
	}
	return record.Delivery{}, fmt.Errorf("the delivery to hook %s for run %s: %w", hook, runID, store.ErrNotFound)
}

// SaveDelivery replaces a delivery.
func (m *Memory) SaveDelivery(ctx context.Context, term int64, delivery record.Delivery, request *record.RequestRecord) (record.Delivery, error) {
	delivery = clone(delivery)
	var next record.Delivery
	err := m.write(ctx, "SaveDelivery", func() error {
		if err := m.fence(term); err != nil {
			return err
		}
		if err := m.checkRequests(store.RequestList(request)); err != nil {
			return err
		}
		stored, err := m.findDelivery(delivery.RunID, delivery.Hook)
		if err != nil {
			return err
		}
		var keep bool
		if next, keep, err = store.SavedDelivery(stored, delivery); err != nil {
			return err
		}
		if keep {
			m.runs[delivery.RunID].deliveries[delivery.Hook] = clone(next)
		} else {
			delete(m.runs[delivery.RunID].deliveries, delivery.Hook)
		}
		m.putRequests(store.RequestList(request))
		return nil
	})
	return next, err
}

// Delivery reads the pending delivery of a run's events to a hook.
func (m *Memory) Delivery(ctx context.Context, runID, hook string) (found record.Delivery, err error) {
	err = m.locked(ctx, func() (err error) {
		found, err = m.findDelivery(runID, hook)
		found = clone(found)
		return err
	})
	return found, err
}

// Deliveries pages through the pending deliveries.
func (m *Memory) Deliveries(ctx context.Context, hook string, page store.Page) ([]record.Delivery, string, error) {
	var found []record.Delivery
	var next string
	err := m.locked(ctx, func() (err error) {
		for _, run := range m.runs {
			for delivery := range maps.Values(run.deliveries) {
				if hook == "" || delivery.Hook == hook {
					found = append(found, clone(delivery))
				}
			}
		}
		slices.SortFunc(found, func(a, b record.Delivery) int {
			return cmp.Or(cmp.Compare(a.RunID, b.RunID), cmp.Compare(a.Hook, b.Hook))
		})
		found, next, err = readPage("deliveries "+hook, found, page, func(d record.Delivery) string { return d.RunID + "/" + d.Hook })
		return err
	})
	return found, next, err
}
