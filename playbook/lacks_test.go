package playbook_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/playbook"
)

// TestAPlaybookSaysWhatItLacksOfTodaysDefaults also checks that defaults with no effect on the playbook are not reported.
func TestAPlaybookSaysWhatItLacksOfTodaysDefaults(t *testing.T) {
	for stage, want := range map[string]string{
		"":                                     "limit lasting recovery settle",
		"health: none":                         "",
		"health: {settle: 0s}":                 "limit lasting recovery",
		"health: 'node.status == \"HEALTHY\"'": "limit lasting settle",
		"health: {check: 'true', settle: 1s}\nmax_unavailable: 1":                                           "lasting",
		"health: {check: 'true', settle: 1s}\non_failure: continue":                                         "lasting",
		"health: {check: 'true', settle: 1s}\nmax_unavailable: 1\nbatch: [1, 2]":                            "copies lasting",
		"health: {check: 'true', settle: 1s}\nmax_unavailable: 1\ngroups: {by: node.id, at_once: \"100%\"}": "copies lasting",
		"health: none\nguard: 'true'":                                                                       "end",
		"health: none\nguard: {check: 'true', on_timeout: pause}":                                           "",
		"health: none\ntargets: 'node.role == \"PRIMARY\"'":                                                 "nodes",
		"health: none\npick: 1\ntargets: 'node.role == \"PRIMARY\"'":                                        "",
		"health: none\ntargets: 'node.attributes.zone == \"a\"'":                                            "",
	} {
		p := parse(t, "STAGE\n"+indent(stage))[0]
		if lacks := p.Spec.Lacks(); len(lacks) > 0 {
			t.Errorf("%s: with today's defaults it lacks %v", stage, lacks)
		}
		delete(p.Document, "defaults")
		spec, err := playbook.Load(p.Document)
		if err != nil {
			t.Fatal(err)
		}
		var codes []string
		for _, l := range spec.Lacks() {
			codes = append(codes, strings.TrimPrefix(l.Code, "lacks_"))
			if fmt.Sprint(l.Data["stages"]) != "[a]" || !strings.HasPrefix(l.Message, "stage a: ") {
				t.Errorf("%s: %+v", stage, l)
			}
		}
		if got := strings.Join(codes, " "); got != want {
			t.Errorf("%s: it lacks %q, want %q", stage, got, want)
		}
	}
}

func TestWhatSeveralStagesLackIsToldOnce(t *testing.T) {
	lacks := parse(t, "STAGE\n    - {name: b, steps: [{name: one, action: x}]}\n    - {name: c, always: true, steps: [{name: one, action: x}]}\n  together: [[a, b]]\n  defaults: 1\n")[0].Spec.Lacks()
	var texts []string
	for _, l := range lacks {
		texts = append(texts, l.Message)
	}
	want := `stage a: batches open however many nodes are down
stages a, b: a node that fails after it has passed does not stop the run
stages a, b, c: a node that was not HEALTHY before its batch may stay so
stages a, b, c: a node has passed once it looks healthy, without settle`
	if got := strings.Join(texts, "\n"); got != want {
		t.Errorf("%s\nwant\n%s", got, want)
	}
}
