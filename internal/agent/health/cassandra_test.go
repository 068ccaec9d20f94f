//go:build outside

package health

import (
	"context"
	"fmt"
	"io"
	"log"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/gocql/gocql"

	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/testenv"
)

// ring is a Cassandra cluster. Its client reads and writes with QUORUM.
type ring struct {
	drivertest.Cluster // the test needs only Write and Written
	session            *gocql.Session
}

func (r ring) Write(ctx context.Context, n int) error {
	return r.session.Query("INSERT INTO test.numbers (n) VALUES (?)", n).WithContext(ctx).Exec()
}

func (r ring) Written(ctx context.Context) (map[int]bool, error) {
	stored, rows := map[int]bool{}, r.session.Query("SELECT n FROM test.numbers").PageSize(200).WithContext(ctx).Iter()
	for n := 0; rows.Scan(&n); {
		stored[n] = true
	}
	return stored, rows.Close()
}

const cassandraFile = `partitioner: Murmur3Partitioner
endpoint_snitch: SimpleSnitch
commitlog_sync: periodic
commitlog_sync_period: 10s
auto_bootstrap: false
num_tokens: 4
listen_address: %s
rpc_address: %[1]s
storage_port: %d
native_transport_port: %d
seed_provider: [{class_name: org.apache.cassandra.locator.SimpleSeedProvider, parameters: [{seeds: "127.0.0.1,127.0.0.2,127.0.0.3"}]}]
`

func TestCassandraIsRestartedWithTheConfigurationOfItsPage(t *testing.T) {
	t.Parallel()
	const libs = "/usr/local/lib/datastores/cassandra-5.0.9/libs/"
	if _, err := os.Stat(libs); err != nil {
		testenv.Absent(t, "cassandra", "Cassandra is not installed")
	}
	datastore, health := fromPage(t, "cassandra")
	l := drivertest.NewLab(t)
	// The Maven artifact has no start scripts.
	options := "-Xmx512m -Djdk.attach.allowAttachSelf=true -Dlogback.configurationFile=" +
		l.WriteFile("logback.xml", `<configuration><appender name="c" class="ch.qos.logback.core.ConsoleAppender"><target>System.err</target>`+
			`<encoder><pattern>%msg%n</pattern></encoder></appender><root level="INFO"><appender-ref ref="c"/></root></configuration>`)
	for module, packages := range map[string]string{
		"java.base": "java.io java.lang java.lang.reflect java.nio java.util java.util.concurrent java.util.concurrent.atomic jdk.internal.misc jdk.internal.ref sun.nio.ch",
		"java.rmi":  "sun.rmi.registry sun.rmi.server", "java.management.rmi": "com.sun.jmx.remote.internal.rmi", "jdk.management": "com.sun.management.internal",
	} {
		for name := range strings.FieldsSeq(packages) {
			options += " --add-opens " + module + "/" + name + "=ALL-UNNAMED"
		}
	}
	options = "@" + l.WriteFile("options", options)
	daemon := drivertest.JVM{Java: testenv.OldJava(t, "cassandra"), ClassPath: libs + "*"}
	tool := drivertest.JVM{Java: daemon.Java, ClassPath: daemon.ClassPath, Purpose: "nodetool"}
	nodetool := func(jmx string) []string {
		// A waiting run repeats the readings at once. Without a pause, six of these JVMs would leave a starting server no processor time.
		return append([]string{"sh", "-c", `sleep 5; exec "$0" "$@"`}, tool.Command(l, options, "org.apache.cassandra.tools.NodeTool", "-p", jmx)...)
	}
	var jmx string
	storage, native := l.Port(), l.Port()
	for id := 1; id <= 3; id++ {
		name := fmt.Sprint("cassandra-", id)
		jmx = strconv.Itoa(l.Port())
		file := l.WriteFile(name+".yaml", fmt.Sprintf(cassandraFile, fmt.Sprint("127.0.0.", id), storage, native))
		l.Server(&drivertest.Server{Name: name, Datastore: datastore,
			More: withPID(health, file+".pid", "[nodetool,", "['"+strings.Join(nodetool(jmx), "', '")+"',"),
			Command: slices.Concat([]string{"sh", "-c", `echo $$ >"$0"; exec "$@"`, file + ".pid"}, daemon.Command(l, options), []string{"-javaagent:" + libs + "jamm-0.4.0.jar",
				"-Dcassandra-foreground=yes", "-Dcassandra.config=file://" + file, "-Dcassandra.storagedir=" + filepath.Join(l.Dir, name),
				"-Dcassandra.skip_wait_for_gossip_to_settle=0", "-Dcassandra.jmx.local.port=" + jmx, "org.apache.cassandra.service.CassandraDaemon"})})
	}
	for _, s := range l.Servers {
		awaitLog(l, s, "Startup complete")
	}
	config := gocql.NewCluster("127.0.0.1", "127.0.0.2", "127.0.0.3")
	config.Port, config.ProtoVersion, config.ReconnectInterval, config.Timeout, config.Logger = native, 4, time.Second, time.Minute, log.New(io.Discard, "", 0)
	session, err := config.CreateSession()
	l.Must(err)
	defer session.Close()
	l.Must(session.Query("CREATE KEYSPACE test WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 3}").Exec())
	l.Must(session.Query("CREATE TABLE test.numbers (n int PRIMARY KEY)").Exec())
	l.Command(append(nodetool(jmx), "info")...)
	tool.SaveClasses(l)
	daemon.SaveClasses(l)
	judgeReadings(l, ring{session: session}, "a node that is down")
}
