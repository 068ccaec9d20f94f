package needs

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/supervisor"
)

// Options say what the agent's file says about the node.
type Options struct {
	Boot supervisor.Boot // nil if the machine has no service manager
	// OwnRestart is true if a command of the user restarts the server. It might prepare the machine.
	OwnRestart bool
	// ManualStart and VolatileData accept a server that is started by hand, and data that a reboot removes.
	ManualStart, VolatileData bool
	// Served returns the certificates that the server presents at one of its own addresses, or nil. It may be nil itself.
	Served func(context.Context, *net.TCPAddr) []*x509.Certificate
}

// Verdict is what a failed need means.
type Verdict int

// The verdicts about a restart, a reboot, and a new container.
const (
	Refuses   Verdict = iota // The start would certainly fail.
	LosesData                // The start would not find the data.
	Warns                    // The start might fail, or go wrong.

	StaysDown      // Nothing would start the process at boot.
	StopsBoot      // The boot would end in emergency mode.
	MayFailAtBoot  // The start at boot might fail.
	LosesAtBoot    // After a reboot, the server would lack data that it does not copy back.
	DataGoneAtBoot // The data would be missing after a reboot, but the server copies it back, or may do without it.

	LosesAtCreation   // The next container would lack data that the server does not copy back. A restart keeps this container.
	DiffersAtCreation // The next container would differ in another way.
)

// Finding is a need that the machine does not meet.
type Finding struct {
	Verdict Verdict
	Setting string // for StaysDown, the unit
	// Cause and Advice are clauses. They name settings, their files and lines, addresses and units, and so may leave the node.
	Cause, Advice string
	// Detail has whole sentences with the paths. It stays on the node.
	Detail string
	// OfCompanion is true if the finding is not about the server itself.
	OfCompanion bool
}

// Result is the answer of the machine.
type Result struct {
	// Settles is when a warning about a key will be certain, unless its renewal has ended by then. It is usually zero.
	Settles  time.Time
	Findings []Finding
	// NotChecked has the gaps that concern a restart, and NotCheckedAtBoot those that concern only a reboot. Both may leave the node.
	NotChecked, NotCheckedAtBoot []string
	// Checked names the checks that have run.
	Checked []string
	// Unsupervised is true if it is unknown what runs the server, as in a rootless container.
	Unsupervised bool
	// Unfinished is true if a check has timed out, so that a missing finding proves nothing.
	Unfinished bool
	// MayStartEmpty is true if a start or a reboot is known to leave the server without its data, and that is no loss: the server copies the
	// data back, or the agent's file accepts volatile data.
	MayStartEmpty bool
	// EmptyAtCreation is the same for the next container.
	EmptyAtCreation bool
	// Chains has the certificates with which the server would start.
	Chains [][]*x509.Certificate
	Watch  Watch
}

// Check asks the machine for the needs of a node's processes. It returns when ctx ends, or two seconds later.
func Check(ctx context.Context, o Options, lists ...List) *Result {
	r := &Result{}
	for _, l := range lists {
		if l.View.Foreign {
			r.NotChecked = appendNew(r.NotChecked, "only root or the server's user can check what its next start needs")
			continue
		}
		c := newChecker(ctx, o, l, r)
		if l.unanswered != nil {
			c.doubt("how it is started, because " + l.unanswered.Error())
			r.Unsupervised = r.Unsupervised || l.Companion == ""
		}
		for _, check := range []func(){c.checkDefinition, c.checkProgram, c.checkData, c.checkPaths, c.checkKeys, c.checkAddresses, c.checkMemory,
			c.checkKernelNow, c.checkOpenFiles, c.checkConfinement, c.checkFaults, c.checkBoot} {
			r.Unfinished = r.Unfinished || ctx.Err() != nil
			if !r.Unfinished {
				check()
			}
		}
	}
	if r.Unfinished {
		r.NotChecked = append(r.NotChecked, "the check of what the next start needs has not finished")
	}
	return r
}

