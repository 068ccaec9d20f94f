package needs

import (
	"cmp"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/supervisor"
)

// This file judges a reboot. For mounts, directories in memory and addresses, one rule serves: warn if it has appeared after the boot had
// finished, and nothing on the disk declares it. That is silent about an initrd, LVM or cloud-init, without knowing them.

func (c *checker) checkBoot() {
	if c.Hidden() {
		c.doubtAtBoot("a reboot, because the server runs in a container that the agent cannot ask about")
		return
	}
	c.checkDataAtBoot()
	if c.options.Boot == nil {
		c.doubtAtBoot("the start at boot, because the machine has no systemd")
		return
	}
	end, err := c.options.Boot.End(c.ctx)
	if err != nil {
		c.doubtAtBoot("the start at boot, because " + err.Error())
		return
	}
	if machine.AnyRuns("pacemakerd") {
		c.doubtAtBoot("the start at boot, because Pacemaker may be in charge of it")
		return
	}
	gaps := len(c.result.NotCheckedAtBoot)
	b := &boot{checker: c, end: end, mounts: mounts()}
	b.checkStart()
	b.checkFstab()
	b.checkMounts()
	b.checkKernel()
	if end > 0 && !c.container {
		b.checkTemporary()
		b.checkAddresses()
	}
	if len(c.result.NotCheckedAtBoot) == gaps {
		c.checked("the start at boot")
	}
	pages := KernelSetting{"vm.nr_hugepages", c.Memory.Bytes / max(hugePageSize(), 1)}
	if c.Memory.HugePages && !pages.isDeclared(linesOf(kernelSettings...)) && !declared("hugepages", "/proc/cmdline") && !declared("nr_hugepages", scripts...) {
		c.report(MayFailAtBoot, failure{Place: c.Memory.Place, cause: "it needs huge pages, and no file sets enough in vm.nr_hugepages", advice: "add that setting to /etc/sysctl.d"})
	}
}

// checkKernel finds a kernel setting that is high enough only until the next boot.
func (b *boot) checkKernel() {
	for _, k := range b.Kernel {
		if !k.tooLow(kernelSetting(k.Name)) && !k.isDeclared(linesOf(kernelSettings...)) && !declared(k.Name, scripts...) {
			b.report(MayFailAtBoot, failure{Place: Place{Setting: k.Name}, cause: fmt.Sprintf("it needs a %s of at least %d, and no file sets that", k.Name, k.Least),
				advice: "add that setting to /etc/sysctl.d"})
		}
	}
}

// isDeclared reports whether a line of sysctl.d gives the setting a value that is high enough.
func (k KernelSetting) isDeclared(lines []string) bool {
	return slices.ContainsFunc(lines, func(line string) bool {
		name, value, _ := strings.Cut(line, "=")
		return line == unreadable || strings.ReplaceAll(strings.Trim(name, "- \t"), "/", ".") == k.Name && !k.tooLow(value)
	})
}

func (c *checker) doubtAtBoot(what string) {
	c.result.NotCheckedAtBoot = appendNew(c.result.NotCheckedAtBoot, what)
}

// checkDataAtBoot finds data that a reboot removes.
func (c *checker) checkDataAtBoot() {
	for _, d := range c.Data {
		if !filepath.IsAbs(d.Dir) || within(d.Dir, c.blamed...) {
			continue
		}
		f := failure{Place: d.Place, advice: "move the data to a disk", detail: "The path is " + d.Dir + "."}
		switch {
		case c.inMemory(d.Dir):
			f.cause = d.noun() + " is on a memory file system (tmpfs)"
		case c.options.Boot != nil && emptiedWithTmp(c.onMachine(d.Dir), mounts()):
			f.cause, f.advice = d.noun()+" is under /tmp, which the system empties", "move the data elsewhere"
		default:
			continue
		}
		if !c.acceptsVolatile() {
			c.blamed = append(c.blamed, d.Dir, c.target(d.Dir))
			c.report(c.goneAtBoot(d), f)
		}
	}
}

// goneAtBoot returns the verdict for a directory that the next boot would find empty.
func (c *checker) goneAtBoot(d Data) Verdict {
	if c.losesWithout(d) {
		return LosesAtBoot
	}
	return DataGoneAtBoot
}

// emptiedWithTmp reports whether a directory is part of /tmp. The cleaning of /tmp does not enter the volumes that are mounted under it.
func emptiedWithTmp(dir string, mounts map[string]string) bool {
	for ; dir != "/tmp"; dir = filepath.Dir(dir) {
		if !within(dir, "/tmp") || mounts[dir] != "" {
			return false
		}
	}
	return true
}

