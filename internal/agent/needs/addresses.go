package needs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/replicante-io/playbooks/internal/agent/machine"
)

// checkAddresses compares the addresses with those of the machine, and with the listening sockets.
func (c *checker) checkAddresses() {
	if len(c.Addresses) == 0 {
		return
	}
	own, others, err := machine.Listeners(c.PID)
	if err != nil {
		c.doubt("the addresses on which it would listen")
		return
	}
	c.checked("addresses and ports")
	var failures []failure
	listens := false
	for _, a := range c.Addresses {
		f, works := c.addressFailure(a, own, others)
		listens = listens || works
		if f != nil {
			failures = append(failures, *f)
		}
	}
	for i, f := range failures {
		if !slices.ContainsFunc(failures[:i], func(earlier failure) bool { return earlier.cause == f.cause }) {
			f.fatal = f.fatal && !(listens && c.Addresses[0].OneOfAll)
			c.fail(f)
		}
	}
}

// addressFailure returns the failure of an address, or nil. The result works is true if the server could listen on any of its IP addresses.
func (c *checker) addressFailure(a Address, own, others []netip.AddrPort) (_ *failure, works bool) {
	facts, err := c.askAddress(a, own, others)
	if failed, is := errors.AsType[*net.DNSError](err); is && failed.IsNotFound && !c.container {
		return &failure{Place: a.Place, changed: true, cause: "the name in " + a.String() + " does not resolve", advice: "repair the name, or correct the setting",
			detail: "The name is " + a.Host + "."}, false
	} else if err != nil {
		c.doubt("whether the name in " + a.String() + " resolves")
		return nil, true
	}
	if c.mayNotBind(a.Port, own) {
		return &failure{Place: cmp.Or(a.PortPlace, a.Place), fatal: a.Fatal && !c.definitionMayHaveChanged(), advice: "choose a higher port, or give its unit CAP_NET_BIND_SERVICE",
			cause: fmt.Sprintf("the user %s may not listen on port %d", c.user, a.Port)}, false
	}
	fault, works := judgeAddress(a, facts)
	if fault == nil {
		return nil, works
	}
	return describeAddress(a, fault), works
}

// mayNotBind reports whether a port is new, and needs a privilege that the process lacks.
func (c *checker) mayNotBind(port int, own []netip.AddrPort) bool {
	if port == 0 || port >= 1024 || c.container || c.startsAsRoot() || c.redefined || slices.ContainsFunc(own, func(held netip.AddrPort) bool { return int(held.Port()) == port }) {
		return false
	}
	first, _ := strconv.Atoi(kernelSetting("net.ipv4.ip_unprivileged_port_start"))
	header, data := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3, Pid: int32(c.PID)}, [2]unix.CapUserData{}
	return port < first && unix.Capget(&header, &data[0]) == nil && data[0].Permitted&(1<<unix.CAP_NET_BIND_SERVICE) == 0
}

// addressFacts is what the machine says about an Address.
type addressFacts struct {
	ips            []ipFacts
	literal        bool // the setting has an IP address or a wildcard, and not a name
	settingChanged bool // since the server started
	hostsChanged   bool // the setting has a name, and /etc/hosts has changed since the server started
}

// ipFacts is what the machine says about one IP address of an Address.
type ipFacts struct {
	netip.Addr
	absent   bool // no process can listen on it
	noFamily bool // the kernel has no IPv6, and servers skip such an address
	inUse    bool // the server listens on it now
	taken    bool // another process has the port
}

// askAddress resolves an address, and compares it with the machine's addresses and with the sockets of the server and of other processes.
func (c *checker) askAddress(a Address, own, others []netip.AddrPort) (addressFacts, error) {
	ips, literal, err := Resolve(c.ctx, a.Host)
	if err != nil {
		return addressFacts{}, err
	}
	facts := addressFacts{literal: literal, settingChanged: c.settingChanged(a.Place), hostsChanged: !literal && changedSince(machine.System(), "/etc/hosts", c.Started)}
	for _, ip := range ips {
		c.result.Watch.addAddress(c, ip)
		at := netip.AddrPortFrom(ip, uint16(a.Port))
		facts.ips = append(facts.ips, ipFacts{
			Addr:     ip,
			noFamily: ip.Is6() && machine.System().Missing("/proc/net/if_inet6"),
			absent:   !ip.IsUnspecified() && !machine.HasAddress(c.PID, ip) && !bindsAnyAddress(ip),
			inUse:    slices.ContainsFunc(own, func(held netip.AddrPort) bool { return held.Addr() == ip }),
			taken:    !slices.Contains(own, at) && slices.ContainsFunc(others, func(held netip.AddrPort) bool { return overlap(held, at) }),
		})
	}
	return facts, nil
}

