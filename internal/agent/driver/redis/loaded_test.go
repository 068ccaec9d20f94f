package redis

import (
	"fmt"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver/redis/conf"
)

func TestOnlyLinesThatTheServerHasLoadedOrWrittenCountAsInEffect(t *testing.T) {
	started := time.Now()
	type check struct {
		runID, digest    string
		edited, byServer bool
		rewrites         int
	}
	first := check{runID: "1", digest: "a"}
	for name, c := range map[string]struct {
		checks []check
		lacks  bool
	}{
		"unedited":                    {[]check{first}, false},
		"another line edited":         {[]check{first, {"1", "a", true, false, 0}}, false},
		"edited":                      {[]check{first, {"1", "b", true, true, 0}}, true},
		"edited before the agent ran": {[]check{{"1", "a", true, false, 0}}, true},
		"rewritten":                   {[]check{first, {"1", "b", true, true, 1}}, false},
		"rewritten, and put back":     {[]check{first, {"1", "b", true, true, 1}, {"1", "a", true, false, 1}}, false},
		"edited after a rewrite":      {[]check{first, {"1", "b", true, true, 1}, {"1", "c", true, true, 1}}, true},
		"an edit put back at once":    {[]check{first, {"1", "c", true, false, 1}}, true},
		"read while being truncated":  {[]check{first, {"1", "empty", false, false, 0}, {"1", "a", true, false, 0}}, false},
		"loaded by an earlier server": {[]check{first, {"2", "a", true, false, 0}}, true},
	} {
		var known loaded
		var part conf.Opaque
		for _, check := range c.checks {
			part = conf.Opaque{Directive: "user", File: "redis.conf", Digest: check.digest, ByServer: check.byServer, Changed: started.Add(-time.Hour)}
			if check.edited {
				part.Changed = started.Add(time.Hour)
			}
			own := &server{Info: fields{"run_id": check.runID, "cmdstat_config|rewrite": fmt.Sprint("calls=", check.rewrites)}}
			known = known.with(own, &started, []conf.Opaque{part})
		}
		if known.lacks(part) != c.lacks {
			t.Errorf("%s: want a doubt: %t; got %+v", name, c.lacks, known)
		}
	}
}
