package datastore_test

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/record"
)

// coveringDriver predicts the size in the file "configured", and an unchanged password. The size 0 loses data.
type coveringDriver struct{ fileDriver }

func (d coveringDriver) Predict(_ context.Context, restart driver.Restart) (p driver.Prediction, err error) {
	if configured := d.n.read("configured"); configured != "" {
		p.Covered = driver.Settings{"size": driver.Public(configured).At(d.n.read("place"), 1), "password": driver.Private(d.n.read("password"))}
	}
	if len(restart.Seen) > 0 && d.n.read("judge") == "fails" {
		return driver.Prediction{}, context.DeadlineExceeded
	}
	if restart.Seen["size"].Text == "0" {
		p.Harms = []record.Harm{{Kind: record.HarmLosesData, Setting: "size", Cause: "It would be empty.", Advice: "Edit its file."}}
	}
	return p, nil
}

func (coveringDriver) Review(_, after driver.Snapshot) []record.Harm {
	if after.Settings["size"].Text != "0" {
		return nil
	}
	return []record.Harm{{Kind: record.HarmLosesData, Setting: "size", Cause: "It is empty.", Advice: "Edit its file."}}
}

func coveredNode(t *testing.T) *node {
	n := newNode(t)
	n.store.UseDriver(coveringDriver{fileDriver{n: n}})
	for name, text := range map[string]string{"role": "replica", "size": "1", "configured": "1", "place": "/etc/server.conf", "start_id": "0"} {
		n.write(name, text)
	}
	return n
}

// restartWith restarts the server by a command that has a side effect, and returns the changes in the action's report.
func (n *node) restartWith(effect string) string {
	n.t.Helper()
	n.write("restart.sh", effect+"; echo $(($(cat start_id) + 1)) >start.new && mv start.new start_id")
	end, _ := n.run(record.ActionRestart, refuse)
	var report record.StartReport
	if err := json.Unmarshal(end.StartReport, &report); err != nil || end.Phase != wire.PhaseDone {
		n.t.Fatalf("want the restart DONE with a report; got %s", end.Error)
	}
	if all, _ := json.Marshal([]any{end, n.facts().Upkeep}); strings.Contains(string(all), "secret") || (end.Warning == "") != (len(report.Unpredicted) == 0) {
		n.t.Errorf("want a warning of each change, and no hidden value; got %s", all)
	}
	return changesText(report.Unpredicted)
}

func changesText(changes []record.UnpredictedChange) (text string) {
	for _, c := range changes {
		text += fmt.Sprintf("%s:%s>%s ", c.Name, c.Predicted, c.Seen)
	}
	return strings.TrimSpace(text)
}

func TestAStartIsComparedWithItsPrediction(t *testing.T) {
	type files = map[string]string
	const upgrade = "echo 2.0 >version; "
	for name, c := range map[string]struct {
		files        files
		effect, want string
	}{
		"no change":                    {nil, "true", ""},
		"as predicted":                 {files{"configured": "2"}, "echo 2 >size", ""},
		"not predicted":                {nil, "echo 2 >size", "size:1>2"},
		"predicted in vain":            {files{"configured": "2"}, "true", "size:2>1"},
		"hidden":                       {nil, "echo secret >password", "password:>"},
		"not covered":                  {files{"configured": ""}, "echo 2 >size", ""},
		"a new version's default":      {files{"place": ""}, upgrade + "echo 2 >size", ""},
		"a new version's file":         {nil, upgrade + "echo 2 >size; echo 2 >configured", ""},
		"a new version's spelling":     {nil, upgrade + "echo secret >password", ""},
		"beside a new version":         {nil, upgrade + "echo 2 >size", "size:1>2"},
		"a new version's command line": {nil, upgrade + "echo 2 >size; echo 2 >configured; : >place", "size:1>2"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := coveredNode(t)
			for file, text := range c.files {
				n.write(file, text)
			}
			if got, reported := n.restartWith(c.effect), changesText(n.facts().Upkeep.Unpredicted); got != c.want || reported != c.want {
				t.Errorf("want %q; got %q in the action, and %q in the facts", c.want, got, reported)
			}
		})
	}
}

