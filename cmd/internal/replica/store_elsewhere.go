package replica

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/election"
	"github.com/replicante-io/playbooks/internal/failpoint"
	"github.com/replicante-io/playbooks/internal/transport"
)

// errStoreElsewhere means that another replica reaches the store and this one does not, so that the other should lead.
var errStoreElsewhere = errors.New("the primary store answers another replica and not this one")

const (
	// storeElsewhereAfter is how long the store must have been unavailable before a leader asks the other replicas. storeElsewhereEvery is how
	// often it asks.
	storeElsewhereAfter = 5 * time.Second
	storeElsewhereEvery = 2 * time.Second
)

// stepDownForStore calls stepDown with errStoreElsewhere once this replica has lost the store for a while, and another candidate is ready.
// Both must last longer than this replica would need to notice that the store is back. If no other replica can use the store either, this one
// keeps leading, because it has the runs in memory. It returns when ctx ends.
func (r *Replica) stepDownForStore(ctx context.Context, stepDown context.CancelCauseFunc) {
	peers := transport.NewClient(transport.ClientConfig{
		Peer: failpoint.Replica, DialTimeout: answerTimeout, Timeout: answerTimeout, NewConnections: true, TLS: r.config.Credentials.Peers,
	})
	ticker := time.NewTicker(storeElsewhereEvery)
	defer ticker.Stop()
	var readySince time.Time // since when another replica has been ready while this one lacks the store; zero: none is
	for {
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
		if since, _ := r.monitor.Unavailable(); since.IsZero() || time.Since(since) < r.storeElsewhereAfter {
			readySince = time.Time{}
			continue
		}
		others := r.candidate.Others()
		at := slices.IndexFunc(others, func(other election.Leader) bool { return isReady(ctx, peers, other.Advertise) })
		switch {
		case at < 0:
			readySince = time.Time{}
		case readySince.IsZero():
			readySince = time.Now() // a store that recovers may answer the other replica first
		case time.Since(readySince) > answerTimeout:
			stepDown(fmt.Errorf("%w: it answers %s", errStoreElsewhere, others[at].Name))
			return
		}
	}
}

// isReady reports whether the replica at url is ready.
func isReady(ctx context.Context, peers *http.Client, url string) bool {
	request, err := http.NewRequestWithContext(transport.ExpectController(ctx), http.MethodGet, strings.TrimRight(url, "/")+"/readyz", nil)
	if err != nil {
		return false
	}
	answer, err := peers.Do(request)
	if err != nil {
		return false
	}
	_ = answer.Body.Close()
	return answer.StatusCode == http.StatusOK
}
