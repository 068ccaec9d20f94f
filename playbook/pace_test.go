package playbook_test

import (
	"fmt"
	"testing"

	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

func TestParamsSetThePaceOfARunAndOfNoOther(t *testing.T) {
	stored := parse(t, `apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: x}
spec:
  params:
    - {name: count, type: int, min: 1, max: 5, default: 2}
    - {name: share, type: string, choices: ["3", "25%"], default: "3"}
    - {name: rest, type: duration, min: 0s, max: 2d, default: 1m}
    - {name: watch, type: duration, choices: [10s, 1m], required: true}
  stages:
    - name: a
      batch: [1, "${params.count}", "${ params.share }"]
      batch_pause: ${params.rest}
      health: {settle: ["${params.watch}", 3s, "${params.watch}"]}
      steps: [{name: one, action: x}]
`)[0].Document
	spec, err := playbook.Load(stored)
	if err != nil {
		t.Fatal(err)
	}
	paceOf := func(s *playbook.Spec) string {
		stage := s.Stages[0]
		return fmt.Sprint(stage.Batch, stage.BatchPause, stage.Health.Settle, stage.Health.LaterSettles)
	}
	for want, given := range map[string]record.Document{
		"[{1 0} {2 0} {3 0}] 1m0s 10s [3s 10s]":       {"watch": "10s"},
		"[{1 0} {5 0} {0 25}] 24h0m0s 1m0s [3s 1m0s]": {"watch": "60s", "count": "5", "share": "25%", "rest": "1d"},
	} {
		params, problems := spec.BindGiven(given)
		if got := paceOf(spec.WithParams(params)); got != want || len(problems) > 0 {
			t.Errorf("%v: want %s; got %s, %v", given, want, got, problems)
		}
	}
	if got, want := paceOf(spec), "[{1 0} {1 0} {1 0}] 48h0m0s 1m0s [3s 1m0s]"; got != want {
		t.Errorf("want the spec itself to keep the slowest pace, %s; got %s", want, got)
	}
}
