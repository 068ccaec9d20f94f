package pg

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/record"
)

func sample(lines ...line) *Server {
	s := &Server{settings: map[string]*setting{}, rules: []rule{{Type: "host", Database: []string{"replication"}}}}
	for _, one := range []setting{
		{Name: "config_file", Type: "string", Running: "/pg.conf"},
		{Name: "hba_file", Type: "string", Running: "/pg_hba.conf"},
		{Name: "archive_command", Type: "string"},
		{Name: "default_tablespace", Type: "string"},
		{Name: "DateStyle", Type: "string", Running: "ISO, MDY"},
		{Name: "fsync", Type: "bool", Running: "on"},
		{Name: "huge_pages", Type: "enum", Running: "try", Choices: []string{"off", "on", "try"}},
		{Name: "wal_level", Type: "enum", Running: "replica", Choices: []string{"minimal", "replica"}},
		{Name: "work_mem", Type: "integer", Unit: "kB", Running: "4096", Default: "1024", Max: "1e9"},
		{Name: "vacuum_cost_delay", Type: "real", Unit: "ms", Running: "0", Max: "100"},
		{Name: "max_connections", Type: "integer", Context: "postmaster", Running: "100", Min: "1", Max: "999", Pending: true},
		{Name: "max_wal_senders", Type: "integer", Context: "postmaster", Running: "10", Max: "999"},
	} {
		s.settings[strings.ToLower(one.Name)] = &one
	}
	for _, l := range lines {
		l.File, l.Number = "/pg.conf", 7
		s.lines = append(s.lines, l)
	}
	return s
}

func summary(p *Prediction) string {
	var parts []string
	for _, c := range p.Changes {
		if !c.AfterUnknown {
			parts = append(parts, c.Name+"="+c.After)
		}
	}
	for _, h := range p.Harms {
		parts = append(parts, string(h.Kind))
	}
	if p.NotChecked != "" {
		parts = append(parts, "doubt")
	}
	return strings.Join(parts, " ")
}

func TestALineIsAChangeAHarmOrADoubtAndIsNeverQuoted(t *testing.T) {
	for _, row := range []struct{ name, value, err, source, manager, want string }{
		{name: "WORK_MEM", value: "4 MB"},
		{name: "work_mem", value: "010000"},
		{name: "datestyle", value: "us"},
		{name: "wal_level", value: "Hot_Standby"},
		{name: "work_mem", value: "1.5GB", want: "work_mem=1536MB"},
		{name: "vacuum_cost_delay", value: "0.5", want: "vacuum_cost_delay=500us"},
		{name: "fsync", value: "of", want: "fsync=off"},
		{name: "huge_pages", value: "off", want: "huge_pages=off"},
		{name: "huge_pages", value: "true", want: "huge_pages=on doubt"},
		{name: "archive_command", value: "hunter2", want: "archive_command="},
		{source: "configuration file", want: "work_mem=1MB"},
		{name: "work_mem", value: "8MB", source: "command line"},
		{name: "work_mem", value: "8MB", source: "command line", manager: "Patroni", want: "work_mem=8MB"},
		{name: "work_mem", value: "8MB", source: "user", want: "doubt"},
		{name: "max_connections", value: "50", err: notApplied, want: "max_connections=50"},
		{name: "max_connections", value: "hunter2", err: notApplied, want: "file_error"},
		{name: "max_wal_senders", value: "5", err: notApplied, want: "file_error"},
		{name: "wal_level", value: "minimal", want: "wal_level=minimal file_error"},
		{name: "wal_level", value: "hunter2", want: "doubt"},
		{name: "default_tablespace", value: "hunter2", err: notApplied, want: "doubt"},
		{name: "hunter2", err: "unrecognized hunter2", source: "configuration file", want: "file_error"},
		{err: "syntax error", manager: "Patroni", want: "doubt"},
	} {
		s := sample(line{Name: row.name, Value: row.value, Error: row.err})
		s.settings["work_mem"].Source = row.source
		if got := s.Predict(Manager{Name: row.manager}); summary(got) != row.want || strings.Contains(fmt.Sprint(got.StartReport), "hunter2") {
			t.Errorf("want %+v; got %+v", row, got.StartReport)
		}
	}
}

