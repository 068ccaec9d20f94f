package api_test

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/internal/api"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/apitest"
)

func TestARevisionWithTheFirstDefaultsSaysSoUntilItIsAppliedAgain(t *testing.T) {
	p, h := leading(t)
	p.StoreOld(apitest.Playbook)
	ok(t, call(t, h, "POST", "/api/v1/apply", schedule+strings.NewReplacer("name: nightly", "name: pinned", "0 2 ", "0 3 ").Replace(schedule)+"  revision: 1\n"), 200)
	told := func(when string, warnings []record.Error) {
		t.Helper()
		if len(warnings) != 1 || warnings[0].Code != record.CodeRulesChanged ||
			!strings.HasPrefix(warnings[0].Message, "playbook restart revision 1 now runs with today's defaults") {
			t.Errorf("%s: want one warning about the rules; got %+v", when, warnings)
		}
	}
	read := func() client.WarnedPlaybook {
		return into[client.WarnedPlaybook](t, ok(t, call(t, h, "GET", "/api/v1/playbooks/restart", ""), 200))
	}
	schedules := func() []client.WarnedSchedule {
		return into[items[client.WarnedSchedule]](t, ok(t, call(t, h, "GET", "/api/v1/schedules", ""), 200)).Items
	}
	told("the playbook", read().Warnings)
	told("the schedule", schedules()[0].Warnings)
	ok(t, call(t, h, "POST", "/api/v1/apply", apitest.Playbook+"  defaults: 1\n"), 422)

	again := applied(t, call(t, h, "POST", "/api/v1/apply", apitest.Playbook))
	if again.Revision != 2 || len(again.Warnings) != 1 || !strings.Contains(again.Warnings[0].Message, "has today's defaults, unlike its revision 1") {
		t.Errorf("want the same text to become revision 2, with a warning; got %+v", again)
	}
	if again := applied(t, call(t, h, "POST", "/api/v1/apply", apitest.Playbook)); again.Created || len(again.Warnings) > 0 {
		t.Errorf("want no change and no warning the second time; got %+v", again)
	}
	if got := read(); got.Spec["defaults"] != int64(2) || len(got.Warnings) > 0 || len(schedules()[0].Warnings) > 0 {
		t.Errorf("want today's defaults, and no warning; got %+v", got)
	}
	told("the pinned schedule", schedules()[1].Warnings)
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

func TestAMisspeltBuiltinActionIsAWarningOfThePlaybookAndOfItsSchedule(t *testing.T) {
	const hint = "did you mean agent.replicante.io/restart?"
	_, h := leading(t)
	for _, c := range []struct {
		text string
		line int
	}{{strings.Replace(apitest.Playbook, "test.success", "restrat", 1), 11}, {schedule, 1 + strings.Count(schedule[:strings.Index(schedule, "playbook:")], "\n")}} {
		found := into[items[api.Applied]](t, ok(t, call(t, h, "POST", "/api/v1/apply", c.text), 200)).Items[0].Warnings
		at := slices.IndexFunc(found, func(w record.Problem) bool { return w.Code == "unknown_builtin_action" })
		if at < 0 || found[at].Line != c.line || !strings.HasSuffix(found[at].Message, hint) {
			t.Errorf("want a warning with a hint on line %d; got %+v", c.line, found)
		}
	}
	expects(t, ok(t, call(t, h, "GET", "/api/v1/schedules", ""), 200).body, hint)
	for _, known := range append(slices.Collect(maps.Keys(record.AllowedBy)), wire.KindSuccess, wire.KindFail, wire.KindLoop) {
		text := strings.Replace(apitest.Playbook, wire.KindSuccess, known, 1)
		if answer := call(t, h, "POST", "/api/v1/validate", text).body; strings.Contains(answer, "unknown_builtin_action") {
			t.Errorf("want no warning of %s; got %s", known, answer)
		}
	}
}
