package transport

import (
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
)

// maxHops limits how many addresses in X-Forwarded-For are examined.
const maxHops = 20

// ClientAddress returns the IP address of a request's client. It trusts X-Forwarded-For only from the given proxies. Each proxy
// appends its caller's address, so the client is the last address that is not a trusted proxy. Earlier entries are ignored, because
// the client could have forged them.
func ClientAddress(r *http.Request, proxies []netip.Prefix) string {
	address := r.RemoteAddr
	if host, _, err := net.SplitHostPort(address); err == nil {
		address = host
	}
	if !isProxy(address, proxies) {
		return address
	}
	hops := strings.Split(strings.Join(r.Header.Values("X-Forwarded-For"), ","), ",")
	for _, hop := range slices.Backward(hops[max(0, len(hops)-maxHops):]) {
		client, ok := hopAddress(strings.TrimSpace(hop))
		if !ok {
			break // fall back to the last trusted proxy
		}
		address = client
		if !isProxy(address, proxies) {
			break
		}
	}
	return address
}

func isProxy(address string, proxies []netip.Prefix) bool {
	parsed, err := netip.ParseAddr(address)
	return err == nil && slices.ContainsFunc(proxies, func(p netip.Prefix) bool { return p.Contains(parsed.Unmap().WithZone("")) })
}

// hopAddress reads an address that may have a port: some proxies add it.
func hopAddress(text string) (string, bool) {
	if parsed, err := netip.ParseAddrPort(text); err == nil {
		return parsed.Addr().Unmap().String(), true
	}
	parsed, err := netip.ParseAddr(strings.TrimSuffix(strings.TrimPrefix(text, "["), "]"))
	return parsed.Unmap().String(), err == nil
}
