package node_test

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/replicante-io/playbooks/cmd/internal/node"
	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/tests/transporttest"
)

func TestAnAgentTakesNothingFromBrowsersAndStrangers(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	reached, served := 0, make(chan error, 1)
	handler := http.HandlerFunc(func(http.ResponseWriter, *http.Request) { reached++ })
	go func() {
		served <- node.Serve(ctx, listener, handler, 1, []string{"http://redis-1:16018"}, nil, hclog.NewNullLogger())
	}()
	for _, test := range []struct {
		name, host, media, origin string
		want                      int
	}{
		{"the control plane", "redis-1:16018", "application/json", "", 200},
		{"a page that sends text", "127.0.0.1", "text/plain", "", 415},
		{"a request without a type", "127.0.0.1", "", "", 415},
		{"a page of another origin", "127.0.0.1", "application/json", "https://attacker.example", 403},
		{"a page whose name was rebound", "attacker.example", "application/json", "http://attacker.example", 403},
	} {
		r, _ := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+listener.Addr().String()+"/api/unstable/action", strings.NewReader("{}"))
		r.Host = test.host
		for name, value := range map[string]string{"Content-Type": test.media, "Origin": test.origin} {
			if value != "" {
				r.Header.Set(name, value)
			}
		}
		answer, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		_ = answer.Body.Close()
		if answer.StatusCode != test.want {
			t.Errorf("%s: answered %d, wanted %d", test.name, answer.StatusCode, test.want)
		}
	}
	stop()
	if err := <-served; err != nil || reached != 1 {
		t.Fatalf("%d requests reached the agent: %v", reached, err)
	}
}

func TestAnAgentWithTLSWorksForReplicasOfItsInstallationOnly(t *testing.T) {
	prod, other := transporttest.NewAuthority(t, "prod"), transporttest.NewAuthority(t, "prod")
	own := prod.Credentials(t, prod.Node("orders", "redis-1"))
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	served := make(chan error, 1)
	handler := http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})
	go func() { served <- node.Serve(ctx, listener, handler, 1, nil, own, hclog.NewNullLogger()) }()
	for name, test := range map[string]struct {
		credentials *transport.Credentials // nil if the client has no certificate
		get, post   int                    // expected HTTP status, or 0 if the connection must fail
	}{
		"a replica":                         {prod.Credentials(t, prod.Controller("core-1")), 200, 200},
		"the agent itself":                  {own, 200, 403},
		"another node":                      {prod.Credentials(t, prod.Node("orders", "redis-2")), 403, 403},
		"a stranger":                        {nil, 401, 401},
		"a replica of another installation": {other.Credentials(t, other.Controller("core-1")), 0, 0},
	} {
		config := &tls.Config{InsecureSkipVerify: true}
		if test.credentials != nil {
			config.GetClientCertificate = test.credentials.ByName().GetClientCertificate
		}
		client := &http.Client{Transport: &http.Transport{TLSClientConfig: config}}
		for _, call := range []struct {
			method, path string
			want         int
		}{{"GET", "/api/unstable/info/node", test.get}, {"POST", "/api/unstable/action", test.post}, {"GET", "/healthz", min(test.get, 200)}} {
			r, _ := http.NewRequestWithContext(ctx, call.method, "https://"+listener.Addr().String()+call.path, nil)
			r.Header.Set("Content-Type", "application/json")
			got := 0
			if answer, err := client.Do(r); err == nil {
				_ = answer.Body.Close()
				got = answer.StatusCode
			}
			if got != call.want {
				t.Errorf("%s, %s %s: %d, wanted %d", name, call.method, call.path, got, call.want)
			}
		}
		client.CloseIdleConnections()
	}
	stop()
	if err := <-served; err != nil {
		t.Error(err)
	}
}
