package redis

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/redis/conf"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/internal/atomicfile"
	"github.com/replicante-io/playbooks/internal/failpoint"
)

// A failover under Sentinel ends with CONFIG REWRITE on the old primary, which replaces the edits in its file with the running values.
// So the driver saves the file before the hand-over, and puts it back afterwards with the new replicaof. mend.go does the same for the
// rewrites that Sentinel orders.

// noteFile holds a savedFile as JSON.
const noteFile = "file"

// savedFile is the server's main file as the operator has left it.
type savedFile struct {
	Path     string
	Text     []byte
	Mode     fs.FileMode
	UID, GID int
	ACL      []byte
	Link     bool
	Logins   []string // see conf.Files.UnsavedLogins
	Edited   []string // the settings in which the files differ from the running server
	Running  string   // the result of settingsDigest; saved notes may lack it

	// These fields describe the file and the server when the driver last checked them. They tell a later rewrite from a later edit.
	RunID     string
	Rewrites  int64
	Digest    [sha256.Size]byte
	Rewritten bool // true once the driver has saved the new role in the file

	// Reader is the server's user, as whom the driver reads the file. It is root if the saved notes lack it.
	Reader machine.User
	// Mounts is set if Path is a container's. It has the source of each mount.
	Mounts map[string]string `json:",omitzero"`
}

// mainFile returns a file that has not been read yet. In a container, the driver touches only a file that the server itself can replace,
// and that is on a mount. For any other, ok is false.
func (l launch) mainFile(path string) (f savedFile, ok bool) {
	f = savedFile{Path: path, Reader: l.View.User, Mounts: l.mounts()}
	if f.Mounts == nil {
		return f, true
	}
	_, _, unread := f.content()
	return f, unread == nil && l.canRewrite(path)
}

// canRewrite reports whether CONFIG REWRITE may work. It renames a new file, so it fails for a file that is mounted alone.
func (l launch) canRewrite(path string) bool {
	_, alone := l.mounts()[path]
	return !alone && (!l.View.Exact || l.View.Access(filepath.Dir(path), unix.W_OK) == nil)
}

// mounts returns the source of each mount, which is "" if the driver cannot use it. The result is nil unless the server is in a container.
func (l launch) mounts() map[string]string {
	if l.process == nil || l.process.Container() == nil {
		return nil
	}
	sources := map[string]string{}
	for _, area := range l.process.Definition.Areas {
		sources[area.Path] = ""
		if area.Source != "" && !l.View.Replaced(area.Path) {
			sources[area.Path], _ = machine.System().Resolve(area.Source)
		}
	}
	return sources
}

func (f *savedFile) view() machine.View {
	if f.Mounts != nil {
		return machine.Mounted(f.Reader, f.Mounts)
	}
	return machine.System().As(f.Reader)
}

func (f *savedFile) content() ([]byte, fs.FileInfo, error) { return f.view().ReadFile(f.Path) }

func (f *savedFile) read() error {
	text, info, err := f.content()
	if err != nil {
		return err
	}
	owner := info.Sys().(*syscall.Stat_t)
	_, notLink := f.view().Readlink(f.Path)
	f.Text, f.Mode, f.UID, f.GID, f.Link = text, info.Mode().Perm(), int(owner.Uid), int(owner.Gid), notLink == nil
	return f.view().Pin(f.Path, func(pinned string) error { f.ACL = machine.ACL(pinned); return nil })
}

// note stores f in the notes, together with the current state of the server and the file.
func (f *savedFile) note(notes driver.Notes, own *server) error {
	text, _, _ := f.content() // putBack reports a file that cannot be read
	f.RunID, f.Rewrites, f.Digest = own.Info.text("run_id"), own.calls("config|rewrite"), sha256.Sum256(text)
	return noteJSON(notes, noteFile, f)
}

func noteJSON(notes driver.Notes, key string, value any) error {
	encoded, _ := json.Marshal(value) // the types of the notes always encode
	return notes.Set(key, string(encoded))
}

// notedJSON returns nil if the notes are nil, or lack the key.
func notedJSON[T any](notes driver.Notes, key string) (value *T) {
	if notes == nil || json.Unmarshal([]byte(notes.Get(key)), &value) != nil {
		return nil
	}
	return value
}

func (f *savedFile) rewrittenSince(own *server) bool {
	return own.Info.text("run_id") == f.RunID && own.calls("config|rewrite") > f.Rewrites
}

var errEditedSince = errors.New("somebody has changed the file since the driver copied it")

