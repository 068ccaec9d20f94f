package replica

import (
	"context"
	"fmt"
	"time"

	"github.com/replicante-io/playbooks/election"
	"github.com/replicante-io/playbooks/internal/version"
)

// tooOld returns why this replica cannot run beside the other candidates, or nil. ahead is true if the process that is too old has entered
// the election before this one.
func (r *Replica) tooOld() (ahead bool, err error) {
	ahead = true
	for _, c := range r.candidate.All() {
		if c.Instance == r.instance {
			ahead = false
		} else if version.TooOld(c.Release, c.Version) {
			return ahead, tooOldError(c)
		}
	}
	return false, nil
}

func tooOldError(c election.Leader) error {
	return fmt.Errorf("replicore process %s (%s) is too old to run beside this version. Stop all replicore processes, upgrade them, and start them. "+
		"The store is kept", c.Name, c.Version)
}

// tooOldNotReady returns the reason if this replica is not ready because it has joined a process that is too old, and otherwise "".
func (r *Replica) tooOldNotReady() string {
	if ahead, err := r.tooOld(); ahead {
		return err.Error()
	}
	return ""
}

// refuseTooOld returns an error if this replica has joined a process that is too old, and nil when ctx ends. It first waits for the lease
// of that process, because the key of a killed process must not keep its successor from starting. A process that joins later is only
// logged: if this replica ended instead, the old one would lead.
func (r *Replica) refuseTooOld(ctx context.Context) error {
	var leaseOver <-chan time.Time
	logged := false
	for {
		changed := r.candidate.Changed()
		ahead, err := r.tooOld()
		if err != nil && !logged {
			r.log.Error(err.Error())
		}
		logged = err != nil
		if !ahead {
			leaseOver = nil
		} else if leaseOver == nil {
			leaseOver = time.After(2 * r.config.Etcd.LeaseTTL)
		}
		select {
		case <-changed:
		case <-leaseOver:
			return err
		case <-ctx.Done():
			return nil
		}
	}
}
