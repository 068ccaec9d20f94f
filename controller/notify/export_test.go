package notify

import (
	"net/http"
	"net/netip"
)

// Through makes the hooks use the given transport.
func (h *Hooks) Through(transport http.RoundTripper) {
	for _, hook := range h.hooks {
		hook.http = &http.Client{Transport: transport, Timeout: sendTimeout}
	}
}

// Limit changes how many runs the queues hold.
func (n *Notifier) Limit(runs int) {
	for _, q := range n.queues {
		q.mu.Lock()
		q.limit = runs
		q.mu.Unlock()
	}
}

// Refuses returns an error if the hook may not call the address.
func (h *Hook) Refuses(address netip.Addr) error { return h.refuses(address) }
