package agent

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/google/uuid"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/output"
)

// This file carries the requests between the agents of a shard. See wire.MemberRequest.

// collectTimeout is how long a request waits for a leader to collect it.
const collectTimeout = 2 * time.Second

// errNoLeader is the error of a request that has certainly reached no other agent.
var errNoLeader = errors.New("no leader of the control plane has collected the request")

// outbox has the requests of this agent that have no answer yet.
type outbox struct {
	mu      sync.Mutex // no other lock is taken while mu is held
	waiting []*outgoing
	added   chan struct{} // closed when a request is added; may be nil
}

type outgoing struct {
	wire.MemberRequest
	session  string // of the last collector
	answered chan []wire.MemberAnswer
}

// AskMembers sends a request to the agent of another node, or to all others of the shard if the node is "". The context needs a deadline.
// After a change of leader, the request may arrive twice.
func (a *Agent) AskMembers(ctx context.Context, node, kind string, body any) ([]wire.MemberAnswer, error) {
	encoded, err := json.Marshal(body)
	if err != nil {
		return nil, err
	}
	deadline, _ := ctx.Deadline()
	request := &outgoing{answered: make(chan []wire.MemberAnswer, 1), MemberRequest: wire.MemberRequest{
		ID: uuid.NewString(), To: node, Kind: kind, Body: encoded, TimeoutMS: (time.Until(deadline) * 9 / 10).Milliseconds()}}
	a.outbox.add(request)
	defer a.outbox.remove(request)
	for uncollected := time.After(collectTimeout); ; {
		select {
		case answers := <-request.answered:
			return answers, nil
		case <-uncollected:
			if !a.outbox.wasCollected(request) {
				return nil, errNoLeader
			}
		case <-ctx.Done():
			return nil, fmt.Errorf("the control plane has not brought an answer: %w", ctx.Err())
		}
	}
}

func (o *outbox) add(request *outgoing) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.waiting = append(o.waiting, request)
	if o.added != nil {
		close(o.added)
		o.added = nil
	}
}

func (o *outbox) remove(request *outgoing) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.waiting = slices.DeleteFunc(o.waiting, func(other *outgoing) bool { return other == request })
}

func (o *outbox) wasCollected(request *outgoing) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return request.session != ""
}

// exchange delivers the answers of a poll, and returns the requests that its session has not got yet. The channel is closed at the next request.
func (o *outbox) exchange(poll wire.MemberPoll) (requests []wire.MemberRequest, added <-chan struct{}) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.waiting = slices.DeleteFunc(o.waiting, func(request *outgoing) bool {
		answers, answered := poll.Answers[request.ID]
		if answered {
			request.answered <- answers
		} else if poll.Session != "" && request.session != poll.Session {
			request.session, requests = poll.Session, append(requests, request.MemberRequest)
		}
		return answered
	})
	if o.added == nil {
		o.added = make(chan struct{})
	}
	return requests, o.added
}

// admitLeader rejects a request about members that comes from an earlier term.
func (a *Agent) admitLeader(metadata map[string]string) error {
	sender, err := readFence(metadata)
	if err != nil {
		return invalid("%s", err)
	}
	if a.cfg.AnswerMember == nil {
		return wire.ErrNotFound
	}
	a.change.Lock()
	defer a.change.Unlock()
	if !a.isOpen() {
		return errNotReady
	}
	return a.admit(sender)
}

func (a *Agent) postMemberPoll(w http.ResponseWriter, r *http.Request) error {
	var poll wire.MemberPoll
	wait, err := readWait(r)
	if err == nil {
		err = readBody(r, &poll)
	}
	if err == nil {
		err = a.admitLeader(poll.Metadata)
	}
	if err != nil {
		return err
	}
	requests, added := a.outbox.exchange(poll)
	if len(requests) == 0 && a.longPoll(r.Context(), added, wait) && r.Context().Err() == nil {
		if err := a.admitLeader(poll.Metadata); err != nil { // a deposed leader must not take a request from its successor
			return err
		}
		requests, _ = a.outbox.exchange(poll)
	}
	return answer(w, http.StatusOK, wire.MemberRequests{Requests: requests})
}

func (a *Agent) postMemberRequest(w http.ResponseWriter, r *http.Request) error {
	var delivery wire.MemberDelivery
	err := readBody(r, &delivery)
	if err == nil {
		err = a.admitLeader(delivery.Metadata)
	}
	if err != nil {
		return err
	}
	result := wire.MemberAnswer{Node: a.cfg.NodeID}
	body, err := a.cfg.AnswerMember(r.Context(), delivery.From, delivery.Kind, delivery.Body)
	if err == nil {
		result.Body, err = json.Marshal(body)
	}
	if err != nil {
		result.Error = validReason(err)
	}
	return answer(w, http.StatusOK, result)
}

// Busy reports whether an action is running or queued.
func (a *Agent) Busy() bool { return a.queued() > 0 }

// Recheck starts a status check soon, because the node's facts have changed.
func (a *Agent) Recheck() {
	a.facts.invalidate()
	a.facts.probeSoon()
}

// RunAside runs a configured command outside the queue and the journal, for work that must go on without its action. The output goes to the log.
func (a *Agent) RunAside(ctx context.Context, name string) error {
	setup := a.Setup()
	command, known := setup.Actions[name]
	if !known {
		return fmt.Errorf("this agent has no action %q", name)
	}
	if err := a.beginExec(0); err != nil {
		return err
	}
	defer a.workers.Done()
	if limit := command.Timeout; limit > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, limit, &timeoutError{limit})
		defer cancel()
	}
	result := a.exec(ctx, setup, wire.KindExternalPrefix+name, command)
	a.log.Info("action has run for a hand-over", "action", name, "stdout", output.LastLine(result.Stdout), "stderr", output.LastLine(result.Stderr))
	switch {
	case result.Error != nil:
		return fmt.Errorf("action %s: %s", name, result.Error.Message)
	case *result.ExitCode != 0:
		return fmt.Errorf("action %s has exited with status %d: %s", name, *result.ExitCode, cmp.Or(output.LastLine(result.Stderr), "it has printed no error"))
	}
	return nil
}
