package needs

import (
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strconv"

	"github.com/prometheus/procfs"

	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/supervisor"
)

// This file compares what a unit will allow with what the process does now. What it does now proves that the unit has changed.

func (c *checker) checkConfinement() {
	u := c.Definition
	if u == nil || !u.Loaded || c.Container() != nil || c.Managed {
		return
	}
	deny := func(setting string, fatal bool, what string) {
		c.fail(failure{Place: Place{Setting: setting}, changed: true, bySupervisor: true, fatal: fatal, cause: fmt.Sprintf("%s of %s %s", setting, u.By, what),
			advice: "correct that setting, and run systemctl daemon-reload"})
	}
	if b := c.Background; b.Setting != "" && c.Defined && u.Stays != supervisor.Either && b.Is != (u.Stays == supervisor.InBackground) {
		where := map[bool]string{true: "go to the background", false: "stay in the foreground"}[b.Is]
		c.fail(failure{Place: b.Place, bySupervisor: true, fatal: true, advice: "change one of them",
			cause: fmt.Sprintf("it would %s, because of %s, and the Type of %s does not allow that", where, b.Place, u.By)})
	}
	if !c.definitionMayHaveChanged() {
		return
	}
	listeners, _, _ := machine.Listeners(c.PID) // after an error, nothing is judged
	if len(listeners) > 0 && u.Sandbox.NoNetwork && sharesNetwork(c.PID) {
		deny("PrivateNetwork", false, "would cut the server off from its clients")
	} else if slices.ContainsFunc(listeners, func(at netip.AddrPort) bool { return slices.Contains(u.Sandbox.Families, familyOf(at.Addr())) }) {
		deny("RestrictAddressFamilies", false, "forbids a kind of address on which the server listens")
	}
	proc, err := procfs.NewProc(c.PID)
	if err != nil {
		return
	}
	const fewestTasks = 8  // a server of several processes has about that many
	stat, _ := proc.Stat() // after an error, the numbers are 0
	if limit := u.MaxTasks; limit.Max > 0 && limit.Max < uint64(max(stat.NumThreads, fewestTasks)) {
		deny(limit.Setting, false, "allows fewer threads and processes than the server needs")
	}
	if limit := u.MaxAddresses; limit.Max > 0 && limit.Max < max(uint64(stat.VSize), uint64(max(c.Memory.Bytes, 0))) {
		deny(limit.Setting, c.Memory.Fatal && limit.Max < uint64(max(c.Memory.Bytes, 0)), "allows less virtual memory than the server needs")
	}
	if limit := u.MaxFileSize; limit.Max > 0 {
		files, _ := machine.OpenFiles(c.PID, maxOpenFiles)
		if slices.ContainsFunc(files, func(f machine.OpenFile) bool {
			info, err := c.inside.Stat(f.Path)
			return f.Writes && err == nil && uint64(info.Size()) > limit.Max
		}) {
			deny(limit.Setting, false, "is less than the size of a file that the server writes")
		}
	}
}

func familyOf(ip netip.Addr) string {
	if ip.Is4() {
		return "AF_INET"
	}
	return "AF_INET6"
}

// sharesNetwork reports whether a process is in the network namespace of the machine.
func sharesNetwork(pid int) bool {
	own, err := os.Readlink("/proc/" + strconv.Itoa(pid) + "/ns/net")
	machines, _ := os.Readlink("/proc/self/ns/net")
	return err == nil && own == machines
}
