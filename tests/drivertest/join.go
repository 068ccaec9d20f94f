package drivertest

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
)

// Invitation lets the servers of a lab join a control plane with repliagent join. It starts no agents.
type Invitation struct {
	lab            *Lab
	programs, home string
	token          string   // the variable that replictl node invite has printed, as NAME=VALUE
	join           []string // the command after that variable
}

// Invite sets up a control plane with replicore init, starts it, and creates an invitation.
func (l *Lab) Invite() *Invitation {
	l.Helper()
	i := &Invitation{lab: l, programs: testenv.Programs(l, "failpoints"), home: l.TempDir()}
	core := filepath.Join(i.home, "core")
	if printed, ok := i.run(nil, "replicore", "init", "--host", "127.0.0.1", "--port", strconv.Itoa(l.Port()), "--dir", core); !ok {
		l.Fatalf("want replicore init to succeed; got:\n%s", printed)
	}
	testenv.NewProgram(l, core+".log", filepath.Join(i.programs, "replicore"), "server", "--config", filepath.Join(core, "replicore.yaml"))
	wait.ForText(l, "repliagent join", func() string {
		printed, _ := i.run(nil, "replictl", "node", "invite", "-c", ClusterID)
		if words := strings.Fields(regexp.MustCompile(`(?m)^\S+ repliagent join .*`).FindString(printed)); len(words) > 0 {
			i.token, i.join = words[0], words[1:]
		}
		return printed
	})
	return i
}

func (i *Invitation) run(terminal *os.File, args ...string) (printed string, ok bool) {
	ctx, cancel := context.WithTimeout(i.lab.Context(), wait.Timeout)
	defer cancel()
	command := exec.CommandContext(ctx, filepath.Join(i.programs, args[0]), args[1:]...)
	command.Env = []string{"HOME=" + i.home, "PATH=" + os.Getenv("PATH")}
	if terminal != nil {
		command.Stdin, command.Env = terminal, append(command.Env, i.token)
	}
	out, err := command.CombinedOutput()
	return string(out), err == nil
}

// Join runs repliagent join on a terminal, with the lab's login and TLS files. It allows restarts, and answers one question with yes.
func (i *Invitation) Join(s *Server, driver, address string, flags ...string) (printed string, ok bool) {
	i.lab.Helper()
	return i.JoinAnswering("yes\n", s, driver, address, flags...)
}

// JoinAnswering is like Join, with other answers.
func (i *Invitation) JoinAnswering(answers string, s *Server, driver, address string, flags ...string) (printed string, ok bool) {
	l := i.lab
	l.Helper()
	printed, ok = i.run(l.terminal(answers), slices.Concat(i.join, []string{"--node", s.Name, "--dir", filepath.Dir(i.file(s)),
		"--driver", driver, "--address", address, "--user", "replicante", "--password-file", l.PasswordFile,
		"--tls-ca-file", l.TLS.CAFile, "--tls-cert-file", l.TLS.CertFile, "--tls-key-file", l.TLS.KeyFile,
		"--allow", "restart", "--restart-command", "true"}, flags)...)
	l.Logf("$ repliagent join --node %s\n%s", s.Name, printed)
	return printed, ok
}

// Check runs repliagent check with the file that Join has written.
func (i *Invitation) Check(s *Server) (printed string, ok bool) {
	return i.run(nil, "repliagent", "check", "--config", i.file(s))
}

// JoinInPlace joins a server, and checks that the answer yes has allowed stopping it in place.
func (i *Invitation) JoinInPlace(s *Server, driver, address string) {
	i.lab.Helper()
	i.Join(s, driver, address)
	if file := i.File(s); !strings.Contains(file, "primary: in_place") || strings.Contains(file, "show_log") {
		i.lab.Errorf("want primary: in_place, and no show_log, in the file of %s; got:\n%s", s.Name, file)
	}
}

// File returns the text of the file that Join has written, or "".
func (i *Invitation) File(s *Server) string {
	text, _ := os.ReadFile(i.file(s))
	return string(text)
}

func (i *Invitation) file(s *Server) string { return filepath.Join(i.home, s.Name, "repliagent.yaml") }

// terminal returns a pseudo-terminal on which the input and Ctrl-D have already been typed.
func (l *Lab) terminal(input string) *os.File {
	l.Helper()
	open := func(path string) *os.File {
		file, err := os.OpenFile(path, os.O_RDWR|unix.O_NOCTTY, 0)
		l.Must(err)
		l.Cleanup(func() { _ = file.Close() })
		return file
	}
	keyboard := open("/dev/ptmx")
	number, err := unix.IoctlGetInt(int(keyboard.Fd()), unix.TIOCGPTN)
	l.Must(err)
	l.Must(unix.IoctlSetPointerInt(int(keyboard.Fd()), unix.TIOCSPTLCK, 0))
	terminal := open("/dev/pts/" + strconv.Itoa(number))
	const endOfInput = "\x04"
	_, err = keyboard.WriteString(input + endOfInput)
	l.Must(err)
	return terminal
}
