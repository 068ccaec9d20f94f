package handover

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/reason"
)

// This file asks the other servers and the other agents.

func (m *Member) ask(ctx context.Context, address string) (Peer, error) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	return m.Server.Ask(ctx, address)
}

// each calls do() concurrently for all items, and returns the results in their order.
func each[T, R any](items []T, do func(T) R) []R {
	results := make([]R, len(items))
	var working sync.WaitGroup
	for i, item := range items {
		working.Go(func() { results[i] = do(item) })
	}
	working.Wait()
	return results
}

// others describes the servers in the agent's file, without this node's own.
type others struct {
	addresses map[string]string // by Peer.ID
	own       []string          // the other addresses of this node's own server
	leader    string            // the address of one that leads, or ""
	silent    []silentServer
}

type silentServer struct {
	address string
	err     error
}

// askOthers queries all members. The list may have this node's own server under another address, which the record tells while that server is down.
func (m *Member) askOthers(ctx context.Context) others {
	type answer struct {
		Peer
		err error
	}
	addresses := append([]string{m.Address}, m.Members...)
	answers := each(addresses, func(address string) answer {
		peer, err := m.ask(ctx, address)
		return answer{peer, err}
	})
	r, _, _ := m.read()
	all, own := others{addresses: map[string]string{}}, answers[0]
	for i, a := range answers {
		switch address := addresses[i]; {
		case address == m.Address:
		case a.err == nil && own.err == nil && a.ID == own.ID, r.Phase.Open() && slices.Contains(r.OwnAt, address):
			all.own = append(all.own, address)
		case a.err != nil:
			all.silent = append(all.silent, silentServer{address, a.err})
		default:
			all.addresses[a.ID] = address
			if a.Leads {
				all.leader = address
			}
		}
	}
	return all
}

// mayBecomeWritable returns an error if a person may have promoted a member that does not answer, in the time since an event.
func (o others) mayBecomeWritable(r Record, since time.Time, command string) error {
	if len(o.silent) == 0 || r.Forced || time.Since(since).Abs() < oldAfter {
		return nil
	}
	var addresses []string
	for _, s := range o.silent {
		addresses = append(addresses, s.address)
	}
	return reason.Errorf("somebody may have promoted a member that does not answer: %s", strings.Join(addresses, ", ")).
		Advise("start that server. If it is off and will be rebuilt, run repliagent hand-over %s --others-are-off on %s", command, r.Move.Self)
}

// The kinds of requests between agents.
const (
	kindDescribe = "hand_over.describe"
	kindPrepare  = "begin.hand_over" // see wire.MemberOrderPrefix
	kindTakeOver = "hand_over.take_over"
	kindCallOff  = "hand_over.call_off"
	kindProgress = "hand_over.progress"
)

// Handles reports whether Member.Answer is the handler for a kind of request.
func Handles(kind string) bool { return kind == kindPrepare || strings.HasPrefix(kind, "hand_over.") }

// request is the body of all requests about one hand-over.
type request struct {
	ID       string `json:"id"`
	Move     *Move  `json:"move,omitempty"`     // for kindPrepare
	Position string `json:"position,omitempty"` // for kindTakeOver
}

// progress is the answer to a request. Its phase is empty if the agent has no record of that hand-over.
type progress struct {
	Phase   Phase    `json:"phase,omitempty"`
	Problem *Problem `json:"problem,omitempty"`
}

// declines reports whether the member has recorded that it will never take over.
func (p progress) declines() bool { return p.Phase == Cleaning || p.Phase == Declined }

// send sends a request to the agent of one node.
func (m *Member) send(ctx context.Context, timeout time.Duration, node, kind string, body request) (p progress, err error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	answers, err := m.Post(ctx, node, kind, body)
	switch {
	case err != nil:
	case len(answers) != 1:
		err = errors.New("the control plane does not know the node")
	case answers[0].Error != "":
		err = errors.New(answers[0].Error)
	default:
		err = json.Unmarshal(answers[0].Body, &p)
	}
	if err != nil {
		return p, fmt.Errorf("the agent of %s cannot be asked: %w", node, err)
	}
	return p, nil
}

// problemOf returns the *Problem in an error, or else the error as a passing problem.
func problemOf(err error) Problem {
	if p, is := errors.AsType[*Problem](err); is {
		return *p
	}
	why := reason.Of(err).Value()
	return Problem{Cause: why.Cause, Advice: why.Advice, Passing: true}
}

// on returns a member's problem as the others see it.
func (p Problem) on(node string) Problem {
	p.Cause = node + ": " + p.Cause
	return p
}
