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

// errStoreElsewhere ends the term of a leader that cannot reach the store while another replica can.
var errStoreElsewhere = errors.New("this replicore process cannot reach the primary store, but another replicore process can")

const (
	// After the store has been unavailable for storeElsewhereAfter, the leader checks whether another replica can reach it.
	// storeElsewhereEvery is the interval between these checks.
	storeElsewhereAfter = 5 * time.Second
	storeElsewhereEvery = 2 * time.Second
)

// stepDownForStore calls stepDown if this replica cannot reach the store while another replica is ready. It waits before stepping
// down, in case the store has only just recovered. If no replica can reach the store, this replica keeps leading, because it
// already has the runs in memory. stepDownForStore returns when ctx ends.
func (r *Replica) stepDownForStore(ctx context.Context, stepDown context.CancelCauseFunc) {
	peers := transport.NewClient(transport.ClientConfig{
		Peer: failpoint.Replica, DialTimeout: answerTimeout, Timeout: answerTimeout, NewConnections: true, TLS: r.config.Credentials.Peers,
	})
	ticker := time.NewTicker(storeElsewhereEvery)
	defer ticker.Stop()
	var readySince time.Time // when another replica was first seen ready during this outage; zero if none is ready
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
			// Do not step down yet. The store may be recovering, and may simply have answered the other replica first.
			readySince = time.Now()
		case time.Since(readySince) > answerTimeout:
			stepDown(fmt.Errorf("%w (replicore process %s)", errStoreElsewhere, others[at].Name))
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
