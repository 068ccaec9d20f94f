package needs

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"

	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/supervisor"
)

// checkMemory compares the need with all memory of the machine. Free memory would mislead, because the server gives its own back first.
func (c *checker) checkMemory() {
	m := c.Memory
	proc, err := procfs.NewDefaultFS()
	if m.Bytes <= 0 || err != nil {
		return
	}
	info, err := proc.Meminfo()
	if err != nil {
		return
	}
	c.checked("memory")
	number := func(n *uint64) int64 {
		if n == nil {
			return 0
		}
		return int64(*n)
	}
	extraPages, _ := strconv.ParseInt(kernelSetting("vm.nr_overcommit_hugepages"), 10, 64)
	pool := (number(info.HugePagesTotal) + extraPages) * number(info.HugepagesizeBytes)
	f, limit := failure{Place: m.Place, advice: "lower the setting"}, cmp.Or(c.Definition, &supervisor.Definition{}).MaxMemory
	switch needs := fmt.Sprintf("it needs %s for %s, and ", size(m.Bytes), m); {
	case m.HugePages && m.Bytes > pool:
		f.cause, f.fatal, f.changed = needs+"the machine has too few huge pages", m.Fatal, true
		f.advice, f.detail = "raise vm.nr_hugepages, or lower the setting", "The huge pages add up to "+size(pool)+"."
	case m.Bytes > number(info.MemTotalBytes)+number(info.SwapTotalBytes):
		f.cause, f.fatal = needs+"the machine has less memory and swap", m.Fatal && kernelSetting("vm.overcommit_memory") != "1"
		f.written, f.detail = true, "The machine has "+size(number(info.MemTotalBytes)+number(info.SwapTotalBytes))+"."
	case !m.HugePages && kernelSetting("vm.overcommit_memory") == "2" && m.Bytes > number(info.CommitLimitBytes):
		f.cause, f.fatal, f.changed = needs+"the kernel grants less with vm.overcommit_memory = 2", m.Fatal, true
		f.advice, f.detail = "lower the setting, or raise vm.overcommit_ratio", "CommitLimit is "+size(number(info.CommitLimitBytes))+"."
	case limit.Max > 0 && !m.HugePages && uint64(m.Bytes) > limit.Max && number(info.SwapTotalBytes) == 0:
		f.cause, f.advice = needs+c.Definition.By.String()+" allows only "+size(int64(limit.Max)), "raise "+limit.Setting+", or lower the setting"
		f.changed = limit.Changed.After(c.Started)
	default:
		return
	}
	c.fail(f)
}

func hugePageSize() int64 {
	if proc, err := procfs.NewDefaultFS(); err == nil {
		if info, err := proc.Meminfo(); err == nil && info.HugepagesizeBytes != nil {
			return int64(*info.HugepagesizeBytes)
		}
	}
	return 2 << 20
}

// maxOpenFiles limits the open files that a check looks at.
const maxOpenFiles = 500

// checkLimit judges only the hard limit of open files, because most servers raise their soft limit by themselves.
func (c *checker) checkLimit(open uint64) {
	if c.Definition == nil || !c.Definition.Loaded || c.Definition.MaxOpenFiles.Max == 0 {
		return
	}
	limit, full := c.Definition.MaxOpenFiles, c.FullOpenFiles
	f := failure{Place: Place{Setting: limit.Setting}, changed: true, advice: "raise " + limit.Setting,
		cause: fmt.Sprintf("%s allows only %d open files, and the server needs more", c.Definition.By, limit.Max)}
	switch {
	case limit.Max < max(open, c.OpenFiles):
		f.fatal, f.detail = limit.Max < c.OpenFiles, fmt.Sprintf("It has %d open now.", open)
	case limit.Max < full.Needs && limit.Max < hardLimitOf(c.PID):
		f.cause += fmt.Sprintf(" for its present %s", full.Setting)
	default:
		return
	}
	c.fail(f)
}

// hardLimitOf returns how many files a process may open now, or 0.
func hardLimitOf(pid int) uint64 {
	var limit unix.Rlimit
	_ = unix.Prlimit(pid, unix.RLIMIT_NOFILE, nil, &limit) // after an error it is 0
	return limit.Max
}

// checkOpenFiles only warns of files, because a process holds some that it will never need again.
func (c *checker) checkOpenFiles() {
	files, open := machine.OpenFiles(c.PID, maxOpenFiles)
	if open == 0 {
		return
	}
	c.checked("open files")
	c.checkLimit(uint64(open))
	if !c.inside.Exact || c.startsAsRoot() {
		return
	}
	var dirs []string
	for _, d := range c.Data {
		dirs = append(dirs, d.Dir, c.target(d.Dir))
	}
	for _, file := range files {
		ofData := within(file.Path, dirs...)
		if file.Deleted || !file.Writes || !ofData && (file.Appends || len(c.Data) > 0) || within(file.Path, "/dev", "/proc", "/sys") || c.result.Unfinished {
			continue // a rotated log may have any owner
		}
		p := Path{Place: Place{Setting: "open files"}, Path: file.Path, Access: Write, What: "a file that it has open for writing"}
		err := c.inside.Access(file.Path, unix.W_OK)
		if c.hangs(p.Place, p.What, filepath.Dir(p.Path), err) || !errors.Is(err, unix.EACCES) {
			continue
		}
		if d := blame(c.inside, file.Path, err); !c.isMade(d) && !within(d.at, c.blamed...) && changedSince(c.inside, d.at, c.Started) {
			f := c.describe(p, d)
			f.changed = true
			c.fail(f)
			return
		}
	}
}

func (k KernelSetting) tooLow(value string) bool {
	number, err := strconv.ParseInt(strings.TrimSpace(value), 10, 64)
	return err == nil && number < k.Least
}

// checkKernelNow finds a kernel setting that has been lowered. It only warns, because the server may not check it in every set-up.
func (c *checker) checkKernelNow() {
	for _, k := range c.Kernel {
		if value := kernelSetting(k.Name); k.tooLow(value) {
			c.fail(failure{Place: Place{Setting: k.Name}, changed: true, cause: fmt.Sprintf("it needs a %s of at least %d, and the machine has %s", k.Name, k.Least, value),
				advice: "raise it with sysctl -w, and in /etc/sysctl.d"})
		}
	}
}
