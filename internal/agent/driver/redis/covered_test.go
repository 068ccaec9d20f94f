package redis

import (
	"maps"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/redis/conf"
)

func TestASeenValueNamesNoPasswordAndNoServer(t *testing.T) {
	now := conf.Values{"appendonly": {Text: "yes", Public: true}, "replicaof": {Text: "db-1:6379", Public: true}, "masterauth": {Text: "secret"},
		"requirepass": {Text: "secret"}, "dir": {Text: "/data"}}
	p := &prediction{now: now, next: maps.Clone(now)}
	p.applySeen(driver.Settings{"appendonly": driver.Public("no"), "replicaof": driver.Public("elsewhere:6379"), "masterauth": driver.Public("a guess"),
		"requirepass": driver.Private("another"), "dir": driver.Private("another"), "unknown": driver.Public("1")})
	if got := changedNames(p.changes()); len(got) != 2 || got[0] != "appendonly" || got[1] != "dir" || len(p.next) != len(now) {
		t.Errorf("want only appendonly and dir changed; got %v", p.next)
	}
}

func TestAChangedPasswordIsNotShownAsChecked(t *testing.T) {
	for next, doubted := range map[string]bool{"old": false, "new": true, "": false} {
		p := &prediction{own: &server{}, files: &conf.Files{}, now: conf.Values{"requirepass": {Text: "old"}}, next: conf.Values{"requirepass": {Text: next}}}
		p.judgeOwnPassword(asReplica, driver.Login{User: "replicante"})
		if got := p.report.NotChecked; strings.Contains(got, "rotate.md") != doubted {
			t.Errorf("password %q: want the page on rotation named: %t; got %q", next, doubted, got)
		}
	}
}

func TestAPasswordThatWouldLockTheAgentOutIsAHarm(t *testing.T) {
	for _, c := range []struct {
		agent     driver.Login
		now, next string
		harms     int
	}{
		{driver.Login{Password: "old"}, "old", "new", 1},
		{driver.Login{User: "default", Password: "old"}, "old", "new", 1},
		{driver.Login{}, "", "new", 1},
		{driver.Login{Password: "new"}, "old", "new", 0}, // the server accepts both
		{driver.Login{User: "replicante", Password: "own"}, "old", "new", 0},
		{driver.Login{Password: "second"}, "old", "old", 0},
		{driver.Login{Password: "old"}, "old", "", 0},
	} {
		p := &prediction{own: &server{}, files: &conf.Files{}, now: conf.Values{"requirepass": {Text: c.now}}, next: conf.Values{"requirepass": {Text: c.next}}}
		p.judgeOwnPassword(asReplica, c.agent)
		if len(p.report.Harms) != c.harms {
			t.Errorf("%+v: got %v", c, p.report.Harms)
		}
	}
}
