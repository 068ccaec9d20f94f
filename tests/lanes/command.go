package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"
)

// timeout is when a part counts as hung. A part that only exceeds its budget does not fail, because the machine may be slow.
func (p *part) timeout() time.Duration { return 3*p.Budget + 10*time.Minute }

// command returns the command of a part. The argument "all" has the tests of all parts.
func (p *part) command(ctx context.Context, all []test) (*exec.Cmd, error) {
	root, err := os.Getwd()
	if err != nil {
		return nil, err
	}
	// Without MAKEFLAGS, a make in a part does not inherit the PARTS or PKG that have selected the part.
	env := keep(os.Environ(), func(variable string) bool {
		name, _, _ := strings.Cut(variable, "=")
		return !slices.Contains([]string{"MAKEFLAGS", "MAKELEVEL", "PARTS", "PKG", "ARGS"}, name)
	})
	for name, value := range p.Env {
		if _, set := os.LookupEnv(name); !set {
			env = append(env, name+"="+strings.NewReplacer("$ROOT", root, "$GOARCH", runtime.GOARCH).Replace(value))
		}
	}
	args, dir := []string{"bash", "-euc", p.Run}, root
	if p.Run == "" {
		if args, err = p.goTest(root, all); err != nil {
			return nil, err
		}
		dir = p.chosen[0].dir() // selects the module
	}
	if p.Race {
		// -race needs cgo. The packages that raceFlags leaves without instrumentation would call Go's allocators for small sizes, which
		// do not tell the detector that memory is used anew, and so cause false reports.
		env = append(env, "CGO_ENABLED=1", "GOEXPERIMENT=nosizespecializedmalloc")
	}
	if p.Cores == 0 {
		args = append([]string{"nice", "-n", "19"}, args...)
	}
	command := exec.CommandContext(ctx, args[0], args[1:]...)
	command.Dir, command.Env, command.SysProcAttr = dir, env, &syscall.SysProcAttr{Setpgid: true}
	command.Cancel = func() error { return syscall.Kill(-command.Process.Pid, syscall.SIGTERM) }
	command.WaitDelay = 10 * time.Second
	return command, nil
}

// tie makes a command's process group end when the returned function is called, or when this program dies, even by SIGKILL. A shell
// in the group waits for the end of a pipe that only this program can write to.
func tie(command *exec.Cmd) (cut func(), err error) {
	theirs, ours, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	const script = `( (trap '' TERM; read line <&3; kill -KILL 0) >/dev/null 2>&1 & ); exec "$@" 3<&-`
	command.Path, command.Args, command.ExtraFiles = "/bin/sh", append([]string{"sh", "-c", script, "sh"}, command.Args...), []*os.File{theirs}
	return func() { _, _ = theirs.Close(), ours.Close() }, nil
}

// goTest returns the command line for the part's tests. It disables vet, which make check runs, and links without symbols, for speed.
func (p *part) goTest(root string, all []test) ([]string, error) {
	tags := tagsOf(p.chosen)
	args := []string{"go", "test", "-json", "-vet=off", "-ldflags=-s -w", "-timeout=" + p.timeout().String(), "-tags=" + strings.Join(tags, ",")}
	if len(tags) > 0 || requiresAll() { // Go's cache of results does not know the servers and programs that tests start
		args = append(args, "-count=1")
	}
	if p.Race {
		args = append(append(args, raceFlags()...), "-exec=env CGO_ENABLED=0 GOEXPERIMENT=") // for the programs that the tests build
	}
	filter, err := nameFilter(p.chosen, all)
	args = append(args, filter...)
	for _, dir := range foldersOf(p.chosen) {
		args = append(args, filepath.Join(root, dir))
	}
	return append(args, p.Flags...), err
}

func tagsOf(tests []test) []string {
	return keep(buildTags, func(tag string) bool {
		return slices.ContainsFunc(tests, func(t test) bool { return t.tag == tag || t.tag != noTag && tag == buildTags[0] })
	})
}

func foldersOf(tests []test) (folders []string) {
	for _, t := range tests {
		if !slices.Contains(folders, t.dir()) {
			folders = append(folders, t.dir())
		}
	}
	return folders
}

// nameFilter returns the flag that leaves out the other tests in the packages of the chosen tests. It uses -skip, so that a user's
// -run narrows the part further.
func nameFilter(chosen, all []test) (flags []string, err error) {
	folders, compiled := foldersOf(chosen), append(tagsOf(chosen), noTag)
	isChosen, byName := map[test]bool{}, map[string]test{}
	for _, t := range chosen {
		isChosen[t], byName[t.name] = true, t
	}
	var others []string
	for _, t := range all {
		if isChosen[t] || !slices.Contains(folders, t.dir()) || !slices.Contains(compiled, t.tag) {
			continue
		}
		if twin, found := byName[t.name]; found {
			return nil, fmt.Errorf("go test cannot run %s without the test of that name in %s; rename one", twin, t.file)
		}
		others = append(others, t.name)
	}
	if len(others) == 0 {
		return nil, nil
	}
	return []string{"-skip=^(" + strings.Join(others, "|") + ")$"}, nil
}

// raceFlags returns the build flags for the race detector. -race recompiles everything, so some libraries get cheaper compiler flags.
// If several patterns match a package, the last one wins.
func raceFlags() []string {
	flags := []string{"-race"}
	// -race enables checkptr, which checks the use of unsafe. Only our own code gets it, because it is slow, and because
	// SQLite is translated from C and uses unsafe everywhere.
	const library = "-d=checkptr=0"
	compile := func(gcflags string, patterns ...string) {
		for _, pattern := range patterns {
			flags = append(flags, "-gcflags="+pattern+"=-dwarf=false "+gcflags)
		}
	}
	compile(library, "all")
	const own = "github.com/replicante-io/playbooks/"
	compile("-d=checkptr=1", own+"...")
	// Inlining takes almost a third of the time to compile these packages.
	compile("-d=checkptr=1 -l", own+"internal/api", own+"cmd/...", own+"agent/...", own+"internal/agent/...")
	compile(library+" -l", "go.etcd.io/etcd/...", "google.golang.org/...", "github.com/google/cel-go/...")
	// Instrumentation makes these packages slow. SQLite's engine keeps its data outside Go's heap, where the detector
	// sees nothing. The other packages do the arithmetic of TLS handshakes.
	const crypto = "crypto/internal/fips140/"
	compile("-race=false", "modernc.org/sqlite/lib", crypto+"nistec/...", crypto+"edwards25519/...", crypto+"mlkem", crypto+"bigmod")
	// These libraries are large, and the tests spend little time in them, so optimising them costs more than it saves.
	compile(library+" -N -l", "github.com/redis/...", "github.com/twmb/...", "github.com/jackc/...", "github.com/klauspost/...", "go.opentelemetry.io/...",
		"github.com/prometheus/...", "github.com/cloudevents/...", "github.com/json-iterator/...")
	return flags
}
