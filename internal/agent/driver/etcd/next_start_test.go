//go:build outside

package etcd

import (
	"bufio"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
)

func TestEtcdRejectsTheSettingsThatTheDriverRefuses(t *testing.T) {
	t.Parallel()
	eachVersion(t, func(t *testing.T, program string) {
		for _, c := range edits {
			server, client := exec.CommandContext(t.Context(), program), "http://"+testenv.FreeAddress(t)
			server.Dir, server.Env = t.TempDir(), []string{}
			var file string
			for name, value := range map[string]string{"listen-client-urls": client, "advertise-client-urls": client, "listen-peer-urls": "http://" + testenv.FreeAddress(t)} {
				server.Args, file = append(server.Args, "--"+name+"="+value), file+name+": "+value+"\n"
			}
			for word := range strings.FieldsSeq(c.words) {
				if strings.HasPrefix(word, "ETCD_") {
					server.Env = append(server.Env, word)
				} else {
					server.Args = append(server.Args, word)
				}
			}
			if c.text != "" {
				server.Args = []string{program, "--config-file=etcd.yml"}
				if err := os.WriteFile(filepath.Join(server.Dir, "etcd.yml"), []byte(file+c.text), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			log, err := server.StderrPipe()
			if err != nil || server.Start() != nil {
				t.Fatal("cannot start", program)
			}
			starts := false
			for lines := bufio.NewScanner(log); !starts && lines.Scan(); {
				starts = strings.Contains(lines.Text(), "ready to serve client requests")
			}
			_ = server.Process.Kill() // it may have ended
			if _ = server.Wait(); starts != (c.refusal == "") {
				t.Errorf("%s%s: want the server to start: %t", c.words, c.text, !starts)
			}
		}
	})
}

func TestAMemberThatIsDownLearnsOfItsRemovalFromTheOthers(t *testing.T) {
	t.Parallel()
	l := start(drivertest.NewLab(t), testenv.Program(t, "etcd", "etcd"), 3)
	d := l.open(l.Servers[2])
	id := l.await(d, "it is healthy", free).MemberID
	l.Must(l.Servers[2].Stop())
	if why := d.Joining(t.Context()); why != nil {
		t.Errorf("want no reason for a member that is only down; got %v", why)
	}
	number, _ := strconv.ParseUint(id, 16, 64)
	wait.For(t, "the member is removed", func() error { _, err := l.admin.MemberRemove(t.Context(), number); return err })
	wait.Until(t, "the driver names the removal", func() bool {
		why := d.Joining(t.Context())
		return why != nil && why.Value().NeedsPerson()
	})
	wait.For(t, "the member is added again", func() error { _, err := l.admin.MemberAdd(t.Context(), l.peerURLs[2:]); return err })
	wait.Until(t, "the reason is gone", func() bool { return d.Joining(t.Context()) == nil })
}
