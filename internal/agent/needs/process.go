package needs

import (
	"cmp"
	"context"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/units"
)

// Process is a running server, and what is known of how it will be started the next time.
type Process struct {
	PID     int
	View    machine.View
	Started time.Time
	// Now is how the process was started, unless it has overwritten that. Next has the same arguments, unless FromUnit is true.
	Now, Next Launch
	// FromUnit is true if the process's unit starts its program without a wrapper, so that Next is known.
	FromUnit bool
	// Unit is nil unless a service is known to start the process.
	Unit *units.Service

	named *units.Service // the unit in the agent's file, even if it does not contain the process
}

// Launch is a command line with its surroundings.
type Launch struct {
	Args []string // without the program
	Env  map[string]string
	Dir  string // the working directory; "" if it is unknown
	// Origins has the line of each variable that comes from an environment file.
	Origins map[string]Place
}

// Find describes a process. The argument unit is the unit in the agent's file, or "". Any other unit counts only if the process is its main
// process, because a service such as cron contains more than it starts. The manager may be nil.
func Find(ctx context.Context, systemd *units.Manager, unit string, pid int) (*Process, error) {
	view, err := machine.ViewOf(pid)
	started := machine.StartedExactly(pid)
	if err != nil || started == nil {
		return nil, machine.ErrNoProcess
	}
	const tick = 20 * time.Millisecond // the kernel rounds the start down
	args, _ := machine.CommandLine(pid)
	p := &Process{PID: pid, View: view, Started: started.Add(tick), Now: Launch{Args: args[1:], Dir: machine.WorkingDirectory(pid)}}
	p.Now.Env, _ = machine.Environment(pid) // after an error, the View is Foreign
	p.Next = p.Now
	read := func(name string) *units.Service {
		if name == "" || systemd == nil {
			return nil
		}
		s, _ := systemd.Service(ctx, name) // without systemd, no unit is known
		return s
	}
	p.named = read(unit)
	if p.named != nil && machine.InGroup(pid, p.named.Group) {
		p.Unit = p.named
	} else if s := read(machine.Service(pid)); s != nil && s.PID == pid {
		p.Unit = s
	}
	if p.Unit != nil { // systemd does not notice a new folder of drop-ins
		p.Unit.Stale = p.Unit.Stale || slices.ContainsFunc(p.dropIns(), func(path string) bool { return !slices.Contains(p.Unit.Files, path) })
	}
	if p.Unit != nil && len(p.Unit.Start) == 1 {
		p.adoptUnit()
	}
	return p, nil
}

// isOwn reports whether a command runs the process's program, or another version of it.
func (p *Process) isOwn(c units.Command) bool {
	const maxName = 15 // the kernel cuts the name of a process
	program, _ := machine.Program(p.PID)
	if script := machine.Script(p.PID); script != "" {
		return c.Program == script || c.Program == program && slices.Contains(c.Args, script)
	}
	name := filepath.Base(c.Program)
	resolved, _ := p.View.Resolve(c.Program)
	return name[:min(len(name), maxName)] == machine.Name(p.PID) || resolved != "" && resolved == program
}

// variable matches what systemd expands in an argument.
var variable = regexp.MustCompile(`\$\{\w+\}|\$\$`)

// adoptUnit takes Next from the unit, unless an environment file cannot be read. Under a wrapper, it takes only the variables.
func (p *Process) adoptUnit() {
	next := Launch{Env: map[string]string{}, Dir: p.Unit.Dir, Origins: map[string]Place{}}
	for _, assignment := range p.Unit.Environment {
		name, value, _ := strings.Cut(assignment, "=")
		next.Env[name] = value
	}
	for _, file := range p.Unit.EnvironmentFiles {
		for _, path := range systemView().Glob(file.Path) {
			text, _, err := systemView().ReadFile(path)
			if err != nil {
				return
			}
			next.readVariables(path, string(text))
		}
	}
	args := p.Unit.Start[0].Args
	for _, arg := range args[min(1, len(args)):] {
		if name, whole := strings.CutPrefix(arg, "$"); whole && !strings.ContainsAny(name, "{$") {
			next.Args = append(next.Args, SplitWords(next.Env[name])...)
		} else {
			next.Args = append(next.Args, variable.ReplaceAllStringFunc(arg, func(found string) string {
				return cmp.Or(next.Env[strings.Trim(found, "${}")], map[string]string{"$$": "$"}[found])
			}))
		}
	}
	if !p.unitMayHaveChanged() && len(p.Now.Env) > 0 { // the manager's own variables count too
		env := maps.Clone(p.Now.Env)
		maps.Copy(env, next.Env)
		next.Env = env
	}
	p.FromUnit = p.isOwn(p.Unit.Start[0])
	if !p.FromUnit {
		next.Args, next.Dir = p.Now.Args, p.Now.Dir
	}
	p.Next = next
}

