package replica

import (
	"context"
	"fmt"

	"github.com/replicante-io/playbooks/election"
)

// leader returns the current leader. An elected replica counts as leader only after it has begun its term.
func (r *Replica) leader() (election.Leader, bool) {
	leader, known := r.candidate.Leader()
	return leader, known && leader.Term > 0
}

// followLeaders tracks and logs changes of leader until ctx ends. After each change it checks whether the new leader has prepared
// the store. If so, this replica can skip the preparation when it takes over.
func (r *Replica) followLeaders(ctx context.Context) error {
	var last election.Leader
	for {
		changed := r.candidate.Changed()
		if leader, known := r.leader(); known && leader != last {
			last = leader
			r.history.previous.Store(&leader)
			if leader.Instance != r.instance {
				r.history.follows(leader)
				r.storePrepared.Store(r.checkStore(ctx))
				_ = r.checkInstallation(ctx) // checkInstallation logs the error, and /readyz reports it
			}
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil
		}
	}
}

// checkStore reports whether the store is prepared for this version.
func (r *Replica) checkStore(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, beginAttemptTimeout)
	defer cancel()
	problems, err := r.store.Check(ctx)
	return err == nil && len(problems) == 0
}

// maintainStore runs the store's background work until ctx ends.
func (r *Replica) maintainStore(ctx context.Context) error {
	if err := r.store.Maintain(ctx); err != nil && ctx.Err() == nil {
		return fmt.Errorf("maintain the primary store: %w", err)
	}
	return nil
}
