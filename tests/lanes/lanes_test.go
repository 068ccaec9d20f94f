package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"
)

// module creates a Go module with the given files, and changes into its directory.
func module(t *testing.T, files map[string]string) {
	t.Helper()
	t.Setenv("REQUIRE", "")
	t.Chdir(t.TempDir())
	files["go.mod"] = "module example.test/m\n\ngo 1.27\n"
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

// gotest runs the program. It returns the output and the error, with single spaces between the words of a line.
func gotest(t *testing.T, args ...string) (printed string, ok bool) {
	var out strings.Builder
	err := run(t.Context(), &out, args)
	return regexp.MustCompile(`[ \t]+`).ReplaceAllString(fmt.Sprintln(&out, err), " "), err == nil
}

func wantCounts(t *testing.T, printed string, counts map[string]int) {
	t.Helper()
	for text, want := range counts {
		if got := strings.Count(printed, text); got != want {
			t.Errorf("want %q %d times; got it %d times in:\n%s", text, want, got, printed)
		}
	}
}

// oneLane returns a list with the lane "all". Each argument has the name and further keys of a part.
func oneLane(parts ...string) string {
	list := "- lane: all\n  limit: 3m\n  parts:\n"
	for _, p := range parts {
		list += "  - {budget: 1m, cores: 1, part: " + p + "}\n"
	}
	return list
}

func shell(t *testing.T, script string) {
	t.Helper()
	if out, err := exec.Command("sh", "-ec", script).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", script, err, out)
	}
}

func TestTheMostPreciseEntryGetsATest(t *testing.T) {
	module(t, map[string]string{
		"a/a_test.go":   testFile("", "TestRest", ""),
		"b/a_test.go":   testFile("", "TestFolder", ""),
		"b/b_test.go":   testFile("", "TestFile", "") + "func TestName(t *testing.T) {}\n",
		"b/c_test.go":   testFile("integration && outside", "TestServer", ""),
		"b/c/a_test.go": testFile("", "TestBelow", ""),
		listFile: oneLane(`rest, tests: ["...", b TestName]`, "tree, tests: [b/..., b/b_test.go]", "folder, tests: [b]",
			"server-one, tags: [outside], tests: [b]", "again, repeats: [b], except: [b/b_test.go]"),
	})
	printed, _ := gotest(t, "-list")
	wantCounts(t, printed, map[string]int{"all ": 7, "rest a/a_test.go": 1, "rest b/b_test.go TestName": 1, "tree b/c/a_test.go": 1,
		"tree b/b_test.go TestFile": 1, "folder b/a_test.go": 1, "server-one b/c_test.go": 1, "again b/a_test.go TestFolder (repeated)": 1, "repeated": 1})
	for args, want := range map[string]string{
		"-names -parts server":  "server-one\n <nil>",
		"-names -parts c":       "tree\n <nil>",
		"-names -lane all ./a/": "rest\n <nil>",
		"-parts serv":           `no part "serv"; there are: rest tree`,
		"-lane al":              `no lane "al"; there are: all`,
		"-parts folder ./b ./a": "run: tools/gotest -parts rest ./a",
		"./a -run X":            "those of go test after --",
		"./nowhere":             "there are no tests in ./nowhere",
	} {
		printed, _ := gotest(t, strings.Fields(args)...)
		wantCounts(t, printed, map[string]int{want: 1})
	}
}

func TestAWrongListIsRefusedBeforeAnythingRuns(t *testing.T) {
	const all = "all, tests: [a, b]"
	for want, list := range map[string]string{
		"b/a_test.go TestB belongs to no part":         oneLane("one, tests: [a], repeats: [b]"),
		"TestB belongs to both all and two":            oneLane(all, "two, tests: [b]"),
		`lists "b TestGone", which selects no test`:    oneLane(all, "two, tests: [b TestGone]"),
		"without the test of that name in a/b_test.go": oneLane(all, "two, tests: [a TestB]"),
		`part "all" needs a name of its own`:           oneLane(all, "all, run: date"),
		"needs all, which is not a part above it":      oneLane("one, run: date, needs: [all]", all),
		"part two needs either run":                    oneLane(all, "two"),
		"line 4: field test not found":                 oneLane("one, test: [a]"),
		"need 4m0s on two cores":                       strings.ReplaceAll(oneLane(all, "two, run: date"), "1m, cores: 1", "2m, cores: 2"),
		`"b TestGone" under except`:                    oneLane(all, "two, repeats: [./b], except: [b TestGone]"),
		"split the part":                               strings.Replace(oneLane(all), "limit: 3m", "job_limit: 9s", 1),
	} {
		module(t, map[string]string{"a/a_test.go": testFile("", "TestA", ""), "a/b_test.go": testFile("", "TestB", ""), "b/a_test.go": testFile("", "TestB", ""), listFile: list})
		printed, _ := gotest(t, "-lane", "all")
		wantCounts(t, printed, map[string]int{want: 1, "RESULT": 0})
	}
	for _, tag := range []string{"integraton", "integration || soak", "!integration"} {
		module(t, map[string]string{"a/a_test.go": "// A comment.\n\n" + testFile(tag, "TestA", ""), listFile: oneLane("one, tests: [a]")})
		printed, _ := gotest(t, "-list")
		wantCounts(t, printed, map[string]int{"a/a_test.go: no lane compiles": 1})
	}
}

