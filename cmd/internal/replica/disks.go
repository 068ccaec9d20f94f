package replica

import (
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/replicante-io/playbooks/record"
)

// disks describes the file systems on which this machine keeps the store, etcd's data and its own certificate.
func (r *Replica) disks() (disks []record.Disk) {
	var devices []uint64
	for _, dir := range r.dataDirs() {
		var space syscall.Statfs_t
		info, err := os.Stat(dir)
		if err != nil || syscall.Statfs(dir, &space) != nil || space.Blocks == 0 { // some file systems report no size
			continue
		}
		if device := uint64(info.Sys().(*syscall.Stat_t).Dev); !slices.Contains(devices, device) {
			devices = append(devices, device)
			disks = append(disks, record.Disk{Path: dir, Bytes: int64(space.Blocks) * int64(space.Bsize), FreeBytes: int64(space.Bavail) * int64(space.Bsize),
				NoInodes: space.Files > 0 && space.Ffree == 0})
		}
	}
	return disks
}

func (r *Replica) dataDirs() (dirs []string) {
	core := &r.config.Core
	if file := core.Store.File(); file != "" {
		dirs = append(dirs, filepath.Dir(file))
	}
	if IsApplied(core) {
		config, data := filepath.Dir(filepath.Dir(core.Etcd.TLS.CertFile)), filepath.Dir(filepath.Dir(core.TLS.CertFile))
		dirs = append(dirs, MemberDir(config, data, "mongodb"), MemberDir(config, data, "etcd"))
	}
	if core.CA.Used() {
		dirs = append(dirs, filepath.Dir(core.TLS.CertFile))
	}
	return dirs
}
