//go:build integration && outside

package redis

import (
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/testenv"
)

func TestAModuleOfAnIncludedFileIsNotRepeatedAfterASwitchover(t *testing.T) {
	t.Parallel()
	eachProgram(t, func(t *testing.T, program string) {
		in := drivertest.NewLab(t)
		switchOverWithEdits(withIncludedUser(in, program, loadModule(in)))
	})
}

func TestAHoldOfThePrimaryKeepsTheEditOfAReplica(t *testing.T) {
	t.Parallel()
	l := underSentinel(patient)(drivertest.NewLab(t)).(*lab)
	f := l.attach()
	defer f.ShowIfFailed()
	l.appendToFile(2, "databases 32")
	before := l.file(2)
	says(f, 0, "node hold redis-1")
	f.Timeout.Until(t, "the file has the edit and the new source", func() bool { return l.file(2) != before && strings.Contains(l.file(2), "databases 32") })
}

func TestAnAgentThatHasMissedARewriteLeavesAFileThatStarts(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		meanwhile func(*lab)
		keeps     string
	}{
		"nothing else": {func(*lab) {}, "databases 32"},
		"an edit":      {func(l *lab) { l.appendToFile(2, "timeout 77") }, "timeout 77"},
		"a saved CONFIG SET": {func(l *lab) {
			l.do(2, "CONFIG SET timeout 77")
			l.do(2, "CONFIG REWRITE")
		}, "timeout 77"},
		"a stop": {func(l *lab) { l.servers[2].Kill() }, ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := withIncludedUser(drivertest.NewLab(t), testenv.Redis(t), "")
			l.appendToFile(2, "databases 32")
			f, s := l.attach(), l.servers[2]
			defer f.ShowIfFailed()
			f.Agents[s.Name].Kill()
			awaitGone(f, s)
			l.reconfigure(2, 1)
			c.meanwhile(l)
			f.StartAgentOf(s)
			f.Timeout.Until(t, "the repeated user is gone", func() bool { return !strings.Contains(l.file(2), "user app") })
			if !strings.Contains(l.file(2), c.keeps) {
				t.Errorf("want %q in the file; got:\n%s", c.keeps, l.file(2))
			}
			if name == "an edit" {
				sees(f, "doctor", "kept its copy as")
			}
			s.Kill()
			l.Must(s.Start())
			l.connect(l.ports[2], adminPassword)
		})
	}
}

func TestARewriteThatAPersonHasAskedForStays(t *testing.T) {
	t.Parallel()
	l := underSentinel(patient)(drivertest.NewLab(t)).(*lab)
	f := l.attach()
	defer f.ShowIfFailed()
	l.do(2, "CONFIG SET timeout 77")
	l.Must(follow(t.Context(), l.clients[2], l.clients[0].Options().Addr))
	l.do(2, "CONFIG REWRITE")
	f.AwaitDone(f.StartRun(record.RunRequest{Playbook: drivertest.Quick, Cluster: drivertest.ClusterID, Nodes: []string{"redis-3"}}).ID)
	if got := l.clients[2].ConfigGet(t.Context(), "timeout").Val()["timeout"]; got != "77" {
		t.Errorf("want the saved timeout after a restart; got %s", got)
	}
}
