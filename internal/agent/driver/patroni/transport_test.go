package patroni

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/recorded"
)

func TestReadsAreVerifiedCheapAndCanBeCancelled(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var offered atomic.Bool
	ended := make(chan struct{})
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/hang" {
			cancel()
			<-ended // not the request's context: it ends when the agent closes its direction, and an answer could then overtake the cancel
		}
		_, _ = io.WriteString(w, "{}")
	}))
	server.TLS = &tls.Config{CurvePreferences: classicCurves, GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		offered.Store(slices.Contains(hello.SupportedCurves, tls.X25519MLKEM768))
		return nil, nil
	}}
	server.StartTLS()
	defer server.Close()
	defer close(ended)

	recorded.Error(t, newAPI(driver.Config{}).get(ctx, server.URL, new(status)), "certificate")
	a := newAPI(driver.Config{TLS: server.Client().Transport.(*http.Transport).TLSClientConfig})
	for i, want := range []bool{true, true, false} {
		if err := a.get(ctx, server.URL, new(status)); err != nil || offered.Load() != want {
			t.Errorf("read %d: want a post-quantum offer %t; got %t, %v", i, want, offered.Load(), err)
		}
	}
	if err := a.get(ctx, server.URL+"/hang", new(status)); !errors.Is(err, context.Canceled) {
		t.Errorf("want the context's error; got %v", err)
	}
}
