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
	"time"

	"github.com/replicante-io/playbooks/internal/agent/installer"

	"github.com/replicante-io/playbooks/internal/agent/machine"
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
	lines, err := a.Query(ctx, "dpkg-query", "-W", "-f", "${db:Status-Abbrev}\t${Package}\t${Version}\t${source:Package}\n")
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

// consistentPackages waits until apt and dpkg are idle, and returns the installed packages. It fails if a dpkg operation is incomplete.
func (a *Apt) consistentPackages(ctx context.Context) (all database, err error) {
	err = a.AwaitConsistent(ctx, func() (unfinished, advice string, err error) {
		all, err = a.packages(ctx)
		return all.unfinished(dpkgDir), "Run dpkg --configure -a and apt-get -f install", err
	})
	return all, err
}

func (all database) sources() installer.Sources {
	sources := installer.Sources{}
	for name, p := range all {
		sources[name] = p.source
	}
	return sources
}

// search returns the package that owns a file, or "".
func (a *Apt) search(ctx context.Context, pattern string) (string, error) {
	lines, err := a.Query(ctx, "dpkg-query", "--search", pattern)
	if exit := new(exec.ExitError); errors.As(err, &exit) && exit.ExitCode() == 1 { // no package matches
		return "", nil
	} else if err != nil {
		return "", err
	}
	owner, _, _ := strings.Cut(lines[len(lines)-1], ":") // use the last line, because dpkg prints diversions first
	return owner, nil
}

var locks = []installer.LockFile{
	{Path: dpkgDir + "/lock-frontend", Name: "dpkg's lock"}, {Path: dpkgDir + "/lock", Name: "dpkg's lock"},
	{Path: "/var/lib/apt/lists/lock", Name: "the lock of apt's lists"}, {Path: "/var/cache/apt/archives/lock", Name: "the lock of apt's downloads"},
}

// Inspect implements installer.Installer. Debian's packages ask for a reboot with a file, which package machine reads.
func (a *Apt) Inspect(ctx context.Context) (installer.State, error) {
	all, err := a.packages(ctx)
	return installer.State{Unfinished: all.unfinished(dpkgDir)}, err
}

// LastChange implements installer.Installer.
func (a *Apt) LastChange() (time.Time, bool) {
	return installer.Modified(dpkgDir+"/status", dpkgDir+"/updates"), a.HeldLock() != ""
}

// restartingScript matches the commands with which Debian's packages restart a service. PostgreSQL's have a function for that.
var restartingScript = regexp.MustCompile(`\b(invoke-rc\.d|deb-systemd-invoke|configure_version)\b`)

// RestartingPackage returns one of the installed packages whose scripts restart a service in an upgrade, or "". If the machine has a
// policy for such restarts, it assumes that the policy forbids them. It starts no program.
func RestartingPackage(packages []string) string {
	if _, err := os.Stat("/usr/sbin/policy-rc.d"); err == nil {
		return ""
	}
	for _, name := range packages {
		if script, _, _ := machine.ReadFile(dpkgDir + "/info/" + name + ".postinst"); restartingScript.Match(script) {
			return name
		}
	}
	return ""
}
