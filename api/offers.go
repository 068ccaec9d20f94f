package api

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/danielgtaylor/huma/v2"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
	"github.com/replicante-io/playbooks/text"
)

func (s *server) registerOffers() {
	register(s, huma.Operation{OperationID: "list-run-commands", Method: http.MethodGet, Path: "/runs/{id}/commands",
		Summary: "List the commands that a run, or one node of it, takes now and that the caller may give, with what they would do"},
		onRun(s, access.Read, func(in *offersInput) string { return in.ID }), s.offers)
}

type offersInput struct {
	ID   string `path:"id"`
	Node string `query:"node" doc:"The commands for this node of the run."`
}

// offer is a command that can be given now.
type offer struct {
	Verb  record.Verb      `json:"verb"`
	Stage string           `json:"stage,omitempty" doc:"Which the command has to name."`
	Kill  bool             `json:"kill,omitempty" doc:"The command with kill: actions in flight are stopped."`
	State record.NodeState `json:"state,omitempty" doc:"The only state that a resolve may name; absent if it may name either."`
	// OverrideLimit needs a reason.
	OverrideLimit bool `json:"override_limit,omitempty" doc:"The command with override_limit: the run goes on however many nodes are down."`
	All           bool `json:"all,omitempty" doc:"The command with all: it is for the children of the campaign too."`
	Latest        bool `json:"latest,omitempty" doc:"The command with latest: the campaign continues with the latest revisions."`
	Failed        bool `json:"failed,omitempty" doc:"The command with failed: it retries only the nodes that have failed."`
	Nodes         int  `json:"nodes" doc:"How many nodes it concerns; in a campaign, how many clusters."`
	// Consequence is for people.
	Consequence string `json:"consequence"`
}

// permissionFor is what a command needs.
func permissionFor(verb record.Verb) access.Permission {
	switch verb {
	case record.VerbApprove:
		return access.Approve
	case record.VerbReject:
		return access.Reject
	}
	return access.Control
}

func (s *server) offers(ctx context.Context, in *offersInput) (*listOutput[offer], error) {
	run, err := s.readRun(ctx, in.ID)
	if err != nil {
		return nil, noRun(in.ID, err)
	}
	offers, err := s.offersFor(ctx, &run, in.Node)
	if err != nil {
		return nil, err
	}
	caller, bindings := callerOf(ctx), s.Directory.bindings()
	target := access.Target{Cluster: run.Cluster, Playbook: run.Playbook.Name}
	own := caller.Kind != record.CallerAnonymous && slices.Contains(append(run.AlsoRequestedBy, run.RequestedBy), caller.Actor())
	return list(slices.DeleteFunc(offers, func(o offer) bool {
		return own && o.Verb == record.VerbApprove || !access.Can(caller, bindings, permissionFor(o.Verb), target)
	}), "", nil)
}

// offersFor returns the commands for a run or, if one is named, for a node of it.
func (s *server) offersFor(ctx context.Context, run *record.Run, name string) ([]offer, error) {
	switch {
	case name == "" && run.Campaign == nil:
		return offersOf(run), nil
	case name == "":
		open, err := s.openChildren(ctx, run.ID)
		return offersOfCampaign(run, open), err
	}
	node, err := s.readNode(ctx, run.ID, name)
	switch {
	case errors.Is(err, store.ErrNotFound):
		return nil, fail(http.StatusNotFound, "not_found", fmt.Sprintf("there is no run %q with a node %q", run.ID, name))
	case err != nil:
		return nil, err
	case run.Campaign != nil:
		return offersOfCluster(run, &node), nil
	}
	return offersOfNode(run, &node), nil
}

