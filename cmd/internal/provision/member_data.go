package provision

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/cmd/internal/setup"
	"github.com/replicante-io/playbooks/internal/atomicfile"
	"github.com/replicante-io/playbooks/internal/ca"
)

// A member that starts empty under an identity that has run has forgotten its votes and writes. So its etcd.yaml counts as the record
// that it has run, unless the data directory has a permit for the first start. Whatever takes that directory takes the permit too. The unit
// replicore-etcd.service applies the same rule.

func (m *member) dataDir() string {
	if m.place.Data == m.place.Config {
		return filepath.Join(m.place.Data, "etcd-data")
	}
	return m.place.Data + "-etcd" // the unit's StateDirectory
}

func (m *member) data(names ...string) string {
	return filepath.Join(append([]string{m.dataDir(), "member"}, names...)...)
}

func (m *member) permit() string { return m.data("first-start") }

func (m *member) hasData() bool {
	logs, _ := os.ReadDir(m.data("wal")) // the directory may be missing
	return !m.stale && slices.ContainsFunc(logs, func(e fs.DirEntry) bool { return strings.HasSuffix(e.Name(), ".wal") })
}

// lostData reports whether the member has run on this machine, and has no data.
func (m *member) lostData() bool {
	return setup.Exists(m.path(memberConfig)) && !m.stale && !m.hasData() && !setup.Exists(m.permit())
}

// permitFirstStart lets the member start without data.
func (m *member) permitFirstStart() error {
	if err := os.MkdirAll(m.data(), 0o700); err != nil {
		return err
	}
	if err := ca.GiveOwner(m.data(), m.dataDir()); err != nil {
		return err
	}
	if err := ca.WriteFile(m.permit(), []byte("Written by replicore apply: this member of etcd may start without data, once.\n"), 0o600); err != nil {
		return err
	}
	return errors.Join(atomicfile.SyncDirectory(m.dataDir()), atomicfile.SyncDirectory(filepath.Dir(m.dataDir())))
}

// withdrawPermit removes the permit of a member that has started.
func (m *member) withdrawPermit() error {
	if !m.hasData() || !setup.Exists(m.permit()) {
		return nil
	}
	if err := os.Remove(m.permit()); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return atomicfile.SyncDirectory(m.data())
}

// beganWithOtherHosts reports whether the member has data from a first start with other hosts than the file names.
func (m *member) beganWithOtherHosts() bool {
	found, err := readMemberKeys(m.place)
	return err == nil && m.hasData() && found.Peers != m.keys().Peers
}

// setDataAside renames stale data, or the remains of lost data, so that the member starts anew. etcd must not run.
func (m *member) setDataAside(ctx context.Context, out io.Writer) error {
	if !m.stale && !m.lostData() {
		return nil
	}
	if anyListens(ctx, []string{m.host}, m.machines.peerPort()) {
		return errors.New("etcd has to start anew, but it still runs\n  Stop it on this machine, and repeat this command")
	}
	m.stale = false
	if !setup.Exists(m.data()) {
		return nil
	}
	old := backupName(m.data())
	if err := os.Rename(m.data(), old); err != nil {
		return err
	}
	fmt.Fprintf(out, "etcd starts anew; its former data is in %s\n", old)
	return atomicfile.SyncDirectory(m.dataDir()) // a new etcd.yaml must not meet the old data
}
