package logcause

import (
	"os"
	"slices"
	"strings"
	"testing"
)

// Real servers have written the lines of testdata/lines.txt. A heading names their cause, or is "start" or "nothing".
func TestRealLinesHaveTheirCause(t *testing.T) {
	lines, err := os.ReadFile("testdata/lines.txt")
	if err != nil {
		t.Fatal(err)
	}
	var want string
	for line := range strings.Lines(string(lines)) {
		if heading, is := strings.CutPrefix(line, "== "); is {
			want = strings.TrimSpace(heading)
			continue
		}
		got := string(Find(line).Down)
		if _, starts := LastStart(line); starts {
			got += "start"
		} else if got == "" {
			got = "nothing"
		}
		if got != want {
			t.Errorf("want %q; got %q for %s", want, got, line)
		}
	}
}

func TestOnlyALoginBetweenMembersCounts(t *testing.T) {
	for line, want := range map[string]Cause{
		`[Warning] Access denied for user 'app'@'localhost' (using password: YES)`:                            "",
		`[ERROR] Slave I/O: error connecting to master 'repl@db:3306' message: Access denied for user 'repl'`: RefusedLogin,
		`{"msg":"Failed to authenticate","attr":{"user":"app","error":"AuthenticationFailed"}}`:               "",
		`{"msg":"Failed to authenticate","attr":{"user":"__system","error":"AuthenticationFailed"}}`:          RefusedLogin,
		`INFO Failed authentication with /10.0.0.7 (Authentication failed: Invalid username or password)`:     "",
		`{"level":"warn","msg":"failed to apply request","error":"auth: permission denied"}`:                  "",
	} {
		if got := Find(line).Down; got != want {
			t.Errorf("want %q; got %q for %s", want, got, line)
		}
	}
}

func TestTheLastLineCountsAndARunningServerHasSurvivedFatalOnes(t *testing.T) {
	got := Find("Unable to AUTH to MASTER\nPANIC:  could not write: No space left on device\nbind: Address already in use\nbye\n")
	if want := (Finding{Down: AddressInUse, Running: FullDisk}); got != want {
		t.Errorf("want %+v; got %+v", want, got)
	}
}

func TestAnExpiryExplainsTheRejectionsThatFollow(t *testing.T) {
	if got := Find("x509: certificate has expired\nremote error: tls: bad certificate\n").Running; got != ExpiredCertificate {
		t.Errorf("want the expiry; got %q", got)
	}
}

func TestLastStartDropsTheLinesOfEarlierStarts(t *testing.T) {
	const last = "[Note] Starting MariaDB 11\nnew\n"
	if got, found := LastStart("[Note] Starting MariaDB 10\nold\n" + last); got != last || !found {
		t.Errorf("want %q; got %q", last, got)
	}
}

func FuzzNothingButAKnownCauseComesOut(f *testing.F) {
	f.Add("a-secret: No space left on device\n")
	f.Fuzz(func(t *testing.T, log string) {
		part, _ := LastStart(log)
		found := Find(part)
		for _, cause := range []Cause{found.Down, found.Running} {
			if cause != "" && !slices.ContainsFunc(signs, func(s sign) bool { return s.cause == cause }) || strings.Contains(string(cause), ";") {
				t.Errorf("want a cause of the table, without a semicolon; got %q", cause)
			}
		}
	})
}
