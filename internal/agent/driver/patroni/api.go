package patroni

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent/driver"
)

// api is a client of Patroni's REST API.
type api struct {
	client *http.Client
	login  driver.Login
	own    string // the URL of this member, without a path
}

func newAPI(c driver.Config) *api {
	a := &api{login: c.Login, own: "http://" + c.Address}
	if c.TLS != nil {
		a.own = "https://" + c.Address
	}
	a.client = &http.Client{
		Transport:     newTransport(c),
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	return a
}

// refusal is a response with a status other than 200.
type refusal struct {
	code int
	text string
}

func (r *refusal) Error() string { return fmt.Sprintf("Patroni answers %d: %s", r.code, r.text) }

// get fetches JSON from a URL of any member. It sends no password, because Patroni needs none for reading.
func (a *api) get(ctx context.Context, address string, into any) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return err
	}
	answer, err := a.do(request)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(answer, into); err != nil {
		return fmt.Errorf("the answer at %s does not come from Patroni's REST API: %w", request.URL.Path, err)
	}
	return nil
}

// post sends a command to this node's Patroni.
func (a *api) post(ctx context.Context, path string, arguments map[string]string) error {
	body, _ := json.Marshal(arguments) // a map of strings always encodes
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, a.own+path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	if a.login.User != "" {
		request.SetBasicAuth(a.login.User, a.login.Password)
	}
	_, err = a.do(request)
	return err
}

func (a *api) do(request *http.Request) ([]byte, error) {
	const maxText = 200
	answer, err := a.client.Do(request)
	if wrapped, ok := errors.AsType[*url.Error](err); ok {
		return nil, wrapped.Err
	}
	if err != nil {
		return nil, err
	}
	defer answer.Body.Close()
	body, err := io.ReadAll(io.LimitReader(answer.Body, maxAnswer))
	if answer.StatusCode == http.StatusOK {
		return body, err
	}
	text := strings.TrimSpace(string(body[:min(len(body), maxText)]))
	if text == "" || text[0] == '<' {
		text = http.StatusText(answer.StatusCode)
	}
	return nil, &refusal{answer.StatusCode, text}
}

// checkCommandLogin returns an error if Patroni does not accept the driver's login for commands. It sends a switchover request without
// arguments, which has no effect: Patroni authenticates the caller first, and then rejects the request as invalid.
func (a *api) checkCommandLogin(ctx context.Context) error {
	err := a.post(ctx, "/switchover", map[string]string{})
	switch refused, answered := errors.AsType[*refusal](err); {
	case !answered:
		return err
	case refused.code == http.StatusBadRequest:
		return nil
	}
	return fmt.Errorf("the REST API rejects commands with the configured user, password and certificate: %w", err)
}
