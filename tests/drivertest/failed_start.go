package drivertest

import (
	"context"
	"encoding/json"
	"errors"
	"os/exec"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/record"
)

// failedStart restarts a replica with an option that no server knows. After the repair, a retry alone has to finish.
func (tr *trial) failedStart() {
	const option = "no-such-option"
	primaries := tr.AwaitPrimaries(tr.cluster)
	s := tr.Lab.Servers[slices.IndexFunc(tr.Lab.Servers, func(s *Server) bool { return s.Datastore != "" && !slices.Contains(primaries, s) })]
	if s.OwnRestart {
		return // such a driver has a test of its own
	}
	sound := s.Command
	s.Command = append(slices.Clip(sound), "--"+option+"=1")
	s.Doom()
	var run record.Run
	tr.Read(&run, "run", "start", Quick, "--yes", "--node", s.Name)
	tr.AwaitState(run.ID, record.RunFailed)
	tr.JudgeLogEntry(s, option)
	if message := tr.Run(run.ID).Error.Message; !strings.Contains(message, "the server on "+s.Name+" is down") {
		tr.T.Errorf("want the error to say what the run has left behind; got %s", message)
	}
	s.Command = sound
	s.doomed.Store(false)
	tr.Do("run", "retry", run.ID)
	tr.AwaitDone(run.ID)
}

// Doom says that the server's next start will fail. The restart command then waits for that, as systemd does.
func (s *Server) Doom() { s.doomed.Store(true) }

// JudgeLogEntry checks the error of a server that has not started in the last run. The command in that error must print a short entry with
// the given text, and the text must have stayed on the node.
func (f *Fleet) JudgeLogEntry(s *Server, text string) {
	f.T.Helper()
	var run record.Run
	f.Read(&run, "run", "get", "last")
	nodes := f.RunNodes(run.ID)
	actions := nodes[slices.IndexFunc(nodes, func(n record.RunNode) bool { return n.Node == s.Name })].Actions
	failure := actions[len(actions)-1].Error
	stored, _ := json.Marshal(actions[len(actions)-1])
	if failure == nil || failure.Code != record.CodeServerDown || failure.Data["log_place"] == nil || strings.Contains(string(stored), text) {
		f.T.Fatalf("want %s with the place of the entry, and without its text; got %s", record.CodeServerDown, stored)
	}
	command, _ := failure.Data["log_command"].(string)
	printed, err := exec.Command("/bin/sh", "-c", command).CombinedOutput()
	entry := strings.ReplaceAll(string(printed), "_", "-")
	f.T.Logf("$ %s\n%s", command, printed)
	if err != nil || !strings.Contains(entry, strings.ReplaceAll(text, "_", "-")) || strings.Count(entry, "\n") > 6 || strings.Contains(entry, "\tat ") {
		f.T.Errorf("want only the entry about %s; got %v, and the lines above", text, err)
	}
}

// awaitExit waits until the server has exited, and returns that as an error.
func (s *Server) awaitExit(ctx context.Context) error {
	s.mu.Lock()
	done := s.process.Done()
	s.mu.Unlock()
	select {
	case <-done:
		return errors.New("the server has exited")
	case <-ctx.Done():
		return ctx.Err()
	}
}
