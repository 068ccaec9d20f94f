//go:build outside

package patroni

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/wait"
)

func TestTheShippedScriptsKnowQuorumModeAndASecuredAPI(t *testing.T) {
	t.Parallel()
	l := newLab(drivertest.NewLab(t), 4, ", synchronous_mode: quorum", "", "")
	replica := l.members[1]
	examples, err := filepath.Abs("../../../../examples")
	l.Must(err)
	replica.awaitAPI("/quorum")
	wait.ForText(t, `"sync":true`, func() string {
		return l.Command("env", "PATRONI_URL=https://"+replica.api, examples+"/probes/patroni-probe",
			"--cacert", l.TLS.CAFile, "--cert", l.TLS.CertFile, "--key", l.TLS.KeyFile)
	})

	l.WriteFile(".curlrc", fmt.Sprintf("cacert = %s\ncert = %s\nkey = %s\nuser = \"patroni:%s\"\n", l.TLS.CAFile, l.TLS.CertFile, l.TLS.KeyFile, drivertest.Password))
	l.Command("env", "CURL_HOME="+l.Dir, "REPLICANTE_ARG_NAME=work_mem", "REPLICANTE_ARG_VALUE=7MB", examples+"/patroni/set-parameter", "https://"+replica.api)
	wait.Until(t, "the parameter is set", func() bool {
		value, _ := replica.query(t.Context(), "SHOW work_mem")
		return strings.HasPrefix(value, "7")
	})
}
