package storetest

import (
	"fmt"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// auditOf returns the IDs of the audit entries that match filter, newest first.
func auditOf(tb testing.TB, s store.Store, filter store.AuditFilter) []string {
	tb.Helper()
	entries, _, err := s.AuditEntries(tb.Context(), filter, store.Page{})
	must(tb, err)
	return namesOf(entries, func(entry record.AuditEntry) string { return entry.ID })
}

// auditIsWrittenWithItsWrite tests every write that accepts a request record. It tries each write three times: normally, as a
// duplicate, and with a stale term.
func auditIsWrittenWithItsWrite(t *testing.T, backend Backend) {
	s := open(t, backend)
	ctx := t.Context()
	stale := beginTerm(t, s)
	term := beginTerm(t, s)
	must(t, s.SaveNodes(ctx, term, []record.Node{{NodeID: "n", ClusterID: "c"}}))
	applied := applyDocuments(t, s, record.Documents{Schedules: []record.Schedule{schedule("s", "0 2 * * *")}, Freezes: []record.Freeze{freeze("f", "")}})
	saved := applied.Schedules[0]
	saved.Rev++
	run := create(t, s, term, 1)
	create, commit := newRun(term, 1), nextCommit(run)
	commit.Fence = true // also check the term against the store's latest term
	for _, write := range []struct {
		name string
		do   func(term int64, request *record.RequestRecord) error
	}{
		{"create", func(term int64, request *record.RequestRecord) error {
			create.Requests = store.RequestList(request)
			return s.Create(ctx, term, create)
		}},
		{"commit", func(term int64, request *record.RequestRecord) error {
			commit.Requests = store.RequestList(request)
			return s.Commit(ctx, term, commit)
		}},
		{"apply", func(term int64, request *record.RequestRecord) error {
			_, err := store.Apply(ctx, s, term, playbooks(revision("p", "1")), request, nil)
			return err
		}},
		{"save schedule", func(term int64, request *record.RequestRecord) error {
			return store.SaveSchedule(ctx, s, term, saved, request)
		}},
		{"delete schedule", func(term int64, request *record.RequestRecord) error {
			return store.DeleteSchedule(ctx, s, term, "s", request)
		}},
		{"delete freeze", func(term int64, request *record.RequestRecord) error {
			return store.DeleteFreeze(ctx, s, term, "f", request)
		}},
		{"forget node", func(term int64, request *record.RequestRecord) error {
			return store.ForgetNode(ctx, s, term, record.NodeKey{Cluster: "c", Node: "n"}, nil, request)
		}},
		{"disable node", func(term int64, request *record.RequestRecord) error {
			return store.DisableNode(ctx, s, term, record.DisabledNode{ClusterID: "c", NodeID: "n"}, request)
		}},
		{"enable node", func(term int64, request *record.RequestRecord) error {
			return store.EnableNode(ctx, s, term, record.NodeKey{Cluster: "c", Node: "n"}, request)
		}},
		{"save token", func(term int64, request *record.RequestRecord) error {
			return store.SaveToken(ctx, s, term, token("t", record.TokenEnroll), request)
		}},
		{"use token", func(term int64, request *record.RequestRecord) error {
			_, err := store.UseToken(ctx, s, term, "t", record.NodeKey{}, start, request)
			return err
		}},
		{"revoke token", func(term int64, request *record.RequestRecord) error {
			return store.RevokeToken(ctx, s, term, "t", start, request)
		}},
		{"save binding", func(term int64, request *record.RequestRecord) error {
			return store.SaveBinding(ctx, s, term, record.Binding{ID: "b"}, request)
		}},
		{"delete binding", func(term int64, request *record.RequestRecord) error {
			return store.DeleteBinding(ctx, s, term, "b", request)
		}},
	} {
		before := auditOf(t, s, store.AuditFilter{})
		entry := audited(write.name)
		request := &record.RequestRecord{Audit: &entry}
		wantError(t, write.name+" in a stale term", write.do(stale, request), store.ErrStaleTerm)
		same(t, "audit after "+write.name+" in a stale term", auditOf(t, s, store.AuditFilter{}), before)
		must(t, write.do(term, request))
		same(t, "audit after "+write.name, auditOf(t, s, store.AuditFilter{Operation: write.name}), []string{entry.ID})
		if err := write.do(term, request); err != nil && write.name != "commit" {
			wantError(t, write.name+" again", err, store.ErrExists)
		} else if err != nil || write.name != "commit" {
			t.Errorf("%s again: %v", write.name, err)
		}
		same(t, "audit after "+write.name+" again", auditOf(t, s, store.AuditFilter{Operation: write.name}), []string{entry.ID})
	}
}

func refusedWriteIsNotAudited(t *testing.T, backend Backend) {
	s := open(t, backend)
	ctx := t.Context()
	term := beginTerm(t, s)
	run := create(t, s, term, 1)
	used := record.IdempotencyRecord{Key: "k", Digest: "d", RunID: run.ID}
	first := nextCommit(run)
	first.Requests = requests(used)
	must(t, s.Commit(ctx, term, first))
	want := auditOf(t, s, store.AuditFilter{})
	same(t, "audit", want, []string{first.Requests[0].Audit.ID})

	second := nextCommit(first.Run)
	second.Requests = requests(record.IdempotencyRecord{Key: "fresh", Digest: "d", RunID: run.ID}, used)
	wantError(t, "commit under a used key", s.Commit(ctx, term, second), store.ErrExists)
	second.Requests = first.Requests
	second.Requests[0].Idempotency = nil
	wantError(t, "commit with an entry that is stored", s.Commit(ctx, term, second), store.ErrExists)
	wantError(t, "delete what is not there", store.DeleteFreeze(ctx, s, term, "f", request(record.IdempotencyRecord{Key: "f"})), store.ErrNotFound)
	same(t, "audit", auditOf(t, s, store.AuditFilter{}), want)
}

func auditEntriesAreSavedOnce(t *testing.T, backend Backend) {
	s := open(t, backend)
	ctx := t.Context()
	must(t, s.SaveAudit(ctx, nil))
	one, two := Filled[record.AuditEntry](), audited("two")
	one.TS = *startPlus(time.Hour)
	must(t, s.SaveAudit(ctx, []record.AuditEntry{one}))
	must(t, s.SaveAudit(ctx, []record.AuditEntry{one, two})) // like a retry after a lost response
	entries, _, err := s.AuditEntries(ctx, store.AuditFilter{}, store.Page{})
	must(t, err)
	same(t, "audit", entries, []record.AuditEntry{one, two})
}

func auditIsPagedAndFiltered(t *testing.T, backend Backend) {
	s := open(t, backend)
	ctx := t.Context()
	var entries []record.AuditEntry
	var want []string
	for i := range 12 { // three entries per timestamp
		entry := record.AuditEntry{
			ID: fmt.Sprintf("%02d", 11-i), TS: *startPlus(time.Duration(-i/3) * time.Second), Operation: []string{"start", "pause"}[i%2],
			Caller: record.Caller{Name: []string{"alice", "bot"}[i%2]}, Result: record.AuditDone,
			Target: record.AuditTarget{Cluster: fmt.Sprint("c", i%3), RunID: fmt.Sprint("r", i%4)},
		}
		if i == 5 {
			entry.Caller.OnBehalfOf, entry.Result = "alice", record.AuditDenied
		}
		entries, want = append(entries, entry), append(want, entry.ID)
	}
	must(t, s.SaveAudit(ctx, entries))
	at := func(places ...int) (ids []string) {
		for _, i := range places {
			ids = append(ids, want[i])
		}
		return ids
	}
	for _, test := range []struct {
		filter store.AuditFilter
		want   []string
	}{
		{store.AuditFilter{}, want},
		{store.AuditFilter{Caller: "alice"}, at(0, 2, 4, 5, 6, 8, 10)},
		{store.AuditFilter{Operation: "pause"}, at(1, 3, 5, 7, 9, 11)},
		{store.AuditFilter{OperationPart: "aus"}, at(1, 3, 5, 7, 9, 11)},
		{store.AuditFilter{OperationPart: "p.use"}, nil},
		{store.AuditFilter{Cluster: "c1"}, at(1, 4, 7, 10)},
		{store.AuditFilter{RunID: "r2", Result: record.AuditDone}, at(2, 6, 10)},
		{store.AuditFilter{Result: record.AuditDenied}, at(5)},
		{store.AuditFilter{Since: *startPlus(-2 * time.Second), Until: start}, at(3, 4, 5, 6, 7, 8)},
		{store.AuditFilter{Caller: "nobody"}, nil},
	} {
		for _, limit := range []int{0, 1, 4, 12} {
			found := allPages(t, limit, func(page store.Page) ([]record.AuditEntry, string, error) {
				return s.AuditEntries(ctx, test.filter, page)
			})
			same(t, fmt.Sprintf("audit of %+v in pages of %d", test.filter, limit), namesOf(found, func(e record.AuditEntry) string { return e.ID }), test.want)
		}
	}
}
