package main

import (
	"slices"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/cmd/replictl/internal/exit"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/apitest"
)

const documents = apitest.Playbook + `---
apiVersion: replicante.io/v1
kind: Schedule
metadata: {name: nightly, labels: {team: data}}
spec: {playbook: restart, cluster: demo, params: {count: 3}, cron: "0 2 * * *", time_zone: Europe/Rome}
---
apiVersion: replicante.io/v1
kind: Freeze
metadata: {name: sales}
spec: {clusters: ["orders*"], from: 2026-11-27T00:00:00Z, to: 2026-11-30T00:00:00Z, reason: peak}
`

func TestSchedulesAndFreezesAreShownSuspendedAndDeleted(t *testing.T) {
	d := newOperator(t)
	d.write(d.file, documents)
	contains := func(out string, wanted ...string) {
		t.Helper()
		for _, want := range wanted {
			if !strings.Contains(out, want) {
				t.Errorf("%q is not in\n%s", want, out)
			}
		}
	}
	contains(d.ok("apply", "-f", d.file), "Schedule  nightly  1", "Freeze    sales    1")
	contains(d.ok("schedule", "list"), "nightly", "Europe/Rome", "00Z")
	contains(d.ok("schedule", "get", "nightly"), `{"count":3}`, "0 2 * * * (Europe/Rome)", "Start within:  1h")
	contains(d.ok("schedule", "suspend", "nightly"), "schedule nightly is suspended")
	contains(d.ok("schedule", "list"), "suspended")
	if s := read[record.Schedule](t, d.ok("schedule", "get", "nightly", "-o", "json")); !s.Spec.Suspended || s.Labels["team"] != "data" {
		t.Errorf("want it suspended, with its label; got %+v", s)
	}
	contains(d.ok("schedule", "resume", "nightly"), "schedule nightly starts runs again, the next at 2", "00Z")
	contains(d.ok("freeze", "list"), "sales", "from 2026-11-27T00:00:00Z until 2026-11-30T00:00:00Z", "peak")
	contains(d.ok("freeze", "get", "sales"), "orders*")
	for _, kind := range []string{"schedule", "freeze"} { // applying the printed document again changes nothing
		name := map[string]string{"schedule": "nightly", "freeze": "sales"}[kind]
		d.write(d.file, d.ok(kind, "get", name, "-o", "yaml"))
		contains(d.ok("apply", "-f", d.file), "unchanged")
		if out := d.ok("__complete", kind, "get", ""); !strings.Contains(out, name) {
			t.Errorf("completed: %s", out)
		}
		contains(d.ok(kind, "delete", name), kind+" "+name+" is deleted")
		contains(d.ok("apply", "-f", d.file), "created")
		d.ok(kind, "delete", name)
		d.fails(exit.Error, "replictl "+kind+" list", kind, "get", name)
	}
}

func TestAStartOverridesAFreezeOnlyWithAReason(t *testing.T) {
	d := newOperator(t)
	d.ok("apply", "-f", d.file)
	d.Fail(&record.RejectedError{Code: record.CodeFrozen, Data: record.Document{"cluster": "demo", "freeze": "sales"}})
	d.fails(exit.Error, "replictl run start restart --cluster demo --override-freeze --reason WHY", "run", "start", "restart", "--cluster", "demo")
	d.fails(exit.Error, "restart --cluster demo --revision 1 --node node-1 --override-freeze", "run", "start", "restart", "-c", "demo", "--node", "node-1", "--revision", "1")
	d.Fail(nil)
	d.fails(exit.Usage, "--override-freeze requires --reason", "run", "start", "restart", "--cluster", "demo", "--override-freeze")
	d.ok("run", "start", "restart", "--cluster", "demo", "--override-freeze", "--reason", "disk full")
	if _, starts, _ := d.Received(); !starts[len(starts)-1].OverrideFreeze || starts[len(starts)-1].Reason != "disk full" {
		t.Errorf("want the override and its reason sent; got %+v", starts)
	}
	for data, want := range map[string]string{"sales": "freeze sales is overridden: disk full", "": "freezes are overridden: disk full"} {
		e := record.Event{Type: record.EventFreezeOverridden, Data: record.Document{"freeze": data, "reason": "disk full"}}
		if line := text.EventLine(&e, false); line != want {
			t.Errorf("%q, not %q", line, want)
		}
	}
}

func TestRulesAreOverriddenByNameAndWithAReason(t *testing.T) {
	d := newOperator(t)
	id := d.start("--override", "failover", "--reason", "it has none").ID
	for _, args := range [][]string{{"run", "start", "restart", "--cluster", "demo"}, {"run", "resume", id}, {"run", "retry", id}} {
		d.fails(exit.Usage, "--override requires --reason", append(args, "--override", "copies")...)
		d.fails(exit.Usage, "the rules are limit, copies", append(args, "--override", "all")...)
	}
	d.ok("run", "resume", id, "--override", "limit, copies", "--override", "guard", "--reason", "spare nodes")
	_, starts, commands := d.Received()
	if !slices.Equal(starts[0].Override, []record.Rule{record.RuleFailover}) || len(commands) != 1 || len(commands[0].Override) != 3 {
		t.Errorf("want the rules sent with the start and with the command; got %+v, %+v", starts, commands)
	}
}

func TestTheLimitIsOverriddenOnlyWithAReason(t *testing.T) {
	d := newOperator(t)
	id := d.start("--override-limit", "--reason", "spare nodes").ID
	for _, args := range [][]string{{"run", "start", "restart", "--cluster", "demo"}, {"run", "resume", id}, {"run", "retry", id}} {
		d.fails(exit.Usage, "--override-limit requires --reason", append(args, "--override-limit")...)
	}
	d.ok("run", "resume", id, "--override-limit", "--reason", "spare nodes")
	_, starts, commands := d.Received()
	if !starts[0].OverrideLimit || len(commands) != 1 || !commands[0].OverrideLimit {
		t.Errorf("want the override sent with the start and with the command; got %+v, %+v", starts, commands)
	}
}