// checker checks one List.
type checker struct {
	List
	ctx     context.Context
	options Options
	result  *Result

	// inside is the View of the next start, as far as the running process shows it. outside lacks the unit's sandbox.
	inside, outside machine.View
	user            string
	container       bool // true if the server has a root directory of its own
	redefined       bool
	// wrappers are the known wrappers that the unit uses, and helpers are its unknown commands. Those might repair anything.
	wrappers []Wrapper
	helpers  []supervisor.Command
	// blamed has the paths that have a finding already. What lies in them needs no other.
	blamed []string
	// warned has the index of the finding for each of those that has only a warning.
	warned map[string]int
	full   []unix.Fsid
}

func newChecker(ctx context.Context, o Options, l List, r *Result) *checker {
	c := &checker{warned: map[string]int{}, List: l, ctx: ctx, options: o, result: r, inside: l.View, container: machine.HasOtherRoot(l.PID), redefined: l.DefinitionChanged()}
	if l.Container() != nil {
		c.container = true
	} else if l.Definition != nil && !l.Managed {
		for _, command := range slices.Concat(l.Definition.Before, l.Definition.Start) {
			if known := c.wrappersOf(command); len(known) > 0 {
				c.wrappers = append(c.wrappers, known...)
			} else if filepath.IsAbs(command.Program) && machine.System().Missing(command.Program) && len(c.helpers) == 0 {
				continue // it repairs nothing, and no earlier command could make it
			} else if command.Role != supervisor.Starts || !c.isOwn(command) {
				c.helpers = append(c.helpers, command)
			}
		}
		c.adoptUser()
	}
	for _, w := range c.wrappers {
		c.Paths = slices.Concat(c.Paths, w.Paths)
	}
	c.outside, c.user = c.inside.Outside(), machine.UserName(c.inside.User.UID)
	if c.container {
		c.outside, c.user = c.inside, strconv.Itoa(c.inside.User.UID) // the machine may give that number another name
	}
	c.Data = slices.DeleteFunc(slices.Clone(c.Data), func(d Data) bool { return d.Linked && !c.standsApart(d.Dir) })
	r.Watch.follow(c)
	return c
}

func (c *checker) wrappersOf(command supervisor.Command) []Wrapper {
	return slices.DeleteFunc(slices.Clone(c.Wrappers), func(w Wrapper) bool { return !strings.Contains(strings.Join(command.Args, " "), w.Mark) })
}

// failure is a need that the machine does not meet, before its verdict.
type failure struct {
	Place
	cause, advice, detail string
	// path is what is wrong, if that is a path.
	path string
	// fatal is true if the server is known to die of it, and the machine's answer is definite.
	fatal bool
	// changed is true if the path or the address has changed since the start. The verdict adds changes of the setting.
	changed bool
	// bySupervisor is true if the supervisor has the need, so that the server's wrapper comes too late to repair it.
	bySupervisor bool
	// mendable is true if a directory is missing, or rights are.
	mendable bool
	// written is true if the fault is in the settings, or in the content of a file that they name.
	written bool
	// losesData is true if the next start would lack data. A command that might repair things does not make up for that.
	losesData bool
	// ofData is explained at Fault.
	ofData bool
}

// fail judges a failed need. It refuses only if the failure is fatal, something has changed, and nothing might repair it. If nothing has
// changed, the running server disproves the failure.
func (c *checker) fail(f failure) {
	if f.path != "" && within(f.path, c.blamed...) {
		c.raise(f)
		return
	}
	if f.path != "" {
		c.blamed = append(c.blamed, f.path)
	}
	verdict := Warns
	switch {
	case !f.changed && !c.settingChanged(f.Place):
		c.doubt(f.cause + ", but nothing has changed since the server started")
		return
	case c.helperNames(f.path):
		c.doubt(f.cause + ", but a command of its unit may repair that")
		return
	case c.Companion != "":
		verdict = MayFailAtBoot
	case c.Hidden():
	case f.losesData:
		verdict = LosesData
	case c.isCertain(f):
		verdict = Refuses
	}
	if verdict == Warns && f.path != "" {
		c.warned[f.path] = len(c.result.Findings)
	}
	c.report(verdict, f)
}

func (c *checker) isCertain(f failure) bool {
	return f.fatal && !c.Hidden() && (f.ofData || !c.Managed && !c.mayBeRepaired(f))
}

