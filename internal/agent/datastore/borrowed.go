package datastore

import (
	"cmp"
	"context"
	"crypto/tls"
	"maps"
	"net"
	"os"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/needs"
	"github.com/replicante-io/playbooks/internal/agent/supervisor/host"
	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/record"
)

// Borrowed is a login that needs no flag, because it comes from the server itself. See driver.Borrowed.
type Borrowed struct {
	// TLS is true if the server speaks TLS. Its certificate is not verified, because the process at the address is known.
	TLS bool

	server  Found
	as      machine.View    // who connects to the socket
	defined driver.Login    // from the definition of the server's container
	own     driver.OwnLogin // from the server's files; set once the login has been tried
}

// Harm returns what it means for the next start that the server has refused this login with an error, or nil.
func (b *Borrowed) Harm(err error) *record.Harm {
	if kind, _ := kindNamed(b.server.Driver); kind.LoginHarm != nil {
		return kind.LoginHarm(b.own, err)
	}
	return nil
}

// FromDefinition reports whether the login has a password from the definition of a container.
func (b *Borrowed) FromDefinition() bool { return b.defined.Password != "" }

// Borrow returns the logins to try at a server, the likelier first: as the server's own user at its socket, as the current user there,
// and at its port.
func (f Found) Borrow(ctx context.Context) (logins []*Borrowed) {
	defined := f.definedLogin(ctx)
	defer func() {
		for _, login := range logins {
			login.defined = defined
		}
	}()
	if view, err := machine.ViewOf(f.SocketPID); err == nil && f.Socket != "" {
		if os.Geteuid() == 0 && view.User.UID != 0 {
			logins = append(logins, &Borrowed{server: f, as: view})
		}
		logins = append(logins, &Borrowed{server: f, as: view.As(machine.User{UID: os.Geteuid()})})
	}
	view, err := machine.ViewOf(f.PID)
	f.Socket = ""
	if err == nil && (len(logins) == 0 || f.Ports != nil || f.Container != nil) {
		logins = append(logins, &Borrowed{server: f, as: view})
	}
	return logins
}

// definedLogin returns the login with which the server's container was set up, or the zero value. That login may have changed since.
func (f Found) definedLogin(ctx context.Context) (login driver.Login) {
	kind, _ := kindNamed(f.Driver) // a found server has a known driver
	if f.Container == nil || kind.Logins == nil {
		return login
	}
	on := host.New(&config.Datastore{Container: f.Container}, nil, nil)
	defer on.Close()
	process, err := needs.Find(ctx, on, on.Named, f.PID)
	if err != nil || process.Container() == nil {
		return login
	}
	value := func(name string) string {
		env := process.Container().Env
		text, _, _ := process.View.ReadFile(env[name+"_FILE"]) // most variables have no file
		return cmp.Or(env[name], strings.TrimRight(string(text), "\r\n"))
	}
	for _, names := range kind.Logins {
		login = driver.Login{User: cmp.Or(value(names.User), names.DefaultUser), Password: value(names.Password)}
		if login.Password != "" {
			break
		}
	}
	return login
}

// AdmitsSystemUsers reports whether a driver's servers may let a system user log in at their Unix socket.
func AdmitsSystemUsers(name string) bool {
	kind, _ := kindNamed(name) // an unknown driver admits nobody
	return kind.AdmitsSystemUsers
}

// Apply gives a block the address and the user of the login.
func (b *Borrowed) Apply(block *config.Datastore) {
	user := cmp.Or(b.defined.User, machine.UserName(b.as.User.UID))
	if _, port, _ := net.SplitHostPort(block.Address); strings.HasSuffix(b.server.Address, ":"+port) { // a name could resolve to another machine
		block.Address = b.server.Address
	}
	switch kind, _ := kindNamed(b.server.Driver); {
	case b.server.Socket != "" && kind.Manager:
		block.SQL, block.Options = &config.SQL{User: user}, maps.Clone(block.Options)
		block.Options[kind.ManagedSocket] = b.server.Socket
	case b.server.Socket != "":
		block.Address, block.User = b.server.Socket, user
	case AdmitsSystemUsers(b.server.Driver), b.defined.User != "":
		block.User = user
	}
}

// fill adds the secrets in the files of the server and of its companion, unless another process could receive them. The receiver may be nil.
func (b *Borrowed) fill(c *driver.Config, kind driver.Kind) {
	if b == nil {
		return
	}
	c.Borrowed = &driver.Borrowed{As: b.as}
	ownLogin := func(pid int, address string) (login driver.OwnLogin, view machine.View) {
		process, err := needs.Find(context.Background(), c.Host, nil, pid)
		if err != nil {
			return login, view
		}
		if process.Container() == nil && !machine.AloneAt(pid, address) {
			return login, view
		} else if holder, _ := c.Listener(address); process.Container() != nil && holder != pid {
			return login, view
		}
		if kind.OwnLogin != nil {
			login = kind.OwnLogin(process)
		}
		if pid == b.server.PID {
			login.Password = cmp.Or(login.Password, b.defined.Password)
		}
		return login, process.View
	}
	login, view := ownLogin(b.server.PID, c.Address)
	c.Password, b.own = login.Password, login
	maps.Copy(c.Keys, login.Keys)
	address, password := c.Keys[kind.Companion.Section+".address"], kind.Companion.Section+".password"
	if address != "" && c.Keys[password] == "" {
		pid, _ := c.Listener(address) // after an error the PID is 0, which is no process
		theirs, _ := ownLogin(pid, address)
		c.Keys[password] = theirs.Password
	}
	if b.TLS {
		c.TLS = &tls.Config{InsecureSkipVerify: true, MinVersion: tls.VersionTLS12}
		certificate, _, _ := view.ReadFile(login.Certificate)
		key, _, _ := view.ReadFile(login.Key)
		if pair, err := tls.X509KeyPair(certificate, key); err == nil {
			c.TLS.Certificates = []tls.Certificate{pair}
		}
	}
}
