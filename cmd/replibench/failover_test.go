//go:build integration

package main

import (
	"encoding/json"
	"os"
	"os/exec"
	"testing"

	"github.com/replicante-io/playbooks/cmd/internal/bench"
	"github.com/replicante-io/playbooks/tests/testenv"
)

func TestFailoverMeasuresTheTimeFromEachKillToTheNextDispatch(t *testing.T) {
	store := testenv.MongoSet(t, 1).URL
	programs := testenv.Programs(t)
	out, err := execute(t, "failover", "--store", store, "--programs", programs, "--nodes", "40", "--kills", "2", "--replicas", "2", "-o", "json")
	if err != nil {
		t.Fatal(err)
	}
	var got bench.FailoverResult
	if err := json.Unmarshal([]byte(out), &got); err != nil {
		t.Fatalf("%v in %s", err, out)
	}
	if len(got.DispatchS) != 2 || got.MedianS <= 0 || got.MaxS < got.MedianS || got.Starts < 40 || got.Starts%40 != 0 {
		t.Errorf("want two kills measured, and whole runs of 40 starts; got %+v", got)
	}
}

func TestARunOverAgentsWithoutAPortIsMeasuredAndThenTheirMove(t *testing.T) {
	programs := testenv.Programs(t)
	run := exec.CommandContext(t.Context(), os.Args[0], "run", "--store", testenv.MongoSet(t, 1).URL, "--programs", programs,
		"--nodes", "60", "--replicas", "2", "--fan-outs", "1", "--kill", "-o", "json")
	run.Stderr = os.Stderr
	out, err := run.Output()
	if err != nil {
		t.Fatal(err)
	}
	var got bench.Result
	if err := json.Unmarshal(out, &got); err != nil {
		t.Fatalf("%v in %s", err, out)
	}
	if r := got.Replicas; got.Starts != 60 || got.FloorS <= 0 || r == nil || r.Moved == 0 || r.Moved == 60 || r.MovedS > 60 {
		t.Errorf("want 60 starts, a floor, and some agents moved within a minute; got %s", out)
	}
}
