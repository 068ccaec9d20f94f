package text

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/golden"
)

var author = AudienceOf("own")

// editsPlaybook matches advice that names a part of a playbook.
var editsPlaybook = regexp.MustCompile(`(?i)spelling|expression|\bspec\b|\bargs\b|\btargets\b|order_by|wait_for|allow_empty|min_healthy_copies|health: none|` +
	`defaults|(give|in|to) the (stage|step)\b|correct the (step|guard|name)|raise (its|the step)|pass or return`)

// sampleErrors returns an error for each code and each of several data, which together reach the branches of the explainers.
func sampleErrors(t *testing.T) (all []record.Error) {
	nodes := []any{map[string]any{"node": "a", "status": "UNAVAILABLE", "count": int64(1), "of": int64(2)}}
	names := codes(t, "Code")
	maps.Copy(names, codes(t, "Cause"))
	for _, code := range slices.Sorted(maps.Values(names)) {
		for _, data := range []record.Document{
			{"step": "s", "stage": "s"},
			{"step": "s", "stage": "s", "role": "PRIMARY", "targets": "x", "feature": "f", "fact": "start_id", "default": true, "named": nodes, "unknown": nodes},
		} {
			all = append(all, record.Error{Code: code, Data: data})
		}
	}
	return all
}

// adviceInViews returns the advice for an error in each view of a run that can show it, alone or as the cause of something else.
func adviceInViews(playbook string, e record.Error) map[string]string {
	a, plain := AudienceOf(playbook), map[string]any{"code": e.Code, "data": map[string]any(e.Data)}
	failed := &record.Error{Code: record.CodeMaxFailures, Data: record.Document{"named": []any{map[string]any{"node": "a", "error": plain}}}}
	paused := &record.Wait{For: record.WaitPause, Data: record.Document{"error": plain}}
	run := record.Run{Error: failed, Waiting: paused, Warnings: []record.Error{e}}
	run.Playbook.Name = playbook
	run = ForRun(run)
	plan := ForPlan(record.Plan{Playbook: record.PlanPlaybook{Name: playbook}, Error: &e})
	event := record.Event{Type: record.EventRunFinished, Data: record.Document{"code": e.Code, "about": map[string]any(e.Data)}}
	return map[string]string{
		"warning": run.Warnings[0].Explanation.Advice, "failed run": run.Error.Explanation.Advice, "pause": run.Waiting.Explanation.Advice,
		"plan": plan.Error.Explanation.Advice, "node": a.ForNode(record.RunNode{Error: &e}).Error.Explanation.Advice,
		"event":     a.ForListedEvent(event, false).Explanation.Advice,
		"rejection": explainRejection(&record.RejectedError{Code: e.Code, Data: a.addressed(e.Data)}).Advice,
	}
}

func TestAUserOfABuiltInPlaybookGetsNoAdviceForItsAuthor(t *testing.T) {
	var differences []string
	for _, e := range sampleErrors(t) {
		own := adviceInViews("own", e)
		for view, advice := range adviceInViews("builtin.restart", e) {
			if editsPlaybook.MatchString(advice) && e.Code != record.CodeHoldNotAllowed { // that advice is about the spec of a Cluster document
				t.Errorf("%s, as %s: got %q", e.Code, view, advice)
			}
			if view != "rejection" && editsPlaybook.MatchString(own["warning"]) && !strings.Contains(own[view], own["warning"]) {
				t.Errorf("%s, as %s: want the author to get %q; got %q", e.Code, view, own["warning"], own[view])
			}
			if view == "rejection" && advice != own[view] {
				differences = append(differences, fmt.Sprintf("%s\n  author: %s\n  user:   %s", e.Code, own[view], advice))
			}
		}
	}
	for i := range differences {
		differences[i] = strings.TrimSpace(differences[i]) + "\n"
	}
	golden.Compare(t, "audiences.txt", strings.Join(slices.Compact(differences), ""))
}

func TestNoWaitOrErrorOfTheEngineAdvisesToEditABuiltInPlaybook(t *testing.T) {
	samples, err := os.ReadFile("testdata/samples.jsonl")
	if err != nil {
		t.Fatal(err)
	}
	runs := []record.Run{}
	for line := range strings.Lines(string(samples)) {
		var sample struct {
			Error *record.Error
			Wait  *record.Wait
		}
		if err := json.Unmarshal([]byte(line), &sample); err != nil {
			t.Fatal(err)
		}
		runs = append(runs, record.Run{Error: sample.Error, Waiting: sample.Wait})
	}
	for reason := range waitExplainers {
		for _, e := range sampleErrors(t) {
			runs = append(runs, record.Run{Waiting: &record.Wait{For: reason, Data: record.Document(values(e.Data).with("code", e.Code))}})
		}
	}
	for _, run := range runs {
		run.Playbook.Name = "builtin.restart"
		var got *record.Explanation
		if run = ForRun(run); run.Error != nil {
			got = run.Error.Explanation
		} else {
			got = run.Waiting.Explanation
		}
		if got != nil && editsPlaybook.MatchString(got.Advice) {
			t.Errorf("got %s", got)
		}
	}
}

func TestACampaignGivesNoAdviceForTheAuthorOfABuiltInChild(t *testing.T) {
	child := map[string]any{"code": record.CodeNoTargets, "data": map[string]any{"stage": "s", "targets": "false"}}
	for code, data := range map[string]record.Document{
		record.CodeChildFailed:  {"error": child},
		record.CodeChildRefused: {"error": child, "playbook": "builtin.restart"},
	} {
		if got := author.ForError(&record.Error{Code: code, Data: data}).Explanation; editsPlaybook.MatchString(got.Advice) {
			t.Errorf("%s: got %s", code, got)
		}
	}
}

func TestTheAudienceStaysOutOfDataAndMessages(t *testing.T) {
	data := record.Document{"named": []any{map[string]any{"node": "a"}}}
	e := &record.Error{Code: "of_a_later_version", Data: data}
	event := record.Event{Type: record.EventRunFinished, Data: record.Document{"code": e.Code, "about": map[string]any(data)}}
	got, err := json.Marshal([]any{author.ForError(e), author.ForWait(&record.Wait{For: record.WaitGate, Data: data}), author.ForEvent(event),
		author.ForListedEvent(event, false), event})
	if err != nil || strings.Contains(string(got), audienceKey) {
		t.Errorf("got %s, %v", got, err)
	}
}
