package lab

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/replicante-io/playbooks/internal/retry"
)

// diskSize is the usual capacity of a machine's disk, not counting the shared base image. The used part of the disk takes host memory.
const diskSize = 1 << 30

// disk returns the mount point of the machine's own file system, which is overlaid on the shared base image.
func (m *Machine) disk() string { return filepath.Join(m.lab.dir, "disks", m.Name) }

// Root is the root directory of the machine.
func (m *Machine) Root() string { return m.disk() + "-root" }

func (m *Machine) makeDisk(ctx context.Context) error {
	image := m.disk() + ".img"
	file, err := os.Create(image)
	if err != nil {
		return err
	}
	return errors.Join(file.Truncate(cmp.Or(m.lab.DiskSize, diskSize)), file.Close(), os.Mkdir(m.disk(), 0o755), os.Mkdir(m.Root(), 0o755),
		run(ctx, "mkfs.ext4", "-q", "-m", "0", "-O", "^resize_inode", "-E", "lazy_itable_init=1,nodiscard", image))
}

// mountDisk mounts the machine's disk and root directory. After loseUnwritten, the disk has only the data that had been flushed.
func (m *Machine) mountDisk(ctx context.Context) error {
	if err := run(ctx, "mount", "-o", "loop,noatime", m.disk()+".img", m.disk()); err != nil {
		return err
	}
	upper, work := filepath.Join(m.disk(), "upper"), filepath.Join(m.disk(), "work")
	return errors.Join(os.MkdirAll(upper, 0o755), os.MkdirAll(work, 0o755),
		run(ctx, "mount", "-t", "overlay", "-o", "lowerdir="+m.lab.base+",upperdir="+upper+",workdir="+work, "overlay", m.Root()))
}

// unmountDisk unmounts the disk, and waits until the kernel has dropped its unwritten data.
func (m *Machine) unmountDisk(ctx context.Context) error {
	if err := errors.Join(unix.Unmount(m.Root(), 0), unix.Unmount(m.disk(), 0)); err != nil {
		return os.NewSyscallError("unmount the disk of "+m.Name, err)
	}
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	for {
		used, err := output(exec.CommandContext(ctx, "losetup", "-j", m.disk()+".img"))
		if err != nil || used == "" {
			return err
		}
		if !retry.Sleep(ctx, 20*time.Millisecond) {
			return fmt.Errorf("the disk of %s is still in use: %w", m.Name, ctx.Err())
		}
	}
}

// loseUnwritten shuts the file system down as in a power failure. Data that has not been flushed is lost.
func (m *Machine) loseUnwritten() error {
	dir, err := os.Open(m.disk())
	if err != nil {
		return err
	}
	defer func() { _ = dir.Close() }()
	const shutdown, withoutLog = 0x8004587d, 2 // FS_IOC_SHUTDOWN, EXT4_GOING_FLAGS_NOLOGFLUSH
	flags := uint32(withoutLog)
	if _, _, errno := unix.Syscall(unix.SYS_IOCTL, dir.Fd(), shutdown, uintptr(unsafe.Pointer(&flags))); errno != 0 {
		return os.NewSyscallError("shut the disk of "+m.Name+" down", errno)
	}
	return nil
}

// FillDisk uses up all free space on the machine's disk, until EmptyDisk is called.
func (m *Machine) FillDisk() error {
	file, err := os.Create(m.filler())
	if err != nil {
		return err
	}
	defer func() { _ = file.Close() }()
	const block = 4096
	for size, more := int64(0), cmp.Or(m.lab.DiskSize, diskSize); more >= block; {
		switch err := unix.Fallocate(int(file.Fd()), 0, size, more); {
		case err == nil:
			size += more
		case errors.Is(err, unix.ENOSPC):
			more /= 2
		default:
			return os.NewSyscallError("fill the disk of "+m.Name, err)
		}
	}
	return nil
}

// EmptyDisk undoes FillDisk. It syncs the disk, so that a later power failure does not bring the filler file back.
func (m *Machine) EmptyDisk(ctx context.Context) error {
	return errors.Join(os.Remove(m.filler()), run(ctx, "sync", "-f", m.disk()))
}

func (m *Machine) filler() string { return filepath.Join(m.disk(), "filler") }
