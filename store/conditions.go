package store

import (
	"context"
	"errors"
	"fmt"

	"github.com/replicante-io/playbooks/record"
)

// Conditions reads the stored condition of one cluster, or of all clusters if the name is empty. The result is keyed by cluster.
func Conditions(ctx context.Context, s Store, cluster string) (map[string]*record.ConditionRecord, error) {
	read, err := list[*record.ConditionRecord](ctx, s, Query{Call: "Conditions", Table: TableConditions, Name: cluster})
	if err != nil {
		return nil, err
	}
	found := map[string]*record.ConditionRecord{}
	for _, c := range read {
		found[c.Cluster] = c
	}
	delete(found, record.AllClusters) // the mark of the leader's term, which only release 1 reads
	return found, nil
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
