package api

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/election"
	"github.com/replicante-io/playbooks/internal/api/auth"
	"github.com/replicante-io/playbooks/internal/api/problem"
	"github.com/replicante-io/playbooks/internal/api/upload"
	"github.com/replicante-io/playbooks/internal/failpoint"
	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/record"
)

// maxAnswer is the maximum size in bytes of a response from another replica.
const maxAnswer = 64 << 20

// newLeaderClient creates the HTTP client for forwarded writes, with a short dial timeout.
func newLeaderClient(tls *transport.Credentials) *http.Client {
	return transport.NewClient(transport.ClientConfig{
		Peer: failpoint.Replica, DialTimeout: 2 * time.Second, HeaderTimeout: writeTimeout + 5*time.Second,
		IdlePerHost: 16, IdleTimeout: time.Minute, TLS: tls,
	})
}

// leaderFor returns the leader to forward a write to, or why the write cannot be forwarded.
func (l *leadership) leaderFor(r *http.Request) (election.Leader, *Failure) {
	if r.Header.Get(auth.HeaderForwarded) != "" {
		return election.Leader{}, errNotLeader
	}
	leader, known := l.Leader()
	if !known || leader.Advertise == "" || leader.Instance == l.Instance && l.Instance != "" {
		// This case includes a replica that has won the election but has not taken over yet.
		return leader, l.noLeader(r.Context())
	}
	return leader, nil
}

// forward sends a write to the leader without retrying, and copies the leader's response to w. If it fails, the failure tells the
// client whether the write may have been executed.
func (l *leadership) forward(w http.ResponseWriter, r *http.Request, body []byte, request record.Request) *Failure {
	leader, failure := l.leaderFor(r)
	if failure != nil {
		return failure
	}
	ctx, stop := l.whileLeads(r.Context(), leader)
	defer stop()
	forwarded, err := http.NewRequestWithContext(transport.ExpectController(ctx), r.Method,
		strings.TrimSuffix(leader.Advertise, "/")+r.URL.RequestURI(), bytes.NewReader(body))
	if err != nil {
		return problem.New(http.StatusServiceUnavailable, problem.CodeLeaderUnreachable,
			"the leader "+leader.Name+" advertises "+leader.Advertise+", which is not a valid URL: correct api.advertise there")
	}
	for _, name := range []string{"Content-Type", "Accept", "Prefer", headerKey} {
		if value := r.Header.Get(name); value != "" {
			forwarded.Header.Set(name, value)
		}
	}
	auth.PassOn(forwarded.Header, request.Caller, l.Name)
	forwarded.Header.Set(auth.HeaderRequestID, request.RequestID)
	forwarded.GetBody = nil // otherwise net/http may retry the write on its own

	answer, err := l.client.Do(forwarded)
	if err != nil {
		l.Log.Debug("forward failed", "leader", leader.Name, "path", r.URL.Path, "error", err)
		var dial *net.OpError
		if errors.As(err, &dial) && dial.Op == "dial" {
			return problem.New(http.StatusServiceUnavailable, problem.CodeLeaderUnreachable,
				"the leader "+leader.Name+" cannot be reached at "+leader.Advertise+": nothing was changed; try again in a moment")
		}
		return problem.ErrInDoubt
	}
	defer func() { _ = answer.Body.Close() }()
	content, err := transport.ReadAll(answer.Body, maxAnswer)
	if err != nil {
		return problem.ErrInDoubt
	}
	if failure := l.olderLeader(r, body, leader, answer.StatusCode, content); failure != nil {
		return failure
	}
	for _, name := range []string{"Content-Type", "Retry-After", "Allow"} {
		if value := answer.Header.Get(name); value != "" {
			w.Header().Set(name, value)
		}
	}
	w.WriteHeader(answer.StatusCode)
	_, _ = w.Write(content) // fails only if the client has disconnected
	return nil
}

// whileLeads returns a context that is cancelled when the given replica loses leadership, because a hung leader may never respond.
// Calling stop() cancels the context, and waits for the watching goroutine to exit.
func (l *leadership) whileLeads(ctx context.Context, leader election.Leader) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	if l.LeaderChanged == nil {
		return ctx, cancel
	}
	watched := make(chan struct{})
	go func() {
		defer close(watched)
		defer cancel()
		for {
			changed := l.LeaderChanged()
			if now, known := l.Leader(); !known || now.Instance != leader.Instance {
				return
			}
			select {
			case <-changed:
			case <-ctx.Done():
				return
			}
		}
	}()
	return ctx, func() {
		cancel()
		<-watched
	}
}

var errNotLeader = problem.New(http.StatusServiceUnavailable, problem.CodeNotLeader,
	"this replicore process is not the leader, and the request has been forwarded once already: try again in a moment")

// noLeader returns the failure to report when there is no leader. It includes the reasons why this replica is not ready, such as an
// etcd outage, because they probably also explain the missing leader.
func (l *leadership) noLeader(ctx context.Context) *Failure {
	more := ": try again in a moment"
	if reasons := slices.DeleteFunc(l.notReady(ctx), func(reason string) bool { return reason == NoLeaderKnown }); len(reasons) > 0 {
		more = ", and replicore process " + l.Name + " is not ready: " + strings.Join(reasons, "; ")
	}
	return problem.New(http.StatusServiceUnavailable, record.CodeNotLeading, "there is no leader at the moment"+more)
}

// olderLeader detects that a leader of another version has rejected an upload that this replica considers valid. It returns a
// failure that explains the version mismatch, or nil for any other response.
func (l *leadership) olderLeader(r *http.Request, body []byte, leader election.Leader, status int, answer []byte) *Failure {
	if status != http.StatusUnprocessableEntity || !isUpload(r) || leader.Version == l.Version {
		return nil
	}
	var refused Failure
	if err := json.Unmarshal(answer, &refused); err != nil || refused.Code != "invalid_playbook" {
		return nil
	}
	in := &upload.Input{File: r.URL.Query().Get("file"), ContentType: r.Header.Get("Content-Type"), RawBody: body}
	if _, err := l.uploads.Read(r.Context(), in); err != nil {
		return nil
	}
	return problem.Rejection(&record.RejectedError{Code: record.CodeUnknownFeature, Data: record.Document{"replicas": []any{versioned(leader)}}, Problems: refused.Problems})
}
