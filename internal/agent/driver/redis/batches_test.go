//go:build integration && outside

package redis

import (
	"slices"
	"testing"

	"github.com/replicante-io/playbooks/internal/failpoint"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/testenv"
)

func TestShardsRestartTogetherButHandOverOneAtATimeAlsoAfterACrash(t *testing.T) {
	t.Parallel()
	const shards = 7
	l := sharded(drivertest.NewLab(t), testenv.Redis(t), shards, shortNodeTimeout, make([]string, shards)...)
	f := l.Attach()
	defer f.ShowIfFailed()
	agent := f.Agents["redis-1"]
	f.Must(agent.Arm(t.Context(), failpoint.HandingOver, 2, "kill"))
	id, batches := f.RestartInBatches(l, func() {
		f.Timeout.Until(t, "the agent is killed", func() bool { return !agent.Running() })
		f.Replicas[0].Kill()
		f.Must(f.Replicas[0].Start(t.Context()))
		f.Must(agent.Start(t.Context()))
	})
	if elections, _ := l.Elections(t.Context()); len(batches) != 5 || elections != shards {
		t.Errorf("want batches of 1, 6, 3, 3 and 1 nodes, and %d elections; got %v and %d", shards, batches, elections)
	}
	var handOvers []record.Action
	for _, n := range f.RunNodes(id) {
		handOvers = append(handOvers, slices.DeleteFunc(n.Actions, func(a record.Action) bool { return a.Kind != record.ActionHandOver })...)
	}
	slices.SortFunc(handOvers, func(a, b record.Action) int { return a.StartTS.Compare(b.StartTS) })
	for i, next := range handOvers[1:] {
		if next.StartTS.Before(*handOvers[i].FinishTS) {
			t.Errorf("want one hand-over at a time; got %+v beside %+v", next, handOvers[i])
		}
	}
}
