package machine

import (
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/prometheus/procfs"
)

// listening returns the sockets of this machine that listen at an address, as /proc names them among open files.
func listening(address string) (sockets []string, err error) {
	fs, err := procfs.NewDefaultFS()
	if err != nil {
		return nil, err
	}
	if filepath.IsAbs(address) {
		return listeningAtPath(fs, address)
	}
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	ips, err := net.LookupIP(host)
	if err != nil {
		return nil, err
	}
	ips = slices.DeleteFunc(ips, func(ip net.IP) bool { return !isOwn(ip) })
	//lint:ignore SA1019 netlink would be faster, but this is read once for each start of a server
	v4, err := fs.NetTCP()
	if err != nil {
		return nil, err
	}
	//lint:ignore SA1019 as above
	v6, _ := fs.NetTCP6() // IPv6 may be off
	const listens = 0x0a
	for _, socket := range append(v4, v6...) {
		if socket.St == listens && strconv.FormatUint(socket.LocalPort, 10) == port &&
			slices.ContainsFunc(ips, func(ip net.IP) bool { return socket.LocalAddr.IsUnspecified() || socket.LocalAddr.Equal(ip) }) {
			sockets = append(sockets, fmt.Sprintf("socket:[%d]", socket.Inode))
		}
	}
	return sockets, nil
}

func listeningAtPath(fs procfs.FS, path string) (sockets []string, err error) {
	table, err := fs.NetUNIX()
	if err != nil {
		return nil, err
	}
	resolved, _ := filepath.EvalSymlinks(path) // /var/run is /run
	for _, socket := range table.Rows {
		if socket.Flags == 0 || filepath.Base(socket.Path) != filepath.Base(resolved) {
			continue
		}
		if bound, _ := filepath.EvalSymlinks(socket.Path); bound == resolved {
			sockets = append(sockets, fmt.Sprintf("socket:[%d]", socket.Inode))
		}
	}
	return sockets, nil
}

// isOwn reports whether an address is one of this machine.
func isOwn(ip net.IP) bool {
	addresses, _ := net.InterfaceAddrs()
	return ip.IsLoopback() || ip.IsUnspecified() || slices.ContainsFunc(addresses, func(address net.Addr) bool {
		network, ok := address.(*net.IPNet)
		return ok && network.IP.Equal(ip)
	})
}
