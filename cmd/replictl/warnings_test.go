package main

import (
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/tests/apitest"
)

func TestStartingAPlaybookWithEarlierDefaultsPrintsTheFix(t *testing.T) {
	d := newOperator(t)
	d.StoreOld(apitest.Playbook)
	d.write(d.file, "apiVersion: replicante.io/v1\nkind: Schedule\nmetadata: {name: nightly}\nspec: {playbook: restart, cluster: demo, cron: '0 2 * * *'}\n")
	d.ok("apply", "-f", d.file)
	const warning = "warning: playbook restart revision 1 now runs with today's defaults\n  It was stored with defaults: 1"
	for _, args := range [][]string{{"run", "start", "restart", "--cluster", "demo"}, {"schedule", "list"}, {"playbook", "get", "restart"}} {
		if s := d.run(args...); s.code != 0 || !strings.HasPrefix(s.err, warning) || strings.Count(s.err, "warning: ") != 1 || !strings.Contains(s.err, "apply the playbook again") {
			t.Errorf("%v: exit %d, beside the output %q", args, s.code, s.err)
		}
	}
	d.write(d.file, d.ok("playbook", "get", "restart")) // the fix that the warning recommends
	s := d.run("apply", "-f", d.file)
	if s.code != 0 || !strings.HasPrefix(s.err, "warning: playbook restart has today's defaults, unlike its revision 1") {
		t.Errorf("exit %d, beside the output %q", s.code, s.err)
	}
	if s := d.run("schedule", "list"); s.code != 0 || s.err != "" {
		t.Errorf("after the cure: exit %d, beside the output %q", s.code, s.err)
	}
}

func TestWarningsAboutAPlaybookFailNothing(t *testing.T) {
	d := newOperator(t)
	d.write(d.file, strings.Replace(apitest.Playbook, "- name: restart\n", "- name: replicas\n      targets: 'node.role != \"PRIMARY\"'\n      steps: [{name: a, action: x/a}]\n"+
		"    - name: restart\n      targets: 'node.role == \"PRIMARY\"'\n", 1))
	for _, args := range [][]string{{"validate"}, {"validate", "--offline"}, {"apply"}} {
		args = append(args, "-f", d.file)
		if s := d.run(args...); s.code != 0 || !strings.HasPrefix(s.err, d.file+":13:16: warning: targets: stages replicas and restart divide") || s.out == "" {
			t.Errorf("%v: exit %d, beside the output %q", args, s.code, s.err)
		}
		if s := d.run(append(args, "-o", "json")...); s.code != 0 || s.err != "" || !strings.Contains(s.out, `"code": "divided_stages"`) {
			t.Errorf("%v as JSON: exit %d, %s%s", args, s.code, s.err, s.out)
		}
	}
}
