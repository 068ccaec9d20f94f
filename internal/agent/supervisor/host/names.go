package host

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/machine"
)

// This file resolves and finds addresses as the server would.

// lookup is container.Network.Lookup in the network of the server, or of its companion for that container's own name.
func (h *Host) lookup(ctx context.Context, name string) (netip.Addr, int, error) {
	_, notLiteral := netip.ParseAddr(name)
	switch {
	case h.companionNetwork != nil && name == h.Companion.Ref().Container:
		return h.companionNetwork.Lookup(ctx, name)
	case h.network == nil || notLiteral == nil || name == "localhost" || name == "":
		return netip.Addr{}, 0, nil
	}
	return h.network.Lookup(ctx, name)
}

// Lookup implements supervisor.Host.
func (h *Host) Lookup(ctx context.Context, name string) (netip.Addr, error) {
	ip, _, err := h.lookup(ctx, name)
	return ip, err
}

// Listener implements supervisor.Host.
func (h *Host) Listener(address string) (int, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	name, port, _ := net.SplitHostPort(address)
	if filepath.IsAbs(address) && h.Container != nil {
		name = h.Container.Ref().Container
	}
	switch ip, beside, err := h.lookup(ctx, name); {
	case errors.Is(err, syscall.ECONNREFUSED):
		return 0, machine.ErrNoListener
	case filepath.IsAbs(address) && beside != 0:
		return machine.ListenerBeside(beside, address)
	case filepath.IsAbs(address):
	case err != nil:
		return 0, err
	case beside != 0:
		return machine.ListenerBeside(beside, net.JoinHostPort(ip.String(), port))
	case ip.IsValid():
		address = net.JoinHostPort(ip.String(), port)
	}
	if known, is := h.forwarded.Load(address); is && known.(machine.Process).Runs() {
		return known.(machine.Process).PID, nil
	}
	pid, err := machine.Listener(address)
	// The kernel forwards these ports, and the engine only keeps others from taking them.
	engine := map[string]string{"conmon": machine.Podman, "dockerd": machine.Docker}[machine.Name(pid)]
	if user, _ := machine.UserOf(pid); engine == "" || user.UID != 0 {
		return pid, err
	}
	number, _ := strconv.ParseUint(port, 10, 16)
	behind, err := h.engine(engine).Behind(ctx, uint16(number))
	if err != nil && !errors.Is(err, machine.ErrNoListener) {
		return pid, nil
	}
	h.forwarded.Store(address, machine.Find(behind))
	return behind, err
}
