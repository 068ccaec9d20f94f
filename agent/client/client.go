// Package client calls the HTTP API of agents.
//
// Its errors distinguish a request that was never sent (wire.ErrNotSent), a rejection by the agent (wire.ErrExists,
// wire.ErrRejected, *wire.Fenced), and an unknown action ID (wire.ErrNotFound). After any other error, the agent may or may not have
// acted. The client never retries a request that may have been sent, even in part, and follows no redirects.
//
// If a third-party agent reports an action's error in a known format, the client converts it to a wire.Error.
package client

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/failpoint"
	"github.com/replicante-io/playbooks/internal/jsonkeys"
	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/record"
)

// Config says how to connect to agents. The zero value is valid.
type Config struct {
	// DialTimeout is the timeout for opening a connection, 5 s by default. All other timeouts come from the caller's context.
	DialTimeout time.Duration
	// IdlePerHost limits the idle connections to one host and port. Many agents may share that address. The default is 256.
	IdlePerHost int
	// PerHost limits the connections to one host and port, or is 0 for no limit. Each long-polling Get occupies a connection.
	PerHost int
	// Agents limits the number of agents whose connections are kept open. A TLS connection takes about 40 KiB. The default is
	// 10,000, or half the file descriptor limit if that is lower. Requests to further agents each open a new connection.
	Agents int
	// IdleTimeout is how long an idle connection stays open. The default is 90 s.
	IdleTimeout time.Duration
	// TLS verifies that an agent belongs to the expected node. If it is nil, agents are not authenticated.
	TLS *transport.Credentials
}

// maxRejection limits the size of an error response. maxQuote limits how much of a response an error message quotes.
const (
	maxRejection = 64 << 10
	maxQuote     = 300
)

// Client calls any number of agents. It is safe for concurrent use.
type Client struct {
	http    *http.Client
	tunnels http.RoundTripper
	refuse  func(cluster, node string) error
}

// New returns a client. It does not open any connection yet.
func New(cfg Config) *Client {
	if cfg.DialTimeout <= 0 {
		cfg.DialTimeout = 5 * time.Second
	}
	if cfg.IdlePerHost <= 0 {
		cfg.IdlePerHost = 256
	}
	if cfg.Agents <= 0 {
		cfg.Agents = max(1, min(10_000, transport.MaxDescriptors()/2))
	}
	if cfg.IdleTimeout <= 0 {
		cfg.IdleTimeout = 90 * time.Second
	}
	client := transport.NewClient(transport.ClientConfig{
		Peer: failpoint.Agents, DialTimeout: cfg.DialTimeout,
		IdlePerHost: cfg.IdlePerHost, PerHost: cfg.PerHost, Servers: cfg.Agents, IdleTimeout: cfg.IdleTimeout,
		KeepSpare: true, TLS: cfg.TLS,
	})
	return &Client{http: client}
}

// Through returns a client that shares c's connections, and uses the tunnels argument to reach agents without a port. That transport
// must return wire.ErrNotSent if no part of a request was sent.
func (c *Client) Through(tunnels http.RoundTripper) *Client {
	return &Client{http: c.http, tunnels: tunnels, refuse: c.refuse}
}

// Refusing returns a client that shares c's connections, and calls refuse() before each request. If refuse() returns an error, the
// request fails with that error and wire.ErrNotSent.
func (c *Client) Refusing(refuse func(cluster, node string) error) *Client {
	return &Client{http: c.http, tunnels: c.tunnels, refuse: refuse}
}

// Departed reports whether the replicore process with this instance ID is gone, and whether the agents whose tunnels it held should have
// moved by now. Both results are false unless the transport given to Through has the same method.
func (c *Client) Departed(instance string) (gone, overdue bool) {
	if hub, ok := c.tunnels.(interface{ Departed(string) (bool, bool) }); ok {
		return hub.Departed(instance)
	}
	return false, false
}

// Close drops the idle connections.
func (c *Client) Close() { c.http.CloseIdleConnections() }

// Post sends an action to an agent. A nil error means that the agent has accepted it. If the action ends within the wait duration,
// Post returns the finished action. Otherwise, or if the agent does not support waiting, the returned action has no phase.
func (c *Client) Post(ctx context.Context, agent wire.Agent, action wire.ActionRequest, wait time.Duration) (wire.Action, error) {
	var answer wire.Action
	err := c.do(ctx, agent, http.MethodPost, []string{"action"}, waitQuery(wait), action, &answer)
	answer.State.Error = withMessage(answer.State.Error)
	if err == nil && !strings.EqualFold(answer.ID, action.ID) {
		err = fmt.Errorf("agent %s answered with action %q for action %s", agent.URL, quote(answer.ID), action.ID)
	}
	return answer, err
}

