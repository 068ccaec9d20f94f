package kafka

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sys/unix"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/needs"
	"github.com/replicante-io/playbooks/internal/agent/reason"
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

// findFault says why the Kafka process could not use a directory, or returns "" if it sees no reason. It writes nothing.
func findFault(pid int, path string) string {
	view, err := machine.ViewOf(pid)
	if err != nil {
		return "the directory is missing or unreadable"
	}
	path = needs.Launch{Dir: machine.WorkingDirectory(pid)}.Path(path)
	disk, err := view.Volume(path)
	if errors.Is(err, machine.ErrHangs) {
		return "the disk does not answer"
	}
	info, _ := view.Stat(path)
	switch {
	case err != nil || info == nil || !info.IsDir():
		return "the directory is missing or unreadable"
	case disk.Flags&unix.ST_RDONLY != 0:
		return "the file system is read-only"
	case info.Mode()&0o700 != 0o700 || view.Exact && view.Access(path, unix.R_OK|unix.W_OK|unix.X_OK) != nil:
		return "the directory's permissions keep Kafka out"
	case disk.Bavail*uint64(disk.Bsize) < minFreeBytes || disk.Files > 0 && disk.Ffree == 0:
		return "the disk is full"
	}
	if _, _, err := view.ReadFile(path + "/meta.properties"); err != nil {
		return "its meta.properties is missing or unreadable"
	}
	return ""
}

// judgeDirectories recommends a restart only if no directory still has a fault. With a fault, Kafka may not start at all.
func judgeDirectories(offline []offlineDirectory, f *driver.Facts) {
	f.RestartCures = len(offline) > 0
	for _, directory := range offline {
		if directory.Fault == "" {
			f.Degrade(wire.StatusUnhealthy, reason.New(record.ReasonDiskOffline, "the log directory %s is offline until the broker restarts", directory.Path).
				On(directory.Path))
			continue
		}
		f.RestartCures = false
		f.Degrade(wire.StatusUnhealthy, reason.New(record.ReasonDiskOffline, "the log directory %s is offline, and %s", directory.Path, directory.Fault).
			On(directory.Path).Advise("repair that, and then restart the broker"))
	}
}
