package store

import (
	"context"
	"errors"
	"fmt"

	"github.com/replicante-io/playbooks/record"
)

// Conditions reads the stored condition of one cluster, or of all clusters if the name is empty. The result is keyed by cluster. The term
// is that of the last leader that has kept the conditions. It is 0 if none has.
func Conditions(ctx context.Context, s Store, cluster string) (found map[string]*record.ConditionRecord, term int64, err error) {
	names := []string{""}
	if cluster != "" {
		names = []string{record.AllClusters, cluster}
	}
	found = map[string]*record.ConditionRecord{}
	for _, name := range names {
		read, err := list[*record.ConditionRecord](ctx, s, Query{Call: "Conditions", Table: TableConditions, Name: name})
		if err != nil {
			return nil, 0, err
		}
		for _, c := range read {
			found[c.Cluster], term = c, max(term, c.Term)
		}
	}
	delete(found, record.AllClusters)
	return found, term, nil
}

// SaveConditions replaces the conditions of clusters in one transaction, and deletes those that are nil. It is idempotent.
func SaveConditions(ctx context.Context, s Store, term int64, conditions map[string]*record.ConditionRecord) error {
	err := s.Write(ctx, Write{Call: "SaveConditions", Term: term, Do: func(tx Tx) (err error) {
		for cluster, c := range conditions {
			if c == nil {
				err = tx.Delete(TableConditions.key(cluster))
			} else {
				err = tx.Put(TableConditions.key(cluster), *c)
			}
			if err != nil && !errors.Is(err, ErrNotFound) {
				return err
			}
		}
		return nil
	}})
	if err != nil {
		return fmt.Errorf("save the conditions of clusters: %w", err)
	}
	return nil
}
