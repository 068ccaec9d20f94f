// Package openid proves who callers are by OpenID Connect: people who log in at a provider (Provider), and programs by the tokens that
// their CI systems sign for them (Program).
//
// The sources are https://openid.net/specs/openid-connect-core-1_0.html and RFC 7636 (PKCE).
package openid

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
)

const (
	// discoverTimeout bounds reading what an issuer says of itself; after a failure it is not asked again for discoverAgain.
	discoverTimeout = 5 * time.Second
	discoverAgain   = 3 * time.Second
)

// ErrUnavailable means that an issuer cannot be asked: the caller may be who it says.
var ErrUnavailable = errors.New("the issuer of logins cannot be asked")

// issuer signs tokens. What it says of itself is read when it is first needed, and kept.
type issuer struct {
	url  string
	http *http.Client

	mu       sync.Mutex
	provider *oidc.Provider
	failed   error
	failedAt time.Time
}

func (i *issuer) discover(ctx context.Context) (*oidc.Provider, error) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.provider != nil {
		return i.provider, nil
	}
	if time.Since(i.failedAt) < discoverAgain {
		return nil, i.failed
	}
	// Whoever asks first may leave: that is no failure for those who come next.
	ctx, cancel := context.WithTimeout(oidc.ClientContext(context.WithoutCancel(ctx), i.http), discoverTimeout)
	defer cancel()
	provider, err := oidc.NewProvider(ctx, i.url)
	if err != nil {
		i.failed, i.failedAt = fmt.Errorf("%w: read the settings of %s: %w", ErrUnavailable, i.url, err), time.Now()
		return nil, i.failed
	}
	i.provider = provider
	return provider, nil
}

// maxAnswer bounds what is read of an answer.
const maxAnswer = 1 << 20

// bounded is client, but for answers that are longer than maxAnswer: reading them fails. A client without a transport, as tests have, stays as it is.
func bounded(client *http.Client) *http.Client {
	if client == nil || client.Transport == nil {
		return client
	}
	copied := *client
	copied.Transport = boundedAnswers{client.Transport}
	return &copied
}

type boundedAnswers struct{ http.RoundTripper }

func (b boundedAnswers) RoundTrip(r *http.Request) (*http.Response, error) {
	answer, err := b.RoundTripper.RoundTrip(r)
	if err == nil {
		answer.Body = http.MaxBytesReader(nil, answer.Body, maxAnswer)
	}
	return answer, err
}
