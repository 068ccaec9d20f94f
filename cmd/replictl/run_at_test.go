package main

import (
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/cmd/replictl/internal/exit"
	"github.com/replicante-io/playbooks/record"
)

func TestARunIsStartedAtATimeListedAndRevoked(t *testing.T) {
	d := newOperator(t)
	d.ok("apply", "-f", d.file)
	out := d.ok("run", "start", "restart", "--cluster", "demo", "--at", "+49h", "--param", "count=2", "--yes")
	_, rest, _ := strings.Cut(out, "schedule ")
	name, _, _ := strings.Cut(rest, " ")
	if !strings.Contains(out, "starts restart revision 1 on demo at 2") || !strings.Contains(out, ", in 2 days") || !strings.Contains(out, "replictl schedule delete "+name) {
		t.Fatal(out)
	}
	if list := d.ok("schedule", "list"); !strings.Contains(list, name) || !strings.Contains(list, "once") {
		t.Error(list)
	}
	if s := read[record.Schedule](t, d.ok("schedule", "get", name, "-o", "json")); s.Spec.At == nil || s.Spec.Params["count"] != "2" || s.Spec.Revision != 1 {
		t.Errorf("want a schedule with the time, param and revision; got %+v", s)
	}
	d.write(d.file, d.ok("schedule", "get", name, "-o", "yaml"))
	if out := d.ok("apply", "-f", d.file); !strings.Contains(out, "unchanged") {
		t.Error(out)
	}
	d.ok("schedule", "delete", name)
	d.fails(exit.Usage, "has passed (it is", "run", "start", "restart", "--cluster", "demo", "--at", "2020-01-01 03:00")
	d.fails(exit.Usage, "--at cannot be given together with --wait", "run", "start", "restart", "--cluster", "demo", "--at", "+2h", "--wait")
	d.fails(exit.Usage, "is not a valid --at", "run", "start", "restart", "--cluster", "demo", "--at", "soon")
}

func TestATimeZoneThatTheMachineLacksIsNotTakenForUTC(t *testing.T) {
	now := time.Date(2026, 12, 22, 18, 30, 0, 0, time.UTC) // Go's local time is UTC if it cannot load TZ
	for _, c := range []struct{ tz, at, want string }{
		{"Europe/Rome", "03:00", "02:00"}, {":Asia/Kolkata\r", "2026-12-29 03:00", "21:30"}, {"", "03:00", "03:00"}, {"UTC0", "03:00", "03:00"},
		{"Europe/Roma", "03:00", ""}, {"CET-1", "2026-12-29 03:00", ""}, {"CET-1", "+2h", "20:30"}, {"CET-1", "2026-12-29T03:00+01:00", "02:00"},
	} {
		t.Setenv("TZ", c.tz)
		at, err := readAt(startFlags{at: c.at}, now)
		if (err != nil) != (c.want == "") || err == nil && at.UTC().Format("15:04") != c.want {
			t.Errorf("%+v: %s, %v", c, at, err)
		}
	}
}
