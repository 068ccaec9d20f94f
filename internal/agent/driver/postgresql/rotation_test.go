//go:build outside

package postgresql

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/replicante-io/playbooks/internal/agent/driver/pg"
	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/wait"
)

func TestCredentialsAreRotatedAsTheManualSays(t *testing.T) {
	t.Parallel()
	programs := debian(t)
	drivertest.RunRotation(t, func(in *drivertest.Lab) drivertest.Rotation {
		l := newLab(in, programs, "")
		primary := l.members[0]
		l.standby(primary.address, true, "")
		l.standby(primary.address, true, "")
		primary.sql("CREATE ROLE app LOGIN PASSWORD 'OLD'; GRANT INSERT ON public.written TO app")
		primary.sql(`ALTER ROLE app SET search_path = "$user", "My, Schema", public; ALTER ROLE app SET application_name = 'it''s a=b';
			ALTER ROLE app SET shop.tenant = ''; ALTER ROLE app IN DATABASE postgres SET statement_timeout = '1min'`)
		for _, m := range l.members { // the standbys verify the primary, and all servers verify a client's certificate
			m.set("ssl_ca_file", l.TLS.CAFile)
			m.set("primary_conninfo", strings.Replace(conninfoOf(primary.address), "require", "verify-ca sslrootcert="+l.TLS.CAFile, 1))
		}
		l.withAgents(", primary: in_place")
		return drivertest.Rotation{Heading: "PostgreSQL", Old: drivertest.Login{User: "app", Password: "OLD"}, NewUser: "app_2",
			CheckNewUser: func() {
				settings := func(role string) string {
					return primary.sql("SELECT string_agg(setdatabase || s, ' ' ORDER BY s) FROM pg_db_role_setting, unnest(setconfig) s " +
						"WHERE s <> 'role=app' AND setrole = '" + role + "'::regrole")
				}
				if want, got := settings("app"), settings("app_2"); got != want {
					t.Errorf("want the settings %s; got %s", want, got)
				}
			},
			SetAgentPassword: func(password string) {
				primary.sql("ALTER ROLE replicante PASSWORD '" + password + "'")
				const stored = "SELECT rolpassword FROM pg_authid WHERE rolname = 'replicante'"
				wait.Until(t, "the standby has the password", func() bool { return l.members[2].sql(stored) == primary.sql(stored) })
			},
			Write: func(ctx context.Context, as drivertest.Login, n int) error {
				config, err := pgconn.ParseConfig(conninfoOf(primary.address) + " dbname=postgres")
				if err != nil {
					return err
				}
				config.User, config.Password, config.TLSConfig = as.User, as.Password, as.TLS
				conn, err := pgconn.ConnectConfig(ctx, config)
				if err != nil {
					return err
				}
				defer conn.Close(ctx)
				return conn.Exec(ctx, fmt.Sprintf("INSERT INTO written VALUES (%d)", n)).Close()
			},
			Written: func(ctx context.Context, _ drivertest.Login) (map[int]bool, error) {
				primary.admin = pg.NewClient(l.config(primary.address, "postgres", adminPassword), primary.address)
				return l.Written(ctx)
			},
			Adapt: func(s *drivertest.Server) []string {
				psql := fmt.Sprintf("%s/psql '%s'", programs, conninfoOf(l.member(s).address))
				return []string{"127.0.0.1:5432", l.member(s).address, "/etc/postgresql/tls/server.crt", l.TLS.CertFile, "runuser -u postgres -- psql", psql, "psql", psql}
			}}
	})
}
