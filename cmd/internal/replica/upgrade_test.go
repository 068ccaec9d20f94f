package replica_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/cmd/internal/replica"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
	"github.com/replicante-io/playbooks/tests/storetest"
	"github.com/replicante-io/playbooks/tests/wait"
)

func laterSchema(t *testing.T, i *installation) {
	i.agent("a")
	memory := storetest.NewMemory()
	memory.Know(store.Step{Name: "runs have a reason", Changes: map[string]store.Change{
		"playbook_runs": func(record.Document) record.Document { return record.Document{"reason": "upgraded"} },
	}})
	schema := func() int {
		term, err := memory.Term(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		return term.Schema
	}
	settled := make(chan time.Time)
	asked := func() bool {
		select {
		case settled <- time.Now():
			return true
		default:
			return false
		}
	}
	newer := func(r *replica.Replica) { r.KnowSchema(2, settled) }
	older := func(r *replica.Replica) { r.KnowSchema(1, settled) }
	first := i.start(i.config("core-1", ""), shared{memory}, newer)
	first.ready()
	second := i.start(i.config("core-2", ""), shared{memory}, older)
	second.ready()
	apply(t, first.plane)
	wait.Until(t, "the leader knows the older replica", func() bool { return first.Others() == 1 })
	wait.Until(t, "the leader considers the later schema", asked)
	wait.Until(t, "it has decided against it, and considers it again", asked)
	run := ping(t, first.plane, 1)
	if schema() != 1 || run.Term != 1 || run.Reason != "" || run.State != record.RunDone {
		t.Errorf("beside an older replica the schema is %d, and the run %+v", schema(), run)
	}

	second.stop()
	memory.FailNext("Upgrade", false)
	second = i.start(i.config("core-2", ""), shared{memory}, newer)
	wait.Until(t, "the store has the later schema", func() bool {
		asked()
		return schema() == 2
	})
	wait.Until(t, "a replica leads in a later term", func() bool {
		leader, err := second.plane.Leader(t.Context())
		return err == nil && leader.Term > run.Term
	})
	if changed, err := memory.Run(t.Context(), run.ID); err != nil || changed.Reason != "upgraded" {
		t.Errorf("the run's reason is %q, %v", changed.Reason, err)
	}
	if run := ping(t, second.plane, 1); run.State != record.RunDone {
		t.Errorf("a later run is %s", run.State)
	}
}

// interrupted is a store that an earlier leader left partly upgraded.
type interrupted struct {
	store.Store
	upgrades atomic.Int32
}

func (s *interrupted) BeginTerm(ctx context.Context, floor int64) (record.Term, error) {
	term, err := s.Store.BeginTerm(ctx, floor)
	term.Upgrading = s.upgrades.Load() == 0
	return term, err
}

func (s *interrupted) Upgrade(ctx context.Context, term int64, schema int) (record.Term, error) {
	s.upgrades.Add(1)
	return s.Store.Upgrade(ctx, term, schema)
}

func interruptedUpgrade(t *testing.T, i *installation) {
	i.agent("a")
	s := &interrupted{Store: storetest.NewMemory()}
	r := i.start(i.config("core-1", ""), s)
	r.ready()
	apply(t, r.plane)
	if run := ping(t, r.plane, 1); run.State != record.RunDone || s.upgrades.Load() != 1 {
		t.Errorf("after %d upgrades the run is %s", s.upgrades.Load(), run.State)
	}
}
