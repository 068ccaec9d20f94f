package command

import (
	"slices"

	"github.com/replicante-io/playbooks/record"
)

// Offers returns the commands that the run accepts now. The commands that the run is waiting for come first, and cancel comes
// last. Variants that would have the same effect as the plain command are left out.
func (r Run) Offers() (offers []record.Command) {
	add := func(differs bool, c record.Command) {
		if differs && r.Takes(c) {
			offers = append(offers, c)
		}
	}
	stage, _ := r.Approval()
	rule, _ := r.HeldBy()
	children := r.Children()
	_, all := r.Retries(record.Command{})
	_, failed := r.Retries(record.Command{Failed: true})
	add(true, record.Command{Verb: record.VerbConfirm, Stage: stage})
	add(true, record.Command{Verb: record.VerbApprove, Stage: stage})
	add(true, record.Command{Verb: record.VerbReject, Stage: stage})
	add(true, record.Command{Verb: record.VerbRetry})
	add(r.HeldByLimit() != nil && r.State.Final(), record.Command{Verb: record.VerbRetry, OverrideLimit: true})
	add(rule != "" && r.State.Final(), record.Command{Verb: record.VerbRetry, Override: []record.Rule{rule}})
	add(r.Campaign != nil || r.mayChangeRevision() && all > 0, record.Command{Verb: record.VerbRetry, Latest: true})
	add(failed > 0 && failed < all, record.Command{Verb: record.VerbRetry, Failed: true})
	add(true, record.Command{Verb: record.VerbResume})
	add(r.HeldByLimit() != nil, record.Command{Verb: record.VerbResume, OverrideLimit: true})
	add(rule != "", record.Command{Verb: record.VerbResume, Override: []record.Rule{rule}})
	add(children.PausedWith > 0, record.Command{Verb: record.VerbResume, All: true})
	add(true, record.Command{Verb: record.VerbPause})
	add(children.Moving > 0, record.Command{Verb: record.VerbPause, All: true})
	cancel := record.Command{Verb: record.VerbCancel}
	add(true, cancel)
	add(r.Counts[record.NodeRunning] > 0 || !r.Takes(cancel), record.Command{Verb: record.VerbCancel, Kill: true})
	return offers
}

// mayChangeRevision reports whether a retry can take the unfinished nodes into a run of a later revision. An open run keeps its nodes.
func (r Run) mayChangeRevision() bool { return r.Outdated && r.State.Final() }

// OffersFor returns the commands that the run accepts for one node. If the node can be resolved as either DONE or FAILED, the
// resolve command has an empty State.
func (r Run) OffersFor(node string) []record.Command {
	retry, resolve := record.Command{Verb: record.VerbRetry, Nodes: []string{node}}, record.Command{Verb: record.VerbResolve, Node: node, State: record.NodeFailed}
	offers := []record.Command{retry}
	if r.Campaign != nil || r.mayChangeRevision() {
		retry.Latest = true
		offers = append(offers, retry)
	}
	either := r.Takes(resolve)
	resolve.State = record.NodeDone
	offers = slices.DeleteFunc(append(offers, resolve), func(c record.Command) bool { return !r.Takes(c) })
	if either { // an operator has to check the node before choosing the state
		resolve.State = ""
		return append([]record.Command{resolve}, offers[:len(offers)-1]...)
	}
	return offers
}

// Children counts the unfinished child runs of a campaign.
type Children struct {
	Moving     int // the number of runs that "pause --all" would pause
	PausedWith int // the number of runs that "resume --all" would resume
}

// Children counts the open child runs of the clusters in r.Nodes.
func (r Run) Children() (open Children) {
	for _, n := range r.Nodes {
		switch child := n.Child(); {
		case child == nil || !n.Followed():
		case child.PausedWith:
			open.PausedWith++
		case child.State == "", child.State == record.RunPending, child.State == record.RunRunning:
			open.Moving++
		}
	}
	return open
}
