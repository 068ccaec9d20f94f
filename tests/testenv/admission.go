package testenv

import (
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/prometheus/procfs"
)

// admitted has the running tests that have passed Admit.
var admitted = struct {
	sync.Mutex
	tests map[testing.TB]bool
}{tests: map[testing.TB]bool{}}

// admitting is held by the one test of this process that queues with other processes. Lock it before admitted.
var admitting sync.Mutex

// Admit waits until the machine has processor time for the servers of one more test. Such tests mostly wait, so many can run side by
// side. But if they all start at once, their servers starve and miss heartbeats. Admit lets tests through one at a time, across all
// processes. A test that is alone in its process never waits for idle processors, so a busy machine only makes the tests sequential.
func Admit(t testing.TB) {
	t.Helper()
	admit(t, hasSpareTime)
}

func admit(t testing.TB, hasSpareTime func(testing.TB) bool) {
	t.Helper()
	if own, _ := isAdmitted(t); own {
		return
	}
	began := time.Now()
	admitting.Lock()
	defer admitting.Unlock()
	for {
		if _, others := isAdmitted(t); !others || hasSpareTime(t) {
			break
		}
		time.Sleep(50 * time.Millisecond) // let another process take its turn
	}
	t.Attr("queued", time.Since(began).String()) // tests/lanes subtracts it from the duration of the test
	admitted.Lock()
	defer admitted.Unlock()
	admitted.tests[t] = true
	t.Cleanup(func() {
		admitted.Lock()
		defer admitted.Unlock()
		delete(admitted.tests, t)
	})
}

func isAdmitted(t testing.TB) (own, others bool) {
	admitted.Lock()
	defer admitted.Unlock()
	return admitted.tests[t], len(admitted.tests) > 0
}

// hasSpareTime watches the processors for a while. Only one process watches at a time, so each sees the load of the test before it.
func hasSpareTime(t testing.TB) bool {
	const watchFor, spareCores = 2 * time.Second, 0.35
	t.Helper()
	lock, err := os.Create(filepath.Join(os.TempDir(), "replicante-test-admission-"+strconv.Itoa(os.Getuid())))
	if err == nil {
		defer lock.Close()
		err = syscall.Flock(int(lock.Fd()), syscall.LOCK_EX)
	}
	if err != nil {
		t.Fatalf("queue for processor time: %v", err)
	}
	before := spareSeconds()
	time.Sleep(watchFor)
	return spareSeconds()-before >= spareCores*watchFor.Seconds() && !isCrowded()
}

// isCrowded reports whether many threads wait for a processor. Work of low priority in another session does not yield to the tests if the
// kernel groups processes by session, so its time only looks spare.
func isCrowded() bool {
	const perProcessor = 4
	proc, err := procfs.NewDefaultFS()
	if err != nil {
		return false
	}
	stat, _ := proc.Stat()
	return stat.ProcessesRunning > uint64(perProcessor*runtime.NumCPU())
}

// spareSeconds returns the time that all processors have spent idle, or on work of low priority such as compiling. It is 0 without /proc.
func spareSeconds() float64 {
	proc, err := procfs.NewDefaultFS()
	if err != nil {
		return 0
	}
	stat, _ := proc.Stat()
	return stat.CPUTotal.Idle + stat.CPUTotal.Iowait + stat.CPUTotal.Nice
}
