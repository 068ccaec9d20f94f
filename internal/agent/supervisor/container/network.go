package container

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/moby/moby/client"

	"github.com/replicante-io/playbooks/internal/agent/machine"
)

// Network resolves names as a container does. It is safe for concurrent use.
type Network struct {
	own *Supervisor

	mu    sync.Mutex // no other lock is taken, and no I/O is done, while mu is held
	known map[string]endpoint
}

// NewNetwork returns the Network of a container.
func NewNetwork(own *Supervisor) *Network { return &Network{own: own, known: map[string]endpoint{}} }

// endpoint is what a name stands for. It holds while its process runs, and until its time. Without an IP address, the name is left to the
// machine's resolver.
type endpoint struct {
	ip      netip.Addr
	process machine.Process // the first one of the container; for a name outside the engine, that of the asking container
	inside  bool            // true if the process has the address
	until   time.Time
}

var errStopped = fmt.Errorf("its container does not run: %w", syscall.ECONNREFUSED)

// Lookup returns the IP address of a name, and a process in the container that has it, or 0. The address is invalid if the machine's
// resolver would give the container's answer. The name of the container itself never leads anywhere else.
func (n *Network) Lookup(ctx context.Context, name string) (netip.Addr, int, error) {
	n.mu.Lock()
	e, known := n.known[name]
	n.mu.Unlock()
	if !known || !e.process.Runs() || !e.until.IsZero() && time.Now().After(e.until) {
		var err error
		if e, err = n.find(ctx, name); err != nil {
			return netip.Addr{}, 0, err
		}
		const maxNames = 1000
		n.mu.Lock()
		if len(n.known) >= maxNames {
			clear(n.known)
		}
		n.known[name] = e
		n.mu.Unlock()
	}
	if !e.inside {
		return e.ip, 0, nil
	}
	return e.ip, e.process.PID, nil
}

func (n *Network) find(ctx context.Context, name string) (endpoint, error) {
	own, err := n.own.inspect(ctx)
	switch {
	case name == n.own.File.Name && err != nil && n.own.Engine.isEmpty():
		return endpoint{}, errStopped
	case name == n.own.File.Name && err != nil:
		return endpoint{}, err
	case name == n.own.File.Name:
		return own.endpoint(nil)
	case own == nil:
		return endpoint{}, nil // without the engine, only the machine's names resolve
	}
	asker := machine.Find(own.State.Pid)
	listed, err := n.own.Engine.api.ContainerList(ctx, client.ContainerListOptions{All: true})
	if err != nil {
		return endpoint{}, nil
	}
	short, _, _ := strings.Cut(strings.ToLower(name), ".") // both engines also resolve NAME.NETWORK or NAME.dns.podman
	_, notOnMachine := net.DefaultResolver.LookupNetIP(ctx, "ip", name)
	var stopped error
	for _, summary := range listed.Items {
		if summary.NetworkSettings == nil || own.shared(slices.Collect(maps.Keys(summary.NetworkSettings.Networks))) == "" {
			continue
		}
		other, _ := n.own.Engine.inspect(ctx, summary.ID) // it may be gone by now
		if names := other.names(own); slices.Contains(names, strings.ToLower(name)) || notOnMachine != nil && slices.Contains(names, short) {
			var e endpoint
			e, stopped = other.endpoint(own)
			if stopped == nil {
				return e, nil
			}
		}
	}
	if stopped != nil {
		return endpoint{}, stopped
	}
	e := endpoint{ip: hostsEntry(asker.PID, name), process: asker, until: time.Now().Add(10 * time.Minute)}
	if !e.ip.IsValid() && notOnMachine != nil { // its container may be about to be created
		e.until = time.Now().Add(time.Second)
	}
	return e, nil
}

// isEmpty reports whether Docker is stopped, and has left no container running.
func (e *Engine) isEmpty() bool {
	return e.name == machine.Docker && os.Geteuid() == 0 && !machine.AnyRuns("dockerd", "containerd-shim")
}

// shared returns the first of some networks that the container is on, and that has addresses of its own, or "".
func (c *container) shared(networks []string) string {
	slices.Sort(networks)
	for _, name := range networks {
		if c.NetworkSettings.Networks[name] != nil && name != "host" && name != "none" {
			return name
		}
	}
	return ""
}

