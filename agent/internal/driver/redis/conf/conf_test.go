package conf

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
)

var redis7 = Version{Major: 7}

// evaluate reads a main file in dir, for a server that has all settings of the table.
func evaluate(t testing.TB, v Version, dir, text string, options ...string) Outcome {
	if err := os.WriteFile(filepath.Join(dir, "main"), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	server := Server{Settings: map[string]string{}}
	for name, s := range tableFor(v).rows {
		server.Settings[name] = s.initial
	}
	return Read(Start{Version: v, File: "main", Dir: dir, Options: options}).Evaluate(server)
}

func TestAFileGivesAValueAnErrorOrADoubt(t *testing.T) {
	dir := t.TempDir()
	for _, err := range []error{os.Mkdir(dir+"/d", 0o700), os.WriteFile(dir+"/d/a b", []byte("hz 11"), 0o600), syscall.Mkfifo(dir+"/fifo", 0o600)} {
		if err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct{ text, options, name, want string }{
		{"", "", "hz", "10"},
		{"hz 20\n  HZ '30'\r\n# hz 40", "", "hz", "30"},
		{"hz 20", "--save --hz 50", "hz", "50"},
		{"slave-priority 7", "", "replica-priority", "7"},
		{"maxmemory 1024MB", "", "maxmemory", "1gb"},
		{`masterauth "a\x41\" b"`, "", "masterauth", `aA" b`},
		{"save 1 2\nsave 3 4", "", "save", "1 2 3 4"},
		{"save 1 2", "--save", "save", ""},
		{"dir d\ninclude 'a b'", "", "hz", "11"},
		{"include d/*\ninclude none/*", "", "hz", "11"},
		{"include fifo\nhz 5", "", "hz", "5"},
		{"hz 5\ninclude fifo", "", "hz", "doubt"},
		{"include main\ninclude m*", "", "hz", "doubt"},
		{"bind ::1 # secret", "", "bind", "doubt"},
		{"loadmodule a.so\nsecret 1", "", "", "doubt"},
		{"secret", "", "", "fatal"},
		{"hz secret", "", "", "fatal"},
		{"databases 0", "", "", "fatal"},
		{"requirepass \"secret", "", "", "fatal"},
		{"include secret", "", "", "fatal"},
		{"dir secret", "", "", "fatal"},
		{"aclfile secret", "", "", "fatal"},
	} {
		outcome := evaluate(t, redis7, dir, c.text, strings.Fields(c.options)...)
		problems := append(outcome.Conflicts(), outcome.Problems...)
		value, known := outcome.Values[c.name]
		got := value.Text
		if slices.ContainsFunc(problems, func(p Problem) bool { return p.Fatal }) {
			got = "fatal"
		} else if !known && len(problems) > 0 {
			got = "doubt"
		}
		if got != c.want || strings.Contains(fmt.Sprintf("%#v", problems), "secret") {
			t.Errorf("%q: want %q, and no quotation; got %q and %#v", c.text, c.want, got, problems)
		}
	}
}

func TestAFutureReleaseMayHaveNewChoices(t *testing.T) {
	if got := evaluate(t, Version{Major: 99}, t.TempDir(), "loglevel loud").Problems; len(got) != 1 || got[0].Fatal {
		t.Errorf("want a doubt; got %#v", got)
	}
}

func TestOnlyTheTypeMakesAValuePublic(t *testing.T) {
	for name, value := range Running(redis7, map[string]string{"hz": "10", "requirepass": "10", "module.key": "10", "dbfilename": "10"}) {
		if value.Public != (name == "hz") {
			t.Errorf("want only hz public; got %s as %#v", name, value)
		}
	}
}

func TestRestoreTakesOnlyTheRoleAndUnsavedLoginsFromARewrite(t *testing.T) {
	got := Restore([]byte("# mine\nSLAVEOF old 1\nhz 20"), []byte("hz 10\nreplicaof new 2\nprimaryauth a\nuser default on\ntimeout 5\n"), []string{"masterauth"})
	if want := "# mine\nhz 20\nreplicaof new 2\nprimaryauth a\n"; string(got) != want {
		t.Errorf("want %q; got %q", want, got)
	}
}

func FuzzEvaluate(f *testing.F) {
	f.Add("save 1 2\nclient-output-buffer-limit normal 1k 0 0\nreplicaof 'a' \"\\x31\"\nmaxmemory-clients 5%", "--hz 1")
	dir := f.TempDir()
	f.Fuzz(func(t *testing.T, text, options string) {
		if strings.Contains(text+options, "/") || strings.Contains(text+options, "..") {
			t.Skip("the input could name files outside the test's directory")
		}
		evaluate(t, redis7, dir, text, strings.Fields(options)...).Conflicts()
		once := Restore([]byte(text), []byte(options), nil)
		if twice := Restore([]byte(text), once, nil); string(twice) != string(once) {
			t.Errorf("want a second Restore to change nothing; got %q, then %q", once, twice)
		}
	})
}
