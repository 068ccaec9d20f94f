package openid_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/replicante-io/playbooks/internal/openid"
)

func TestABrowserThatLeavesDoesNotKeepOthersFromLoggingIn(t *testing.T) {
	var issuer *httptest.Server
	issuer = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_, _ = fmt.Fprintf(w, `{"issuer": %q, "authorization_endpoint": "%s/authorize", "token_endpoint": "%s/token", "jwks_uri": "%s/keys"}`,
			issuer.URL, issuer.URL, issuer.URL, issuer.URL) // fails only if the client has disconnected
	}))
	defer issuer.Close()
	provider := openid.NewProvider(openid.ProviderConfig{Issuer: issuer.URL, ClientID: "us", HTTP: issuer.Client()})
	left, leave := context.WithCancel(t.Context())
	leave()
	_, _, _ = provider.Begin(left, "/") // the caller has gone, so the result does not matter
	if _, _, err := provider.Begin(t.Context(), "/"); err != nil {
		t.Error(err)
	}
}
