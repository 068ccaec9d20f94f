package openid

import (
	"cmp"
	"context"
	"crypto/subtle"
	"errors"
	"fmt"
	"net/http"
	"net/url"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"
)

// ProviderConfig is how people log in.
type ProviderConfig struct {
	Issuer       string // URL
	ClientID     string
	ClientSecret string
	// RedirectURL is where the provider sends browsers back to, as registered there.
	RedirectURL string
	// Scopes are asked for beside openid; nil: profile and email.
	Scopes []string
	// UserClaim is the claim with the user's name; "": email, and the provider must say that it is verified. GroupsClaim is the claim with the user's groups; "":
	// groups.
	UserClaim, GroupsClaim string
	HTTP                   *http.Client
}

// Provider lets people log in.
type Provider struct {
	config ProviderConfig
	issuer issuer
}

// User is who has logged in.
type User struct {
	Name   string
	Groups []string
	// NoGroups is why no groups are known; "" if there are some, or the provider says that there are none.
	NoGroups string
	// Found says which claims the provider has sent, and where; not their values.
	Found string
}

// Attempt is one login under way. The browser that begins it keeps it: only that browser can end it.
type Attempt struct {
	State    string `json:"state"`
	Nonce    string `json:"nonce"`
	Verifier string `json:"verifier"`
	// Next is the path that the browser goes to afterwards.
	Next string `json:"next"`
}

// NewProvider makes a provider; it asks nobody yet.
func NewProvider(config ProviderConfig) *Provider {
	if config.Scopes == nil {
		config.Scopes = []string{oidc.ScopeProfile, oidc.ScopeEmail}
	}
	return &Provider{config: config, issuer: issuer{url: config.Issuer, http: bounded(config.HTTP)}}
}

func (p *Provider) client(provider *oidc.Provider) *oauth2.Config {
	return &oauth2.Config{ClientID: p.config.ClientID, ClientSecret: p.config.ClientSecret, RedirectURL: p.config.RedirectURL,
		Endpoint: provider.Endpoint(), Scopes: append([]string{oidc.ScopeOpenID}, p.config.Scopes...)}
}

// Begin returns the URL at the provider where a browser logs in, and the attempt that it has to keep. ErrUnavailable if the
// provider does not answer.
func (p *Provider) Begin(ctx context.Context, next string) (string, Attempt, error) {
	provider, err := p.issuer.discover(ctx)
	if err != nil {
		return "", Attempt{}, err
	}
	attempt := Attempt{State: oauth2.GenerateVerifier(), Nonce: oauth2.GenerateVerifier(), Verifier: oauth2.GenerateVerifier(), Next: next}
	return p.client(provider).AuthCodeURL(attempt.State, oidc.Nonce(attempt.Nonce), oauth2.S256ChallengeOption(attempt.Verifier)), attempt, nil
}

// RefusedError is a login that the provider has refused, with what it says about that: see RFC 6749, 4.1.2.1.
type RefusedError struct{ code, description string }

// Error quotes and bounds what the provider says: anybody may have changed it on its way through the browser.
func (e *RefusedError) Error() string {
	text := fmt.Sprintf("the provider refuses the login: %.100q", e.code)
	if e.description != "" {
		text += fmt.Sprintf(", %.300q", e.description)
	}
	return text
}

// End returns who has logged in, from the query that the provider sent the browser back with. ErrUnavailable if the provider does not
// answer; other errors refuse the login, *RefusedError if the provider itself does.
func (p *Provider) End(ctx context.Context, attempt Attempt, query url.Values) (User, error) {
	if attempt.State == "" || subtle.ConstantTimeCompare([]byte(attempt.State), []byte(query.Get("state"))) != 1 {
		return User{}, errors.New("this browser has not begun this login")
	}
	if code := query.Get("error"); code != "" {
		return User{}, &RefusedError{code, query.Get("error_description")}
	}
	provider, err := p.issuer.discover(ctx)
	if err != nil {
		return User{}, err
	}
	ctx, cancel := context.WithTimeout(oidc.ClientContext(ctx, p.issuer.http), discoverTimeout)
	defer cancel()
	answer, err := p.client(provider).Exchange(ctx, query.Get("code"), oauth2.VerifierOption(attempt.Verifier))
	if refused := (*oauth2.RetrieveError)(nil); errors.As(err, &refused) {
		return User{}, fmt.Errorf("the provider refuses the code: %s", cmp.Or(refused.ErrorDescription, refused.ErrorCode, refused.Response.Status))
	} else if err != nil {
		return User{}, fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	signed, _ := answer.Extra("id_token").(string)
	token, err := provider.Verifier(&oidc.Config{ClientID: p.config.ClientID}).Verify(ctx, signed)
	if err != nil {
		return User{}, fmt.Errorf("the provider's token is not valid: %w", err)
	}
	if subtle.ConstantTimeCompare([]byte(token.Nonce), []byte(attempt.Nonce)) != 1 {
		return User{}, errors.New("the provider's token is for another login")
	}
	found := found{}
	if err := token.Claims(&found.token); err != nil {
		return User{}, fmt.Errorf("the provider's token is not valid: %w", err)
	}
	if p.lacks(found.token) && provider.UserInfoEndpoint() != "" {
		if found.userInfo, err = userInfo(ctx, provider, answer, token.Subject); errors.Is(err, errOtherSubject) {
			return User{}, err
		}
		found.failed = err
	}
	return p.userOf(&found)
}
