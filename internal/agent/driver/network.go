package driver

import (
	"context"
	"fmt"
	"net"
	"net/netip"

	"github.com/replicante-io/playbooks/internal/agent/machine"
)

// Drivers reach all addresses through these methods, because a name may exist only in the network of the server's container.

// Connect opens a connection that is neither tracked nor encrypted.
func (c Config) Connect(ctx context.Context, address string) (net.Conn, error) {
	if c.Borrowed != nil && Network(address) == "unix" {
		return c.Borrowed.As.Dial(address)
	}
	if host, port, err := net.SplitHostPort(address); err == nil && c.Host != nil {
		ip, err := c.Host.Lookup(ctx, host)
		if err != nil {
			return nil, &net.OpError{Op: "dial", Net: "tcp", Err: fmt.Errorf("%s: %w", address, err)}
		} else if ip.IsValid() {
			address = net.JoinHostPort(ip.String(), port)
		}
	}
	return (&net.Dialer{}).DialContext(ctx, Network(address), address)
}

// LookupIP resolves a name as the server would.
func (c Config) LookupIP(ctx context.Context, host string) ([]netip.Addr, error) {
	if c.Host != nil {
		if ip, err := c.Host.Lookup(ctx, host); ip.IsValid() || err != nil {
			return []netip.Addr{ip}, err
		}
	}
	return net.DefaultResolver.LookupNetIP(ctx, "ip", host)
}

// Listener is like machine.Listener, but also finds a process in a container.
func (c Config) Listener(address string) (pid int, err error) {
	if c.Host == nil {
		return machine.Listener(address)
	}
	return c.Host.Listener(address)
}

// LoginFor returns the user and the password for a member. A borrowed login is only for the server that it comes from.
func (c Config) LoginFor(address string) (user, password string) {
	if c.Borrowed != nil && address != c.Address && c.Password != "" {
		return "", ""
	}
	return c.User, c.Password
}
