//go:build outside

package postgresql

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/tests/drivertest"
)

func TestTheAgentFollowsTheCertificateOfPostgreSQL(t *testing.T) {
	t.Parallel()
	l := newLab(drivertest.NewLab(t), debian(t), "").withAgents("")
	m := l.members[0]
	l.JudgeCertificates(m.Server, func(files transport.TLSFiles) {
		m.add("postgresql.conf", fmt.Sprintf("ssl_cert_file = '%s'\nssl_key_file = '%s'", files.CertFile, files.KeyFile))
		m.reload()
	})
}

func TestAFatalIncludeIsReportedWithoutAPlan(t *testing.T) {
	t.Parallel()
	in := drivertest.NewLab(t)
	in.Own(filepath.Dir(in.WriteFile("conf.d/README", "")))
	l := newLab(in, debian(t), "include_dir '../conf.d'\ninclude_if_exists = '../local.conf'").withAgents("")
	f, s := l.Attach(), l.members[0].Server
	defer f.ShowIfFailed()
	f.AwaitNoHarm(s)
	for _, name := range []string{"conf.d/first.conf", "local.conf", "conf.d/second.conf"} {
		file := l.WriteFile(name, "\nwork_mme = 4MB\n")
		l.Own(file)
		f.AwaitHarm(s, "Line 2 of "+file)
		l.Must(os.Remove(file))
		f.AwaitNoHarm(s)
	}
	if log := s.Log(); strings.Contains(log, "SSL") || strings.Contains(log, "startup packet") || strings.Contains(log, "reset by peer") {
		t.Errorf("want no trace of the certificate checks; got:\n%s", log)
	}
}
