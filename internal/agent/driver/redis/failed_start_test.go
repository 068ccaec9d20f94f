//go:build integration && outside

package redis

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
)

func TestAFailedStartEndsTheStepAndARetryStartsTheServer(t *testing.T) {
	t.Parallel()
	l := replicated(drivertest.NewLab(t), testenv.Redis(t), ", primary: in_place", "", "", "")
	s, log := l.servers[1], l.WriteFile("server.log", "")
	pidFile := l.WriteFile("pid", l.clients[1].InfoMap(t.Context()).Item("Server", "process_id"))
	s.Daemon = func() int {
		text, _ := os.ReadFile(pidFile)
		pid, _ := strconv.Atoi(strings.TrimSpace(string(text)))
		return pid
	}
	// The command stops the server, and starts it in the background after a delay.
	startWith := func(delay int, flags string) string {
		return l.WriteFile("restart.sh", fmt.Sprintf("old=$(cat %s); kill $old 2>&-; while kill -0 $old 2>&-; do sleep 0.1; done\n"+
			"(sleep %d; exec %s %s) >>%s 2>&1 &\necho $! >%[1]s\n", pidFile, delay, strings.Join(s.Command, " "), flags, log))
	}
	s.OwnRestart, s.Actions = true, ", bounce: {command: [/bin/sh, "+startWith(1, "--maxmemroy 1gb")+"], daemon: true}"
	s.Datastore += ", replace: {restart: bounce}, log_file: " + log
	for key := range 100 {
		l.Must(l.clients[0].Set(t.Context(), strconv.Itoa(key), strings.Repeat("x", 2000), 0).Err())
	}
	l.Must(l.clients[1].ConfigSet(t.Context(), "rdbcompression", "no").Err()) // a loading Redis answers only after enough bytes
	f := l.Attach()
	defer f.ShowIfFailed()
	f.AwaitHealthy()
	printed := func(command string) string {
		out := f.Try("", nil, strings.Fields(command)...)
		return strings.Join(strings.Fields(out.Stdout+out.Stderr), " ")
	}
	shows := func(text string) {
		t.Helper()
		wait.ForText(t, text, func() string { return printed("run get last") })
	}
	hides := func(text string) {
		t.Helper()
		if all := printed("run nodes last -o json") + printed("run events last -o json") + printed("run logs last "+s.Name); strings.Contains(all, text) {
			t.Fatalf("want %q to stay on the node; got %s", text, all)
		}
	}

	t.Log("the server exits before it listens")
	says(f, 0, "run start "+drivertest.Quick+" --yes")
	var run record.Run
	f.Read(&run, "run", "get", "last")
	fails := func(texts ...string) {
		t.Helper()
		f.AwaitState(run.ID, record.RunFailed)
		l.WriteFile("pid", "") // another process could get the dead server's PID
		says(f, 0, "run get last", texts...)
	}
	fails("Its log reports a bad setting.", "which has exited with status 1", "sed -n", log)
	says(f, 0, "run nodes last -o json", record.CodeServerDown)
	hides("maxmemroy")

	t.Log("the agent's file allows the lines of the log")
	s.Datastore += ", show_log: true"
	f.StartAgentOf(s)
	startWith(1, "--tmieout '"+drivertest.Password+"'")
	says(f, 0, "run retry last")
	fails("Bad directive")
	says(f, 0, "run logs last "+s.Name, "tmieout")
	hides("s3cr")
	hides("maxmemroy")

	t.Log("the server answers, and dies while it loads")
	startWith(0, "--key-load-delay 500000 --loading-process-events-interval-bytes 1024")
	says(f, 0, "run retry last")
	shows("loading its data")
	s.Kill()
	fails("ended by signal 9")

	t.Log("after the repair, a slow start is no failure")
	startWith(15, "")
	says(f, 0, "run retry last")
	shows("down, or still starting; nothing listens")
	f.AwaitDone(run.ID)
}

func TestADeadSentinelIsExplainedByItsOwnLogEvenToANewAgent(t *testing.T) {
	t.Parallel()
	l := replicated(drivertest.NewLab(t), testenv.Redis(t), "", "", "", "").watch()
	s, sentinel := l.servers[1], l.sentinelServers[1]
	f := l.Attach()
	defer f.ShowIfFailed()
	f.AwaitHealthy()
	f.Agents[s.Name].Kill()
	sentinel.Command = append(sentinel.Command, "--no-such-option")
	l.Restart(sentinel)
	l.Must(f.Agents[s.Name].Start(t.Context()))
	n := f.AwaitNode(s, "names the cause", func(n record.Node) bool {
		return strings.Contains(n.StatusReason, "the Sentinel's log reports a bad setting")
	})
	command := strings.Split(n.StatusReason+"``", "`")[1]
	if entry := l.Command("/bin/sh", "-c", command); !strings.Contains(entry, "no-such-option") || strings.Contains(n.StatusReason, "no-such-option") {
		t.Errorf("want a command that prints the Sentinel's error; got %q, which prints %q", n.StatusReason, entry)
	}
}
