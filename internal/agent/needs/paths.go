package needs

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/replicante-io/playbooks/internal/agent/machine"
)

// denial is the machine's answer to a path that a start cannot use.
type denial struct {
	// at is the path itself, or the directory above it that is missing or closed.
	at  string
	err error
}

// The denials that no system call returns.
var (
	errExists    = errors.New("the path exists")
	errMode      = errors.New("the mode is forbidden")
	errNoExecute = errors.New("the library is not executable")
	errOwner     = errors.New("the owner is forbidden")
	errSandbox   = errors.New("the unit's sandbox closes the path")
)

// definite reports whether the denial would be the same at the next try.
func (d *denial) definite() bool {
	return slices.ContainsFunc([]error{unix.ENOENT, unix.ENOTDIR, unix.EISDIR, unix.ELOOP, unix.EACCES, unix.EPERM, unix.EROFS, errExists, errMode, errNoExecute, errOwner, errSandbox},
		func(known error) bool { return errors.Is(d.err, known) })
}

// probe asks whether a user can use a path. It returns nil if so.
func probe(v machine.View, p Path) *denial {
	info, err := v.Stat(p.Path)
	absent, parent := errors.Is(err, unix.ENOENT), filepath.Dir(p.Path)
	switch {
	case p.Access == Absent && err == nil:
		return &denial{p.Path, errExists}
	case p.Access == Absent && !errors.Is(err, machine.ErrHangs):
		return nil
	case p.Access == Create && err == nil && isKept(v, parent, info):
		return &denial{p.Path, unix.EPERM}
	case p.Access == Create, absent && p.Access == Write:
		return needRights(v, parent, unix.W_OK|unix.X_OK)
	case absent && p.Access == MakeDirectory:
		if _, err := v.Lstat(p.Path); err == nil { // the target of a symbolic link is gone
			return &denial{p.Path, unix.ENOENT}
		}
		return needRights(v, filepath.Dir(blame(v, p.Path, err).at), unix.W_OK|unix.X_OK)
	case err != nil:
		return blame(v, p.Path, err)
	case info.IsDir() && (p.Access == Update || p.Access == Write || p.Access == execute):
		return &denial{p.Path, unix.EISDIR}
	case !info.IsDir() && (p.Access == Directory || p.Access == MakeDirectory):
		return &denial{p.Path, unix.ENOTDIR}
	}
	rights := map[Access]uint32{Read: unix.R_OK, Update: unix.R_OK | unix.W_OK, Write: unix.W_OK, execute: unix.X_OK}[p.Access]
	if info.IsDir() {
		rights = cmp.Or(rights, unix.R_OK|unix.W_OK) | unix.X_OK
	}
	if err := v.Access(p.Path, rights); err != nil {
		return &denial{p.Path, err}
	}
	owner, forbidden := ownerOf(info), p.Mode.Forbidden
	if owner == 0 && p.Mode.ForbiddenIfRoot != 0 {
		forbidden = p.Mode.ForbiddenIfRoot
	} else if p.Mode.Own && owner != v.User.UID {
		return &denial{p.Path, errOwner}
	}
	if info.Mode()&forbidden != 0 {
		return &denial{p.Path, errMode}
	} else if p.Mode.AnyOf != 0 && info.Mode()&p.Mode.AnyOf == 0 {
		return &denial{p.Path, errNoExecute}
	}
	return nil
}

// isKept reports whether a directory such as /tmp keeps the user from replacing a file of somebody else.
func isKept(v machine.View, dir string, file fs.FileInfo) bool {
	info, err := v.Stat(dir)
	return err == nil && info.Mode()&fs.ModeSticky != 0 && v.User.UID != 0 && ownerOf(file) != v.User.UID && ownerOf(info) != v.User.UID
}

func ownerOf(info fs.FileInfo) int { return int(info.Sys().(*syscall.Stat_t).Uid) }

func needRights(v machine.View, dir string, rights uint32) *denial {
	if _, err := v.Stat(dir); err != nil {
		return blame(v, dir, err)
	}
	if err := v.Access(dir, rights); err != nil {
		return &denial{dir, err}
	}
	return nil
}