// Get reads the state of an action. It blocks until the action ends or the wait duration has passed. An agent that does not support
// waiting responds immediately.
func (c *Client) Get(ctx context.Context, agent wire.Agent, id string, wait time.Duration) (wire.Action, error) {
	var action wire.Action
	err := c.do(ctx, agent, http.MethodGet, []string{"action", id}, waitQuery(wait), nil, &action)
	action.State.Error = withMessage(action.State.Error)
	if err == nil && !strings.EqualFold(action.ID, id) {
		err = fmt.Errorf("agent %s answered with action %q for action %s", agent.URL, quote(action.ID), id)
	}
	return action, err
}

func waitQuery(wait time.Duration) string {
	if wait <= 0 {
		return ""
	}
	return "wait=" + wait.String()
}

// Cancel prevents an action from starting. If request.Kill is set, it also stops a running action.
func (c *Client) Cancel(ctx context.Context, agent wire.Agent, id string, request wire.CancelRequest) (wire.CancelAnswer, error) {
	var answer wire.CancelAnswer
	err := c.do(ctx, agent, http.MethodPost, []string{"action", id, "cancel"}, "", request, &answer)
	answer.State.Error = withMessage(answer.State.Error)
	if err == nil && !strings.EqualFold(answer.ID, id) {
		err = fmt.Errorf("agent %s answered with action %q for the cancel of action %s", agent.URL, quote(answer.ID), id)
	}
	return answer, err
}

// Exec runs a read-only command on the node. It returns wire.ErrCannotExec for third-party agents that lack it.
func (c *Client) Exec(ctx context.Context, agent wire.Agent, request wire.ExecRequest) (wire.ExecAnswer, error) {
	var answer wire.ExecAnswer
	err := c.do(ctx, agent, http.MethodPost, []string{"exec"}, "", request, &answer)
	return answer, err
}

// NodeInfo reads the facts of the node.
func (c *Client) NodeInfo(ctx context.Context, agent wire.Agent) (wire.NodeInfo, error) {
	var info wire.NodeInfo
	query := ""
	if age := wire.MaxAge(ctx); age < wire.MaxFactAge {
		query = fmt.Sprintf("max_age=%dms", age.Milliseconds())
	}
	err := c.do(ctx, agent, http.MethodGet, []string{"info", "node"}, query, nil, &info)
	return info, err
}

// ActionsInfo reads the action kinds that the agent supports. Third-party agents respond with 404.
func (c *Client) ActionsInfo(ctx context.Context, agent wire.Agent) (wire.ActionsInfo, error) {
	var info wire.ActionsInfo
	err := c.do(ctx, agent, http.MethodGet, []string{"info", "actions"}, "", nil, &info)
	return info, err
}

// DigestsInfo reads the digests of the given action kinds. Third-party agents may respond with 404.
func (c *Client) DigestsInfo(ctx context.Context, agent wire.Agent, kinds []string) (wire.DigestsInfo, error) {
	var info wire.DigestsInfo
	err := c.do(ctx, agent, http.MethodGet, []string{"info", "digests"}, url.Values{"kind": kinds}.Encode(), nil, &info)
	return info, err
}

// RestartInfoAfter asks what a restart would do to the node's datastore. The argument shown, which may be nil, has the unpredicted changes
// that other nodes had after their restarts. Agents without record.FeatureStartCheck respond with 404.
func (c *Client) RestartInfoAfter(ctx context.Context, agent wire.Agent, shown []record.UnpredictedChange) (record.StartReport, error) {
	return c.restartInfo(ctx, agent, shown, url.Values{})
}

// RestartInfoInPlace is RestartInfoAfter for a stop that no hand-over precedes, such as by a user's command.
func (c *Client) RestartInfoInPlace(ctx context.Context, agent wire.Agent, shown []record.UnpredictedChange) (record.StartReport, error) {
	return c.restartInfo(ctx, agent, shown, url.Values{"in_place": {"true"}})
}

func (c *Client) restartInfo(ctx context.Context, agent wire.Agent, shown []record.UnpredictedChange, query url.Values) (record.StartReport, error) {
	if len(shown) > 0 {
		list, _ := json.Marshal(shown) // these field types always encode
		query.Set("unpredicted", string(list))
	}
	var report record.StartReport
	err := c.do(ctx, agent, http.MethodGet, []string{"info", "restart"}, query.Encode(), nil, &report)
	return report, err
}

