//go:build outside

package clients

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/tests/porttest"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
)

// printsBraces stands in for inspect on a machine whose socket has a name that Ansible must not evaluate.
const printsBraces = `#!/bin/sh
printf '{\n  "servers": [{"name": "/{{ 6*7 }}", "state": "WARNING", "summary": "/{{ 6*7 }}", "findings": []}]\n}\n'
`

// Every machine is this one. Each has an --address, so that inspect leaves the servers of other tests alone.
func TestThePlaybookInspectsEachMachineAndLeavesNothing(t *testing.T) {
	const password = "hunter2-of-redis"
	ansible, dir, remote := testenv.Program(t, "ansible", "ansible-playbook"), t.TempDir(), t.TempDir()
	testenv.Program(t, "ansible", "ssh")
	if err := os.Symlink(filepath.Join(testenv.Programs(t), "repliagent"), filepath.Join(dir, "repliagent-linux-"+runtime.GOARCH)); err != nil {
		t.Fatal(err)
	}
	redis := func(host string, port int, later string) string {
		home, address := t.TempDir(), fmt.Sprintf("%s:%d", host, port)
		config := fmt.Sprintf("bind %s\nport %d\ndir %s\nappendonly yes\nrequirepass %s\n", host, port, home, password)
		server := testenv.NewProgram(t, home+"/log", testenv.Redis(t), fileWith(t, home, "redis.conf", config))
		wait.ForText(t, "Ready to accept", func() string { text, _ := server.Output(); return text })
		fileWith(t, home, "redis.conf", config+later)
		return address
	}
	shared := testenv.FreePort(t)
	sound, broken := redis("127.0.0.1", testenv.FreePort(t), ""), redis("127.0.0.1", testenv.FreePort(t), "maxmemory plenty\n")
	first, second := redis("127.0.0.1", shared, ""), redis("127.0.0.2", shared, "")
	both := fmt.Sprintf("127.0.0.3:%d", shared) // selects the servers by their port
	closed := porttest.Unused(t)
	_, closedPort, _ := net.SplitHostPort(closed)
	stubs := t.TempDir()
	fileWith(t, stubs, "uname", "#!/bin/sh\necho s390x\n")

	inventory := fileWith(t, dir, "hosts.yml", strings.NewReplacer("$SOUND", sound, "$BROKEN", broken, "$BOTH", both, "$CLOSED", closed, "$PORT", closedPort,
		"$PASSWORD", password, "$REMOTE", remote,
		"$HUNG", fileWith(t, dir, "hung", "#!/bin/sh\ntrap '' TERM\nsleep 600\n"),
		"$BRACES", fileWith(t, dir, "braces", printsBraces),
		"$GARBAGE", fileWith(t, dir, "garbage", "\x7fELF\x00"),
		"$S390", fileWith(t, dir, "s390", "#!/bin/sh\nPATH="+stubs+":$PATH exec /usr/bin/python3 \"$@\"\n")).Replace(`
all:
  vars:
    ansible_connection: local
    ansible_become: false
    ansible_python_interpreter: /usr/bin/python3
    replicante_inspect_directories: [/proc, $REMOTE]
    replicante_inspect_flags: "--accept manual_start,volatile_data --address {{ address | default('$CLOSED') }}"
  hosts:
    a-sound: {address: "$SOUND", replicante_inspect_password: $PASSWORD}
    b-several: {address: "$BOTH"}
    c-several-with-login: {address: "$BOTH", replicante_inspect_password: $PASSWORD}
    d-wrong-login: {address: "$SOUND", replicante_inspect_password: not-$PASSWORD}
    e-empty:
    f-hung: {replicante_inspect_program: $HUNG, replicante_inspect_timeout: 1}
    g-garbage: {replicante_inspect_program: $GARBAGE}
    h-s390: {ansible_python_interpreter: $S390}
    i-read-only: {replicante_inspect_directories: [/proc]}
    j-gone: {ansible_connection: ssh, ansible_host: 127.0.0.1, ansible_port: $PORT}
    k-broken: {address: "$BROKEN"}
    l-bad-variable: {replicante_inspect_password: "quoted-secret{{"}
    m-braces: {replicante_inspect_program: $BRACES}
`))
	play := func(wantCode int, wantRows []string, flags ...string) (saved string) {
		t.Helper()
		command := exec.CommandContext(t.Context(), ansible, append(flags, "-i", inventory, "--forks", "13", deployed(t, "ansible/inspect.yml"))...)
		command.Dir = dir
		command.Env = append(command.Environ(), "ANSIBLE_HOME="+dir, "ANSIBLE_REMOTE_TMP="+dir+"/modules", "ANSIBLE_PIPELINING=1", "LC_ALL=C.UTF-8")
		out, _ := command.CombinedOutput()
		file, _ := os.ReadFile(filepath.Join(dir, "inspect.txt"))
		table := `STATE +MACHINE +SERVER +FINDING.*\n[ "]*` + strings.ReplaceAll(strings.Join(wantRows, `.*\n[\x20"]*`), " ", " +")
		if want := regexp.MustCompile(table); command.ProcessState.ExitCode() != wantCode || !want.Match(out) || !want.Match(file) {
			t.Fatalf("want the exit code %d and the rows\n%s\ngot %s:\n%s\n%s", wantCode, strings.Join(wantRows, "\n"), command.ProcessState, out, file)
		}
		if strings.Contains(string(out)+string(file), password) {
			t.Errorf("want no password; got\n%s\n%s", out, file)
		}
		if left, _ := os.ReadDir(remote); len(left) > 0 {
			t.Errorf("want the program removed; got %v", left)
		}
		return string(file)
	}

	saved := play(2, []string{
		"CRITICAL k-broken " + broken + " .Redis.* this server would not start again",
		`WARNING m-braces /\{ \{ 6\*7 }} /\{ \{ 6\*7 }}`,
		"UNKNOWN c-several-with-login - this machine has 2 datastores",
		"UNKNOWN d-wrong-login " + sound + " .*WRONGPASS",
		"UNKNOWN e-empty - found no ",
		"UNKNOWN f-hung - inspect has not ended within 1 s",
		"UNKNOWN g-garbage - not inspected: ",
		"UNKNOWN h-s390 - not inspected: .*/repliagent-linux-s390x is missing",
		"UNKNOWN i-read-only - not inspected: no program can be written and run in /proc",
		"UNKNOWN j-gone - unreachable: .*(Connection refused|Broken pipe)", // ssh may exit before Ansible has written to it
		"UNKNOWN l-bad-variable - not inspected: .*check replicante_inspect_flags",
		"OK a-sound " + sound + " .Redis",
		"OK b-several " + first + " .Redis",
		"OK b-several " + second + " .Redis",
	})
	if !strings.Contains(saved, "maxmemory") || strings.Contains(saved, "quoted-secret") {
		t.Errorf("want the cause in the file, and no value of a variable; got\n%s", saved)
	}
	play(0, []string{"OK a-sound "}, "--limit", "a-sound", "-vvv")
	play(2, []string{"UNKNOWN j-gone - unreachable"}, "--limit", "j-gone")
}