// boot judges the parts of a reboot that need a service manager.
type boot struct {
	*checker
	end    time.Duration // when the boot had finished, on the monotonic clock; 0 if it has not
	mounts map[string]string
}

func (b *boot) checkStart() {
	if b.Managed {
		return
	}
	at, before, by := Place{Setting: "unit"}, len(b.result.Findings), b.named
	if b.Definition != nil {
		by = b.Definition.By
	}
	switch {
	case b.options.ManualStart:
	case by != nil && by.Ref() != supervisor.Ref{}:
		if f, err := by.StaysDown(b.ctx); err != nil {
			b.doubtAtBoot("the start at boot, because " + by.String() + " cannot be read")
		} else if f != nil {
			b.report(StaysDown, failure{Place: Place{Setting: f.Setting}, cause: f.Cause, advice: f.Advice})
		}
	case machine.Service(b.PID) != "":
		b.doubtAtBoot("whether " + machine.Service(b.PID) + " starts the server at boot")
	case !b.options.Boot.Starts(b.ctx, func(c supervisor.Command) bool { return b.isOwn(c) || len(b.wrappersOf(c)) > 0 }):
		b.report(MayFailAtBoot, failure{Place: at, cause: "it was started by hand, and no unit would start it at boot", advice: "give it a unit, and enable that"})
	case b.inside.User.UID == 0 && !b.container && b.dataOwner() != 0:
		b.report(MayFailAtBoot, failure{Place: at, advice: "stop it, give all its files back to that user, and start its unit",
			cause: fmt.Sprintf("it was started by hand as root, so the user %s cannot use the files that it makes", machine.UserName(b.dataOwner()))})
	}
	for _, f := range b.Faults {
		if f.AtBoot && !b.options.ManualStart && len(b.result.Findings) == before {
			b.report(MayFailAtBoot, failure{Place: f.Place, cause: f.Cause, advice: f.Advice, detail: f.Detail})
		}
	}
	for _, f := range cmp.Or(b.Definition, &supervisor.Definition{}).Faults {
		if f.When == supervisor.AtBoot {
			b.report(MayFailAtBoot, failure{Place: Place{Setting: f.Setting}, cause: f.Cause, advice: f.Advice})
		}
	}
}

// dataOwner returns the owner of the data directory, or 0.
func (b *boot) dataOwner() int {
	if len(b.Data) > 0 {
		if info, err := b.inside.Stat(b.Data[0].Dir); err == nil {
			return int(info.Sys().(*syscall.Stat_t).Uid)
		}
	}
	return 0
}

// usedPaths returns the paths that the start at boot needs. The data comes first.
func (b *boot) usedPaths() (paths []Path) {
	for _, d := range b.Data {
		paths = append(paths, Path{Place: d.Place, Path: d.Dir, Access: Directory})
	}
	paths = append(paths, b.Paths...)
	for _, file := range b.Files {
		if !b.inside.Missing(file) {
			paths = append(paths, Path{Place: Place{Setting: "files"}, Path: file, What: "its configuration file " + file})
		}
	}
	paths = append(paths, Path{Place: Place{Setting: "program"}, Path: b.nextProgram(), What: "the server's program"})
	if b.Definition != nil && !b.Managed {
		for _, p := range b.Definition.Paths {
			if !p.Optional && !p.Absent {
				paths = append(paths, Path{Place: Place{Setting: p.Key}, Path: p.Path, What: fmt.Sprintf("the path in %s of %s", p.Key, b.Definition.By)})
			}
		}
	}
	return slices.DeleteFunc(paths, func(p Path) bool { return !filepath.IsAbs(p.Path) || p.Access == Absent || p.Effect != "" })
}

// The files in which something can be declared for the next boot.
var (
	scripts        = []string{"/etc/rc.local", "/etc/rc.d/rc.local", "/etc/systemd/system/*.service", "/etc/crontab", "/etc/cron.d/*"}
	tmpfiles       = []string{"/etc/tmpfiles.d/*.conf", "/usr/lib/tmpfiles.d/*.conf", "/usr/local/lib/tmpfiles.d/*.conf", "/lib/tmpfiles.d/*.conf"}
	kernelSettings = []string{"/etc/sysctl.conf", "/etc/sysctl.d/*.conf", "/usr/lib/sysctl.d/*.conf", "/etc/tuned/*/tuned.conf"}
	networks       = []string{"/etc/network/interfaces", "/etc/network/interfaces.d/*", "/etc/netplan/*", "/etc/systemd/network/*", "/etc/systemd/network/*.d/*",
		"/etc/NetworkManager/system-connections/*", "/etc/sysconfig/network-scripts/*", "/etc/sysconfig/network/*", "/etc/wireguard/*.conf"}
)

