package lab

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
)

const (
	bridge  = "lab"
	gateway = "10.77.0.1/16" // the test process's address in its network namespace
)

func (l *Lab) makeBridge(ctx context.Context) error {
	return errors.Join(
		os.MkdirAll("/run/netns", 0o755),
		run(ctx, "ip", "link", "set", "lo", "up"),
		// Set a fixed MAC address. Otherwise the bridge uses the lowest address among its ports, and is briefly unreachable whenever
		// that address changes.
		run(ctx, "ip", "link", "add", bridge, "address", "02:00:0a:4d:00:01", "type", "bridge"),
		run(ctx, "ip", "addr", "add", gateway, "dev", bridge),
		run(ctx, "ip", "link", "set", bridge, "up"))
}

// AddAddress gives this process one more address on the network.
func (l *Lab) AddAddress(ctx context.Context, address string) error {
	return run(ctx, "ip", "addr", "add", address+"/16", "dev", bridge)
}

// port returns the name of the machine's veth interface on the bridge side.
func (m *Machine) port() string { return "to-" + m.Name }

// plugIn gives the machine a new network interface.
func (m *Machine) plugIn(ctx context.Context) error {
	in := func(args ...string) error { return run(ctx, "ip", append([]string{"-n", m.Name}, args...)...) }
	return errors.Join(
		run(ctx, "ip", "netns", "add", m.Name),
		run(ctx, "ip", "link", "add", m.port(), "type", "veth", "peer", "name", "eth0", "netns", m.Name),
		in("link", "set", "lo", "up"),
		in("addr", "add", m.Address+"/16", "dev", "eth0"),
		in("link", "set", "eth0", "up"),
		run(ctx, "ip", "link", "set", m.port(), "master", bridge, "up"))
}

// unplug takes the machine's link down. Its peers get no notice, even when the machine closes its connections.
func (m *Machine) unplug(ctx context.Context) error {
	return run(ctx, "ip", "link", "set", m.port(), "down")
}

// Cut is a direction in which a machine's packets are dropped.
type Cut string

// In selects incoming packets, and Out selects outgoing packets.
const (
	In  Cut = "input"
	Out Cut = "output"
)

// Lose drops a percentage of the machine's packets in the given directions, until Restore is called.
func (m *Machine) Lose(ctx context.Context, percent int, ways ...Cut) error {
	for _, way := range ways {
		match := map[Cut]string{In: "iif", Out: "oif"}[way] + " != lo"
		if percent < 100 {
			match += fmt.Sprintf(" numgen random mod 100 < %d", percent)
		}
		rules := fmt.Sprintf("add table inet lab; add chain inet lab %s { type filter hook %s priority 0; }; add rule inet lab %s %s drop", way, way, way, match)
		if _, err := m.nft(ctx, rules); err != nil {
			return err
		}
	}
	return nil
}

// Refuse resets all TCP connections from a peer, until Restore is called or the machine reboots.
func (m *Machine) Refuse(ctx context.Context, peer *Machine) error {
	_, err := m.nft(ctx, "add table inet lab; add chain inet lab input { type filter hook input priority 0; }; "+
		"add rule inet lab input ip saddr "+peer.Address+" meta l4proto tcp reject with tcp reset")
	return err
}

// Restore undoes Lose and Refuse.
func (m *Machine) Restore(ctx context.Context) error {
	_, err := m.nft(ctx, "delete table inet lab")
	return err
}

// ClosePorts gives the machine a firewall that drops every inbound connection, and all of UDP.
func (m *Machine) ClosePorts(ctx context.Context) error {
	m.closed = true
	_, err := m.nft(ctx, "add table inet firewall; add chain inet firewall input { type filter hook input priority 1; }; "+
		"add rule inet firewall input iif != lo tcp flags & (syn | ack) == syn counter drop; add rule inet firewall input iif != lo meta l4proto udp drop")
	return err
}

// nft runs nftables commands in the machine's network namespace.
func (m *Machine) nft(ctx context.Context, commands string) (string, error) {
	return output(exec.CommandContext(ctx, "nsenter", "--net=/run/netns/"+m.Name, "nft", commands))
}
