package storetest

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

type memoryAudit struct {
	record.AuditEntry
	expireTS *time.Time
}

// expireAccess deletes expired audit entries and tokens.
func (m *Memory) expireAccess(now time.Time) {
	maps.DeleteFunc(m.audit, func(_ string, kept memoryAudit) bool { return kept.expireTS != nil && kept.expireTS.Before(now) })
	maps.DeleteFunc(m.tables[store.TableTokens], func(_ string, token any) bool { return token.(record.Token).ExpireTS.Add(store.TokenKept).Before(now) })
}

// SaveAudit stores entries.
func (m *Memory) SaveAudit(ctx context.Context, entries []record.AuditEntry) error {
	entries = clone(entries)
	return m.write(ctx, "SaveAudit", func() error {
		for _, entry := range entries {
			if _, ok := m.audit[entry.ID]; !ok {
				m.audit[entry.ID] = memoryAudit{entry, m.config.AuditExpireTS()}
			}
		}
		return nil
	})
}

// AuditEntries returns a page of the audit log, newest first.
func (m *Memory) AuditEntries(ctx context.Context, filter store.AuditFilter, page store.Page) ([]record.AuditEntry, string, error) {
	var found []record.AuditEntry
	var next string
	err := m.locked(ctx, func() (err error) {
		for _, kept := range m.audit {
			if selects(filter, &kept.AuditEntry) {
				found = append(found, clone(kept.AuditEntry))
			}
		}
		slices.SortFunc(found, func(a, b record.AuditEntry) int { return cmp.Or(b.TS.Compare(a.TS), cmp.Compare(b.ID, a.ID)) })
		found, next, err = readPage("audit", found, page, func(entry record.AuditEntry) string {
			return descending(entry.TS.UnixMilli()) + inverse(entry.ID)
		})
		return err
	})
	return found, next, err
}

func selects(f store.AuditFilter, entry *record.AuditEntry) bool {
	return (f.Caller == "" || f.Caller == entry.Caller.Name || f.Caller == entry.Caller.OnBehalfOf) &&
		(f.Operation == "" || f.Operation == entry.Operation) && strings.Contains(entry.Operation, f.OperationPart) &&
		(f.Cluster == "" || f.Cluster == entry.Target.Cluster) &&
		(f.RunID == "" || f.RunID == entry.Target.RunID) &&
		(f.Result == "" || f.Result == entry.Result) &&
		(f.Since.IsZero() || !entry.TS.Before(f.Since)) &&
		(f.Until.IsZero() || entry.TS.Before(f.Until))
}

// AccessRevision reads the revision of Access.
func (m *Memory) AccessRevision(ctx context.Context) (int64, error) {
	term, err := m.Term(ctx)
	return term.AccessRevision, err
}

// TouchTokens records when tokens were last used.
func (m *Memory) TouchTokens(ctx context.Context, used map[string]time.Time) error {
	used = maps.Clone(used)
	return m.write(ctx, "TouchTokens", func() error {
		for id, at := range used {
			at = record.Time(at)
			if token, ok := m.tables[store.TableTokens][id].(record.Token); ok && (token.LastUseTS == nil || token.LastUseTS.Before(at)) {
				token.LastUseTS = &at
				m.tables[store.TableTokens][id] = token
			}
		}
		return nil
	})
}
