package installer

import (
	"fmt"
	"os"
	"syscall"

	"github.com/replicante-io/playbooks/internal/agent/machine"
)

// LockFile is a file that a package manager locks while it works.
type LockFile struct{ Path, Name string }

// HeldLock describes the first lock that is held, and its holder. It returns "" if all locks are free or unreadable.
func HeldLock(files []LockFile) string {
	for _, lock := range files {
		file, err := os.Open(lock.Path)
		if err != nil {
			continue
		}
		holder := syscall.Flock_t{Type: syscall.F_WRLCK}
		err = syscall.FcntlFlock(file.Fd(), syscall.F_GETLK, &holder)
		_ = file.Close()
		switch pid := int(holder.Pid); {
		case err != nil || holder.Type == syscall.F_UNLCK:
		case pid > 0:
			return fmt.Sprintf("process %d (%s) holds %s", pid, machine.Name(pid), lock.Name)
		default:
			return "another process holds " + lock.Name
		}
	}
	return ""
}
