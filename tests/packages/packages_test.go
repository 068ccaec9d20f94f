//go:build outside

package packages

import (
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"

	"github.com/replicante-io/playbooks/tests/testenv"
)

var temporary string

func TestMain(m *testing.M) {
	var err error
	if temporary, err = os.MkdirTemp("", "packages"); err != nil {
		panic(err)
	}
	code := m.Run()
	_ = os.RemoveAll(temporary)
	os.Exit(code)
}

var build = sync.OnceValues(func() (string, error) {
	dist := filepath.Join(temporary, "dist")
	out, err := exec.Command("make", "-C", "../..", "-s", "packages", "DIST="+dist).CombinedOutput()
	return string(out), err
})

// packages returns the output directory of `make packages`.
func packages(t *testing.T) string {
	t.Helper()
	testenv.Program(t, "apt-utils", "apt-ftparchive")
	if out, err := build(); err != nil {
		t.Fatalf("make packages: %v\n%s", err, out)
	}
	return filepath.Join(temporary, "dist")
}

// This test installs the packages on a clean machine. It follows docs/install.md, upgrades, removes and purges the packages, and
// installs them again as docs/install/packages.md says.
func TestPackagesAreInstalledUpgradedRemovedAndPurged(t *testing.T) {
	root := testenv.Machine(t, "../../tools/machine")
	run(t, "cp", "-a", "testdata/root", root)
	run(t, "cp", "-a", packages(t), filepath.Join(root, "srv/replicante"))
	writeSteps(t, filepath.Join(root, "root/install"), "install.md")
	writeSteps(t, filepath.Join(root, "root/again"), "install/packages.md")
	want := strings.TrimSpace(`
packages=as shown
installed=installed installed installed installed
enabled=disabled disabled
without_configuration=inactive inactive
control_plane=as shown
joined=node db-1 has joined cluster orders, and is HEALTHY
configured=active active
configuration=/etc/replicante:750:root:replicore /etc/replicante/actions.d:755:root:root /etc/replicante/ca:750:root:replicore /etc/replicante/machine.d:755:root:root /etc/replicante/repliagent.yaml:600:root:root /etc/replicante/replicore.yaml:640:root:replicore
upgraded=99 99
restarted=no
running=/usr/bin/replicore (deleted) /usr/bin/repliagent (deleted)
advice=systemctl restart replicore systemctl restart repliagent
kept=# a comment of the operator
running=/usr/bin/replicore /usr/bin/repliagent
restart=as shown
removed=inactive inactive
data=/etc/replicante/repliagent.yaml /etc/replicante/replicore.yaml /var/lib/replicante-agent/datastore.json /var/lib/replicante-agent/journal.db /var/lib/replicante-agent/output /var/lib/replicante-agent/replicas.json /var/lib/replicante-agent/tls /var/lib/replicante-agent/was-healthy /var/lib/replicante/core.db
agent_purged=/etc/replicante/ca /etc/replicante/replicore.yaml /var/lib/replicante
purged=
again=as shown
leader=core-1
complete=yes`)
	if got, all := testenv.Boot(t, root); got != want {
		t.Errorf("got:\n%s\nwant:\n%s\nall:\n%s", got, want, all)
	}
}

