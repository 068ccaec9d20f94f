//go:build outside

package postgresql

import (
	"os"
	"testing"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/drivertest"
)

func TestAPrimaryThatStartsWithoutItsLatestWritesIsHarmed(t *testing.T) {
	t.Parallel()
	l := newLab(drivertest.NewLab(t), debian(t), "wal_writer_delay = 10s")
	m := l.members[0]
	opened, err := Kind.Open(l.config(m.address, "replicante", drivertest.Password))
	l.Must(err)
	defer opened.Close()
	d := opened.(driver.Snapshotter)
	review := func(stop func()) []record.Harm {
		m.sql("INSERT INTO public.written SELECT generate_series(1, 50)")
		before, err := d.Snapshot(t.Context())
		l.Must(err)
		stop()
		m.startAgain()
		after, err := d.Snapshot(t.Context())
		l.Must(err)
		return d.Review(before, after)
	}
	if harms := review(func() { m.stop(); l.Command("cp", "-a", m.data, m.data+".old") }); harms != nil {
		t.Errorf("want no harm from a clean stop; got %+v", harms)
	}
	if harms := review(m.Kill); harms != nil {
		t.Errorf("want no harm from a kill that loses no commit; got %+v", harms)
	}
	goBack := func() {
		m.stop()
		l.Must(os.RemoveAll(m.data))
		l.Must(os.Rename(m.data+".old", m.data))
	}
	if harms := review(goBack); len(harms) != 1 || harms[0].Kind != record.HarmLosesData {
		t.Errorf("want the earlier copy found; got %+v", harms)
	}
}
