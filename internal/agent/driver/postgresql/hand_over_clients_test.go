//go:build outside

package postgresql

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/porttest"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
)

const (
	appLogin      = " user=postgres password=" + adminPassword
	checkPassword = "0123456789abcdef0123456789abcdef"
)

func (l *plainLab) clientConfig(conninfo string) *pgconn.Config {
	config, err := pgconn.ParseConfig(conninfo)
	l.Must(err)
	return config
}

// startApp starts a client that writes in transactions of three round trips. It connects again only after an error, so it hides none.
func (l *plainLab) startApp(config *pgconn.Config) *drivertest.Writer {
	conns := make(chan *pgconn.PgConn, 2)
	conns <- nil
	conns <- nil
	client := drivertest.StartClient(func(ctx context.Context, n int) (err error) {
		conn := <-conns
		defer func() { conns <- conn }()
		if conn == nil {
			if conn, err = pgconn.ConnectConfig(ctx, config); err != nil {
				return err
			}
		}
		for _, statement := range []string{"BEGIN", fmt.Sprintf("INSERT INTO public.written VALUES (%d)", n), "COMMIT"} {
			if err := conn.Exec(ctx, statement).Close(); err != nil {
				_ = conn.Close(ctx)
				conn = nil
				return err
			}
		}
		return nil
	})
	l.Cleanup(func() {
		client.Stop()
		for range cap(conns) {
			if conn := <-conns; conn != nil {
				_ = conn.Close(context.Background())
			}
		}
	})
	return client
}

// psql runs a statement through libpq.
func (l *plainLab) psql(conninfo, statement string) (string, error) {
	printed, err := exec.CommandContext(l.Context(), filepath.Join(l.programs, "psql"), "-XAtw", "-d", conninfo, "-c", statement).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%w: %s", err, printed)
	}
	return strings.TrimSpace(string(printed)), nil
}

// awaitReached waits until a new connection reaches a server.
func (l *plainLab) awaitReached(conninfo string, want *drivertest.Server) {
	l.Helper()
	wait.For(l, "a new connection reaches "+want.Name, func() error {
		got, err := l.psql(conninfo, "SHOW cluster_name")
		if err == nil && got != want.Name {
			return fmt.Errorf("it reaches %s", got)
		}
		return err
	})
}

// behindHAProxy sets HAProxy up as the page says, and returns its port.
func (l *plainLab) behindHAProxy(global string) (port int) {
	const heading = "HAProxy for PostgreSQL"
	port = l.Port()
	replacements := []string{"10.0.0.9:5432", fmt.Sprintf("127.0.0.1:%d", port), "10.0.0.9", "127.0.0.1",
		"'PASSWORD'", "'" + checkPassword + "'", "send PASSWORD", "send " + checkPassword}
	for i, m := range l.members {
		replacements = append(replacements, fmt.Sprintf("db-%d 10.0.0.%[1]d:5432", i+1), m.Name+" "+m.address)
	}
	for statement := range strings.Lines(l.Blocks(drivertest.ClientsPage, heading, "sql", replacements...)[0]) {
		l.members[0].sql(statement)
	}
	blocks := l.Blocks(drivertest.ClientsPage, heading, "text", replacements...)
	for _, m := range l.members {
		rules, err := os.ReadFile(m.data + "/pg_hba.conf")
		l.Must(err)
		l.WriteFile(m.Name+"/pg_hba.conf", blocks[0]+string(rules))
		m.reload()
	}
	l.StartRoleProxy(global, blocks[1])
	l.awaitReached(localPort(port)+appLogin, l.members[0].Server)
	return port
}

func localPort(port int) string { return fmt.Sprintf("host=127.0.0.1 port=%d", port) }

