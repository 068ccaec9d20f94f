// Package page_test uses the web page as operators do, in Chromium, against a whole installation in one process.
package page_test

import (
	"bytes"
	"encoding/json"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"
)

// installation is a replicore dev with its data, which can be killed and started again.
type installation struct {
	t       *testing.T
	home    string
	listen  string
	flags   []string
	process *exec.Cmd
	output  *output
}

type output struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (o *output) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.Write(p)
}

func (o *output) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.String()
}

// program is one that make build has built.
func program(t *testing.T, name string) string {
	t.Helper()
	path, err := filepath.Abs("../../bin/" + name)
	if err == nil {
		_, err = os.Stat(path)
	}
	if err != nil {
		t.Fatalf("%v: run make build first", err)
	}
	return path
}

// install starts an installation with 12 nodes, in which some examples are stored. Flags are those of replicore dev.
func install(t *testing.T, flags ...string) *installation {
	t.Helper()
	in := &installation{t: t, home: t.TempDir(), listen: freeAddress(t), flags: flags}
	in.start()
	t.Cleanup(in.kill)
	in.replictl("apply", "-f", "../../examples/rolling-restart.yaml", "-f", "../../examples/failing-node.yaml", "-f", "../../examples/approved-stage.yaml")
	return in
}

func freeAddress(t *testing.T) string {
	t.Helper()
	free, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer free.Close()
	return free.Addr().String()
}

func (in *installation) environment() []string {
	kept := []string{"HOME=" + in.home, "RCTL_CONFIG=" + filepath.Join(in.home, "contexts.yaml"), "RCTL_CLUSTER=demo"}
	for _, variable := range os.Environ() {
		if !strings.HasPrefix(variable, "HOME=") && !strings.HasPrefix(variable, "RCTL_") {
			kept = append(kept, variable)
		}
	}
	return kept
}

func (in *installation) start() {
	in.t.Helper()
	in.process = exec.Command(program(in.t, "replicore"), "dev", "--agents", "12", "--data", filepath.Join(in.home, "data"), "--listen", in.listen)
	in.process.Args = append(in.process.Args, in.flags...)
	in.output = &output{}
	in.process.Env, in.process.Stdout, in.process.Stderr = in.environment(), in.output, in.output
	if err := in.process.Start(); err != nil {
		in.t.Fatal(err)
	}
	for end := time.Now().Add(patience); !strings.Contains(in.output.String(), "Ctrl-C stops it"); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(end) {
			in.t.Fatalf("replicore dev is not ready:\n%s", in.output)
		}
	}
}

// kill ends the process as a failure of its machine does.
func (in *installation) kill() {
	_ = in.process.Process.Kill()
	_ = in.process.Wait()
}

var link = regexp.MustCompile(`https://\S+/#code=\S+`)

// link is what the installation has printed for a browser.
func (in *installation) link() string {
	in.t.Helper()
	found := link.FindString(in.output.String())
	if found == "" {
		in.t.Fatalf("no link was printed:\n%s", in.output)
	}
	return found
}

func (in *installation) url(path string) string { return "https://" + in.listen + path }

func (in *installation) replictl(args ...string) string {
	in.t.Helper()
	return in.replictlAs("", args...)
}

// replictlAs runs replictl with another token.
func (in *installation) replictlAs(token string, args ...string) string {
	in.t.Helper()
	cmd := exec.CommandContext(in.t.Context(), program(in.t, "replictl"), args...)
	cmd.Env = in.environment()
	if token != "" {
		cmd.Env = append(cmd.Env, "RCTL_TOKEN="+token)
	}
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		in.t.Fatalf("replictl %s: %v\n%s%s", strings.Join(args, " "), err, out, stderr.String())
	}
	return string(out)
}

// run is what replictl knows of a run.
type run struct {
	ID     string
	State  string
	Counts map[string]int
}

func (in *installation) run(id string) (r run) {
	in.t.Helper()
	if err := json.Unmarshal([]byte(in.replictl("run", "get", id, "-o", "json")), &r); err != nil {
		in.t.Fatal(err)
	}
	return r
}
