package testenv

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"

	"github.com/replicante-io/playbooks/tests/robustness/cluster"
)

// built caches the directory of the compiled programs for each set of build tags.
var built struct {
	sync.Mutex
	dirs map[string]string
}

// Programs returns a directory with our programs and etcd, built with these tags. All tests of a package share it, and
// every user can read it.
func Programs(t testing.TB, tags ...string) string {
	t.Helper()
	built.Lock()
	defer built.Unlock()
	key := strings.Join(tags, ",")
	if dir, ok := built.dirs[key]; ok {
		return dir
	}
	dir := SharedDir(t, "programs-")
	if err := os.Chmod(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := cluster.Build(context.Background(), dir, tags...); err != nil {
		t.Fatal(err)
	}
	if built.dirs == nil {
		built.dirs = map[string]string{}
	}
	built.dirs[key] = dir
	return dir
}

// Program looks up a program on PATH. If the program is missing, the test is skipped or fails, with installation instructions.
func Program(t testing.TB, server, program string) string {
	t.Helper()
	path, err := exec.LookPath(program)
	if err != nil {
		Absent(t, server, program+" is not on PATH")
	}
	return path
}

// OldJava returns the path of a Java that still has the security manager, for a server that needs it.
func OldJava(t testing.TB, server string) string {
	t.Helper()
	return Program(t, server, "/usr/local/lib/datastores/openjdk-17/lib/jvm/bin/java")
}

// Redis returns the path of redis-server.
func Redis(t testing.TB) string {
	t.Helper()
	return Program(t, "redis", "redis-server")
}

// NewProgram starts a program, and kills it when the test ends. The program's output is appended to the given log file.
func NewProgram(t testing.TB, log, path string, args ...string) *cluster.Process {
	t.Helper()
	process, err := cluster.StartProcess(log, nil, path, args...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(process.Kill)
	return process
}

// FreePort returns a TCP port on loopback that nothing listens on and that this process has not returned before.
func FreePort(t testing.TB) int {
	t.Helper()
	port, err := cluster.FreePort()
	if err != nil {
		t.Fatalf("find a free port: %v", err)
	}
	return port
}

// FreeAddress returns a loopback address with a free port.
func FreeAddress(t testing.TB) string {
	t.Helper()
	return fmt.Sprintf("127.0.0.1:%d", FreePort(t))
}