// settingsDigest changes if somebody changes a setting or a user of the running server. The role does not count.
func settingsDigest(own *server) string {
	texts := map[string]string{}
	for name, value := range own.values() {
		texts[name] = value.Text
	}
	delete(texts, "replicaof")
	return fmt.Sprintf("%x", sha256.Sum256(fmt.Append(nil, texts, own.successes("acl|setuser", "acl|deluser"))))
}

// changedSince reports whether the current text of the file has a change that neither the driver nor a mere rewrite has made. A rewrite
// that saves somebody's CONFIG SET is such a change. The argument own must come from readSettings.
func (f *savedFile) changedSince(own *server, current []byte) bool {
	if sha256.Sum256(current) == f.Digest || bytes.Equal(current, f.Text) || bytes.Equal(current, conf.Restore(f.Text, current, f.Logins)) {
		return false
	}
	counted := f.rewrittenSince(own) || !own.countsRewrites()
	return !counted || f.Running != "" && f.Running != settingsDigest(own) || !conf.OnlyRewritten(own.version(), f.Text, current, own.Settings)
}

// countsRewrites is false before Redis 7, which has one counter for all CONFIG commands.
func (s *server) countsRewrites() bool { return s.calls("config") == 0 }

// putBack undoes the rewrites of the file in one step. It is safe to repeat, and never overwrites a later edit.
func (f *savedFile) putBack(own *server) error {
	current, _, err := f.content()
	restored := conf.Restore(f.Text, current, f.Logins)
	switch {
	case err != nil || bytes.Equal(current, f.Text) || bytes.Equal(current, restored):
		return err
	case f.changedSince(own, current):
		return errEditedSince
	}
	return f.write(restored)
}

// writeWithPrimary replaces the file with the saved text, in which replicaof names the given address.
func (f *savedFile) writeWithPrimary(address string) error {
	line, err := replicaOfLine(address)
	if err != nil {
		return err
	}
	return f.write(conf.Restore(f.Text, line, nil))
}

func replicaOfLine(address string) ([]byte, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	if !plainAddress.MatchString(address) {
		return nil, errors.New("the primary's address has unusual characters")
	}
	return fmt.Appendf(nil, "replicaof %s %s\n", host, port), nil
}

var plainAddress = regexp.MustCompile(`^[\w.:%\[\]-]+$`)

func (f *savedFile) write(text []byte) error {
	if f.Mounts == nil {
		return f.writeAt(f.Path, text)
	}
	return f.view().Pin(filepath.Dir(f.Path), func(dir string) error { return f.writeAt(filepath.Join(dir, filepath.Base(f.Path)), text) })
}

func (f *savedFile) writeAt(path string, text []byte) error {
	// The server's user may own the directory, so no call here follows a symbolic link.
	return atomicfile.WritePrepared(path, text, f.Mode, func(draft string) error {
		if err := os.Lchown(draft, f.UID, f.GID); err != nil || f.ACL == nil {
			return err
		}
		return unix.Lsetxattr(draft, machine.ACLAttribute, f.ACL, 0)
	})
}

// mayReplace reports whether the agent could replace the file and keep its owner. It also notices a read-only mount of the agent's sandbox.
func (f *savedFile) mayReplace() bool {
	if f.Mounts != nil {
		return f.view().Access(filepath.Dir(f.Path), unix.W_OK) == nil
	}
	var stat unix.Stat_t
	if unix.Stat(f.Path, &stat) != nil || unix.Access(filepath.Dir(f.Path), unix.W_OK) != nil {
		return false
	}
	groups, _ := os.Getgroups()
	return os.Geteuid() == 0 || int(stat.Uid) == os.Geteuid() && slices.Contains(append(groups, os.Getegid()), int(stat.Gid))
}

func (p *prediction) mayReplace() bool {
	f, ok := p.launch.mainFile(p.own.Info.text("config_file"))
	return ok && f.mayReplace()
}

// expectRewrite adjusts the prediction for a primary that hands its role over under Sentinel.
func (p *prediction) expectRewrite() {
	path := p.own.Info.text("config_file")
	if path == "" || p.launch.mounts() != nil && !p.launch.canRewrite(path) { // the file stays as it is
		return
	}
	if p.next["replicaof"].File != "" {
		delete(p.next, "replicaof")
	}
	for _, name := range p.files.UnsavedLogins() {
		if p.differs(name) {
			p.next[name] = p.now[name]
		}
	}
	if names := changedNames(p.changes()); len(names) > 0 && !p.mayReplace() {
		p.addNotChecked("the failover rewrites %s, and would undo the change of %s; let the agent replace that file", path, machine.Some(names))
		p.next = conf.Values{}
	}
}

