//go:build integration

package identity

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
)

// user is an unprivileged user with access to the programs, and an empty home directory.
type user struct {
	t        *testing.T
	home     string
	programs string
	id       *syscall.Credential // nil to run as the test's own user
}

var lastUser atomic.Uint32

func newUser(t *testing.T) *user {
	t.Helper()
	home, err := os.MkdirTemp("", "home-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(home) })
	u := &user{t: t, home: home, programs: testenv.Programs(t)}
	if os.Geteuid() == 0 { // use a separate user ID, so that each test sees only its own processes
		id := 50000 + uint32(os.Getpid()%500)*10 + lastUser.Add(1)
		u.id = &syscall.Credential{Uid: id, Gid: id}
		if err := os.Chown(home, int(id), int(id)); err != nil {
			t.Fatal(err)
		}
	}
	return u
}

func (u *user) command(script string) *exec.Cmd {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	u.t.Cleanup(cancel)
	command := exec.CommandContext(ctx, "bash", "-ec", script)
	command.Dir, command.Env = u.home, []string{"HOME=" + u.home, "PATH=" + u.programs + ":" + os.Getenv("PATH")}
	command.SysProcAttr, command.WaitDelay = &syscall.SysProcAttr{Credential: u.id}, time.Second
	return command
}

func (u *user) try(script string) (string, error) {
	printed, err := u.command(script).CombinedOutput()
	return string(printed), err
}

func (u *user) check(script, printed string, parts []string) {
	u.t.Helper()
	for _, part := range parts {
		if !strings.Contains(printed, part) {
			u.t.Fatalf("$ %s\nwant %q; got:\n%s", script, part, printed)
		}
	}
}

// does runs a script that must succeed. Its output must contain all parts.
func (u *user) does(script string, parts ...string) string {
	u.t.Helper()
	printed, err := u.try(script)
	if err != nil {
		u.t.Fatalf("$ %s\n%v\n%s", script, err, printed)
	}
	u.check(script, printed, parts)
	return printed
}

// fails runs a script that must fail without creating a file. Its output must contain all parts.
func (u *user) fails(script string, parts ...string) {
	u.t.Helper()
	const files = "find . -name tls -o -name '*.yaml' -o -name '*.pw' -o -name '*.key' -o -name '*.crt' | sort"
	before, _ := u.try(files)
	printed, err := u.try(script)
	if after, _ := u.try(files); err == nil || after != before {
		u.t.Fatalf("$ %s\nwant a failure that writes nothing; got %v, the files\n%s\nand:\n%s", script, err, after, printed)
	}
	u.check(script, printed, parts)
}

// awaits repeats a script until its output matches pattern.
func (u *user) awaits(script, pattern string) {
	u.t.Helper()
	wait.For(u.t, script, func() error {
		if printed, _ := u.try(script); !regexp.MustCompile(pattern).MatchString(printed) {
			return fmt.Errorf("want %s; got:\n%s", pattern, printed)
		}
		return nil
	})
}

// transcript is what a program has printed so far.
type transcript struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (s *transcript) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.text.Write(p)
}

func (s *transcript) String() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.text.String()
}

var startCommand = regexp.MustCompile(`keep it running:\r?\n  (.*?)\r?\n`)

// starts runs the start command printed by "replicore init" or "repliagent join". The returned function signals the process, and
// waits for it to exit.
func (u *user) starts(printed string) (end func(os.Signal)) {
	u.t.Helper()
	found := startCommand.FindStringSubmatch(printed)
	if found == nil {
		u.t.Fatalf("want a command to start; got:\n%s", printed)
	}
	return u.runs(found[1])
}

// runs starts a command line in the background. The returned function signals the process, and waits for it to exit.
func (u *user) runs(line string) (end func(os.Signal)) {
	u.t.Helper()
	command, log := u.command("echo $$ >last.pid; exec "+line), &transcript{}
	command.Stderr = log
	if err := command.Start(); err != nil {
		u.t.Fatal(err)
	}
	end = func(signal os.Signal) {
		_ = command.Process.Signal(signal)
		_ = command.Wait()
	}
	u.t.Cleanup(func() {
		if end(os.Kill); u.t.Failed() {
			u.t.Logf("$ %s\n%s", line, log)
		}
	})
	return end
}

