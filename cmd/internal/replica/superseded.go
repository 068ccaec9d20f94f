package replica

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/replicante-io/playbooks/internal/api"
	"github.com/replicante-io/playbooks/internal/retry"
	"github.com/replicante-io/playbooks/store"
)

// Two lost machines that come back after a restore have a majority of the former etcd and MongoDB, and the agents still trust them. An
// agent refuses their term only once it has had an action of the new control plane. So each process of replicore apply asks the other
// machines for their leader. A term that no election could have reached reveals the restore: see store.RestoreJump.

var errSuperseded = errors.New("the store has been restored on other machines, so this machine no longer belongs to the control plane")

const supersededEvery = 2 * time.Second

// askOtherMachines notes the highest term of a leader that another machine names.
func (r *Replica) askOtherMachines(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	servers := Servers(&r.config.Core)[1:]
	terms := make([]int64, len(servers))
	var asking sync.WaitGroup
	for i, server := range servers {
		asking.Go(func() {
			leader, _ := api.AskLeader(ctx, r.peers, r.config.Name, server) // a machine that is down says nothing
			terms[i] = leader.Term
		})
	}
	asking.Wait()
	for _, term := range terms {
		r.termElsewhere.Store(max(r.termElsewhere.Load(), term))
	}
}

// checkNotSuperseded compares the term that the other machines have named with a later reading of the store's.
func checkNotSuperseded(elsewhere, own int64) error {
	if elsewhere-own <= store.MaxTermRaise {
		return nil
	}
	return fmt.Errorf("%w: they have term %d, and its store has term %d. To use this machine again, purge replicante-core here, and replace a machine with it",
		errSuperseded, elsewhere, own)
}

// watchOtherMachines fails once the process is superseded, and returns nil when ctx ends.
func (r *Replica) watchOtherMachines(ctx context.Context) error {
	if !HasAppliedStore(&r.config.Core) {
		return nil
	}
	for own := int64(0); ; r.askOtherMachines(ctx) {
		if elsewhere := r.termElsewhere.Load(); checkNotSuperseded(elsewhere, own) != nil {
			if term, err := r.store.Term(ctx); err == nil {
				own = term.Term
				if err := checkNotSuperseded(elsewhere, own); err != nil {
					return err
				}
			}
		}
		if !retry.Sleep(ctx, supersededEvery) {
			return nil
		}
	}
}