// saveFile saves the server's main file before a hand-over. It skips a file that the agent cannot read, which Predict reports.
func (r *redis) saveFile(ctx context.Context, notes driver.Notes) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	p, err := r.compareFiles(ctx)
	if errors.Is(err, errSettingsRefused) || errors.Is(err, errOtherFiles) {
		return nil
	} else if err != nil {
		return err
	}
	delete(p.next, "replicaof")
	f, ok := p.launch.mainFile(p.own.Info.text("config_file"))
	f.Logins, f.Edited, f.Running = p.files.UnsavedLogins(r.config.User, p.now["masteruser"].Text), changedNames(p.changes()), settingsDigest(p.own)
	// The driver writes that file as root, so it must be one that the server has taken settings from.
	if !ok || f.read() != nil || !conf.HasSettings(p.own.version(), f.Text) {
		return nil
	}
	return f.note(notes, p.own)
}

// rewriteFile makes the server write its new role into its file. If the server cannot, the driver tries to add the line itself.
// It returns errEditedSince if it has left the file alone.
func (r *redis) rewriteFile(ctx context.Context, successor string, notes driver.Notes) error {
	f := notedJSON[savedFile](notes, noteFile)
	if f != nil {
		if f.Rewritten {
			return nil
		}
		own, err := readSettings(ctx, r.own())
		if err != nil {
			return err
		}
		switch current, _, unread := f.content(); {
		case unread != nil || sha256.Sum256(current) != f.Digest && !f.changedSince(own, current):
		case f.changedSince(own, current) && (f.rewrittenSince(own) || !own.countsRewrites()): // the saved text may have other edits
			return errEditedSince
		case !f.rewrittenSince(own) && f.read() == nil: // an edit during the hand-over adds to the saved text
			_ = f.note(notes, own) // a full disk must not prolong the pause, and the earlier copy remains
		}
	}
	if err := r.own().ConfigRewrite(ctx).Err(); err != nil {
		if !isRefusal(err) || f == nil || f.writeWithPrimary(successor) != nil {
			return err
		}
	}
	if own, err := readStatistics(ctx, r.own()); err == nil && f != nil {
		f.Rewritten = true
		_ = f.note(notes, own) // without this note, putBack still sees that the server has rewritten the file
	}
	failpoint.Point(failpoint.HandingOver)
	return nil
}

// restoreFile puts the saved file back. Call it after the pause has ended, because a Sentinel's CONFIG REWRITE may be waiting for that.
func (r *redis) restoreFile(ctx context.Context, notes driver.Notes) error {
	f := notedJSON[savedFile](notes, noteFile)
	if f == nil {
		return nil
	}
	own, err := readSettings(ctx, r.own())
	if err != nil && !errors.Is(err, errSettingsRefused) {
		return err
	} else if err == nil {
		err = f.putBack(own)
	}
	switch {
	case err == nil:
		r.copyFile(ctx, own, notes)
		return f.warnOfLostLink(notes)
	case len(f.Edited) > 0 || errors.Is(err, errEditedSince):
		return r.keepCopy(f, err, notes)
	}
	return nil
}

func (f *savedFile) warnOfLostLink(notes driver.Notes) error {
	if _, err := f.view().Readlink(f.Path); err != nil && f.Link {
		return driver.Warn(notes, reason.Errorf("CONFIG REWRITE has replaced the symbolic link %s with a file; that file has your edits", f.Path))
	}
	return nil
}

// keepCopy keeps the saved text of a file that the driver does not put back, and warns. The copy is named after its content, so that
// it replaces no other copy.
func (r *redis) keepCopy(f *savedFile, why error, notes driver.Notes) error {
	kept := filepath.Join(r.config.DataDir, fmt.Sprintf("%s.saved-%.4x", filepath.Base(f.Path), sha256.Sum256(f.Text)))
	if err := atomicfile.Write(kept, f.Text, 0o600); err != nil {
		return fmt.Errorf("keep the saved copy of %s: %w", f.Path, err)
	}
	return driver.Warn(notes, reason.Errorf("the driver has not put %s back after the failover (%s), and has kept its copy as %s", f.Path, why, kept).
		Advise("check %s in both files", cmp.Or(machine.Some(f.Edited), "your edits")))
}
