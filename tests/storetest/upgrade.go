package storetest

import (
	"context"
	"testing"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// reasonStep returns a migration that copies each run's "cluster" field to "reason", and removes its "where" field.
func reasonStep(called func()) store.Step {
	return store.Step{Name: "runs have a reason", Changes: map[string]store.Change{
		"playbook_runs": func(stored record.Document) record.Document {
			called()
			if stored["reason"] == stored["cluster"] {
				return nil
			}
			return record.Document{"reason": stored["cluster"], "where": nil}
		},
		"playbook_run_agents": func(stored record.Document) record.Document {
			called()
			return record.Document{"membership": string(record.MemberRemoved)}
		},
	}}
}

func stepsLeadToLaterSchemas(t *testing.T, backend Backend) {
	database := backend(t)
	s, err := database.Open(store.Config{FinishedTTL: neverExpires, Steps: []store.Step{}})
	must(t, err)
	must(t, s.Init(t.Context()))
	term := beginTerm(t, s)
	var created []record.Run
	for range 3 {
		created = append(created, create(t, s, term, 2))
	}
	must(t, s.Close())

	// Interrupt the newer version in the middle of the migration, as if its process had died.
	interrupted, stop := context.WithCancel(t.Context())
	calls := 0
	config := store.Config{FinishedTTL: neverExpires, Steps: []store.Step{reasonStep(func() {
		if calls++; calls == 4 {
			stop()
		}
	})}}
	s, err = database.Open(config)
	must(t, err)
	must(t, s.Init(t.Context()))
	if kept, err := s.Term(t.Context()); err != nil || kept.Schema != 1 {
		t.Fatalf("init has changed the schema: %+v, %v", kept, err)
	}
	stale := beginTerm(t, s)
	term = beginTerm(t, s)
	_, err = s.Upgrade(t.Context(), stale, 2)
	wantError(t, "upgrade in an earlier term", err, store.ErrStaleTerm)
	_, _ = s.Upgrade(interrupted, term, 2)
	must(t, s.Close())

	s, err = database.Open(config)
	must(t, err)
	term = beginTerm(t, s)
	for range 2 { // the upgrade is idempotent
		upgraded, err := s.Upgrade(t.Context(), term, 2)
		must(t, err)
		if upgraded.Schema != 2 || upgraded.Upgrading || upgraded.Term != term {
			t.Errorf("the terms record is %+v", upgraded)
		}
	}
	for _, want := range created {
		run, nodes, events := readAll(t, s, want.ID)
		if run.Reason != run.Cluster || run.Where != "" || nodes[0].Membership != record.MemberRemoved || len(events) == 0 {
			t.Errorf("run %s is %+v, with %+v", run.ID, run, nodes)
		}
		run.Reason, run.Where = want.Reason, want.Where
		same(t, "what the step does not change", run, want)
		_, _, err := s.Claim(t.Context(), term, run.ID)
		must(t, err)
	}
	must(t, s.Close())

	older, err := database.Open(store.Config{FinishedTTL: neverExpires, Steps: []store.Step{}})
	must(t, err)
	defer older.Close()
	for what, err := range map[string]error{
		"init": older.Init(t.Context()), "ping": older.Ping(t.Context()),
		"term":       func() error { _, err := older.Term(t.Context()); return err }(),
		"begin term": func() error { _, err := older.BeginTerm(t.Context(), 0); return err }(),
	} {
		wantError(t, what+" of a version that does not know the schema", err, store.ErrUnusable)
	}
}