// blame finds the first part of a path that is missing, or the directory that keeps the user out.
func blame(v machine.View, path string, err error) *denial {
	for !errors.Is(err, machine.ErrHangs) && path != "/" {
		if _, above := v.Stat(filepath.Dir(path)); above == nil {
			break
		}
		path = filepath.Dir(path)
	}
	if _, own := v.Lstat(path); errors.Is(own, unix.EACCES) {
		path = filepath.Dir(path)
	}
	return &denial{path, err}
}

func (c *checker) checkPaths() {
	for _, p := range c.Paths {
		if p.Path != "" && !slices.ContainsFunc(c.Data, func(d Data) bool { return d.Dir == p.Path }) {
			c.checked("files and directories")
		}
		c.checkPath(p)
	}
}

func (c *checker) checkPath(p Path) {
	switch {
	case p.Path == "" || c.result.Unfinished || within(p.Path, "/dev/stdout", "/dev/stderr", "/dev/fd", "/proc"):
		return
	case !filepath.IsAbs(p.Path):
		c.doubt(p.String() + " is relative to an unknown directory")
		return
	}
	p.Path = filepath.Clean(p.Path)
	c.result.Watch.addPath(c, p.Path, p.Access == Read || p.Access == execute)
	d := c.deny(p)
	if d == nil {
		c.checkUnderNewRules(p)
		if p.Access != Read && p.Access != execute && p.Access != Absent && !within(c.target(p.Path), c.dataDirs()...) {
			c.checkRoom(p.Place, p.noun(), p.Path, 1<<20)
		}
		return
	}
	if c.hangs(p.Place, p.noun(), p.Path, d.err) || c.isMade(d) {
		return
	}
	if !d.definite() {
		c.doubt(p.noun() + " could not be checked")
		return
	}
	f := c.describe(p, d)
	byRights := !machine.IsAbsent(d.err) && !errors.Is(d.err, errMode) && !errors.Is(d.err, errExists)
	f.mendable = !machine.IsAbsent(d.err) && within(d.at, c.dataDirs()...) || machine.IsAbsent(d.err) && p.Access != Read && p.Access != Update && p.Access != execute
	f.ofData = p.OfData && machine.IsAbsent(d.err)
	f.fatal = p.Fatal && (!byRights || c.inside.Exact && !c.startsAsRoot())
	f.changed = errors.Is(d.err, errSandbox) && c.definitionMayHaveChanged() || changedSince(c.inside, d.at, c.Started) || changedSince(c.inside, c.target(p.Path), c.Started) || c.usesDetachedMount()
	c.fail(f)
}

// dataDirs returns the directories that an entrypoint gives to the server's user.
func (c *checker) dataDirs() (dirs []string) {
	for _, d := range c.Data {
		dirs = append(dirs, d.Dir)
	}
	return dirs
}

// deny asks inside the sandbox of the running process, and corrects the answer by the unit as it is now. The sandbox can be outdated: a
// directory that was deleted and made again is no longer writable in it.
func (c *checker) deny(p Path) *denial {
	d := probe(c.inside, p)
	if c.Definition == nil || c.container || p.Access == Absent || d != nil && errors.Is(d.err, machine.ErrHangs) {
		return d
	}
	closed := c.closedByUnit(p)
	switch {
	case d == nil && closed && !c.Managed && (c.definitionMayHaveChanged() || c.barredByUnit(p)):
		return &denial{p.Path, errSandbox}
	case d == nil:
		return nil
	}
	if outside := probe(c.outside, p); outside != nil {
		return outside
	} else if closed {
		return &denial{p.Path, errSandbox}
	}
	return nil
}

// closedByUnit reports whether the unit hides a path, or lets nobody write where the start has to.
func (c *checker) closedByUnit(p Path) bool {
	box := c.Definition.Sandbox
	return c.hiddenByUnit(p) || c.barredByUnit(p) || p.Access != Read && p.Access != execute && c.depth(p, box.ReadOnly) > c.depth(p, box.Writable)
}

func (c *checker) hiddenByUnit(p Path) bool {
	return c.depth(p, c.Definition.Sandbox.Hidden) > c.depth(p, c.Definition.Sandbox.Bound)
}