func TestClientsWithSeveralHostsFollowAHandOver(t *testing.T) {
	t.Parallel()
	l := newPlainLab(drivertest.NewLab(t), debian(t), 2, "").handingOver(findPrimary)
	var ports []string
	for _, m := range l.members {
		ports = append(ports, strings.TrimPrefix(m.address, "127.0.0.1:"))
	}
	conninfo := strings.TrimSpace(l.Blocks(drivertest.ClientsPage, "Several hosts", "text",
		"10.0.0.1,10.0.0.2,10.0.0.3", "127.0.0.1,127.0.0.1,127.0.0.1", "5432,5432,5432", strings.Join(ports, ","))[0]) + appLogin
	h := l.Attach().WithSlowWriters(l)
	defer h.ShowIfFailed()
	client := l.startApp(l.clientConfig(conninfo))
	h.ThereAndBack(client, func(primary *drivertest.Server) { l.awaitReached(conninfo, primary) })
	h.JudgeClient("several hosts", client)
	h.Judge()
}

func TestClientsFollowAHandOverThroughHAProxy(t *testing.T) {
	t.Parallel()
	l := newPlainLab(drivertest.NewLab(t), debian(t), 2, "").handingOver(findPrimary)
	proxy := localPort(l.behindHAProxy(""))
	for _, refused := range []struct{ login, statement, text string }{
		{"dbname=haproxy password=wrong", "SELECT 1", "password authentication failed"},
		{"dbname=postgres password=" + checkPassword, "SELECT 1", "rejects connection"},
		{"dbname=haproxy password=" + checkPassword, "CREATE TABLE t ()", "permission denied"},
		{"dbname=haproxy password=" + checkPassword, "CREATE TEMPORARY TABLE t ()", "permission denied"},
	} {
		if _, err := l.psql(proxy+" user=haproxy "+refused.login, refused.statement); !strings.Contains(fmt.Sprint(err), refused.text) {
			t.Errorf("want the login of the check refused: %+v; got %v", refused, err)
		}
	}
	h := l.Attach().WithSlowWriters(l)
	defer h.ShowIfFailed()
	client := l.startApp(l.clientConfig(proxy + appLogin))
	h.ThereAndBack(client, func(primary *drivertest.Server) { l.awaitReached(proxy+appLogin, primary) })
	h.JudgeClient("HAProxy", client)
	h.Judge()
}

