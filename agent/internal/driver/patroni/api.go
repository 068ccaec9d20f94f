package patroni

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/agent/internal/driver"
)

// api calls the REST API of Patroni. That closes the connection after each answer.
type api struct {
	client *http.Client
	login  driver.Login
	own    string // the URL of this member, without a path
	// sessions make all but the first handshake with a member cheap.
	sessions driver.Pool[tls.ClientSessionCache]
}

func newAPI(c driver.Config) *api {
	a := &api{login: c.Login, own: "http://" + c.Address}
	if c.TLS != nil {
		a.own = "https://" + c.Address
	}
	a.sessions.Open = func(string) tls.ClientSessionCache { return tls.NewLRUClientSessionCache(1) }
	a.sessions.Close = func(tls.ClientSessionCache) {}
	dialer := &net.Dialer{Timeout: 30 * time.Second} // net/http lets a dial go on after its request has ended
	secure := func(ctx context.Context, network, address string) (net.Conn, error) {
		config := cmp.Or(c.TLSFor(address), &tls.Config{MinVersion: tls.VersionTLS12})
		config.ClientSessionCache = a.sessions.Get(address)
		return (&tls.Dialer{NetDialer: dialer, Config: config}).DialContext(ctx, network, address)
	}
	a.client = &http.Client{
		Transport:     &http.Transport{DialContext: dialer.DialContext, DialTLSContext: secure}, // without the proxy of the environment
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	return a
}

// refusal is an answer other than 200.
type refusal struct {
	code int
	text string
}

func (r *refusal) Error() string { return fmt.Sprintf("Patroni answers %d: %s", r.code, r.text) }

// get reads a URL of any member. That needs no password, so none is sent.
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
		return fmt.Errorf("the answer at %s is not one of Patroni: %w", request.URL.Path, err)
	}
	return nil
}

// post gives this member a command.
func (a *api) post(ctx context.Context, path string, arguments map[string]string) error {
	body, _ := json.Marshal(arguments) // it has only texts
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
	const maxAnswer, maxText = 1 << 20, 200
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

// mayCommand returns an error if Patroni would not take commands. It sends one without arguments: Patroni checks the caller, and then refuses it.
func (a *api) mayCommand(ctx context.Context) error {
	err := a.post(ctx, "/switchover", map[string]string{})
	switch said, answered := errors.AsType[*refusal](err); {
	case !answered:
		return err
	case said.code == http.StatusBadRequest:
		return nil
	}
	return fmt.Errorf("it takes no commands with this user, password and certificate: %w", err)
}
