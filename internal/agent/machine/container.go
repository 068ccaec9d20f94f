package machine

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/prometheus/procfs"
)

// The container engines.
const (
	Docker = "docker"
	Podman = "podman"
)

// Container is what /proc says about the container of a process. The zero value is none.
type Container struct {
	// Engine is empty for another user of containerd, such as Kubernetes.
	Engine, ID string
	// Rootless is true if a user other than root runs the engine. That user has chosen the other fields.
	Rootless bool
	// Monitor is the engine's process that waits for the container, and Init is the container's first process.
	Monitor, Init int
}

// ContainerOf finds the container of a process by the monitor among its ancestors. The engine of a nested machine is not this machine's.
func ContainerOf(pid int) Container {
	for child := 0; pid > 1; {
		stat, err := statOf(pid)
		if err != nil {
			break
		}
		if child != 0 && (stat.Comm == "conmon" || stat.Comm == "containerd-shim") {
			return monitoredBy(pid, child)
		}
		child, pid = pid, stat.PPID
	}
	return Container{}
}

func monitoredBy(monitor, init int) Container {
	user, err := UserOf(monitor)
	if err != nil || user.UID == 0 && namespace(monitor, "pid") != namespace(os.Getpid(), "pid") && os.Geteuid() == 0 {
		return Container{}
	}
	args, _ := CommandLine(monitor)
	c := Container{Engine: Podman, ID: argumentAfter(args, "-c"), Rootless: user.UID != 0, Monitor: monitor, Init: init}
	if Name(monitor) != "conmon" {
		c.Engine, c.ID = Docker, argumentAfter(args, "-id")
	}
	if c.Engine == Docker && argumentAfter(args, "-namespace") != "moby" || strings.Contains(strings.Join(args, " "), "/crio/") {
		c.Engine = ""
	}
	return c
}

func namespace(pid int, kind string) string {
	name, _ := os.Readlink(fmt.Sprintf("/proc/%d/ns/%s", pid, kind))
	return name
}

// HasOtherNetwork reports whether a process is known to have another network namespace than the agent.
func HasOtherNetwork(pid int) bool {
	theirs := namespace(pid, "net")
	return theirs != "" && theirs != namespace(os.Getpid(), "net")
}

func argumentAfter(args []string, flag string) string {
	if at := slices.Index(args, flag); at >= 0 && at+1 < len(args) {
		return args[at+1]
	}
	return ""
}

// containerProxies are programs that hold a container's published port, or that wait for a container as the main process of a unit.
var containerProxies = []string{"docker-proxy", "dockerd", "docker", "docker-compose", "podman", "conmon", "nerdctl", "ctr",
	"rootlessport", "rootlesskit", "slirp4netns", "pasta", "pasta.avx2", "passt.avx2"}

// IsContainerProxy reports whether a process stands in for a container.
func IsContainerProxy(pid int) bool { return slices.Contains(containerProxies, Name(pid)) }

// InContainer reports whether a process is known to run in another container than the agent, or stands in for one.
func InContainer(pid int) bool { return HasOtherRoot(pid) || IsContainerProxy(pid) }

// behindProxy returns the process to which root's docker-proxy forwards, or ErrNoListener. It returns any other process itself.
func behindProxy(proxy int) (int, error) {
	if user, err := UserOf(proxy); Name(proxy) != "docker-proxy" || err != nil || user.UID != 0 {
		return proxy, nil
	}
	args, _ := CommandLine(proxy)
	target := proxyTarget(args)
	if !target.IsValid() || target.Addr().IsLoopback() {
		return proxy, nil
	}
	all, _ := procfs.AllProcs()
	seen := map[string]bool{"": true}
	for _, p := range all {
		if network := namespace(p.PID, "net"); !seen[network] {
			seen[network] = true
			if HasAddress(p.PID, target.Addr()) {
				return ListenerBeside(p.PID, target.String())
			}
		}
	}
	return proxy, nil
}

// proxyTarget reads the container's address from the arguments of docker-proxy. The result is invalid if they name no IP address.
func proxyTarget(args []string) netip.AddrPort {
	ip, _ := netip.ParseAddr(argumentAfter(args, "-container-ip"))
	port, _ := strconv.ParseUint(argumentAfter(args, "-container-port"), 10, 16)
	return netip.AddrPortFrom(ip, uint16(port))
}

// ListenerBeside is SocketHolder in the network namespace of a process. The address is IP:PORT, where 0.0.0.0 stands for any IP address,
// or the path of a socket, of which only the name counts.
func ListenerBeside(pid int, address string) (int, error) {
	var sockets []string
	if wanted, err := netip.ParseAddrPort(address); err == nil {
		listeners, _ := tcpListeners(procOf(pid))
		for socket, at := range listeners {
			if at.Port() == wanted.Port() && (at == wanted || at.Addr().IsUnspecified() || wanted.Addr().IsUnspecified()) {
				sockets = append(sockets, socket)
			}
		}
	} else {
		for socket, path := range unixListeners(procOf(pid)) {
			if filepath.Base(path) == filepath.Base(address) {
				sockets = append(sockets, socket)
			}
		}
	}
	if len(sockets) == 0 {
		return 0, ErrNoListener
	}
	all, err := procfs.AllProcs()
	mounts := namespace(pid, "mnt")
	return oldestHolder(slices.DeleteFunc(all, func(p procfs.Proc) bool { return namespace(p.PID, "mnt") != mounts }), sockets), err
}

// Catches reports whether a process handles a signal. The first process of a container does not even get any other.
func Catches(pid int, signal syscall.Signal) bool {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	var mask uint64
	for _, key := range []string{"\nSigCgt:", "\nSigBlk:"} { // a blocked signal may be waited for
		_, rest, _ := strings.Cut(string(text), key)
		line, _, _ := strings.Cut(rest, "\n")
		bits, _ := strconv.ParseUint(strings.TrimSpace(line), 16, 64)
		mask |= bits
	}
	return mask&(1<<(signal-1)) != 0
}
