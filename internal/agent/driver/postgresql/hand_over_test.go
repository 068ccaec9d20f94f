//go:build outside

package postgresql

import (
	"testing"

	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/testenv"
)

func TestAPlainPrimaryHandsOverWithoutALoss(t *testing.T) {
	t.Parallel()
	run := func(name string, programs func(*testing.T) string, standbys int, settings string, faults bool) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			programs := programs(t)
			drivertest.RunHandOvers(t, drivertest.HandOvers{Faults: faults, Start: func(in *drivertest.Lab) drivertest.PlainCluster {
				return newPlainLab(in, programs, standbys, settings).handingOver(findPrimary)
			}})
		})
	}
	run("asynchronous", debian, 2, "", true)
	run("synchronous", debian, 2, `synchronous_standby_names = 'ANY 1 ("pg-1", "pg-2", "pg-3")'`, testenv.FullMatrix())
	run("synchronous pair", debian, 1, `synchronous_standby_names = '*'`, false)
	for _, version := range append([]string{"13"}, testenv.Versions("18", "16")...) {
		run(version, func(t *testing.T) string { return conda(t, version) }, 2, "", false)
	}
}
