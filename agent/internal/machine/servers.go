package machine

import (
	"cmp"
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"

	"github.com/prometheus/procfs"
)

// Server is a process that listens on TCP ports.
type Server struct {
	PID int
	// Program is the name by which it was started, or for an interpreter that of its script or class.
	Program string
	// Title is its command line, which some servers rewrite.
	Title string
	// Addresses are where this machine reaches it, one for each port, the lowest port first.
	Addresses []netip.AddrPort
}

// Servers returns those that this user may see, the oldest first. A process that has inherited its sockets is left out.
func Servers() ([]Server, error) {
	fs, err := procfs.NewDefaultFS()
	if err != nil {
		return nil, err
	}
	sockets, err := tcpListeners(fs)
	if err != nil {
		return nil, err
	}
	all, err := fs.AllProcs()
	if err != nil {
		return nil, err
	}
	started := map[int]uint64{}
	for _, p := range all {
		stat, _ := p.Stat() // one that has just ended has no sockets
		started[p.PID] = stat.Starttime
	}
	slices.SortFunc(all, func(a, b procfs.Proc) int { return cmp.Or(cmp.Compare(started[a.PID], started[b.PID]), a.PID-b.PID) })
	var servers []Server
	for _, p := range all {
		if p.PID == 1 && Name(1) == "systemd" { // it keeps sockets for services
			continue
		}
		var addresses []netip.AddrPort
		for _, target := range openFiles(p.PID) {
			if address, listens := sockets[target]; listens {
				addresses = append(addresses, address)
				delete(sockets, target)
			}
		}
		if len(addresses) > 0 {
			args, _ := p.CmdLine()
			servers = append(servers, Server{p.PID, filepath.Base(cmp.Or(Script(p.PID), Name(p.PID))), strings.Join(args, " "), nearest(addresses)})
		}
	}
	return servers, nil
}

// Script returns the script or class that an interpreter runs, or "" for another program.
func Script(pid int) string {
	_, script, _ := strings.Cut(identity(pid), " ")
	return script
}

// nearest returns one address for each port, on loopback if possible.
func nearest(addresses []netip.AddrPort) []netip.AddrPort {
	loopback := netip.AddrFrom4([4]byte{127, 0, 0, 1})
	for i, address := range addresses {
		if address.Addr().IsUnspecified() {
			addresses[i] = netip.AddrPortFrom(loopback, address.Port())
		}
	}
	distance := func(a netip.AddrPort) int {
		return slices.Index([]bool{a.Addr().Is4() && a.Addr().IsLoopback(), a.Addr().IsLoopback(), a.Addr().Is4(), true}, true)
	}
	slices.SortFunc(addresses, func(a, b netip.AddrPort) int { return cmp.Or(cmp.Compare(a.Port(), b.Port()), distance(a)-distance(b)) })
	return slices.CompactFunc(addresses, func(a, b netip.AddrPort) bool { return a.Port() == b.Port() })
}

// tcpListeners returns the addresses of the listening sockets, by the names that these have among open files.
func tcpListeners(fs procfs.FS) (map[string]netip.AddrPort, error) {
	//lint:ignore SA1019 netlink would be faster, but this is read once for each start of a server
	v4, err := fs.NetTCP()
	if err != nil {
		return nil, err
	}
	//lint:ignore SA1019 as above
	v6, _ := fs.NetTCP6() // IPv6 may be off
	const listens = 0x0a
	sockets := map[string]netip.AddrPort{}
	for _, socket := range append(v4, v6...) {
		if ip, ok := netip.AddrFromSlice(socket.LocalAddr); ok && socket.St == listens {
			sockets[fmt.Sprintf("socket:[%d]", socket.Inode)] = netip.AddrPortFrom(ip.Unmap(), uint16(socket.LocalPort))
		}
	}
	return sockets, nil
}
