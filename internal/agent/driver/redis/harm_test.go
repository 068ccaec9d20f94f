package redis

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/redis/conf"
	"github.com/replicante-io/playbooks/record"
)

// valuesWith returns usual settings, with changes such as "hz=1 dir=/a".
func valuesWith(changes string) conf.Values {
	const usual = "appendonly=no dir=/data dbfilename=a databases=16 maxmemory=0 maxmemory-policy=allkeys-lru replica-ignore-maxmemory=yes min-replicas-max-lag=10 "
	return conf.Running(conf.Version{Major: 7}, parseFields(usual+changes, " ", "="))
}

const tooSmall = "maxmemory=4mb maxmemory-policy=noeviction"

func harmNames(harms []record.Harm) string {
	var names []string
	for _, h := range harms {
		names = append(names, string(h.Kind), h.Setting)
	}
	return strings.TrimSpace(strings.Join(names, " "))
}

func TestDataIsJudgedInTheRoleWithWhichTheServerReturns(t *testing.T) {
	saved, logged := data{Keys: 5, Databases: 3, Bytes: 10 << 20, SavesAtStop: true}, data{Keys: 5, AOF: true}
	cache := saved
	cache.Full = true
	for _, c := range []struct {
		holds           data
		as              role
		now, next, want string
	}{
		{saved, asPrimary, "", "appendonly=yes", "loses_data appendonly"},
		{saved, asSuccessor, "", "appendonly=yes", ""},
		{logged, asPrimary, "appendonly=yes", "", "loses_data appendonly"},
		{logged, asPrimary, "appendonly=yes", "appendonly=yes dbfilename=b", ""},
		{saved, asPrimary, "", "dir=/other", "loses_data dir"},
		{data{SavesAtStop: true}, asPrimary, "", "dir=/other", ""},
		{saved, asSuccessor, "", "maxmemory=4mb", "loses_data maxmemory"},
		{saved, asSuccessor, "", "maxmemory=4mb replica-priority=0", ""},
		{saved, asReplica, "", "maxmemory=4mb", ""},
		{saved, asPrimary, "", "maxmemory=11mb", ""},
		{saved, asPrimary, "maxmemory=9mb", "maxmemory=9mb", ""},
		{saved, asPrimary, "", "maxmemory=4mb maxmemory-policy=volatile-lru", "stops_writes maxmemory"},
		{saved, asPrimary, "", tooSmall, "stops_writes maxmemory"},
		{saved, asSuccessor, "", tooSmall, "stops_writes maxmemory"},
		{saved, asSuccessor, "", tooSmall + " replica-priority=0", ""},
		{saved, asReplica, "", tooSmall, ""},
		{saved, asReplica, "", tooSmall + " replica-ignore-maxmemory=no", "loses_data maxmemory"},
		{saved, asReplica, tooSmall, tooSmall + " replica-ignore-maxmemory=no", "loses_data replica-ignore-maxmemory"},
		{saved, asPrimary, tooSmall, tooSmall, ""},
		{saved, asPrimary, tooSmall, tooSmall + " maxmemory=3mb", ""},
		{saved, asPrimary, "", tooSmall + " maxmemory=11mb", ""},
		{saved, asSuccessor, "maxmemory=4mb", tooSmall, "stops_writes maxmemory-policy"},
		{data{Keys: 5, Bytes: 10 << 20}, asPrimary, "", tooSmall, ""},
		{data{Bytes: 1 << 20, SavesAtStop: true}, asPrimary, "", "maxmemory=100", "stops_writes maxmemory"},
		{cache, asPrimary, "maxmemory=11mb", "maxmemory=11mb maxmemory-policy=noeviction", "stops_writes maxmemory-policy"},
		{cache, asPrimary, "maxmemory=11mb", "maxmemory=1gb maxmemory-policy=noeviction", ""},
		{saved, asPrimary, "maxmemory=11mb", "maxmemory=11mb maxmemory-policy=noeviction", ""},
		{data{Primary: true, Replicas: 1}, asPrimary, "", "min-replicas-to-write=2", "stops_writes min-replicas-to-write"},
		{data{Primary: true, Replicas: 2}, asPrimary, "", "min-replicas-to-write=2", ""},
		{data{Primary: true}, asPrimary, "", "min-replicas-to-write=2 min-replicas-max-lag=0", ""},
		{data{Primary: true}, asPrimary, "min-replicas-to-write=1", "min-replicas-to-write=2", ""},
		{saved, asSuccessor, "", "min-replicas-to-write=2", ""},
		{saved, asReplica, "", "databases=2", "file_error databases"},
		{saved, asReplica, "", "databases=3", ""},
	} {
		p := prediction{files: &conf.Files{}, now: valuesWith(c.now), next: valuesWith(c.next)}
		if p.judgeData(c.holds, c.as); harmNames(p.report.Harms) != c.want {
			t.Errorf("%+v: got %v", c, p.report.Harms)
		}
	}
}

func TestASuccessorThatHasStartedOutOfMemoryIsFound(t *testing.T) {
	snapshot := func(settings string, holds data) driver.Snapshot {
		encoded, _ := json.Marshal(state{Role: asSuccessor, Data: holds})
		return driver.Snapshot{Settings: settingsOf(valuesWith(settings)), Facts: map[string]string{factState: string(encoded)}}
	}
	if got := new(redis).Review(snapshot("", data{Keys: 5, Bytes: 10 << 20}), snapshot(tooSmall, data{})); harmNames(got) != "stops_writes maxmemory" {
		t.Errorf("want the harm, although the replica has not copied its data yet; got %v", got)
	}
}

