package kafka

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/replicante-io/playbooks/agent/internal/driver"
	"github.com/replicante-io/playbooks/agent/internal/machine"
	"github.com/replicante-io/playbooks/agent/internal/reason"
	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/record"
)

// minFreeBytes is the free space below which a disk counts as full.
const minFreeBytes = 64 << 20

// offlineDirectory is a log directory that the broker has taken offline after an I/O error. Only a restart brings it back.
type offlineDirectory struct {
	Path  string
	Fault string `json:",omitempty"` // why a restart would not help now
}

// readOffline returns the offline log directories of a broker. It sends no request while the broker is in sync in all its
// partitions, because a directory without partitions does no harm.
func readOffline(ctx context.Context, from kmsg.Requestor, id int32, held []partition) (offline []offlineDirectory, err error) {
	if !slices.ContainsFunc(held, func(p partition) bool { return p.lacks(id) && !slices.Contains(p.Adding, id) }) {
		return nil, nil
	}
	request := kmsg.NewPtrDescribeLogDirsRequest()
	request.Topics = []kmsg.DescribeLogDirsRequestTopic{} // nil would ask for the size of every partition
	answer, err := request.RequestWith(ctx, from)
	if err != nil {
		return nil, err
	}
	for _, directory := range answer.Dirs {
		switch directory.ErrorCode {
		case 0:
		case kerr.KafkaStorageError.Code:
			offline = append(offline, offlineDirectory{Path: directory.Dir})
		default:
			return nil, unknownValue{"the error of the log directory " + directory.Dir, errorName(directory.ErrorCode)}
		}
	}
	slices.SortFunc(offline, func(a, b offlineDirectory) int { return strings.Compare(a.Path, b.Path) })
	return offline, refusal("DescribeLogDirs", answer.ErrorCode)
}

// inspect calls findFault with a timeout. A broken disk can block a system call for ever, so nothing waits for the goroutine.
// At most one such goroutine exists per directory.
func (k *kafka) inspect(ctx context.Context, pid int, path string) string {
	const hangs = "the disk does not answer"
	if _, busy := k.inspecting.LoadOrStore(path, true); busy {
		return hangs
	}
	ctx, cancel := driver.PeerContext(ctx)
	defer cancel()
	found := make(chan string, 1)
	go func() {
		fault := findFault(pid, path)
		k.inspecting.Delete(path)
		found <- fault
	}()
	select {
	case fault := <-found:
		return fault
	case <-ctx.Done():
		return hangs
	}
}

// findFault says why the Kafka process could not use a directory, or returns "" if it sees no reason. It writes nothing.
func findFault(pid int, path string) string {
	path = fmt.Sprintf("/proc/%d/root/%s", pid, path)
	var disk syscall.Statfs_t
	info, err := os.Stat(path)
	switch {
	case err != nil || !info.IsDir() || syscall.Statfs(path, &disk) != nil:
		return "the directory is missing or unreadable"
	case info.Mode()&0o700 != 0o700 || machine.CannotRead(pid, path):
		return "the directory's permissions keep Kafka out"
	case disk.Flags&syscall.MS_RDONLY != 0:
		return "the file system is read-only"
	case disk.Bavail*uint64(disk.Bsize) < minFreeBytes || disk.Files > 0 && disk.Ffree == 0:
		return "the disk is full"
	}
	if _, _, err := machine.ReadFile(path + "/meta.properties"); err != nil {
		return "its meta.properties is missing or unreadable"
	}
	return ""
}

// judgeDirectories recommends a restart only if no directory still has a fault. With a fault, Kafka may not start at all.
func judgeDirectories(offline []offlineDirectory, f *driver.Facts) {
	f.RestartCures = len(offline) > 0
	for _, directory := range offline {
		if directory.Fault == "" {
			f.Degrade(wire.StatusUnhealthy, reason.New(record.ReasonDiskError, "the log directory %s is offline until the broker restarts", directory.Path).
				On(directory.Path))
			continue
		}
		f.RestartCures = false
		f.Degrade(wire.StatusUnhealthy, reason.New(record.ReasonDiskError, "the log directory %s is offline, and %s", directory.Path, directory.Fault).
			On(directory.Path).Advise("repair that, and then restart the broker"))
	}
}
