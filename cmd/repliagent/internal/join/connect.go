package join

import (
	"context"
	"errors"
	"io"
	"os"
	"os/user"
	"path/filepath"

	"github.com/replicante-io/playbooks/agent/datastore"
	"github.com/replicante-io/playbooks/cmd/internal/setup"
	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/record"
)

// Connect finds the server and a login as Run does, for a command that only reads. It writes no file, and prompts only if the input is
// a terminal. The returned block allows a restart in place, so that the agent's checks of such a restart apply. A server that is down
// is no error. The caller closes the datastore.
func Connect(ctx context.Context, o Options, in *os.File, prompts io.Writer) (_ *datastore.Datastore, _ config.Datastore, err error) {
	// The file's other keys only have to be valid.
	file := &draft{place: setup.Place{Config: "/", Data: "/"}, node: record.NodeKey{Cluster: "none", Node: "none"}, replicas: []string{"https://localhost"}}
	i := &interview{Options: o, terminal: newTerminal(in, prompts), file: file, inspects: true}
	defer func() { err = WithFlags(err) }()
	if o.Driver == none || o.Driver == "service" {
		return nil, file.datastore, errors.New("--driver must name the driver of a datastore")
	}
	if err := i.takeFlags(); err != nil {
		return nil, file.datastore, err
	}
	if err := i.chooseServer(ctx); err != nil {
		return nil, file.datastore, err
	}
	trial, admitted := i.trySocket(ctx)
	if !admitted {
		if file.datastore.Password != nil {
			i.announceLogin()
		}
		if trial, err = i.logIn(ctx); err != nil && !errors.Is(err, datastore.ErrDown) {
			return nil, file.datastore, err
		}
	}
	file.datastore.Primary = "in_place"
	if trial.Unit != "" {
		file.datastore.Unit, file.datastore.Allow = trial.Unit, []string{"restart"}
	}
	block, err := file.load()
	if err != nil {
		return nil, block, err
	}
	d, err := open(block, file.secret)
	return d, block, err
}

// announceLogin says where a password is about to go. The members are known only after the first login.
func (i *interview) announceLogin() {
	if i.inspects {
		i.say("The login goes to %s, and may go to the other members that this server names.", i.file.datastore.Address)
	}
}

// trySocket logs in at the server's Unix socket as the current system user, unless a flag gives a login. It changes the draft only if
// that login is enough, which it is not if other members need a password. If --address names a socket, it only sets the user.
func (i *interview) trySocket(ctx context.Context) (datastore.Trial, bool) {
	store := &i.file.datastore
	current, err := user.Current()
	named := filepath.IsAbs(store.Address)
	if err != nil || i.socket == "" && !named || store.User != "" || store.Password != nil || store.TLS != nil {
		return datastore.Trial{}, false
	}
	if named {
		if datastore.AdmitsSystemUsers(store.Driver) {
			store.User = current.Username
		}
		return datastore.Trial{}, false
	}
	before := *store
	store.Address, store.User = i.socket, current.Username
	trial, _, err := i.try(ctx)
	if err != nil || trial.MissesMembers {
		*store = before
		return datastore.Trial{}, false
	}
	return trial, true
}
