package sqlite

import (
	"context"
	"encoding/json"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// insertAudit stores an entry. It returns false if the entry already exists.
func (w *writer) insertAudit(entry record.AuditEntry) (bool, error) {
	doc, err := json.Marshal(entry)
	if err != nil {
		return false, err
	}
	var expire any
	if ts := w.settings.AuditExpireTS(); ts != nil {
		expire = ts.UnixMilli()
	}
	inserted, err := w.exec("INSERT INTO audit_data (id, ts_ms, expire_ms, doc) VALUES (?, ?, ?, ?) ON CONFLICT DO NOTHING",
		entry.ID, entry.TS.UnixMilli(), expire, string(doc))
	return inserted > 0, err
}

// SaveAudit stores audit entries.
func (s *Store) SaveAudit(ctx context.Context, entries []record.AuditEntry) error {
	return s.write(ctx, "save audit entries", func(w *writer) error {
		for _, entry := range entries {
			if _, err := w.insertAudit(entry); err != nil {
				return err
			}
		}
		return nil
	})
}

// AuditEntries pages through the audit log, newest first.
func (s *Store) AuditEntries(ctx context.Context, filter store.AuditFilter, page store.Page) ([]record.AuditEntry, string, error) {
	var where conditions
	if page.Cursor != "" {
		var ts int64
		var id string
		if err := parseCursor(page.Cursor, "audit", &ts, &id); err != nil {
			return nil, "", err
		}
		where.and("(ts_ms, id) < (?, ?)", ts, id)
	}
	if filter.Caller != "" {
		where.and("? IN (doc ->> '$.caller.name', doc ->> '$.caller.on_behalf_of')", filter.Caller)
	}
	if filter.OperationPart != "" {
		where.and("instr(doc ->> '$.operation', ?) > 0", filter.OperationPart)
	}
	for _, equal := range [][2]string{
		{"operation", filter.Operation}, {"target.cluster", filter.Cluster}, {"target.run_id", filter.RunID}, {"result", string(filter.Result)},
	} {
		if equal[1] != "" {
			where.and("doc ->> '$."+equal[0]+"' = ?", equal[1])
		}
	}
	if !filter.Since.IsZero() {
		where.and("ts_ms >= ?", record.Time(filter.Since).UnixMilli())
	}
	if !filter.Until.IsZero() {
		where.and("ts_ms < ?", record.Time(filter.Until).UnixMilli())
	}
	var entries []record.AuditEntry
	err := s.read(ctx, "list audit entries", "SELECT doc FROM audit_data WHERE "+where.String()+" ORDER BY ts_ms DESC, id DESC LIMIT ?",
		append(where.args, limitOf(page)), appendJSON(&entries))
	entries, next := trim(entries, page, func(last record.AuditEntry) string { return formatCursor("audit", last.TS.UnixMilli(), last.ID) })
	return entries, next, err
}
