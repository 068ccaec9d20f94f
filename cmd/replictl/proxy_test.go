package main

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/cmd/replictl/internal/console"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/exit"
)

// This test runs replictl in a separate process, because Go reads the proxy environment variables only once per process.
func TestARefusalByAProxyIsNotTakenForTheServers(t *testing.T) {
	if os.Getenv("REPLICTL_BEHIND_PROXY") != "" {
		os.Exit(execute(t.Context(), []string{"leader", "--server", "http://core.invalid:16016"}, console.Terminal{In: strings.NewReader(""), Out: io.Discard, Err: os.Stderr}))
	}
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusForbidden) }))
	defer proxy.Close()
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
	cmd.Env = []string{"REPLICTL_BEHIND_PROXY=1", "HTTP_PROXY=" + proxy.URL, "HOME=" + t.TempDir()}
	printed, err := cmd.CombinedOutput()
	var ended *exec.ExitError
	if !errors.As(err, &ended) || ended.ExitCode() != exit.Error || !strings.Contains(string(printed), "go through the proxy "+proxy.URL) {
		t.Errorf("%v: %s", err, printed)
	}
}
