package installation

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
)

// Authority issues certificates for 127.0.0.1 by running "replicore ca".
type Authority struct {
	Dir      string // holds the authority's files and the issued certificates
	programs string
}

// NewAuthority creates the certificate authority of an installation. The argument "programs" is the directory that contains replicore.
func NewAuthority(ctx context.Context, programs, dir, installation string) (*Authority, error) {
	a := &Authority{Dir: dir, programs: programs}
	_, err := a.run(ctx, "init", "--installation", installation)
	return a, err
}

// Issue creates or replaces a replica's key and certificate, and returns the YAML that configures them. To issue them for an agent,
// pass --node in args and CLUSTER/NODE as the name.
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

// Pair returns the paths of the certificate and key that were issued for a name.
func (a *Authority) Pair(name string) (certificate, key string) {
	base := filepath.Join(a.Dir, strings.ReplaceAll(name, "/", "-"))
	return base + ".crt", base + ".key"
}
