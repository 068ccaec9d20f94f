//go:build outside

package patroni

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/wait"
)

// archive gives a member's own file the parameters to archive WAL. They take effect at its next start.
func (n *node) archive() {
	file := filepath.Join(n.Name, "patroni.yml")
	text, err := os.ReadFile(filepath.Join(n.lab.Dir, file))
	n.lab.Must(err)
	n.lab.WriteFile(file, strings.Replace(string(text), "  parameters: {", `  parameters: {archive_mode: "on", archive_command: "cat %p >/dev/null", `, 1))
	n.command(http.MethodPost, "/reload", "")
	wait.Until(n.lab, n.Name+" has read its file", func() bool {
		return n.sql("SELECT pending_restart FROM pg_settings WHERE name = 'archive_mode'") == "t"
	})
}

func TestTheLeadersRoleGoesOnlyToAMemberThatArchivesToo(t *testing.T) {
	t.Parallel()
	l := newLab(drivertest.NewLab(t), 4, "", "", "failover_priority: 2", "")
	leader, preferred, other := l.members[0], l.members[1], l.members[2]
	l.grantSQL()
	leader.archive()
	leader.command(http.MethodPost, "/restart", "{}")
	f := l.Attach()
	defer f.ShowIfFailed()
	f.AwaitHealthy()
	refused := func(args ...string) {
		t.Helper()
		f.Timeout.Until(t, strings.Join(args, " ")+" is refused", func() bool {
			printed := f.Try("", nil, append([]string{"plan"}, args...)...)
			return printed.Exit == 1 && strings.Contains(printed.Stdout+printed.Stderr, record.CodeBadStart) && strings.Contains(printed.Stdout+printed.Stderr, "archive_mode")
		})
		if printed := f.Try("", nil, append([]string{"run", "start", "--yes"}, args...)...); printed.Exit == 0 {
			t.Fatalf("want %v refused; got %+v", args, printed)
		}
	}

	l.Log("only the leader archives")
	refused(drivertest.Quick)
	refused(record.SwitchoverPlaybook)
	if printed := f.Try("", nil, "node", "hold", leader.Name); printed.Exit == 0 || !strings.Contains(printed.Stderr, "archive_mode") {
		t.Fatalf("want the hold refused; got %+v", printed)
	}

	l.Log("a replica will archive after its restart, which only a whole run makes first")
	other.archive()
	refused(drivertest.Quick, "--node", leader.Name)
	var run record.Run
	f.Read(&run, "run", "start", drivertest.Quick, "--yes")
	f.AwaitDone(run.ID)
	l.wantPrimary(other)

	l.Log("a switchover names its successor")
	refused(record.SwitchoverPlaybook, "-p", "to="+preferred.Name)
	f.Read(&run, "run", "start", record.SwitchoverPlaybook, "--yes", "-p", "to="+preferred.Name, "--override", record.CodeBadStart, "--reason", "no archive is needed")
	f.AwaitDone(run.ID)
	l.wantPrimary(preferred)
	f.Do("plan", drivertest.Quick) // a leader without the duty binds nobody
}
