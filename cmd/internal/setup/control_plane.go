package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"regexp"
	"strconv"

	"github.com/replicante-io/playbooks/internal/ca"
	"github.com/replicante-io/playbooks/internal/config"
)

// Exists reports whether a path exists. A path that cannot be checked counts as existing, so that nothing overwrites it.
func Exists(path string) bool {
	_, err := os.Lstat(path)
	return !errors.Is(err, fs.ErrNotExist)
}

// Report says that a command "wrote" or "kept" a file.
func Report(out io.Writer, verb, path, what string) {
	fmt.Fprintf(out, "%-5s %s: %s\n", verb, path, what)
}

var hostName = regexp.MustCompile(`^[a-z0-9]([a-z0-9._-]{0,251}[a-z0-9])?$`)

// ValidHost reports whether host is an address or a lower-case name that others could connect to.
func ValidHost(host string) bool {
	if ip := net.ParseIP(host); ip != nil {
		return !ip.IsUnspecified()
	}
	return hostName.MatchString(host)
}

// ListenAddress returns where a program listens that others reach by host: on all addresses, unless host is a loopback address.
func ListenAddress(host string, port int) string {
	if own := net.JoinHostPort(host, strconv.Itoa(port)); config.Loopback(own) {
		return own
	}
	return net.JoinHostPort("0.0.0.0", strconv.Itoa(port))
}

// TryListen fails if the port is taken, or if the address is not one of this machine.
func TryListen(address string) error {
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	return listener.Close()
}

// CreateUserAndDirectories does what the package does for a service, and "make install" does not.
func CreateUserAndDirectories(ctx context.Context, program string) error {
	return cmp.Or(Run(ctx, "systemd-sysusers", program+".conf"), Run(ctx, "systemd-tmpfiles", "--create", program+".conf"))
}

// Authority loads the issuing CA from dir. If dir is missing or empty, it first creates a new CA atomically.
func Authority(out io.Writer, dir, installation, what string) (*ca.Authority, error) {
	verb := "kept"
	if entries, _ := os.ReadDir(dir); len(entries) == 0 {
		draft := dir + ".new"
		if err := cmp.Or(os.RemoveAll(draft), ca.Create(draft, installation)); err != nil {
			return nil, err
		}
		_ = os.Remove(dir) // dir is either empty or missing
		if err := os.Rename(draft, dir); err != nil {
			return nil, err
		}
		verb = "wrote"
	}
	authority, err := ca.LoadIssuing(dir)
	if err != nil {
		return nil, fmt.Errorf("cannot load the certificate authority in %s\n  %w\n"+
			"  Restore that directory. If you move it away instead, all nodes have to join again", dir, err)
	}
	Report(out, verb, dir, what)
	return authority, nil
}
