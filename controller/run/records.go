package run

import (
	"slices"

	"github.com/replicante-io/playbooks/record"
)

// Records returns the run and its node records as of the same commit. The nodes must not be changed.
func (r *Runner) Records() (record.Run, []record.RunNode) {
	r.committed.mu.Lock()
	defer r.committed.mu.Unlock()
	return Snapshot(r.committed.run), slices.Clone(r.committed.nodes)
}
