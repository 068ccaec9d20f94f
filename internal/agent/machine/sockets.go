package machine

import (
	"cmp"
	"errors"
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"sync"

	"github.com/prometheus/procfs"
)

// listening returns the local sockets that listen at an address, by their names in /proc/PID/fd.
func listening(address string) (sockets []string, err error) {
	if filepath.IsAbs(address) {
		return listeningAtPath(address), nil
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
	all, err := tcpListeners(ownProc)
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

func listeningAtPath(path string) (sockets []string) {
	resolve := func(path string) string { // for example, /var/run is a symlink to /run; a socket in a private /tmp keeps its path
		resolved, _ := filepath.EvalSymlinks(path)
		return cmp.Or(resolved, path)
	}
	path = resolve(path)
	for socket, bound := range unixListeners(ownProc) {
		if filepath.Base(bound) == filepath.Base(path) && resolve(bound) == path {
			sockets = append(sockets, socket)
		}
	}
	return sockets
}

// ErrNoListener means that nothing on this machine listens at an address.
var ErrNoListener = errors.New("no process on this machine listens at that address")

// Listener returns the process that serves an address. It is like SocketHolder, but follows Docker's published ports to the container.
func Listener(address string) (int, error) {
	pid, err := SocketHolder(address)
	if err != nil {
		return 0, err
	}
	return behindProxy(pid)
}

// SocketHolder returns the PID of the oldest process, other than PID 1, that listens at an address. The address is HOST:PORT or a socket
// path. The result is 0 if this user may not inspect that process.
func SocketHolder(address string) (int, error) {
	sockets, err := listening(address)
	if err != nil {
		return 0, err
	}
	if len(sockets) == 0 {
		return 0, ErrNoListener
	}
	slices.Sort(sockets)
	if last, known := holders.Load(address); known && last.(holder).isOf(sockets) {
		return last.(holder).PID, nil
	}
	all, err := procfs.AllProcs()
	if err != nil {
		return 0, err
	}
	pid := oldestHolder(all, sockets)
	holders.Store(address, holder{Find(pid), sockets})
	return pid, nil
}

// holders has the last holder of each address. A search reads the open files of all processes, which is slow on a busy machine.
var holders sync.Map

type holder struct {
	Process
	sockets []string
}

// isOf reports whether the process is still the oldest holder. Whoever has inherited one of its sockets since is younger.
func (h holder) isOf(sockets []string) bool {
	return slices.Equal(h.sockets, sockets) && h.Runs() && holds(h.PID, sockets)
}

func holds(pid int, sockets []string) bool {
	return slices.ContainsFunc(openFiles(pid), func(target string) bool { return slices.Contains(sockets, target) })
}

func oldestHolder(all procfs.Procs, sockets []string) int {
	var oldest procfs.ProcStat
	for _, p := range all {
		if p.PID == 1 || !holds(p.PID, sockets) {
			continue
		}
		if stat, err := p.Stat(); err == nil && (oldest.PID == 0 || stat.Starttime < oldest.Starttime) {
			oldest = stat
		}
	}
	return oldest.PID
}

// isOwn reports whether an IP address belongs to this machine.
func isOwn(ip net.IP) bool {
	addresses, _ := net.InterfaceAddrs()
	return ip.IsLoopback() || ip.IsUnspecified() || slices.ContainsFunc(addresses, func(address net.Addr) bool {
		network, ok := address.(*net.IPNet)
		return ok && network.IP.Equal(ip)
	})
}