// declared reports whether one of the system's files has a word outside a comment. A file that cannot be read may have it.
func declared(word string, patterns ...string) bool {
	return slices.ContainsFunc(linesOf(patterns...), func(line string) bool { return line == unreadable || hasWord(line, word) })
}

const unreadable = "\x00"

// linesOf returns the lines of the system's files without their comments. For a service that can be parsed, it returns the settings.
func linesOf(patterns ...string) (lines []string) {
	for _, pattern := range patterns {
		for _, path := range machine.System().Glob(pattern) {
			text, readable := machine.SystemFile(path)
			if !readable {
				lines = append(lines, unreadable)
			}
			if filepath.Ext(path) == ".service" {
				if settings, err := machine.UnitSettings(text); err == nil {
					lines = append(lines, settings...)
					continue
				}
			}
			for line := range strings.Lines(text) {
				line, _, _ = strings.Cut(line, "#")
				lines = append(lines, strings.TrimSpace(line))
			}
		}
	}
	return lines
}

// hasWord reports whether a line has a path, an address or a name that is not just the beginning of a longer one.
func hasWord(line, word string) bool {
	for _, rest, found := strings.Cut(line, word); found; _, rest, found = strings.Cut(rest, word) {
		if rest == "" || strings.ContainsAny(rest[:1], " \t/\"',;=]") {
			return true
		}
	}
	return false
}

// checkTemporary finds a directory in memory or under /tmp that was made by hand.
func (b *boot) checkTemporary() {
	if slices.ContainsFunc(b.helpers, func(h supervisor.Command) bool { return h.Role != supervisor.CleansUp }) || b.Definition == nil && !b.Managed {
		return // an unknown command may make it
	}
	ended := time.Now().Add(b.end - machine.Monotonic())
	for _, p := range b.usedPaths() {
		path := b.target(p.Path)
		if p.Access == Write || p.Access == Create || p.Access == MakeDirectory {
			path = filepath.Dir(path)
		}
		top := b.topOfTemporary(path)
		if top == "" || within(path, b.blamed...) || b.isMade(&denial{top, fs.ErrNotExist}) {
			continue
		}
		if made := cmp.Or(b.outside.Created(top), b.Started); made.Before(ended) || b.isDeclaredDirectory(top) {
			continue
		}
		b.blamed = append(b.blamed, top)
		b.report(MayFailAtBoot, failure{Place: p.Place, cause: "a reboot removes what it needs for " + p.noun() + ", and nothing makes that again",
			advice: "declare the directory in /etc/tmpfiles.d or with RuntimeDirectory, or choose a path on a disk", detail: top + " was made after the boot."})
	}
}

// topOfTemporary returns the first part of a path that a reboot removes, or "".
func (b *boot) topOfTemporary(path string) (top string) {
	for ; path != "/" && (within(filepath.Dir(path), "/tmp") || b.inMemory(filepath.Dir(path))) && !b.isMountPoint(path); path = filepath.Dir(path) {
		top = path
	}
	return top
}

func (b *boot) isDeclaredDirectory(path string) bool {
	name, underRun := strings.CutPrefix(path, "/run/")
	return declared(path, slices.Concat(tmpfiles, scripts)...) || underRun && declared("RuntimeDirectory="+name, append(scripts, "/usr/lib/systemd/system/*.service", "/lib/systemd/system/*.service")...)
}

// disablesIPv6 reports whether the lines of sysctl.d take the IPv6 addresses from all interfaces. The last line counts.
func disablesIPv6(lines []string) (disables bool) {
	for _, line := range lines {
		if name, value, _ := strings.Cut(line, "="); strings.Contains(name, "disable_ipv6") {
			value = strings.TrimSpace(value)
			disables = value == "1" && (disables || strings.Contains(name, "all"))
		}
	}
	return disables
}

