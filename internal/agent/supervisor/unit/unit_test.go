package unit

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/supervisor"
	"github.com/replicante-io/playbooks/internal/agent/units"
)

func TestAChangedUnitFileMattersUnlessItsSettingsAreHarmlessOrLoaded(t *testing.T) {
	long := strings.Repeat("x", 10_000)
	path := filepath.Join(t.TempDir(), "test.service")
	s := &Service{Name: "test.service", Loaded: true, Files: []string{path}, User: "redis", Environment: []string{"A=b#c", "L=" + long},
		Start: []supervisor.Command{{Key: "ExecStart", Args: []string{"/bin/server", "--port", "1"}}}}
	for text, matters := range map[string]bool{
		"": false,
		"[Unit]\nDescription=x\n\n[Service]\nUser = redis\nExecStart=/bin/server --port 1":   false,
		"[Service]\nExecStart=/bin/server \\\n  --port 1\n":                                  false,
		"[Service]\r\nExecStart=/bin/server \\\r\n  --port 1\r\n":                            false,
		"[Service]\nExecStart=/bin/server \\\n# --debug \\\n  ; why\n  --port 1\n":           false,
		"\ufeff[Service]\nEnvironment=A=b#c\n":                                               false,
		"[Service]\nEnvironment=L=" + long + "\nEnvironment=L=" + long + "\n#" + long + "\n": false,
		"[Service]\nExecStart=/bin/server \\\n  --port 2\n":                                  true,
		"[Service]\nUser=redis # is part of the name\n":                                      true,
		"[Service]\n# a comment does not continue \\\nUser=other\n":                          true,
		"[Service]\nEnvironment=L=" + long + "\nUser=other\n":                                true,
		"[Service]\nno setting\nUser=redis\n":                                                true,
		"[Service\nUser=redis\n":                                                             true,
		"no unit at all\n":                                                                   true,
	} {
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		if got := s.unreadFile(nil) == path; got != matters {
			t.Errorf("%.70q: want it to matter: %t; got %t", text, matters, got)
		}
	}
}

func TestOnlyKnownStatesOfAUnitCountAsRunningOrDown(t *testing.T) {
	for _, c := range []struct {
		active, sub string
		died        bool
		want        supervisor.Phase
	}{
		{"active", "running", false, supervisor.Running},
		{"reloading", "reload-notify", false, supervisor.Running},
		{"refreshing", "mounting", false, supervisor.Running},
		{"activating", "start", false, supervisor.Starting},
		{"activating", "auto-restart", false, supervisor.AwaitsRestart},
		{"activating", "auto-restart-queued", false, supervisor.AwaitsRestart},
		{"failed", "failed", false, supervisor.Failed},
		{"active", "exited", true, supervisor.Failed},
		{"active", "exited", false, supervisor.Hollow},
		{"moving", "running", false, supervisor.Unknown},
		{"active", "dozing", false, supervisor.Unknown},
	} {
		if got := phaseOf(units.Unit{Loaded: true, Active: c.active, Sub: c.sub, Died: c.died}); got != c.want {
			t.Errorf("want %+v; got %d", c, got)
		}
	}
}

func TestAStartHasALimitOnlyIfSystemdWaitsForIt(t *testing.T) {
	for kind, want := range map[string]time.Duration{"notify": time.Minute, "notify-reload": time.Minute, "simple": 0} {
		if got := limitsOf("db", units.Unit{Type: kind, StartTimeout: time.Minute}).Start.After; got != want {
			t.Errorf("%s: want %s; got %s", kind, want, got)
		}
	}
}
