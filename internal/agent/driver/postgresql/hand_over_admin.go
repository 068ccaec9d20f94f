package postgresql

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/pg"
	"github.com/replicante-io/playbooks/internal/agent/handover"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/reason"
)

// admin is a superuser's login at the socket of one process of this node's server. It connects as that process's user.
type admin struct {
	*pg.Client
	pid     int
	view    machine.View
	dataDir string
	config  driver.Config // that of the client
}

const placesQuery = `SELECT json_build_object('Sockets', current_setting('unix_socket_directories'), 'Port', current_setting('port'),
 'Data', current_setting('data_directory'))`

// openAdmin returns a login that has not connected yet. Without a password, it relies on the method peer.
func (p *postgresql) openAdmin(ctx context.Context, login driver.LazyLogin) (*admin, error) {
	var places struct{ Sockets, Port, Data string }
	answer, err := p.own().Run(ctx, placesQuery)
	if err != nil {
		return nil, err
	}
	if err := json.Unmarshal(answer, &places); err != nil {
		return nil, err
	}
	a := &admin{dataDir: places.Data}
	if a.pid, err = p.config.Listener(p.config.Address); err == nil {
		a.view, err = machine.ViewOf(a.pid)
	}
	if err != nil || a.view.Foreign {
		return nil, new(handover.Refusal("the agent cannot act as the server's user").Advise("run the agent as root on the server's machine"))
	}
	dirs := strings.FieldsFunc(places.Sockets, func(r rune) bool { return strings.ContainsRune(`, "`, r) })
	if at := slices.IndexFunc(dirs, filepath.IsAbs); at >= 0 && login.Address == "" {
		login.Address = pg.JoinAddress(dirs[at], places.Port)
	}
	if login.Address == "" {
		return nil, new(handover.Refusal("the server has no socket for the administrative login").Advise("set unix_socket_directories"))
	}
	c := driver.Config{Login: driver.Login{Address: login.Address, User: cmp.Or(login.User, a.view.UserName(), "postgres")}, Options: p.config.Options,
		Borrowed: &driver.Borrowed{As: a.view}}
	if login.Password != nil {
		c.Password, err = login.Password()
	}
	a.Client, a.config = pg.NewClient(c, login.Address), c
	return a, err
}

// asAdmin returns the login for the server's present process. It keeps its connection, so that a promotion needs no new one.
func (m *mover) asAdmin(ctx context.Context) (*admin, error) {
	m.mu.Lock()
	a := m.admin
	m.mu.Unlock()
	if a != nil && !machine.Gone(a.pid) {
		return a, nil
	}
	return m.reopenAdmin(ctx)
}

// reopenAdmin tests the login anew, and keeps it.
func (m *mover) reopenAdmin(ctx context.Context) (*admin, error) {
	const advice = "add the line `local all postgres peer` to its pg_hba.conf, or name a superuser in datastore.hand_over.admin"
	a, err := m.openAdmin(ctx, m.file.Admin)
	if err != nil {
		return nil, err
	}
	answer, err := a.Run(ctx, "SELECT current_setting('is_superuser') || current_setting('data_directory')")
	if err == nil && string(answer) != "on"+a.dataDir {
		err = new(handover.Denial("it is no superuser of this server").Advise(advice))
	}
	if err != nil {
		a.Close()
		if problem, is := refusalOf(err, advice).(*handover.Problem); is {
			return nil, new(handover.Denial("its administrative login fails: %s", problem.Cause).Advise("%s", problem.Advice))
		}
		return nil, reason.Errorf("its administrative login fails: %w", err)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.admin != nil {
		m.admin.Close()
	}
	m.admin = a
	return a, nil
}

// run executes statements as the administrator, one by one.
func (m *mover) run(ctx context.Context, statements ...string) error {
	ctx, cancel := context.WithTimeout(ctx, 2*stepTimeout)
	defer cancel()
	a, err := m.asAdmin(ctx)
	for i := 0; i < len(statements) && err == nil; i++ {
		if _, err = a.Run(ctx, statements[i]); err != nil {
			err = fmt.Errorf("%s: %w", strings.Join(strings.Fields(statements[i])[:2], " "), err)
		}
	}
	return err
}
