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
	"strings"
	"time"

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
		f, works := c.judgeAddress(a, own, others)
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

// judgeAddress returns the failure of an address, or nil. The result works is true if the server could listen on any of its IP addresses.
func (c *checker) judgeAddress(a Address, own, others []netip.AddrPort) (_ *failure, works bool) {
	ips, literal, err := resolve(c.ctx, a.Host)
	if failed, is := errors.AsType[*net.DNSError](err); is && failed.IsNotFound && !c.container {
		return &failure{Place: a.Place, changed: true, cause: "the name in " + a.String() + " does not resolve", advice: "repair the name, or correct the setting",
			detail: "The name is " + a.Host + "."}, false
	} else if err != nil {
		c.doubt("whether the name in " + a.String() + " resolves")
		return nil, true
	}
	var absent, taken *failure
	for _, ip := range ips {
		at := netip.AddrPortFrom(ip, uint16(a.Port))
		holds := slices.ContainsFunc(own, func(held netip.AddrPort) bool { return held.Addr() == ip })
		overlaps := func(held netip.AddrPort) bool {
			return held.Port() == at.Port() && held.Addr().Is4() == ip.Is4() && (held.Addr() == ip || held.Addr().IsUnspecified() || ip.IsUnspecified())
		}
		c.result.Watch.addAddress(c, ip)
		switch {
		case !ip.IsUnspecified() && !machine.HasAddress(c.PID, ip) && !bindsAnyAddress(ip):
			if holds || !a.Optional && (literal || !ip.IsLoopback()) {
				absent = &failure{Place: a.Place, changed: holds || !literal && changedSince(systemView(), "/etc/hosts", c.Started), fatal: a.Fatal && literal && !a.Optional,
					cause: fmt.Sprintf("the machine lacks the address %s, which is in %s", ip, a), advice: "add the address to the machine again, or correct the setting"}
			}
		case !slices.Contains(own, at) && slices.ContainsFunc(others, overlaps):
			place := cmp.Or(a.PortPlace, a.Place)
			taken = &failure{Place: place, changed: c.settingChanged(a.Place), fatal: a.Fatal, advice: "choose another port, or stop that process",
				cause: fmt.Sprintf("the setting %s names port %d, on which another process listens", place, a.Port), detail: describeHolder(at)}
		default:
			works = true
		}
	}
	if absent != nil && !absent.changed && (works || a.OneOfAll && !c.settingChanged(a.Place)) { // the server runs without it already
		absent = nil
	}
	if taken != nil && works && a.OneOfAll {
		taken.fatal = false
	}
	return cmp.Or(taken, absent), works
}

// resolve returns the IP addresses of a host, and whether the host is one of them itself.
func resolve(ctx context.Context, host string) (ips []netip.Addr, literal bool, err error) {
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