func TestRPMInstallsAndErasesThePackages(t *testing.T) {
	testenv.Program(t, "rpm", "rpm")
	root := testenv.Machine(t, "../../tools/machine")
	run(t, "cp", "-a", packages(t), filepath.Join(root, "srv/replicante"))
	out := run(t, "bash", "-c", `rpm --root "$1" --initdb && rpm --root "$1" --force-debian -i --nodeps "$1"/srv/replicante/*.rpm && rpm --root "$1" -V --nodeps $(rpm --root "$1" -qa 'replicante-*')`, "bash", root)
	if out != "" && !strings.HasPrefix(out, "Creating group") {
		t.Errorf("rpm is not content: %s", out)
	}
	configuration := filepath.Join(root, "etc/replicante/replicore.yaml")
	if err := os.WriteFile(configuration, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	run(t, "bash", "-c", `rpm --root "$1" -e $(rpm --root "$1" -qa 'replicante-*')`, "bash", root)
	if _, err := os.Stat(configuration); err != nil {
		t.Errorf("the configuration does not stay: %v", err)
	}
	if _, err := os.Stat(filepath.Join(root, "usr/bin/replicore")); err == nil {
		t.Error("the program stays")
	}
}

func TestTheBareProgramsRunAndHaveChecksums(t *testing.T) {
	dist := packages(t)
	checked := run(t, "env", "-C", dist, "LC_ALL=C", "sha256sum", "--check", "SHA256SUMS")
	for _, program := range []string{"replicore", "repliagent", "replictl"} {
		file := program + "-linux-" + runtime.GOARCH
		if !strings.Contains(checked, file+": OK\n") {
			t.Errorf("want SHA256SUMS to cover %s; got:\n%s", file, checked)
		}
		if got := run(t, filepath.Join(dist, file), "--version"); !strings.HasPrefix(got, program+" ") {
			t.Errorf("want %s to print the version of %s; got %q", file, program, got)
		}
	}
}

func TestLintianAcceptsThePackages(t *testing.T) {
	testenv.Program(t, "lintian", "lintian")
	run(t, "bash", "-c", `lintian --allow-root --fail-on error,warning "$1"/*.deb`, "bash", packages(t))
}

func TestTheSameSourceGivesTheSamePackages(t *testing.T) {
	first, elsewhere := packages(t), filepath.Join(t.TempDir(), "elsewhere")
	// Copy the packaging tools too, because rebuilding them would prove nothing.
	run(t, "bash", "-c", `mkdir -p "$1/.cache" && cd ../.. && cp -a .git "$1" && cp -a .cache/{nfpm,licenses,cyclonedx-gomod} "$1/.cache" &&
		git ls-files -co --exclude-standard -z | tar -c --null -T - | tar -x -C "$1"`, "bash", elsewhere)
	run(t, "make", "-C", elsewhere, "-s", "packages")
	if out, err := exec.Command("diff", filepath.Join(first, "SHA256SUMS"), filepath.Join(elsewhere, "dist/SHA256SUMS")).CombinedOutput(); err != nil {
		t.Errorf("the packages differ: %v\n%s", err, out)
	}
}

func TestAptAndRPMAcceptWhatIsSigned(t *testing.T) {
	testenv.Program(t, "apt-utils", "apt-ftparchive")
	testenv.Program(t, "gpg", "gpg")
	testenv.Program(t, "rpm", "rpm")
	t.Setenv("GNUPGHOME", t.TempDir())
	t.Setenv("NFPM_PASSPHRASE", "of a test")
	run(t, "bash", "-ec", `cd "$1"
		gpg="gpg --batch --quiet --pinentry-mode loopback --passphrase-fd 3"
		$gpg --quick-generate-key "Tester <test@example.org>" rsa3072 sign never 3<<<"$NFPM_PASSPHRASE"
		$gpg --armor --export-secret-keys 3<<<"$NFPM_PASSPHRASE" >key.asc
		make -C "$OLDPWD/../.." -s packages DIST="$PWD/dist" SIGNING_KEY="$PWD/key.asc"
		gpg --verify dist/SHA256SUMS.asc dist/SHA256SUMS

		mkdir -p apt/lists/partial apt/cache/archives/partial
		echo "deb [signed-by=$PWD/dist/replicante.asc] file:$PWD/dist ./" >apt/sources.list
		apt="apt-get -o Dir::Etc::sourcelist=$PWD/apt/sources.list -o Dir::Etc::sourceparts=- -o Dir::State::lists=$PWD/apt/lists -o Dir::Cache=$PWD/apt/cache -o APT::Sandbox::User=$(id -un)"
		$apt update --error-on=any
		$apt download replicante-core
		rpm --dbpath "$PWD/rpm" --initdb
		rpm --dbpath "$PWD/rpm" --import dist/replicante.asc
		! rpm --dbpath "$PWD/rpm" --checksig dist/*.rpm | grep -v "signatures OK"`, "bash", t.TempDir())
}

func run(t *testing.T, name string, args ...string) string {
	t.Helper()
	out, err := exec.Command(name, args...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s %s: %v\n%s", name, strings.Join(args, " "), err, out)
	}
	return string(out)
}
