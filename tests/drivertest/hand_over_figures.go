package drivertest

import (
	"slices"
	"time"

	"github.com/replicante-io/playbooks/tests/figures"
	"github.com/replicante-io/playbooks/tests/wait"
)

// OtherSwitchover is another tool's switchover, on a cluster of its own.
type OtherSwitchover struct {
	Name    string
	Lab     *Lab
	Cluster PlainCluster
	Servers []*Server // the primary first
	To      func(*Server)
}

// Measure moves the role back and forth between two servers, and adds the longest pauses to the figures. The other tool may be nil.
// Both clusters have the same clients all the time.
func (h *HandOverFleet) Measure(name string, other *OtherSwitchover) {
	h.T.Helper()
	var ours, took, theirs []float64
	var writers []*Writer
	if other != nil {
		writers = other.Lab.startWriters(other.Cluster, other.Servers)
	}
	pair := []*Server{h.Replicas()[0], h.Primary()}
	for i := range figures.Pairs {
		began := time.Now()
		took = append(took, h.SwitchTo(pair[i%2]).Seconds())
		ours = append(ours, h.Pause(began).Seconds())
		if other != nil {
			began = time.Now()
			other.To(other.Servers[(i+1)%2])
			ended := time.Now()
			wait.Until(h.T, "the other cluster takes writes", func() bool {
				return slices.ContainsFunc(writers, func(w *Writer) bool {
					return slices.ContainsFunc(w.SoFar().acked, func(a ack) bool { return a.at.After(ended) })
				})
			})
			theirs = append(theirs, longestPause(writers, began).Seconds())
		}
	}
	h.Judge()
	row := figures.Row{What: name + ": longest pause of writes in a switchover", Ours: figures.Spread("s", ours...)}
	if other != nil {
		row = figures.Compared(row.What+", beside "+other.Name, "s", ours, theirs)
	}
	figures.Add(h.T, row, figures.Row{What: name + ": time of the whole command", Ours: figures.Spread("s", took...)})
}
