//go:build outside

package mysql

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/tests/drivertest"
)

// usualOptions are spelled as people do, and not as the server reports them.
const usualOptions = `innodb-buffer-pool-size = 130M
max_allowed_packet = 1000000
key_buffer_size=16m
sql_mode = TRADITIONAL
character-set-server = utf8
long_query_time = .5
slow-query-log
slow_query_log_file = slow.log
skip-external-locking
transaction-isolation = read-committed
open_files_limit = 65535
table_open_cache = 400000
max_connections = 100000
optimizer_switch = index_merge=off
log_output = file,table
innodb_flush_method = O_DIRECT
default-storage-engine = innodb
thread_stack = 300K
loose-nothing = 1`

func TestAFileThatIsOnlyTouchedChangesNothing(t *testing.T) {
	t.Parallel()
	eachFlavor(t, func(in *drivertest.Lab, f flavor) {
		l := replicated(in, f, true, "", "read_only")
		n := l.nodes[1]
		n.addOptions(usualOptions)
		l.Restart(n.Server)
		n.await()
		n.do("SET GLOBAL wait_timeout = 999")
		n.addOptions("wait-timeout = 999")
		if printed := l.AwaitSound(n.Server); !strings.Contains(printed, "its settings against its files") {
			l.Errorf("want the settings compared; got %s", printed)
		}
		n.addOptions("max_conections = 5")
		l.WantDoomed(n.Server, "neither the server nor a loaded plugin knows")
	})
}

// The tests on booted machines show the same for MariaDB.
func TestMySQLDoesNotStartWithoutItsPaths(t *testing.T) {
	t.Parallel()
	l := replicated(drivertest.NewLab(t), mySQL(t, "8.4"), true, "", "read_only")
	n, paths := l.nodes[1], map[string]string{"tmpdir": "", "secure_file_priv": "", "log_error": "/log", "pid_file": "/pid", "socket": "/s", "init_file": "/sql"}
	for option, file := range paths {
		l.WriteFile(option+"/sql", "DO 1;\n")
		l.Own(filepath.Join(l.Dir, option))
		n.addOptions(option + "=" + filepath.Join(l.Dir, option) + file)
	}
	l.Restart(n.Server)
	for option := range paths {
		l.AwaitSound(n.Server)
		l.WantNeeded(n.Server, filepath.Join(l.Dir, option), option)
	}
}
