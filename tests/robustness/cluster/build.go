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

// Build builds the programs into dir with these build tags, from the source tree that contains the working directory. Linking takes seconds,
// so all processes build into .cache/programs, one at a time, where go links only what has changed. dir gets copies.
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
	if out, err := exec.CommandContext(ctx, "go", build...).CombinedOutput(); err != nil {
		return fmt.Errorf("build the programs: %w\n%s", err, out)
	}
	// If this process wrote the copies, a child that it forks meanwhile would hold them open, and they could not be executed.
	if out, err := exec.CommandContext(ctx, "cp", append(copies, dir)...).CombinedOutput(); err != nil {
		return fmt.Errorf("copy the programs: %w\n%s", err, out)
	}
	return nil
}
