package transport

import (
	"net/http"
	"sync"
)

// namedTransport sends requests to servers that are verified by host name. After the TLS files change, new requests use new connections.
type namedTransport struct {
	credentials *Credentials

	mu   sync.Mutex
	http *http.Transport
	made *material // the TLS material that the field http was built with
}

func (t *namedTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	return t.now().RoundTrip(r)
}

// now returns the transport for the current TLS files.
func (t *namedTransport) now() *http.Transport {
	t.mu.Lock()
	defer t.mu.Unlock()
	if now := t.credentials.current.Load(); t.made != now {
		before := t.http
		t.http, t.made = before.Clone(), now
		t.http.TLSClientConfig = now.byName()
		before.CloseIdleConnections()
	}
	return t.http
}

// CloseIdleConnections is called by http.Client.
func (t *namedTransport) CloseIdleConnections() { t.now().CloseIdleConnections() }
