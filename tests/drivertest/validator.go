package drivertest

import (
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/tests/wait"

	"github.com/replicante-io/playbooks/record"
)

// Validate runs the recipe validate-config as an unprivileged user, while all servers are frozen. The test fails if the script
// creates, changes or removes a file of the lab. It returns what the script has printed.
func (l *Lab) Validate(args ...string) string {
	l.Helper()
	command := l.Unprivileged(append([]string{l.Recipes() + "/validate-config"}, args...)...)
	for _, s := range l.Servers {
		defer s.Freeze()()
	}
	before := l.listFiles()
	wait.Until(l, "the frozen servers' last writes have ended", func() bool {
		time.Sleep(300 * time.Millisecond) // a signal does not stop a write that has begun
		earlier := before
		before = l.listFiles()
		return maps.Equal(earlier, before)
	})
	printed, _ := exec.Command(command[0], command[1:]...).CombinedOutput()
	after := l.listFiles()
	for path := range after {
		if after[path] != before[path] {
			l.Errorf("want no file touched; %s has changed from %q to %q", path, before[path], after[path])
		}
	}
	return strings.TrimSpace(string(printed))
}

// listFiles returns the size and the time of each file and directory. A directory's time shows a file that has existed for a moment.
func (l *Lab) listFiles() map[string]string {
	files := map[string]string{}
	l.Must(filepath.Walk(l.Dir, func(path string, info fs.FileInfo, err error) error {
		if err == nil {
			files[path] = fmt.Sprint(info.Size(), info.Mode(), info.ModTime())
		}
		return err
	}))
	return files
}

// JudgeTypo appends a typo with a secret value to the file of a server whose agent has the recipe's hook. The run must name the line,
// keep the value on the node, and leave the server running. After the repair, a retry must restart the server.
func (f *Fleet) JudgeTypo(c Cluster, s *Server, file, typo string) {
	f.T.Helper()
	f.AwaitHealthy()
	client := StartClient(c.Write)
	defer client.Stop()
	f.AwaitWrites(client)
	good, before := f.Lab.read(file), f.Node(s).StartID
	f.Must(os.WriteFile(file, []byte(good+typo+"hunter2\n"), 0o644))
	var run record.Run
	f.Read(&run, "run", "start", Quick, "--yes", "--node", s.Name, "--override", "bad_start", "--reason", "the driver finds this typo too")
	f.AwaitState(run.ID, record.RunFailed)
	said := oneLine(f.Do("run", "get", run.ID))
	want := fmt.Sprintf("refuses line %d of %s", strings.Count(good+typo, "\n")+1, file)
	if !strings.Contains(said, want) || strings.Contains(said+f.Do("run", "logs", run.ID, s.Name), "hunter2") || f.Node(s).StartID != before {
		f.T.Errorf("want %q, no value, and no stop; got: %s", want, said)
	}
	f.Must(os.WriteFile(file, []byte(good), 0o644))
	f.Do("run", "retry", run.ID)
	f.AwaitNode(s, "has restarted", func(n record.Node) bool { return n.StartID != before && n.StartID != "" })
	f.AwaitDone(run.ID)
	f.WantNoErrors(client)
}