func (c *container) networks() []string { return slices.Collect(maps.Keys(c.NetworkSettings.Networks)) }

// names returns the names by which another container finds this one, in lower case. The receiver may be nil.
func (c *container) names(asker *container) (names []string) {
	if c == nil {
		return nil
	}
	all := []string{c.Name, c.Config.Hostname}
	for name, network := range c.NetworkSettings.Networks {
		if asker.NetworkSettings.Networks[name] != nil && network != nil {
			all = slices.Concat(all, network.Aliases, network.DNSNames)
		}
	}
	for _, name := range all {
		names = append(names, strings.ToLower(name))
	}
	return names
}

// endpoint returns the container's address, on a network of the asker unless that is nil. The receiver may be nil.
func (c *container) endpoint(asker *container) (endpoint, error) {
	if c == nil || c.State.Pid == 0 {
		return endpoint{}, errStopped
	}
	e := endpoint{process: machine.Find(c.State.Pid), inside: true, ip: netip.AddrFrom4([4]byte{127, 0, 0, 1})}
	if !machine.HasOtherNetwork(c.State.Pid) {
		return e, nil
	}
	e.ip = machine.FirstAddress(c.State.Pid) // a container in a pod has no networks of its own
	if network := c.NetworkSettings.Networks[cmp.Or(asker, c).shared(c.networks())]; network != nil {
		e.ip = cmp.Or(network.IPAddress, network.GlobalIPv6Address, e.ip)
	}
	if !e.process.Runs() {
		return e, errStopped
	} else if !e.ip.IsValid() {
		return e, fmt.Errorf("container %s has no network", c.Name)
	}
	return e, nil
}

// hostsEntry returns the address of a name in the file /etc/hosts of a process, unless that is a loopback address.
func hostsEntry(pid int, name string) netip.Addr {
	view, err := machine.ViewOf(pid)
	if err != nil {
		return netip.Addr{}
	}
	text, _, _ := view.ReadFile("/etc/hosts") // after an error, it has no names
	for line := range strings.Lines(string(text)) {
		line, _, _ = strings.Cut(line, "#")
		if fields := strings.Fields(line); len(fields) > 1 && slices.Contains(fields[1:], name) {
			if ip, err := netip.ParseAddr(fields[0]); err == nil && !ip.IsLoopback() {
				return ip
			}
		}
	}
	return netip.Addr{}
}

// Behind returns the process to which the engine forwards a port of the machine, or machine.ErrNoListener.
func (e *Engine) Behind(ctx context.Context, port uint16) (int, error) {
	listed, err := e.api.ContainerList(ctx, client.ContainerListOptions{})
	if err != nil {
		return 0, e.failed(err)
	}
	for _, summary := range listed.Items {
		for _, p := range summary.Ports {
			if p.PublicPort != port || p.Type != "tcp" {
				continue
			}
			c, err := e.inspect(ctx, summary.ID)
			if c == nil {
				return 0, cmp.Or(err, machine.ErrNoListener)
			}
			if pid, _ := machine.ListenerBeside(c.State.Pid, netip.AddrPortFrom(netip.IPv4Unspecified(), p.PrivatePort).String()); pid != 0 {
				return pid, nil // of the containers of a pod, only one listens
			}
		}
	}
	return 0, machine.ErrNoListener
}

// Published returns the address on the machine at which the container publishes each of its ports, on loopback if possible.
func (s *Supervisor) Published(ctx context.Context) (map[uint16]netip.AddrPort, error) {
	c, err := s.existing(ctx)
	if err != nil {
		return nil, err
	}
	published := map[uint16]netip.AddrPort{}
	for port, bindings := range c.HostConfig.PortBindings {
		for _, b := range bindings {
			// The engine chooses a port that is not given anew at each start.
			if number, _ := strconv.ParseUint(b.HostPort, 10, 16); number != 0 && port.Proto() == "tcp" && !published[port.Num()].Addr().IsLoopback() {
				if !b.HostIP.IsValid() || b.HostIP.IsUnspecified() {
					b.HostIP = netip.AddrFrom4([4]byte{127, 0, 0, 1})
				}
				published[port.Num()] = netip.AddrPortFrom(b.HostIP, uint16(number))
			}
		}
	}
	return published, nil
}
