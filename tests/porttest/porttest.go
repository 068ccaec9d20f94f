// Package porttest provides addresses that no other test can get. A test needs such an address if it closes a listener and then
// expects refused connections, or listens again. The kernel would soon give a closed port from ":0" to another test.
package porttest

import (
	"net"
	"net/http"
	"net/http/httptest"
	"strconv"
	"testing"

	"github.com/replicante-io/playbooks/internal/freeport"
)

// Unused returns a loopback address that refuses connections unless the caller listens there.
func Unused(t testing.TB) string {
	t.Helper()
	port, err := freeport.Reserve()
	if err != nil {
		t.Fatal(err)
	}
	return "127.0.0.1:" + strconv.Itoa(port)
}

// Serve is like httptest.NewServer, but the server's address stays unused after Close.
func Serve(t testing.TB, handler http.Handler) *httptest.Server {
	t.Helper()
	listener, err := net.Listen("tcp", Unused(t))
	if err != nil {
		t.Fatal(err)
	}
	server := &httptest.Server{Listener: listener, Config: &http.Server{Handler: handler}}
	server.Start()
	return server
}
