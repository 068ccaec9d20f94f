package needs

import (
	"path/filepath"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/supervisor"
)

// Container returns the container of a process, or nil if there is none, or its engine has not answered.
func (p *Process) Container() *supervisor.Container {
	if p.Definition == nil {
		return nil
	}
	return p.Definition.Container
}

// Hidden reports whether the process has a root directory of which the agent does not know what the next start finds again.
func (p *Process) Hidden() bool { return p.Container() == nil && machine.HasOtherRoot(p.PID) }

// NextView is like View, but also shows the sources of a container's mounts that have been replaced since Find.
func (p *Process) NextView() machine.View {
	if p.Container() == nil {
		return p.View
	}
	sources := map[string]string{}
	for _, area := range p.Definition.Areas {
		if area.Source != "" {
			sources[area.Path] = area.Source
		}
	}
	return p.View.Remounted(sources)
}

// adoptContainer makes the View that of the next start. An entrypoint stands between the definition and the process, so the process itself
// shows best how it is started. Only if it has overwritten its arguments do those of the definition count.
func (p *Process) adoptContainer() {
	c := p.Container()
	p.View = p.NextView()
	shown, size := machine.CommandLine(p.PID)
	sizeOf := func(args []string) int { return len(strings.Join(args, " ")) + 1 }
	p.Next.Dir, p.Next.Env = c.Dir, c.Env
	if !strings.Contains(shown[0], " ") && sizeOf(shown) == size {
		p.Defined, p.Next.Env = true, p.Now.Env
	} else if c.Args != nil && sizeOf(c.Args) <= size {
		p.Defined, p.MoreArgs, p.Next.Args = true, size-sizeOf(c.Args), c.Args[1:]
	}
}

// onMachine returns the path on the machine that has a path of the server, without symbolic links. It returns "" for a path that only
// the server's container has.
func (c *checker) onMachine(path string) string {
	path = c.target(path)
	if c.Container() == nil {
		return path
	}
	area := c.areaOf(path)
	if area.Source == "" {
		return ""
	}
	path = filepath.Join(area.Source, strings.TrimPrefix(path, area.Path))
	if resolved, err := machine.System().Resolve(area.Source); err == nil {
		return filepath.Join(resolved, strings.TrimPrefix(path, area.Source))
	}
	return path
}

// checkArea finds data that the next start, or the next container, would not find.
func (c *checker) checkArea(d Data) {
	area := c.areaOf(d.Dir)
	if c.Container() != nil {
		area = c.areaOf(c.target(d.Dir))
		if at := slices.IndexFunc(c.Container().Moved, func(a supervisor.Area) bool { return c.target(a.Path) == c.target(d.Dir) }); at >= 0 && area.Ends != supervisor.AtNextStart {
			area = c.Container().Moved[at]
		}
	}
	if area.Ends == supervisor.Never || !area.Moved && c.acceptsVolatile() {
		return
	}
	f := failure{Place: d.Place, path: d.Dir, changed: true, cause: area.Cause, advice: area.Advice, detail: "The path is " + d.Dir + "."}
	if c.Container().AtBootToo(area.Ends) && c.Companion == "" {
		atBoot, verdict := f, c.goneAtBoot(d)
		atBoot.cause += "; " + c.Container().BootCause
		if area.Moved {
			verdict = LosesAtBoot
		}
		c.report(verdict, atBoot)
	}
	switch {
	case area.Ends == supervisor.AtNextStart:
		f.losesData = c.losesWithout(d) || area.Moved
		c.fail(f)
	case c.Companion != "":
	case area.Moved || area.Ends == supervisor.AtCreation && !d.CopiesBack && !d.Part:
		c.report(LosesAtCreation, f)
	case area.Ends == supervisor.AtRemoval && c.Container().AtBootToo(area.Ends):
	default:
		c.result.EmptyAtCreation = c.result.EmptyAtCreation || area.Ends == supervisor.AtCreation
		c.report(DiffersAtCreation, f)
	}
}

// Lasts reports whether a new container would find a file again.
func (p *Process) Lasts(path string) bool {
	area := p.areaOf(path)
	return !p.Hidden() && (area.Ends == supervisor.Never || area.Ends == supervisor.AtRemoval)
}