// barredByUnit reports whether the unit lets the server run no code from a library.
func (c *checker) barredByUnit(p Path) bool {
	return p.Mode.AnyOf != 0 && c.depth(p, c.Definition.Sandbox.NoCode) > c.depth(p, c.Definition.Sandbox.Code)
}

// depth returns how specific the deepest of the directories above a path is, or -1.
func (c *checker) depth(p Path, dirs []string) int {
	path, deepest := c.target(p.Path), -1
	for _, dir := range dirs {
		if within(path, dir, c.target(dir)) {
			deepest = max(deepest, len(c.target(dir)))
		}
	}
	return deepest
}

// target resolves the symbolic links in a path, as far as the path exists.
func (c *checker) target(path string) string {
	if resolved, err := c.outside.Resolve(path); err == nil {
		return resolved
	} else if path == "/" || !filepath.IsAbs(path) || errors.Is(err, machine.ErrHangs) || errors.Is(err, unix.ELOOP) {
		return path
	}
	dir := c.target(filepath.Dir(path))
	if link, err := c.outside.Readlink(path); err == nil {
		return filepath.Clean(Launch{Dir: dir}.Path(link))
	}
	return filepath.Join(dir, filepath.Base(path))
}

// isMade reports whether the supervisor or a known wrapper makes the directory anew, or gives it back to the user.
func (c *checker) isMade(d *denial) bool {
	related := func(dir string) bool { return within(d.at, dir) || machine.IsAbsent(d.err) && within(dir, d.at) }
	if machine.IsAbsent(d.err) && slices.ContainsFunc(c.wrappers, func(w Wrapper) bool { return slices.ContainsFunc(w.Makes, related) }) {
		return true
	}
	return c.Definition != nil && (slices.ContainsFunc(c.Definition.Runtime, related) || slices.ContainsFunc(c.Definition.Kept, func(dir string) bool {
		top, err := c.outside.Stat(dir)
		return related(dir) && (err != nil || within(dir, d.at) || !machine.IsAbsent(d.err) && ownerOf(top) != c.inside.User.UID)
	}))
}

// startsAsRoot reports whether the server changes its user by itself, and so may open a file before that.
func (c *checker) startsAsRoot() bool {
	return c.Definition != nil && c.Container() == nil && (c.Definition.DynamicUser || c.Definition.User == "" && c.inside.User.UID != 0 && len(c.wrappers) == 0)
}

// checkUnderNewRules finds a path that the user gets at only through a group that the user has left. AppArmor and SELinux are not modelled.
func (c *checker) checkUnderNewRules(p Path) {
	if left, remaining := c.leftGroups(); len(left) > 0 {
		if d := probe(c.inside.As(remaining), p); d != nil && errors.Is(d.err, unix.EACCES) {
			// A directory service could still give the user that group.
			fatal := p.Fatal && c.inside.Exact && !c.startsAsRoot() && onlySources("group", "files", "compat", "systemd")
			c.fail(failure{Place: p.Place, path: d.at, changed: true, fatal: fatal, cause: fmt.Sprintf("the user %s has left a group that it needs for %s", c.user, p.noun()),
				advice: "add the user to " + strings.Join(left, " or ") + " again", detail: c.stateOf(d.at)})
		}
	}
	if c.container { // the engine's profile restricts no paths of the server
		return
	}
	profile, _ := os.ReadFile(fmt.Sprintf("/proc/%d/attr/current", c.PID))
	confined := strings.Contains(string(profile), "(enforce)") || strings.Contains(string(profile), "_t:") && !strings.Contains(string(profile), "unconfined")
	if confined && p.File != "" && c.Edited(p.File) {
		c.doubt("whether AppArmor or SELinux allows the paths in " + p.File)
	}
}

// leftGroups names the groups of the process that the user has left in /etc/group since the start, and returns the user without them.
func (c *checker) leftGroups() (left []string, u machine.User) {
	u = c.inside.User
	if c.container || u.UID == 0 || !changedSince(machine.System(), "/etc/group", c.Started) {
		return nil, u
	}
	listed := u.ListedGroups()
	u.Groups = slices.DeleteFunc(slices.Clone(u.Groups), func(gid int) bool {
		name := machine.GroupName(gid)
		stays := listed == nil || gid == u.GID || slices.Contains(listed, gid) || name == fmt.Sprint(gid) || c.Definition != nil && slices.Contains(c.Definition.Groups, name)
		if !stays {
			left = append(left, name)
		}
		return !stays
	})
	return left, u
}

