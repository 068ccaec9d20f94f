package storetest

import (
	"testing"
	"time"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// joining is a fixture in which machines join as node "db" of cluster "orders".
type joining struct {
	t     *testing.T
	store store.Store
	term  int64
}

var joinedNode = record.NodeKey{Cluster: "orders", Node: "db"}

func newJoining(t *testing.T, backend Backend) *joining {
	s := open(t, backend)
	return &joining{t, s, beginTerm(t, s)}
}

// invite stores an invitation. Its creation time is given as an offset from the suite's start time.
func (j *joining) invite(id, node string, after time.Duration) record.Token {
	j.t.Helper()
	given := token(id, record.TokenInvite)
	given.Cluster, given.Node, given.Uses, given.CreatedTS = joinedNode.Cluster, node, 1, *startPlus(after)
	must(j.t, store.SaveToken(j.t.Context(), j.store, j.term, given, nil))
	return given
}

// join uses the invitation at the suite's start time, with the invitation's ID as the machine name. Both CheckInvitation and Join
// must return the expected error.
func (j *joining) join(given record.Token, want error) {
	j.t.Helper()
	guest := record.Guest{Node: joinedNode.Node, Machine: given.ID}
	_, checked := store.CheckInvitation(j.t.Context(), j.store, given.ID, given.Hash, guest, start)
	_, joined := store.Join(j.t.Context(), j.store, j.term, given.ID, given.Hash, guest, start, func(*store.Admission) string { return "" }, nil)
	wantError(j.t, "check "+given.ID, checked, want)
	wantError(j.t, "join with "+given.ID, joined, want)
}

// refusedBefore checks the node's cutoff time. Certificates issued before the cutoff are refused. Omit the time to expect no
// cutoff.
func (j *joining) refusedBefore(what string, want ...time.Time) {
	j.t.Helper()
	replacements, err := store.Replacements(j.t.Context(), j.store)
	must(j.t, err)
	var got []time.Time
	for _, replacement := range replacements {
		same(j.t, "the replaced node", replacement.Key(), joinedNode)
		got = append(got, replacement.EnrolledTS)
	}
	same(j.t, "the replacement after "+what, got, want)
}

func joinedNameIsTaken(t *testing.T, backend Backend) {
	j := newJoining(t, backend)
	first, second := j.invite("first", "", 0), j.invite("second", "", 0)
	j.join(first, nil)
	j.join(second, store.ErrNameTaken) // the name is taken although no agent has started yet
	j.join(first, nil)
	j.refusedBefore("the first machine has joined twice")

	must(t, j.store.SaveNodes(t.Context(), j.term, []record.Node{{ClusterID: joinedNode.Cluster, NodeID: joinedNode.Node}}))
	must(t, store.ForgetNode(t.Context(), j.store, j.term, joinedNode, nil, nil))
	j.join(second, nil)
	j.refusedBefore("the name was reused while the clock stood still", *startPlus(time.Millisecond))
	j.join(first, store.ErrNameTaken)
	j.join(j.invite("third", "", 0), store.ErrNameTaken)
}

func replacedMachineStaysOut(t *testing.T, backend Backend) {
	j := newJoining(t, backend)
	used, spare := j.invite("used", "db", -time.Minute), j.invite("spare", "db", -time.Minute)
	j.join(used, nil)
	j.refusedBefore("a machine has taken a name that the store does not know", start)
	disabled := record.DisabledNode{ClusterID: joinedNode.Cluster, NodeID: joinedNode.Node, DisabledTS: start}
	must(t, store.DisableNode(t.Context(), j.store, j.term, disabled, nil))
	j.join(used, store.ErrDisabledNode)

	replacement := j.invite("replacement", "db", time.Second)
	for range 2 {
		j.join(replacement, nil)
		j.refusedBefore("another machine has joined", *startPlus(time.Millisecond))
		j.join(used, store.ErrNameTaken)
		j.join(spare, store.ErrDisabledNode)
	}

	must(t, store.ReplaceNode(t.Context(), j.store, j.term, joinedNode, *startPlus(time.Hour), nil))
	j.refusedBefore("a certificate was named", *startPlus(time.Hour))
	j.join(replacement, store.ErrNameTaken)
	j.join(spare, store.ErrDisabledNode)
}
