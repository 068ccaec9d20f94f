// Package client calls the API of a control plane.
//
// The client sends a call to one server (a replica). It moves on to the next server if the connection is refused, the request times
// out, or the server reports that it is unavailable. It keeps retrying until the timeout Config.Patience expires. Writes are retried
// too, which is safe because each write has an Idempotency-Key.
package client

import (
	"bytes"
	"context"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"mime"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/google/uuid"
	"github.com/hashicorp/go-hclog"

	"github.com/replicante-io/playbooks/internal/retry"
	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/internal/version"
	"github.com/replicante-io/playbooks/record"
)

// ErrNoServer means that no server could answer. A write may have been carried out.
var ErrNoServer = errors.New("no server could answer")

// Error is an error response from the API.
type Error struct {
	Status   int       `json:"status"`
	Code     string    `json:"code"`
	Message  string    `json:"detail"`
	Problems []Problem `json:"problems"`
	TooOld   bool      `json:"-"` // true if the replica's version does not support this call
	// Also has the codes of the further reasons that refuse a start or a hold.
	Also []string `json:"also,omitempty"`
	// Explanation is the message split into headline, cause and advice. It is set only for rejected starts and commands.
	Explanation *record.Explanation `json:"explanation,omitempty"`
}

func (e *Error) Error() string { return e.Message }

// Problem is one mistake in a document, with its position.
type Problem struct {
	File    string `json:"file"`
	Line    int    `json:"line"`
	Column  int    `json:"column"`
	Path    string `json:"path"`
	Code    string `json:"code"`
	Message string `json:"message"`
}

// Config says which servers are called, and how.
type Config struct {
	Servers []string // URLs; the default scheme is https if TLS is set, and http otherwise
	// TLS holds the root certificates for verifying the servers. If it is nil, the system roots are used.
	TLS   *transport.Credentials
	Token string // bearer token, if any
	// Version is the calling program's version. If it is set, the client refuses servers that are too old.
	Version string
	// Direct ignores the proxy settings in the environment.
	Direct bool
	// Patience is the total time for which a call is retried. The default is 45s. If every server refuses the connection, the client
	// gives up after Patience/20. An interrupted stream is retried for 4*Patience.
	Patience time.Duration
	// Interrupted is called with the reason when a stream is interrupted, and with nil when the stream resumes. It is optional.
	Interrupted func(error)
	// Waiting is called with a human-readable message when a stream stalls because the control plane's store is unavailable, and
	// with "" when the store is back. It is optional.
	Waiting func(string)
	// Delayed is called once if no server has answered a call within Patience/15. It gets the last error and the time left for
	// retries. It is optional.
	Delayed func(reason error, left time.Duration)
	Log     hclog.Logger
}

// attemptTimeout limits one request to one server, so that the client can move on from a hung server. If there are several servers,
// the first request to each uses the shorter firstAttemptTimeout.
const (
	firstAttemptTimeout = 5 * time.Second
	attemptTimeout      = 15 * time.Second
)

const basePath = "/api/v1"

// maxAnswer is the maximum size of a response in bytes.
const maxAnswer = 256 << 20

// Client calls a control plane. It is safe for concurrent use.
type Client struct {
	Config
	http      *http.Client
	current   atomic.Int64 // the index of the server that responded last
	supported sync.Map     // the servers that are known not to be too old
}

// New validates the server addresses and returns a client. It does not connect yet.
func New(config Config) (*Client, error) {
	if config.Log == nil {
		config.Log = hclog.NewNullLogger()
	}
	if config.Patience == 0 {
		config.Patience = 45 * time.Second
	}
	scheme := "http://"
	if config.TLS != nil {
		scheme = "https://"
	}
	servers := []string{}
	for _, name := range config.Servers {
		name = strings.TrimSpace(name)
		if name == "" {
			continue
		}
		if !strings.Contains(name, "://") {
			name = scheme + name
		}
		parsed, err := url.Parse(name)
		if err != nil || parsed.Host == "" || parsed.Scheme != "http" && parsed.Scheme != "https" {
			return nil, fmt.Errorf("%q is not the address of a server: write it like http://core-1:16016", name)
		}
		servers = append(servers, strings.TrimRight(name, "/"))
	}
	if len(servers) == 0 {
		return nil, errors.New("no server is given: give an address like http://core-1:16016")
	}
	config.Servers = servers
	return &Client{Config: config, http: transport.NewClient(transport.ClientConfig{
		DialTimeout: 3 * time.Second, Idle: 100, IdlePerHost: 2, IdleTimeout: 90 * time.Second, ForPeople: true, Direct: config.Direct, TLS: config.TLS,
	})}, nil
}

// request describes a call, independent of the server that it is sent to.
type request struct {
	method, path string
	query        url.Values
	body         []byte
	contentType  string
	key          string
	prefer       string
	timeout      time.Duration // the timeout of each attempt, or 0 for the default
	// want lists the JSON keys that the response must have. If the list is empty, the response must be 204 No Content.
	want    []string
	anyKeys bool // true if the response is a JSON object although want is empty
	outside bool // true if the path is outside /api/v1 and needs no token
}

