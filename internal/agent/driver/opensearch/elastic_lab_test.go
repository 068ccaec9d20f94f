//go:build outside

package opensearch

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/testenv"
)

func elastic(in *drivertest.Lab, version string) *lab {
	return &lab{Lab: in, version: version, secured: true}
}

func (l *lab) isElastic() bool { return l.version >= "7" }

// elasticCommand runs Elastic's own script, whose launcher stays as the server's parent from version 8 on.
func (l *lab) elasticCommand(name, version string) []string {
	script := testenv.Program(l, "elasticsearch", "/usr/local/lib/datastores/elasticsearch-"+version+"/bin/elasticsearch")
	java := "/usr/local/lib/datastores/openjdk-25/lib/jvm/bin/java"
	if version == seven {
		java = testenv.OldJava(l, "elasticsearch")
	}
	dir := filepath.Join(l.Dir, name)
	l.WriteFile(name+"/config/jvm.options", strings.Join([]string{"-Xms400m", "-Xmx400m", "-Xmn64m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1",
		"-XX:CompileThresholdScaling=5", "-XX:-UsePerfData", "-XX:+UnlockDiagnosticVMOptions", "-XX:-BytecodeVerificationRemote", "-XX:-AlwaysPreTouch",
		"-Djava.io.tmpdir=" + dir + "/tmp"}, "\n"))
	l.Own(filepath.Dir(l.WriteFile(name+"/tmp/empty", "")))
	return l.Unprivileged("env", "ES_JAVA_HOME="+filepath.Join(java, "../.."), "ES_PATH_CONF="+dir+"/config", "ES_TMPDIR="+dir+"/tmp", "HOME="+dir+"/tmp",
		"CLI_JAVA_OPTS=-XX:TieredStopAtLevel=1", script)
}

// secureElastic writes the files of the users and of TLS, and returns the settings. The driver gets the role that repliagent check prints.
func (l *lab) secureElastic(dir string, hash []byte) (settings string) {
	l.WriteFile(dir+"users", fmt.Sprintf("admin:%s\nreplicante:%[1]s\n", hash))
	l.WriteFile(dir+"users_roles", "superuser:admin\nreplicante:replicante\n")
	l.WriteFile(dir+"roles.yml", regexp.MustCompile(`(?m)^replicante: .*`).FindString(rights(driver.Config{})))
	for key, file := range map[string]string{"certificate": l.TLS.CertFile, "key": l.TLS.KeyFile, "certificate_authorities": l.TLS.CAFile} {
		l.Command("cp", file, dir+key)
		settings += fmt.Sprintf("  http.ssl.%s: %[1]s\n  transport.ssl.%[1]s: %[1]s\n", key)
	}
	return "xpack.security:\n  enabled: true\n  http.ssl.enabled: true\n  transport.ssl.enabled: true\n" + settings
}
