package transport_test

import (
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/internal/transport"
)

func TestOnlyTrustedProxiesSayForWhomTheyAsk(t *testing.T) {
	proxies := []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8"), netip.MustParsePrefix("fd00::/8")}
	for _, test := range []struct {
		remote    string
		forwarded []string
		want      string
	}{
		{"203.0.113.7:1", []string{"192.0.2.1"}, "203.0.113.7"}, // a client that forges the header
		{"10.0.0.1:1", nil, "10.0.0.1"},
		{"10.0.0.1:1", []string{"192.0.2.1"}, "192.0.2.1"},
		{"10.0.0.1:1", []string{"198.51.100.9, 192.0.2.1"}, "192.0.2.1"}, // the client wrote the first address itself
		{"10.0.0.1:1", []string{"198.51.100.9", "192.0.2.1,10.0.0.2"}, "192.0.2.1"},
		{"10.0.0.1:1", []string{"10.0.0.3, 10.0.0.2"}, "10.0.0.3"},
		{"10.0.0.1:1", []string{"192.0.2.1, nonsense"}, "10.0.0.1"},
		{"10.0.0.1:1", []string{"192.0.2.1, "}, "10.0.0.1"},
		{"10.0.0.1:1", []string{"192.0.2.1, nonsense, 10.0.0.2"}, "10.0.0.2"},
		{"10.0.0.1:1", []string{"192.0.2.1:4711"}, "192.0.2.1"},
		{"[fd00::1]:1", []string{"[2001:db8::1]:4711"}, "2001:db8::1"},
		{"[fd00::1]:1", []string{"2001:db8::1"}, "2001:db8::1"},
		{"[::ffff:10.0.0.1]:1", []string{"::ffff:192.0.2.1"}, "192.0.2.1"},
		{"10.0.0.1:1", []string{"192.0.2.1" + strings.Repeat(",10.0.0.2", 10000)}, "10.0.0.2"}, // more hops than any real chain of proxies
		{"@", []string{"192.0.2.1"}, "@"},
	} {
		r := httptest.NewRequest("GET", "/", nil)
		r.RemoteAddr = test.remote
		for _, value := range test.forwarded {
			r.Header.Add("X-Forwarded-For", value)
		}
		if got := transport.ClientAddress(r, proxies); got != test.want {
			t.Errorf("from %s for %.100q: %s, not %s", test.remote, test.forwarded, got, test.want)
		}
		if got := transport.ClientAddress(r, nil); len(test.forwarded) > 0 && strings.HasPrefix(got, "192.0.2") {
			t.Errorf("without proxies, from %s: %s", test.remote, got)
		}
	}
}
