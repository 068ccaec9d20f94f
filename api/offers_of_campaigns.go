package api

import (
	"context"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
	"github.com/replicante-io/playbooks/text"
)

// openChildren counts the children that a campaign follows.
type openChildren struct {
	all        int
	moving     int // a pause with all stops them
	paused     int // by themselves or by hand: a retry continues them
	pausedWith int // a resume with all continues them
}

func (s *server) openChildren(ctx context.Context, id string) (open openChildren, err error) {
	for page := (store.Page{Limit: 1000}); ; {
		clusters, next, err := s.readNodes(ctx, id, []record.NodeState{record.NodeRunning}, page)
		if err != nil {
			return open, err
		}
		for i := range clusters {
			open.add(clusters[i].Child())
		}
		if page.Cursor = next; next == "" {
			return open, nil
		}
	}
}

func (o *openChildren) add(child *record.Child) {
	if child == nil {
		return
	}
	switch o.all++; {
	case child.PausedWith:
		o.pausedWith++
	case child.State == record.RunPaused:
		o.paused++
	case child.State == "", child.State == record.RunPending, child.State == record.RunRunning:
		o.moving++
	}
}

// offersOfCampaign is offersOf for the run of a campaign. Nodes counts clusters.
func offersOfCampaign(run *record.Run, open openChildren) (offers []offer) {
	add := func(verb record.Verb, clusters int, consequence string) *offer {
		offers = append(offers, offer{Verb: verb, Nodes: clusters, Consequence: consequence})
		return &offers[len(offers)-1]
	}
	const covers = "; your approval also covers the runs that you may approve"
	left := run.Counts[record.NodePending] + run.Counts[record.NodeAdded] + run.Counts[record.NodeWaiting]
	if wait := run.Waiting; run.State == record.RunPendingApprove {
		add(record.VerbApprove, left, "the campaign begins"+covers)
		add(record.VerbReject, left, "the campaign ends before it starts another run")
	} else if wait != nil && wait.For == record.WaitApproval && !run.State.Final() {
		add(record.VerbApprove, left, "stage "+wait.Stage+" begins"+covers).Stage = wait.Stage
		add(record.VerbReject, left, "the campaign ends; "+text.Plural(left, "cluster")+" will not go through stage "+wait.Stage).Stage = wait.Stage
	}
	if again := notDone(run.Counts) + open.paused; takesRetry(run) && (again > 0 || run.State == record.RunFailed) {
		again += open.pausedWith
		turn := "the campaign continues, with another turn for " + text.Plural(again, "cluster")
		add(record.VerbRetry, again, turn+": their runs continue where they stopped; what is done is left alone")
		add(record.VerbRetry, again, turn+": new runs of the latest revisions do the nodes that are not done").Latest = true
		if failed := failedOf(run.Counts); failed > 0 && failed < again-open.pausedWith {
			add(record.VerbRetry, failed, "the campaign continues, with another turn for "+text.Plural(failed, "cluster")+" that failed").Failed = true
		}
	}
	running := run.State == record.RunRunning && run.Outcome == ""
	paused := (run.State == record.RunPaused || run.State == record.RunPausing) && run.Outcome == ""
	if paused {
		message := "the campaign continues: " + text.Plural(left+open.all, "cluster") + " left"
		if failedInOpenStage(run) > 0 {
			message += ", without those that failed"
		}
		add(record.VerbResume, left+open.all, message+inRuns(open.pausedWith, "; it does not resume the %s paused with it"))
	}
	if (paused || running) && open.pausedWith > 0 {
		add(record.VerbResume, open.pausedWith, "the campaign continues"+inRuns(open.pausedWith, ", and resumes the %s paused with it")).All = true
	}
	if running {
		add(record.VerbPause, open.moving, "no further cluster begins until the campaign is resumed"+inRuns(open.moving, "; it lets %s go on"))
	}
	if (paused || running) && open.moving > 0 {
		add(record.VerbPause, open.moving, "no further cluster begins until the campaign is resumed"+inRuns(open.moving, "; it pauses %s too")).All = true
	}
	if !run.State.Final() && run.State != record.RunCancelling {
		add(record.VerbCancel, left+open.all, "the campaign ends: nothing begins in "+text.Plural(left, "waiting cluster")+
			inRuns(open.all, "; it cancels %s, whose actions end first"))
	}
	if !run.State.Final() && !run.Kill && open.all > 0 {
		add(record.VerbCancel, left+open.all, "the campaign ends"+inRuns(open.all, "; actions of %s are stopped in the middle: look at those clusters afterwards")).Kill = true
	}
	return offers
}

// takesRetry reports whether the state of a campaign allows a retry.
func takesRetry(run *record.Run) bool {
	return run.StartTS != nil && (run.State.Final() || run.State == record.RunPaused || run.State == record.RunRunning && run.Outcome == "")
}

// offersOfCluster returns the commands for one cluster of a campaign.
func offersOfCluster(run *record.Run, cluster *record.RunNode) (offers []offer) {
	child := cluster.Child()
	paused := cluster.State == record.NodeRunning && child != nil && child.State == record.RunPaused && child.Order == ""
	if worse := cluster.Error != nil && cluster.Error.Code == record.CodeClusterWorse; worse || cluster.Watch != nil && cluster.Watch.SinceTS != nil && !cluster.State.Retried() {
		if worse && takesRetry(run) {
			offers = append(offers, offer{Verb: record.VerbRetry, Nodes: 1, Consequence: "the campaign continues once the cluster has recovered; its run is not repeated"})
		}
		return append(offers, offer{Verb: record.VerbResolve, State: record.NodeDone, Nodes: 1, Consequence: "the nodes that are not HEALTHY now no longer hold the campaign"})
	}
	if takesRetry(run) && (cluster.State.Retried() || paused) {
		offers = append(offers,
			offer{Verb: record.VerbRetry, Nodes: 1, Consequence: "the campaign continues, and the cluster gets another turn: its run continues where it stopped"},
			offer{Verb: record.VerbRetry, Latest: true, Nodes: 1,
				Consequence: "the campaign continues with the latest revisions, and a new run does the nodes of the cluster that are not done"})
	}
	if cluster.State == record.NodeFailed {
		offers = append(offers, offer{Verb: record.VerbResolve, State: record.NodeDone, Nodes: 1,
			Consequence: "the cluster counts as done with its stage, and its run is not continued"})
	}
	return offers
}

// inRuns is inFlight for the children of a campaign.
func inRuns(runs int, format string) string { return counted(runs, "run", format) }
