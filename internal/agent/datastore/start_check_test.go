package datastore_test

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/record"
)

// fileDriver takes its answers from the files of a node.
type fileDriver struct {
	driver.Base
	n *node
}

func (fileDriver) Status(context.Context) (driver.Facts, error) {
	return driver.Facts{Info: agent.Info{Status: wire.StatusHealthy}}, nil
}
func (fileDriver) Peers(context.Context) (map[string]error, error) { return nil, nil }
func (fileDriver) Close()                                          {}

func (d fileDriver) Predict(context.Context, driver.Restart) (r driver.Prediction, err error) {
	switch next := d.n.read("next"); next {
	case "":
	case "doubt":
		err = errors.New("no right")
	case "timeout once":
		d.n.write("next", d.n.read("then"))
		fallthrough
	case "timeout":
		err = context.DeadlineExceeded
	case "slow failover":
		time.Sleep(wire.MaxFactAge)
		d.n.write("role", record.RolePrimary)
		d.n.write("next", "")
	case "lower":
		r.Limits = []record.ReplicaLimit{{Name: "max", Before: 2, After: 1}}
	default:
		r.Harms = []record.Harm{{Kind: record.HarmKind(next), Cause: "It is broken."}}
	}
	return r, err
}

func (d fileDriver) Snapshot(context.Context) (driver.Snapshot, error) {
	switch d.n.read("snapshot") {
	case "loading":
		return driver.Snapshot{}, errors.Join(driver.ErrLoading, os.Remove(filepath.Join(d.n.dir, "snapshot")))
	case "denied":
		return driver.Snapshot{}, errors.New("no right")
	}
	return driver.Snapshot{Facts: map[string]string{"empty": d.n.read("empty")},
		Settings: driver.Settings{"size": driver.Public(d.n.read("size")), "password": driver.Private(d.n.read("password"))}}, nil
}

func (fileDriver) Review(_, after driver.Snapshot) []record.Harm {
	if after.Facts["empty"] == "" {
		return nil
	}
	return []record.Harm{{Kind: record.HarmLosesData, Cause: "It is empty."}}
}

func checkedNode(t *testing.T) *node {
	n := newNode(t)
	n.store.UseDriver(fileDriver{n: n})
	return n
}

const refuse = `{"start_check": "refuse"}`

func TestAServerThatWouldNotComeBackWellIsNotStopped(t *testing.T) {
	const all = "before_stop hand_over restart"
	type files = map[string]string
	for name, c := range map[string]struct {
		kind, args         string
		files              files
		wantError, wantRan string
	}{
		"a harm":                     {record.ActionRestart, refuse, files{"next": "file_error"}, "bad_start", ""},
		"before a hand-over":         {record.ActionHandOver, refuse, files{"next": "cannot_follow"}, "bad_start", ""},
		"before a reboot":            {record.ActionReboot, refuse, files{"next": "file_error"}, "bad_start", ""},
		"during before_stop":         {record.ActionRestart, refuse, files{"before_stop.sh": "echo file_error >next"}, "bad_start", "before_stop"},
		"during the hand-over":       {record.ActionRestart, refuse, files{"hand_over.sh": "echo replica >role; echo file_error >next"}, "bad_start", "before_stop hand_over"},
		"during an upgrade":          {record.ActionUpgrade, refuse, files{"upgrade.sh": "echo loses_data >next"}, "bad_start", "before_stop hand_over upgrade"},
		"promoted during the check":  {record.ActionRestart, refuse, files{"role": "replica", "before_stop.sh": "echo slow failover >next; : >before_stop.sh"}, "", "before_stop " + all},
		"promoted after the install": {record.ActionUpgrade, refuse, files{"role": "replica", "upgrade.sh": "echo slow failover >next"}, "", "before_stop upgrade " + all},
		"overridden":                 {record.ActionRestart, `{"start_check": "warn"}`, files{"next": "file_error"}, "", all},
		"an old leader":              {record.ActionRestart, "", files{"next": "file_error"}, "", all},
		"doubt":                      {record.ActionRestart, refuse, files{"next": "doubt"}, "", all},
		"a server that is down":      {record.ActionRestart, refuse, files{"next": "file_error", "state": "down", "restart.sh": "rm state"}, "", "before_stop restart"},
		"its own hold":               {record.ActionLeave, `{"start_check": "refuse_data_loss"}`, files{"next": "file_error"}, "", "before_stop hand_over"},
		"its own hold, a loss":       {record.ActionLeave, `{"start_check": "refuse_data_loss"}`, files{"next": "loses_data"}, "bad_start", ""},
		"a mistyped level":           {record.ActionRestart, `{"start_check": "refuses"}`, nil, "must be refuse", ""},
		"in place, to lower":         {record.ActionRestart, `{"in_place": true}`, files{"next": "lower"}, "", "before_stop restart"},
		"in place, needlessly":       {record.ActionRestart, `{"in_place": true}`, nil, "", all},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := checkedNode(t)
			for file, text := range c.files {
				n.write(file, text)
			}
			end, ran := n.run(c.kind, c.args)
			if (end.Phase == wire.PhaseDone) != (c.wantError == "") || !strings.Contains(string(end.Error), c.wantError) || ran != c.wantRan {
				t.Errorf("want the error %q after %q; got %s after %q", c.wantError, c.wantRan, end.Error, ran)
			}
		})
	}
}

