package sqlite

import (
	"context"
	"time"

	"github.com/replicante-io/playbooks/store"
)

// expireLimit is how many records are deleted in one transaction, so that other writes need not wait long.
const expireLimit = 1000

// Maintain deletes expired records in small transactions until ctx ends.
func (s *Store) Maintain(ctx context.Context) error {
	tick := time.NewTicker(s.expireInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
		if err := s.expire(ctx); err != nil && ctx.Err() == nil {
			s.log.Warn("cannot delete expired runs; will try again", "error", err)
		}
	}
}

// expire deletes all expired records, unless ctx ends first.
func (s *Store) expire(ctx context.Context) error {
	for more := true; more; {
		err := s.write(ctx, "delete expired records", func(w *writer) error {
			term, err := w.term()
			if err != nil {
				return err
			}
			if more, err = w.expireAccess(time.Now()); !more && err == nil && term.FinishedTTL() > 0 {
				more, err = w.expire(time.Now().Add(-term.FinishedTTL()).UnixMilli())
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// expireAccess deletes expired audit entries and tokens.
func (w *writer) expireAccess(now time.Time) (more bool, err error) {
	if _, err := w.exec("DELETE FROM tokens_data WHERE expire_ms < ?", now.Add(-store.TokenKept).UnixMilli()); err != nil {
		return false, err
	}
	deleted, err := w.exec("DELETE FROM audit_data WHERE id IN (SELECT id FROM audit_data WHERE expire_ms < ? LIMIT ?)", now.UnixMilli(), expireLimit)
	return deleted == expireLimit, err
}

// expireWithoutRun deletes one batch of the records that expire like runs, but belong to none.
func (w *writer) expireWithoutRun(before int64) (more bool, err error) {
	for _, table := range []string{"idempotency_keys_data", "cluster_history_data"} {
		deleted, err := w.exec("DELETE FROM "+table+" WHERE rowid IN (SELECT rowid FROM "+table+" WHERE finish_ms < ? LIMIT ?)", before, expireLimit)
		if err != nil || deleted == expireLimit {
			return true, err
		}
	}
	return false, nil
}

// expire deletes one batch of the records that finished before the given time. It deletes a run's own row first, and lists the run
// in expired_runs until its other records are deleted too.
func (w *writer) expire(before int64) (more bool, err error) {
	var runID string
	listed, err := w.texts("SELECT run_id FROM expired_runs LIMIT 1")
	if err != nil {
		return false, err
	}
	if len(listed) == 0 {
		expired, err := w.texts(`DELETE FROM playbook_runs_data WHERE id IN
			(SELECT id FROM playbook_runs_data WHERE finish_ms < ? AND NOT open LIMIT 1) RETURNING id`, before)
		if err != nil {
			return false, err
		}
		if len(expired) == 0 {
			return w.expireWithoutRun(before)
		}
		runID = expired[0]
		if _, err := w.exec("INSERT INTO expired_runs (run_id) VALUES (?)", runID); err != nil {
			return false, err
		}
		if _, err := w.exec("DELETE FROM playbook_run_specs_data WHERE run_id = ?", runID); err != nil {
			return false, err
		}
		if _, err := w.exec("DELETE FROM deliveries_data WHERE run_id = ?", runID); err != nil {
			return false, err
		}
		_, err = w.exec("DELETE FROM idempotency_keys_data WHERE run_id = ?", runID)
		return true, err
	}
	runID = listed[0]
	for _, deletion := range []string{
		"DELETE FROM playbook_run_events_data WHERE run_id = ?1 AND seq IN (SELECT seq FROM playbook_run_events_data WHERE run_id = ?1 LIMIT ?2)",
		"DELETE FROM playbook_run_agents_data WHERE run_id = ?1 AND node IN (SELECT node FROM playbook_run_agents_data WHERE run_id = ?1 LIMIT ?2)",
	} {
		if deleted, err := w.exec(deletion, runID, expireLimit); err != nil || deleted > 0 {
			return true, err
		}
	}
	_, err = w.exec("DELETE FROM expired_runs WHERE run_id = ?", runID)
	return true, err
}
