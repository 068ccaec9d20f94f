package storetest

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

func schedule(name, cron string) record.Schedule {
	return record.Schedule{Name: name, CreatedTS: start, Spec: record.ScheduleSpec{
		Playbook: "backup", Cluster: "c", Cron: cron, TimeZone: "UTC", StartWithin: "1h", IfRunning: record.IfRunningSkip,
	}}
}

func freeze(name, reason string) record.Freeze {
	return record.Freeze{Name: name, CreatedTS: start, Spec: record.FreezeSpec{Clusters: []string{"c*"}, From: startPlus(0 * time.Second), Reason: reason}}
}

func schedulesAreApplied(t *testing.T, backend Backend) {
	s := open(t, backend)
	ctx := t.Context()
	term := beginTerm(t, s)
	given := record.Documents{Playbooks: []record.Playbook{revision("p", "1")}, Schedules: []record.Schedule{schedule("s", "0 2 * * *")},
		Freezes: []record.Freeze{freeze("f", "sales")}}
	given.Schedules[0].AppliedBy = "alice"
	first := applyDocuments(t, s, given)
	same(t, "revisions", []int64{first.Playbooks[0].Revision, first.Schedules[0].Revision, first.Freezes[0].Revision}, []int64{1, 1, 1})
	given.Schedules[0].AppliedBy = "bob" // a different author alone is not a change
	same(t, "applied again", applyDocuments(t, s, given), first)
	decided := first.Schedules[0]
	decided.AddResult(record.ScheduleResult{DueTS: *startPlus(1 * time.Second), TS: *startPlus(2 * time.Second), State: record.FiringStarted, RunID: "r"})
	decided.ResumedBy = "bob"
	decided.Rev++
	must(t, store.SaveSchedule(ctx, s, term, decided, nil))
	changed := record.Documents{Schedules: []record.Schedule{schedule("s", "0 3 * * *")}, Freezes: []record.Freeze{freeze("f", "peak")}}
	changed.Schedules[0].CreatedTS, changed.Schedules[0].AppliedBy = *startPlus(5 * time.Second), "carol"
	second := applyDocuments(t, s, changed)
	want := decided
	want.AppliedBy, want.ResumedBy = "carol", ""
	want.Spec.Cron, want.Revision, want.Rev, want.UpdateTS, want.SinceTS = "0 3 * * *", 2, 3, *startPlus(5 * time.Second), *startPlus(5 * time.Second)
	same(t, "schedule", second.Schedules[0], want)
	got, err := store.Schedule(ctx, s, "s")
	must(t, err)
	same(t, "stored schedule", got, want)
	stored, err := store.Freeze(ctx, s, "f")
	must(t, err)
	same(t, "stored freeze", stored, second.Freezes[0])
	if stored.Revision != 2 || stored.Spec.Reason != "peak" {
		t.Errorf("the freeze is %+v", stored)
	}
}

func schedulesAreFenced(t *testing.T, backend Backend) {
	s := open(t, backend)
	ctx := t.Context()
	earlier := beginTerm(t, s)
	stored := applyDocuments(t, s, record.Documents{Schedules: []record.Schedule{schedule("s", "0 2 * * *")}, Freezes: []record.Freeze{freeze("f", "")}})
	next := stored.Schedules[0]
	next.Rev++
	term := beginTerm(t, s)
	_, err := store.Apply(ctx, s, earlier, record.Documents{Freezes: []record.Freeze{freeze("g", "")}}, nil, nil)
	wantError(t, "apply", err, store.ErrStaleTerm)
	wantError(t, "save", store.SaveSchedule(ctx, s, earlier, next, nil), store.ErrStaleTerm)
	wantError(t, "delete a schedule", store.DeleteSchedule(ctx, s, earlier, "s", nil), store.ErrStaleTerm)
	wantError(t, "delete a freeze", store.DeleteFreeze(ctx, s, earlier, "f", nil), store.ErrStaleTerm)
	must(t, store.SaveSchedule(ctx, s, term, next, nil))
	wantError(t, "save the same rev", store.SaveSchedule(ctx, s, term, next, nil), store.ErrConflict)
	used := record.IdempotencyRecord{Key: "k", Digest: "d"}
	must(t, store.DeleteSchedule(ctx, s, term, "s", request(used)))
	wantError(t, "delete under a used key", store.DeleteFreeze(ctx, s, term, "f", request(used)), store.ErrExists)
	must(t, store.DeleteFreeze(ctx, s, term, "f", nil))
	wantError(t, "delete again", store.DeleteSchedule(ctx, s, term, "s", nil), store.ErrNotFound)
	wantError(t, "save what is deleted", store.SaveSchedule(ctx, s, term, next, nil), store.ErrNotFound)
	_, err = store.Schedule(ctx, s, "s")
	wantError(t, "schedule", err, store.ErrNotFound)
	_, err = store.Freeze(ctx, s, "f")
	wantError(t, "freeze", err, store.ErrNotFound)
}

