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
	"strings"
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
// So the driver saves the file before the hand-over, and puts it back afterwards with the new replicaof.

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
}

func (f *savedFile) content() ([]byte, fs.FileInfo, error) {
	return machine.View{}.Outside().As(f.Reader).ReadFile(f.Path)
}

func (f *savedFile) read() error {
	text, info, err := f.content()
	if err != nil {
		return err
	}
	owner := info.Sys().(*syscall.Stat_t)
	_, notLink := os.Readlink(f.Path)
	f.Text, f.Mode, f.UID, f.GID, f.ACL, f.Link = text, info.Mode().Perm(), int(owner.Uid), int(owner.Gid), machine.ACL(f.Path), notLink == nil
	return nil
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

var errEditedSince = errors.New("somebody has changed the file since the hand-over began")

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
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return err
	}
	if !plainAddress.MatchString(address) {
		return errors.New("the primary's address has unusual characters")
	}
	return f.write(conf.Restore(f.Text, fmt.Appendf(nil, "replicaof %s %s\n", host, port), nil))
}

var plainAddress = regexp.MustCompile(`^[\w.:%\[\]-]+$`)

func (f *savedFile) write(text []byte) error {
	// The server's user may own the directory, so no call here follows a symbolic link.
	return atomicfile.WritePrepared(f.Path, text, f.Mode, func(draft string) error {
		if err := os.Lchown(draft, f.UID, f.GID); err != nil || f.ACL == nil {
			return err
		}
		return unix.Lsetxattr(draft, machine.ACLAttribute, f.ACL, 0)
	})
}

// mayReplace reports whether the agent could replace a file and keep its owner. It also notices a read-only mount of the agent's sandbox.
func mayReplace(path string) bool {
	var stat unix.Stat_t
	if unix.Stat(path, &stat) != nil || unix.Access(filepath.Dir(path), unix.W_OK) != nil {
		return false
	}
	groups, _ := os.Getgroups()
	return os.Geteuid() == 0 || int(stat.Uid) == os.Geteuid() && slices.Contains(append(groups, os.Getegid()), int(stat.Gid))
}

