package transport

import (
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
)

// maxHops bounds how many addresses of X-Forwarded-For are looked at.
const maxHops = 20

// ClientAddress returns the address from which a request comes, without its port. proxies are those whose header X-Forwarded-For is believed:
// each appends the address that it was called from, so the last one that is none of them is the client's. What stands before it, the client may
// have made up.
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
			break // the proxy after it is all that is known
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
