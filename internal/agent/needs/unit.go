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
	"github.com/replicante-io/playbooks/internal/agent/units"
)

// This file checks what systemd itself needs to start the unit. It asks as root, and only for paths that the unit names.

func (c *checker) checkUnit() {
	u := c.Unit
	if u == nil || !u.Loaded || c.Managed || c.container {
		return
	}
	c.checked("its unit")
	for _, command := range slices.Concat(u.Before, u.Start, u.After) {
		if command.Key == "ExecStart" || !command.MayFail && command.Key != "ExecStopPost" {
			c.needForUnit(units.Path{Key: command.Key, Path: command.Program}, execute)
		}
	}
	for _, p := range slices.Concat(u.EnvironmentFiles, u.Paths) {
		if p.Absent {
			c.needForUnit(p, Absent)
			continue
		}
		c.result.Watch.addPath(c, p.Path, p.Key == "EnvironmentFile")
		if !p.Optional && !strings.ContainsAny(p.Path, "*?[") {
			c.needForUnit(p, Read)
		}
	}
	c.checkAccounts()
	for _, name := range u.Requires {
		if !strings.HasSuffix(name, ".service") {
			continue
		}
		if other, err := c.options.Systemd.Unit(c.ctx, name); err == nil && !other.Loaded {
			state := "missing"
			if other.Masked {
				state = "masked"
			}
			c.fail(failure{Place: Place{Setting: "Requires"}, changed: true, bySystemd: true, advice: "restore that unit, or remove the requirement",
				cause: fmt.Sprintf("unit %s requires %s, which is %s", u.Name, name, state)})
		}
	}
}

func (c *checker) needForUnit(of units.Path, access Access) {
	if !filepath.IsAbs(of.Path) || c.result.Unfinished {
		return
	}
	p := Path{Place: Place{Setting: of.Key}, Path: filepath.Clean(of.Path), Access: access, What: fmt.Sprintf("the path in %s of unit %s", of.Key, c.Unit.Name)}
	if access == execute {
		p.What = fmt.Sprintf("the program in %s of unit %s", of.Key, c.Unit.Name)
	}
	c.result.Watch.addPath(c, p.Path, access == execute)
	d := probe(systemView(), p)
	if d == nil || c.hangs(p.Place, p.What, p.Path, d.err) || c.isMade(d) || access == Read && !machine.IsAbsent(d.err) || !d.definite() {
		return
	}
	f := c.describe(p, d)
	if access == execute && !machine.IsAbsent(d.err) {
		f.cause, f.advice = p.What+" is not executable", "make it executable again"
	}
	f.bySystemd, f.changed = true, changedSince(systemView(), d.at, c.Started) || changedSince(systemView(), c.target(p.Path), c.Started)
	f.fatal = access != execute || machine.IsAbsent(d.err) || os.Geteuid() == 0
	c.fail(f)
}

// checkAccounts finds a user or a group that has been removed. This program reads only /etc/passwd and /etc/group.
func (c *checker) checkAccounts() {
	check := func(key, database, name string, err error) {
		if _, notNumber := strconv.Atoi(name); name == "" || err == nil || notNumber == nil || c.Unit.DynamicUser || !onlySources(database, "files", "compat", "systemd") {
			return
		}
		if changed := changedSince(systemView(), "/etc/"+database, c.Started); changed || c.unitChanged {
			c.fail(failure{Place: Place{Setting: key}, changed: true, bySystemd: true, fatal: true, advice: "create it, or correct the unit",
				cause: fmt.Sprintf("the %s %s of unit %s does not exist", strings.ToLower(key), name, c.Unit.Name)})
		}
	}
	_, err := user.Lookup(c.Unit.User)
	check("User", "passwd", c.Unit.User, err)
	for _, name := range c.Unit.Groups {
		_, err := user.LookupGroup(name)
		check("Group", "group", name, err)
	}
}

// adoptUser makes the checker ask as the user that the unit would start the server with, if that has changed.
func (c *checker) adoptUser() {
	if c.container || c.Unit.DynamicUser || !c.unitMayHaveChanged() && !changedSince(systemView(), "/etc/passwd", c.Started) {
		return
	}
	u := c.inside.User
	if next, err := user.Lookup(c.Unit.User); err == nil && next.Uid != strconv.Itoa(u.UID) && len(c.helpers) == 0 {
		uid, _ := strconv.Atoi(next.Uid)
		gid, _ := strconv.Atoi(next.Gid)
		u, c.unitChanged = machine.User{UID: uid, GID: gid}, true
		u.Groups = u.ListedGroups()
	}
	for _, name := range c.Unit.Groups {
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
	if p.FromUnit && machine.Script(p.PID) == "" && filepath.IsAbs(p.Unit.Start[0].Program) {
		return p.Unit.Start[0].Program
	} else if program == machine.Unnamed {
		return ""
	}
	return program
}
