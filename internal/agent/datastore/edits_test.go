package datastore

import (
	"context"
	"os"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/wait"
)

func TestOnlyAnEditThatIsNotInEffectNeedsARestart(t *testing.T) {
	n := &idleNode{t: t, dir: t.TempDir()}
	n.facts.Status, n.facts.StartID, n.facts.PID = wire.StatusHealthy, "first", os.Getpid()
	dataDir := t.TempDir()
	startAgent := func() {
		var err error
		n.store, err = New(Config{DataDir: dataDir, Secret: func(*config.Secret) func() (string, error) { return nil }, Log: hclog.NewNullLogger(),
			File: config.Datastore{Driver: "service", Unit: "db", Timeout: wait.Timeout}})
		n.must(err)
		n.store.UseDriver(n)
	}
	startAgent()
	write := func(text string) { n.must(os.WriteFile(n.dir+"/my.conf", []byte(text), 0o600)) }
	want := func(when, need string, unknown bool) {
		t.Helper()
		info, err := n.store.Probe(t.Context())
		n.must(err)
		_, names, _ := strings.Cut(info.Upkeep.NeedsRestart, ": ")
		if names != need || (info.Upkeep.RestartUnknown != "") != unknown {
			t.Fatalf("%s: want the need %q, unknown %t; got %q, %q", when, need, unknown, info.Upkeep.NeedsRestart, info.Upkeep.RestartUnknown)
		}
	}
	plan := func() {
		wait.Until(t, "a prediction has seen the file at rest", func() bool {
			n.store.Predict(t.Context())
			return n.store.predictions.edits.latest().content != ""
		})
	}
	edit, atRunTime := record.SettingChange{Name: "size", Before: "1", After: "2"}, record.SettingChange{Name: "limit", Before: "9", AfterUnknown: true}
	n.answer.Compared = true
	write("size 1")
	plan()
	want("at first", "", false)

	n.answer.Changes = []record.SettingChange{atRunTime}
	write("size 1")
	want("after a command and a touch", "", false)
	plan()

	n.answer.Changes = []record.SettingChange{atRunTime, edit}
	write("size 22")
	want("right after an edit", "size", false)
	plan()
	want("once it is saved", "size", false)
	startAgent()
	want("under a new agent", "size", false)

	n.answer.Changes = []record.SettingChange{atRunTime}
	plan()
	want("after a command has applied the edit", "", false)

	n.err = context.DeadlineExceeded
	write("size 333")
	want("while the server is slow", "", true)

	n.err, n.answer = nil, driver.Prediction{}
	plan()
	want("if the driver compares nothing", "", true)
}
