package pg

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/replicante-io/playbooks/internal/agent/needs"
)

func TestTheCollectorsLogIsFoundWithoutItsDate(t *testing.T) {
	p := &needs.Process{Now: needs.Launch{Dir: t.TempDir()}}
	for current, want := range map[string]string{
		"stderr log/postgresql-2027-01-05_120000.log\n": p.Now.Dir + "/log/postgresql-*.log",
		"csvlog log/a.csv\nstderr log/pg-Tue.log\n":     p.Now.Dir + "/log/pg-*.log",
		"stderr /var/log/postgresql-15-main.log\n":      "/var/log/postgresql-15-main.log",
		"csvlog log/a.csv\n":                            "",
	} {
		if err := os.WriteFile(filepath.Join(p.Now.Dir, "current_logfiles"), []byte(current), 0o600); err != nil {
			t.Fatal(err)
		}
		if got := LogFile(p); got != want {
			t.Errorf("want %q; got %q for %q", want, got, current)
		}
	}
}
