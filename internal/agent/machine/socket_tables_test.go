package machine

import (
	"net"
	"net/netip"
	"os"
	"slices"
	"testing"
)

// listenWithClients opens a listener with some connections, and returns its address.
func listenWithClients(t testing.TB, network, address string, clients int) netip.AddrPort {
	t.Helper()
	listener, err := net.Listen(network, address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() })
	for range clients {
		client, err := net.Dial(network, listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		server, err := listener.Accept()
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _, _ = client.Close(), server.Close() })
	}
	return netip.MustParseAddrPort(listener.Addr().String())
}

func TestEveryListenerIsFoundAmongConnections(t *testing.T) {
	var want []netip.AddrPort
	for range 60 { // more rows than one read of the table returns
		want = append(want, listenWithClients(t, "tcp4", "127.0.0.2:0", 1))
	}
	if probe, err := net.Listen("tcp6", "[::1]:0"); err == nil {
		_ = probe.Close()
		want = append(want, listenWithClients(t, "tcp6", "[::1]:0", 1))
	}
	own, _, err := Listeners(os.Getpid())
	if err != nil {
		t.Fatal(err)
	}
	for _, address := range want {
		if !slices.Contains(own, address) {
			t.Errorf("want %s among the listeners; got %v", address, own)
		}
	}
}

func BenchmarkSocketHolder(b *testing.B) {
	address := listenWithClients(b, "tcp4", "127.0.0.1:0", 5000).String()
	for name, before := range map[string]func(){"first": holders.Clear, "again": func() {}} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				before()
				if pid, err := SocketHolder(address); pid != os.Getpid() {
					b.Fatal(pid, err)
				}
			}
		})
	}
}
