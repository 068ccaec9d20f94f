//go:build outside

package etcd

import (
	"bufio"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/tests/testenv"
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
