package machine

import (
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// localRoute matches an address in /proc/net/fib_trie, and the routes that begin at it.
var localRoute = regexp.MustCompile(`-- ([\d.]+)\n((?:\s+/\d+ \w+ \w+\n)+)`)

// HasAddress reports whether the network namespace of a process has an IP address. It is true if the kernel does not tell.
func HasAddress(pid int, ip netip.Addr) bool {
	if ip.Is6() {
		table, _ := os.ReadFile(fmt.Sprintf("/proc/%d/net/if_inet6", pid)) // the file is missing if IPv6 is off
		return strings.Contains(string(table), fmt.Sprintf("%x ", ip.As16()))
	}
	table, err := os.ReadFile(fmt.Sprintf("/proc/%d/net/fib_trie", pid))
	for _, leaf := range localRoute.FindAllStringSubmatch(string(table), -1) {
		for route := range strings.Lines(leaf[2]) {
			length, local := strings.CutSuffix(strings.TrimSpace(route), " host LOCAL")
			if network, err := netip.ParsePrefix(leaf[1] + length); local && err == nil && network.Contains(ip) {
				return true
			}
		}
	}
	return err != nil
}

// FirstAddress returns the first IPv4 address besides loopback in the network namespace of a process. It is invalid if there is none.
func FirstAddress(pid int) netip.Addr {
	table, _ := os.ReadFile(fmt.Sprintf("/proc/%d/net/fib_trie", pid))
	for _, leaf := range localRoute.FindAllStringSubmatch(string(table), -1) {
		if ip, err := netip.ParseAddr(leaf[1]); err == nil && !ip.IsLoopback() && strings.Contains(leaf[2], "/32 host LOCAL") {
			return ip
		}
	}
	return netip.Addr{}
}

// Listeners returns the TCP addresses on which a process listens, and those on which the other processes of its network namespace do.
func Listeners(pid int) (own, others []netip.AddrPort, err error) {
	sockets, err := tcpListeners(procOf(pid))
	open := openFiles(pid)
	if len(open) == 0 {
		return nil, nil, ErrNoProcess
	}
	for _, target := range open {
		if address, listens := sockets[target]; listens {
			own = append(own, address)
			delete(sockets, target)
		}
	}
	for _, address := range sockets {
		others = append(others, address)
	}
	return own, others, err
}

// StaticAddress describes an address of this machine that was given no lifetime, and so does not come from DHCP or a router.
type StaticAddress struct {
	Interface net.Interface
	Age       time.Duration // too low after 248 days
}

// FindStaticAddress returns nil if this machine lacks the address, or if it has a lifetime.
func FindStaticAddress(ip netip.Addr) *StaticAddress {
	table, _ := syscall.NetlinkRIB(unix.RTM_GETADDR, unix.AF_UNSPEC) // after an error, there are no messages
	messages, _ := syscall.ParseNetlinkMessage(table)
	for _, m := range messages {
		if m.Header.Type != unix.RTM_NEWADDR || len(m.Data) < unix.SizeofIfAddrmsg || m.Data[2]&unix.IFA_F_PERMANENT == 0 {
			continue
		}
		attributes, _ := syscall.ParseNetlinkRouteAttr(&m)
		var matches bool
		var created uint32 // in hundredths of a second since the kernel's start
		for _, a := range attributes {
			switch address, _ := netip.AddrFromSlice(a.Value); a.Attr.Type {
			case unix.IFA_ADDRESS, unix.IFA_LOCAL:
				matches = matches || address == ip
			case unix.IFA_CACHEINFO:
				if len(a.Value) >= unix.SizeofIfaCacheinfo {
					created = binary.NativeEndian.Uint32(a.Value[8:])
				}
			}
		}
		if link, err := net.InterfaceByIndex(int(binary.NativeEndian.Uint32(m.Data[4:]))); matches && err == nil {
			age := max(0, int32(uint32(Monotonic()/tick)-created))
			return &StaticAddress{*link, time.Duration(age) * tick}
		}
	}
	return nil
}

// Monotonic returns the time since the kernel's start, on the clock of systemd's monotonic timestamps.
func Monotonic() time.Duration {
	var now unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_MONOTONIC, &now) // every kernel has this clock
	return time.Duration(now.Nano())
}

// NearestAddress returns the address of a process's lowest port, on loopback if possible. It is invalid if the process has no port.
func NearestAddress(pid int) netip.AddrPort {
	own, _, _ := Listeners(pid) // after an error, the list is empty
	return append(nearest(own), netip.AddrPort{})[0]
}

// AloneAt reports whether a connection to an address, which is IP:PORT or the path of a socket, reaches the process and no other.
func AloneAt(pid int, address string) bool {
	if filepath.IsAbs(address) {
		holder, _ := SocketHolder(address)
		return holder == pid
	}
	wanted, err := netip.ParseAddrPort(address)
	own, others, _ := Listeners(pid)
	serves := func(at netip.AddrPort) bool {
		return at.Port() == wanted.Port() && (at.Addr() == wanted.Addr() || at.Addr().IsUnspecified())
	}
	return err == nil && isOwn(wanted.Addr().AsSlice()) && slices.ContainsFunc(own, serves) && !slices.ContainsFunc(others, serves)
}
