package store

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/record"
)

// convert applies the conversion steps to a record twice, and decodes the result.
func convert[T any](t *testing.T, collection, text string, also ...string) T {
	t.Helper()
	steps := FirstFormat()
	apply := func(collection, text string) record.Document {
		var document record.Document
		if err := json.Unmarshal([]byte(text), &document); err != nil {
			t.Fatal(err)
		}
		for range 2 {
			for _, step := range steps {
				if change := step.Changes[collection]; change != nil {
					for name, value := range change(document) {
						if document[name] = value; value == nil {
							delete(document, name)
						}
					}
				}
			}
		}
		return document
	}
	for _, node := range also {
		apply("playbook_run_agents", node)
	}
	encoded, err := json.Marshal(apply(collection, text))
	if err != nil {
		t.Fatal(err)
	}
	var read T
	if err := json.Unmarshal(encoded, &read); err != nil {
		t.Fatalf("%v: %s", err, encoded)
	}
	return read
}

func TestANodeOfTheFirstFormatIsWhereItWas(t *testing.T) {
	const action = `"actions": [{"id": "a", "stage": "s", "pass": "main", "step": "one", "attempt": 1, "state": "%", "start_ts": "2026-01-02T03:00:00Z", "finish_ts": "2026-01-02T03:01:00Z", "deadline_ts": "2026-01-02T03:05:00Z"}]`
	for _, test := range []struct {
		what, entry, action string
		want                record.NodeStageState
		waits               record.WaitReason
	}{
		{"its action runs", `"state": "RUNNING"`, "RUNNING", record.NodeStageActing, ""},
		{"its next step is due", `"state": "RUNNING", "step": 1`, "DONE", record.NodeStageReady, ""},
		{"its health is checked", `"state": "CHECKING", "step": 1`, "DONE", record.NodeStagePassed, ""},
		{"it is tried again later", `"state": "RUNNING", "retries": 2, "next_ts": "2026-01-02T03:02:00Z"`, "FAILED", record.NodeStageBackoff, record.WaitRetry},
		{"its health decides", `"state": "RUNNING", "gate_ts": "2026-01-02T03:01:00Z"`, "UNKNOWN", record.NodeStageVerifying, record.WaitGate},
		{"the end of its action is waited for", `"state": "RUNNING", "settle_until": "2026-01-02T03:09:00Z"`, "UNKNOWN", record.NodeStageSettling, record.WaitUnsettled},
	} {
		text := `{"run_id": "r", "node": "n", "state": "RUNNING", "stages": [{"name": "s", "pass": "main", "batch": 1, ` + test.entry + `}], ` + strings.Replace(action, "%", test.action, 1) + `}`
		n := convert[record.RunNode](t, "playbook_run_agents", text)
		e := n.Stages[0]
		if e.State != test.want || e.PassNumber != 1 || n.State != record.NodeRunning || n.Actions[0].Timeout != "5m0s" {
			t.Errorf("%s: it is %+v", test.what, n)
		}
		if (e.Waiting != nil) != (test.waits != "") || e.Waiting != nil && (e.Waiting.For != test.waits || e.Waiting.Until == nil) {
			t.Errorf("%s: it waits for %+v", test.what, e.Waiting)
		}
	}
}

func TestARunOfTheFirstFormatCountsNodesBetweenTheirStages(t *testing.T) {
	run := convert[record.Run](t, "playbook_runs",
		`{"id": "r", "state": "RUNNING", "pass": "main", "counts": {"RUNNING": 2, "SKIPPED": 1}, "waits_for": "x", "stages": [{"name": "s", "pass": "main", "state": "RUNNING", "batch": 1, "open": true, "size": 1, "forgiven": 1}]}`,
		`{"run_id": "r", "node": "n", "state": "RUNNING", "stages": [{"name": "s", "pass": "main", "batch": 1, "state": "DONE"}]}`,
		`{"run_id": "r", "node": "m", "state": "RUNNING", "stages": [{"name": "s", "pass": "main", "batch": 1, "state": "RUNNING"}]}`)
	st := run.Stages[0]
	if run.Counts[record.NodeRunning] != 1 || run.Counts[record.NodeWaiting] != 1 || run.PassNumber != 1 ||
		st.PassNumber != 1 || st.AcceptedFailures != 1 || st.Groups[0].State != record.GroupOpen || st.Groups[0].Size != 1 {
		t.Errorf("the run is %+v", run)
	}
}

func TestARunThatAVersionBetweenHasRewrittenKeepsItsBatch(t *testing.T) {
	run := convert[record.Run](t, "playbook_runs",
		`{"id": "r", "state": "RUNNING", "pass": "main", "counts": {"RUNNING": 1}, "stages": [{"name": "s", "pass": "main", "pass_number": 0, "state": "RUNNING", "batch": 1}]}`)
	if st := run.Stages[0]; st.PassNumber != 1 || st.Groups[0].State != record.GroupOpen {
		t.Errorf("the stage is %+v: another batch would open beside the first", st)
	}
}

func TestARunOfTheFirstFormatGoesOnWithItsNewcomers(t *testing.T) {
	run := convert[record.Run](t, "playbook_runs",
		`{"id": "r", "state": "RUNNING", "pass": "newcomers", "counts": {"RUNNING": 1, "DONE": 2}, "stages": [`+
			`{"name": "a", "pass": "newcomers", "state": "RUNNING", "batch": 3, "open": true, "size": 1, "total": 3, "counts": {"DONE": 2, "RUNNING": 1}}, `+
			`{"name": "b", "pass": "main", "state": "DONE", "batch": 2, "total": 2, "counts": {"DONE": 2}}]}`)
	var states []string
	for _, st := range run.Stages {
		states = append(states, st.Name+" "+string(st.Pass)+" "+string(st.State))
	}
	want := []string{"a main DONE", "b main DONE", "a newcomers RUNNING", "b newcomers PENDING"}
	if !slices.Equal(states, want) {
		t.Errorf("its stages are %q, want %q", states, want)
	}
}
