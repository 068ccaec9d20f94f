package api_test

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/internal/api"
	"github.com/replicante-io/playbooks/internal/ca"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
	"github.com/replicante-io/playbooks/tests/apitest"
)

func TestANodeEnrolsOnceWithATokenForIt(t *testing.T) {
	plane := apitest.New(t)
	plane.Elect("core-1", "https://core-1:1")
	_, issuing, err := ca.New("prod", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	handler := plane.Replica("core-1", func(c *api.Config) {
		c.Login, c.Authority = api.LoginRequired, func() (*ca.Authority, error) { return issuing, nil }
	})
	text := access.NewTokenText()
	hash := access.HashToken(text)
	if err := store.SaveToken(t.Context(), plane.Memory, must(plane.Memory.Term(t.Context())).Term, record.Token{
		ID: access.TokenID(hash), Hash: hash, Kind: record.TokenEnroll, Cluster: "demo", Node: "node-9", CreatedTS: record.Now(), ExpireTS: record.Now().Add(time.Hour),
	}, nil); err != nil {
		t.Fatal(err)
	}
	_, request, err := ca.NewRequest()
	if err != nil {
		t.Fatal(err)
	}
	enroll := func(token, node, key string) answer {
		body := must(json.Marshal(map[string]any{"token": token, "cluster": "demo", "node": node, "request": request}))
		return call(t, handler, "POST", "/api/v1/enroll", string(body), "Idempotency-Key", key)
	}
	rejected(t, enroll(text, "node-8", "a"), 401, "unauthenticated", "it is for another one")
	for range 2 { // a client retries if the response is lost
		issued := into[struct{ Certificate string }](t, ok(t, enroll(text, "node-9", "b"), 200))
		chain, err := ca.ParseCertificates([]byte(issued.Certificate))
		if err != nil || len(chain) != 3 || fmt.Sprint(chain[0].URIs) != "[spiffe://prod/node/demo/node-9]" || len(chain[0].DNSNames) > 0 {
			t.Fatalf("%d certificates, for %v: %v", len(chain), chain[0].URIs, err)
		}
	}
	rejected(t, enroll(text, "node-9", "c"), 401, "unauthenticated", "was used")
	if err := store.ReplaceNode(t.Context(), plane.Memory, must(plane.Memory.Term(t.Context())).Term, record.NodeKey{Cluster: "demo", Node: "node-9"}, time.Now(), nil); err != nil {
		t.Fatal(err)
	}
	rejected(t, enroll(text, "node-9", "b"), 401, "unauthenticated", "was used") // the replaced machine repeats its request
	for i := range 40 {
		if a := enroll("rpl_guessed", "node-9", fmt.Sprint("guess-", i)); a.status == 429 {
			return
		}
	}
	t.Error("tokens can be guessed without a limit")
}

// secureAuthority returns a test control plane with required logins and a certificate authority.
func secureAuthority(t *testing.T) *secured {
	t.Helper()
	s := secure(t)
	_, issuing, err := ca.New("prod", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	s.handler = s.Replica("core-1", func(c *api.Config) {
		c.Directory, c.Login, c.Authority = s.directory, api.LoginRequired, func() (*ca.Authority, error) { return issuing, nil }
	})
	return s
}

func TestABadCallerKeepsNoNodeAtItsAddressFromEnrolling(t *testing.T) {
	s := secureAuthority(t)
	for range 40 {
		s.as(t, "expired", "GET", "/api/v1/runs", "")
	}
	text := access.NewTokenText()
	hash := access.HashToken(text)
	if err := store.SaveToken(t.Context(), s.Memory, s.term, record.Token{ID: access.TokenID(hash), Hash: hash, Kind: record.TokenEnroll, Cluster: "demo",
		CreatedTS: record.Now(), ExpireTS: record.Now().Add(time.Hour)}, nil); err != nil {
		t.Fatal(err)
	}
	_, request, err := ca.NewRequest()
	if err != nil {
		t.Fatal(err)
	}
	enroll := func(token, key string) answer {
		body := must(json.Marshal(map[string]any{"token": token, "cluster": "demo", "node": "node-9", "request": request}))
		return call(t, s.handler, "POST", "/api/v1/enroll", string(body), "Idempotency-Key", key)
	}
	rejected(t, enroll("rpl_guessed", "a"), 429, "too_many_requests", "not valid")
	for range 2 { // a retry must succeed although the token is already used
		ok(t, enroll(text, "b"), 200)
	}
}