func TestAChangeIsReportedUntilTheServerStartsWithoutIt(t *testing.T) {
	n := coveredNode(t)
	want := func(when, want string) {
		t.Helper()
		if got := changesText(n.facts().Upkeep.Unpredicted); got != want {
			t.Errorf("%s: want %q; got %q", when, want, got)
		}
	}
	n.restartWith("echo 2 >size")
	first := n.facts().Upkeep.Unpredicted[0].SeenTS
	n.write("configured", "")
	n.restartWith("echo 2 >size")
	want("after a restart that no prediction covers", "size:1>2")
	if again := n.facts().Upkeep.Unpredicted[0].SeenTS; !again.Equal(first) {
		t.Errorf("want the time of the first start, %s; got %s", first, again)
	}

	n.write("size", "1")
	want("after a change at run time", "size:1>2")
	n.write("size", "2")

	later := coveredNode(t)
	saved, err := os.ReadFile(filepath.Join(n.dir, "datastore.json"))
	if err != nil {
		t.Fatal(err)
	}
	n = later
	n.write("datastore.json", string(saved))
	n.write("size", "2")
	want("after a restart of the agent and the server", "size:1>2")
	n.write("size", "1")
	n.write("start_id", "9")
	want("after a restart by hand", "")
}

func TestOnlyAFileExplainsAChange(t *testing.T) {
	for place, want := range map[string]string{"": "size:1>2", "/etc/server.conf": ""} {
		n := coveredNode(t)
		n.restartWith("echo 2 >size")
		n.write("configured", "2")
		n.write("place", place)
		n.restartWith("true")
		if got := changesText(n.facts().Upkeep.Unpredicted); got != want {
			t.Errorf("predicted by %q: want %q; got %q", place, want, got)
		}
		if place == "" && n.restartWith("echo 1 >size")+changesText(n.facts().Upkeep.Unpredicted) != "" {
			t.Error("want no change reported once the command line is mended")
		}
	}
}

func TestTheAdviceForAHarmDoesNotBlameOnlyTheFiles(t *testing.T) {
	n := coveredNode(t)
	n.write("restart.sh", "echo 0 >size; echo 1 >start_id")
	if end, _ := n.run(record.ActionRestart, refuse); !strings.Contains(string(end.StartReport), "restart command") {
		t.Errorf("want the restart command named; got %s", end.StartReport)
	}
}

func TestAStopIsJudgedWithWhatOtherNodesHaveShown(t *testing.T) {
	n := coveredNode(t)
	end, ran := n.run(record.ActionRestart, `{"start_check": "refuse", "unpredicted": [{"name": "size", "seen": "0", "node": "db-2"}]}`)
	if !strings.Contains(string(end.Error), record.CodeBadStart) || ran != "" || !strings.Contains(string(end.StartReport), "--node db-2") {
		t.Errorf("want a refusal that names db-2; got %s and %s after %q", end.Error, end.StartReport, ran)
	}
}

func TestAStopThatCannotBeJudgedWithWhatOtherNodesHaveShownIsRefused(t *testing.T) {
	const shown = `"unpredicted": [{"name": "size", "seen": "2", "node": "db-2"}]}`
	n := coveredNode(t)
	n.write("restart.sh", "echo 1 >start_id")
	n.write("judge", "fails")
	end, ran := n.run(record.ActionRestart, `{"start_check": "refuse_data_loss", `+shown)
	if !strings.Contains(string(end.Error), record.CodeBadStart) || ran != "" || !strings.Contains(string(end.StartReport), "deadline exceeded") {
		t.Errorf("want a refusal with the reason; got %s and %s after %q", end.Error, end.StartReport, ran)
	}
	if end, _ := n.run(record.ActionRestart, `{"start_check": "warn", `+shown); end.Phase != wire.PhaseDone {
		t.Errorf("want the override to lift the refusal; got %s", end.Error)
	}
}

