package drivertest

import (
	"strings"

	"github.com/replicante-io/playbooks/record"
)

// JudgePendingEdit checks that a run with only_needed restarts a server whose file has just been edited, although no agent was told to
// watch that file. Before the edit, it checks that harmless() causes no restart.
func (f *Fleet) JudgePendingEdit(s *Server, harmless, edit func()) {
	f.T.Helper()
	restart := func(when, want string) {
		f.T.Helper()
		var run record.Run
		before := f.Node(s).Upkeep
		f.Read(&run, "run", "start", Quick, "--yes", "-p", "only_needed=true")
		f.AwaitDone(run.ID)
		var restarted []string
		for _, n := range f.RunNodes(run.ID) {
			if n.StartReport() != nil {
				restarted = append(restarted, n.Node)
			}
		}
		if got := strings.Join(restarted, " "); got != want {
			f.T.Fatalf("%s: want %q restarted; got %q, after the facts %q and %q", when, want, got, before.NeedsRestart, before.RestartUnknown)
		}
	}
	f.AwaitHealthy()
	f.Timeout.Until(f.T, "the agents have compared the files", func() bool {
		for _, n := range f.Nodes() {
			if !hasPredicted(n) || n.Upkeep.RestartUnknown != "" {
				return false
			}
		}
		return true
	})
	harmless()
	restart("without an edit", "")
	edit()
	restart("after the edit", s.Name)
	restart("after the restart", "")
}
