package machine

import (
	"cmp"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"

	"github.com/prometheus/procfs"
)

// Server is a process that listens on TCP ports or Unix sockets.
type Server struct {
	PID int
	// Program is the name by which the process was started. For an interpreter, it is the name of the script or class.
	Program string
	// Title is the command line, which some servers rewrite.
	Title string
	// Addresses has one local address for each listening port, sorted by port.
	Addresses []netip.AddrPort
	Sockets   []string // the paths of its Unix sockets
}

// Servers returns the servers that this user may inspect, oldest first. It omits processes that only inherited their sockets. In the
// networks of containers, it looks only at processes with one of the programs, and their addresses are those inside the container.
func Servers(programs ...string) ([]Server, error) {
	sockets, err := tcpListeners(ownProc)
	if err != nil {
		return nil, err
	}
	all, err := procfs.AllProcs()
	if err != nil {
		return nil, err
	}
	paths := unixListeners(ownProc)
	started := map[int]uint64{}
	for _, p := range all {
		// Ignore the error, because a process that has just ended has no sockets.
		stat, _ := p.Stat()
		started[p.PID] = stat.Starttime
	}
	slices.SortFunc(all, func(a, b procfs.Proc) int { return cmp.Or(cmp.Compare(started[a.PID], started[b.PID]), a.PID-b.PID) })
	var servers []Server
	otherSockets, otherPaths := map[string]map[string]netip.AddrPort{}, map[string]map[string]string{}
	for _, p := range all {
		if p.PID == 1 && Name(1) == "systemd" { // systemd holds sockets on behalf of services
			continue
		}
		sockets, paths := sockets, paths
		if HasOtherNetwork(p.PID) {
			if !slices.Contains(programs, programOf(p.PID)) || ContainerOf(p.PID) == (Container{}) {
				continue
			}
			network := namespace(p.PID, "net")
			if theirs := procOf(p.PID); otherSockets[network] == nil {
				otherSockets[network], _ = tcpListeners(theirs) // after an error, the process has no ports
				otherPaths[network] = unixListeners(theirs)
			}
			sockets, paths = otherSockets[network], otherPaths[network]
		}
		var addresses []netip.AddrPort
		var own []string
		for _, target := range openFiles(p.PID) {
			if address, listens := sockets[target]; listens {
				addresses = append(addresses, address)
				delete(sockets, target)
			} else if path, listens := paths[target]; listens {
				own = append(own, path)
				delete(paths, target)
			}
		}
		if len(addresses)+len(own) > 0 {
			args, _ := p.CmdLine()
			servers = append(servers, Server{p.PID, programOf(p.PID), strings.Join(args, " "), nearest(addresses), own})
		}
	}
	return servers, nil
}

// Running returns the processes with one of the programs, without their addresses. It skips workers, whose parent has the same program.
func Running(programs ...string) (found []Server) {
	all, _ := procfs.AllProcs()
	for _, p := range all {
		if name, _ := p.Comm(); !slices.Contains(programs, name) && !isInterpreter(name) {
			continue
		}
		stat, err := p.Stat()
		if program := programOf(p.PID); err == nil && stat.State != "Z" && slices.Contains(programs, program) && programOf(stat.PPID) != program {
			args, _ := p.CmdLine()
			found = append(found, Server{PID: p.PID, Program: program, Title: strings.Join(args, " ")})
		}
	}
	return found
}

// KeepsRaftLog reports whether a process has a file open in a folder named raft.
func KeepsRaftLog(pid int) bool {
	return slices.ContainsFunc(openFiles(pid), func(path string) bool { return strings.Contains(path, "/raft/") })
}

func programOf(pid int) string { return filepath.Base(cmp.Or(Script(pid), Name(pid))) }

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
