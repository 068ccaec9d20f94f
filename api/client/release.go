package client

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strconv"

	"github.com/replicante-io/playbooks/internal/version"
)

// open sends a request to one server, unless that server is too old. A write needs the answer beforehand. A read shows it in its response.
func (c *Client) open(ctx context.Context, server string, r request, headers http.Header) (*http.Response, error) {
	if r.method != http.MethodGet {
		if err := c.checkRelease(ctx, server, nil); err != nil {
			return nil, err
		}
	}
	answer, err := c.send(ctx, server, r, headers)
	if err != nil || r.outside {
		return answer, err
	}
	if err := c.checkRelease(ctx, server, answer); err != nil {
		_ = answer.Body.Close()
		return nil, err
	}
	return answer, nil
}

// checkRelease returns an error if a server is too old. It asks the server unless an earlier check or the response, which may be nil,
// shows its release. Whatever answers in another way than a replicore process is left to the call itself.
func (c *Client) checkRelease(ctx context.Context, server string, answer *http.Response) error {
	if _, checked := c.supported.Load(server); checked || c.Version == "" {
		return nil
	}
	var health struct{ Version string }
	if answer == nil || answer.Header.Get(version.Header) == "" {
		var err error
		if answer, err = c.send(ctx, server, request{method: http.MethodGet, path: "/healthz", outside: true}, nil); err != nil {
			return err
		}
		defer func() { _ = answer.Body.Close() }()
		_ = json.NewDecoder(io.LimitReader(answer.Body, 1<<16)).Decode(&health)
	}
	if announced, _ := strconv.Atoi(answer.Header.Get(version.Header)); version.TooOld(announced, health.Version) {
		return &Error{Status: http.StatusBadRequest, Code: "too_old", TooOld: true, Message: fmt.Sprintf("replicore at %s is too old for this program; nothing was changed. "+
			"Stop all replicore processes, upgrade them, and start them. The store is kept", answer.Request.URL.Host)}
	}
	c.supported.Store(server, true)
	return nil
}
