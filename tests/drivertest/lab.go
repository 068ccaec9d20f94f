// Package drivertest is the test suite that all drivers share. A driver's tests describe topologies of real servers. Run restarts
// each topology with builtin.restart, with and without faults, while a client counts acknowledged writes.
//
// The suite is independent of the drivers. A Cluster must query its servers as a client would, and never through the driver.
//
// A test that stages a fault also follows the product's advice, if that advice is a command or an edit. An Advice finds the words in
// what replictl prints, and carries them out:
//
//	Advice{`Correct line (\d+) of (\S+)\.`, func(f *Fleet, _ Cluster, parts []string) { f.RemoveLine(parts[1], parts[0]) }}
//
// Give it to Drift.Advised or Fault.Advice, whose judges demand that the run then ends DONE. Any other test calls Fleet.Follow, and
// checks the result itself.
package drivertest

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/transporttest"
)

// Topology is one way to run a datastore.
type Topology struct {
	Name string
	// Start starts at least three servers with Lab.Server, using passwords and TLS. It returns when the cluster accepts writes.
	Start func(*Lab) Cluster
	// Elections is the maximum number of primary changes during a rolling restart without faults.
	Elections int
	// FailsOver is true if another server takes the place of a primary that is killed.
	FailsOver bool
	// WritesNeedAllCopies is true if the new primary acknowledges no write until the killed server is back.
	WritesNeedAllCopies bool
	// HandOverPoints is how many times a hand-over reaches failpoint.HandingOver. The suite kills the agent at each of these points.
	// If the value is 0, the suite kills the agent during a restart instead.
	HandOverPoints int
	// HandOverRestarts is true if the datastore must restart a primary to demote it. The primary then restarts twice in a run.
	HandOverRestarts bool
	// NoSwitchover and NoChoice are parts of the messages that refuse any switchover, or one to a named node. They are empty if the
	// switchover must work. Without a hand-over, every switchover must be refused.
	NoSwitchover, NoChoice string
	// NoPassword is true if the servers cannot check a password.
	NoPassword bool
	// Measured is true if make figures measures what clients notice. The Cluster must then implement the interface Measured.
	Measured bool
	// LagCause is the finding that Cluster.Lag must show as; the suite adds the replica's name. It may be nil, which saves half a minute.
	LagCause *Cause
	// MoreFindings continues the trial "findings". It stages a fault, calls Fleet.JudgeCauses, and repairs the fault. It may be nil.
	MoreFindings func(*Fleet, Cluster)
	// Only lists the trials to run, for a variant of a topology that gets all trials. If it is empty, and in the
	// full matrix, all trials run.
	Only []string
}

// Basics returns a value for Topology.Only: the trials that every topology gets, and the given trials.
func Basics(more ...string) []string {
	return append([]string{"check", "status check", "load"}, more...)
}

// Cluster is a running datastore, as its clients see it.
type Cluster interface {
	// Write finds the primary, and writes one number to it. It returns nil only if the write was acknowledged. It must be safe for
	// concurrent use.
	Write(ctx context.Context, n int) error
	// Written returns the numbers that are stored on the primaries.
	Written(ctx context.Context) (map[int]bool, error)
	// Primaries returns the servers that are currently running as primaries. If all servers accept writes, as in Galera, it returns
	// one.
	Primaries(ctx context.Context) []*Server
	// Elections returns a counter that increases by one with each change of primary.
	Elections(ctx context.Context) (int, error)
	// Lag makes a replica fall behind until lift() is called. The replica keeps responding.
	Lag(replica *Server) (lift func())
	// Paused returns an error if a hand-over has left anything paused or switched off.
	Paused(ctx context.Context) error
}

// Password is the password of the driver's database user. It has characters that break careless quoting.
const Password = `s3cr@t/p:w#%&?`

// Lab is the test environment for the servers of one topology. Its files are world-readable.
type Lab struct {
	*testing.T
	Dir string
	// TLS has a certificate for 127.0.0.1 and localhost, for servers and clients alike.
	TLS          transport.TLSFiles
	PasswordFile string
	Servers      []*Server

	authority *transporttest.Authority
}

// NewLab returns an empty lab, which is removed when the test ends. It first waits until the machine has time for another lab.
func NewLab(t *testing.T) *Lab {
	t.Helper()
	testenv.Admit(t)
	dir, err := os.MkdirTemp("", "lab-") // a short name, because socket paths are limited in length
	l := &Lab{T: t, Dir: dir}
	l.Must(err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	l.authority = transporttest.NewAuthority(t, "datastore")
	l.TLS = l.authority.Files(t, dir, transport.Peer{}, func(c *x509.Certificate) { c.Subject.CommonName = "localhost" })
	l.PasswordFile = l.WriteFile("password", Password+"\n")
	l.Must(os.Chmod(dir, 0o755))
	l.Own(dir)
	return l
}

// Must ends the test if there is an error.
func (l *Lab) Must(err error) {
	l.Helper()
	if err != nil {
		l.Fatal(err)
	}
}

// WriteFile writes a file below Dir, with its folders, and returns its path.
func (l *Lab) WriteFile(name, content string) string {
	l.Helper()
	path := filepath.Join(l.Dir, name)
	l.Must(os.MkdirAll(filepath.Dir(path), 0o755))
	l.Must(os.WriteFile(path, []byte(content), 0o644))
	return path
}

// Port returns a free port on loopback.
func (l *Lab) Port() int { return testenv.FreePort(l) }

// ClientTLS returns the TLS settings for connecting to the lab's servers.
func (l *Lab) ClientTLS() *tls.Config {
	l.Helper()
	credentials, err := transport.NewCredentials(l.TLS, nil)
	l.Must(err)
	config := credentials.ByName()
	config.ServerName = "127.0.0.1"
	return config
}

// Secured returns the password and tls keys of an agent's datastore section, in YAML flow style.
func (l *Lab) Secured() string {
	return fmt.Sprintf("password: {file: %s}, tls: {ca_file: %s, cert_file: %s, key_file: %s}", l.PasswordFile, l.TLS.CAFile, l.TLS.CertFile, l.TLS.KeyFile)
}

// Unprivileged returns a command that runs as the user "nobody" if the test runs as root. Some servers refuse to run as root.
func (l *Lab) Unprivileged(command ...string) []string {
	if os.Geteuid() != 0 {
		return command
	}
	uid, gid := l.nobody()
	return append([]string{"setpriv", "--reuid", strconv.Itoa(uid), "--regid", strconv.Itoa(gid), "--clear-groups", "--pdeathsig", "KILL"}, command...)
}

// Own recursively changes the owner of path to the user that Unprivileged commands run as.
func (l *Lab) Own(path string) {
	l.Helper()
	if os.Geteuid() != 0 {
		return
	}
	uid, gid := l.nobody()
	l.Must(filepath.Walk(path, func(file string, _ os.FileInfo, err error) error { return cmp.Or(err, os.Lchown(file, uid, gid)) }))
}

func (l *Lab) nobody() (uid, gid int) {
	nobody, err := user.Lookup("nobody")
	l.Must(err)
	uid, _ = strconv.Atoi(nobody.Uid)
	gid, _ = strconv.Atoi(nobody.Gid)
	return uid, gid
}

// Command runs a command in Dir, and returns its output. The command must succeed.
func (l *Lab) Command(command ...string) string {
	l.Helper()
	run := exec.Command(command[0], command[1:]...)
	run.Dir = l.Dir
	printed, err := run.CombinedOutput()
	if err != nil {
		l.Fatalf("%s: %v\n%s", strings.Join(command, " "), err, printed)
	}
	return string(printed)
}
