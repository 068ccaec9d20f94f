package machine

import (
	"fmt"
	"os"
	"strconv"
	"strings"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"
)

// CommandLine returns the arguments that a process shows, including the program. A process can overwrite its arguments, but the
// kernel still knows their original size, which counts one extra byte for each argument. The size is 0 if it is unknown.
func CommandLine(pid int) (args []string, size int) {
	line, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
	stat, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	const argStart, argEnd = 45, 46 // counted from the field after the program's name
	if fields := strings.Fields(string(stat[strings.LastIndexByte(string(stat), ')')+1:])); len(fields) > argEnd {
		start, _ := strconv.ParseUint(fields[argStart], 10, 64)
		end, _ := strconv.ParseUint(fields[argEnd], 10, 64)
		size = int(end - start)
	}
	return strings.Split(strings.TrimSuffix(string(line), "\x00"), "\x00"), size
}

// Environment returns the variables with which a process was started. Some servers overwrite them.
func Environment(pid int) (map[string]string, error) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/environ", pid))
	variables := map[string]string{}
	for entry := range strings.SplitSeq(string(text), "\x00") {
		if name, value, found := strings.Cut(entry, "="); found {
			variables[name] = value
		}
	}
	return variables, err
}

// WorkingDirectory returns the current directory of a process, or "" if it is unknown. The directory may have been deleted.
func WorkingDirectory(pid int) string {
	link, _ := os.Readlink(fmt.Sprintf("/proc/%d/cwd", pid))
	return strings.TrimSuffix(link, deleted)
}

// HasOtherRoot reports whether a process is known to have another root directory than the agent, as in a container.
func HasOtherRoot(pid int) bool {
	own, _ := os.Stat("/")
	theirs, err := os.Stat(fmt.Sprintf("/proc/%d/root/", pid))
	return err == nil && !os.SameFile(own, theirs)
}

// MaxOpenFiles returns how many files a process may open, or 0 if that is unknown.
func MaxOpenFiles(pid int) uint64 {
	p, err := procfs.NewProc(pid)
	if err != nil {
		return 0
	}
	limits, _ := p.Limits()
	return limits.OpenFiles
}

// ACLAttribute is the extended attribute that holds a file's access control list.
const ACLAttribute = "system.posix_acl_access"

// ACL returns a file's access control list, or nil if the file has none.
func ACL(path string) []byte {
	list := make([]byte, 1<<16)
	size, err := unix.Getxattr(path, ACLAttribute, list)
	if err != nil {
		return nil
	}
	return list[:size]
}
