//go:build outside

package mongodb

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
)

func TestTheServerRejectsTheFilesThatTheDriverRefuses(t *testing.T) {
	t.Parallel()
	l := newLab(drivertest.NewLab(t))
	paths := strings.NewReplacer("$PEM", filepath.Join(l.Dir, "both.pem"), "$CA", l.TLS.CAFile, "$KEY", filepath.Join(l.Dir, "members.key"))
	for _, c := range edits {
		server := exec.CommandContext(t.Context(), testenv.Mongod(t), "--config", l.WriteFile("edit.conf", paths.Replace(c.text)+"\n"), "--dbpath", t.TempDir(),
			"--port", fmt.Sprint(l.Port()), "--nounixsocket")
		log, err := server.StdoutPipe()
		l.Must(err)
		l.Must(server.Start())
		starts := false
		for lines := bufio.NewScanner(log); !starts && lines.Scan(); {
			starts = strings.Contains(lines.Text(), "Opening WiredTiger")
		}
		_ = server.Process.Kill() // it may have ended
		if _ = server.Wait(); starts != (c.refusal == "") {
			t.Errorf("%q: want the server to start: %t", c.text, !starts)
		}
	}
}

func TestAPredictionKnowsTheKeysAndTheLiveSettingsOfAMember(t *testing.T) {
	t.Parallel()
	l := replicated(drivertest.NewLab(t), nil, nil).withOptionalRights()
	s := l.Servers[0]
	d := l.open(s)
	f := l.await(d, "it leads", leading)
	f.PID, _ = machine.Listener(l.address(s))
	want := func(step, want string) {
		t.Helper()
		var p driver.Prediction
		wait.For(t, step, func() (err error) {
			p, err = d.(driver.Predictor).Predict(t.Context(), driver.Restart{Facts: f})
			got := p.NotChecked
			for _, h := range p.Harms {
				got += fmt.Sprint(h.Kind, " ", h.Setting)
			}
			for _, c := range p.Changes {
				got += fmt.Sprint(c.Name, " ", c.Before, ">", c.After)
			}
			if err == nil && (got != want || len(p.Needs[0].Faults) > 0) {
				err = fmt.Errorf("want %q; got %q and %+v", want, got, p.Needs[0].Faults)
			}
			return err
		})
	}
	want("nothing has changed", "")

	const slow = "operationProfiling.slowOpThresholdMs"
	l.do(s, &root, "profile", 0, bson.M{"slowms": 250})
	l.WriteFile("mongo-1.conf", "operationProfiling: {slowOpThresholdMs: 250}\n")
	want("a right is missing", "the driver's user needs find on admin.system.profile to see whether a command has already set the slow-query threshold"+
		slow+" "+record.SettingDefault+">250")
	l.do(l.Servers[0], &root, "grantPrivilegesToRole", "replicante",
		bson.M{"privileges": bson.A{bson.M{"resource": bson.M{"db": "admin", "collection": "system.profile"}, "actions": bson.A{"find"}}}})
	want("the threshold is saved", "")
	l.WriteFile("mongo-1.conf", "systemLog: {verbosity: 0}\n")
	want("the threshold is not saved", slow+" 250>100")
	l.do(s, &root, "profile", 0, bson.M{"slowms": 100})

	l.do(s, &root, "setParameter", 1, bson.M{"cursorTimeoutMillis": 5000})
	want("a parameter is not saved", "setParameter.cursorTimeoutMillis 5000>600000")
	l.do(s, &root, "setParameter", 1, bson.M{"wiredTigerEngineRuntimeConfig": "cache_size=512M"})
	l.WriteFile("mongo-1.conf", "systemLog: {verbosity: 0}\nsetParameter: {cursorTimeoutMillis: 5000}\n")
	want("only the cache is not saved", cacheSize+" 0.5>0.25")
	l.do(s, &root, "setParameter", 1, bson.M{"wiredTigerEngineRuntimeConfig": "cache_size=256M"})
	const unknown = "setParameter has run since the server started, and the driver cannot tell all that it has changed"
	for text, harm := range map[string]string{"- anotherSecret\n- secretOfTheMembers\n": "", "anotherSecret": "against_members security.keyFile"} {
		l.Must(os.Remove(filepath.Join(l.Dir, "members.key")))
		l.WriteFile("members.key", text)
		want("the key file has changed", unknown+harm)
	}
}
