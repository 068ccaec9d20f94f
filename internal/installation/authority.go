package installation

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
)

// Authority issues certificates with the program replicore, all of them for this machine.
type Authority struct {
	Dir      string // holds its own files, and those that it has issued
	programs string
}

// NewAuthority makes the authority of an installation, with the replicore in the directory programs.
func NewAuthority(ctx context.Context, programs, dir, installation string) (*Authority, error) {
	a := &Authority{Dir: dir, programs: programs}
	_, err := a.run(ctx, "init", "--installation", installation)
	return a, err
}

// Issue makes or replaces the key and the certificate of a replica, and returns the setting that names them. With --node in args, they are for
// the agent of the node CLUSTER/NODE.
func (a *Authority) Issue(ctx context.Context, name string, args ...string) (yaml string, err error) {
	return a.run(ctx, append([]string{"issue", name, "--out", a.Dir, "--host", "127.0.0.1"}, args...)...)
}

func (a *Authority) run(ctx context.Context, args ...string) (string, error) {
	out, err := exec.CommandContext(ctx, filepath.Join(a.programs, "replicore"), append(append([]string{"ca"}, args...), "--dir", a.Dir)...).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("replicore ca %s: %w\n%s", strings.Join(args, " "), err, out)
	}
	return string(out), nil
}

// Roots returns the file with the certificates to trust.
func (a *Authority) Roots() string { return filepath.Join(a.Dir, "ca.crt") }

// Pair returns the files that were issued for a name.
func (a *Authority) Pair(name string) (certificate, key string) {
	base := filepath.Join(a.Dir, strings.ReplaceAll(name, "/", "-"))
	return base + ".crt", base + ".key"
}
