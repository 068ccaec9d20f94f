package replica

import (
	"context"
	"errors"
	"time"

	"github.com/replicante-io/playbooks/store"
)

// storeUsableEvery is how often a leader checks that its store is usable. An idle leader would not notice otherwise.
const storeUsableEvery = 2 * time.Second

// stepDownForUnusableStore calls stepDown if the store becomes unusable, for example because its file was deleted or a permission
// was revoked. It returns when ctx ends.
func (r *Replica) stepDownForUnusableStore(ctx context.Context, stepDown context.CancelCauseFunc) {
	ticker := time.NewTicker(storeUsableEvery)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
		if err := r.store.Ping(ctx); errors.Is(err, store.ErrUnusable) {
			stepDown(err)
			return
		}
	}
}
