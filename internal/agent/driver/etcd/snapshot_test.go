//go:build outside

package etcd

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
)

func TestASingleMemberThatComesBackEmptyIsHarmed(t *testing.T) {
	t.Parallel()
	l := start(drivertest.NewLab(t), testenv.Program(t, "etcd", "etcd"), 1)
	s := l.Servers[0]
	d := l.open(s).(driver.Snapshotter)
	snapshot := func() (taken driver.Snapshot) {
		wait.For(t, "a snapshot", func() (err error) {
			if _, err = d.Status(t.Context()); err == nil {
				taken, err = d.Snapshot(t.Context())
			}
			return err
		})
		return taken
	}
	before := snapshot()
	l.Restart(s)
	if harms := d.Review(before, snapshot()); harms != nil {
		t.Errorf("want no harm from a restart; got %+v", harms)
	}
	s.OnStop(func() { l.Must(os.RemoveAll(filepath.Join(l.Dir, s.Name))) })
	l.Restart(s)
	if harms := d.Review(before, snapshot()); len(harms) != 1 {
		t.Errorf("want the empty start found; got %+v", harms)
	}
}