func TestAnActionReportsWhatTheRestartHasChanged(t *testing.T) {
	for name, c := range map[string]struct{ args, effect, wantReport, wantError, wantWarning string }{
		"nothing":           {refuse, "true", `{}`, "", ""},
		"settings":          {refuse, "echo 2 >size; echo secret >password", `{"changes":[{"name":"password","hidden":true},{"name":"size","after":"2"}]}`, "", ""},
		"after loading":     {refuse, "echo 2 >size; echo loading >snapshot", `"after":"2"`, "", ""},
		"without the right": {refuse, "echo denied >snapshot", `{"not_checked":"no right"}`, "", ""},
		"empty":             {refuse, "echo yes >empty", "loses_data", "started_badly", ""},
	} {
		for _, kinds := range [][]string{{record.ActionRestart}, {record.ActionReboot, record.ActionCheckStart}} {
			t.Run(name+"/"+filepath.Base(kinds[0]), func(t *testing.T) {
				t.Parallel()
				n := checkedNode(t)
				n.write("restart.sh", c.effect+"; "+scripts["restart"])
				var end wire.State
				for _, kind := range kinds {
					end, _ = n.run(kind, c.args)
				}
				if (end.Phase == wire.PhaseDone) != (c.wantError == "") || !strings.Contains(string(end.Error), c.wantError) ||
					!strings.Contains(string(end.StartReport), c.wantReport) || end.Warning != c.wantWarning {
					got, _ := json.Marshal(end)
					t.Errorf("want %+v; got %s", c, got)
				}
			})
		}
	}
}

func TestARetryComparesWithTheServerBeforeItsBadStart(t *testing.T) {
	n := checkedNode(t)
	n.write("start_id", "sound")
	n.write("restart.sh", "echo empty >start_id; echo yes >empty; echo 0 >size; echo UNHEALTHY >status")
	if end, _ := n.run(record.ActionRestart, refuse); !strings.Contains(string(end.Error), record.CodeStartedBadly) {
		t.Fatalf("want a bad start; got %s", end.Error)
	}
	n.write("restart.sh", "echo repaired >start_id; rm empty size status")
	if end, _ := n.run(record.ActionRestart, refuse); end.Phase != wire.PhaseDone || string(end.StartReport) != "{}" {
		t.Errorf("want no change since the sound server; got %s and %s", end.StartReport, end.Error)
	}
}

func TestAHandOverThatRestartsTheServerCountsAsPartOfTheRestart(t *testing.T) {
	n := checkedNode(t)
	n.write("start_id", "first")
	n.write("hand_over.sh", "echo second >start_id; echo 2 >size; "+scripts["hand_over"])
	n.write("restart.sh", "echo third >start_id")
	if end, _ := n.run(record.ActionRestart, refuse); !strings.Contains(string(end.StartReport), `"after":"2"`) {
		t.Errorf("want the changed size; got %s and %s", end.StartReport, end.Error)
	}
}

func TestAChangedFileMakesAServiceNeedOneRestart(t *testing.T) {
	file := filepath.Join(t.TempDir(), "server.conf")
	write := func(text string) {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("old")
	n := newNode(t, file)
	if u := n.facts().Upkeep; u.RestartUnknown == "" || n.store.Predict(t.Context()).NotChecked == "" {
		t.Fatalf("want the need unknown before the first start; got %+v", u)
	}
	n.recovers(record.ActionRestart)
	write("newer")
	report := n.store.Predict(t.Context())
	if u := n.facts().Upkeep; !strings.Contains(u.NeedsRestart, file) || !slices.Equal(report.Changes, []record.SettingChange{{Name: file, Hidden: true}}) {
		t.Fatalf("want the file named; got %+v and %+v", u, report)
	}
	n.recovers(record.ActionRestart)
	if u := n.facts().Upkeep; u.NeedsRestart+u.RestartUnknown != "" {
		t.Errorf("want no need after the restart; got %+v", u)
	}
}