func TestASeenValueIsJudgedUnlessItIsText(t *testing.T) {
	seen := driver.Settings{"wal_level": driver.Public("minimal"), "archive_command": driver.Public("a guess"), "fsync": driver.Public("no such value")}
	got := sample().PredictAfter(Manager{}, seen)
	if summary(got) != "wal_level=minimal file_error" || got.Covered["wal_level"].Text != "replica" {
		t.Errorf("want only wal_level judged, and its configured value covered; got %+v", got.Prediction)
	}
}

func TestALimitIsJudgedInTheRoleWithWhichTheServerReturns(t *testing.T) {
	has := func(n int64) Peer { return Peer{Limits: map[string]int64{"max_connections": n}} }
	for _, row := range []struct {
		role   string
		after  int64
		others []Peer
		want   string
	}{
		{"standby", 50, []Peer{has(100)}, "replica_limit"},
		{"standby", 100, []Peer{has(150)}, "replica_limit"},
		{"standby", 50, []Peer{has(50)}, ""},
		{"standby", 50, []Peer{{}}, "doubt"},
		{"in place", 50, []Peer{has(100)}, ""},
		{"in place", 150, []Peer{has(150), has(100)}, "replica_limit"},
		{"in place", 150, []Peer{has(150), {}}, "doubt"},
		{"hands over", 50, []Peer{has(100)}, "replica_limit"},
		{"hands over", 150, []Peer{has(100)}, ""},
		{"hands over", 150, []Peer{has(150), has(100)}, "replica_limit"},
	} {
		p := new(Prediction)
		p.Limits = []record.ReplicaLimit{{Name: "max_connections", Before: 100, After: row.after}}
		if row.role == "standby" {
			p.JudgeAsStandby(row.others[0])
		} else {
			p.JudgeAsPrimary(row.others, row.role == "hands over")
		}
		if summary(p) != row.want {
			t.Errorf("want %+v; got %+v", row, p.StartReport)
		}
	}
}

func TestSlotsNeedTheirLevelAndTheirRoom(t *testing.T) {
	physical, both := []SavedSlot{{Name: "standby"}}, []SavedSlot{{Name: "standby"}, {Name: "cdc", Logical: true}}
	for _, row := range []struct {
		slots []SavedSlot
		next  SlotSettings
		want  string
	}{
		{both, SlotSettings{Level: "logical", Most: 2}, ""},
		{both, SlotSettings{Most: -1}, ""},
		{both, SlotSettings{Level: "replica", Most: 2}, "wal_level=logical"},
		{both, SlotSettings{Level: "minimal", Most: 2}, "wal_level=logical"},
		{both, SlotSettings{Version: 190000, Level: "replica", Most: 2}, ""},
		{both, SlotSettings{Level: "logical", Most: 1}, "max_replication_slots=2"},
		{physical, SlotSettings{Level: "replica", Most: 1}, ""},
		{physical, SlotSettings{Level: "minimal", Most: 1}, "wal_level=replica"},
		{physical, SlotSettings{Level: "replica"}, "max_replication_slots=1"},
		{nil, SlotSettings{Level: "minimal"}, ""},
	} {
		var got string
		row.next.Advise = func(name, value string) string { got += name + "=" + value; return "" }
		p := new(Prediction)
		if p.JudgeSlots(row.slots, row.next); got != row.want || (len(p.Harms) == 0) != (row.want == "") {
			t.Errorf("want %+v; got %q and %+v", row, got, p.Harms)
		}
	}
}

