package mysql

import (
	"testing"

	"github.com/replicante-io/playbooks/internal/agent/driver/recorded"
)

func TestOnlyAWriteThatThePrimaryNeverHadIsErrantInMariaDB(t *testing.T) {
	for name, c := range map[string]struct{ own, logged, applied, want string }{
		"only replicated writes":       {"0-1-9", "0-1-8", "", ""},
		"a local write":                {"0-1-9,0-2-10", "0-1-9", "", "0-2-*"},
		"the primary has gone on":      {"0-2-10,0-1-50", "0-1-50", "", "0-2-*"},
		"a domain for local writes":    {"0-1-9,7-2-1", "0-1-9", "", ""},
		"a former primary":             {"0-2-9", "0-2-9,0-1-20", "", ""},
		"without log_slave_updates":    {"0-2-9", "0-1-20", "0-2-9", ""},
		"two changes of primary ago":   {"0-2-9", "0-1-20", "0-3-15", ""},
		"a failover has lost a write":  {"0-2-10", "0-1-20", "0-2-9", "0-2-*"},
		"another write has its number": {"0-2-10", "", "0-3-10", "0-2-*"},
	} {
		recorded.Text(t, name, errantInMariaDB("2", c.own, c.logged, c.applied), c.want)
	}
}

func TestACommitThatTheSourceHasNotFinishedIsNotErrantInMySQL(t *testing.T) {
	const source, other = "11111111-aab4-11df-86ab-c80aa9429562", "22222222-aab4-11df-86ab-c80aa9429562"
	sources := []reply{{Server: &server{Variables: fields{"server_uuid": source}}}}
	for extra, want := range map[string]string{"": "", source + ":7": "", source + ":7,\n" + other + ":3-5:9": other + ":3", other + ":tag:1": other + ":tag:1"} {
		if got := errantInMySQL(extra, sources); got != want {
			t.Errorf("%s: want %q; got %q", extra, want, got)
		}
	}
}

func TestStoppedReplicationNeedsAPersonUnlessABackupRuns(t *testing.T) {
	runBoth(t, "stopped", func(t *testing.T, folder string) {
		a := load(t, folder, "delayed", setLink("replica_sql_running", "No"))
		recorded.Lasting(t, judge(a, testOptions, new(history), testTime), "unsafe: its replication is stopped")
		a.Activity.Connections = map[string]int64{signDump: 7}
		recorded.Lasting(t, judge(a, testOptions, new(history), testTime), "")
	})
}