func TestPgBouncerLetsNoTransactionFailInAHandOver(t *testing.T) {
	t.Parallel()
	const heading = "PgBouncer"
	program := testenv.Program(t, "pgbouncer", "/usr/sbin/pgbouncer")
	l := newPlainLab(drivertest.NewLab(t), debian(t), 2, "").handingOver(findPrimary)
	stats, port := testenv.FreeAddress(t), l.Port()
	proxy := l.behindHAProxy(l.Blocks(drivertest.ClientsPage, heading, "text", "10.0.0.9:5001", stats)[0])
	users := l.WriteFile("users.txt", `"pgbouncer" "console-password"`+"\n"+`"postgres" "`+adminPassword+`"`+"\n")
	file := l.WriteFile("pgbouncer.ini", l.Blocks(drivertest.ClientsPage, heading, "ini", "host=10.0.0.9 port=5432", localPort(proxy)+" dbname=postgres")[0]+
		fmt.Sprintf("listen_addr = 127.0.0.1\nlisten_port = %d\nunix_socket_dir =\nauth_type = scram-sha-256\nauth_file = %s\nserver_tls_sslmode = require\n", port, users))
	pooler := l.Server(&drivertest.Server{Name: "pgbouncer", Command: l.Unprivileged(program, file)})
	passwords := l.WriteFile("pgbouncer.pgpass", "*:*:pgbouncer:pgbouncer:console-password\n")
	l.Must(os.Chmod(passwords, 0o600))
	actions := map[*drivertest.Server]drivertest.ClientActions{}
	for _, m := range l.members {
		actions[m.Server] = l.AddClientActions(m.Server, l.Blocks(drivertest.ClientsPage, heading, "yaml", "/etc/replicante/pgbouncer.pgpass", passwords,
			"orders/db-1", "orders/"+m.Name, "10.0.0.9:5001", stats, "10.0.0.9:6432", "127.0.0.1:"+strconv.Itoa(port))[0])
	}
	h := l.Attach().WithSlowWriters(l)
	defer h.ShowIfFailed()
	first, second := l.members[0].Server, l.members[1].Server
	conninfo := localPort(port) + appLogin + " dbname=orders"
	config := l.clientConfig(conninfo)
	withoutAnError := func(what string, stage func(*drivertest.Writer)) {
		t.Helper()
		client := l.startApp(config)
		h.AwaitWrites(client)
		stage(client)
		h.WantNoErrors(client)
		h.JudgeClient(what, client)
	}

	withoutAnError("there and back", func(client *drivertest.Writer) {
		h.ThereAndBack(client, func(primary *drivertest.Server) {
			l.Command(actions[primary].Arrive...) // as after a restart of the agent
			l.awaitReached(conninfo, primary)
		})
	})
	withoutAnError("the successor is killed", func(*drivertest.Writer) { h.LoseSuccessor() })
	withoutAnError("a transaction stays open", func(client *drivertest.Writer) {
		open, err := pgconn.ConnectConfig(t.Context(), config)
		l.Must(err)
		defer open.Close(t.Context())
		l.Must(open.Exec(t.Context(), "BEGIN").Close())
		printed := h.Try("", nil, "run", "start", "builtin.switchover", "--yes", "--wait", "-p", "to="+second.Name)
		if said := strings.Join(strings.Fields(printed.Stdout+printed.Stderr), " "); printed.Exit == 0 || !strings.Contains(said, "the clients could not be taken away") {
			t.Fatalf("want leave to fail; got %+v", printed)
		}
		t.Logf("the operator reads:\n%s%s", printed.Stdout, printed.Stderr)
		h.AwaitWrites(client)
		l.Must(open.Exec(t.Context(), "COMMIT").Close())
		if got := h.AwaitSettled(); got != first {
			t.Fatalf("want the role to stay with %s; got %s", first.Name, got.Name)
		}
	})
	withoutAnError("another PgBouncer or HAProxy is down", func(client *drivertest.Writer) {
		down := porttest.Unused(t)
		wantFailure := func(command []string, more, text string) {
			t.Helper()
			printed, err := exec.Command(command[0], slices.Concat(command[1:], []string{more})...).CombinedOutput()
			if err == nil || !strings.Contains(string(printed), text) {
				t.Fatalf("want %s to fail with %q; got %v: %s", command[1], text, err, printed)
			}
			h.AwaitWrites(client)
		}
		wantFailure(actions[first].Leave, down+"/orders", "cannot use the console")
		wantFailure(actions[first].Leave, down, "does not lead to")
		for more, text := range map[string]string{down + "/orders": "may still be paused", down: "does not lead to"} {
			l.Command(actions[first].Leave...)
			wantFailure(actions[first].Arrive, more, text)
		}
	})
	if answer := l.Command("sh", "-c", "echo disable server orders/pg-1 | socat -t 10 - TCP:"+stats); !strings.Contains(answer, "Permission denied") {
		t.Errorf("want HAProxy's socket to change nothing; got %q", answer)
	}

	// The pause outlasts a dead agent, and only query_wait_timeout ends a client's wait.
	run := h.FreezeAt(first, "before released", second)
	h.Agents[first.Name].Kill()
	_, err := l.psql(localPort(port)+" user=pgbouncer password=console-password", "SET query_wait_timeout = 1")
	l.Must(err)
	if _, err := l.psql(conninfo, "SELECT 1"); !strings.Contains(fmt.Sprint(err), "query_wait_timeout") {
		t.Errorf("want a client's wait to end with query_wait_timeout; got %v", err)
	}
	l.Must(h.Agents[first.Name].Start(t.Context()))
	l.awaitReached(conninfo, first)
	h.EndRun(run)
	h.AwaitSettled()

	h.SwitchAfterWatch(second)
	pooler.Kill()
	l.Must(pooler.Start())
	l.awaitReached(conninfo, second)
	h.Judge()
}
