package driver

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"time"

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
	if at, err := netip.ParseAddrPort(address); err == nil && !IsLocal(at.Addr().String()) && at.Addr() == c.containerIP() {
		address = net.JoinHostPort(c.Supervisor.Ref().Container, strconv.Itoa(int(at.Port())))
	}
	return c.Host.Listener(address)
}

// IsOwn reports whether other members may know the server by this host: an IP address of its machine, or an address or name of its container.
func (c Config) IsOwn(host string) bool {
	own := c.containerIP()
	return IsLocal(host) || own.IsValid() && (host == own.String() || c.lookupInside(host) == own)
}

// LeadsElsewhere reports whether the server is in a container, and another process serves an address. The container may use the same port
// as a server on its machine.
func (c Config) LeadsElsewhere(address string) bool {
	if !c.containerIP().IsValid() {
		return false
	}
	own, _ := c.Listener(c.Address) // after an error the PID is 0
	other, _ := c.Listener(address)
	return other != 0 && other != own
}

// containerIP is invalid unless the server's container runs, and has a network of its own.
func (c Config) containerIP() netip.Addr {
	if c.Host == nil || c.Supervisor == nil {
		return netip.Addr{}
	}
	if ip := c.lookupInside(c.Supervisor.Ref().Container); !ip.IsLoopback() {
		return ip
	}
	return netip.Addr{}
}

func (c Config) lookupInside(name string) netip.Addr {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second) // the host caches its answers
	defer cancel()
	ip, _ := c.Host.Lookup(ctx, name) // after an error, the address is invalid
	return ip
}

// LoginFor returns the user and the password for a member. A borrowed login is only for the server that it comes from.
func (c Config) LoginFor(address string) (user, password string) {
	if c.Borrowed != nil && address != c.Address && c.Password != "" {
		return "", ""
	}
	return c.User, c.Password
}
