package controller_test

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/replicante-io/playbooks/internal/api/live"
	"github.com/replicante-io/playbooks/record"
)

// shownNodes returns a run's node states as clients see them.
func shownNodes(t *testing.T, run *live.Run) map[string]record.NodeState {
	t.Helper()
	_, data, _ := strings.Cut(string(run.After(0).Text), "data: ")
	var snapshot struct{ States string }
	if err := json.Unmarshal([]byte(strings.TrimSpace(data)), &snapshot); err != nil {
		t.Fatal(err)
	}
	states, err := base64.StdEncoding.DecodeString(snapshot.States)
	if err != nil {
		t.Fatal(err)
	}
	grid, _, _ := run.Grid()
	nodes := map[string]record.NodeState{}
	for i, name := range grid.Nodes {
		nodes[name] = live.States[states[i]].State
	}
	return nodes
}

func TestWhoFollowsARunIsShownTheRightNodesAcrossLeaders(t *testing.T) {
	for seed := range seeds(10) {
		synctest.Test(t, func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 3))
			h := newInstallation(t, 12, slow)
			h.lead()
			id := h.start(record.Request{}, record.RunRequest{}).ID
			loads := 0
			runs := &live.Runs{Config: live.Config{
				Load: func(ctx context.Context, id string) (run record.Run, nodes []record.RunNode, after int64, err error) {
					loads++
					if run, err = h.store.Run(ctx, id); err == nil {
						nodes, err = h.store.RunNodeHeads(ctx, id)
					}
					return run, nodes, run.Seq, err
				},
				Run: h.store.Run, Follow: h.store.Follow, Head: func(run record.Run) any { return run.State },
			}}
			shown, err := runs.Join(t.Context(), id)
			if err != nil {
				t.Fatal(err)
			}
			defer runs.Leave(shown)
			compare := func() {
				t.Helper()
				time.Sleep(time.Second) // wait for the last update
				nodes, err := h.store.RunNodeHeads(t.Context(), id)
				if err != nil {
					t.Fatal(err)
				}
				is := shownNodes(t, shown)
				for _, n := range nodes {
					if is[n.Node] != n.State || len(is) != len(nodes) {
						t.Fatalf("seed %d: %s is %s; it is shown as %s", seed, n.Node, n.State, is[n.Node])
					}
				}
			}
			for range 4 {
				time.Sleep(time.Duration(random.IntN(700)) * time.Millisecond)
				h.kill()
				compare()
				h.lead()
			}
			defer h.kill()
			h.await(id, record.RunDone)
			compare()
			if loads != 1 {
				t.Errorf("all nodes were read %d times", loads)
			}
		})
	}
}