func TestOnlyACleanTreeGoesOnWithThePartsThatHaveNotPassed(t *testing.T) {
	if _, err := exec.LookPath("git"); err != nil {
		t.Skip(err)
	}
	module(t, map[string]string{".gitignore": ".cache\n", listFile: oneLane("good, run: echo >>.cache/runs", "bad, run: . .cache/cure", "later, needs: [bad], run: date")})
	const commit = "git add -A; git -c user.name=test -c user.email=test@example.org -c commit.gpgsign=false commit -qm change"
	for _, step := range []struct {
		before string
		ok     bool
		runs   int // of the part "good", so far
		rows   map[string]int
	}{
		{"git init -q; " + commit, false, 1, map[string]int{"\nbad FAILED": 1, "\nlater NOT RUN": 1, "Results of commit": 1}},
		{`printf '\n{"Part": "cut off' >>` + attemptsFile, false, 1, map[string]int{"\nbad FAILED": 2, "\ngood passed": 1}},
		{"echo touch edit >.cache/cure", true, 1, map[string]int{"count for no commit": 1}},
		{"rm edit; echo >.cache/cure", true, 1, map[string]int{"1 of 3 parts have passed": 1, "\nbad FAILED": 2, "\nbad passed": 1, "\nlater passed": 1}},
		{"touch edit", true, 2, map[string]int{"FAILED": 0, "count for no commit": 1}},
		{commit, true, 3, map[string]int{"FAILED": 0, "Results of commit": 1}},
	} {
		shell(t, step.before)
		printed, ok := gotest(t, "-lane", "all", "-resume")
		wantCounts(t, printed, step.rows)
		if runs, _ := os.ReadFile(".cache/runs"); ok != step.ok || len(runs) != step.runs {
			t.Fatalf("after %q, want success %t and %d runs; got %t and %d:\n%s", step.before, step.ok, step.runs, ok, len(runs), printed)
		}
	}
}

func TestASkippedCheckFailsALaneThatRequiresAll(t *testing.T) {
	module(t, map[string]string{listFile: oneLane(`lint, run: "echo check-web: SKIPPED: no npm"`)})
	for require, want := range map[string]bool{"": true, "all": false} {
		t.Setenv("REQUIRE", require)
		if printed, ok := gotest(t, "-lane", "all"); ok != want || !strings.Contains(printed, "\nlint SKIPPED") {
			t.Errorf("with REQUIRE=%s, want success %t and the skip in the table; got:\n%s", require, want, printed)
		}
	}
}

type writerFunc func()

func (f writerFunc) Write(text []byte) (int, error) {
	f()
	return len(text), nil
}

func TestAnInterruptEndsAPartAndStaysInTheTable(t *testing.T) {
	module(t, map[string]string{listFile: oneLane(`hangs, run: "echo 60.0 5.2 >$COMPILE_TIMES; sleep 1000 & echo begun; wait"`)})
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	if err := run(ctx, writerFunc(interrupt), []string{"-lane", "all"}); err == nil {
		t.Error("want an error")
	}
	printed, _ := gotest(t, "-times")
	wantCounts(t, printed, map[string]int{"\nhangs INTERRUPTED": 1, " 1:00 1:05 ": 1})
}

