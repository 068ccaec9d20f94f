//go:build integration

package operations

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/robustness/cluster"
	"github.com/replicante-io/playbooks/tests/stored"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
)

// threeMachines is a control plane that replicore apply has set up without systemd, on loopback addresses. Its machines are 1, 2 and 3.
type threeMachines struct {
	*testing.T
	dir, programs, network string
	running                map[string]*cluster.Process
}

func newThreeMachines(t *testing.T) *threeMachines {
	port := testenv.FreePort(t)
	c := &threeMachines{t, t.TempDir(), testenv.Programs(t), fmt.Sprintf("127.%d.%d.", port/256, port%256), map[string]*cluster.Process{}}
	c.do("replicore prepare --mongodb --host %s1,%[1]s2,%[1]s3", c.network)
	for n := 1; n <= 3; n++ {
		c.do("%s", c.apply(n))
		c.start(n, "mongod", "etcd")
	}
	c.await(true, "administrator", "%s", c.apply(1))
	for n := 1; n <= 3; n++ {
		c.start(n, "replicore")
	}
	c.await(true, "no problems found", "replictl doctor")
	return c
}

func (c *threeMachines) apply(n int) string {
	return fmt.Sprintf("replicore apply control-plane/machines.yaml --dir m%d --host %s%[1]d", n, c.network)
}

func (c *threeMachines) try(command string, args ...any) (string, error) {
	ctx, cancel := context.WithTimeout(c.Context(), wait.Timeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "sh", "-c", fmt.Sprintf(command, args...))
	cmd.Dir, cmd.Env = c.dir, append(os.Environ(), "RCTL_CONFIG="+c.dir+"/ctl.yaml",
		"PATH="+c.programs+":"+filepath.Dir(testenv.Mongod(c))+":"+os.Getenv("PATH"))
	printed, err := cmd.CombinedOutput()
	return string(printed), err
}

func (c *threeMachines) do(command string, args ...any) string {
	c.Helper()
	printed, err := c.try(command, args...)
	if err != nil {
		c.Fatalf("%s: %v\n%s", fmt.Sprintf(command, args...), err, printed)
	}
	return printed
}

// await repeats a command until it succeeds or fails, and prints a text.
func (c *threeMachines) await(succeeds bool, text, command string, args ...any) (printed string) {
	c.Helper()
	wait.For(c, fmt.Sprintf(command, args...)+" prints "+text, func() (err error) {
		if printed, err = c.try(command, args...); (err == nil) != succeeds || !strings.Contains(strings.Join(strings.Fields(printed), " "), text) {
			return fmt.Errorf("%v: %s", err, printed)
		}
		return nil
	})
	return printed
}

func (c *threeMachines) start(n int, programs ...string) {
	home := fmt.Sprint(c.dir, "/m", n)
	for _, program := range programs {
		command := map[string][]string{"mongod": {testenv.Mongod(c), "--config", home + "/mongodb/replicore-mongod.conf"},
			"etcd": {c.programs + "/etcd", "--config-file", home + "/etcd/etcd.yaml"}, "replicore": {c.programs + "/replicore", "server", "--config", home + "/replicore.yaml"}}[program]
		c.running[fmt.Sprint(program, n)] = testenv.NewProgram(c, fmt.Sprint(c.dir, "/", program, n, ".log"), command[0], command[1:]...)
	}
}

func (c *threeMachines) kill(n int, programs ...string) {
	for _, program := range programs {
		c.running[fmt.Sprint(program, n)].Kill()
	}
}

var wholeMachine = []string{"mongod", "etcd", "replicore"}

func TestAReinstalledMachineMakesNoMajorityWithAStaleOne(t *testing.T) {
	c := newThreeMachines(t)
	c.kill(1, wholeMachine...)
	c.await(true, "", "replictl freeze create acknowledged -c orders --for 1h --reason test")
	c.kill(2, wholeMachine...)
	c.kill(3, wholeMachine...)
	c.await(true, "votes once both others have said", "rm -r m3 && %s", c.apply(3))
	c.start(3, "mongod", "etcd")
	c.start(1, wholeMachine...)
	c.await(true, "has run before", "cat m3/await-others.log")
	c.await(false, "have no primary", "%s --replace", c.apply(3))
	printed := c.await(false, "3:16021 has a certificate for waiting.invalid", "replictl doctor")
	if strings.Contains(printed, "RSSecondary") || strings.Contains(printed, "--replace") {
		t.Errorf("want neither the driver's dump, nor the advice to replace a machine; got\n%s", printed)
	}

	c.start(2, wholeMachine...)
	c.await(true, "acknowledged", "replictl freeze list")
	c.await(false, "with --replace", "%s", c.apply(3))
	c.kill(3, "mongod", "etcd")
	c.await(true, "removed the lost member", "%s --replace", c.apply(3))
	c.start(3, wholeMachine...)
	c.await(true, "", "%s >applied && ! grep 'Start mongod' applied", c.apply(3)) // until mongod listens, apply asks to be repeated
	c.await(true, "no problems found", "replictl doctor")
	c.kill(2, wholeMachine...)
	c.await(true, "acknowledged", "replictl freeze create later -c orders --for 1h --reason test && replictl freeze list")
}

func TestDoctorSeesAMemberThatKeepsRestartingAndHooksThatDifferAndARestoreRevivesNothing(t *testing.T) {
	c := newThreeMachines(t)
	for count := 1; count <= 3; count++ {
		c.kill(3, "mongod")
		c.start(3, "mongod")
		wait.Until(t, "the restart is seen", func() bool {
			printed, _ := c.try("replictl doctor -o json")
			var got record.Checkup
			return json.Unmarshal([]byte(printed), &got) == nil && len(got.Replicas) > 0 && got.Replicas[0].StoreRestarts[c.network+"3:16021"] >= count
		})
	}
	c.await(false, "keeps restarting", "replictl doctor")

	c.await(true, "", "replictl auth bind admin --token leaver")
	token := regexp.MustCompile(`rpl_\S+`).FindString(c.do("replictl auth token create leaver"))
	id := regexp.MustCompile(`([0-9a-f]{16}).*leaver`).FindStringSubmatch(c.do("replictl auth token list"))[1]
	c.await(true, "leaver", "RCTL_TOKEN=%s replictl auth bindings", token)
	c.do("replicore store backup --dir m1 monday && replictl auth token revoke %s", id)

	chat := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer chat.Close()
	stored.Must(t, os.WriteFile(c.dir+"/chat.url", []byte(chat.URL), 0o600))
	for n := 1; n <= 3; n++ {
		stored.Must(t, c.running[fmt.Sprint("replicore", n)].Terminate(wait.Timeout))
	}
	c.do("for m in m1 m2; do echo 'notify: [{name: chat, format: slack, url_file: %s/chat.url}]' >>$m/replicore.yaml; done", c.dir)
	for range 2 {
		if printed := c.await(true, "stay revoked, as in the former store: token "+id, "replicore store restore --dir m1 monday"); !strings.Contains(printed, "monday.replaced-1") {
			t.Errorf("want the first copy; got\n%s", printed)
		}
	}
	for n := 1; n <= 3; n++ {
		c.start(n, "replicore")
	}
	c.await(false, "chat: it is missing on "+c.network+"3", "replictl doctor")
	c.await(false, "the login is not valid", "RCTL_TOKEN=%s replictl auth bindings", token)
}
