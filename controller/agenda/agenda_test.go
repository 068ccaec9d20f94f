package agenda_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/controller/agenda"
	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// world returns a World at noon on the Friday before European summer time begins. All its playbooks take nodes out of service.
func world(t *testing.T, schedules ...record.Schedule) *agenda.World {
	parsed, err := playbook.Parse("", []byte("{apiVersion: replicante.io/v1, kind: Playbook, metadata: {name: p}, spec: {stages: [{name: s, steps: [{name: a, action: x/a}]}]}}"))
	if err != nil {
		t.Fatal(err)
	}
	return &agenda.World{Now: time.Date(2027, 3, 26, 12, 0, 0, 0, time.UTC), Schedules: schedules,
		SeesFreeze: func(*record.Freeze) bool { return false }, Playbook: func(string, int64) *playbook.Spec { return parsed[0].Spec }}
}

func schedule(name, cluster, cron, zone string) record.Schedule {
	return record.Schedule{Name: name, Spec: record.ScheduleSpec{Playbook: name, Cluster: cluster, Cron: cron, TimeZone: zone, StartWithin: "1h", IfRunning: record.IfRunningSkip}}
}

func nightly(name string) agenda.Cluster {
	return agenda.Cluster{HasNodes: true, Cluster: record.Cluster{Name: name, Spec: record.Document{"windows": []any{map[string]any{"cron": "0 22 * * *", "for": "4h"}}}}}
}

func foresee(t *testing.T, w *agenda.World, zone *time.Location) agenda.Agenda {
	return agenda.Foresee(t.Context(), w, agenda.End(w.Now, zone), zone)
}

func TestDaysAreThoseOfTheReadersZone(t *testing.T) {
	rome, _ := playbook.CronOf("0 0 * * *", "Europe/Rome")
	zone, _ := time.LoadLocation(rome.Zone())
	a := foresee(t, world(t, schedule("a", "c", "30 2 * * *", "Europe/Rome"), schedule("b", "d", "30 22 * * *", "UTC")), zone)
	var got []string
	for _, day := range a.Days[:4] {
		for _, line := range day.Lines {
			got = append(got, day.Date[8:]+line.TS.In(zone).Format(" 15:04 ")+line.Name)
		}
	}
	want := []string{"26 23:30 b", "27 02:30 a", "27 23:30 b", "28 03:00 a", "29 00:30 b", "29 02:30 a"}
	if !slices.Equal(got, want) || len(a.Days) != agenda.Days {
		t.Errorf("want 14 days that begin with %q; got %d, with %q", want, len(a.Days), got)
	}
}

func TestManyStartsAndManyClustersBecomeOneLine(t *testing.T) {
	w := world(t, schedule("a", "*", "* * * * *", "UTC"))
	for i := range 5000 {
		w.Clusters = append(w.Clusters, nightly(fmt.Sprintf("c%04d", i)))
	}
	a := foresee(t, w, time.UTC)
	lines := a.Days[1].Lines
	if a.Cut || len(lines) != 2 || lines[0].Times != 1440 || lines[0].Colliding != 20*60+1 || lines[1].Total != 5000 || len(lines[1].Clusters) != 3 {
		t.Fatalf("want a line of starts, which collide outside the window and at its opening, and one of windows; got %+v", lines)
	}
}

func TestTooManyStartsShortenTheAgenda(t *testing.T) {
	w := world(t)
	for i := range 100 {
		w.Schedules = append(w.Schedules, schedule(fmt.Sprint("s", i), fmt.Sprint("c", i), "* * * * *", "UTC"))
	}
	a := foresee(t, w, time.UTC)
	if day := a.Days[0]; !a.Cut || len(a.Days) >= agenda.Days || len(day.Lines)+day.More != 100 || day.More == 0 || day.Starts != 100*719 {
		t.Errorf("want fewer days and lines, and all starts of those days counted; got %d days, %d lines, %d starts", len(a.Days), len(day.Lines), day.Starts)
	}
}

func TestTooManySchedulesOfAllClustersEndTheAgendaAtTheFirstStart(t *testing.T) {
	w := world(t)
	for i := range 1100 {
		w.Schedules = append(w.Schedules, schedule(fmt.Sprint("s", i), "none-*", "0 13 * * *", "UTC"))
		w.Clusters = append(w.Clusters, nightly(fmt.Sprintf("c%04d", i)))
	}
	if a := foresee(t, w, time.UTC); !a.Cut || !a.UntilTS.Equal(w.Now.Add(time.Hour)) || a.Starts > 0 {
		t.Errorf("want it cut at 13:00; got %+v", a)
	}
}

func TestAFreezeWithoutAGapIsOneLineAndMarksEachDay(t *testing.T) {
	w := world(t, schedule("a", "c", "0 0 1 1 *", "UTC"), schedule("b", "d", "* * * * *", "UTC"))
	always := []record.Window{{Cron: "* * * * *", For: "1m", TimeZone: "UTC"}}
	w.Freezes = choose.Freezes{choose.NewFreeze(record.Freeze{Name: "f", Spec: record.FreezeSpec{Clusters: []string{"c"}, Windows: always}}),
		choose.NewFreeze(record.Freeze{Name: "hidden", Spec: record.FreezeSpec{Clusters: []string{"other"}}})}
	a := foresee(t, w, time.UTC)
	if line := a.Days[0].Lines[0]; !line.Ongoing || line.EndTS != nil || len(a.Days[13].Lines) != 1 || !slices.Equal(a.Days[13].Freezes, []string{"f"}) {
		t.Errorf("want one freeze without an end; got %+v, and %+v", line, a.Days[13])
	}
	if next := agenda.Next(t.Context(), w); len(next["a"]) != 1 || next["a"][0].Outcome != agenda.Skipped || len(next["b"]) > 0 {
		t.Errorf("want the start in nine months skipped; got %+v", next)
	}
}

func TestARunThatIsWaitingNowSkipsTheNextStart(t *testing.T) {
	w := world(t, schedule("a", "c", "0 * * * *", "UTC"))
	w.Clusters, w.Schedules[0].LastRunID = []agenda.Cluster{nightly("c")}, "last"
	w.Waits = map[string]*record.Wait{"last": {For: record.WaitWindow, Until: new(w.Now.Add(10 * time.Hour))}}
	const want = "no run starts: its previous run is still waiting, until 2027-03-26T22:00:00Z"
	if next := agenda.Next(t.Context(), w)["a"]; len(next) != 1 || next[0].Message != want {
		t.Errorf("want %q; got %+v", want, next)
	}
}
