package main

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/wait"
)

func readingsBlockAStop(t *testing.T, p *plane) {
	lock := filepath.Join(t.TempDir(), "lock")
	if err := os.WriteFile(lock, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	start := "actions_dir: actions-1\n"
	readings := "health: {interval: 100ms, readings: {lock: {file: " + lock + "}}, "
	c := p.startNodes(t, "readings", 1, lease, func(int) string { return "# end\n" + readings + "status: 'true'}" })
	c.save(1, "bounce.sh", "#!/bin/sh\n")
	c.save(1, "bounce.yaml", "effect: stop\n")
	c.reload(1, start+readings+`status: 'true', role: '"SECONDARY"'}`, "the readings report a role", func(n record.Node) bool {
		return n.Status == record.StatusHealthy && n.Role == "SECONDARY" && !n.NoProbe
	})
	c.reload(1, start+probe("exit 0")+"\n"+readings+"unsafe_to_stop: lock.exists}", "they object beside a probe that fails", func(n record.Node) bool {
		return n.Status == record.StatusUnknown && n.UnsafeToStop != ""
	})
	c.reload(1, start+probe("echo '"+healthy("PRIMARY")+"'")+"\n"+readings+"unsafe_to_stop: lock.exists}", "the probe reports", func(n record.Node) bool {
		return n.Role == "PRIMARY"
	})
	run := c.run("  stages: [{name: work, health: none, steps: [{name: one, action: bounce}]}]\n")
	wait.Until(t, "the run waits for the reading", func() bool { return strings.Contains(fmt.Sprint(c.read(run.ID).Waiting), "lock.exists is true") })
	if err := os.Remove(lock); err != nil {
		t.Fatal(err)
	}
	c.awaitRun(run.ID, record.RunDone, "n1=DONE")
}

func TestReadingsOfTheDriverServiceAreReloadedButNotAddedOrRemoved(t *testing.T) {
	const service = "datastore: {driver: service, unit: a}\n"
	const reports, beside = "health: {status: 'true'}", "health: {unsafe_to_stop: 'true'}"
	for _, c := range []struct {
		before, after string
		works         bool
	}{
		{service + reports, service + "health: {status: 'false'}", true},
		{service, service + beside, true},
		{service + beside, service + reports, false},
		{service + reports, service, false},
		{reports, service + beside, false},
	} {
		before, _ := loadPart(t, c.before)
		after, _ := loadPart(t, c.after)
		if restart, err := before.ReloadAs(&after); (err == nil) != c.works || c.works && len(restart) > 0 {
			t.Errorf("want %+v; got %v, %v", c, restart, err)
		}
	}
}

func TestCheckShowsEachReadingAndEachFact(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "agent.yaml")
	if err := os.WriteFile(file, []byte("node: {id: n1, cluster: c}\netcd: {endpoints: ['http://127.0.0.1:1']}\n"+
		"health: {readings: {a: {command: [echo, state up]}, b: {file: "+dir+"/b}}, status: a.fields.state == 'up', role: b.text}\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	output := &bytes.Buffer{}
	check := command(nil)
	check.SetArgs([]string{"check", "--config", file})
	check.SetOut(output)
	err := check.Execute()
	want := "Reading a:      exit_code 0; 8 bytes: state up\n" +
		"Reading b:      exists false; there is no file " + dir + "/b\n" +
		"health.status:  \"HEALTHY\"\n" +
		"health.role:    not known: reading b: there is no file " + dir + "/b\n"
	if output.String() != want || err == nil || !strings.Contains(err.Error(), "runs need them: health.role") {
		t.Errorf("want an error for the role, and\n%s; got %v, and\n%s", want, err, output)
	}
}
