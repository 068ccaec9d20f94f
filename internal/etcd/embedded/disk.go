package embedded

import (
	"fmt"
	"os"
	"path/filepath"
	"syscall"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
)

const (
	// logFileSize is the size of each WAL file. etcd preallocates two files at startup.
	logFileSize = 4 << 20
	// minFreeDisk is the free space, in bytes, that etcd needs to start.
	minFreeDisk = 2*logFileSize + 1<<20
)

// checkDisk fails if the disk has too little room for an etcd in dir, which need not exist.
func checkDisk(dir string) error {
	parent := filepath.Dir(dir)
	var disk syscall.Statfs_t
	if syscall.Statfs(parent, &disk) != nil || disk.Blocks == 0 { // some file systems report no size
		return nil
	}
	free := disk.Bavail
	if os.Geteuid() == 0 { // root may use the reserved blocks
		free = disk.Bfree
	}
	free *= uint64(disk.Bsize)
	if free < minFreeDisk {
		return fmt.Errorf("the disk of %s is full: it has %d MB left, and the embedded etcd needs %d MB; free some space, and start again",
			parent, free>>20, minFreeDisk>>20)
	}
	return nil
}

// fatalLogger returns a logger that prints only etcd's fatal errors. etcd terminates the process whenever it cannot write to dir.
func fatalLogger(dir string) *zap.Logger {
	core := zapcore.NewCore(zapcore.NewConsoleEncoder(zap.NewProductionEncoderConfig()), os.Stderr, zap.PanicLevel)
	return zap.New(core, zap.WithPanicHook(diskHook{dir, zapcore.WriteThenPanic}), zap.WithFatalHook(diskHook{dir, zapcore.WriteThenFatal})).Named("etcd")
}

// diskHook exits with a clear message if the disk is full. It passes other fatal errors to the next hook.
type diskHook struct {
	dir  string
	next zapcore.CheckWriteHook
}

func (h diskHook) OnWrite(entry *zapcore.CheckedEntry, fields []zapcore.Field) {
	if err := checkDisk(h.dir); err != nil {
		fmt.Fprintf(os.Stderr, "%s: %v\n", filepath.Base(os.Args[0]), err)
		os.Exit(1)
	}
	h.next.OnWrite(entry, fields)
}
