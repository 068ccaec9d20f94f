package apt

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/replicante-io/playbooks/agent/internal/machine"
)

// dpkgDir is the directory of dpkg's database.
const dpkgDir = "/var/lib/dpkg"

// installed describes a package that dpkg has unpacked. The zero value means that the package is not installed.
type installed struct {
	version, source  string
	held, configured bool
	unknownStatus    string // dpkg's status, if this package does not understand it
}

func (p installed) String() string {
	switch {
	case p.version == "":
		return "no such package"
	case p.unknownStatus != "":
		return fmt.Sprintf("%s, with the unknown status %.8q", p.version, p.unknownStatus)
	case !p.configured:
		return p.version + ", not configured"
	}
	return p.version
}

// database holds the machine's installed packages, by name.
type database map[string]installed

func (a *Apt) packages(ctx context.Context) (database, error) {
	lines, err := a.ask(ctx, "dpkg-query", "-W", "-f", "${db:Status-Abbrev}\t${Package}\t${Version}\t${source:Package}\n")
	return readPackages(lines), err
}

var (
	knownStatus      = regexp.MustCompile(`^[uihrp][HUFWti]R?$`)
	configuredStatus = regexp.MustCompile(`^[uihrp][Wti]$`) // a package in the state W or t only waits for triggers
)

// readPackages parses the output of dpkg-query. The first letter of a status is the desired action, such as h for hold. The second
// letter is the package's state. A third letter R means that the package has to be reinstalled.
func readPackages(lines []string) database {
	all := database{}
	for _, line := range lines {
		fields := strings.Split(line, "\t")
		if len(fields) != 4 || len(fields[0]) < 2 || strings.ContainsAny(fields[0][1:2], "nc") { // the package is not installed, or only its config files remain
			continue
		}
		status, name := strings.TrimSpace(fields[0]), fields[1]
		if other, twice := all[name]; !twice || other.configured { // if a package has two architectures, keep the unconfigured one
			p := installed{version: fields[2], source: fields[3], held: strings.HasPrefix(status, "h"), configured: configuredStatus.MatchString(status)}
			if !knownStatus.MatchString(status) {
				p.unknownStatus = status
			}
			all[name] = p
		}
	}
	return all
}

// unfinished describes an incomplete dpkg operation, or returns "". The result is meaningless while dpkg is running.
func (all database) unfinished(dir string) string {
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(all)), func(name string) bool { return all[name].configured })
	journal, _ := filepath.Glob(filepath.Join(dir, "updates/[0-9]*")) // dpkg empties this directory when it finishes
	switch unknown := slices.IndexFunc(names, func(name string) bool { return all[name].unknownStatus != "" }); {
	case unknown >= 0:
		return fmt.Sprintf("dpkg has package %s %s", names[unknown], all[names[unknown]])
	case len(names) == 1:
		return "package " + names[0] + " is not configured"
	case len(names) > 1:
		return "packages " + machine.Some(names) + " are not configured"
	case len(journal) > 0:
		return "dpkg was interrupted"
	}
	return ""
}

// soundPackages waits until apt and dpkg are idle, and returns the installed packages. It fails if a dpkg operation is incomplete.
func (a *Apt) soundPackages(ctx context.Context) (database, error) {
	for {
		if err := a.AwaitIdle(ctx); err != nil {
			return nil, err
		}
		all, err := a.packages(ctx)
		if err != nil {
			return nil, err
		}
		unfinished := all.unfinished(dpkgDir)
		if unfinished == "" {
			return all, nil
		}
		// Fail only if no lock is held. A held lock means that another dpkg process has just started and is still installing.
		if heldLock(locks) == "" {
			return nil, fmt.Errorf("an earlier installation is not finished: %s. Run dpkg --configure -a and apt-get -f install on the node, and retry the run",
				unfinished)
		}
	}
}

// search returns the package that owns a file, or "".
func (a *Apt) search(ctx context.Context, pattern string) (string, error) {
	lines, err := a.ask(ctx, "dpkg-query", "--search", pattern)
	if exit := new(exec.ExitError); errors.As(err, &exit) && exit.ExitCode() == 1 { // no package matches
		return "", nil
	} else if err != nil {
		return "", err
	}
	owner, _, _ := strings.Cut(lines[len(lines)-1], ":") // use the last line, because dpkg prints diversions first
	return owner, nil
}

// lockFile is a file that apt or dpkg lock while they work.
type lockFile struct{ path, name string }

var locks = []lockFile{
	{dpkgDir + "/lock-frontend", "dpkg's lock"}, {dpkgDir + "/lock", "dpkg's lock"},
	{"/var/lib/apt/lists/lock", "the lock of apt's lists"}, {"/var/cache/apt/archives/lock", "the lock of apt's downloads"},
}

// heldLock describes the first lock that is held, and its holder. It returns "" if all locks are free or unreadable.
func heldLock(files []lockFile) string {
	for _, lock := range files {
		file, err := os.Open(lock.path)
		if err != nil {
			continue
		}
		holder := syscall.Flock_t{Type: syscall.F_WRLCK}
		err = syscall.FcntlFlock(file.Fd(), syscall.F_GETLK, &holder)
		_ = file.Close()
		switch pid := int(holder.Pid); {
		case err != nil || holder.Type == syscall.F_UNLCK:
		case pid > 0:
			return fmt.Sprintf("process %d (%s) holds %s", pid, machine.Name(pid), lock.name)
		default:
			return "another process holds " + lock.name
		}
	}
	return ""
}

// Audit detects incomplete dpkg operations. It caches its result until dpkg's database changes.
type Audit struct {
	Apt *Apt

	mu         sync.Mutex // no other lock is taken while mu is held
	changed    [2]time.Time
	unfinished string
}

// Unfinished describes an incomplete dpkg operation, or returns "". While dpkg is running or cannot be queried, it returns the
// previous result.
func (w *Audit) Unfinished(ctx context.Context) string {
	w.mu.Lock()
	defer w.mu.Unlock()
	changed := lastChanges()
	if changed == w.changed || heldLock(locks) != "" {
		return w.unfinished
	}
	all, err := w.Apt.packages(ctx)
	if unfinished := all.unfinished(dpkgDir); err == nil && heldLock(locks) == "" && lastChanges() == changed {
		w.changed, w.unfinished = changed, unfinished
	}
	return w.unfinished
}

// lastChanges returns the times at which dpkg's database and its journal were last changed. Both are zero on a machine without dpkg.
func lastChanges() (times [2]time.Time) {
	for i, name := range []string{"status", "updates"} {
		if info, err := os.Stat(filepath.Join(dpkgDir, name)); err == nil {
			times[i] = info.ModTime()
		}
	}
	return times
}
