package apt

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/installer"
)

// list is apt's package index for one source, component and architecture.
type list struct {
	source string // the source's name in apt's output, such as "https://apt.example/debian bookworm"
	url    string // the directory of the source's Release file, without credentials
	file   string // the local path, without a compression suffix
}

// Update implements installer.Installer.
func (a *Apt) Update(ctx context.Context) (skipped []string, err error) {
	if err := os.RemoveAll(a.workingLists()); err != nil {
		return nil, err
	}
	printed, err := a.Change(ctx, "-q", "-o", "APT::Update::Error-Mode=any", "update")
	if err == nil && strings.Contains(printed, "\nW: Failed to fetch ") { // apt before 2.1.16 has no Error-Mode
		err = &installer.Failure{End: errors.New("some package lists were not downloaded"), Errors: errorLines(printed)}
	}
	if !installer.Failed(err) {
		return nil, err
	}
	lists, _ := a.lists(ctx) // fails if apt's configuration is invalid, which err already reports
	failed, reasons := failedSources(printed, lists)
	if len(failed) == 0 || !a.SkipFailedSources {
		return nil, a.RefreshFailed(err, reasons)
	}
	a.WarnOfSkipped(failed)
	return failed, a.leaveOut(lists, failed)
}

var login = regexp.MustCompile(`://[^/]*@`)

// lists returns all package indexes that the configured sources may provide.
func (a *Apt) lists(ctx context.Context) (lists []list, err error) {
	lines, err := a.Query(ctx, "apt-get", "indextargets", "--no-release-info", "--format", "$(SITE) $(RELEASE)\t$(BASE_URI)\t$(FILENAME)", "Created-By: Packages")
	for _, line := range lines {
		if fields := strings.Split(line, "\t"); len(fields) == 3 {
			lists = append(lists, list{fields[0], login.ReplaceAllString(fields[1], "://"), fields[2]})
		}
	}
	return lists, err
}

// failedSources finds the failed sources in the output of apt-get update, with apt's messages about them. It returns nothing if any
// error has another cause, such as a full disk.
func failedSources(printed string, lists []list) (failed, reasons []string) {
	lines := strings.Split(printed, "\n")
	for _, line := range lines {
		isError := strings.HasPrefix(line, "E: ") || strings.HasPrefix(line, "W: Failed to fetch ")
		if !isError || strings.HasPrefix(line, "E: Some index files failed") {
			continue
		}
		source := sourceOf(line, lists)
		if source == "" {
			return nil, nil
		}
		if !slices.Contains(failed, source) {
			failed = append(failed, source)
		}
	}
	for _, line := range lines { // include warnings, because only a warning names a missing key
		if (strings.HasPrefix(line, "E: ") || strings.HasPrefix(line, "W: ")) && slices.Contains(failed, sourceOf(line, lists)) {
			reasons = append(reasons, line)
		}
	}
	return failed, reasons
}

// sourceOf returns the source that a line of apt's output mentions, or "". One URL can be a prefix of another, so the longest match wins.
func sourceOf(line string, lists []list) (source string) {
	longest := 0
	for _, l := range lists {
		if len(l.url) > longest && (strings.Contains(line, l.url) || strings.Contains(line, l.source+" ")) {
			source, longest = l.source, len(l.url)
		}
	}
	return source
}

// workingLists returns the directory that holds links to the package lists of the working sources. The directory exists only if the
// last Update skipped a source.
func (a *Apt) workingLists() string { return filepath.Join(a.Dir, "apt.lists") }

// leaveOut creates the workingLists directory without the failed sources. apt would otherwise use their stale lists and try to
// download from them. The machine's own lists are not changed.
func (a *Apt) leaveOut(lists []list, failed []string) error {
	own := filepath.Dir(lists[0].file)
	files, err := os.ReadDir(own)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Join(a.workingLists(), "partial"), 0o700); err != nil {
		return err
	}
	for _, file := range files {
		path := filepath.Join(own, file.Name())
		if file.IsDir() || slices.ContainsFunc(lists, func(l list) bool { return slices.Contains(failed, l.source) && strings.HasPrefix(path, l.file) }) {
			continue
		}
		if err := os.Symlink(path, filepath.Join(a.workingLists(), file.Name())); err != nil {
			return err
		}
	}
	return nil
}

// listOptions returns the options that make apt ignore the skipped sources, or nil if no source was skipped.
func (a *Apt) listOptions() []string {
	if _, err := os.Stat(a.workingLists()); err != nil || !a.SkipFailedSources {
		return nil
	}
	return []string{"-o", "Dir::State::Lists=" + a.workingLists(), "-o", "Dir::Cache::pkgcache=", "-o", "Dir::Cache::srcpkgcache="}
}

// ListsChanged implements installer.Installer. A list has the time of its source's server, so this is the time of their directory.
func (a *Apt) ListsChanged() time.Time { return installer.Modified("/var/lib/apt/lists") }

// checkCached returns installer.ErrNoLists unless apt has downloaded a file of each source. apt would silently ignore such a source.
func (a *Apt) checkCached(ctx context.Context) error {
	lines, err := a.Query(ctx, "apt-get", "indextargets", "--no-release-info", "--format", "$(METAKEY)\t$(FILENAME)", "Created-By: Packages")
	if err != nil {
		return err
	}
	for _, line := range lines { // a machine without sources has one empty line
		index, file, _ := strings.Cut(line, "\t")
		// Any file of the source will do, because apt does not download an empty index.
		if cached, _ := filepath.Glob(strings.TrimSuffix(file, strings.ReplaceAll(index, "/", "_")) + "*"); file == "" || len(cached) == 0 {
			return installer.ErrNoLists
		}
	}
	return nil
}
