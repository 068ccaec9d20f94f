package drivertest

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/record"
)

// EditedFile returns a drift that adds a line to a watched file of the last server. A run with only_needed must restart only that
// server. Each server's file is in the lab's directory, and is named after the server plus the extension. The plan must have the text shown.
func EditedFile(start func(*Lab) Copies, extension, line, shown string) Drift {
	args := []string{"-p", "only_needed=true"}
	return Drift{Name: "an edited file", Args: args, Names: []string{shown}, PartlyChecked: true,
		Start: func(l *Lab) Copies {
			cluster := start(l)
			for _, s := range l.Servers {
				s.Datastore += ", watch_files: ['" + filepath.Join(l.Dir, s.Name+extension) + "']"
			}
			return cluster
		},
		Apply: func(f *Fleet, _ Copies) {
			var first record.Run // restarts all servers, because no agent has seen its server start
			f.Read(&first, append([]string{"run", "start", Quick, "--yes"}, args...)...)
			f.AwaitDone(first.ID)
			f.wantNoChange(f.Run(first.ID))
			last := f.Lab.Servers[len(f.Lab.Servers)-1]
			content, err := os.ReadFile(filepath.Join(f.Lab.Dir, last.Name+extension))
			f.Must(err)
			if plan := f.Do("plan", Quick); strings.Contains(plan, "SETTING") {
				f.T.Errorf("want no change before the edit; got:\n%s", plan)
			}
			f.Lab.WriteFile(last.Name+extension, string(content)+line+"\n")
			if plan := f.answeredPlan(append([]string{"plan", Quick}, args...)...); plan.Exit != 0 || !strings.Contains(plan.Stdout, shown) {
				f.T.Errorf("want the edit seen at once, although the agent has just cached its facts; got:\n%s%s", plan.Stdout, plan.Stderr)
			}
		},
		Then: func(f *Fleet, _ Copies, run record.Run) {
			var restarted []string
			for _, n := range f.RunNodes(run.ID) {
				if n.StartReport() != nil {
					restarted = append(restarted, n.Node)
				}
			}
			if last := f.Lab.Servers[len(f.Lab.Servers)-1]; !slices.Equal(restarted, []string{last.Name}) {
				f.T.Errorf("want only %s restarted; got %v", last.Name, restarted)
			}
		}}
}
