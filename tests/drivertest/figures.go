package drivertest

import (
	"context"
	"errors"
	"io"
	"net/http"
	"slices"
	"time"

	"github.com/prometheus/procfs"

	"github.com/replicante-io/playbooks/record"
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

// Measured is a Cluster for which make figures measures what clients notice.
type Measured interface {
	// Clients returns the datastore's usual client with its default settings. Clients with other settings may follow.
	Clients() []Client
	// ByHand describes a restart without the product. It is called before each measurement.
	ByHand() ByHand
}

// Client is an application that does not repeat a write. Its library may do so.
type Client struct {
	Name  string
	Write func(ctx context.Context, n int) error
}

// ByHand is the floor of a measurement: the datastore's own commands, with no check before them.
type ByHand struct {
	Name    string
	Servers []*Server // those whose stop can pause writes
	Restart func(*Server)
}

// sample is what the clients have noticed of one restart.
type sample struct {
	pause  float64   // of the first client's writes, in seconds. A write that was acknowledged and then lost does not end a pause.
	failed []float64 // by client
	lost   int
}

// figures measures the cost of a status check and of repliagent inspect, and what clients notice of a rolling restart, beside the floor.
func (tr *trial) figures() {
	name := tr.topology.Name + ", version " + tr.Nodes()[0].StoreVersion
	figures.Add(tr.T, figures.Row{What: name + ": processor time of a status check", Ours: figures.Spread("ms", tr.statusCheckCost().Seconds()*1000)})
	var inspections []float64
	for range figures.Pairs {
		began := time.Now()
		tr.inspect(tr.Lab.Servers[0])
		inspections = append(inspections, time.Since(began).Seconds())
	}
	figures.Add(tr.T, figures.Row{What: name + ": `repliagent inspect`", Ours: figures.Spread("s", inspections...)})
	if !tr.topology.Measured {
		return
	}
	measured := tr.cluster.(Measured)
	clients := measured.Clients()
	var ours, floor []sample
	var byHand ByHand
	for range figures.Pairs {
		ours = append(ours, tr.sample(clients, func() {
			tr.start(Quick)
			tr.finish(never)
		}))
		byHand = measured.ByHand()
		floor = append(floor, tr.sample(clients, func() { tr.restartByHand(byHand) }))
		tr.T.Logf("ours %+v, floor %+v", ours[len(ours)-1], floor[len(floor)-1])
	}
	if slices.ContainsFunc(ours, func(s sample) bool { return s.lost > 0 }) {
		tr.T.Errorf("want no write lost; got %+v", ours)
	}
	pause := func(s sample) float64 { return s.pause }
	figures.Add(tr.T, figures.Compared(name+": longest pause of writes, beside "+byHand.Name, "s", each(ours, pause), each(floor, pause)))
	for i, client := range clients {
		failed := func(s sample) float64 { return s.failed[i] }
		figures.Add(tr.T, figures.Row{What: name + ": failed writes of " + client.Name,
			Ours: figures.Spread("", each(ours, failed)...), Other: figures.Spread("", each(floor, failed)...)})
	}
}

func each(samples []sample, value func(sample) float64) (values []float64) {
	for _, s := range samples {
		values = append(values, value(s))
	}
	return values
}

func (tr *trial) sample(clients []Client, restart func()) (s sample) {
	tr.AwaitHealthy()
	var writers []*Writer
	var before []int
	for _, client := range clients {
		w := StartClient(client.Write)
		defer w.Stop()
		tr.AwaitWrites(w)
		writers, before = append(writers, w), append(before, len(w.Errors()))
	}
	restart()
	for _, w := range writers {
		tr.AwaitWrites(w)
		w.Stop()
	}
	for i, w := range writers {
		lost := tr.missing(w, tr.cluster.Written)
		if i == 0 {
			s.pause = w.without(lost).LongestPause().Seconds()
		}
		errs := w.Errors()[before[i]:]
		s.failed, s.lost = append(s.failed, float64(len(errs))), s.lost+len(lost)
		if len(errs) > 0 {
			tr.T.Logf("the first error of %s: %v", clients[i].Name, errs[0])
		}
	}
	return s
}

func (tr *trial) restartByHand(byHand ByHand) {
	for _, s := range byHand.Servers {
		before := tr.Node(s).StartID
		byHand.Restart(s)
		tr.AwaitNode(s, "is back", func(n record.Node) bool { return n.StartID != before && n.Status == record.StatusHealthy })
		tr.AwaitHealthy()
	}
	tr.Timeout.For(tr.T, "the roles have settled", func() error { return tr.cluster.Paused(tr.ctx()) })
}
