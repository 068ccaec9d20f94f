package main

import (
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/cmd/replictl/internal/console"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/exit"
	"github.com/replicante-io/playbooks/tests/apitest"
)

const (
	nightlySchedule = "apiVersion: replicante.io/v1\nkind: Schedule\nmetadata: {name: nightly, labels: {repo: dba}}\nspec: {playbook: restart, cluster: demo, cron: '0 3 * * *'}\n"
	demoCluster     = "apiVersion: replicante.io/v1\nkind: Cluster\nmetadata: {name: demo, labels: {repo: dba}}\nspec: {description: orders}\n"
)

func TestDiffShowsWhatApplyWouldChange(t *testing.T) {
	d := newOperator(t)
	all := strings.Join([]string{apitest.Playbook, apitest.Campaign, nightlySchedule, freezeOf("sale", "repo: dba"), demoCluster}, "---\n")
	d.write(d.file, all)
	for range 2 { // the second diff proves that the first stored nothing
		if got := d.fails(1, "", "diff", "-f", d.file); strings.Count(got.out, ": created\n") != 5 || strings.Count(got.out, "\n+kind: ") != 5 {
			t.Errorf("want five new documents; got %s", got.out)
		}
	}
	d.ok("apply", "-f", d.file)
	d.ok("schedule", "suspend", "nightly") // apply would keep the schedule suspended, so diff reports no change
	if got := d.ok("diff", "-f", d.file); got != "" {
		t.Errorf("want no differences; got %s", got)
	}
	for _, test := range []struct{ old, new, want string }{
		{"default: 1}", "default: 2}", "-    - {name: count, type: int, default: 1}\n+    - {name: count, type: int, default: 2}\n"},
		{"  params:", "  params: # of a restart", "diff playbook/restart: only comments or layout differ; it stays revision 1\n"},
		{"name: everywhere}", "name: everywhere, version: two}", "diff campaign/everywhere: changed, to revision 2\n"},
		{"0 3 *", "0 4 *", "+  cron: 0 4 * * *\n"},
		{"reason: test", "reason: sale", "-  reason: test\n+  reason: sale\n"},
		{"description: orders", "description: carts", "+  description: carts\n"},
	} {
		got := d.runAt(t.Context(), console.Terminal{In: strings.NewReader(strings.Replace(all, test.old, test.new, 1))}, "diff", "-f", "-")
		if got.code != 1 || !strings.Contains(got.out, test.want) || strings.Count(got.out, "\n+++ ") != 1 || strings.Contains(got.out, "-  suspended") {
			t.Errorf("%s: want one difference, with %q; got %+v", test.new, test.want, got)
		}
	}

	root := d.tree(map[string]string{"below/restart.yaml": apitest.Playbook, ".hidden.yaml": freezeOf("sale", "repo: dba")})
	d.ok("diff", "-R", "-f", root)
	got := d.fails(1, "hidden file", "diff", "-f", root, "--prune", "-l", "repo=dba", "-o", "json")
	items := read[[]shownDifference](t, got.out)
	if len(items) != 3 || items[0].Result != "unchanged" || items[1].Result != "deleted" || !strings.Contains(items[2].Diff, "-  description: orders\n") {
		t.Errorf("want the schedule and the cluster deleted; got %s", got.out)
	}
	d.ok("diff", "-f", d.file, "--prune", "-l", "repo=dba")
}

func TestAnErrorOfDiffIsNotADifference(t *testing.T) {
	d := newOperator(t)
	d.fails(exit.Usage, "no such file", "diff", "-f", "missing.yaml")
	d.fails(exit.Usage, "must be used together", "diff", "-f", d.file, "--prune")
	d.write(d.file, apitest.Playbook+"  nonsense: 1\n")
	d.fails(exit.Usage, "nonsense", "diff", "-f", d.file)
}
