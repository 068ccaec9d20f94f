package mysql

import (
	"fmt"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver"
)

func TestACacheIsShortOnlyIfEveryDonorHasLostARecentPosition(t *testing.T) {
	for _, c := range []struct {
		name           string
		after          time.Duration
		oldest, uptime [2]int
		short          bool
	}{
		{"the caches reach back", time.Minute, [2]int{50, 101}, [2]int{999, 999}, false},
		{"both have turned over", time.Minute, [2]int{150, 102}, [2]int{999, 999}, true},
		{"one is large enough", time.Minute, [2]int{150, 1}, [2]int{999, 999}, false},
		{"one has just started", time.Minute, [2]int{150, 150}, [2]int{999, 5}, false},
		{"they outlast a stop", driver.StopTime + time.Second, [2]int{150, 150}, [2]int{999, 999}, false},
	} {
		var r retention
		a := load(t, "galera", "synced", setOwn("wsrep_last_committed", "100"))
		r.measureCache(a.Own, a.Nodes, testTime)
		for i, node := range a.Nodes {
			v := node.Server.Variables
			v["wsrep_last_committed"], v["wsrep_local_cached_downto"], v["uptime"] = "200", fmt.Sprint(c.oldest[i]), fmt.Sprint(c.uptime[i])
		}
		if a.LogSpan = r.measureCache(a.Own, a.Nodes, testTime.Add(c.after)); (shortLog(a) != nil) != c.short {
			t.Errorf("%s: want a warning: %t; got %v", c.name, c.short, shortLog(a))
		}
	}
}

func TestBinaryLogsAreShortIfTheyExpireWithinAStop(t *testing.T) {
	for expiry, want := range map[string]time.Duration{"0": 0, "9": 9 * time.Second, "3600": 0} {
		source := &server{Variables: fields{"binlog_expire_logs_seconds": expiry}}
		if got := new(retention).measureLogs(t.Context(), source, position{File: 1}, testTime); got != want {
			t.Errorf("with an expiry of %s: want %s; got %s", expiry, want, got)
		}
	}
}
