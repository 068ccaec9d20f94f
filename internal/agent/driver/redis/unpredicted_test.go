//go:build outside

package redis

import (
	"fmt"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/testenv"
)

func TestTheFirstReplicaShowsWhatNoPlanCanSee(t *testing.T) {
	t.Parallel()
	const settings = "save \"\"\nappendonly yes"
	trio := func(l *drivertest.Lab) drivertest.Copies {
		return replicated(l, testenv.Redis(l), ", primary: in_place", settings, settings, settings)
	}
	withArguments := func(l *drivertest.Lab) drivertest.Copies { // Redis hides them behind its process title
		c := trio(l)
		for _, s := range l.Servers {
			s.Command = append(s.Command, "--hz", "20")
			s.Kill() // a replica that is writing its first AOF would ignore SIGTERM
			l.Must(s.Start())
		}
		return c
	}
	for name, u := range map[string]drivertest.Unpredicted{
		"harmless":                {Start: trio, Args: []string{"--hz", "20"}, Shown: "hz is 20 instead of the predicted 10"},
		"loses data":              {Start: trio, Args: []string{"--appendonly", "no"}, Shown: "appendonly is no instead of the predicted yes", Harm: true},
		"beside hidden arguments": {Start: withArguments, Args: []string{"--appendonly", "no"}, Shown: "appendonly is no instead of the predicted yes", Harm: true},
		"hidden value":            {Start: trio, Args: []string{"--appenddirname", drivertest.Password[:4]}, Shown: "appenddirname has another value", Harm: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			drivertest.RunUnpredicted(t, u)
		})
	}
}

// The defaults of the two releases differ, and the password changes with the restart.
func TestAnUpgradeAndANewPasswordPauseNoRun(t *testing.T) {
	t.Parallel()
	l := replicated(drivertest.NewLab(t), testenv.Redis(t), "", "", "", "").watch()
	for _, s := range l.servers {
		s.Allow, s.Replace, s.Actions = ", upgrade", ", upgrade: install", ", install: {command: ['true']}"
	}
	f := l.attach()
	defer f.ShowIfFailed()
	run := func(args string) {
		t.Helper()
		var run record.Run
		f.Read(&run, strings.Fields("run start --yes -p first_settle=1s -p settle=1s "+args)...)
		f.AwaitDone(run.ID)
	}
	for i, client := range l.clients {
		l.Must(client.Do(t.Context(), "ACL", "SETUSER", "default", ">second-password").Err())
		l.appendToFile(i, fmt.Sprintf("user default on >%s >second-password ~* &* +@all\nmasterauth second-password", adminPassword))
	}
	run("builtin.restart")
	for _, s := range l.servers {
		s.Command[0] = newestRedis(t)
	}
	run("builtin.upgrade --override shared_machine --reason test") // the servers of a lab share one machine
	for _, n := range f.Nodes() {
		if !strings.HasPrefix(n.StoreVersion, "8.") {
			t.Errorf("want %s upgraded; got %s", n.NodeID, n.StoreVersion)
		}
	}
}
