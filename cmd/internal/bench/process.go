package bench

import (
	"fmt"
	"os"
	"strings"
	"syscall"
	"time"
)

// processorTime returns the processor time that this process has used so far.
func processorTime() time.Duration {
	var usage syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &usage)
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

// tick is the unit of CPU times in proc(5), 1/USER_HZ.
const tick = 10 * time.Millisecond

// processorTimeOf returns the processor time that a process has used so far.
func processorTimeOf(pid int) (time.Duration, error) {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return 0, fmt.Errorf("read the processor time of a process: %w", err)
	}
	_, fields, _ := strings.Cut(string(stat), ") ") // skip the PID and the program name
	var ignored string
	var user, system int64
	if _, err := fmt.Sscan(fields, &ignored, &ignored, &ignored, &ignored, &ignored, &ignored, &ignored, &ignored, &ignored, &ignored, &ignored,
		&user, &system); err != nil {
		return 0, fmt.Errorf("read the processor time of a process: %w", err)
	}
	return time.Duration(user+system) * tick, nil
}

// processes are the IDs of processes that are measured together.
type processes []int

// processorTime returns the total CPU time that the processes have used. A process that has exited counts as 0.
func (p processes) processorTime() (sum time.Duration) {
	for _, pid := range p {
		used := processorTime() // getrusage is more precise than /proc
		if pid != os.Getpid() {
			used, _ = processorTimeOf(pid)
		}
		sum += used
	}
	return sum
}

// memory sums one field of /proc/PID/status, such as VmRSS, over all processes. The result is in KiB.
func (p processes) memory(name string) (sum int, err error) {
	for _, pid := range p {
		kib, err := memoryOf(pid, name)
		if err != nil {
			return 0, err
		}
		sum += kib
	}
	return sum, nil
}

// memoryOf reads a line of a process's status (proc(5)), in KiB.
func memoryOf(pid int, name string) (int, error) {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return 0, fmt.Errorf("read the memory of a process: %w", err)
	}
	for line := range strings.Lines(string(status)) {
		var kib int
		if _, err := fmt.Sscanf(line, name+": %d kB", &kib); err == nil {
			return kib, nil
		}
	}
	return 0, fmt.Errorf("read the memory of a process: its status has no %s", name)
}
