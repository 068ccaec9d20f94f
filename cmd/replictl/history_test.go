package main

import (
	"regexp"
	"slices"
	"testing"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/apitest"
)

func TestRunsAreFoundAndTheirHistoryIsShown(t *testing.T) {
	d := newOperator(t)
	d.ok("apply", "-f", d.file)
	shows := func(out string, patterns ...string) {
		t.Helper()
		for _, pattern := range patterns {
			if !regexp.MustCompile(pattern).MatchString(out) {
				t.Errorf("%s is not in:\n%s", pattern, out)
			}
		}
	}
	shows(d.ok("playbook", "stats", "restart"), "no run of playbook restart has ended yet")
	start := func(reason string) string {
		run, err := d.Start(t.Context(), record.Request{Actor: reason + "-person"}, record.RunRequest{Playbook: "restart", Cluster: "demo", Reason: reason + " patch"})
		if err != nil {
			t.Fatal(err)
		}
		return run.ID
	}
	done, failed := start("kernel"), start("disk")
	d.Move(done, apitest.Change{State: record.RunDone, Event: record.EventRunFinished})
	d.FailAt(failed, "node-2", "drain")

	for _, test := range []struct{ flags, want []string }{
		{[]string{"--since", "7d"}, []string{done, failed}},
		{[]string{"--until", "yesterday"}, nil},
		{[]string{"--since", "2020-01-01", "--requested-by", "KERNEL"}, []string{done}},
		{[]string{"--reason", "disk pat"}, []string{failed}},
		{[]string{"--search", "rest dem kern"}, []string{done}},
	} {
		var got []string
		for _, run := range read[[]record.Run](t, d.ok(append([]string{"run", "list", "-o", "json"}, test.flags...)...)) {
			got = append(got, run.ID)
		}
		if slices.Sort(got); !slices.Equal(got, slices.Sorted(slices.Values(test.want))) {
			t.Errorf("%v lists %v, want %v", test.flags, got, test.want)
		}
	}
	shows(d.ok("run", "list", "--reason", "disk"), `BY +REASON`, `disk-person +disk patch`)
	shows(d.ok("__complete", "run", "list", "--requested-by", ""), "kernel-person")
	d.fails(2, `--since: "7" is not a valid time; write for example 7d`, "run", "list", "--since", "7")
	d.fails(2, "--since must be before --until", "run", "list", "--since", "1d", "--until", "2d")

	shows(d.ok("playbook", "stats", "restart"), `1 DONE, 1 FAILED, 0 CANCELLED`, `Failed: +1 \(50%\)`, `Usual: +\S+s \(median of 1 run,`,
		`restart +drain +1 +1 +step drain failed`, `node-2 +demo +1 +`+failed)
	shows(d.ok("playbook", "stats"), `restart +2 +1 \(50%\) +\S+s `)
	if stats := read[record.PlaybookStats](t, d.ok("playbook", "stats", "restart", "-c", "demo", "--limit", "1", "-o", "json")); len(stats.Runs) != 1 || stats.Cluster != "demo" {
		t.Errorf("the statistics are %+v", stats)
	}
	d.fails(2, "--limit must be from 1 to 200", "playbook", "stats", "restart", "--limit", "0")
	d.fails(1, `there is no playbook "restrat"`, "playbook", "stats", "restrat")

	shows(d.ok("node", "history", "node-2", "-c", "demo"), failed+` +restart +FAILED .* disk-person +drain \(FAILED\); step drain failed`)
	if runs := read[[]record.NodeRun](t, d.ok("node", "history", "node-1", "-c", "demo", "-o", "json")); len(runs) > 0 {
		t.Errorf("nothing was done to node-1, and its history is %+v", runs)
	}
}
