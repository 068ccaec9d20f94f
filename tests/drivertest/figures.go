package drivertest

import (
	"errors"
	"io"
	"net/http"
	"time"

	"github.com/prometheus/procfs"

	"github.com/replicante-io/playbooks/tests/figures"
)

// statusCheckCost returns the processor time that the busiest agent needs for one uncached status check, including the HTTP handling.
func (f *Fleet) statusCheckCost() (worst time.Duration) {
	const checks = 200
	for _, agent := range f.Agents {
		before := f.processorTime(agent.Pid())
		for range checks {
			answer, err := http.Get(agent.URL + "/api/unstable/info/node?max_age=0s")
			f.Must(err)
			_, err = io.Copy(io.Discard, answer.Body) // drain the body to reuse the connection, as the leader does
			f.Must(errors.Join(err, answer.Body.Close()))
		}
		worst = max(worst, (f.processorTime(agent.Pid())-before)/checks)
	}
	return worst
}

func (f *Fleet) processorTime(pid int) time.Duration {
	process, err := procfs.NewProc(pid)
	f.Must(err)
	stat, err := process.Stat()
	f.Must(err)
	return time.Duration(stat.CPUTime() * float64(time.Second))
}

// figures measures the cost of a status check, and how long a restart pauses writes.
func (tr *trial) figures() {
	name, cost := tr.topology.Name+", version "+tr.Nodes()[0].StoreVersion, tr.statusCheckCost()
	tr.write(load)
	tr.undisturbed("builtin.restart")
	figures.Add(tr.T, figures.Row{What: name + ": processor time of a status check", Ours: figures.Spread("ms", cost.Seconds()*1000)},
		figures.Row{What: name + ": longest pause of writes", Ours: figures.Spread("s", tr.writer.LongestPause().Seconds())})
}
