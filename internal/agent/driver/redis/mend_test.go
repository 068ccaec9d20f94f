//go:build integration

package redis

import (
	"fmt"
	"strings"
	"testing"

	goredis "github.com/redis/go-redis/v9"

	"github.com/replicante-io/playbooks/internal/agent/driver/redis/conf"
	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/testenv"
)

// reconfigure points a server to a source with the transaction that Sentinel sends.
func (l *lab) reconfigure(i, source int) {
	_, err := l.clients[i].TxPipelined(l.Context(), func(pipe goredis.Pipeliner) error {
		for _, command := range []string{fmt.Sprint("SLAVEOF 127.0.0.1 ", l.ports[source]), "CONFIG REWRITE", "CLIENT KILL TYPE normal", "CLIENT KILL TYPE pubsub"} {
			pipe.Do(l.Context(), arguments(command)...)
		}
		return nil
	})
	l.Must(err)
}

// withIncludedUser starts three servers under Sentinel, of which the second will take over. Each includes a user, and the further lines.
func withIncludedUser(in *drivertest.Lab, program, lines string) *lab {
	l := &lab{Lab: in, program: program, base: "include " + in.WriteFile("users.conf", "user app on >secret ~* +@all\n"+lines+"\n") + "\n"}
	return l.replicate("", "", "replica-priority 1", "").watch().tellSentinels(patient)
}

func TestEachServerKeepsItsFileThroughASwitchover(t *testing.T) {
	t.Parallel()
	switchOverWithEdits(withIncludedUser(drivertest.NewLab(t), testenv.Redis(t), ""))
}

func switchOverWithEdits(l *lab) {
	f := l.attach()
	defer f.ShowIfFailed()
	var want []string
	follows := fmt.Sprintf("replicaof 127.0.0.1 %d\n", l.ports[1])
	for i, role := range []string{follows, "", follows} {
		l.appendToFile(i, "databases 32")
		want = append(want, string(conf.Restore([]byte(l.file(i)), nil, nil))+role)
	}
	says(f, 0, "run start builtin.switchover -p settle=1s --yes --wait")
	f.AwaitHealthy()
	for i, s := range l.servers {
		f.Timeout.Until(l.T, s.Name+" has its edited file with its new role", func() bool { return l.file(i) == want[i] })
	}
	for i, s := range l.servers {
		l.Restart(s)
		l.connect(l.ports[i], adminPassword)
		if got := l.clients[i].ConfigGet(l.Context(), "databases").Val()["databases"]; got != "32" {
			l.Errorf("%s: want the edit in effect; got databases %s", s.Name, got)
		}
	}
	if info := l.clients[1].Info(l.Context()).Val(); !strings.Contains(info, "role:master") {
		l.Errorf("want the successor to start as the primary; got:\n%s", info)
	}
}