// offersOf are the commands that a run takes in its state: first what it waits for, last what ends it.
func offersOf(run *record.Run) (offers []offer) {
	add := func(o offer) { offers = append(offers, o) }
	working := run.Counts[record.NodeRunning]
	left := run.Counts[record.NodePending] + run.Counts[record.NodeAdded] + run.Counts[record.NodeWaiting]
	ending := run.Outcome != "" // whatever is still done
	if wait := run.Waiting; run.State == record.RunPendingApprove {
		add(offer{Verb: record.VerbApprove, Nodes: left, Consequence: "the run gets its place in the queue of its cluster, and begins when it is its turn"})
		add(offer{Verb: record.VerbReject, Nodes: left, Consequence: "the run ends before anything is done on a node"})
	} else if wait != nil && wait.For == record.WaitApproval && !run.State.Final() {
		nodes := left
		if st := openStage(run); st != nil && st.Total > 0 {
			nodes = st.Total
		}
		add(offer{Verb: record.VerbApprove, Stage: wait.Stage, Nodes: nodes, Consequence: "stage " + wait.Stage + " begins"})
		add(offer{Verb: record.VerbReject, Stage: wait.Stage, Nodes: left, Consequence: "the run ends; " + text.Plural(left, "node") + " will not go through stage " + wait.Stage})
	}
	held := run.HeldByLimit() != nil
	override := func(verb record.Verb, nodes int) {
		message := "the run goes on, and no longer waits for nodes that are down or for missing copies"
		if run.HeldByLimit().Data["cluster_rule"] == true {
			message += ", or for the rules of its cluster"
		}
		add(offer{Verb: verb, OverrideLimit: true, Nodes: nodes, Consequence: message})
	}
	if run.State == record.RunRunning && held && !ending {
		override(record.VerbResume, left+working)
	}
	if run.State == record.RunPaused && !ending {
		if failed := failedInOpenStage(run); failed > 0 {
			add(offer{Verb: record.VerbRetry, Nodes: failed,
				Consequence: text.Plural(failed, "node") + " that failed in the open stage will begin again at the step that failed, and the run continues"})
		}
	}
	if (run.State == record.RunPaused || run.State == record.RunPausing) && !ending {
		message := "the run continues where each node was: " + text.Plural(int64(left+working), "node") + " left"
		if failed := failedInOpenStage(run); failed > 0 {
			message += ", without those that failed"
		}
		add(offer{Verb: record.VerbResume, Nodes: left + working, Consequence: message})
		if held {
			override(record.VerbResume, left+working)
		}
	}
	if run.State.Final() && run.StartTS != nil {
		unsettled := min(run.Unsettled, run.Counts[record.NodeUnknown]) // a retry leaves these out
		unknown := counted(run.Counts[record.NodeUnknown]-unsettled, "node", ". On %s a step has ended in an unknown way, and may run a second time: look there first")
		if nodes := notDone(run.Counts) - unsettled; nodes > 0 {
			add(offer{Verb: record.VerbRetry, Nodes: nodes,
				Consequence: text.Plural(nodes, "node") + " will begin again where each stopped, in this same run; nodes that are done are left alone" + unknown})
			if held {
				override(record.VerbRetry, nodes)
			}
			if failed := failedOf(run.Counts) - unsettled; failed > 0 && failed < nodes {
				add(offer{Verb: record.VerbRetry, Failed: true, Nodes: failed,
					Consequence: text.Plural(failed, "node") + " that failed will begin again at the step that failed; the run then ends without " +
						text.Plural(nodes-failed, "other node") + ", which a further retry can take" + unknown})
			}
		} else if m := run.Maintenance; m != nil && m.State == record.MaintenanceLeftOn {
			add(offer{Verb: record.VerbRetry, Consequence: "the run tries again to exit maintenance"})
		}
	}
	if run.State == record.RunRunning && !ending {
		add(offer{Verb: record.VerbPause, Nodes: working, Consequence: pauseConsequence(run, working)})
	}
	if run.State.Final() {
		return offers
	}
	afterOutcome := run.Pass == record.PassRollback || run.Pass == record.PassCleanup
	if run.State != record.RunCancelling && !afterOutcome {
		add(offer{Verb: record.VerbCancel, Nodes: left + working,
			Consequence: "the run ends for good: nothing begins on " + text.Plural(left, "waiting node") + inFlight(working, "; actions on %s end first")})
	}
	if !run.Kill && (working > 0 || afterOutcome || run.State == record.RunCancelling) {
		add(offer{Verb: record.VerbCancel, Kill: true, Nodes: left + working,
			Consequence: "the run ends for good" + inFlight(working, "; actions on %s are stopped in the middle: look at those nodes afterwards")})
	}
	return offers
}

func pauseConsequence(run *record.Run, working int) string {
	message := "no new action starts until the run is resumed"
	switch m := run.Maintenance; {
	case m != nil && m.State == record.MaintenanceOn:
		return "the run finishes its open batch and exits maintenance; then " + message
	case m != nil && m.State == record.MaintenanceAlreadyOn:
		return "the run finishes its open batch; then " + message
	}
	return message + inFlight(working, "; actions on %s end first")
}

// offersOfNode are the commands for one node of a run.
func offersOfNode(run *record.Run, node *record.RunNode) (offers []offer) {
	switch {
	case node.Unsettled() && node.Actions[len(node.Actions)-1].Pass == record.PassMaintenance:
		offers = append(offers, offer{Verb: record.VerbResolve, Nodes: 1, Consequence: "its maintenance action no longer counts as running; the node keeps its state"})
	case node.State == record.NodeUnknown || node.Unsettled():
		message := "the node is released for further actions; the run stays as it ended"
		if !run.State.Final() {
			message = "done: the node continues with its next step; failed: it is tried again if the step has attempts left"
		}
		offers = append(offers, offer{Verb: record.VerbResolve, Nodes: 1, Consequence: message})
	case run.State.Final() && run.StartTS != nil && node.State.Retried():
		offers = append(offers, offer{Verb: record.VerbRetry, Nodes: 1, Consequence: "the node will begin again where it stopped; the others are left alone"})
	}
	if node.State == record.NodeFailed && !node.Unsettled() {
		offers = append(offers, offer{Verb: record.VerbResolve, State: record.NodeDone, Nodes: 1,
			Consequence: "what failed on the node counts as done, and is not repeated; the run, or a retry of it, does what is left"})
	}
	return offers
}

// inFlight is a part of a sentence about nodes that are worked on, empty where there are none.
func inFlight(nodes int, format string) string { return counted(nodes, "node", format) }

// counted formats a count with its noun. It returns "" for 0.
func counted(count int, noun, format string) string {
	if count == 0 {
		return ""
	}
	return fmt.Sprintf(format, text.Plural(count, noun))
}

// notDone is how many nodes a retry of a run that has ended is for.
func notDone(counts map[record.NodeState]int) (nodes int) {
	for state, n := range counts {
		if state.Retried() {
			nodes += n
		}
	}
	return nodes
}

// failedOf is how many nodes a retry with failed is for.
func failedOf(counts map[record.NodeState]int) (nodes int) {
	for state, n := range counts {
		if state.Failed() {
			nodes += n
		}
	}
	return nodes
}

func openStage(run *record.Run) *record.RunStage {
	for i := range slices.Backward(run.Stages) {
		if run.Stages[i].State == record.StageRunning {
			return &run.Stages[i]
		}
	}
	return nil
}

func failedInOpenStage(run *record.Run) int {
	if st := openStage(run); st != nil {
		return st.Counts[record.NodeFailed]
	}
	return 0
}
