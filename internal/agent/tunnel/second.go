package tunnel

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/transport"
)

// Command output travels over a second connection, so that a slow reader cannot delay actions. The replica that wants the output
// sends the agent an invitation with a secret ticket. The agent dials the same address as for its tunnel. If a different replica
// accepts the connection, it proxies the connection to the inviting replica.

// maxSecondConns limits how many second connections (for command output) an agent may have open.
const maxSecondConns = 32

// roundTripSecond sends a request over a new second connection. Closing the response body closes that connection.
func (h *Hub) roundTripSecond(ctx context.Context, call *message) (*http.Response, error) {
	request, err := newRequest(ctx, call)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", wire.ErrNotSent, err)
	}
	conn, err := h.invite(ctx, call.address)
	if err != nil {
		return nil, err
	}
	client, err := transport.CallReversed(ctx, conn)
	var answer *http.Response
	if err == nil {
		answer, err = client.RoundTrip(request)
	}
	if err != nil {
		_ = conn.Close()
		return nil, err
	}
	answer.Body = struct {
		io.Reader
		io.Closer
	}{answer.Body, conn}
	return answer, nil
}

// invite asks an agent to open a second connection, and waits for it.
func (h *Hub) invite(ctx context.Context, to address) (*transport.Upgraded, error) {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	ticket, arrived := rand.Text(), make(chan *transport.Upgraded)
	h.mu.Lock()
	h.invited[ticket] = arrived
	h.mu.Unlock()
	defer h.redeem(ticket)
	body, _ := json.Marshal(invitation{Ticket: ticket, Instance: h.config.Instance}) // encoding strings cannot fail
	answer, err := h.call(ctx, &message{address: to, Method: http.MethodPost, Path: pathSecond, body: body})
	if err != nil {
		return nil, err
	}
	if answer.Status != http.StatusOK {
		return nil, fmt.Errorf("%w: the agent did not open a second connection: %.300q", wire.ErrNotSent, strings.TrimSpace(string(answer.body)))
	}
	select {
	case conn := <-arrived:
		return conn, nil
	case <-ctx.Done():
		return nil, fmt.Errorf("%w: its second connection has not arrived: %w", wire.ErrNotSent, ctx.Err())
	}
}

// redeem removes and returns the channel that waits for the connection with this ticket, or nil.
func (h *Hub) redeem(ticket string) chan<- *transport.Upgraded {
	h.mu.Lock()
	defer h.mu.Unlock()
	arrived := h.invited[ticket]
	delete(h.invited, ticket)
	return arrived
}

// AcceptSecond returns the handler for a second connection of an agent.
func (h *Hub) AcceptSecond(header http.Header) (transport.ServeUpgraded, error) {
	if err := h.checkRoom(); err != nil {
		return nil, err
	}
	ticket, instance := header.Get(headerTicket), header.Get(headerInstance)
	var serve transport.ServeUpgraded
	if instance == h.config.Instance {
		arrived := h.redeem(ticket)
		if arrived == nil {
			return nil, fmt.Errorf("%w: no request is waiting for this connection", transport.ErrBadUpgrade)
		}
		serve = func(_ context.Context, conn *transport.Upgraded) error {
			select {
			case arrived <- conn:
				<-conn.Closed()
			case <-time.After(stepTimeout):
			case <-conn.Closed():
			}
			return nil
		}
	} else {
		replica, known := h.replica(instance)
		if !known || header.Get(headerFrom) != "" {
			return nil, errors.New("the replicore process that waits for this connection is gone")
		}
		onward := http.Header{headerTicket: {ticket}, headerInstance: {instance}, headerFrom: {h.config.Instance}}
		serve = func(ctx context.Context, conn *transport.Upgraded) error {
			return h.proxyTo(ctx, conn, replica.Advertise, onward)
		}
	}
	return func(ctx context.Context, conn *transport.Upgraded) error {
		h.agents.Add(2) // count two connections, because this one may be proxied to another replica
		defer h.agents.Add(-2)
		defer func() { _ = conn.Close() }()
		defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
		return serve(ctx, conn)
	}, nil
}

// proxyTo proxies conn to the replica at url until either side closes.
func (h *Hub) proxyTo(ctx context.Context, conn *transport.Upgraded, url string, header http.Header) error {
	onward, err := transport.DialUpgrade(transport.ExpectController(ctx), h.client, upgradeURL(url), transport.ProtocolSecond, header)
	if err != nil {
		return fmt.Errorf("forward an agent's output connection to another replicore process: %w", err)
	}
	var copying sync.WaitGroup
	for _, pair := range [][2]*transport.Upgraded{{conn, onward}, {onward, conn}} {
		copying.Go(func() {
			_, _ = io.Copy(pair[0], pair[1]) // both ends notice a failure themselves
			_, _ = pair[0].Close(), pair[1].Close()
		})
	}
	copying.Wait()
	return nil
}

// dialSecond answers an invitation: it dials url, and serves the agent's API until the replica closes the connection.
func (d *Dialer) dialSecond(w http.ResponseWriter, r *http.Request, url string) {
	var invited invitation
	if err := json.NewDecoder(r.Body).Decode(&invited); err != nil {
		http.Error(w, "the invitation is not valid: "+err.Error(), http.StatusBadRequest)
		return
	}
	select {
	case d.secondConnSlots <- struct{}{}:
	default:
		http.Error(w, fmt.Sprintf("%d are open already", maxSecondConns), http.StatusServiceUnavailable)
		return
	}
	conn, err := transport.DialUpgrade(transport.ExpectController(r.Context()), d.client, upgradeURL(url), transport.ProtocolSecond,
		http.Header{headerTicket: {invited.Ticket}, headerInstance: {invited.Instance}})
	if err != nil {
		<-d.secondConnSlots
		http.Error(w, explainRefusal(url, err).Error(), http.StatusBadGateway)
		return
	}
	serve := func() {
		transport.ServeReversed(conn, d.config.Handler, d.config.MaxBody)
		select {
		case <-conn.Closed():
		case <-d.life.Done():
		}
		_ = conn.Close()
		<-d.secondConnSlots
	}
	started := d.start(serve)
	if !started {
		_ = conn.Close()
	}
}
