package drivertest

import (
	"fmt"
	"strings"
	"sync/atomic"

	"github.com/replicante-io/playbooks/record"
)

// JudgeSplit is called after a test has made the stray server take writes apart from the others. It demands that the split is shown
// even without the stray's agent, that a run stops nothing and names the repair but no override, and that the stray node can be held.
// The function repair() runs during that hold, and must make the server rejoin. The run must then end DONE.
// The advice must contain all the texts.
func (f *Fleet) JudgeSplit(stray *Server, repair func(), texts ...string) {
	f.judgeSplit(stray, func(string) { repair() }, texts)
}

// JudgeAdvisedSplit works like JudgeSplit, but repairs the split by following the run's advice. Advice.Follow gets no Cluster.
func (f *Fleet) JudgeAdvisedSplit(stray *Server, repair Advice) {
	f.judgeSplit(stray, func(screen string) { f.FollowIn(repair, nil, func() string { return screen }) }, nil)
}

func (f *Fleet) judgeSplit(stray *Server, repair func(screen string), texts []string) {
	defer f.ShowIfFailed()
	var stops atomic.Int32
	for name := range f.Agents {
		f.Server(name).OnStop(func() { stops.Add(1) })
	}
	f.awaitScreen([]string{"is split", stray.Name}, "node", "list")
	f.Agents[stray.Name].Kill()
	f.awaitScreen([]string{"is split", stray.Name + " no longer reports"}, "node", "list")
	f.Must(f.Agents[stray.Name].Start(f.T.Context()))
	f.awaitScreen([]string{"is split", "Send all clients"}, "node", "list")
	f.judgeCauseAcrossLeaders(Cause{Code: record.FindingShardSplit, Names: []string{stray.Name}})
	f.Do("run", "start", Quick, "--yes")
	var run record.Run
	f.Read(&run, "run", "get", "last")
	screen := f.awaitScreen(append(texts, "is split", "node hold"), "run", "get", run.ID)
	if strings.Contains(screen, "override") || stops.Load() > 0 {
		f.T.Fatalf("want no stop, and no override advised; got %d stops, and\n%s", stops.Load(), screen)
	}
	f.Do("node", "hold", stray.Name, "--timeout", "1m")
	repair(screen)
	f.Do("node", "release", stray.Name, "--timeout", "3m")
	f.AwaitDone(run.ID)
	f.JudgeRepair()
}

// awaitScreen waits until the output of a replictl command contains all the texts, and returns the output on one line.
func (f *Fleet) awaitScreen(texts []string, args ...string) (screen string) {
	f.T.Helper()
	f.Timeout.For(f.T, "replictl "+strings.Join(args, " ")+" shows "+strings.Join(texts, ", "), func() error {
		printed := f.Try("", nil, args...)
		screen = oneLine(printed.Stdout + printed.Stderr)
		for _, text := range texts {
			if !strings.Contains(screen, text) {
				return fmt.Errorf("want %q; got\n%s", text, printed.Stdout+printed.Stderr)
			}
		}
		return nil
	})
	return screen
}
