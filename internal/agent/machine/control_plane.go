package machine

import (
	"os"
	"path/filepath"
	"slices"
)

// ControlPlaneUnits are the services that the package and replicore apply give the control plane.
var ControlPlaneUnits = []string{"replicore.service", "replicore-etcd.service", "replicore-mongodb.service"}

// UnitRuns reports whether systemd has started a unit, and has not stopped it since. It costs one system call.
func UnitRuns(name string) bool { return exists("/run/systemd/units/invocation:" + name) }

// HasControlPlane reports whether a part of the control plane runs on this machine, or is enabled and so should run.
func HasControlPlane() bool {
	return slices.ContainsFunc(ControlPlaneUnits, func(name string) bool {
		return UnitRuns(name) || exists("/etc/systemd/system/multi-user.target.wants/"+name)
	})
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// OfControlPlane reports whether a process is the etcd or the MongoDB that replicore apply has set up, and so no datastore of the user.
func OfControlPlane(pid int) bool {
	args, _ := CommandLine(pid)
	return Service(pid) == "replicore-etcd.service" || slices.ContainsFunc(args, func(arg string) bool { return filepath.Base(arg) == "replicore-mongod.conf" })
}
