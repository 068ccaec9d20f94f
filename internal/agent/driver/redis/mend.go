package redis

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/redis/conf"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

// At a failover, Sentinel makes each server run CONFIG REWRITE. That undoes the edits that are not in effect yet. It also copies the users
// and modules of included files into the main file, and a server does not start with both. The agent of a replica takes no part in a
// hand-over, so each driver keeps a copy of its server's main file at all times, and puts it back with the server's new role.

// noteCopy holds a fileCopy as JSON.
const noteCopy = driver.PersistentPrefix + "restored"

// fileCopy is the main file, and the server's counters of commands, as of the last status check. Treat it as immutable.
type fileCopy struct {
	savedFile
	RoleChanges, Kills int64
	At                 time.Time // when the copy was taken

	// These fields are those of conf.Start. They let the driver read the files of a server that is down.
	Version conf.Version
	Options []string
	Dir     string
}

func (r *redis) lastCopy(notes driver.Notes) *fileCopy {
	if r.copied.Load() == nil {
		r.copied.Store(notedJSON[fileCopy](notes, noteCopy))
	}
	return r.copied.Load()
}

// files reads the server's files as if the main file had this text.
func (c *fileCopy) files(text []byte) *conf.Files {
	return conf.Read(conf.Start{Version: c.Version, File: c.Path, Options: c.Options, Dir: c.Dir, View: c.view(), MainText: text})
}

func (c *fileCopy) count(own *server) {
	c.RunID, c.Rewrites, c.RoleChanges, c.Kills = own.Info.text("run_id"), own.calls("config|rewrite"), own.calls("replicaof", "slaveof"), own.calls("client|kill")
}

// rewriter says who has made the server rewrite its file together with a change of its role.
type rewriter int

const (
	nobody rewriter = iota
	onlySentinel
	somebody // a person or a script has, or the counters cannot tell
)

// rewriterSince judges the time since the copy. The argument own is nil if the server is down.
func (c *fileCopy) rewriterSince(own *server, current []byte) rewriter {
	var now fileCopy
	if own != nil {
		now.count(own)
	}
	switch rewrites, roleChanges := now.Rewrites-c.Rewrites, now.RoleChanges-c.RoleChanges; {
	case now.RunID != c.RunID || rewrites < 0 || roleChanges < 0: // a restart or CONFIG RESETSTAT has cleared the counters
		if conf.Source(current) != conf.Source(c.Text) {
			return somebody
		}
	case rewrites == 0 || roleChanges == 0:
	case roleChanges >= rewrites && now.Kills-c.Kills >= 2*rewrites: // Sentinel's transaction ends with two CLIENT KILL
		return onlySentinel
	default:
		return somebody
	}
	return nobody
}

// Mend implements driver.Mender.
func (r *redis) Mend(ctx context.Context, notes driver.Notes) error {
	if r.sentinel == nil {
		return nil
	}
	own, err := readStatistics(ctx, r.own())
	if err != nil && !isGone(err) || err == nil && notes.Get(noteFile) != "" { // status checks report the error, and Finish has its own copy
		return nil
	}
	if c := r.lastCopy(notes); c != nil {
		if err := r.undoRewrite(ctx, c, own, notes); err != nil {
			return fmt.Errorf("put %s back after Sentinel's rewrite: %w", c.Path, err)
		}
	}
	if own != nil {
		r.copyFile(ctx, own, notes)
	}
	if r.astray.Swap(false) {
		_ = r.restoreRole(ctx, notes) // the status reports the wrong role, and Sentinel corrects it too
	}
	return nil
}

// undoRewrite puts the copy back if the file has no other change than Sentinel's. Otherwise it removes only the repeated lines.
func (r *redis) undoRewrite(ctx context.Context, c *fileCopy, own *server, notes driver.Notes) error {
	current := c.savedFile
	if current.read() != nil { // Predict reports a file that cannot be read
		return nil
	}
	by := c.rewriterSince(own, current.Text)
	if by == nobody {
		return nil
	}
	if by == onlySentinel {
		err := r.putCopyBack(ctx, c, current.Text)
		switch {
		case err == nil:
			return c.warnOfLostLink(notes)
		case bytes.Equal(current.Text, c.Text): // the server could not write the file either; status checks report a wrong replicaof
			return nil
		case !errors.Is(err, errEditedSince) && !errors.Is(err, errSettingsRefused) && c.mayReplace():
			return err
		}
		if err := r.keepCopy(&c.savedFile, err, notes); err != nil {
			return err
		}
	}
	if cleaned := c.files(current.Text).WithoutRepeats(current.Text); !bytes.Equal(cleaned, current.Text) && c.mayReplace() {
		return current.write(cleaned)
	}
	return nil
}