// SeriesInfo asks whether the node's datastore can be upgraded between two release series. Agents without record.FeatureSeries respond
// with 404.
func (c *Client) SeriesInfo(ctx context.Context, agent wire.Agent, from, to string) (record.SeriesCheck, error) {
	var check record.SeriesCheck
	err := c.do(ctx, agent, http.MethodGet, []string{"info", "series"}, url.Values{"from": {from}, "to": {to}}.Encode(), nil, &check)
	return check, err
}

// SettingsInfo reads the settings of the node's datastore. Agents without record.FeatureSettings respond with 404.
func (c *Client) SettingsInfo(ctx context.Context, agent wire.Agent) (record.Settings, error) {
	var settings record.Settings
	err := c.do(ctx, agent, http.MethodGet, []string{"info", "settings"}, "", nil, &settings)
	return settings, err
}

// AcceptMissedWrites ends the node's record.ReasonMissedWrites, and reports whether it had that reason. Only an agent that reports the
// reason needs this route.
func (c *Client) AcceptMissedWrites(ctx context.Context, agent wire.Agent) (bool, error) {
	var answer struct {
		Accepted bool `json:"accepted"`
	}
	err := c.do(ctx, agent, http.MethodPost, []string{"accept"}, "", struct{}{}, &answer)
	return answer.Accepted, err
}

// PollMembers delivers answers to an agent, and returns its requests to other agents. It waits for a request up to the given time.
func (c *Client) PollMembers(ctx context.Context, agent wire.Agent, poll wire.MemberPoll, wait time.Duration) ([]wire.MemberRequest, error) {
	var answer wire.MemberRequests
	err := c.do(ctx, agent, http.MethodPost, []string{"members", "poll"}, waitQuery(wait), poll, &answer)
	return answer.Requests, err
}

// AskMember forwards a request of another agent.
func (c *Client) AskMember(ctx context.Context, agent wire.Agent, delivery wire.MemberDelivery) (wire.MemberAnswer, error) {
	var answer wire.MemberAnswer
	err := c.do(ctx, agent, http.MethodPost, []string{"members", "request"}, "", delivery, &answer)
	return answer, err
}

// StoreInfo reads the facts of the node's datastore.
func (c *Client) StoreInfo(ctx context.Context, agent wire.Agent) (wire.StoreInfo, error) {
	var info wire.StoreInfo
	err := c.do(ctx, agent, http.MethodGet, []string{"info", "store"}, "", nil, &info)
	return info, err
}

// ShardsInfo reads the shards of the node.
func (c *Client) ShardsInfo(ctx context.Context, agent wire.Agent) (wire.ShardsInfo, error) {
	var info wire.ShardsInfo
	err := c.do(ctx, agent, http.MethodGet, []string{"info", "shards"}, "", nil, &info)
	return info, err
}

func (c *Client) do(ctx context.Context, agent wire.Agent, method string, path []string, query string, body, into any) error {
	at := func() string { return where(agent.URL, path) }
	if err := wire.CheckURL(agent.URL); err != nil {
		return fmt.Errorf("%w: %w: %w", wire.ErrNotSent, wire.ErrBadURL, err)
	}
	if c.refuse != nil {
		if err := c.refuse(agent.Cluster, agent.Node); err != nil {
			return fmt.Errorf("%w: %w", wire.ErrNotSent, err)
		}
	}
	var content io.Reader
	if body != nil {
		raw, err := json.Marshal(body)
		if err != nil {
			return fmt.Errorf("%w: %w (%s)", wire.ErrNotSent, err, at())
		}
		content = bytes.NewReader(raw)
	}
	request, err := http.NewRequestWithContext(transport.ExpectNode(ctx, agent.Cluster, agent.Node), method, locate(agent.URL, path, query), content)
	if err != nil {
		return fmt.Errorf("%w: %w (%s)", wire.ErrNotSent, err, at())
	}
	if body != nil {
		request.Header.Set("Content-Type", "application/json")
	}
	response, err := c.send(agent, request)
	if err != nil {
		return fmt.Errorf("%w (%s)", err, at())
	}
	defer response.Body.Close()
	if response.StatusCode/100 != 2 {
		return fmt.Errorf("%w (%s)", rejection(request, response, path), at())
	}
	raw, err := transport.ReadAll(response.Body, wire.MaxAnswer)
	if err != nil {
		return fmt.Errorf("read the answer: %w (%s)", err, at())
	}
	if path[0] == "info" { // action payloads are validated later, when the action's result is reported
		if !utf8.Valid(raw) {
			return fmt.Errorf("the answer %q is not UTF-8 (%s)", quote(string(raw)), at())
		}
		if err := jsonkeys.Check(raw); err != nil {
			return fmt.Errorf("the answer is not valid: %w (%s)", err, at())
		}
	}
	decoder := json.NewDecoder(bytes.NewReader(raw))
	decoder.UseNumber() // keep integer attributes as integers
	if err := decoder.Decode(into); err != nil {
		return fmt.Errorf("read the answer %q: %w (%s)", quote(string(raw)), err, at())
	}
	return nil
}