// systemView is the View with which systemd itself opens the files that a unit names.
func systemView() machine.View { return machine.View{}.Outside() }

var (
	assignment = regexp.MustCompile(`(?s)^[ \t]*(\w+)[ \t]*=[ \t]*((?:"(?:[^"\\]|\\.)*"|'[^']*'|[ \t])*)((?:[^\n\\]|\\.)*)`)
	quoted     = regexp.MustCompile(`(?s)"(?:[^"\\]|\\.)*"|'[^']*'`)
	word       = regexp.MustCompile(`(?s)(?:"(?:[^"\\]|\\.)*"|'[^']*'|\S)+`)
	escaped    = regexp.MustCompile(`(?s)\\.`)
)

// readVariables reads an environment file as systemd does. Only a whole line can be a comment.
func (l *Launch) readVariables(path, text string) {
	for line := 1; text != ""; {
		length := strings.IndexByte(text+"\n", '\n')
		if parts := assignment.FindStringSubmatch(text); parts != nil {
			length = len(parts[0])
			l.Env[parts[1]] = unquote(strings.Join(quoted.FindAllString(parts[2], -1), "")) + unescape(strings.TrimSpace(parts[3]))
			l.Origins[parts[1]] = Place{parts[1], path, line}
		}
		length = min(length+1, len(text))
		line, text = line+strings.Count(text[:length], "\n"), text[length:]
	}
}

func unescape(text string) string {
	return escaped.ReplaceAllStringFunc(text, func(found string) string { return strings.TrimPrefix(found[1:], "\n") })
}

func unquote(text string) string {
	return quoted.ReplaceAllStringFunc(text, func(found string) string {
		if found[0] == '\'' {
			return found[1 : len(found)-1]
		}
		return unescape(found[1 : len(found)-1])
	})
}

// SplitWords splits the value of a variable into arguments.
func SplitWords(text string) (words []string) {
	for _, found := range word.FindAllString(text, -1) {
		words = append(words, unquote(found))
	}
	return words
}

// Path makes a path absolute as the next start would. It stays relative if the working directory is unknown, and "" stays empty.
func (l Launch) Path(path string) string {
	if path == "" || filepath.IsAbs(path) {
		return path
	}
	return filepath.Join(l.Dir, path)
}

// Flag returns the value of the last argument of the form NAME=VALUE or NAME VALUE, with any of the names.
func (l Launch) Flag(names ...string) (value string) {
	for i, arg := range l.Args {
		if name, rest, joined := strings.Cut(arg, "="); slices.Contains(names, name) && joined {
			value = rest
		} else if slices.Contains(names, arg) && i+1 < len(l.Args) {
			value = l.Args[i+1]
		}
	}
	return value
}

// Edited reports whether a file has been written, replaced or removed since the process started, or has got another owner or mode. For a
// pattern, a change of its directory counts.
func (p *Process) Edited(path string) bool { return changedSince(p.View, path, p.Started) }

// changedSince asks the nearest directory about a path that cannot be reached.
func changedSince(v machine.View, path string, since time.Time) bool {
	for filepath.IsAbs(path) {
		if changed := v.Changed(path); !changed.IsZero() || path == "/" {
			return changed.After(since)
		}
		path = filepath.Dir(path)
	}
	return false
}

// unitFiles returns the files from which systemd would read the unit at the next boot.
func (p *Process) unitFiles() []string {
	if p.Unit == nil {
		return nil
	}
	local := "/etc/systemd/system/" + p.Unit.Name
	return slices.Concat(p.Unit.Files, []string{local, local + ".d"}, p.dropIns())
}

func (p *Process) dropIns() []string {
	return systemView().Glob("/etc/systemd/system/" + p.Unit.Name + ".d/[^.]*.conf")
}

// UnitChanged reports whether the unit or one of its environment files has changed since the process started.
func (p *Process) UnitChanged() bool {
	if p.Unit == nil {
		return false
	}
	changed := func(path string) bool { return systemView().Changed(path).After(p.Started) }
	return slices.ContainsFunc(p.unitFiles(), changed) || slices.ContainsFunc(p.Unit.EnvironmentFiles, func(file units.Path) bool {
		return !strings.HasPrefix(file.Path, "/run/") && changedSince(systemView(), file.Path, p.Started)
	})
}

// unitMayHaveChanged is also true if a drop-in may have been removed together with its folder.
func (p *Process) unitMayHaveChanged() bool {
	return p.UnitChanged() || p.Unit != nil && systemView().Changed("/etc/systemd/system").After(p.Started)
}

// HasSystemd reports whether systemd has booted this machine.
func HasSystemd() bool {
	_, err := os.Stat("/run/systemd/system")
	return err == nil
}