// raise turns the warning about a path into a refusal, if a certain failure lies in that path.
func (c *checker) raise(f failure) {
	for path, at := range c.warned {
		if within(f.path, path) && c.isCertain(f) && (f.changed || c.settingChanged(f.Place)) && !c.helperNames(f.path) {
			c.result.Findings[at].Verdict = Refuses
		}
	}
}

func (c *checker) report(verdict Verdict, f failure) {
	if c.Companion != "" {
		f.cause = "for " + c.Companion + ", " + f.cause
	}
	c.result.Findings = append(c.result.Findings, Finding{verdict, f.Setting, f.cause, f.advice, f.detail, c.Companion != ""})
}

// mayBeRepaired reports whether the next start runs an unknown command that could end a failure. A script that starts a server may make
// files, and set rights and limits, but is assumed to leave settings and keys alone. A unit's helper may exist just to write the settings.
func (c *checker) mayBeRepaired(f failure) bool {
	if container := c.Container(); container != nil { // a user's command has no way into it
		return container.Prepares && f.mendable
	}
	return (c.Definition == nil || c.options.OwnRestart) && !f.written ||
		slices.ContainsFunc(c.helpers, func(h supervisor.Command) bool { return h.Role != supervisor.Starts || !f.bySupervisor })
}

// helperNames reports whether an unknown command of the unit has a path, or one of its directories, among its arguments.
func (c *checker) helperNames(path string) bool {
	return path != "" && slices.ContainsFunc(c.helpers, func(h supervisor.Command) bool {
		return h.Role != supervisor.Starts && slices.ContainsFunc(machine.SplitWords(strings.Join(h.Args[min(1, len(h.Args)):], " ")), func(word string) bool {
			word = strings.TrimRight(word, ";/*")
			return strings.Count(word, "/") > 1 && (within(path, word) || within(word, path))
		})
	})
}

// settingChanged reports whether the file of a setting has changed since the start. A setting without a file may have lost its line.
func (c *checker) settingChanged(p Place) bool {
	if p.File != "" {
		return changedSince(c.View, p.File, c.Started) || c.redefined
	}
	return c.redefined || slices.ContainsFunc(c.Files, func(path string) bool { return c.View.Changed(path).After(c.Started) })
}

// doubt reports something as not checked.
func (c *checker) doubt(what string) {
	if c.Companion != "" {
		c.result.NotCheckedAtBoot = appendNew(c.result.NotCheckedAtBoot, "for "+c.Companion+", "+what)
	} else {
		c.result.NotChecked = appendNew(c.result.NotChecked, what)
	}
}

// hangs reports whether an error is that of a hung file system. It warns, and ends the check.
func (c *checker) hangs(at Place, what, path string, err error) bool {
	if errors.Is(err, machine.ErrHangs) && !c.result.Unfinished {
		c.result.Unfinished = true
		c.report(Warns, failure{Place: at, cause: "the file system with " + what + " does not answer", advice: "repair that mount", detail: "The path is " + path + "."})
	}
	return errors.Is(err, machine.ErrHangs)
}

func (c *checker) checked(what string) {
	c.result.Checked = appendNew(c.result.Checked, cmp.Or(c.Companion, what))
}

func (c *checker) checkFaults() {
	for _, f := range c.Faults {
		if !f.AtBoot {
			c.fail(failure{Place: f.Place, cause: f.Cause, advice: f.Advice, detail: f.Detail, fatal: f.Fatal, ofData: f.OfData, changed: f.Proven, written: true})
		}
	}
}

func appendNew(list []string, item string) []string {
	if slices.Contains(list, item) {
		return list
	}
	return append(list, item)
}

// within reports whether a path is one of the directories, or lies in one. It knows that /var/run is /run.
func within(path string, dirs ...string) bool {
	usual := func(path string) string {
		if rest, old := strings.CutPrefix(path+"/", "/var/run/"); old {
			path = "/run/" + rest
		}
		return strings.TrimRight(path, "/") + "/"
	}
	return slices.ContainsFunc(dirs, func(dir string) bool { return dir != "" && strings.HasPrefix(usual(path), usual(dir)) })
}
