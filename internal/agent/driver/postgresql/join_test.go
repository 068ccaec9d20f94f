//go:build outside

package postgresql

import (
	"regexp"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/tests/drivertest"
)

func TestJoinPrintsTheLineThatPgHbaLacks(t *testing.T) {
	t.Parallel()
	inVersions(t, func(t *testing.T, l *lab, primary *member) {
		standby := l.standby(primary.address, true, "")
		cascaded, invitation := l.standby(standby.address, true, ""), l.Invite()
		const onlyAdmin = "hostssl all,replication postgres 127.0.0.0/8 scram-sha-256\n"
		setRules := func(rules string) {
			l.WriteFile(primary.Name+"/pg_hba.conf", rules)
			primary.reload()
		}
		follow := func(printed, rules string) {
			t.Helper()
			lines := regexp.MustCompile("add the line `(.*?)` at the top of pg_hba.conf").FindAllStringSubmatch(printed, -1)
			if len(lines) != 1 {
				t.Fatalf("want one line for pg_hba.conf; got %q", lines)
			}
			setRules(lines[0][1] + "\n" + rules)
		}
		joinUnhealthy := func(m *member, rules string) {
			t.Helper()
			setRules(rules)
			printed, ok := invitation.Join(m.Server, Kind.Name, m.address)
			_, ending, _ := strings.Cut(printed, "has joined cluster")
			if !ok || !strings.Contains(ending, "warning: node "+m.Name+" is UNHEALTHY") {
				t.Errorf("want the exit code 0, and a warning at the end; got %t and %q", ok, ending)
			}
			follow(ending, rules)
			if printed, ok := invitation.Check(m.Server); !ok || !strings.Contains(printed, " HEALTHY") {
				t.Fatalf("want %s HEALTHY with that line; got:\n%s", m.Name, printed)
			}
		}
		joinUnhealthy(standby, onlyAdmin)

		t.Log("the node's own server rejects the driver")
		setRules(onlyAdmin)
		printed, ok := invitation.Join(primary.Server, Kind.Name, primary.address)
		if ok {
			t.Fatal("want join to fail without a login; got success")
		}
		follow(printed, onlyAdmin)
		if printed, ok = invitation.Join(primary.Server, Kind.Name, primary.address, "--option", "peers="+standby.address); !ok || strings.Contains(printed, "warning: node") {
			t.Fatal("want a plain success with that line; got the output above")
		}

		t.Log("a rule rejects the driver further upstream, and passwords are stored as before version 14")
		cascaded.set("password_encryption", "md5")
		primary.sql("SET password_encryption = md5; ALTER ROLE replicante PASSWORD '" + drivertest.Password + "'")
		for _, m := range []*member{standby, cascaded} {
			l.WriteFile(m.Name+"/pg_hba.conf", "hostssl all,replication all 127.0.0.0/8 md5\n")
			m.reload()
			m.awaitSQL("SELECT left(rolpassword, 3) FROM pg_authid WHERE rolname = 'replicante'", "md5")
		}
		joinUnhealthy(cascaded, onlyAdmin+"host all all all reject\n")
	})
}

func TestJoinAsksAStandbyAboutStoppingInPlace(t *testing.T) {
	t.Parallel()
	l := newLab(drivertest.NewLab(t), debian(t), "")
	standby := l.standby(l.members[0].address, true, "")
	l.Invite().JoinInPlace(standby.Server, Kind.Name, standby.address)
}
