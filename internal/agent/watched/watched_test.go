package watched

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

type rig struct {
	*testing.T
	dir    string
	files  *Files
	server Server
}

// newRig watches a.conf and conf.d/*.conf. The agent has seen the server's last start.
func newRig(t *testing.T) *rig {
	r := &rig{T: t, dir: t.TempDir()}
	r.must(os.Mkdir(r.path("conf.d"), 0o700))
	r.write("a.conf", "1")
	r.restartAgent()
	r.restartServer(nil)
	r.want("no record")
	r.restartServer(nil)
	r.want("unchanged")
	return r
}

func (r *rig) must(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

func (r *rig) path(name string) string { return filepath.Join(r.dir, name) }

func (r *rig) write(name, text string) { r.must(os.WriteFile(r.path(name), []byte(text), 0o600)) }

func (r *rig) restartAgent() {
	r.files = New([]string{r.path("a.conf"), r.path("conf.d/*.conf")}, r.dir)
}

func (r *rig) restartServer(at *time.Time) {
	r.server = Server{StartID: r.server.StartID + "+", Started: func() *time.Time { return at }}
}

func (r *rig) want(text string) {
	r.Helper()
	result := r.files.Observe(r.server)
	r.must(r.files.Save())
	got := strings.ReplaceAll(strings.Join(result.Changed, " ")+result.Unknown, r.dir+"/", "")
	if got == "" {
		got = "unchanged"
	} else if result.Unknown == "" {
		got = "changed: " + got
	}
	if !strings.Contains(got, text) {
		r.Fatalf("want %q; got %q", text, got)
	}
}

func TestOnlyOtherContentNeedsARestart(t *testing.T) {
	r := newRig(t)
	r.write("a.conf", "1")
	r.want("unchanged")
	r.write("a.conf", "2")
	r.want("changed: a.conf")
	r.write("a.conf", "1")
	r.want("unchanged")
	r.write("conf.d/new.conf", "")
	r.want("changed: conf.d/*.conf")
	r.restartServer(nil)
	r.want("unchanged")
	r.must(os.Remove(r.path("a.conf")))
	r.want("changed: a.conf")
}

func TestTheRecordSurvivesTheAgentUnlessItIsDamaged(t *testing.T) {
	r := newRig(t)
	r.write("a.conf", "2")
	r.restartAgent()
	r.want("changed: a.conf")
	r.write("watched.json", "{")
	r.restartAgent()
	r.want("no record")
}

func TestAnEditNearAStartCountsOnlyIfItProvablyCameFirst(t *testing.T) {
	for name, c := range map[string]struct {
		started *time.Time
		want    string
	}{
		"edit, then start":   {new(time.Now().Add(time.Hour)), "unchanged"},
		"start, then edit":   {new(time.Now().Add(-time.Hour)), "no record"},
		"unknown start time": {nil, "no record"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.write("a.conf", "longer")
			r.files.Observe(Server{Down: true}) // a server that does not listen yet may have read its files
			r.restartServer(c.started)
			r.want(c.want)
		})
	}
}

func TestAFileThatCannotBeWatchedIsNeverUnchanged(t *testing.T) {
	for want, spoil := range map[string]func(*rig){
		"the server rewrites a.conf": func(r *rig) { r.server.Rewrites = []string{r.path("a.conf")} },
		"rewrites conf.d/auto.conf": func(r *rig) {
			r.write("conf.d/auto.conf", "")
			r.server.Rewrites = []string{"auto.*"}
		},
		"not a regular file": func(r *rig) { r.must(syscall.Mkfifo(r.path("conf.d/pipe.conf"), 0o600)) },
		"larger than 4 MiB":  func(r *rig) { r.must(os.Truncate(r.path("a.conf"), maxBytes+1)) },
		"no such file":       func(r *rig) { r.must(os.Remove(r.path("conf.d"))) },
		"a.conf does not exist": func(r *rig) {
			r.must(os.Remove(r.path("a.conf")))
			r.restartServer(nil)
		},
	} {
		t.Run(want, func(t *testing.T) {
			r := newRig(t)
			spoil(r)
			r.want(want)
			if r.files.Observe(r.server).Invalid == nil {
				t.Error("want an error for repliagent check; got none")
			}
		})
	}
}

func TestAPatternIsUnderstoodAsInAShellOrReported(t *testing.T) {
	for pattern, want := range map[string]string{
		"*.pem": "changed", "[!x]*.pem": "changed", "[^x]*.pem": "changed",
		"*.{pem,crt}": "does not expand {pem,crt}", "a{1..3}.pem": "does not expand {1..3}", "a[[:digit:]].pem": "does not expand [:digit:]",
	} {
		dir := t.TempDir() // the folder of a subtest would have the pattern in its name
		t.Run(pattern, func(t *testing.T) {
			r := &rig{T: t, dir: dir}
			r.write("a1.pem", "old")
			r.files = New([]string{r.path(pattern)}, r.dir)
			for range 2 {
				r.restartServer(nil)
				r.files.Observe(r.server)
			}
			r.write("a1.pem", "renewed")
			r.want(want)
		})
	}
}

func TestAPatternWithoutFilesIsNamed(t *testing.T) {
	r := newRig(t)
	if got := r.files.Observe(r.server).Empty; len(got) != 1 || got[0] != r.path("conf.d/*.conf") {
		t.Errorf("want only the pattern of the empty folder; got %q", got)
	}
}
