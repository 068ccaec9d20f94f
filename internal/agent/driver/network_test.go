package driver

import (
	"context"
	"net/netip"
	"testing"

	"github.com/replicante-io/playbooks/internal/agent/supervisor"
)

// network has the container shop-db-1, which is also called db, and a packaged server on the same port of the machine.
type network struct{ supervisor.Host }

func (network) Lookup(_ context.Context, name string) (netip.Addr, error) {
	own := netip.MustParseAddr("198.51.100.2")
	return map[string]netip.Addr{"shop-db-1": own, "db": own, "other": own.Next()}[name], nil
}

func (network) Listener(address string) (int, error) {
	if address == "shop-db-1:6379" {
		return 7, nil
	}
	return 8, nil
}

type container struct{ supervisor.None }

func (container) Ref() supervisor.Ref { return supervisor.Ref{Container: "shop-db-1"} }

func TestAServerIsKnownByTheAddressesOfItsContainer(t *testing.T) {
	c := Config{Login: Login{Address: "shop-db-1:6379"}, Host: network{}, Supervisor: container{}}
	for host, want := range map[string]bool{"198.51.100.2": true, "db": true, "127.0.0.1": true, "198.51.100.3": false, "other": false, "unknown": false} {
		if got := c.IsOwn(host); got != want {
			t.Errorf("%s: want it taken for the server's own %t; got %t", host, want, got)
		}
	}
	for address, want := range map[string]bool{"198.51.100.2:6379": false, "198.51.100.1:6379": true} {
		if got := c.LeadsElsewhere(address); got != want {
			t.Errorf("%s: want another process %t; got %t", address, want, got)
		}
	}
}