func schedulesSurvive(t *testing.T, backend Backend) {
	s := open(t, backend)
	ctx := t.Context()
	term := beginTerm(t, s)
	saved := applyDocuments(t, s, record.Documents{Schedules: []record.Schedule{schedule("s", "0 2 * * *")}}).Schedules[0]
	full := Filled[record.Schedule]()
	full.Name, full.Rev = saved.Name, saved.Rev+1
	must(t, store.SaveSchedule(ctx, s, term, full, nil))
	got, err := store.Schedule(ctx, s, "s")
	must(t, err)
	same(t, "schedule", got, full)
	given := Filled[record.Freeze]()
	want := applyDocuments(t, s, record.Documents{Freezes: []record.Freeze{given}}).Freezes[0]
	same(t, "applied freeze", want.Spec, given.Spec)
	stored, err := store.Freeze(ctx, s, given.Name)
	must(t, err)
	same(t, "freeze", stored, want)
}

func schedulesArePaged(t *testing.T, backend Backend) {
	s := open(t, backend)
	ctx := t.Context()
	beginTerm(t, s)
	var given record.Documents
	var want []string
	for i := range 9 {
		name := fmt.Sprint("name-", i)
		given.Schedules, given.Freezes = append(given.Schedules, schedule(name, "0 2 * * *")), append(given.Freezes, freeze(name, ""))
		want = append(want, name)
	}
	applyDocuments(t, s, given)
	for _, limit := range []int{0, 1, 4, 9} {
		schedules := allPages(t, limit, func(page store.Page) ([]record.Schedule, string, error) { return store.Schedules(ctx, s, page) })
		same(t, "schedules", namesOf(schedules, func(s record.Schedule) string { return s.Name }), want)
		freezes := allPages(t, limit, func(page store.Page) ([]record.Freeze, string, error) { return store.Freezes(ctx, s, page) })
		same(t, "freezes", namesOf(freezes, func(f record.Freeze) string { return f.Name }), want)
	}
}

func clustersAreApplied(t *testing.T, backend Backend) {
	s, ctx := open(t, backend), t.Context()
	term := beginTerm(t, s)
	given := record.Cluster{Name: "Orders_1.eu", Labels: map[string]string{"a.b/c": "d"}, Spec: record.Document{"max_unavailable": int64(1)}, CreatedTS: start}
	for _, step := range []struct {
		label    string
		revision int64
	}{{"d", 1}, {"d", 1}, {"e", 2}} {
		given.Labels = map[string]string{"a.b/c": step.label}
		applied := applyDocuments(t, s, record.Documents{Clusters: []record.Cluster{given}}).Clusters
		same(t, "revision", applied[0].Revision, step.revision)
		stored, _, err := store.ClusterDocuments(ctx, s, store.Page{})
		must(t, err)
		same(t, "clusters", stored, applied)
		heads, err := store.ClusterHeads(ctx, s)
		must(t, err)
		same(t, "heads", heads, []store.ClusterHead{{Name: given.Name, Revision: step.revision, Labels: given.Labels}})
	}
	must(t, store.DeleteClusterDocument(ctx, s, term, given.Name, nil))
	if _, err := store.ClusterDocument(ctx, s, given.Name); !errors.Is(err, store.ErrNotFound) {
		t.Errorf("a deleted document: %v", err)
	}
}
