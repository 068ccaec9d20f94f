package dnf

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/internal/agent/installer"
)

// tests/robustness/apt runs the real dnf. These tests cover cases that its packages lack.

func TestAPlanListsEachPackageOnceAndRefusesWhatItDoesNotKnow(t *testing.T) {
	p := planner{Dnf: New(installer.Config{}), have: readPackages([]string{"python3.11 0:1-1 x86_64 python3.11-1-1.src.rpm 5"})}
	for steps, want := range map[string]string{
		"python3.11.i686 2-1 will be an upgrade|python3.11.x86_64 1-1 will be upgraded|python3.11.x86_64 2-1 will be an upgrade": "[python3.11 1-1 -> 2-1] <nil>",
		"MariaDB-server.x86_64 3:10.11-1.el9_4 will be installed":                                                                "[MariaDB-server 3:10.11-1.el9_4] <nil>",
		"a.noarch 1-1 will be erased":      "dnf would remove a",
		"a.noarch 1-1 will be transformed": `a will be "transformed"`,
	} {
		lines := strings.Split(strings.ReplaceAll("|"+steps, "|", "\n---> Package "), "\n")
		if got := fmt.Sprint(p.changes(readSteps(lines))); !strings.Contains(got, want) {
			t.Errorf("want %q; got %q", want, got)
		}
	}
}

func TestKernelsKeysAndArchitecturesAreNoDuplicates(t *testing.T) {
	lines := []string{"kernel-core 0:2-1 x86_64 kernel-2-1.src.rpm 9", "kernel-core 0:1-1 x86_64 kernel-1-1.src.rpm 5", "gpg-pubkey 0:a-b (none) (none) 1",
		"gpg-pubkey 0:c-d (none) (none) 1", "zlib 0:1-1 i686 zlib-ng-1-1.src.rpm 1", "zlib 0:2-1 x86_64 zlib-ng-2-1.src.rpm 2", "own 0:1-1 noarch (none) 1"}
	all := readPackages(lines)
	if sources := fmt.Sprint(all.sources()); all.mayHaveDuplicates() || all.latest("kernel-core").version != "2-1" || sources != "map[kernel-core:kernel own:own zlib:zlib-ng]" {
		t.Errorf("want no duplicates, the newer kernel, and three sources; got %+v", all)
	}
	if !readPackages(append(lines, "zlib 0:3-1 x86_64 zlib-ng-3-1.src.rpm 3")).mayHaveDuplicates() {
		t.Error("want two versions of one architecture seen")
	}
}

func TestAmazonLinuxIsLockedUnlessAnotherReleaseIsChosen(t *testing.T) {
	const amazon = "2023.5.20240624-1.amzn2023"
	for _, c := range []struct {
		installed, chosen string
		locked            bool
	}{{amazon, "", true}, {amazon, "2023.5.20240624\n", true}, {amazon, "2023.6.20241031\n", false}, {amazon, "latest\n", false}, {"9.4-1.el9", "", false}} {
		file := filepath.Join(t.TempDir(), "releasever")
		if c.chosen != "" {
			if err := os.WriteFile(file, []byte(c.chosen), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		if got := readPackages([]string{"system-release 0:" + c.installed + " noarch (none) 1"}).lockedRelease(file); (got != nil) != c.locked {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
