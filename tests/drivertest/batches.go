package drivertest

import (
	"fmt"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/record"
)

// RestartInBatches restarts a cluster with the largest possible batches, under a writing client. It calls meanwhile() after the start.
// It demands one restart of each node and no lost write. It returns the run's ID, and the nodes of each batch.
func (f *Fleet) RestartInBatches(c Cluster, meanwhile func()) (runID string, batches [][]string) {
	tr, size := &trial{Fleet: f, cluster: c}, len(f.Agents)
	f.AwaitHealthy()
	tr.write(trickle)
	tr.recordBaseline()
	f.T.Logf("$ replictl plan\n%s", f.Do("plan", Quick, "-p", fmt.Sprint("batch=", size)))
	tr.run = f.StartRun(record.RunRequest{Playbook: Quick, Cluster: ClusterID, Params: record.Document{"batch": int64(size)}}).ID
	meanwhile()
	tr.finish(never)
	restarts := tr.restarts()
	batches = make([][]string, 2*size)
	for _, n := range f.RunNodes(tr.run) {
		batches[n.Stages[0].Batch] = append(batches[n.Stages[0].Batch], n.Node)
		if restarts[n.Node] != 1 {
			f.T.Errorf("want %s restarted once; got %d restarts", n.Node, restarts[n.Node])
		}
	}
	batches = slices.DeleteFunc(batches, func(nodes []string) bool { return nodes == nil })
	f.T.Logf("batches %v; the longest pause of %d writes was %s", batches, tr.writer.Count(), tr.writer.LongestPause().Round(100*time.Millisecond))
	if len(batches[0]) != 1 || len(batches) == size {
		f.T.Errorf("want the first node alone, and then several at a time; got %v", batches)
	}
	return tr.run, batches
}
