package needs

import (
	"context"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/supervisor"
)

// Process is a running server, and what is known of how it will be started the next time.
type Process struct {
	PID     int
	View    machine.View
	Started time.Time
	// Now is how the process was started, unless it has overwritten that. Next has the same arguments, unless Defined is true.
	Now, Next Launch
	// Defined is true if the definition starts the program without a wrapper, so that Next is known.
	Defined bool
	// MoreArgs is the size of the unknown arguments that a wrapper adds to those in Next, with one byte before each.
	MoreArgs int
	// Definition is nil unless a supervisor is known to start the process.
	Definition *supervisor.Definition

	named supervisor.Supervisor // the one in the agent's file, even if it does not run the process
	// unanswered says why it is unknown whether a supervisor runs the process, or is nil.
	unanswered error
}

// Launch is a command line with its surroundings.
type Launch supervisor.Launch

// Find describes a process. The argument named is the supervisor in the agent's file. It may be nil, and so may the host.
func Find(ctx context.Context, host supervisor.Host, named supervisor.Supervisor, pid int) (*Process, error) {
	view, err := machine.ViewOf(pid)
	started := machine.StartedExactly(pid)
	if err != nil || started == nil {
		return nil, machine.ErrNoProcess
	}
	const tick = 20 * time.Millisecond // the kernel rounds the start down
	args, _ := machine.CommandLine(pid)
	p := &Process{PID: pid, View: view, Started: started.Add(tick), Now: Launch{Args: args[1:], Dir: machine.WorkingDirectory(pid)}, named: named}
	p.Now.Env, _ = machine.Environment(pid) // after an error, the View is Foreign
	p.Next = p.Now
	if host != nil {
		p.Definition, p.unanswered = host.Definition(ctx, named, pid)
	}
	if p.Container() != nil {
		p.adoptContainer()
	} else if p.Definition != nil && p.Definition.Launch != nil {
		p.adopt()
	}
	return p, nil
}

// isOwn reports whether a command runs the process's program, or another version of it.
func (p *Process) isOwn(c supervisor.Command) bool {
	const maxName = 15 // the kernel cuts the name of a process
	program, _ := machine.Program(p.PID)
	if script := machine.Script(p.PID); script != "" {
		return c.Program == script || c.Program == program && slices.Contains(c.Args, script)
	}
	name := filepath.Base(c.Program)
	resolved, _ := p.View.Resolve(c.Program)
	return name[:min(len(name), maxName)] == machine.Name(p.PID) || resolved != "" && resolved == program
}

// adopt takes Next from the definition. Under a wrapper, it takes only the variables.
func (p *Process) adopt() {
	next := Launch(*p.Definition.Launch)
	if !p.definitionMayHaveChanged() && len(p.Now.Env) > 0 { // the supervisor's own variables count too
		env := maps.Clone(p.Now.Env)
		maps.Copy(env, next.Env)
		next.Env = env
	}
	p.Defined = p.isOwn(p.Definition.Start[0])
	if !p.Defined {
		next.Args, next.Dir = p.Now.Args, p.Now.Dir
	}
	p.Next = next
}

// Origin returns the place of a variable.
func (l Launch) Origin(name string) Place {
	return Place{name, l.Origins[name].File, l.Origins[name].Number}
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
	return v.ChangedNear(path).After(since)
}

// DefinitionChanged reports whether the definition or one of its environment files has changed since the process started.
func (p *Process) DefinitionChanged() bool {
	return p.Definition != nil && p.Definition.Changed.After(p.Started)
}

func (p *Process) definitionMayHaveChanged() bool {
	return p.Definition != nil && p.Definition.MayHaveChanged.After(p.Started)
}