func (b *boot) checkAddresses() {
	for _, a := range b.Addresses {
		if ip, err := netip.ParseAddr(a.Host); err == nil && ip.Is6() && !ip.IsUnspecified() && a.Fatal && !a.Optional && !a.OneOfAll &&
			machine.HasAddress(b.PID, ip) && kernelSetting("net.ipv6.conf.all.disable_ipv6") == "0" && disablesIPv6(linesOf(kernelSettings...)) {
			b.report(MayFailAtBoot, failure{Place: a.Place, cause: fmt.Sprintf("%s has the address %s, and a file of sysctl.d disables IPv6", a, ip), advice: "remove one of them"})
			return
		}
	}
	if machine.AnyRuns("keepalived", "vip-manager") {
		return
	}
	judged := map[netip.Addr]bool{}
	for _, a := range b.Addresses {
		ips, _, _ := Resolve(b.ctx, a.Host) // the check for a restart reports an error
		for _, ip := range ips {
			if !ip.IsLoopback() && !ip.IsUnspecified() && !judged[ip] {
				judged[ip] = true
				b.checkAddress(a, ip)
			}
		}
	}
}

func (b *boot) checkAddress(a Address, ip netip.Addr) {
	setting := nonlocalBind(ip)
	if bindsAnyAddress(ip) && declared(setting, slices.Concat(kernelSettings, scripts)...) {
		return
	}
	if provider := providerOf(ip); provider != "" && b.Definition != nil && !b.Managed && len(b.helpers) == 0 && provider != b.Definition.Name &&
		b.options.Boot.MayOvertake(b.ctx, b.Definition.Name, provider) {
		b.report(MayFailAtBoot, failure{Place: a.Place, cause: fmt.Sprintf("the address %s in %s comes from %s, and at boot the server does not wait for that", ip, a, provider),
			advice: fmt.Sprintf("add After=%s to the server's unit, or set %s in /etc/sysctl.d", provider, setting)})
		return
	}
	if declared(ip.String(), networks...) || b.namedByScript(ip.String()) {
		return
	}
	switch static := machine.FindStaticAddress(ip); {
	case static != nil && static.Age < machine.Monotonic()-b.end && !madeByDaemon(static.Interface):
		b.report(MayFailAtBoot, failure{Place: a.Place, cause: fmt.Sprintf("the address %s in %s was added by hand, and a reboot removes it", ip, a),
			advice: "add the address to the configuration of the network"})
	case bindsAnyAddress(ip) && !machine.HasAddress(b.PID, ip):
		b.report(MayFailAtBoot, failure{Place: a.Place, advice: "add that setting to /etc/sysctl.d",
			cause: fmt.Sprintf("the machine lacks the address %s in %s, and no file sets %s", ip, a, setting)})
	}
}

// namedByScript reports whether a command that runs at boot has a word. The server's own arguments do not count.
func (b *boot) namedByScript(word string) bool {
	return slices.ContainsFunc(b.helpers, func(h supervisor.Command) bool {
		return h.Role != supervisor.Starts && hasWord(strings.Join(h.Args, " "), word)
	}) ||
		makes(linesOf(scripts...), word)
}

// makes reports whether a command among the lines mounts a path, or adds an address.
func makes(lines []string, word string) bool {
	return slices.ContainsFunc(lines, func(line string) bool {
		return hasWord(line, word) && (strings.Contains(line, "mount ") || strings.Contains(line, "ip a") || strings.Contains(line, "ifconfig "))
	})
}

// providerOf returns the service that adds an address beside the machine's network, or "".
func providerOf(ip netip.Addr) string {
	for _, path := range machine.System().Glob("/etc/systemd/system/*.service") {
		if makes(linesOf(path), ip.String()) && !strings.Contains(path, "@.") {
			return filepath.Base(path)
		}
	}
	static := machine.FindStaticAddress(ip)
	switch {
	case static == nil:
	case !machine.System().Missing("/etc/wireguard/" + static.Interface.Name + ".conf"):
		return "wg-quick@" + static.Interface.Name + ".service"
	case static.Interface.Name == "docker0":
		return "docker.service"
	case strings.HasPrefix(static.Interface.Name, "tailscale"):
		return "tailscaled.service"
	}
	return ""
}

// madeByDaemon reports whether a VPN or a container engine makes an interface, which may be long after the boot.
func madeByDaemon(link net.Interface) bool {
	return link.Flags&net.FlagPointToPoint != 0 ||
		slices.ContainsFunc([]string{"docker", "br-", "cni", "podman", "virbr", "zt"}, func(prefix string) bool { return strings.HasPrefix(link.Name, prefix) })
}
