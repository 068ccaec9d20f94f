package apt

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/internal/agent/installer"
)

// tests/robustness/apt covers failures of the real apt. These tests cover its rarer messages.

func TestOnlySourcesThatAnErrorNamesHaveFailed(t *testing.T) {
	lists := []list{
		{source: "http://a.example/debian bookworm", url: "http://a.example/debian/dists/bookworm/"},
		{source: "http://a.example/debian bookworm-updates", url: "http://a.example/debian/dists/bookworm-updates/"},
		{source: "http://b.example ", url: "http://b.example/"},
		{source: "http://b.example/more ./", url: "http://b.example/more/./"},
	}
	const summary = "\nE: Some index files failed to download. They have been ignored, or old ones used instead."
	for _, c := range []struct{ printed, want string }{
		{"E: Failed to fetch http://a.example/debian/dists/bookworm-updates/InRelease  404" + summary, lists[1].source},
		{"W: Failed to fetch http://a.example/debian/dists/bookworm/InRelease  Could not connect", lists[0].source},
		{"E: Release file for http://a.example/debian/dists/bookworm/InRelease is expired (invalid since 3d).", lists[0].source},
		{"E: Repository 'http://a.example/debian bookworm-updates InRelease' changed its 'Label' value", lists[1].source},
		{"E: Failed to fetch http://b.example/more/./Packages  404" + summary, lists[3].source},
		{"W: http://b.example/InRelease: Key is stored in legacy keyring\nE: The repository 'http://b.example/more ./ Release' is not signed.", lists[3].source},
		{"E: Failed to fetch http://b.example/InRelease  404\nE: Write error - write (28: No space left on device)", ""},
	} {
		if failed, _ := failedSources(c.printed, lists); strings.Join(failed, ",") != c.want {
			t.Errorf("%s: want %q; got %q", c.printed, c.want, failed)
		}
	}
}

func TestAFailureQuotesAptWithoutPasswords(t *testing.T) {
	for printed, want := range map[string]string{
		"": "exit status 100",
		"Get:1 a\nE: Failed to fetch http://me:secret@a.example/a.deb  401\n":               "Failed to fetch http://***@a.example/a.deb 401",
		"dpkg: error processing archive a.deb (--unpack):\n no space left\nE: dpkg failed.": "dpkg: error processing archive a.deb (--unpack): no space left; dpkg failed",
		"E: 1\nE: 1\nE: 2\nE: 3\nE: 4": "1; 2; 3",
	} {
		if got := (&installer.Failure{End: errors.New("exit status 100"), Errors: errorLines(printed)}).Error(); got != want {
			t.Errorf("want %q; got %q", want, got)
		}
	}
}

func TestAPackageCountsAsInstalledOnlyIfItIsConfiguredInItsVersion(t *testing.T) {
	before := readPackages([]string{"ii \ta\t1\ta"})
	plan := installer.Plan{Changes: []installer.Change{{Package: "a", From: "1", To: "2"}}}
	for _, c := range []struct {
		lines                []string
		installed, isChanged bool
		unfinished           string
	}{
		{[]string{"ii \ta\t2\ta", "rc \tb\t1\tb"}, true, true, ""},
		{[]string{"it \ta\t2\ta"}, true, true, ""},
		{[]string{"ii \ta\t1\ta"}, false, false, ""},
		{[]string{"ii \ta\t3\ta"}, false, true, ""},
		{[]string{"rc \ta\t2\ta"}, false, false, ""},
		{[]string{"iF \ta\t2\ta"}, false, false, "package a is not configured"},
		{[]string{"iiR\ta\t2\ta"}, false, false, "package a is not configured"},
		{[]string{"iX \ta\t2\ta"}, false, false, `dpkg has package a 2, with the unknown status "iX"`},
		{[]string{"xi \ta\t2\ta"}, false, false, `dpkg has package a 2, with the unknown status "xi"`},
		{[]string{"iU \ta\t2\ta", "ii \ta\t2\ta", "iHR\tb\t1\tb"}, false, false, "packages a, b are not configured"},
	} {
		after := readPackages(c.lines)
		err, changes, unfinished := checkInstalled(plan, after), changed(before, after), after.unfinished(t.TempDir())
		if (err == nil) != c.installed || (len(changes) == 1) != c.isChanged || unfinished != c.unfinished {
			t.Errorf("want %+v; got %v, %v, %q", c, err, changes, unfinished)
		}
	}
}

const phasedPolicy = `db:
  Installed: 7.0.1-1
  Candidate: 7.0.2-1
  Version table:
     7.0.3-1 1 (phased 0%)
        500 file:/srv ./ Packages
     7.0.2-2 1 (phased 10%)
     7.0.2-1 500 (phased 90%)
 *** 7.0.1-1 1 (phased 10%)
     7.0.1-0 500`

func TestAPhasedUpdateIsChosenOnlyIfNothingElseMatches(t *testing.T) {
	p := readPolicy(strings.Split(phasedPolicy, "\n"))
	for asked, want := range map[string]string{"": "7.0.2-1", "7.0.2": "7.0.2-1", "7.0.2-2": "7.0.2-2", "7.0.3": "7.0.3-1", "7.0.1": "7.0.1-1"} {
		if got := p.choose("7.0.1-1", asked); got != want {
			t.Errorf("version %q: want %s; got %s", asked, want, got)
		}
	}
}

func FuzzOnlyAListedVersionIsChosen(f *testing.F) {
	f.Add(phasedPolicy, "7.0.3")
	f.Fuzz(func(t *testing.T, printed, version string) {
		p := readPolicy(strings.Split(printed, "\n"))
		if got := p.choose("now", version); got != "now" && !slices.Contains(p.available, got) {
			t.Errorf("want one of %q; got %q", p.available, got)
		}
	})
}

func TestTheCandidateStaysInTheInstalledSeries(t *testing.T) {
	for want, lines := range map[string][]string{
		"5:7.0.15-2": {"  Candidate: 6:8.0.1-1", "     6:8.0.1-1 500", "     5:7.0.15-2 500", "     5:7.0.14-1 500", " *** 5:7.0.11-1 100"},
		"5:7.0.14-1": {"  Candidate: 6:8.0.1-1", "     6:8.0.1-1 990", "     5:7.0.15-2 100", "     5:7.0.14-1 500", " *** 5:7.0.11-1 100"},
		"5:7.0.11-1": {"  Candidate: 6:8.0.1-1", "     6:8.0.1-1 500", "     5:7.0.15-2 -1", " *** 5:7.0.11-1 100"},
		"5:7.0.12-1": {"  Candidate: 5:7.0.12-1", "     6:8.0.1-1 100", "     5:7.0.15-2 100", "     5:7.0.12-1 500", " *** 5:7.0.11-1 100"},
	} {
		if got := readPolicy(lines).withinSeries("redis-server", "5:7.0.11-1").candidate; got != want {
			t.Errorf("%q: want %s; got %s", lines, want, got)
		}
	}
}