// noun names the path without quoting it.
func (p Path) noun() string {
	if p.Access == Directory || p.Access == MakeDirectory {
		return cmp.Or(p.What, "the directory in "+p.String())
	}
	return cmp.Or(p.What, "the file in "+p.String())
}

func (c *checker) describe(p Path, d *denial) failure {
	f, noun := failure{Place: p.Place, path: d.at, detail: c.stateOf(d.at)}, p.noun()
	if d.at != p.Path {
		f.detail = "The path is " + p.Path + ". " + f.detail
	}
	orSetting := ", or correct the setting"
	if p.What != "" {
		orSetting = ""
	}
	switch verb := cmp.Or(map[Access]string{Read: "read", execute: "run", Create: "create", Directory: "work in", MakeDirectory: "work in"}[p.Access], "write"); {
	case machine.IsAbsent(d.err) && (p.Access == Create || p.Access == Write):
		f.cause, f.advice = "the directory for "+noun+" does not exist", "create it for the user "+c.user+orSetting
	case machine.IsAbsent(d.err), errors.Is(d.err, unix.EISDIR), errors.Is(d.err, unix.ELOOP):
		f.cause, f.advice = noun+" does not exist", cmp.Or(p.Advice, "restore it"+orSetting)
	case errors.Is(d.err, errExists):
		f.cause, f.advice = noun+" exists", "remove it, unless you intend that"
	case errors.Is(d.err, errMode):
		f.cause, f.advice = noun+" has a mode that the server rejects", fmt.Sprintf("give it to the user %s, with the mode %04o", c.user, p.usualMode())
	case errors.Is(d.err, errNoExecute):
		f.cause, f.advice = noun+" is not executable", "run chmod +x on it"
	case errors.Is(d.err, errOwner):
		f.cause, f.advice = noun+" has an owner that the server rejects", fmt.Sprintf("give it to the user %s, with the mode %04o", c.user, p.usualMode())
	case errors.Is(d.err, errSandbox):
		f.cause = fmt.Sprintf("the sandbox of %s does not let the server %s %s", c.Definition.By, verb, noun)
		f.advice, f.detail = c.Definition.Sandbox.Advice, "The path is "+p.Path+"."
		if c.hiddenByUnit(p) {
			f.advice = c.Definition.Sandbox.HiddenAdvice
		} else if c.barredByUnit(p) {
			f.cause, f.advice = fmt.Sprintf("the sandbox of %s does not let the server load %s", c.Definition.By, noun), c.Definition.Sandbox.CodeAdvice
		}
	case errors.Is(d.err, unix.EROFS):
		f.cause, f.advice = noun+" is on a read-only file system", "repair that file system"+orSetting
	default:
		f.cause, f.advice = fmt.Sprintf("the user %s may not %s %s", c.user, verb, noun), "give that user the access back"
	}
	if p.Effect != "" {
		f.cause += ", so " + p.Effect
	}
	return f
}

func (p Path) usualMode() fs.FileMode {
	if p.Access == Directory || p.Access == MakeDirectory {
		return 0o700
	}
	return 0o600
}

// stateOf describes a path in a sentence.
func (c *checker) stateOf(path string) string {
	info, err := c.outside.Stat(path)
	if err != nil {
		if link, err := c.outside.Readlink(path); err == nil {
			return fmt.Sprintf("%s is a symbolic link to %s, which cannot be reached.", path, link)
		}
		return path + " is missing."
	}
	stat := info.Sys().(*syscall.Stat_t)
	state := fmt.Sprintf("%s belongs to %s:%s, and has the mode %04o.", path, machine.UserName(int(stat.Uid)), machine.GroupName(int(stat.Gid)), info.Mode().Perm())
	// Each new entry changes a directory too, and a change before the start has done no harm.
	if changed := machine.ChangeTime(info); changed.After(c.Started) && (!info.IsDir() || changed.After(info.ModTime())) {
		state += " It was last changed on " + changed.Format(time.DateTime) + "."
	}
	return state
}
