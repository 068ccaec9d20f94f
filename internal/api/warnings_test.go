package api_test

import (
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/apitest"
)

func TestARevisionWithEarlierDefaultsWarnsAboutWhatItLacks(t *testing.T) {
	p, h := leading(t)
	p.StoreOld(apitest.Playbook)
	p.Planned(record.Plan{Cluster: "demo", Playbook: record.PlanPlaybook{Name: "restart", Revision: 1}})
	ok(t, call(t, h, "POST", "/api/v1/apply", schedule+strings.NewReplacer("name: nightly", "name: pinned", "0 2 ", "0 3 ").Replace(schedule)+"  revision: 1\n"), 200)
	const cure = "playbook restart revision 1 has older, less safe defaults. In stage restart: batches open however many nodes are down. "
	told := func(when string, warnings []record.Error, want string) {
		t.Helper()
		if len(warnings) != 1 || warnings[0].Code != record.CodeOldDefaults || !strings.HasPrefix(warnings[0].Message, cure) ||
			!strings.HasSuffix(warnings[0].Message, want) {
			t.Errorf("%s: %+v", when, warnings)
		}
	}
	read := func() client.WarnedPlaybook {
		return into[client.WarnedPlaybook](t, ok(t, call(t, h, "GET", "/api/v1/playbooks/restart", ""), 200))
	}
	plan := func() []record.Error {
		return into[record.Plan](t, ok(t, call(t, h, "POST", "/api/v1/plan", `{"playbook":"restart","cluster":"demo"}`), 200)).Warnings
	}
	schedules := func() []client.WarnedSchedule {
		return into[items[client.WarnedSchedule]](t, ok(t, call(t, h, "GET", "/api/v1/schedules", ""), 200)).Items
	}
	const latest = `. To get the current defaults, write "defaults: 2" into the playbook's spec and apply it.`
	const pinned, current = latest + " Then name the new revision in the schedule.", apitest.Playbook + "  defaults: 2\n"
	told("the playbook", read().Warnings, latest)
	told("the plan", plan(), latest)
	told("the schedule", schedules()[0].Warnings, latest)
	told("the pinned schedule", schedules()[1].Warnings, pinned)

	consequence := into[struct{ Consequence string }](t, ok(t, call(t, h, "POST", "/api/v1/apply/consequence", current), 200)).Consequence
	if !strings.Contains(consequence, "restart gets the current defaults, so this no longer applies: stage restart: batches open however") {
		t.Errorf("the page says %q", consequence)
	}
	again := applied(t, call(t, h, "POST", "/api/v1/apply", current))
	if again.Revision != 2 || len(again.Gained) == 0 || again.Gained[0].Message != "stage restart: batches open however many nodes are down" {
		t.Errorf("applied again, it is %+v", again)
	}
	if again := applied(t, call(t, h, "POST", "/api/v1/apply", apitest.Playbook)); again.Created || len(again.Gained) > 0 {
		t.Errorf("applied once more, it is %+v", again)
	}
	if got := read(); len(got.Warnings) > 0 || len(schedules()[0].Warnings) > 0 {
		t.Errorf("with the defaults of today, its warnings are %+v", got.Warnings)
	}
	told("the pinned schedule", schedules()[1].Warnings, pinned)

	ok(t, call(t, h, "POST", "/api/v1/apply", apitest.Playbook+"  defaults: 1\n"), 200)
	if got := read(); got.Revision != 3 || len(got.Warnings) > 0 {
		t.Errorf("with defaults that its author has chosen, its warnings are %+v", got.Warnings)
	}
}

func TestApplyingChangesTheDefaultsOnlyIfTheTextNamesThem(t *testing.T) {
	p, h := leading(t)
	p.StoreOld(apitest.Playbook)
	changed := strings.Replace(apitest.Playbook, "default: 1", "default: 2", 1)
	for _, step := range []struct {
		name, text string
		revision   int64
		defaults   any // the defaults in their stored form
		warned     bool
	}{
		{"the same text", apitest.Playbook, 1, nil, true},
		{"another text", changed, 2, nil, true},
		{"the earlier ones are chosen", changed + "  defaults: 1\n", 3, int64(1), false},
		{"that line is removed", changed, 4, nil, true},
		{"the current ones are chosen", changed + "  defaults: 2\n", 5, int64(2), false},
		{"that line is removed too", changed, 5, int64(2), false},
	} {
		for _, path := range []string{"/api/v1/validate", "/api/v1/apply"} {
			got := applied(t, call(t, h, "POST", path, step.text))
			warned := len(got.Warnings) == 1 && strings.Contains(got.Warnings[0].Message, `write "defaults: 2"`)
			if warned != step.warned || len(got.Gained) > 0 && step.defaults != int64(2) {
				t.Errorf("%s: %s answers %+v; want a warning: %t", step.name, path, got, step.warned)
			}
		}
		stored := into[record.Playbook](t, ok(t, call(t, h, "GET", "/api/v1/playbooks/restart", ""), 200))
		if stored.Revision != step.revision || stored.Spec["defaults"] != step.defaults {
			t.Errorf("%s: revision %d has defaults %v, want revision %d with %v", step.name, stored.Revision, stored.Spec["defaults"], step.revision, step.defaults)
		}
	}
}

func TestPlaybookWarningsHaveTheirPosition(t *testing.T) {
	_, h := leading(t)
	text := strings.Replace(apitest.Playbook, "- name: restart\n", "- name: replicas\n      targets: 'node.role != \"PRIMARY\"'\n      steps: [{name: a, action: x/a}]\n"+
		"    - name: restart\n      targets: 'node.role == \"PRIMARY\"'\n", 1)
	for _, path := range []string{"/api/v1/validate?file=a.yaml", "/api/v1/apply?file=a.yaml"} {
		found := applied(t, call(t, h, "POST", path, text)).Warnings
		if len(found) != 1 || found[0].File != "a.yaml" || found[0].Line != 13 || found[0].Code != "divided_stages" {
			t.Errorf("%s: %+v", path, found)
		}
	}
	stored := into[client.WarnedPlaybook](t, ok(t, call(t, h, "GET", "/api/v1/playbooks/restart", ""), 200)).Warnings
	if len(stored) != 1 || !strings.HasPrefix(stored[0].Message, "spec.stages[1].targets: stages replicas and restart divide") {
		t.Errorf("where the text is not at hand: %+v", stored)
	}
	consequence := into[struct{ Consequence string }](t, ok(t, call(t, h, "POST", "/api/v1/apply/consequence", text), 200)).Consequence
	if !strings.Contains(consequence, "as before: playbook restart; warning: targets: stages replicas and restart divide the nodes") {
		t.Errorf("the page says %q", consequence)
	}
}
