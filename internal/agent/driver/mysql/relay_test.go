package mysql

import (
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/internal/agent/driver/recorded"
)

func TestTheOptionsSayWhetherARestartMendsAChain(t *testing.T) {
	const id = "server_id=2\n"
	for _, row := range []struct {
		folder, file string
		want         nextRelay
	}{
		{"mariadb", id, relayStaysOff},
		{"mariadb", id + "log-slave-updates\n", relayTurnsOn},
		{"mariadb", id + "log_slave_updates=1\nlog_slave_updates=OFF\n", relayStaysOff},
		{"mariadb", "log_slave_updates\n", relayUnknown},
		{"mysql", id, relayTurnsOn},
		{"mysql", id + "log_replica_updates=0\n", relayStaysOff},
		{"mysql", id + "skip-log-replica-updates\n", relayUnknown},
	} {
		p := process{view: unprivileged(t), args: optionCase{file: row.file}.write(t, "")}
		if got := readNextRelay(p, load(t, row.folder, "replica").Own); got != row.want {
			t.Errorf("%s with %q: want %q; got %q", row.folder, row.file, row.want, got)
		}
	}
}

func TestOnlyAServerThatHasLedIsAdvisedToTakeWrites(t *testing.T) {
	for recording, row := range map[string]struct {
		changes changes
		advised bool
	}{
		"primary": {changes{setOwn("read_only", "ON")}, true},
		"replica": {changes{func(a *answers) { a.Own.Links = nil }}, false},
	} {
		f := judge(load(t, "mariadb", recording, row.changes...), testOptions, new(history), testTime)
		if strings.Contains(f.Reason, "make it writable") != row.advised || strings.Contains(f.NoWrites.Advice, "read_only = OFF") != row.advised {
			t.Errorf("%s: want the advice %t; got %q and %q", recording, row.advised, f.Reason, f.NoWrites)
		}
	}
}

func TestAReplicaBelowAServerThatHasLostItsSourceIsUnhealthy(t *testing.T) {
	var h history
	judge(load(t, "mariadb", "chain"), testOptions, &h, testTime)
	f := judge(load(t, "mariadb", "chain", func(a *answers) {
		a.Sources, a.Hops = a.Sources[:1], a.Hops[:1]
		a.Sources[0].Server.Links = nil
	}), testOptions, &h, testTime)
	recorded.Values(t, f.Reasons, "primary_lost(unfit 127.0.0.1:3302)")
	if f.Writes != nil {
		t.Errorf("want no report on writes, because that server is no primary; got %+v", f.Writes)
	}
}
