package redis

import (
	"slices"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/recorded"
	"github.com/replicante-io/playbooks/internal/release"
	"github.com/replicante-io/playbooks/record"
)

func TestAReplicaOfAnEarlierSeriesSaysWhyItCannotFollow(t *testing.T) {
	down := func(seconds string) fields {
		return fields{"master_link_status": "down", "master_link_down_since_seconds": seconds}
	}
	for name, c := range map[string]struct {
		own, primary string
		link         fields
		tooOld       bool
		want         recorded.Want
	}{
		"its link is up":      {"7.0.15", "7.4.1", nil, true, recorded.Want{}},
		"it is reconnecting":  {"7.0.15", "7.4.1", down("2"), true, recorded.Want{Status: wire.StatusUnhealthy, Reason: "not connected to its primary"}},
		"it stays cut off":    {"7.0.15", "7.4.1", down("30"), true, recorded.Want{Status: wire.StatusUnhealthy, Reason: "unable to load the dump…upgrade it to Redis 7.4"}},
		"an earlier bug fix":  {"7.0.1", "7.0.15", down("30"), false, recorded.Want{Status: wire.StatusUnhealthy, Reason: "not connected to its primary"}},
		"it is the newer one": {"7.4.1", "7.0.15", nil, false, recorded.Want{}},
	} {
		t.Run(name, func(t *testing.T) {
			f := judgeRecording(t, "replica", withInfo(c.link), func(a *answers) { a.Own.Info["redis_version"], a.Primary.Info["redis_version"] = c.own, c.primary })
			c.want.Check(t, f)
			if got := slices.ContainsFunc(f.Lasting, func(r record.NodeReason) bool { return r.Key == record.ReasonTooOld }); got != c.tooOld {
				t.Errorf("want too old: %v; got %+v", c.tooOld, f.Lasting)
			}
		})
	}
}

func TestOnlyADumpOfALaterFormatKeepsAnEarlierSeriesFromStarting(t *testing.T) {
	for _, c := range []struct{ runs, next, persistence, want string }{
		{"7.4.1", "7.0.15", "rdb", "Redis 7.0 cannot load the dump"},
		{"8.8.0", "7.2.4", "rdb", "Redis 7.2 cannot load the dump"},
		{"7.4.1", "7.0.15", "none", ""},
		{"8.0.1", "7.4.1", "rdb", ""},
		{"7.0.15", "8.8.0", "rdb", ""},
		{"8.8.0", "7.4.7", "rdb", "Redis 7.4 cannot load the dump"},
		{"valkey 9.0.1", "valkey 8.1.3", "rdb", "Valkey 8.1 cannot load the dump"},
		{"valkey 8.1.3", "valkey 7.2.8", "rdb", ""},
		{"7.4.1", "valkey 9.0.1", "rdb", "Valkey 9.0 cannot load the dump"},
		{"7.2.4", "valkey 8.0.1", "rdb", ""},
	} {
		f := driver.Facts{}
		parse := func(text string) release.Release {
			version, isValkey := strings.CutPrefix(text, "valkey ")
			return release.Release{Product: map[bool]string{false: flavorRedis, true: flavorValkey}[isValkey], Version: version}
		}
		f.StoreVersion, f.Attributes = parse(c.runs).Version, map[string]any{"persistence": c.persistence, "flavor": parse(c.runs).Product}
		recorded.Error(t, new(redis).StartsAs(t.Context(), f, parse(c.next)), c.want)
	}
}

func TestAClusterOfRedis6IsNotUpgradedToAnEarlyRedis72(t *testing.T) {
	for _, c := range []struct{ runs, next, topology, want string }{
		{"6.2.14", "7.2.2", "cluster", "upgrade to 7.2.7"}, {"6.2.14", "7.2.7", "cluster", ""}, {"6.2.14", "7.2", "cluster", ""},
		{"6.2.14", "7.2.2", "sentinel", ""}, {"7.0.15", "7.2.2", "cluster", ""},
	} {
		f := driver.Facts{}
		f.StoreVersion, f.Attributes = c.runs, map[string]any{"topology": c.topology}
		recorded.Error(t, new(redis).CheckUpgrade(t.Context(), f, release.Release{Product: flavorRedis, Version: c.next}), c.want)
	}
}

func TestTheVersionInAProgramIsThatOfItsBuild(t *testing.T) {
	for want, texts := range map[string][]string{
		"Redis 7.0.15": {"6.2.0", "7.0.1", "7.0.15", "7.0.15builder-1700000000" + "00000000", "9.9.9"},
		"Valkey 8.1.3": {"7.2.4", "8.1.3", "valkey8.1.3builder-1700000000" + "0123abcd"},
		"":             {"7.0.15", "6.2.0"},
	} {
		if got := releaseIn(texts).String(); got != want {
			t.Errorf("%q: want %q; got %q", texts, want, got)
		}
	}
}
