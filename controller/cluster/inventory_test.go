package cluster

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/replicante-io/playbooks/membership"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
	"github.com/replicante-io/playbooks/tests/storetest"
	"github.com/replicante-io/playbooks/tests/wait"
)

// forgettingStore runs a callback while a node is being forgotten.
type forgettingStore struct {
	store.Store
	forgetting func()
}

func (s forgettingStore) Write(ctx context.Context, write store.Write) error {
	err := s.Store.Write(ctx, write)
	s.forgetting()
	return err
}

// A node comes back just as the inventory is removing it.
func TestALiveNodeIsNeverForgotten(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	memory := storetest.NewMemory()
	if err := memory.Init(ctx); err != nil {
		t.Fatal(err)
	}
	term, err := memory.BeginTerm(ctx, 0)
	if err != nil {
		t.Fatal(err)
	}
	long := record.Now().Add(-100 * time.Hour)
	gone := record.Node{NodeID: "n", ClusterID: "c", AgentURL: "http://n", GoneTS: &long, Status: record.StatusUnreachable}
	if err := memory.SaveNodes(ctx, term.Term, []record.Node{gone}); err != nil {
		t.Fatal(err)
	}
	var v *Inventory
	back := make(chan struct{})
	v = NewInventory(InventoryConfig{
		Clock: record.StartClock(),
		Term:  term.Term, ForgetAfter: time.Hour, Concurrency: 1, Log: hclog.NewNullLogger(),
		Changed: func(string, bool, []record.Node, []string) {},
		Store: forgettingStore{memory, func() {
			key := membership.Change{Node: membership.Node{NodeID: "n", ClusterID: "c", AgentURL: "http://n"}}
			if err := v.Deliver(membership.Update{Changes: []membership.Change{key}}); err != nil {
				t.Error(err)
			}
			close(back)
		}},
	})
	if err := v.Load(ctx); err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 2)
	go func() { ended <- v.Expire(ctx, NewCapacity(v.Clock)) }()
	<-back
	go func() { ended <- v.Save(ctx) }()
	wait.Until(t, "the node is saved again", func() bool {
		node, err := memory.Node(ctx, record.NodeKey{Cluster: "c", Node: "n"})
		return err == nil && node.Present
	})
	if known := v.Known("c"); len(known) != 1 || !known[0].Present {
		t.Errorf("known: %+v", known)
	}
	cancel()
	for range 2 {
		if err := <-ended; err != nil {
			t.Error(err)
		}
	}
}

// slowStore blocks a save until the test releases it.
type slowStore struct {
	store.Store
	saving, goOn chan struct{}
}

func (s slowStore) SaveNodes(ctx context.Context, term int64, nodes []record.Node) error {
	s.saving <- struct{}{}
	<-s.goOn
	return s.Store.SaveNodes(ctx, term, nodes)
}

func TestANodeThatIsForgottenDuringASaveDoesNotComeBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		memory := storetest.NewMemory()
		if err := memory.Init(ctx); err != nil {
			t.Fatal(err)
		}
		term, err := memory.BeginTerm(ctx, 0)
		if err != nil {
			t.Fatal(err)
		}
		slow := slowStore{memory, make(chan struct{}), make(chan struct{})}
		v := NewInventory(InventoryConfig{Clock: record.StartClock(), Term: term.Term, Concurrency: 1, Log: hclog.NewNullLogger(), Store: slow,
			Changed: func(string, bool, []record.Node, []string) {}})
		saver := make(chan error)
		go func() { saver <- v.Save(ctx) }()
		node := membership.Node{NodeID: "n", ClusterID: "c", AgentURL: "http://n"}
		for _, gone := range []bool{false, true} {
			if err := v.Deliver(membership.Update{Changes: []membership.Change{{Node: node, Gone: gone}}}); err != nil {
				t.Fatal(err)
			}
			if <-slow.saving; !gone {
				slow.goOn <- struct{}{}
			}
		}
		forgotten := make(chan error)
		go func() { forgotten <- v.Forget(ctx, record.NodeKey{Cluster: "c", Node: "n"}, nil, nil) }()
		synctest.Wait()
		slow.goOn <- struct{}{}
		if err := <-forgotten; err != nil {
			t.Error(err)
		}
		time.Sleep(time.Second)
		if nodes, _, err := memory.Nodes(ctx, "c", store.Page{}); err != nil || len(nodes) != 0 {
			t.Errorf("the store has %v, %v", nodes, err)
		}
		cancel()
		if err := <-saver; err != nil {
			t.Error(err)
		}
	})
}
