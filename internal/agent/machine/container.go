package machine

import (
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strconv"

	"github.com/prometheus/procfs"
)

// containerProxies are programs that hold a container's published port, or that wait for a container as the main process of a unit.
var containerProxies = []string{"docker-proxy", "docker", "docker-compose", "podman", "conmon", "nerdctl", "ctr",
	"rootlessport", "rootlesskit", "slirp4netns", "pasta", "pasta.avx2", "passt.avx2"}

func isContainerProxy(pid int) bool { return slices.Contains(containerProxies, Name(pid)) }

// InContainer reports whether a process is known to run in another container than the agent, or is one of the containerProxies.
func InContainer(pid int) bool { return HasOtherRoot(pid) || isContainerProxy(pid) }

// behindProxy returns the process to which a docker-proxy forwards. It returns 0 for other programs, or if that process is not found.
func behindProxy(proxy int) int {
	if Name(proxy) != "docker-proxy" {
		return 0
	}
	args, _ := CommandLine(proxy)
	target := proxyTarget(args)
	if !target.IsValid() {
		return 0
	}
	all, _ := procfs.AllProcs()
	seen := map[string]bool{}
	for _, p := range all {
		dir := fmt.Sprintf("/proc/%d", p.PID)
		network, err := os.Readlink(dir + "/ns/net")
		if err != nil || seen[network] {
			continue
		}
		seen[network] = true
		fs, err := procfs.NewFS(dir)
		if err != nil || target.Addr().IsLoopback() || !HasAddress(p.PID, target.Addr()) {
			continue
		}
		listeners, _ := tcpListeners(fs)
		var sockets []string
		for socket, at := range listeners {
			if at == target || at.Port() == target.Port() && at.Addr().IsUnspecified() {
				sockets = append(sockets, socket)
			}
		}
		return oldestHolder(all, sockets)
	}
	return 0
}

// proxyTarget reads the container's address from the arguments of docker-proxy. The result is invalid if they name no IP address.
func proxyTarget(args []string) netip.AddrPort {
	value := func(flag string) string {
		if at := slices.Index(args, flag); at >= 0 && at+1 < len(args) {
			return args[at+1]
		}
		return ""
	}
	ip, _ := netip.ParseAddr(value("-container-ip"))
	port, _ := strconv.ParseUint(value("-container-port"), 10, 16)
	return netip.AddrPortFrom(ip, uint16(port))
}
