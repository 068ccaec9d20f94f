//go:build integration && outside

package redis

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/recorded"
	"github.com/replicante-io/playbooks/internal/agent/driver/statustest"
	"github.com/replicante-io/playbooks/internal/agent/needs"
	"github.com/replicante-io/playbooks/internal/release"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
)

func TestAModuleNeedsAnExecuteBit(t *testing.T) {
	t.Parallel()
	s := startSingle(t, testenv.Redis(t))
	line := loadModule(s.Lab)
	s.reset(line)
	for mode, want := range map[os.FileMode]int{0o700: 0, 0o644: 1} {
		s.Must(os.Chmod(strings.TrimPrefix(line, "loadmodule "), mode))
		next, err := s.driver.(driver.Predictor).Predict(t.Context(), driver.Restart{})
		s.Must(err)
		got := 0
		for _, f := range needs.Check(t.Context(), needs.Options{}, next.Needs...).Findings {
			got += strings.Count(f.Setting, "loadmodule")
		}
		if got != want {
			t.Errorf("%o: want %d findings about the module; got %d", mode, want, got)
		}
	}
}

func TestTheAppendOnlyFileDecidesWhetherAnEarlierSeriesStarts(t *testing.T) {
	t.Parallel()
	s := startSingle(t, testenv.Redis(t))
	s.reset("appendonly yes")
	s.server.Command[0] = newestRedis(t)
	s.reset("appendonly yes")
	startsAs := func() error {
		f, err := s.driver.Status(t.Context())
		s.Must(err)
		return s.driver.(driver.Upgrader).StartsAs(t.Context(), f, release.Release{Product: flavorRedis, Version: "7.4.7"})
	}
	recorded.Error(t, startsAs(), "")
	s.Must(s.client.BgRewriteAOF(t.Context()).Err())
	wait.Until(t, "the new file is too new", func() bool { return startsAs() != nil })
}

func TestAReplicaThatMayNotSyncNeedsAPerson(t *testing.T) {
	t.Parallel()
	l := replicated(drivertest.NewLab(t), testenv.Redis(t), "", "", "")
	seen := statustest.Open(t, Kind, driver.Config{TLS: l.ClientTLS(), MaxLag: time.Second,
		Login: driver.Login{Address: l.clients[1].Options().Addr, User: "replicante", Password: drivertest.Password}})
	// Each full sync then overflows the replica's buffer on the primary.
	for name, value := range map[string]string{"client-output-buffer-limit": "replica 1 0 0", "repl-backlog-size": "16384", "rdb-key-save-delay": "500000"} {
		l.Must(l.clients[0].ConfigSet(t.Context(), name, value).Err())
	}
	wait.Within(time.Minute).Until(t, "it needs a person", func() bool {
		l.Must(l.clients[0].Set(t.Context(), "large", strings.Repeat("x", 1<<20), 0).Err())
		f := seen.Await("answers", func(driver.Facts) bool { return true })
		return len(f.Reasons) > 0 && f.Reasons[0].Key == record.ReasonReplicationError
	})
}

func TestAShortBacklogWarnsOnlyIfAFullSyncIsCostlyAndAvoidable(t *testing.T) {
	t.Parallel()
	const dumps = "appendonly no\nsave 3600 1000000"
	l := replicated(drivertest.NewLab(t), testenv.Redis(t), "", dumps, dumps)
	seen := statustest.Open(t, Kind, driver.Config{TLS: l.ClientTLS(), MaxLag: time.Minute,
		Login: driver.Login{Address: l.clients[1].Options().Addr, User: "replicante", Password: drivertest.Password}})
	await := func(what string, warned bool) {
		seen.Await(what, func(f driver.Facts) bool {
			return statustest.Free(f) && strings.Contains(f.Cause(record.ObstacleRisk), "overwrites its backlog") == warned
		})
	}
	await("is idle", false)
	l.Must(l.clients[0].Set(t.Context(), "busy", strings.Repeat("x", 2<<20), 0).Err())
	await("has outrun the backlog of a small primary", false)
	for _, key := range []string{"a", "b", "c", "d"} {
		l.Must(l.clients[0].SetRange(t.Context(), key, costlyCopy/4, "x").Err())
	}
	await("warns of a large primary", true)
	l.Must(l.clients[1].ConfigSet(t.Context(), "save", "").Err())
	await("would need a full sync anyway", false)
	l.Must(l.clients[1].ConfigSet(t.Context(), "save", "3600 1000000").Err())
	await("warns again", true)
	l.Must(l.clients[0].ConfigSet(t.Context(), "repl-backlog-size", "64mb").Err())
	await("has a backlog that is long enough", false)
}
