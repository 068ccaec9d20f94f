package needs

import (
	"debug/elf"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent/machine"
)

// checkProgram checks that the server's program and its libraries are still there.
func (c *checker) checkProgram() {
	program := c.nextProgram()
	if program == "" {
		return
	}
	c.checked("the program and its libraries")
	c.result.Watch.addPath(c, program, true)
	fixed := !c.redefined && slices.ContainsFunc(c.wrappers, func(w Wrapper) bool { return w.SameProgram })
	if fixed || c.Defined && machine.Script(c.PID) == "" || !c.hasSuccessor(program) {
		c.checkPath(Path{Place: Place{Setting: "program"}, Path: program, Access: execute, Fatal: fixed || c.Defined && !c.container, What: "the server's program"})
	}
	if !c.result.Unfinished && !c.checkLinked(program) {
		c.checkLoaded()
	}
}

// hasSuccessor reports whether an unknown wrapper may start another program in place of this one, as after an upgrade into a new directory.
func (c *checker) hasSuccessor(program string) bool {
	if !c.inside.Missing(program) {
		return true
	}
	args, _ := machine.CommandLine(c.PID)
	started, _, _ := strings.Cut(args[0], " ")
	candidates := []string{started}
	for dir := range strings.SplitSeq(c.Now.Env["PATH"]+":/usr/bin:/usr/sbin:/usr/local/bin", ":") {
		candidates = append(candidates, filepath.Join(dir, filepath.Base(program)))
	}
	return c.inside.Missing(filepath.Dir(program)) && len(c.inside.Glob(digits.ReplaceAllString(program, "*"))) > 0 ||
		slices.ContainsFunc(candidates, func(path string) bool { return filepath.IsAbs(path) && !c.inside.Missing(path) })
}

var digits = regexp.MustCompile(`\d[\d.-]*`)

// linking is what the dynamic linker reads from a file.
type linking struct{ needed, dirs []string }

func readLinking(v machine.View, path string) (linking, error) {
	return machine.Read(v, path, func(file *os.File, _ fs.FileInfo) (l linking, err error) {
		const maxTable = 64 << 20
		defer func() {
			if recover() != nil { // package elf is not hardened against a malformed file
				l, err = linking{}, errors.New("the file is malformed")
			}
		}()
		object, err := elf.NewFile(file)
		if err != nil {
			return l, err
		}
		dynamic := object.SectionByType(elf.SHT_DYNAMIC)
		if dynamic == nil || dynamic.Size > maxTable || object.Sections[dynamic.Link].Size > maxTable {
			return l, nil
		}
		l.needed, err = object.DynString(elf.DT_NEEDED)
		for _, tag := range []elf.DynTag{elf.DT_RUNPATH, elf.DT_RPATH} {
			lists, _ := object.DynString(tag)
			l.dirs = append(l.dirs, strings.Split(strings.Join(lists, ":"), ":")...)
		}
		return l, err
	})
}

var cachedPath = regexp.MustCompile("/[^\x00]+/")

// libraryDirs returns more directories than the dynamic linker searches, so that a library which is in none of them is certainly missing.
func (c *checker) libraryDirs(loaded []string) (dirs []string) {
	for _, path := range loaded {
		dirs = appendNew(dirs, filepath.Dir(path))
	}
	cache, _, _ := c.inside.ReadFile("/etc/ld.so.cache")
	for _, dir := range slices.Concat(strings.Split(c.Now.Env["LD_LIBRARY_PATH"]+":"+c.Next.Env["LD_LIBRARY_PATH"], ":"), cachedPath.FindAllString(string(cache), -1),
		[]string{"/lib", "/usr/lib", "/lib64", "/usr/lib64"}) {
		dirs = appendNew(dirs, filepath.Clean(dir))
	}
	return dirs
}

// checkLinked follows the libraries that the program is linked with, and reports whether one is missing.
func (c *checker) checkLinked(program string) (missing bool) {
	const maxLibraries = 200
	loaded := machine.Mapped(c.PID)
	dirs, seen := c.libraryDirs(loaded), map[string]bool{}
	for queue := []string{program}; len(queue) > 0 && len(seen) < maxLibraries && c.ctx.Err() == nil; queue = queue[1:] {
		l, _ := readLinking(c.inside, queue[0]) // a script has no libraries
		origin, _ := c.inside.Resolve(queue[0])
		for _, dir := range l.dirs {
			dirs = appendNew(dirs, strings.NewReplacer("${ORIGIN}", filepath.Dir(origin), "$ORIGIN", filepath.Dir(origin)).Replace(dir))
		}
		for _, name := range l.needed[:min(len(l.needed), maxLibraries)] {
			if seen[name] || strings.Contains(name, "/") {
				continue
			}
			seen[name] = true
			if at := slices.IndexFunc(dirs, func(dir string) bool { return filepath.IsAbs(dir) && !c.inside.Missing(filepath.Join(dir, name)) }); at >= 0 {
				queue = append(queue, filepath.Join(dirs[at], name))
				c.result.Watch.addDirectory(c, dirs[at])
				continue
			}
			changed := c.Edited(program) || slices.ContainsFunc(loaded, func(path string) bool { return stem(path) == stem(name) && c.Edited(filepath.Dir(path)) })
			c.fail(failure{Place: Place{Setting: "libraries"}, changed: changed, fatal: len(loaded) > 0 && !slices.ContainsFunc(dirs, hasVariable),
				cause: "a library that its program needs is missing", advice: "install that library again", detail: fmt.Sprintf("%s needs %s.", queue[0], name)})
			return true
		}
	}
	return false
}

func hasVariable(dir string) bool { return strings.Contains(dir, "$") }

var version = regexp.MustCompile(`([-_.]\d.*|\.so.*|\.jar)$`)

// stem returns the name of a library without its version.
func stem(path string) string { return version.ReplaceAllString(filepath.Base(path), "") }

// checkLoaded warns of a library that the process has loaded by itself, and that is gone without a successor.
func (c *checker) checkLoaded() {
	if _, replaced := machine.Program(c.PID); replaced || c.OtherJar {
		return
	}
	deleted, _ := machine.Replaced(c.PID)
	for _, path := range deleted {
		dir := filepath.Dir(path)
		if c.inside.Missing(path) && !c.inside.Missing(dir) && !c.namesPath(path) && !c.anyFileEdited() &&
			!slices.ContainsFunc(c.inside.Glob(filepath.Join(dir, stem(path)+"*")), func(other string) bool { return stem(other) == stem(path) }) {
			c.fail(failure{Place: Place{Setting: "libraries"}, changed: true, cause: "a library that it has loaded is gone", advice: "install that library again, unless the server no longer needs it",
				detail: path + " is missing."})
			return
		}
	}
}

// namesPath reports whether the driver has listed a path, so that its own check reports it.
func (c *checker) namesPath(path string) bool {
	return slices.ContainsFunc(c.Paths, func(p Path) bool { return stem(p.Path) == stem(path) })
}

// anyFileEdited reports whether the configuration may have changed, for example to drop a library.
func (c *checker) anyFileEdited() bool { return c.settingChanged(Place{}) }
