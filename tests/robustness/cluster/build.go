package cluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"
	"syscall"
)

const module = "github.com/replicante-io/playbooks"

// Build builds the programs of the current source tree with the given tags, and copies them into dir. Linking takes seconds, so all
// test processes share the output directory .cache/programs, where go relinks only what has changed. A lock serialises the builds.
func Build(ctx context.Context, dir string, tags ...string) error {
	packages := []string{"cmd/replicore", "cmd/repliagent", "cmd/replictl", "cmd/replibench", "tests/robustness/cluster/etcd"}
	root, err := exec.CommandContext(ctx, "go", "list", "-m", "-f", "{{.Dir}}", module).Output()
	if err != nil {
		return fmt.Errorf("find the source tree: %w", err)
	}
	tree := strings.TrimSpace(string(root))
	shared := filepath.Join(tree, ".cache", "programs", strings.Join(append([]string{"bin"}, tags...), "-"))
	if err := errors.Join(os.MkdirAll(shared, 0o755), os.MkdirAll(dir, 0o755)); err != nil {
		return fmt.Errorf("make directories for the programs: %w", err)
	}
	lock, err := os.Create(shared + ".lock")
	if err != nil {
		return fmt.Errorf("lock the programs: %w", err)
	}
	defer lock.Close()
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX); err != nil {
		return fmt.Errorf("lock the programs: %w", err)
	}

	build := []string{"-C", tree, "build", "-ldflags=-s -w", "-tags", strings.Join(tags, ","), "-o", shared + string(filepath.Separator)}
	copies := []string{"-f"}
	for _, name := range packages {
		build = append(build, path.Join(module, name))
		copies = append(copies, filepath.Join(shared, path.Base(name)))
	}
	compile := exec.CommandContext(ctx, "go", build...)
	compile.Env = append(os.Environ(), "GOGC=400") // the compiler is faster with fewer garbage collections
	if out, err := compile.CombinedOutput(); err != nil {
		return fmt.Errorf("build the programs: %w\n%s", err, out)
	}
	// Copy with cp. If this process wrote the files, a concurrently forked child could inherit them open for writing, and executing
	// them would then fail.
	if out, err := exec.CommandContext(ctx, "cp", append(copies, dir)...).CombinedOutput(); err != nil {
		return fmt.Errorf("copy the programs: %w\n%s", err, out)
	}
	return nil
}
