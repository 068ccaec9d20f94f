package machine

import (
	"cmp"
	"net"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/prometheus/procfs"
)

// listening returns the local sockets that listen at an address, by their names in /proc/PID/fd.
func listening(address string) (sockets []string, err error) {
	fs, err := procfs.NewDefaultFS()
	if err != nil {
		return nil, err
	}
	if filepath.IsAbs(address) {
		return listeningAtPath(fs, address), nil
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
	all, err := tcpListeners(fs)
	if err != nil {
		return nil, err
	}
	for socket, at := range all {
		if strconv.Itoa(int(at.Port())) == port &&
			slices.ContainsFunc(ips, func(ip net.IP) bool { return at.Addr().IsUnspecified() || ip.Equal(at.Addr().AsSlice()) }) {
			sockets = append(sockets, socket)
		}
	}
	return sockets, nil
}

func listeningAtPath(fs procfs.FS, path string) (sockets []string) {
	resolve := func(path string) string { // for example, /var/run is a symlink to /run; a socket in a private /tmp keeps its path
		resolved, _ := filepath.EvalSymlinks(path)
		return cmp.Or(resolved, path)
	}
	path = resolve(path)
	for socket, bound := range unixListeners(fs) {
		if filepath.Base(bound) == filepath.Base(path) && resolve(bound) == path {
			sockets = append(sockets, socket)
		}
	}
	return sockets
}

// isOwn reports whether an IP address belongs to this machine.
func isOwn(ip net.IP) bool {
	addresses, _ := net.InterfaceAddrs()
	return ip.IsLoopback() || ip.IsUnspecified() || slices.ContainsFunc(addresses, func(address net.Addr) bool {
		network, ok := address.(*net.IPNet)
		return ok && network.IP.Equal(ip)
	})
}