// send sends a request to an agent, directly or through its tunnel. It returns wire.ErrNotSent if no part of the request was sent.
func (c *Client) send(agent wire.Agent, request *http.Request) (*http.Response, error) {
	if agent.URL == wire.NoPort {
		if c.tunnels == nil {
			return nil, fmt.Errorf("%w: it has no port", wire.ErrNotSent)
		}
		return c.tunnels.RoundTrip(request)
	}
	// Track whether a connection was established. Without a connection, no part of the request can have been sent.
	var connected atomic.Bool
	trace := &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }}
	response, err := c.http.Do(request.WithContext(httptrace.WithClientTrace(request.Context(), trace)))
	if err == nil {
		return response, nil
	}
	if wrapped := new(url.Error); errors.As(err, &wrapped) {
		err = wrapped.Err // drop the method and the URL, because the caller adds them
	}
	if transport.IsNoDescriptors(err) {
		c.http.CloseIdleConnections() // free descriptors for the next requests
		err = fmt.Errorf("%w: %w", wire.ErrCannotCall, err)
	}
	if !connected.Load() {
		err = fmt.Errorf("%w: %w", wire.ErrNotSent, err)
	}
	return nil, err
}

// where describes the target of a request for an error message. It returns the agent's URL, and adds the API path unless the request
// concerns an action.
func where(agentURL string, path []string) string {
	if agentURL == wire.NoPort {
		return "the agent dials out"
	}
	name := strings.TrimRight(agentURL, "/")
	if path[0] == "action" {
		return name
	}
	return name + wire.Base + "/" + strings.Join(path, "/")
}

// locate builds the URL of an API endpoint. agentURL may already contain a path.
func locate(agentURL string, path []string, query string) string {
	if end := strings.IndexAny(agentURL, "?#"); end >= 0 {
		agentURL = agentURL[:end]
	}
	var target strings.Builder
	target.Grow(len(agentURL) + 96)
	target.WriteString(strings.TrimRight(agentURL, "/"))
	target.WriteString(wire.Base)
	for _, element := range path {
		target.WriteByte('/')
		target.WriteString(url.PathEscape(element))
	}
	if query != "" {
		target.WriteByte('?')
		target.WriteString(query)
	}
	return target.String()
}

// rejection converts a non-2xx response to an error. If the protocol does not define the response, the error names the request.
func rejection(request *http.Request, response *http.Response, path []string) error {
	raw, err := transport.ReadAll(response.Body, maxRejection)
	if err != nil {
		return fmt.Errorf("status %s, and its body cannot be read: %w", response.Status, err)
	}
	reason := reasonOf(raw)
	switch response.StatusCode {
	case http.StatusPreconditionFailed:
		fenced := &wire.Fenced{}
		if json.Unmarshal(raw, fenced) == nil && fenced.Reason != "" {
			return fenced
		}
	case http.StatusBadRequest:
		return &wire.RejectedError{Reason: reason}
	case http.StatusConflict:
		return wire.ErrExists
	case http.StatusNotFound:
		// An agent's 404 has no body. A 404 with a body comes from a proxy or from some other server.
		if path[0] == "action" && len(path) > 1 && len(raw) == 0 {
			return wire.ErrNotFound
		}
	}
	lacks := map[string]error{"cancel": wire.ErrCannotStop, "exec": wire.ErrCannotExec}[path[len(path)-1]]
	if lacks != nil && slices.Contains([]int{http.StatusNotFound, http.StatusMethodNotAllowed, http.StatusNotImplemented}, response.StatusCode) {
		return fmt.Errorf("%w: status %s: %s", lacks, response.Status, reason)
	}
	return fmt.Errorf("status %s for %s %s: %s", response.Status, request.Method, request.URL.RequestURI(), reason)
}

// reasonOf extracts the reason from the body of an error response.
func reasonOf(raw []byte) string {
	if message := messageOf(raw); message != "" {
		return quote(message)
	}
	if text := strings.TrimSpace(string(raw)); text != "" {
		return quote(text)
	}
	return "the answer is empty"
}

// quote truncates text from an agent for use in an error message.
func quote(text string) string {
	text = strings.ToValidUTF8(text, "\uFFFD")
	if len(text) > maxQuote {
		return strings.ToValidUTF8(text[:maxQuote], "") + "…"
	}
	return text
}
