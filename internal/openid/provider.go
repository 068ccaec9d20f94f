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

// ProviderConfig configures login through an OpenID provider.
type ProviderConfig struct {
	Issuer       string // URL
	ClientID     string
	ClientSecret string
	// RedirectURL is the callback URL that is registered at the provider.
	RedirectURL string
	// Scopes are requested in addition to openid. The default is profile and email.
	Scopes []string
	// UserClaim is the claim that holds the user name. The default is "email", which the provider must then mark as verified.
	// GroupsClaim is the claim that holds the user's groups. Its default is "groups".
	UserClaim, GroupsClaim string
	HTTP                   *http.Client
}

// Provider lets people log in.
type Provider struct {
	config ProviderConfig
	issuer issuer
}

// User is a person who has logged in.
type User struct {
	Name   string
	Groups []string
	// NoGroups says why the user's groups are unknown. It is empty if the provider sent a list of groups, even an empty list.
	NoGroups string
	// Found lists the names of the claims that the provider sent, and their source. It omits their values.
	Found string
}

// Attempt is a login in progress. It is stored in the browser that began the login, so only that browser can complete it.
type Attempt struct {
	State    string `json:"state"`
	Nonce    string `json:"nonce"`
	Verifier string `json:"verifier"`
	// Next is the path that the browser goes to afterwards.
	Next string `json:"next"`
}

// NewProvider returns a Provider. It does not contact the issuer yet.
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

// Begin starts a login. It returns the provider's login URL, and the attempt that the browser must store. It returns ErrUnavailable
// if the provider does not respond.
func (p *Provider) Begin(ctx context.Context, next string) (string, Attempt, error) {
	provider, err := p.issuer.discover(ctx)
	if err != nil {
		return "", Attempt{}, err
	}
	attempt := Attempt{State: oauth2.GenerateVerifier(), Nonce: oauth2.GenerateVerifier(), Verifier: oauth2.GenerateVerifier(), Next: next}
	return p.client(provider).AuthCodeURL(attempt.State, oidc.Nonce(attempt.Nonce), oauth2.S256ChallengeOption(attempt.Verifier)), attempt, nil
}

// RefusedError is the provider's error response to a login. See RFC 6749, section 4.1.2.1.
type RefusedError struct{ code, description string }

// Error quotes and truncates the provider's text. The text is untrusted, because it passed through the browser.
func (e *RefusedError) Error() string {
	text := fmt.Sprintf("the provider refuses the login: %.100q", e.code)
	if e.description != "" {
		text += fmt.Sprintf(", %.300q", e.description)
	}
	return text
}

// End completes a login, given the query of the provider's callback, and returns the user. It returns ErrUnavailable if the provider does
// not respond, and a *RefusedError if the provider refused the login. Any other error also means that the login is rejected.
func (p *Provider) End(ctx context.Context, attempt Attempt, query url.Values) (User, error) {
	if attempt.State == "" || subtle.ConstantTimeCompare([]byte(attempt.State), []byte(query.Get("state"))) != 1 {
		return User{}, errors.New("this login was not started in this browser")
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
		return User{}, fmt.Errorf("the identity provider rejected the authorization code: %s", cmp.Or(refused.ErrorDescription, refused.ErrorCode, refused.Response.Status))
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
