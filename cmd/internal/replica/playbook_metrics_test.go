package replica

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
	"github.com/replicante-io/playbooks/tests/storetest"
)

func TestMetricsOfPlaybooksAreBoundedAndFollowTheStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // the clock stands still, so a scrape never runs out of time
		check := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		s, current := storetest.NewMemory(), &leading{}
		term, err := s.BeginTerm(t.Context(), 0)
		check(err)
		for i := range maxMeasuredPlaybooks + 3 {
			name, at := fmt.Sprint("playbook-", i), record.Now().Add(time.Duration(i)*time.Second)
			_, err := store.Apply(t.Context(), s, term.Term, record.Documents{Playbooks: []record.Playbook{{Name: name, Digest: name}}}, &record.RequestRecord{}, nil)
			check(err)
			run := record.Commit{ID: name, Run: record.Run{ID: name, Playbook: record.PlaybookCopy{Name: name}, State: record.RunDone,
				CreatedTS: at, StartTS: &at, EndTS: new(at.Add(time.Minute))}}
			for n := range maxMeasuredSteps + 2 {
				run.Nodes = append(run.Nodes, record.RunNode{Node: fmt.Sprint(n),
					History: []record.NodeChange{{State: record.NodeFailed, Cause: &record.Error{Code: fmt.Sprint("code-", n)}}}})
			}
			check(s.Create(t.Context(), term.Term, run))
		}
		registry := prometheus.NewPedanticRegistry()
		registry.MustRegister(&playbookMetrics{unavailable: func() bool { return false },
			source: func() (store.Store, *leading, bool) { return s, current, current != nil }})
		expect := func(when string, wantSeries int, wantLeftOut float64) {
			t.Helper()
			families, err := registry.Gather()
			check(err)
			series, leftOut := 0, 0.0
			for _, family := range families {
				series += len(family.Metric)
				if family.GetName() == "replicante_playbooks_left_out" {
					leftOut = family.Metric[0].GetGauge().GetValue()
				}
			}
			if series != wantSeries || leftOut != wantLeftOut {
				t.Errorf("%s there are %d series and %v playbooks left out, want %d and %v", when, series, leftOut, wantSeries, wantLeftOut)
			}
		}
		expect("at first", 2001, 3)
		s.Delete("playbook-7")
		time.Sleep(statsMaxAge + time.Second)
		expect("after a run has expired", 2001, 2)
		s.Delete("playbook-8")
		current = &leading{}
		expect("in the next term", 2001, 1)
		current = nil
		expect("at a follower", 0, 0)
	})
}
