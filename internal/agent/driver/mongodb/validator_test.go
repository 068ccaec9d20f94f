//go:build outside

package mongodb

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/testenv"
)

func TestTheValidatorIsHarmlessAndFindsATypoBeforeTheStop(t *testing.T) {
	t.Parallel()
	l, program := replicated(drivertest.NewLab(t), nil, nil, nil), testenv.Mongod(t)
	// The file names the log, the data and the port of a running server, and its user may write them.
	own := fmt.Sprintf("systemLog: {destination: file, path: %s/mongo-1.log}\nstorage: {dbPath: %[1]s/data-1}\n"+
		"processManagement: {fork: true, pidFilePath: %[1]s/pid}\nnet:\n  port: %s\n", l.Dir, strings.TrimPrefix(l.addresses[0], "127.0.0.1:"))
	l.Own(l.Dir + "/mongo-1.log")
	l.Own(l.Dir + "/data-1")
	for lines, want := range map[string]string{
		"":                                    "accepts",
		"  bindIP: hunter2":                   "refuses line 6 of",
		"  tls:\n    # x\n    mod: hunter2":   "refuses line 8 of",
		"  maxIncomingConnections: hunter2":   "refuses line 6 of",
		"\tipv6: hunter2":                     "refuses line 6 of",
		"setParameter:\n  nope: hunter2":      "refuses line 7 of",
		"security:\n  authorization: hunter2": "refuses line 7 of",
	} {
		if got := l.Validate(program, l.WriteFile("test.conf", own+lines+"\n")); !strings.Contains(got, want) || strings.Contains(got, "hunter2") || strings.Contains(got, "\n") {
			t.Errorf("%q: want one line with %q; got %q", lines, want, got)
		}
	}

	s, file := l.Servers[1], filepath.Join(l.Dir, "mongo-2.conf")
	l.AddHooks(s, l.Blocks("tasks/validate", "MongoDB", "yaml", "/usr/bin/mongod", program, "/etc/mongod.conf", file, "user: mongodb", "user: nobody")[0])
	f := l.Attach()
	defer f.ShowIfFailed()
	f.JudgeTypo(l, s, file, "net:\n  tls:\n    certificateKeyFilePasword: ")
}