func TestAServerOfAnotherKindIsNotJudgedWithWhatOtherNodesHaveShown(t *testing.T) {
	end, _ := newNode(t).run(record.ActionRestart, `{"start_check": "refuse", "unpredicted": [{"name": "size", "seen": "0", "node": "db-2"}]}`)
	if end.Phase != wire.PhaseDone {
		t.Errorf("want the restart DONE; got %s and %s", end.Error, end.StartReport)
	}
}

func TestAStartThatAnActionCouldNotReadIsComparedLater(t *testing.T) {
	for startID, want := range map[string]string{"1": "size:1>2", "by hand": ""} {
		n := coveredNode(t)
		n.restartWith("echo 2 >size; echo denied >snapshot")
		n.facts()
		n.write("start_id", startID)
		n.write("snapshot", "")
		if got := changesText(n.facts().Upkeep.Unpredicted); got != want {
			t.Errorf("start %s: want %q; got %q", startID, want, got)
		}
		n.write("password", "set at run time")
		if got := changesText(n.facts().Upkeep.Unpredicted); got != want {
			t.Errorf("start %s: want only one comparison, and so %q; got %q", startID, want, got)
		}
	}
}

// flakyDriver lets a status check fail between the snapshot of a start and its comparison.
type flakyDriver struct{ coveringDriver }

func (d flakyDriver) Review(_, _ driver.Snapshot) []record.Harm {
	d.n.write("pid", "no login")
	_, _ = d.n.store.Probe(d.n.t.Context())
	d.n.write("pid", "")
	return nil
}

func TestAFailedStatusCheckIsNoUpgrade(t *testing.T) {
	n := coveredNode(t)
	n.store.UseDriver(flakyDriver{coveringDriver{fileDriver{n: n}}})
	n.write("version", "1.0")
	if got := n.restartWith("echo secret >password"); got != "password:>" {
		t.Errorf("want the password reported; got %q", got)
	}
}

func TestAServerThatRejectsTheDriverAfterARebootEndsTheStartCheck(t *testing.T) {
	n := checkedNode(t)
	n.write("restart.sh", scripts["restart"])
	n.run(record.ActionReboot, refuse)
	n.write("pid", "no login") // the probe fails without a timeout
	if end, _ := n.run(record.ActionCheckStart, refuse); !strings.Contains(string(end.StartReport), "not_checked") {
		t.Errorf("want the settings not checked; got %s and %s", end.StartReport, end.Error)
	}
}

func TestAStartIsComparedWithWhatTheRunHasAnnounced(t *testing.T) {
	const args = `{"start_check": "refuse", "announced": [{"name": "size", "before": "1", "after": "2"}, {"name": "password", "hidden": true},
		{"name": "/etc/watched.conf", "hidden": true}]}`
	for name, c := range map[string]struct{ size, effect, want string }{
		"both edits are undone":    {"1", "true", "size password"},
		"the restart changes both": {"1", "echo 2 >size; echo secret >password", ""},
		"a reload has changed one": {"2", "echo secret >password", ""},
	} {
		n := coveredNode(t)
		n.write("configured", "")
		n.write("size", c.size)
		n.write("restart.sh", c.effect+"; echo 1 >start.new && mv start.new start_id")
		end, _ := n.run(record.ActionRestart, args)
		var report record.StartReport
		if err := json.Unmarshal(end.StartReport, &report); err != nil || strings.Join(report.Unchanged, " ") != c.want || (end.Warning == "") != (c.want == "") {
			t.Errorf("%s: want [%s] unchanged; got %s, the warning %q and %s", name, c.want, end.StartReport, end.Warning, end.Error)
		}
	}
}