// overlap reports whether two sockets cannot listen at the same time.
func overlap(a, b netip.AddrPort) bool {
	sameIP := a.Addr() == b.Addr() || a.Addr().IsUnspecified() || b.Addr().IsUnspecified()
	return a.Port() == b.Port() && a.Addr().Is4() == b.Addr().Is4() && sameIP
}

// addressFault is an IP address on which the server could not listen, because it is absent or its port is taken.
type addressFault struct {
	ip             ipFacts
	changed, fatal bool // as in a failure
}

// judgeAddress returns the fault to report, or nil, and whether any IP address works. A taken port comes before an absent address.
func judgeAddress(a Address, facts addressFacts) (_ *addressFault, works bool) {
	works = slices.ContainsFunc(facts.ips, func(ip ipFacts) bool { return !ip.absent && !ip.taken })
	var absent, taken *addressFault
	for _, ip := range facts.ips {
		required := !a.Optional && !ip.noFamily && (facts.literal || !ip.IsLoopback()) // localhost may name ::1 on a machine without IPv6
		switch {
		case ip.absent && (ip.inUse || required):
			absent = &addressFault{ip: ip, changed: ip.inUse || facts.hostsChanged, fatal: a.Fatal && facts.literal && !a.Optional}
		case !ip.absent && ip.taken:
			taken = &addressFault{ip: ip, changed: facts.settingChanged, fatal: a.Fatal && !(works && a.OneOfAll)}
		}
	}
	runsWithoutIt := absent != nil && !absent.changed && (works || a.OneOfAll && !facts.settingChanged)
	if runsWithoutIt {
		absent = nil
	}
	return cmp.Or(taken, absent), works
}

func describeAddress(a Address, fault *addressFault) *failure {
	f := &failure{Place: a.Place, changed: fault.changed, fatal: fault.fatal}
	if fault.ip.absent {
		f.cause = fmt.Sprintf("the machine lacks the address %s, which is in %s", fault.ip.Addr, a)
		f.advice = "add the address to the machine again, or correct the setting"
		return f
	}
	f.Place, f.written = cmp.Or(a.PortPlace, a.Place), true
	f.cause = fmt.Sprintf("the setting %s names port %d, on which another process listens", f.Place, a.Port)
	f.advice, f.detail = "choose another port, or stop that process", describeHolder(netip.AddrPortFrom(fault.ip.Addr, uint16(a.Port)))
	return f
}

// Resolve returns the IP addresses of a host, and whether the host is one of them itself. The error is a net.DNSError only if the C library
// would fail too.
func Resolve(ctx context.Context, host string) (ips []netip.Addr, literal bool, err error) {
	if host == "*" || host == "" {
		return []netip.Addr{netip.IPv4Unspecified(), netip.IPv6Unspecified()}, true, nil
	}
	if ip, err := netip.ParseAddr(strings.Trim(host, "[]")); err == nil {
		return []netip.Addr{ip.Unmap().WithZone("")}, true, nil
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	ips, err = net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	for i := range ips {
		ips[i] = ips[i].Unmap().WithZone("")
	}
	if err != nil && !hasPlainResolver() {
		err = errors.New("the C library has further sources of names")
	}
	return ips, false, err
}

// hasPlainResolver reports whether the C library takes the names of hosts only from /etc/hosts and DNS, as this program does.
func hasPlainResolver() bool { return onlySources("hosts", "files", "dns") }

// onlySources reports whether /etc/nsswitch.conf has no other sources for a database than the given ones.
func onlySources(database string, sources ...string) bool {
	text, _, _ := machine.ReadFile("/etc/nsswitch.conf") // without the file, the C library uses files and DNS
	for line := range strings.Lines(string(text)) {
		if listed, found := strings.CutPrefix(strings.TrimSpace(line), database+":"); found {
			return !slices.ContainsFunc(strings.Fields(listed), func(source string) bool { return !slices.Contains(sources, source) })
		}
	}
	return true
}

// nonlocalBind returns the name of the kernel's setting that lets a process listen on an address that the machine lacks.
func nonlocalBind(ip netip.Addr) string {
	if ip.Is4() {
		return "net.ipv4.ip_nonlocal_bind"
	}
	return "net.ipv6.ip_nonlocal_bind"
}

func bindsAnyAddress(ip netip.Addr) bool { return kernelSetting(nonlocalBind(ip)) == "1" }

func kernelSetting(name string) string {
	value, _ := os.ReadFile("/proc/sys/" + strings.ReplaceAll(name, ".", "/"))
	return strings.TrimSpace(string(value))
}

func describeHolder(at netip.AddrPort) string {
	if at.Addr().IsUnspecified() {
		at = netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, 1}), at.Port())
	}
	if pid, _ := machine.SocketHolder(at.String()); pid != 0 {
		return fmt.Sprintf("It is process %d (%s).", pid, machine.Name(pid))
	}
	return ""
}
