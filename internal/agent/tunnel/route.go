package tunnel

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/membership"
)

// route says where a node's tunnel is, according to the node's etcd key. The zero route means that the node has no tunnel.
type route struct {
	instance, journal string
	number            int64
}

func routeOf(n *membership.Node) route {
	if n.Connection == nil {
		return route{}
	}
	return route{instance: n.Connection.Instance, journal: n.JournalID, number: n.Connection.Number}
}

// routes caches the routes of all nodes while this replica watches their keys.
type routes struct {
	mu     sync.RWMutex
	byNode map[[2]string]route // nil while nothing is watched
}

// Follow updates the route cache from a membership update. From the first complete update until Unfollow, the hub routes requests
// without reading etcd.
func (h *Hub) Follow(update *membership.Update) {
	r := &h.routes
	r.mu.Lock()
	defer r.mu.Unlock()
	if update.Complete {
		r.byNode = map[[2]string]route{}
	}
	for i := range update.Changes {
		n := &update.Changes[i].Node
		if key := [2]string{n.ClusterID, n.NodeID}; n.Connection == nil {
			delete(r.byNode, key)
		} else if r.byNode != nil {
			r.byNode[key] = routeOf(n)
		}
	}
}

// Unfollow clears the route cache.
func (h *Hub) Unfollow() {
	h.routes.mu.Lock()
	defer h.routes.mu.Unlock()
	h.routes.byNode = nil
}

func (h *Hub) route(ctx context.Context, cluster, node string) (route, error) {
	h.routes.mu.RLock()
	found, followed := h.routes.byNode[[2]string{cluster, node}], h.routes.byNode != nil
	h.routes.mu.RUnlock()
	if followed {
		return found, nil
	}
	n, err := h.config.Relay.Read(ctx, cluster, node)
	return routeOf(&n), err
}

// Holder returns the name of the replica that holds the tunnel of a node. It returns "" if there is none, or if etcd does not answer at once.
func (h *Hub) Holder(ctx context.Context, cluster, node string) string {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	n, err := h.config.Relay.Read(ctx, cluster, node)
	if err != nil || n.Connection == nil {
		return ""
	}
	return n.Connection.Replica
}

// RoundTrip sends a request to the agent that the request's context names (see transport.ExpectNode). It never retries.
//
// The error is wire.ErrNotSent only if the agent definitely did not receive the request. It is wire.ErrCannotCall if the replica
// that holds the tunnel is at fault. The agent will then move to another replica.
func (h *Hub) RoundTrip(r *http.Request) (*http.Response, error) {
	ctx := r.Context()
	call := &message{Method: r.Method, Path: r.URL.RequestURI()}
	call.Cluster, call.Node = transport.ExpectedNode(ctx)
	if r.Body != nil {
		defer func() { _ = r.Body.Close() }()
		var err error
		// This limit cannot truncate a valid request, because the agent's own size limit is far lower.
		if call.body, err = io.ReadAll(io.LimitReader(r.Body, maxBody)); err != nil {
			return nil, fmt.Errorf("%w: %w", wire.ErrNotSent, err)
		}
	}
	if strings.HasSuffix(r.URL.Path, "/output") {
		return h.roundTripSecond(ctx, call)
	}
	answer, err := h.call(ctx, call)
	if err != nil {
		return nil, err
	}
	return &http.Response{
		Status: strconv.Itoa(answer.Status) + " " + http.StatusText(answer.Status), StatusCode: answer.Status, Header: http.Header{},
		Body: io.NopCloser(bytes.NewReader(answer.body)), ContentLength: int64(len(answer.body)), Request: r,
	}, nil
}

// call sends a request through the tunnel that the node's key names.
func (h *Hub) call(ctx context.Context, call *message) (*message, error) {
	route, err := h.route(ctx, call.Cluster, call.Node)
	if err != nil {
		return nil, fmt.Errorf("%w: %w: %w", wire.ErrNotSent, wire.ErrCannotCall, err)
	}
	call.Journal, call.Number = route.journal, route.number
	var answer *message
	if route.instance == "" {
		answer = &message{Error: "it has no connection to the control plane", NotSent: true}
	} else if route.instance == h.config.Instance {
		answer = h.exchange(ctx, call)
	} else if l := h.link(route.instance); l != nil {
		answer = l.exchange(ctx, call)
	} else {
		answer = &message{Error: "this replicore process stops", NotSent: true, Away: true}
	}
	if answer.Status != 0 {
		return answer, nil
	}
	err = errors.New(answer.Error)
	if !answer.NotSent && ctx.Err() != nil {
		err = ctx.Err()
	}
	if answer.Away {
		err = fmt.Errorf("%w: %w", wire.ErrCannotCall, err)
	}
	if answer.NotSent {
		err = fmt.Errorf("%w: %w", wire.ErrNotSent, err)
	}
	return nil, err
}
