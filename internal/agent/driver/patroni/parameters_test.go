package patroni

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/record"
)

func configWith(t *testing.T, parameters string) (s settings) {
	t.Helper()
	if err := json.Unmarshal([]byte(`{"loop_wait": 5, "postgresql": {"pg_hba": 1, "parameters": {`+parameters+`}}}`), &s); err != nil {
		t.Fatal(err)
	}
	return s
}

func TestAChangedParameterNeedsARestartUntilPatroniHasProcessedIt(t *testing.T) {
	var seen edits
	for _, step := range []struct {
		second           int64
		parameters, want string
	}{
		{0, `"max_connections": 90`, ""},
		{1, `"max_connections": "90", "work_mem": "8MB"`, ""},
		{2, `"shared_buffers": "1GB"`, "max_connections shared_buffers"},
		{9, `"shared_buffers": "1GB"`, "max_connections shared_buffers"},
		{11, `"shared_buffers": "1GB"`, ""},
	} {
		a := load(t, "replica", nil)
		a.Edited = seen.note(configWith(t, step.parameters), 150000, time.Unix(step.second, 0))
		if f := judge(a); strings.Join(a.Edited, " ") != step.want || (f.NeedsRestart != "" && f.UnsafeToStop() != "") != (step.want != "") {
			t.Errorf("want %+v; got %v and %+v", step, a.Edited, f)
		}
	}
}

func TestTheAPIProvesLimitsAndShowsNoText(t *testing.T) {
	wanted := configWith(t, `"max_connections": 80, "max_wal_senders": 1`).limits()
	own := &status{Pending: true}
	if got := own.runningLimits(wanted); len(got) > 0 {
		t.Errorf("want no limits without pending_restart_reason; got %v", got)
	}
	own.PendingFor = map[string]any{"max_connections": map[string]any{"old_value": "100"}, "app.key": map[string]any{"new_value": "1234"},
		"shared_buffers": map[string]any{"old_value": "8MB", "new_value": "?"}}
	want := []record.SettingChange{{Name: "app.key", Hidden: true}, {Name: "max_connections", Before: "100", After: "80"}, {Name: "shared_buffers", Before: "8MB", AfterUnknown: true}}
	if got := predictFromAPI(own, own.runningLimits(wanted), wanted); !slices.Equal(got.Changes, want) || len(got.Limits) != 5 || wanted["max_wal_senders"] != 10 {
		t.Errorf("want %+v and five limits; got %+v", want, got.StartReport)
	}
	command := []string{"postgres", "--cluster_name=orders", "--max_connections=100"}
	if commandLimits(command, "orders")["max_connections"] != 100 || commandLimits(command, "other") != nil {
		t.Error("want the limits only from the command line of the same cluster")
	}
}

func TestSlotSettingsAreThoseThatPatroniWouldUse(t *testing.T) {
	for parameters, want := range map[string]string{
		``: "replica 10",
		`"wal_level": "Logical", "max_replication_slots": "4"`: "logical 4",
		`"wal_level": "minimal", "max_replication_slots": 3`:   "replica 10",
		`"max_replication_slots": "0x10"`:                      "replica -1",
	} {
		if got := configWith(t, parameters).slotSettings(0); fmt.Sprint(got.Level, " ", got.Most) != want {
			t.Errorf("%s: want %s; got %+v", parameters, want, got)
		}
	}
}

func TestRulesCountOnlyIfPatroniWillNotReplaceThem(t *testing.T) {
	const header = "# overwritten by Patroni!\n"
	for _, row := range []struct {
		configured, text string
		want             bool
	}{{"", "a\n", true}, {"", "", false}, {"", header + "a\n", false}, {"a", header + "a\n", true}, {"a", header + "b\na\n", false}} {
		if got := (settings{PostgreSQL: postgresqlSettings{Rules: strings.Fields(row.configured)}}).keepsRules(row.text); got != row.want {
			t.Errorf("want %+v; got %v", row, got)
		}
	}
}

func TestOnlyTheHolderOfTheLeaderLockRestartsInPlace(t *testing.T) {
	a := load(t, "leader", nil)
	if _, err := judgeRestart(a.Own, a.Cluster, true); err != nil {
		t.Errorf("want the restart allowed; got %v", err)
	}
	a.Cluster.leader = nil
	if _, err := judgeRestart(a.Own, a.Cluster, true); err == nil {
		t.Error("want the restart refused without the lock")
	}
}

func TestANewDriverNoticesWhatHasChangedWhileNoAgentWasWatching(t *testing.T) {
	now := time.Now()
	first := &patroni{known: map[string]*known{}, listens: "db:5432"}
	first.noteEdits(configWith(t, `"max_connections": 90`), &status{Started: "first", Version: 150000}, now)
	first.remember(&cluster{Members: []*member{{Name: "a"}, {Name: "b"}}, asked: now})
	var f driver.Facts
	f.Remember(first.memory(now))
	for started, want := range map[string]string{"first": "max_connections", "second": ""} {
		opened, err := open(driver.Config{Login: driver.Login{Address: "db:8008"}, Memory: func() string { return f.Memory }})
		if err != nil {
			t.Fatal(err)
		}
		p, later := opened.(*patroni), time.Now().Add(time.Second)
		edited := p.noteEdits(configWith(t, `"max_connections": 99`), &status{Started: started, Version: 150000}, later)
		away := p.remember(&cluster{Members: []*member{{Name: "a"}}, asked: later})
		if strings.Join(edited, " ") != want || len(away) != 1 || p.listens != first.listens {
			t.Errorf("with the %s process, want [%s] edited, b missed and the address known; got %v, %v and %q", started, want, edited, away, p.listens)
		}
	}
}
