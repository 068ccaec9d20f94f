package machine

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/tests/wait"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestARebootIsDueForANewKernelOrIfAPackageAsks(t *testing.T) {
	before, after := time.Now().Add(-time.Hour), time.Now().Add(time.Hour)
	for _, c := range []struct {
		file   string
		booted time.Time
		want   string
	}{
		{"boot/vmlinuz-6.1.0-10-amd64", before, "kernel 6.1.0-10-amd64"},
		{"boot/vmlinuz-6.1.0-9-amd64", before, "kernel 6.1.0-9-amd64"}, // the running kernel was replaced
		{"boot/vmlinuz-6.1.0-9-amd64", after, ""},
		{"boot/vmlinuz-6.1.0-10-amd64", after, ""}, // no reboot is due, because this kernel was already installed at the last boot
		{"boot/vmlinuz-5.10.0-30-amd64", before, ""},
		{"boot/vmlinuz-0-rescue-1f", before, ""},
		{"run/reboot-required", after, "reboot-required"},
	} {
		root := t.TempDir()
		must(t, os.MkdirAll(filepath.Dir(filepath.Join(root, c.file)), 0o755))
		must(t, os.WriteFile(filepath.Join(root, c.file), nil, 0o644))
		if got := needsReboot(root, "6.1.0-9-amd64", c.booted); !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

func TestAProcessIsFoundBesideItsTwinAndOutdatedOnceItsProgramIsReplaced(t *testing.T) {
	sleep, err := exec.LookPath("sleep")
	must(t, err)
	content, err := os.ReadFile(sleep)
	must(t, err)
	dir, err := os.MkdirTemp(".", "installed-") // not in /tmp, because Replaced() ignores files there
	must(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	program, err := filepath.Abs(filepath.Join(dir, filepath.Base(dir)))
	must(t, err)
	must(t, os.WriteFile(program, content, 0o755))
	var pids []int
	for range 2 {
		command := exec.Command(program, "600")
		command.Args[0] = "sleep"
		must(t, command.Start())
		t.Cleanup(func() { _, _ = command.Process.Kill(), command.Wait() })
		pids = append(pids, command.Process.Pid)
		// Start may return before the kernel has mapped the program. The arguments appear after that.
		wait.Until(t, "the program is loaded", func() bool {
			args, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", command.Process.Pid))
			return strings.HasPrefix(string(args), "sleep")
		})
	}
	if got := Instances(pids[0]); !slices.Equal(got, pids[1:]) {
		t.Errorf("want the other instance %v; got %v", pids[1:], got)
	}
	if facts := new(Watch).Status(pids[0]); facts.Outdated != "" || facts.Started == nil || facts.Started.Before(*facts.Booted) {
		t.Errorf("want a current process that started after the boot; got %+v", facts)
	}
	must(t, os.Remove(program))
	if _, replaced := Program(pids[0]); !replaced {
		t.Error("want its program replaced")
	}
	if facts := new(Watch).Status(pids[0]); strings.Contains(facts.Outdated, program) != isInstalled(program) {
		t.Errorf("want it older than %s; got %+v", program, facts)
	}
}

func TestTheProcessThatListensAtAnAddressIsFound(t *testing.T) {
	for network, address := range map[string]string{"tcp": "127.0.0.1:0", "unix": filepath.Join(t.TempDir(), "s")} {
		listener, err := net.Listen(network, address)
		must(t, err)
		if pid, err := Listener(listener.Addr().String()); err != nil || pid != os.Getpid() {
			t.Errorf("%s: want this process; got %d, %v", network, pid, err)
		}
		must(t, listener.Close())
		if _, err := Listener(listener.Addr().String()); network == "unix" && !errors.Is(err, ErrNoListener) {
			t.Errorf("want no listener after its end; got %v", err)
		}
	}
}

func TestAStartingServerIsToldFromWorkersAndListeners(t *testing.T) {
	began := time.Now().Add(-time.Minute)
	child := exec.Command("sleep", "60")
	must(t, child.Start())
	defer child.Wait()
	defer child.Process.Kill()
	pid, own := child.Process.Pid, os.Getpid()
	wait.Until(t, "the child runs sleep", func() bool { return slices.Contains(StartedBetween(began, time.Now().Add(time.Minute), "sleep"), pid) })
	if slices.Contains(StartedBetween(began, time.Now().Add(time.Minute), "sleep", Name(own)), pid) {
		t.Error("want a worker skipped")
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer listener.Close()
	if Listens(pid) || !Listens(own) {
		t.Errorf("want only the test to listen; got %t for its child, and %t", Listens(pid), Listens(own))
	}
}

func TestTheHolderOfASocketIsFoundAgainWhenItChanges(t *testing.T) {
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	must(t, err)
	address := listener.Addr().String()
	wantHolder := func(what string, want int) {
		t.Helper()
		wait.Until(t, what, func() bool { // another test's fork may have the socket for a moment
			pid, _ := SocketHolder(address)
			return pid == want
		})
	}
	wantHolder("the test holds it", os.Getpid())
	file, err := listener.File()
	must(t, err)
	child := exec.Command("sleep", "60")
	child.ExtraFiles = []*os.File{file}
	must(t, child.Start())
	defer child.Wait()
	defer child.Process.Kill()
	wantHolder("the parent is older", os.Getpid())
	must(t, errors.Join(file.Close(), listener.Close()))
	wantHolder("only the child has it", child.Process.Pid)
	must(t, child.Process.Kill())
	wantHolder("nobody has it", 0)
}
