package builtin_test

import (
	"crypto/sha256"
	"encoding/hex"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/internal/builtin"
	"github.com/replicante-io/playbooks/playbook"
)

func TestAReleasedRevisionNeverChanges(t *testing.T) {
	for revision, want := range map[int64]string{
		2: "13ae244f858e010ab828c1abc5af2944265e9b9fcbdb8d05ec847be5c43edda2",
		3: "5dadc2d9a9ba3477b6e4b5f86451cd8aa01808a582d320734675c16b7a4c1b6c",
	} {
		digest := sha256.New()
		for _, p := range builtin.All() {
			if p.Revision == revision {
				digest.Write([]byte(p.Text))
			}
		}
		if got := hex.EncodeToString(digest.Sum(nil)); got != want {
			t.Errorf("want the files of revision %d as released; got the digest %s. Change a copy in the next folder", revision, got)
		}
	}
}

func TestACopyOfABuiltInPlaybookNeedsOnlyAnotherName(t *testing.T) {
	if len(builtin.All()) < 4 {
		t.Fatalf("want restart, upgrade, patch and reboot; got %d", len(builtin.All()))
	}
	for _, p := range builtin.All() {
		if _, err := playbook.Parse("copy.yaml", []byte(p.Text)); err == nil || !strings.Contains(err.Error(), "are reserved") {
			t.Errorf("%s: want its name refused; got %v", p.Name, err)
		}
		copies, err := playbook.Parse("copy.yaml", []byte(strings.Replace(p.Text, p.Name, "mine", 1)))
		if err != nil || len(copies[0].Spec.Warnings()) > 0 {
			t.Errorf("%s: want a copy without problems; got %v, %v", p.Name, err, copies[0].Spec.Warnings())
		}
		if _, err := playbook.Load(p.Spec); err != nil {
			t.Errorf("%s: want a run's copy to load; got %v", p.Name, err)
		}
	}
}