// expectRewrite adjusts the prediction for a primary that hands its role over under Sentinel.
func (p *prediction) expectRewrite() {
	path := p.own.Info.text("config_file")
	if path == "" {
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
	if names := changedNames(p.changes()); len(names) > 0 && !mayReplace(path) {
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
	f := savedFile{Path: p.own.Info.text("config_file"), Logins: p.files.UnsavedLogins(r.config.User, p.now["masteruser"].Text), Edited: changedNames(p.changes()),
		Running: settingsDigest(p.own), Reader: p.launch.View.User}
	// The driver writes that file as root, so it must be one that the server has taken settings from.
	if f.read() != nil || !conf.HasSettings(p.own.version(), f.Text) {
		return nil
	}
	return errors.Join(f.note(notes, p.own), r.warnOfReplicas(ctx, notes, p), p.warnOfRepeats(notes))
}

// expectRepeats says if a failover would leave a file with which the server cannot start. Sentinel makes every server rewrite its
// file, and the driver restores only the file of the old primary.
func (p *prediction) expectRepeats() {
	if names, first := p.files.Repeated(); len(names) > 0 {
		p.addNotChecked("a failover by Sentinel copies %s from %s into %s, and a replica cannot start with both; move the lines with %[1]s into %[3]s",
			strings.Join(names, " and "), cmp.Or(first.File, first.String()), p.launch.File)
	}
}

// warnOfRepeats warns that the hand-over breaks the files of the replicas, if they are like the files of this primary.
func (p *prediction) warnOfRepeats(notes driver.Notes) error {
	names, first := p.files.Repeated()
	if len(names) == 0 {
		return nil
	}
	return driver.Warn(notes, reason.Errorf("the failover copies %s into the main file of each replica; a replica that also has those lines in %s cannot start again "+
		"until you remove one of the copies", strings.Join(names, " and "), cmp.Or(first.File, first.String())).Advise("replictl plan names the line"))
}

// warnOfReplicas warns if a replica has yet to apply a setting that was edited in the primary's files. Sentinel rewrites the file of
// that replica too, and the replica's agent takes no part in the hand-over.
func (r *redis) warnOfReplicas(ctx context.Context, notes driver.Notes, p *prediction) error {
	edited := slices.DeleteFunc(changedNames(p.changes()), func(name string) bool { return !p.next[name].Set })
	if len(edited) == 0 {
		return nil
	}
	ctx, cancel := briefContext(ctx)
	defer cancel()
	var errs []error
	for _, address := range p.own.replicaAddresses() {
		replica, err := readSettings(ctx, r.servers.Get(address))
		if err != nil {
			continue
		}
		theirs := replica.values()
		if pending := slices.DeleteFunc(slices.Clone(edited), func(name string) bool { return theirs[name].Text != p.now[name].Text }); len(pending) > 0 {
			errs = append(errs, driver.Warn(notes, reason.Errorf("Sentinel rewrites the file of replica %s, which still has the old value of %s",
				reason.Named(address), machine.Some(pending)).Advise("if you have edited that file too, repeat the edit")))
		}
	}
	return errors.Join(errs...)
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

// restoredFile is a file that the driver has put back.
type restoredFile struct {
	savedFile
	RoleChanges int64
	At          time.Time
}

// noteRestored holds a restoredFile as JSON, from a hand-over until the next stop.
const noteRestored = driver.PersistentPrefix + "restored"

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
	if err != nil {
		return errors.Join(r.leaveFile(f, err, notes), notes.Set(noteRestored, ""))
	}
	f.Rewrites = own.calls("config|rewrite")
	if err := noteJSON(notes, noteRestored, restoredFile{*f, own.calls("replicaof", "slaveof"), time.Now()}); err != nil {
		return err
	}
	if _, err := os.Readlink(f.Path); err != nil && f.Link {
		return driver.Warn(notes, reason.Errorf("CONFIG REWRITE has replaced the symbolic link %s with a file; that file has your edits", f.Path))
	}
	return nil
}

// leaveFile keeps the saved text of a file that the driver does not put back, and warns. The copy is named after its content, so that
// it replaces no other copy.
func (r *redis) leaveFile(f *savedFile, why error, notes driver.Notes) error {
	if len(f.Edited) == 0 && !errors.Is(why, errEditedSince) {
		return nil
	}
	kept := filepath.Join(r.config.DataDir, fmt.Sprintf("%s.saved-%.4x", filepath.Base(f.Path), sha256.Sum256(f.Text)))
	if err := atomicfile.Write(kept, f.Text, 0o600); err != nil {
		return fmt.Errorf("keep the saved copy of %s: %w", f.Path, err)
	}
	return driver.Warn(notes, reason.Errorf("the driver has not put %s back after the failover (%s), and has kept its copy as %s", f.Path, why, kept).
		Advise("check %s in both files", cmp.Or(machine.Some(f.Edited), "your edits")))
}

// restoreAgain puts the file back once more if a Sentinel has rewritten it since the hand-over. It forgets the saved text only after
// a success, so that a retry can still restore the file.
func (r *redis) restoreAgain(ctx context.Context, notes driver.Notes) error {
	const lateRewrites = 10 * time.Minute
	f := notedJSON[restoredFile](notes, noteRestored)
	if f == nil {
		return nil
	}
	if time.Since(f.At) <= lateRewrites {
		if err := r.undoLateRewrite(ctx, f, notes); err != nil {
			return err
		}
	}
	return notes.Set(noteRestored, "")
}

// undoLateRewrite leaves an operator's rewrite alone. Unlike an operator, a Sentinel sends REPLICAOF together with CONFIG REWRITE.
func (r *redis) undoLateRewrite(ctx context.Context, f *restoredFile, notes driver.Notes) error {
	own, err := readSettings(ctx, r.own())
	if err != nil || !f.rewrittenSince(own) || own.calls("replicaof", "slaveof")-f.RoleChanges < own.calls("config|rewrite")-f.Rewrites {
		return err
	}
	if err := f.putBack(own); errors.Is(err, errEditedSince) {
		return r.leaveFile(&f.savedFile, err, notes)
	} else if err != nil {
		return fmt.Errorf("put %s back after Sentinel's rewrite: %w", f.Path, err)
	}
	return nil
}