// putCopyBack takes the role from the server, because Sentinel may have changed it again since the file was read.
func (r *redis) putCopyBack(ctx context.Context, c *fileCopy, current []byte) error {
	own, err := readSettings(ctx, r.own())
	if err != nil {
		return err
	}
	if c.changedSince(own, current) {
		return errEditedSince
	}
	var role []byte
	if !own.isPrimary() {
		if role, err = replicaOfLine(own.upstream()); err != nil {
			return err
		}
	}
	logins := c.files(c.Text).UnsavedLogins(r.config.User, own.Settings["masteruser"])
	restored := conf.Restore(conf.Restore(c.Text, current, logins), role, nil)
	if bytes.Equal(restored, current) {
		return nil
	}
	return c.write(restored)
}

// copyFile updates the copy. The argument own must be older than the file's content, so that no rewrite goes unnoticed.
func (r *redis) copyFile(ctx context.Context, own *server, notes driver.Notes) {
	last, path := r.lastCopy(notes), own.Info.text("config_file")
	var next fileCopy
	if last != nil && last.RunID == own.Info.text("run_id") && last.Version == own.version() {
		next = *last
	} else if known := r.process(own); path == "" || known.process.PID != own.pid() && !machine.InContainer(known.process.PID) || r.uncopied.Load() == known.runID {
		return
	} else if launch, err := r.findLaunch(ctx, own); err == nil {
		f, ok := launch.mainFile(path)
		if !ok {
			r.uncopied.Store(known.runID)
			return
		}
		next = fileCopy{savedFile: f, Version: launch.Version, Options: launch.Options, Dir: launch.Dir}
	}
	if next.Path == "" || next.read() != nil {
		return
	}
	next.count(own)
	if last != nil && reflect.DeepEqual(next, *last) {
		return
	}
	// The driver writes that file as root, so it must be one that the server has taken settings from.
	if !conf.HasSettings(next.Version, next.Text) {
		return
	}
	if again, err := readStatistics(ctx, r.own()); err != nil || again.calls("config|rewrite") != next.Rewrites {
		return // the text may be rewritten already, so the next status check needs the earlier copy
	}
	next.Digest, next.At = sha256.Sum256(next.Text), time.Now()
	r.copied.Store(&next)
	_ = noteJSON(notes, noteCopy, next) // a full disk must not block a stop, and this agent still has the copy
}

// repeats describes the lines that a failover would repeat in the main file, or returns nil.
func (p *prediction) repeats() *reason.Reason {
	names, first := p.files.Repeated()
	path := p.own.Info.text("config_file")
	if len(names) == 0 || !p.launch.canRewrite(path) {
		return nil
	}
	return reason.Errorf("a failover by Sentinel copies %s from %s into %s, and a server cannot start with both", strings.Join(names, " and "), cmp.Or(first.File, first.String()), path)
}

const avoidRepeats = "move those lines into the main file on each server, or let the agents replace that file"

// expectRepeats reports repeated lines that the driver would not remove. The argument hasAgent is false in repliagent inspect.
func (p *prediction) expectRepeats(handsOver, hasAgent, hasCopy bool) {
	switch why := p.repeats(); {
	case why == nil || hasCopy && p.mayReplace():
	case handsOver && hasAgent && !p.mayReplace():
		p.harm(record.HarmFileError, "", fmt.Sprintf("The start would fail, because %s.", why), "First "+avoidRepeats+".")
	default:
		p.addNotChecked("%s; %s", why, avoidRepeats)
	}
}

// refuseRepeats fails if the driver could not repair the file after a switchover, which no start check precedes.
func (r *redis) refuseRepeats(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	if p, err := r.compareFiles(ctx); err == nil && p.repeats() != nil && !p.mayReplace() { // saveFile reports an error
		return p.repeats().Advise(avoidRepeats)
	}
	return nil
}
