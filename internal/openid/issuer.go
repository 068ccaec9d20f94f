// Package openid authenticates callers with OpenID Connect. Provider handles people who log in through a browser. Programs handles
// tokens that a CI system has signed for its jobs.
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
	// discoverTimeout limits OIDC discovery. discoverAgain is the minimum delay before a failed discovery is retried.
	discoverTimeout = 5 * time.Second
	discoverAgain   = 3 * time.Second
)

// ErrUnavailable means that the issuer cannot be reached. The caller's credentials may still be valid.
var ErrUnavailable = errors.New("the identity provider cannot be reached")

// issuer is an issuer of tokens. Its discovery document is fetched on first use, and cached.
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
	// Ignore the caller's cancellation. Otherwise one disconnected client would cache a failure for the next callers.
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

// maxAnswer is the maximum size of a response from an issuer, in bytes.
const maxAnswer = 1 << 20

// bounded returns a copy of client that fails to read responses larger than maxAnswer. A client without a transport, as used in
// tests, is returned unchanged.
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