// answers runs a script in a terminal, and returns the terminal's output. dialogue has pairs of a question to wait for and an answer
// to type. A question is a regular expression, and the answer may refer to its capture groups.
func (u *user) answers(script string, dialogue ...string) string {
	u.t.Helper()
	outer, inner := openTerminal(u.t)
	command, shown := u.command(script), &transcript{}
	command.Stdin, command.Stdout, command.Stderr = inner, inner, inner
	if err := command.Start(); err != nil {
		u.t.Fatal(err)
	}
	_ = inner.Close()
	var copying sync.WaitGroup
	copying.Go(func() { _, _ = io.Copy(shown, outer) })
	for seen := 0; len(dialogue) > 0; dialogue = dialogue[2:] {
		question := regexp.MustCompile(`(?s)` + dialogue[0])
		wait.For(u.t, "the question "+dialogue[0], func() error {
			rest := shown.String()[seen:]
			at := question.FindStringSubmatchIndex(rest)
			modes, err := unix.IoctlGetTermios(int(outer.Fd()), unix.TCGETS)
			if at == nil || err != nil || dialogue[0] == "Password:" && modes.Lflag&unix.ECHO != 0 {
				return fmt.Errorf("the terminal shows:\n%s", shown)
			}
			seen += at[1]
			_, err = outer.Write(question.ExpandString(nil, dialogue[1]+"\n", rest, at))
			return err
		})
	}
	err := command.Wait()
	copying.Wait()
	if err != nil {
		u.t.Fatalf("$ %s\n%v\n%s", script, err, shown)
	}
	return shown.String()
}

func openTerminal(t *testing.T) (outer, inner *os.File) {
	t.Helper()
	outer, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = outer.Close() })
	number, err := unix.IoctlGetInt(int(outer.Fd()), unix.TIOCGPTN)
	if err == nil {
		err = unix.IoctlSetPointerInt(int(outer.Fd()), unix.TIOCSPTLCK, 0)
	}
	if err == nil {
		inner, err = os.OpenFile("/dev/pts/"+strconv.Itoa(number), os.O_RDWR|unix.O_NOCTTY, 0)
	}
	if err != nil {
		t.Fatal(err)
	}
	return outer, inner
}

// controlPlane runs "replicore init", starts the replica, and returns the output of the init command.
func (u *user) controlPlane() (printed string, end func(os.Signal)) {
	u.t.Helper()
	printed = u.does("replicore init --host 127.0.0.1 --port " + strconv.Itoa(testenv.FreePort(u.t)))
	end = u.starts(printed)
	u.awaits("replictl leader", "leads")
	return printed, end
}

// invites creates an invitation to the cluster "orders", and returns the join command.
func (u *user) invites(flags string) string {
	u.t.Helper()
	return strings.TrimSpace(u.does("replictl node invite -c orders 2>invitation "+flags, "repliagent join https://"))
}

// redis is a Redis server that the user runs as a daemon.
type redis struct{ address, cli, restart string }

const password = "it's $ecret"

func (u *user) redis(primary *redis) *redis {
	u.t.Helper()
	port := strconv.Itoa(testenv.FreePort(u.t))
	dir := filepath.Join(u.home, port)
	r := &redis{address: "127.0.0.1:" + port, cli: `REDISCLI_AUTH=$(cat ` + u.home + `/password) redis-cli -p ` + port}
	start := testenv.Redis(u.t) + " " + dir + "/redis.conf"
	r.restart = r.cli + " shutdown; while test -e " + dir + "/pid; do sleep 0.1; done; " + start
	conf := fmt.Sprintf("port %s\nbind 127.0.0.1\ndir %s\npidfile %[2]s/pid\ndaemonize yes\nappendonly yes\nrepl-diskless-sync-delay 0\nrequirepass %q\nmasterauth %[3]q\n", port, dir, password)
	if primary != nil {
		conf += "replicaof " + strings.Replace(primary.address, ":", " ", 1) + "\n"
	}
	u.does(fmt.Sprintf("mkdir %s\ncat >password <<'END'\n%s\nEND\ncat >%[1]s/redis.conf <<'END'\n%[3]sEND\n%s", dir, password, conf, start))
	u.t.Cleanup(func() { _, _ = u.try("kill -9 $(cat " + dir + "/pid)") })
	u.awaits(r.cli+" info replication", "role:master|master_link_status:up")
	return r
}
