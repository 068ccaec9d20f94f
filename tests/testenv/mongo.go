package testenv

import (
	"sync"
	"testing"

	"github.com/replicante-io/playbooks/tests/robustness/cluster"
)

// Mongod returns the path of mongod.
func Mongod(t testing.TB) string {
	t.Helper()
	program := cluster.FindMongod()
	if program == "" {
		Absent(t, "mongo", cluster.NoMongod)
	}
	return program
}

// NewMongod starts a server with the extra arguments args, and kills it when the test ends. Without --replSet, the server is a
// standalone.
func NewMongod(t testing.TB, args ...string) *cluster.Mongod {
	t.Helper()
	m, err := cluster.StartMongod(Mongod(t), t.TempDir(), args...)
	if err != nil {
		t.Fatalf("start mongod: %v", err)
	}
	t.Cleanup(m.Kill)
	return m
}

// Set is a running replica set, for one test.
type Set struct{ *cluster.ReplicaSet }

// MongoSet starts a replica set of n members with the arguments args, and stops it when the test ends.
func MongoSet(t testing.TB, n int, args ...string) Set {
	t.Helper()
	set, err := cluster.StartReplicaSet(Mongod(t), t.TempDir(), n, args...)
	if set != nil {
		t.Cleanup(set.Stop)
	}
	if err != nil {
		t.Fatalf("start a replica set of %d: %v", n, err)
	}
	return Set{set}
}

// Primary waits until the set has a primary and returns its index.
func (s Set) Primary(t testing.TB) int {
	t.Helper()
	i, err := s.ReplicaSet.Primary()
	if err != nil {
		t.Fatal(err)
	}
	return i
}

// Kill kills a member with SIGKILL.
func (s Set) Kill(i int) { s.Members[i].Kill() }

// Start starts a member that was killed and waits until it answers.
func (s Set) Start(t testing.TB, i int) {
	t.Helper()
	if err := s.Members[i].Start(); err != nil {
		t.Fatalf("start member %d: %v", i, err)
	}
}

var sharedSet struct {
	sync.Once
	set *cluster.ReplicaSet
	err error
}

// Mongo returns the URL of a single-member replica set. All tests of a package share it, so each test must use its own database. The
// package's TestMain must call Main.
func Mongo(t testing.TB) string {
	t.Helper()
	program := Mongod(t)
	sharedSet.Do(func() {
		sharedSet.set, sharedSet.err = cluster.StartReplicaSet(program, SharedDir(t, "mongo-test-"), 1)
		atEnd(sharedSet.set.Stop)
	})
	if sharedSet.err != nil {
		t.Fatalf("start the shared replica set: %v", sharedSet.err)
	}
	return sharedSet.set.URL
}
