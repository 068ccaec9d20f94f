package provision

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/replicante-io/playbooks/cmd/internal/replica"
	"github.com/replicante-io/playbooks/cmd/internal/setup"
	"github.com/replicante-io/playbooks/internal/atomicfile"
	"github.com/replicante-io/playbooks/internal/ca"
)

// folder is the data and the certificate of this machine's member of etcd or MongoDB.
//
// A member that starts empty under an identity that has run has forgotten its votes and writes. So its configuration counts as the record
// that it has run, unless the data directory has a permit for the first start. Whatever takes that directory takes the permit too. The
// units apply the same rule.
type folder struct {
	place     setup.Place
	host      string
	authority *ca.Authority // both programs use that of etcd
	program   string        // for people
	pair      string        // the file with its key and certificate, relative to the directory of replicore.yaml
	name      string        // in the directory's name
	record    string        // the member's configuration, relative to the directory of replicore.yaml
	// sign is the pattern of a file that the program writes at its first start.
	sign  string
	stale bool // the data belongs to a mistaken list of hosts or to a former cluster, and has to be set aside
	moved bool // the data has been set aside
}

// path returns a path in the directory of replicore.yaml.
func (f *folder) path(name string) string { return filepath.Join(f.place.Config, name) }

func (f *folder) dataDir() string { return replica.MemberDir(f.place.Config, f.place.Data, f.name) }

func (f *folder) data(names ...string) string {
	return filepath.Join(append([]string{f.dataDir(), "member"}, names...)...)
}

func (f *folder) permit() string { return f.data("first-start") }

func (f *folder) hasData() bool {
	files, _ := os.ReadDir(f.data(filepath.Dir(f.sign))) // the directory may be missing
	return !f.stale && slices.ContainsFunc(files, func(e fs.DirEntry) bool {
		matches, _ := filepath.Match(filepath.Base(f.sign), e.Name()) // the pattern is valid
		return matches
	})
}

// hasRun reports whether the member has the data of a start at which it could vote.
func (f *folder) hasRun() bool { return f.hasData() && !f.waits() }

// configured reports whether replicore apply has set up the member.
func (f *folder) configured() bool { return !f.stale && setup.Exists(f.path(f.record)) }

// lostData reports whether the member has run on this machine, and has no data.
func (f *folder) lostData() bool {
	return f.configured() && !f.hasData() && !f.waits() && !setup.Exists(f.permit())
}

// writeForFirstStart writes the member's files, with its configuration last, and lets it start without data.
func (f *folder) writeForFirstStart(e effects, files []file) error {
	permit := func() error { return e.do("let "+f.name+" start without data, in "+f.data(), f.permitFirstStart) }
	if setup.Exists(f.path(f.record)) { // the permit must never meet the former identity
		if err := e.write(files...); err != nil {
			return err
		}
		return permit()
	}
	if err := permit(); err != nil { // it comes first, or a repeat after a crash would think that the member has run
		return err
	}
	return e.write(files...)
}

func (f *folder) permitFirstStart() error {
	if err := os.MkdirAll(f.data(), 0o700); err != nil {
		return err
	}
	if err := ca.GiveOwner(f.data(), f.dataDir()); err != nil {
		return err
	}
	if err := ca.WriteFile(f.permit(), []byte("Written by replicore apply: this member may start without data, once.\n"), 0o600); err != nil {
		return err
	}
	return errors.Join(atomicfile.SyncDirectory(f.dataDir()), atomicfile.SyncDirectory(filepath.Dir(f.dataDir())))
}

// withdrawPermit removes the permit of a member that has started.
func (f *folder) withdrawPermit(e effects) error {
	if !f.hasData() || !setup.Exists(f.permit()) {
		return nil
	}
	return e.do("remove "+f.permit(), func() error {
		if err := os.Remove(f.permit()); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return atomicfile.SyncDirectory(f.data())
	})
}

// setDataAside renames stale data, or the remains of lost data, so that the member starts anew. runs() says whether its program runs.
func (f *folder) setDataAside(e effects, runs func() bool) error {
	if f.moved || !f.stale && !f.lostData() {
		return nil
	}
	if (!e.dry || !e.service) && runs() { // a dry run has stopped no service
		return fmt.Errorf("%s has to start anew, but it still runs\n  Stop it on this machine, and repeat this command", f.name)
	}
	if err := e.setAside(f.data(), f.name+" starts anew; its former data"); err != nil {
		return err
	}
	f.moved, f.stale = true, f.stale && e.dry // a dry run has left the data in place
	return nil
}
