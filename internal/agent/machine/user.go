package machine

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/user"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"
)

// User is the identity with which a process opens files.
type User struct {
	UID, GID int
	Groups   []int
	// Privileged is true if the user is not root, but has a capability that lifts the permissions of files.
	Privileged bool
}

// UserOf returns the user of a process. A setuid program counts as the user who has started it.
func UserOf(pid int) (u User, err error) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return u, err
	}
	numbers := func(name string, base int) (all []int) {
		_, rest, _ := strings.Cut(string(text), "\n"+name+":")
		line, _, _ := strings.Cut(rest, "\n")
		for word := range strings.FieldsSeq(line) {
			n, _ := strconv.ParseInt(word, base, 64)
			all = append(all, int(n))
		}
		return all
	}
	uids, gids, capabilities := numbers("Uid", 10), numbers("Gid", 10), numbers("CapEff", 16)
	if len(uids) < 2 || len(gids) < 2 || len(capabilities) == 0 {
		return u, fmt.Errorf("process %d does not show its user", pid)
	}
	u = User{UID: cmp.Or(uids[0], uids[1]), GID: cmp.Or(gids[0], gids[1]), Groups: numbers("Groups", 10)}
	u.Privileged = u.UID != 0 && capabilities[0]&(1<<unix.CAP_DAC_OVERRIDE|1<<unix.CAP_DAC_READ_SEARCH) != 0
	return u, nil
}

// UserName returns the name of a user, or else the number.
func UserName(uid int) string {
	if known, err := user.LookupId(strconv.Itoa(uid)); err == nil {
		return known.Username
	}
	return strconv.Itoa(uid)
}

// UserName returns the name of the View's user in the View's own /etc/passwd, which may be a container's, or else its name on the machine.
func (v View) UserName() string {
	text, _, _ := v.ReadFile("/etc/passwd") // after an error, it has no users
	for line := range strings.Lines(string(text)) {
		if fields := strings.Split(line, ":"); len(fields) > 2 && fields[2] == strconv.Itoa(v.User.UID) {
			return fields[0]
		}
	}
	return UserName(v.User.UID)
}

// GroupName returns the name of a group, or else the number.
func GroupName(gid int) string {
	if known, err := user.LookupGroupId(strconv.Itoa(gid)); err == nil {
		return known.Name
	}
	return strconv.Itoa(gid)
}

// ListedGroups returns the groups that a login of the user gets from /etc/passwd and /etc/group.
func (u User) ListedGroups() (groups []int) {
	known, err := user.LookupId(strconv.Itoa(u.UID))
	if err != nil {
		return nil
	}
	ids, _ := known.GroupIds() // after an error, the groups of the process remain
	for _, id := range ids {
		if gid, err := strconv.Atoi(id); err == nil {
			groups = append(groups, gid)
		}
	}
	return groups
}

// withListedGroups adds the groups that the user has joined since the process started.
func (u User) withListedGroups() User {
	u.Groups = slices.Compact(slices.Sorted(slices.Values(slices.Concat(u.Groups, u.ListedGroups()))))
	return u
}

// errOtherUser is returned in place of the system's error, which callers would take for an answer about their file.
var errOtherUser = errors.New("this process may not act as the server's user")

// as calls f with the rights of the user and without any capability. It changes only the current thread, and so f must start no
// goroutine. The caller must be root, and its goroutine must end soon: if the thread cannot get its rights back, it ends too.
//
// Only the effective IDs change, so the user can neither signal nor trace the thread.
func (u User) as(f func()) error {
	runtime.LockOSThread()
	var deathSignal int32
	_, _, _ = unix.RawSyscall(unix.SYS_PRCTL, unix.PR_GET_PDEATHSIG, uintptr(unsafe.Pointer(&deathSignal)), 0)
	groups, err := unix.Getgroups()
	gid := unix.Getegid()
	if err != nil || unix.Setgroups(u.Groups) != nil {
		runtime.UnlockOSThread()
		return errOtherUser
	}
	if err = errOtherUser; setEffective(unix.SYS_SETRESGID, u.GID) && setEffective(unix.SYS_SETRESUID, u.UID) && unix.Geteuid() == u.UID {
		err = nil
		f()
	}
	if setEffective(unix.SYS_SETRESUID, 0) && setEffective(unix.SYS_SETRESGID, gid) && unix.Setgroups(groups) == nil {
		// The kernel resets both of these when an ID changes. A core dump would contain passwords.
		_ = unix.Prctl(unix.PR_SET_PDEATHSIG, uintptr(deathSignal), 0, 0, 0)
		_ = unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0)
		runtime.UnlockOSThread()
	}
	return err
}

// setEffective makes the system call itself, because Go's wrappers would change all threads.
func setEffective(call uintptr, id int) bool {
	const unchanged = ^uintptr(0)
	_, _, errno := unix.RawSyscall(call, unchanged, uintptr(id), unchanged)
	return errno == 0
}
