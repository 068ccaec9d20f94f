// Package testenv is the harness for tests that use real programs. Start starts a whole installation, and StartDev starts "replicore
// dev". Both provide a Plane, through which the test acts as an operator. The package also starts MongoDB, and finds other servers,
// such as Redis, etcd and PostgreSQL.
//
// The package installs nothing. If a server is missing, the test is skipped with a message that says how to install it. The test
// fails instead if the environment variable REQUIRE is set. A test's own servers stop when the test ends, and shared servers stop
// when Main returns. All servers also stop if the test process dies.
package testenv

import (
	"os"
	"slices"
	"sync"
	"testing"
)

// shared tracks the resources that all tests of a package use.
var shared struct {
	sync.Mutex
	used  bool
	stops []func()
}

// Main runs a package's tests and then removes the programs and servers that they share. Call it from TestMain and exit with its result.
func Main(m *testing.M) int {
	shared.used = true
	code := m.Run()
	for _, stop := range slices.Backward(shared.stops) {
		stop()
	}
	return code
}

// atEnd registers a function that Main calls after all tests.
func atEnd(stop func()) {
	shared.Lock()
	defer shared.Unlock()
	shared.stops = append(shared.stops, stop)
}

// SharedDir returns a new directory that Main removes.
func SharedDir(t testing.TB, prefix string) string {
	t.Helper()
	if !shared.used {
		t.Fatal("this package needs a TestMain that calls testenv.Main")
	}
	dir, err := os.MkdirTemp("", prefix)
	if err != nil {
		t.Fatal(err)
	}
	atEnd(func() { _ = os.RemoveAll(dir) })
	return dir
}

// Absent skips or fails a test whose server is not on this machine.
func Absent(t testing.TB, server, reason string) {
	t.Helper()
	message := reason + "; `tools/test-deps " + server + "` installs it"
	if os.Getenv("REQUIRE") != "" {
		t.Fatal(message)
	}
	t.Skip(message)
}