func TestAReplicaThatWouldRefuseWritesMayNotTakeOver(t *testing.T) {
	withLimit := func(role, limit string) *server {
		return &server{Info: fields{"role": role, "master_link_status": "up", "used_memory": "900", "maxmemory": limit, "maxmemory_policy": "noeviction"}}
	}
	for _, c := range []struct {
		primary, replica string
		refused          bool
	}{{"0", "500", true}, {"0", "1000", false}, {"500", "500", false}} {
		if err := judgeCandidate(withLimit("master", c.primary), withLimit("slave", c.replica), "b").err; (err != nil) != c.refused {
			t.Errorf("want %+v; got %v", c, err)
		}
	}
}

func TestAPrimaryIsHarmedIfItHasNotLoadedMostOfItsKeys(t *testing.T) {
	snapshot := func(as role, holds data) driver.Snapshot {
		encoded, _ := json.Marshal(state{Role: as, Data: holds})
		return driver.Snapshot{Settings: settingsOf(valuesWith("")), Facts: map[string]string{factState: string(encoded)}}
	}
	full := data{Keys: 500, SavesAtStop: true}
	for name, c := range map[string]struct {
		was           role
		before, after data
		harmed        bool
	}{
		"empty":                  {asPrimary, full, data{}, true},
		"a few new keys":         {asPrimary, full, data{Keys: 9, Writes: 9}, true},
		"many new keys":          {asPrimary, full, data{Keys: 900, Writes: 900, LoadedNothing: true}, true},
		"an old dump":            {asPrimary, full, data{Keys: 100}, true},
		"a few keys less":        {asPrimary, full, data{Keys: 480}, false},
		"all keys":               {asPrimary, full, data{Keys: 509, Writes: 900}, false},
		"deleted after its load": {asPrimary, full, data{Writes: 500, Removes: true}, false},
		"expired":                {asPrimary, data{Keys: 500, Expiring: 500, SavesAtStop: true}, data{}, false},
		"a drained queue":        {asPrimary, data{Keys: 1, SavesAtStop: true, Removes: true}, data{LoadedNothing: true}, false},
		"no persistence":         {asPrimary, data{Keys: 500}, data{}, false},
		"a replica":              {asReplica, full, data{}, false},
	} {
		if got := new(redis).Review(snapshot(c.was, c.before), snapshot(asPrimary, c.after)); (len(got) > 0) != c.harmed {
			t.Errorf("%s: want a harm: %t; got %v", name, c.harmed, got)
		}
	}
}

func TestTheSizeOfAnOverwrittenCommandLineRevealsOptions(t *testing.T) {
	own := &server{Info: fields{"executable": "/usr/bin/redis-server", "config_file": "/etc/redis/redis.conf"}}
	for args, hidden := range map[string]bool{"/etc/redis/redis.conf": false, "redis.conf": false, "/etc/redis/redis.conf --port 1": true, "redis.conf --port 1": true} {
		if got := launchOfProcess(own, []string{"redis-server *:6379"}, len("redis-server "+args)+1); (got.hidden != "") != hidden {
			t.Errorf("%s: want hidden options: %t; got %+v", args, hidden, got)
		}
	}
}

func TestAnEditAfterTheRewriteIsNotOverwritten(t *testing.T) {
	f := savedFile{Path: filepath.Join(t.TempDir(), "redis.conf"), Text: []byte("hz 20\n"), Digest: sha256.Sum256([]byte("hz 10\n"))}
	if err := os.WriteFile(f.Path, []byte("hz 30\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := f.putBack(&server{}); !errors.Is(err, errEditedSince) {
		t.Errorf("want the file left alone; got %v", err)
	}
}

func TestAPlanSaysIfEditsCannotBePutBack(t *testing.T) {
	p := prediction{own: &server{Info: fields{"config_file": filepath.Join(t.TempDir(), "out-of-reach")}}, files: &conf.Files{},
		now: valuesWith(""), next: valuesWith("databases=32")}
	if p.expectRewrite(); !strings.Contains(p.report.NotChecked, "would undo the change of databases") || len(p.changes()) > 0 {
		t.Errorf("want the edit not checked; got %q and %v", p.report.NotChecked, p.changes())
	}
}

func TestAHandOverIsRefusedIfNobodyCouldRemoveTheLinesThatItRepeats(t *testing.T) {
	dir := t.TempDir()
	main, users := filepath.Join(dir, "redis.conf"), filepath.Join(dir, "users.conf")
	if err := errors.Join(os.WriteFile(main, []byte("include "+users), 0o600), os.WriteFile(users, []byte("user app on"), 0o600)); err != nil {
		t.Fatal(err)
	}
	for path, harms := range map[string]int{main: 0, filepath.Join(dir, "out-of-reach"): 1} {
		p := prediction{own: &server{Info: fields{"config_file": path}}, files: conf.Read(conf.Start{Version: conf.Version{Major: 7}, File: main})}
		if p.expectRepeats(true, true, true); len(p.report.Harms) != harms || p.report.NotChecked != "" {
			t.Errorf("%s: want %d harms; got %+v", path, harms, p.report)
		}
	}
}

func TestAServerMustNotFollowItself(t *testing.T) {
	for _, row := range []struct {
		source, bind string
		want         bool
	}{
		{"127.0.0.1:6379", "* -::*", true}, {"localhost:6379", "-127.0.0.1", true},
		{"127.0.0.1:6380", "*", false}, {"127.0.0.2:6379", "127.0.0.1", false}, {"192.0.2.77:6379", "*", false},
	} {
		if got := followsItself(t.Context(), driver.Config{}, conf.Values{"port": {Text: "6379"}, "replicaof": {Text: row.source}, "bind": {Text: row.bind}}); got != row.want {
			t.Errorf("want %+v; got %v", row, got)
		}
	}
}
