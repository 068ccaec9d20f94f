package postgresql

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"io/fs"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgpassfile"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/pg"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/needs"
)

// A standby logs in only when it connects. So it goes on streaming after its password has been changed, or its rule has been removed.

const repairLogin = "correct the user and the password in primary_conninfo or its passfile, or add a rule for replication to pg_hba.conf on that server"

// ownLogin returns the login that a standby with this primary_conninfo uses at an address. The result is false if the agent cannot log in
// exactly as the standby does.
func ownLogin(process *needs.Process, conninfo, address string) (login driver.Login, known bool) {
	values, env := conninfoValues(conninfo), process.Now.Env
	home := env["HOME"]
	if account, err := user.LookupId(strconv.Itoa(process.View.User.UID)); err == nil {
		home = cmp.Or(home, account.HomeDir)
	}
	elsewhere := machine.HasOtherNetwork(process.PID) || machine.HasOtherRoot(process.PID)
	otherMeans := cmp.Or(values["service"], values["sslcert"], values["hostaddr"], env["PGSERVICE"], env["PGSSLCERT"], env["PGSSLMODE"]) != "" ||
		home == "" || !process.View.Missing(home+"/.postgresql/postgresql.crt")
	if elsewhere || otherMeans || values["user"] == "" || driver.Network(address) == "unix" || !slices.Equal(parseConninfo(conninfo).addresses, []string{address}) {
		return login, false
	}
	login = driver.Login{Address: address, User: values["user"], Password: cmp.Or(values["password"], env["PGPASSWORD"])}
	if login.Password != "" {
		return login, true
	}
	text, info, err := process.View.ReadFile(process.Now.Path(cmp.Or(values["passfile"], env["PGPASSFILE"], filepath.Join(home, ".pgpass"))))
	if err != nil || info.Mode()&0o077 != 0 { // libpq ignores a file that others may read
		return login, len(env) > 0 && (err == nil || machine.IsAbsent(err) || process.View.Exact && errors.Is(err, fs.ErrPermission))
	}
	passwords, err := pgpassfile.ParsePassfile(bytes.NewReader(text))
	if err != nil {
		return login, false
	}
	login.Password = passwords.FindPassword(values["host"], cmp.Or(values["port"], "5432"), "replication", login.User)
	return login, login.Password != "" || len(env) > 0
}

// tryOwnLogin logs in at the upstream server as the standby would. It reports whether it has tried, and whether the server has
// certainly refused.
func (p *postgresql) tryOwnLogin(ctx context.Context, pid int, conninfo, upstream string) (tried, refused bool) {
	process, err := p.config.Process(ctx, pid)
	if err != nil {
		return false, false
	}
	login, known := ownLogin(process, conninfo, upstream)
	if !known {
		return false, false
	}
	unverified := &tls.Config{InsecureSkipVerify: true, MinVersion: tls.VersionTLS12} // as the standby does in these modes
	var ways []*tls.Config
	switch mode := conninfoValues(conninfo)["sslmode"]; {
	case mode == "disable":
		ways = []*tls.Config{nil}
	case mode == "" || mode == "prefer" || mode == "allow":
		ways = []*tls.Config{unverified, nil}
	case mode == "require":
		ways = []*tls.Config{unverified}
	case p.config.TLS != nil && !p.config.TLS.InsecureSkipVerify:
		ways = []*tls.Config{p.config.TLS}
	}
	for i, way := range ways {
		err := pg.NewClient(driver.Config{Login: login, TLS: way, Host: p.config.Host}, upstream).TryReplication(ctx)
		answered, certain := pg.JudgeRefusal(err)
		switch {
		case certain:
			refused = true
		case err == nil || answered || i == len(ways)-1 || !strings.Contains(err.Error(), "refused TLS"):
			return true, false
		}
	}
	return len(ways) > 0, refused
}