func TestAnOverriddenLineIsNamedOnlyIfItMayBeAnEdit(t *testing.T) {
	early, late := time.Unix(1, 0), time.Unix(2, 0)
	for _, row := range []struct {
		name, loser, winner string
		edited              map[string]time.Time
		named               bool
	}{
		{"no file was edited", "8MB", "4MB", nil, false},
		{"the overridden file was edited", "8MB", "4MB", map[string]time.Time{"/pg.conf": late}, true},
		{"both were edited, the overridden file last", "8MB", "4MB", map[string]time.Time{"/pg.conf": late, "/auto.conf": early}, true},
		{"the override is the edit", "8MB", "4MB", map[string]time.Time{"/pg.conf": early, "/auto.conf": late}, false},
		{"the values are equal", "4096", "4MB", map[string]time.Time{"/pg.conf": late}, false},
		{"the plan shows the winning value", "8MB", "5MB", map[string]time.Time{"/pg.conf": late}, false},
	} {
		s := sample(line{Name: "work_mem", Value: row.loser})
		s.lines, s.edited = append(s.lines, line{Name: "work_mem", Value: row.winner, File: "/auto.conf", Number: 3}), row.edited
		got := s.Predict(Manager{}).NotChecked
		if (got != "") != row.named || row.named && !strings.Contains(got, "work_mem in line 7 of /pg.conf has no effect, because line 3 of /auto.conf") {
			t.Errorf("%s: want the line named: %t; got %q", row.name, row.named, got)
		}
	}
}

func TestAnOverriddenLineIsNoEditIfTheFileHadItBefore(t *testing.T) {
	var first FirstLines
	for _, row := range []struct {
		loser string
		named bool
	}{{"8MB", false}, {"9MB", true}, {"8MB", false}} {
		s := sample(line{Name: "work_mem", Value: row.loser})
		s.lines, s.edited = append(s.lines, line{Name: "work_mem", Value: "4MB", File: "/auto.conf", Number: 3}), map[string]time.Time{"/pg.conf": time.Unix(2, 0)}
		first.Mark(s)
		if got := s.Predict(Manager{}).NotChecked; (got != "") != row.named {
			t.Errorf("want %+v; got %q", row, got)
		}
	}
}

func TestAChangeThatPatroniMayDiscardIsNotCovered(t *testing.T) {
	for _, row := range []struct {
		manager, file, value string
		covered              bool
	}{{"", "/pg.conf", "8MB", true}, {"Patroni", "/pg.conf", "8MB", false}, {"Patroni", "/pg.conf", "4MB", true}, {"Patroni", "/auto.conf", "8MB", true}} {
		s := sample()
		s.lines = []line{{Name: "work_mem", Value: row.value, File: row.file, Number: 1}}
		if _, got := s.Predict(Manager{Name: row.manager}).Covered["work_mem"]; got != row.covered {
			t.Errorf("want %+v; got %t", row, got)
		}
	}
}

func TestAReviewFindsOnlyTheHarmsThatTheRestartDid(t *testing.T) {
	snapshot := func(limit string, facts values) driver.Snapshot {
		return driver.Snapshot{Settings: driver.Settings{"max_connections": driver.Public(limit)}, Facts: facts}
	}
	const lowest = factLowest + "max_connections"
	for want, after := range map[string]driver.Snapshot{
		"":               snapshot("150", values{factPrimary: "yes", lowest: "150"}),
		"replica_limit":  snapshot("150", values{factPrimary: "yes"}),
		"loses_data":     snapshot("100", values{factSystem: "2"}),
		"foreign_source": snapshot("150", values{FactForeign: "other:5432"}),
	} {
		var got Prediction
		if got.Harms = Review(snapshot("100", values{lowest: "100"}), after); summary(&got) != want {
			t.Errorf("want %q; got %+v", want, got.Harms)
		}
	}
}

func FuzzAShownValueMeansTheSameAsTheLine(f *testing.F) {
	for _, text := range []string{"1.5GB", "0x10 kB", "1e999", "y", "archive"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		for _, s := range sample().settings {
			if value, ok := s.parse(text); ok && s.Type != "string" && s.Type != "real" {
				if again, _ := s.parse(s.show(value).Text); again != value {
					t.Errorf("%s: want %s; got %s", s.Name, value, again)
				}
			}
		}
	})
}
