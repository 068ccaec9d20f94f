package drivertest

import (
	"path/filepath"
	"sync"

	"github.com/replicante-io/playbooks/tests/testenv"
)

// seeds maps the keys of Seed to values of the type *seed.
var seeds sync.Map

type seed struct {
	mu  sync.Mutex
	dir string // empty until the seed has been saved
}

// Seed creates a new data directory. The first call with a key runs initialise(), which must create dir. Later calls copy the result,
// which is much faster.
func (l *Lab) Seed(key, dir string, initialise func()) {
	l.Helper()
	found, _ := seeds.LoadOrStore(key, &seed{})
	s := found.(*seed)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.dir != "" {
		l.Command("cp", "-a", s.dir, dir)
		return
	}
	initialise()
	saved := filepath.Join(testenv.SharedDir(l, "seed-"), "data")
	l.Command("cp", "-a", dir, saved)
	s.dir = saved
}