// get reads one object. The argument want lists the JSON keys that the response must have.
func get[T any](ctx context.Context, c *Client, path string, query url.Values, want ...string) (answer T, err error) {
	err = c.call(ctx, request{method: http.MethodGet, path: path, query: query, want: want}, &answer)
	return answer, err
}

// post sends a write with a new idempotency key, so that the write takes effect only once even if it is retried.
func post[T any](ctx context.Context, c *Client, r request, path string, body any) (T, error) {
	r.key = uuid.NewString()
	return ask[T](ctx, c, r, path, body)
}

// ask sends a POST request with the options in r. The body is encoded as JSON, and may be nil.
func ask[T any](ctx context.Context, c *Client, r request, path string, body any) (answer T, err error) {
	r.method, r.path = http.MethodPost, path
	if body != nil {
		r.contentType = transport.MediaTypeJSON
		if r.body, err = json.Marshal(body); err != nil {
			return answer, fmt.Errorf("encode the request: %w", err)
		}
	}
	err = c.call(ctx, r, &answer)
	return answer, err
}

func (c *Client) send(ctx context.Context, server string, r request, headers http.Header) (*http.Response, error) {
	target := server + basePath + r.path
	if r.outside {
		target = server + r.path
	}
	if len(r.query) > 0 {
		target += "?" + r.query.Encode()
	}
	call, err := http.NewRequestWithContext(ctx, r.method, target, bytes.NewReader(r.body))
	if err != nil {
		return nil, err
	}
	maps.Copy(call.Header, headers)
	call.Header.Set("User-Agent", "replictl/"+c.Version)
	call.Header.Set(version.Header, strconv.Itoa(version.Release))
	for name, value := range map[string]string{"Content-Type": r.contentType, "Idempotency-Key": r.key, "Prefer": r.prefer} {
		if value != "" {
			call.Header.Set(name, value)
		}
	}
	if c.Token != "" && !r.outside {
		call.Header.Set("Authorization", "Bearer "+c.Token)
	}
	return c.http.Do(call)
}

// call tries the servers until one responds, and decodes the response.
func (c *Client) call(ctx context.Context, r request, answer any) error {
	tries := 0
	return c.repeat(ctx, c.Patience, c.Patience/20, func(server string) error {
		timeout := attemptTimeout
		tries++
		if tries <= len(c.Servers) && len(c.Servers) > 1 {
			timeout = firstAttemptTimeout
		}
		if r.timeout > 0 {
			timeout = r.timeout
		}
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		if tries < len(c.Servers) {
			ctx, cancel = withFirstConnectTimeout(ctx)
			defer cancel()
		}
		got, err := c.open(ctx, server, r, nil)
		if err != nil {
			return failedCall(server, err)
		}
		defer func() { _ = got.Body.Close() }()
		body, err := transport.ReadAll(got.Body, maxAnswer)
		if err != nil {
			return retryableError{err}
		}
		if got.StatusCode >= 300 {
			return errorOf(got, body)
		}
		if err := decode(r, got, body, answer); err != nil {
			return fmt.Errorf("the response of %s (%s) is not from a control plane: %w", server, got.Status, err)
		}
		return nil
	})
}

// decode parses a response, and checks that it has the expected shape. The status is not enough, because a proxy or another program
// on the same port may also respond with 200.
func decode(r request, got *http.Response, body []byte, answer any) error {
	if len(r.want) == 0 && !r.anyKeys {
		if got.StatusCode != http.StatusNoContent {
			return errors.New("it is not 204 No Content")
		}
		return nil
	}
	if media, _, _ := mime.ParseMediaType(got.Header.Get("Content-Type")); media != transport.MediaTypeJSON {
		return fmt.Errorf("it is of type %q, not JSON", got.Header.Get("Content-Type"))
	}
	var keys map[string]json.RawMessage
	if err := json.Unmarshal(body, &keys); err != nil {
		return err
	}
	for _, key := range r.want {
		if value, ok := keys[key]; !ok || string(value) == "null" || string(value) == `""` {
			return fmt.Errorf("it has no %s", key)
		}
	}
	return json.Unmarshal(body, answer)
}

// retryableError is an error after which the call may succeed on another server, or later.
type retryableError struct{ error }

func (e retryableError) Unwrap() error { return e.error }

// failedCall returns the error for a request that got no response. The error is retryable, unless the server redirected the request
// to an address that failed.
func failedCall(server string, err error) error {
	if errors.As(err, new(*Error)) { // the server is too old
		return err
	}
	if failed, ok := errors.AsType[*url.Error](err); ok {
		if to, parseErr := url.Parse(failed.URL); parseErr == nil && !strings.HasPrefix(server+"/", to.Scheme+"://"+to.Host+"/") {
			return &Error{Status: http.StatusBadGateway, Message: fmt.Sprintf("%s redirects to %s://%s, which does not answer (%v): use the right address with --server",
				server, to.Scheme, to.Host, failed.Err)}
		}
	}
	return retryableError{err}
}

