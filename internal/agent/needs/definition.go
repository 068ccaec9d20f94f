package needs

import (
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/supervisor"
)

// This file checks what the supervisor itself needs for a start. It asks as root, and only for paths that the definition names.

func (c *checker) checkDefinition() {
	u := c.Definition
	if u == nil || !u.Loaded || c.Managed && c.Container() == nil {
		return
	}
	if c.Container() != nil {
		c.checked("its container")
	} else {
		c.checked("its unit")
	}
	for _, doubt := range u.Doubts {
		c.doubt(doubt)
	}
	for _, command := range slices.Concat(u.Before, u.Start, u.After) {
		if command.Role == supervisor.Starts || !command.MayFail && command.Role != supervisor.CleansUp {
			c.needForSupervisor(supervisor.Path{Key: command.Key, Path: command.Program}, execute)
		}
	}
	for _, p := range u.Paths {
		if p.Absent {
			c.needForSupervisor(p, Absent)
			continue
		}
		c.result.Watch.addPath(c, p.Path, p.Settings)
		if !p.Optional && !strings.ContainsAny(p.Path, "*?[") {
			c.needForSupervisor(p, Read)
		}
	}
	if c.Container() == nil {
		c.checkAccounts()
	}
	for _, fault := range u.Faults {
		f := failure{Place: Place{Setting: fault.Setting}, changed: true, bySupervisor: true, fatal: fault.Certain, cause: fault.Cause, advice: fault.Advice, detail: fault.Detail}
		if fault.When == supervisor.AtNextStart {
			c.fail(f)
		} else if fault.When == supervisor.AtCreation {
			c.report(DiffersAtCreation, f)
		}
	}
}

func (c *checker) needForSupervisor(of supervisor.Path, access Access) {
	if !filepath.IsAbs(of.Path) || c.result.Unfinished {
		return
	}
	p := Path{Place: Place{Setting: of.Key}, Path: filepath.Clean(of.Path), Access: access, What: fmt.Sprintf("the path in %s of %s", of.Key, c.Definition.By)}
	if access == execute {
		p.What = fmt.Sprintf("the program in %s of %s", of.Key, c.Definition.By)
	}
	c.result.Watch.addPath(c, p.Path, access == execute)
	d := probe(machine.System(), p)
	if d == nil || c.hangs(p.Place, p.What, p.Path, d.err) || c.isMade(d) || access == Read && !machine.IsAbsent(d.err) || !d.definite() {
		return
	}
	f := c.describe(p, d)
	if access == execute && !machine.IsAbsent(d.err) {
		f.cause, f.advice = p.What+" is not executable", "make it executable again"
	}
	f.bySupervisor, f.changed = true, changedSince(machine.System(), d.at, c.Started) || changedSince(machine.System(), c.target(p.Path), c.Started)
	f.fatal = access != execute || machine.IsAbsent(d.err) || os.Geteuid() == 0
	c.fail(f)
}

// checkAccounts finds a user or a group that has been removed. This program reads only /etc/passwd and /etc/group.
func (c *checker) checkAccounts() {
	check := func(key, database, name string, err error) {
		if _, notNumber := strconv.Atoi(name); name == "" || err == nil || notNumber == nil || c.Definition.DynamicUser || !onlySources(database, "files", "compat", "systemd") {
			return
		}
		if changed := changedSince(machine.System(), "/etc/"+database, c.Started); changed || c.redefined {
			c.fail(failure{Place: Place{Setting: key}, changed: true, bySupervisor: true, fatal: true, advice: "create it, or correct the unit",
				cause: fmt.Sprintf("the %s %s of %s does not exist", strings.ToLower(key), name, c.Definition.By)})
		}
	}
	_, err := user.Lookup(c.Definition.User)
	check("User", "passwd", c.Definition.User, err)
	for _, name := range c.Definition.Groups {
		_, err := user.LookupGroup(name)
		check("Group", "group", name, err)
	}
}

// adoptUser makes the checker ask as the user that the unit would start the server with, if that has changed.
func (c *checker) adoptUser() {
	if c.container || c.Definition.DynamicUser || !c.definitionMayHaveChanged() && !changedSince(machine.System(), "/etc/passwd", c.Started) {
		return
	}
	u := c.inside.User
	if next, err := user.Lookup(c.Definition.User); err == nil && next.Uid != strconv.Itoa(u.UID) && len(c.helpers) == 0 {
		uid, _ := strconv.Atoi(next.Uid)
		gid, _ := strconv.Atoi(next.Gid)
		u, c.redefined = machine.User{UID: uid, GID: gid}, true
		u.Groups = u.ListedGroups()
	}
	for _, name := range c.Definition.Groups {
		gid, err := strconv.Atoi(name)
		if group, unknown := user.LookupGroup(name); unknown == nil {
			gid, err = strconv.Atoi(group.Gid)
		}
		if err == nil && gid != u.GID && !slices.Contains(u.Groups, gid) {
			u.Groups = append(slices.Clip(u.Groups), gid)
		}
	}
	if u.UID != c.inside.User.UID || len(u.Groups) != len(c.inside.User.Groups) {
		c.inside = c.inside.As(u)
	}
}

// nextProgram returns the path of the program that the next start runs, as far as that is known.
func (p *Process) nextProgram() string {
	program, _ := machine.Program(p.PID)
	if p.Defined && p.Container() == nil && machine.Script(p.PID) == "" && filepath.IsAbs(p.Definition.Start[0].Program) {
		return p.Definition.Start[0].Program
	} else if program == machine.Unnamed {
		return ""
	}
	return program
}

// NeedGroup adds a group to which the server gives a file, so that its user must be in it. The name may be empty.
func (l *List) NeedGroup(at Place, name string) {
	if _, notNumber := strconv.Atoi(name); name == "" || notNumber == nil || machine.HasOtherRoot(l.PID) || l.View.User.UID == 0 ||
		!onlySources("group", "files", "compat", "systemd") {
		return
	}
	gid, own := -1, l.View.User
	if group, err := user.LookupGroup(name); err == nil {
		gid, _ = strconv.Atoi(group.Gid)
	}
	byUnit := l.Definition != nil && slices.Contains(l.Definition.Groups, name)
	if gid < 0 || gid != own.GID && !byUnit && !slices.Contains(own.ListedGroups(), gid) {
		l.Faults = append(l.Faults, Fault{Place: at, Fatal: true, Proven: changedSince(machine.System(), "/etc/group", l.Started),
			Cause: "the server's user is not in the group in " + at.String(), Advice: "add the user to that group, or correct the setting"})
	}
}
