package election

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptrace"
	"syscall"
	"time"

	"github.com/replicante-io/playbooks/internal/failpoint"
	"github.com/replicante-io/playbooks/internal/transport"
)

// PresencePath is where a replica serves Presence, below the URL that it advertises.
const PresencePath = "/presence"

// presenceTimeout is how long a peer may take to identify itself.
const presenceTimeout = 2 * time.Second

// pulse is the interval between heartbeats (empty lines) in a presence response.
const pulse = 500 * time.Millisecond

// presence is the first line of a presence response.
type presence struct {
	Instance string `json:"instance"`
	Pulses   bool   `json:"pulses,omitempty"` // always true; release 1 ignores the heartbeats without it
}

// Presence returns a handler that responds with this process's instance ID, and then sends heartbeats until the request's context
// ends. The caller thus notices a dead process immediately, and a dead machine soon. The server must not cancel these requests
// before Candidate.Run has returned.
func Presence(instance string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/x-ndjson")
		w.Header().Set("Cache-Control", "no-store")
		err := json.NewEncoder(w).Encode(presence{Instance: instance, Pulses: true})
		beat := time.NewTicker(pulse)
		defer beat.Stop()
		for err == nil && http.NewResponseController(w).Flush() == nil {
			select {
			case <-r.Context().Done():
				return
			case <-beat.C:
				_, err = io.WriteString(w, "\n")
			}
		}
	})
}

// evidence is the outcome of a presence call.
type evidence string

const (
	noEvidence   evidence = "no evidence"
	peerAnswered evidence = "it answered"
	portRefuses  evidence = "its port refuses connections"
	otherAnswers evidence = "another instance answers at its address"
	selfAnswers  evidence = "this process answers at its address"
	peerSilent   evidence = "it sends no heartbeats, and does not renew its lease"
)

// caller makes presence calls to one peer.
type caller struct {
	peer    peer
	own     string // the instance ID of this replica
	tls     *transport.Credentials
	silence time.Duration // how long heartbeats may be missing before the peer counts as silent
	address string        // the address at which the peer first answered; all later calls go there
}

// call asks the peer for its instance ID. If the expected instance responds, call blocks until the response ends.
func (c *caller) call(ctx context.Context) evidence {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	late := time.AfterFunc(presenceTimeout, cancel)
	defer late.Stop()
	var address string
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GotConn: func(c httptrace.GotConnInfo) { address = c.Conn.RemoteAddr().String() },
	})
	request, err := http.NewRequestWithContext(transport.ExpectController(ctx), http.MethodGet, c.peer.Advertise+PresencePath, nil)
	if err != nil {
		return noEvidence
	}
	answer, err := c.client().Do(request)
	if errors.Is(err, syscall.ECONNREFUSED) {
		return portRefuses
	}
	if err != nil {
		return noEvidence
	}
	defer func() { _ = answer.Body.Close() }()
	var who presence
	if answer.StatusCode != http.StatusOK || json.NewDecoder(io.LimitReader(answer.Body, 1<<10)).Decode(&who) != nil ||
		who.Instance == "" {
		return noEvidence
	}
	if who.Instance == c.own {
		return selfAnswers
	}
	if who.Instance != c.peer.Instance {
		return otherAnswers
	}
	if !late.Stop() {
		return noEvidence
	}
	c.address = address
	silent := time.AfterFunc(c.silence, cancel)
	for buffer := make([]byte, 64); err == nil; {
		if _, err = answer.Body.Read(buffer); err == nil {
			silent.Reset(c.silence)
		}
	}
	if !silent.Stop() {
		return peerSilent
	}
	return peerAnswered
}

// client returns an HTTP client for one call. If c.address is set, the client dials that address instead of the URL's host. It uses
// no proxy, because a proxy would respond even if the peer is dead.
func (c *caller) client() *http.Client {
	return transport.NewClient(transport.ClientConfig{
		Peer: failpoint.Replica, DialTimeout: presenceTimeout, NewConnections: true, Address: c.address, TLS: c.tls,
	})
}