// errorOf converts an error response to an error.
func errorOf(answer *http.Response, body []byte) error {
	e := &Error{}
	if answer.StatusCode == http.StatusBadRequest && strings.Contains(string(body), "HTTP request to an HTTPS server") {
		e.Message = fmt.Sprintf("%s needs TLS: write its address as https://%s, or choose its context with --context", answer.Request.URL.Host, answer.Request.URL.Host)
	} else if json.Unmarshal(body, e) != nil || e.Message == "" {
		e.Message = fmt.Sprintf("the server answered %d %s", answer.StatusCode, http.StatusText(answer.StatusCode))
		if answer.StatusCode == http.StatusNotFound {
			e.Message = fmt.Sprintf("%s answered 404 Not Found, which is not a response from a control plane: give the address of its API with --server, "+
				"not that of an agent or another server", answer.Request.URL.Host)
		}
	}
	e.TooOld = lacksCall(answer.Request.URL.Path, e)
	if e.TooOld {
		e.Message = fmt.Sprintf("replicore at %s is too old for this command; upgrade all replicore processes (it answered: %s)", answer.Request.URL.Host, e.Message)
	}
	if answer.StatusCode < 400 {
		e.Message = fmt.Sprintf("%s answered %d %s, which is not a response from a control plane; nothing was changed",
			answer.Request.URL.Host, answer.StatusCode, http.StatusText(answer.StatusCode))
		if location, err := answer.Location(); err == nil {
			e.Message = fmt.Sprintf("%s redirects to %s://%s; nothing was changed: use that address with --server",
				answer.Request.URL.Host, location.Scheme, location.Host)
		}
	}
	e.Status = answer.StatusCode
	switch answer.StatusCode {
	case http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		return retryableError{e}
	}
	return e
}

// lacksCall reports whether an error means that the server is too old to know a call or one of its fields.
func lacksCall(path string, e *Error) bool {
	return strings.HasPrefix(path, basePath+"/") && (e.Code == "no_such_path" || e.Code == "method_not_allowed" ||
		strings.HasSuffix(e.Message, ": unknown query parameter") || strings.HasSuffix(e.Message, ": unexpected property"))
}

// repeat tries the servers in turn until one responds or the timeout expires. It starts with the server that responded last. If no
// server accepts a connection, it gives up after unreachableTimeout.
func (c *Client) repeat(ctx context.Context, timeout, unreachableTimeout time.Duration, try func(server string) error) error {
	begun := time.Now()
	backoff := newBackoff()
	delayed := false
	for {
		unreachable := 0
		var last error
		var lastServer string
		first := c.current.Load()
		for i := range c.Servers {
			index := (int(first) + i) % len(c.Servers)
			server := c.Servers[index]
			err := try(server)
			var retryable retryableError
			if !errors.As(err, &retryable) {
				if errors.Is(err, errInterrupted) { // try the other servers before the one whose stream broke
					index = (index + 1) % len(c.Servers)
				}
				c.current.Store(int64(index))
				return err
			}
			if ctx.Err() != nil {
				return ctx.Err()
			}
			c.Log.Debug("server cannot answer", "server", server, "error", retryable.error)
			if errors.Is(err, syscall.ECONNREFUSED) || isUnknownHost(err) || errors.As(err, new(*transport.TLSError)) {
				unreachable++
			}
			if last == nil || !isAnswer(last) {
				last, lastServer = retryable.error, server
			}
		}
		waited := time.Since(begun)
		if waited > timeout || unreachable == len(c.Servers) && waited > unreachableTimeout {
			return c.noServer(lastServer, last)
		}
		if !delayed && c.Delayed != nil && waited > c.Patience/15 {
			delayed = true
			c.Delayed(c.noServer(lastServer, last), timeout-waited)
		}
		if !backoff.Wait(ctx) {
			return ctx.Err()
		}
	}
}

func newBackoff() *retry.Backoff { return retry.New(200*time.Millisecond, 2*time.Second) }

// isAnswer reports whether err is a server's response, which is more informative than a connection error.
func isAnswer(err error) bool {
	var e *Error
	return errors.As(err, &e)
}

func isUnknownHost(err error) bool {
	var dns *net.DNSError
	return errors.As(err, &dns) && dns.IsNotFound
}

func (c *Client) noServer(server string, err error) error {
	return fmt.Errorf("%w: %s: %w", ErrNoServer, server, explained(err))
}

// explained rewrites a connection error so that a user can understand it.
func explained(err error) error {
	if failed, ok := errors.AsType[*url.Error](err); ok {
		err = failed.Err // drop the method and the URL from the error
	}
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		err = errors.New("no answer in time")
	case errors.As(err, new(x509.UnknownAuthorityError)):
		err = fmt.Errorf("%w: pass the server's root certificate with --ca-file, or choose the server's context with --context", err)
	}
	return err
}
