package main

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// module creates a Go module with the given files, and changes into its directory.
func module(t *testing.T, files map[string]string) {
	t.Helper()
	t.Chdir(t.TempDir())
	files["go.mod"] = "module example.test/m\n\ngo 1.26\n"
	for name, text := range files {
		if err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o700), os.WriteFile(name, []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
}

func testFile(tag, name, body string) string {
	if tag != "" {
		tag = "//go:build " + tag + "\n\n"
	}
	return tag + "package p\n\nimport \"testing\"\n\nfunc " + name + "(t *testing.T) {" + body + "}\n"
}

func TestOnlyTestsThatTheRaceLaneRunsInFullCanBeLeftToIt(t *testing.T) {
	const concurrent = "package p\n\nfunc f() { go f() }\n"
	module(t, map[string]string{
		"plain/a_test.go": testFile("", "TestPlain", ""),
		"full/busy.go":    concurrent,
		"full/a_test.go":  testFile("", "TestFull", ""),
		"short/busy.go":   concurrent,
		"short/a_test.go": testFile("", "TestShort", "_ = testing.Short()"),
	})
	all, err := findTests(nil)
	if err != nil || len(all) != 3 {
		t.Fatalf("want 3 tests; got %v, %v", all, err)
	}
	for _, test := range all {
		if got, want := test.racedInFull(), test.name == "TestFull"; got != want {
			t.Errorf("%s: want raced in full: %t; got %t", test.name, want, got)
		}
	}
}

func TestTagsAndGoroutinesSayWhereATestRuns(t *testing.T) {
	module(t, map[string]string{
		"plain/a_test.go":             testFile("", "TestPlain", "_ = testing.Short()"),
		"leases/a_test.go":            "package p\n\nimport _ \"example.test/m/tests/etcdtest\"\n\nfunc TestLease() {}\n",
		"tests/judge/a_test.go":       testFile("", "TestJudge", ""),
		"busy/busy.go":                "package p\n\nfunc f() { go f() }\n",
		"busy/a_test.go":              testFile("", "TestBusy", ""),
		"busy/b_test.go":              testFile("integration", "TestBusyServer", ""),
		"tests/kills/a_test.go":       testFile("integration", "TestKills", "go t.Log()"),
		"tests/kills/long_test.go":    testFile("integration && soak", "TestLong", ""),
		"examples/etcd/a_test.go":     testFile("outside", "TestEtcd", ""),
		"examples/redis/a_test.go":    testFile("outside", "TestRedis", ""),
		"docs/probes_of_etcd_test.go": testFile("outside", "TestProbe", ""),
	})
	all, err := findTests(nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ lane, parts, want string }{
		{"unit", "", "TestBusy TestJudge TestLease TestPlain"},
		{"quick", "", "TestBusy TestPlain"},
		{"long", "", "TestJudge TestLease TestPlain"}, // includes all that "quick" leaves out
		{"race", "", "TestBusy TestBusyServer"},
		{"integration", "", "TestKills"},
		{"soak", "", "TestLong"},
		{"outside", "", "TestEtcd TestProbe TestRedis"},
		{"outside", "etcd", "TestEtcd TestProbe"},
	} {
		chosen, err := choose(all, c.lane, strings.Fields(c.parts))
		var names []string
		for _, test := range chosen {
			names = append(names, test.name)
		}
		if slices.Sort(names); err != nil || strings.Join(names, " ") != c.want {
			t.Errorf("lane %s with parts %q has %v (%v), want %s", c.lane, c.parts, names, err, c.want)
		}
	}
	examples := slices.DeleteFunc(slices.Clone(all), func(t test) bool { return !strings.HasPrefix(t.file, "examples/") })
	if _, err := choose(examples, unit, nil); err == nil || err.Error() != "make test has no tests here; use make outside" {
		t.Errorf("a package of another lane gives %v", err)
	}
	if _, err := choose(all, "outside", []string{"etcd", "rediss"}); err == nil || !strings.Contains(err.Error(), `no part "rediss"; it has: `) {
		t.Errorf("a mistyped part gives %v", err)
	}
}

func TestATestThatNoLaneOrTwoWouldRunIsRefused(t *testing.T) {
	for _, tag := range []string{"integraton", "integration || soak", "!integration"} {
		module(t, map[string]string{"p/p.go": "package p\n", "p/a_test.go": testFile(tag, "TestA", "")})
		if _, err := findTests(nil); err == nil || !strings.Contains(err.Error(), "p/a_test.go: tests need exactly one lane") {
			t.Errorf("the tag %q gives %v", tag, err)
		}
	}
}

func TestTheReportListsTheFiveSlowestPackages(t *testing.T) {
	var out strings.Builder
	r := newReport(&out, false)
	r.add(event{Action: "output", Package: "old", Output: "ok  \told\t(cached)\n"})
	for name, seconds := range map[string]float64{"a": 1, "b": 2, "c": 3, "d": 4, "e": 5, "f": 60, "old": 99} {
		r.add(event{Action: "pass", Package: name, Elapsed: seconds})
	}
	r.finish()
	const want = "slowest packages: 60.0s f 5.0s e 4.0s d 3.0s c 2.0s b 0 passed"
	if got := strings.Join(strings.Fields(out.String()), " "); !strings.Contains(got, want) {
		t.Errorf("want %q; got %q", want, got)
	}
}

func TestTheReportCountsEveryWayToFailAndGivesEachReasonOnce(t *testing.T) {
	module(t, map[string]string{
		"good/a_test.go":   testFile("", "TestGood", `t.Log("of no interest")`),
		"good/b_test.go":   testFile("", "TestSkips", `t.Log("begun"); t.Skip("no server")`),
		"good/c_test.go":   testFile("", "TestSkipsToo", `t.Skip("no server")`),
		"good/d_test.go":   testFile("integration", "TestOfAnotherLane", "t.Fail()"),
		"bad/a_test.go":    testFile("", "TestBad", `t.Error("one is not two")`),
		"bad/b_test.go":    testFile("", "TestCrashes", `go panic("out of nowhere"); select {}`),
		"broken/a_test.go": testFile("", "TestBroken", "unknown()"),
	})
	all, err := findTests(nil)
	if err != nil {
		t.Fatal(err)
	}
	chosen, err := choose(all, unit, nil)
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	if err := execute(goTest(unit, chosen, all, nil), "", newReport(&out, false)); !errors.Is(err, errFailed) {
		t.Errorf("it ends with %v, want %v", err, errFailed)
	}
	for text, want := range map[string]int{
		"of no interest": 0, "no server": 1, "skipped (2): no server\n": 1, "ok  \texample.test/m/good": 1, "undefined: unknown": 1,
		"failed: example.test/m/bad TestBad\n    a_test.go:5: one is not two\n": 1,
		"failed: example.test/m/bad TestCrashes\n    panic: out of nowhere":     1,
		"failed: example.test/m/broken\n":                                       1,
		"\n1 passed, 3 failed, 2 skipped\n":                                     1,
	} {
		if got := strings.Count(out.String(), text); got != want {
			t.Errorf("%q is there %d times, want %d:\n%s", text, got, want, &out)
		}
	}
}
