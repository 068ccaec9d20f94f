package installer

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"golang.org/x/sys/unix"
)

func TestALockIsHeldOnlyWhileSomebodyHoldsIt(t *testing.T) {
	files := []LockFile{{filepath.Join(t.TempDir(), "absent"), "no lock"}, {filepath.Join(t.TempDir(), "lock"), "the lock"}}
	file, err := os.Create(files[1].Path)
	if err != nil {
		t.Fatal(err)
	}
	got := []string{HeldLock(files)}
	if err := unix.FcntlFlock(file.Fd(), unix.F_OFD_SETLK, &unix.Flock_t{Type: unix.F_WRLCK}); err != nil { // an OFD lock conflicts even within one process
		t.Fatal(err)
	}
	got = append(got, HeldLock(files))
	if err := file.Close(); err != nil {
		t.Fatal(err)
	}
	if got = append(got, HeldLock(files)); !slices.Equal(got, []string{"", "another process holds the lock", ""}) {
		t.Errorf("want it free, held and free; got %q", got)
	}
}