func TestPartsStartAsFarAsTheirCoresFit(t *testing.T) {
	parts := func(cores ...float64) (all []*part) {
		for _, share := range cores {
			all = append(all, &part{Cores: share})
		}
		return all
	}
	for i, c := range []struct {
		running, waiting []*part
		want             int
	}{
		{parts(0), parts(8, 1), 0},
		{parts(1.1, 0.5), parts(0.5, 0.4), 1},
		{parts(2), parts(1, 0), 1},
		{parts(2, 0), parts(1, 0), -1},
	} {
		if got := next(c.waiting, c.running, nil, 2); got != c.want {
			t.Errorf("case %d: want part %d; got %d", i, c.want, got)
		}
	}
}

func TestTheTotalCountsOverlapsOnceAndPausesNotAtAll(t *testing.T) {
	from := func(began, took int64) attempt {
		return attempt{Began: time.Unix(began, 0), Took: time.Duration(took) * time.Second}
	}
	if got := total([]attempt{from(100, 7), from(0, 10), from(2, 3), from(5, 10), {}}).Took; got != 22*time.Second {
		t.Errorf("want 22s; got %s", got)
	}
}

func TestTheReportCountsEveryWayToFailAndGivesEachReasonOnce(t *testing.T) {
	module(t, map[string]string{
		"good/a_test.go":   testFile("", "TestGood", `t.Log("of no interest")`),
		"good/b_test.go":   testFile("", "TestSkips", `t.Log("begun"); t.Skip("no server")`),
		"good/c_test.go":   testFile("", "TestSkipsToo", `t.Skip("no server")`),
		"good/d_test.go":   testFile("", "TestOfAnotherPart", "t.Fail()"),
		"bad/a_test.go":    testFile("", "TestBad", `t.Error("one is not two")`),
		"bad/b_test.go":    testFile("", "TestCrashes", `go panic("out of nowhere"); select {}`),
		"broken/a_test.go": testFile("", "TestBroken", "unknown()"),
		listFile:           oneLane(`unit, tests: ["..."]`, "other, tests: [good/d_test.go]"),
	})
	printed, _ := gotest(t, "-parts", "unit")
	wantCounts(t, printed, map[string]int{
		"of no interest": 0, "no server": 1, "skipped (2): no server\n": 1, "ok example.test/m/good": 1, "undefined: unknown": 1,
		"failed: example.test/m/bad TestBad\n a_test.go:5: one is not two\n": 1,
		"failed: example.test/m/bad TestCrashes\n panic: out of nowhere":     1,
		"failed: example.test/m/broken\n":                                    1,
		"\n1 passed, 3 failed, 2 skipped\n":                                  1,
		"have not passed: unit":                                              1,
	})
	gotest(t, "-parts", "unit", "./good") // a pass of fewer tests is no pass of the part
	printed, _ = gotest(t, "-times")
	wantCounts(t, printed, map[string]int{"\nunit FAILED": 1, "good TestGood": 1, "\nother NOT RUN": 1})
}

func TestTheTimeOfATestLeavesOutItsWaitForTheProcessors(t *testing.T) {
	var out strings.Builder
	fmt.Fprint(newReport(&out, false), `{"Action": "attr", "Package": "m/p", "Test": "TestQueued", "Key": "queued", "Value": "2m0s"}
{"Action": "pass", "Package": "m/p", "Test": "TestOther", "Elapsed": 150}
{"Action": "pass", "Package": "m/p", "Test": "TestQueued", "Elapsed": 150}
`)
	wantCounts(t, out.String(), map[string]int{"0:30: p TestQueued": 1, "2:30: p TestOther": 1})
}

func TestAPartInWhichNoTestRunsFails(t *testing.T) {
	module(t, map[string]string{"a/a_test.go": testFile("", "TestA", ""), listFile: oneLane("empty, tests: [a], flags: [-run=Renamed]")})
	printed, _ := gotest(t, "-lane", "all")
	wantCounts(t, printed, map[string]int{"no test has run": 1, "\nempty FAILED": 1})
}

func TestTheProcessesOfAPartEndWithTheRunner(t *testing.T) {
	command, err := (&part{Run: "sleep 1000 & echo begun; wait", Cores: 1}).command(t.Context(), nil)
	if err != nil {
		t.Fatal(err)
	}
	cut, err := tie(command)
	if err != nil {
		t.Fatal(err)
	}
	command.Stdout, command.WaitDelay = writerFunc(cut), 0 // Run waits until sleep has closed its output too
	if err := command.Run(); !strings.Contains(fmt.Sprint(err), "killed") {
		t.Errorf("want the part killed; got %v", err)
	}
}
