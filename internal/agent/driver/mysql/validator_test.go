//go:build outside

package mysql

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/testenv"
)

func TestTheValidatorIsHarmlessAndFindsATypoBeforeTheStop(t *testing.T) {
	t.Parallel()
	for _, version := range testenv.Versions("8.4", "8.0", "9.6") {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			in, flavor := drivertest.NewLab(t), mySQL(t, version)
			primary, replica := flavor.semiSync(time.Second)
			logs := "log_error=error.log\nslow_query_log=ON\ngeneral_log=ON\nplugin_load_add=mysql_clone.so\n"
			l := replicated(in, flavor, true, primary+logs, "super_read_only=ON\n"+replica+logs)
			l.nodes[0].do("SET PERSIST max_connections = 99")
			own, err := os.ReadFile(filepath.Join(l.Dir, "db-1/my.cnf"))
			l.Must(err)
			for lines, want := range map[string]string{
				"":                                    "accepts",
				"max_conections = hunter2":            "refuses line 2 of",
				"\nmax-connections=hunter2":           "refuses line 3 of",
				"innodb_flush_method=hunter2":         "refuses line 2 of",
				"skip_name_resolv":                    "refuses line 2 of",
				"sql_mode=ANSI\r\nsql_mode=hunter2":   "more.cnf, or line 3 of",
				"read_only = hunter2":                 "understand the value in line 2 of",
				"loose-innodb_file_per_table=hunter2": "understand the value in line 2 of",
				"max_connections=99999999":            "accepts",
				"[mysqld":                             "refuses line 2 of",
				"validate_password.length=9":          "refuses line 2 of",
				"loose_validate_password.length = 9":  "accepts",
			} {
				file := l.WriteFile("test.cnf", string(own)+"!includedir "+filepath.Dir(l.WriteFile("conf.d/more.cnf", "[mysqld]\n"+lines+"\n"))+"\n")
				if got := l.Validate(l.program, file); !strings.Contains(got, want) || strings.Contains(got, "hunter2") || strings.Contains(got, "\n") {
					t.Errorf("%q: want one line with %q; got %q", lines, want, got)
				}
			}
			if got := l.Validate(mariaDB(t).program, filepath.Join(l.Dir, "db-1/my.cnf")); !strings.Contains(got, "does not support MariaDB") {
				t.Errorf("want MariaDB refused; got %q", got)
			}

			s, file := l.Servers[1], filepath.Join(l.Dir, "db-2/my.cnf")
			l.AddHooks(s, l.Blocks("tasks/validate", "MySQL", "yaml", "/usr/sbin/mysqld", l.program, "/etc/mysql/my.cnf", file, "user: mysql", "user: nobody")[0])
			f := l.Attach()
			defer f.ShowIfFailed()
			f.JudgeTypo(l, s, file, "report_pasword=")
		})
	}
}
