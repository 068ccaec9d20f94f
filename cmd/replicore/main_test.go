package main

import (
	"bytes"
	"crypto/tls"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
)

// asProgram is the environment variable that makes the test binary run as replicore.
const asProgram = "REPLICORE_TEST_MAIN"

func TestMain(m *testing.M) {
	if os.Getenv(asProgram) != "" {
		main()
		return
	}
	os.Exit(testenv.Main(m))
}

func TestAHangupEndsNothing(t *testing.T) {
	address := fmt.Sprintf("127.0.0.1:%d", testenv.FreePort(t))
	t.Setenv("RCTL_CONFIG", filepath.Join(t.TempDir(), "contexts.yaml"))
	process, await := launch(t, "https://"+address, "dev", "--agents", "1", "--listen", address)
	await("after its start")
	for range 3 {
		if err := process.Signal(syscall.SIGHUP); err != nil {
			t.Fatal(err)
		}
		await("after a hangup")
	}
}

// launch runs replicore until the test ends. The returned await() blocks until replicore is ready at url.
func launch(t *testing.T, url string, args ...string) (process *os.Process, await func(what string)) {
	t.Helper()
	command := exec.Command(os.Args[0], args...)
	command.Env, command.Stderr = append(os.Environ(), asProgram+"=1"), t.Output()
	if err := command.Start(); err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- command.Wait() }()
	t.Cleanup(func() {
		_ = command.Process.Signal(syscall.SIGTERM) // a graceful stop removes the data directory
		<-ended
	})
	anybody := &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}
	ready := func() bool {
		response, err := anybody.Get(url + "/readyz")
		if err != nil {
			return false
		}
		_ = response.Body.Close()
		return response.StatusCode == http.StatusOK
	}
	return command.Process, func(what string) {
		t.Helper()
		wait.Until(t, "it is ready "+what, func() bool {
			select {
			case err := <-ended:
				ended <- err
				t.Fatalf("%s: it ended with %v", what, err)
			default:
			}
			return ready()
		})
	}
}

func TestResultsAndErrorsEscapeWhatCouldControlATerminal(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "ca\x1b[2J")
	for _, what := range []string{"result", "error"} { // the second call fails, because the CA already exists
		command := exec.Command(os.Args[0], "ca", "init", "--dir", dir)
		command.Env = append(os.Environ(), asProgram+"=1")
		if printed, _ := command.CombinedOutput(); !bytes.Contains(printed, []byte(`ca\x1b[2J`)) || bytes.ContainsRune(printed, '\x1b') {
			t.Errorf("want the %s escaped; got %q", what, printed)
		}
	}
}
