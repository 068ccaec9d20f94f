//go:build outside

package redis

import (
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/testenv"
)

func TestJoinAsksAReplicaAboutStoppingInPlaceUnlessSentinelWatches(t *testing.T) {
	t.Parallel()
	l := replicated(drivertest.NewLab(t), testenv.Redis(t), "", "", "", "")
	invitation := l.Invite()
	invitation.JoinInPlace(l.servers[1], Kind.Name, l.clients[1].Options().Addr)

	l.watch()
	printed, ok := invitation.Join(l.servers[2], Kind.Name, l.clients[2].Options().Addr,
		"--sentinel", l.sentinels[2].Options().Addr, "--sentinel-user", "watcher", "--sentinel-password-file", l.Dir+"/sentinel.pw")
	if !ok || strings.Contains(printed, "with the primary?") {
		t.Errorf("want a join without that question; got:\n%s", printed)
	}
	if file := invitation.File(l.servers[2]); !strings.Contains(file, "log_file: "+l.Dir) || !strings.Contains(file, "show_log: true") {
		t.Errorf("want the log found, and shown after the answer yes; got:\n%s", file)
	}
}
