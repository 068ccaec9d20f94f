package datastore_test

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"strconv"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/wait"
)

func TestAFailedStartSaysWhereItsErrorIsAndWhatCameBefore(t *testing.T) {
	for _, showLog := range []bool{false, true} {
		t.Run("show_log "+strconv.FormatBool(showLog), func(t *testing.T) {
			n := slowNode(t)
			n.store.ShowLog(showLog)
			log, err := os.Create(filepath.Join(n.dir, "log"))
			if err != nil {
				t.Fatal(err)
			}
			server := exec.CommandContext(t.Context(), "sleep", "600")
			server.Stderr = log
			if err := server.Start(); err != nil {
				t.Fatal(err)
			}
			_ = log.Close()
			n.write("role", "replica")
			n.write("pid", strconv.Itoa(server.Process.Pid))
			n.write("log", "FATAL an old error\n")
			n.write("restart.sh", "touch stopping; "+untilExists("dies-now")+
				`printf 'ERROR Exiting\n\tat a.b(C.java:1)\nCaused by: a-row: Too many open files\n' >>log; echo down >state; exit 1`)
			ended := make(chan wire.State, 1)
			go func() {
				defer close(ended)
				end, _ := n.run(record.ActionRestart, refuse)
				ended <- end
			}()
			wait.Until(t, "the command runs", func() bool { _, err := os.Stat(filepath.Join(n.dir, "stopping")); return err == nil })
			_, _ = server.Process.Kill(), server.Wait()
			n.write("loading", "9000002")
			n.facts()
			n.write("dies-now", "")

			end := <-ended
			want := wire.Details{Logged: "too many open files", Proof: end.Details.Proof, LogPlace: "line 2 of " + log.Name(), LogCommand: "sed -n '2p;4p' " + log.Name()}
			if showLog {
				want.LogEntry = "ERROR Exiting\nCaused by: a-row: Too many open files"
			}
			if !reflect.DeepEqual(*end.Details, want) || !strings.Contains(want.Proof, "before that was: it is loading") {
				t.Errorf("want %+v, with the last status; got %+v", want, *end.Details)
			}
			if all, _ := json.Marshal(end); strings.Contains(string(all), "a-row") != showLog || end.StderrTail != "" {
				t.Errorf("want text of the log only with show_log, and nothing as the command's; got %s", all)
			}
			n.facts()
			if saved := n.read("datastore.json"); !strings.Contains(saved, log.Name()) || !strings.Contains(saved, `"user"`) {
				t.Errorf("want the log and the server's user saved for the next agent; got %s", saved)
			}
		})
	}
}
