// Package inspect is the command repliagent inspect. The findings are those of package condition, as in replictl doctor.
package inspect

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/replicante-io/playbooks/cmd/repliagent/internal/login"
	"github.com/replicante-io/playbooks/cmd/repliagent/internal/prompt"
	"github.com/replicante-io/playbooks/internal/agent/datastore"
	"github.com/replicante-io/playbooks/internal/config"
)

// Run finds the server, logs in, and reports. It writes no file.
func Run(ctx context.Context, flags login.Flags, terminal *prompt.Terminal) *Report {
	var passwords login.Passwords
	store, err := connect(ctx, flags, terminal, &passwords)
	if err != nil {
		return failed(err)
	}
	defer store.Close()
	found, err := store.Inspect(ctx)
	if err != nil {
		return failed(err)
	}
	return judge(found, len(passwords.ByPath) > 0, time.Now())
}

// severalServers is the error for flags that match more than one server.
type severalServers []datastore.Found

func (s severalServers) Error() string {
	return fmt.Sprintf("this machine has %d datastores:%s\nChoose a server by adding its flags to the command", len(s), login.List(s))
}

// connect returns a datastore that allows a restart in place, so that the agent's checks of such a restart apply. A server that is
// down is no error.
func connect(ctx context.Context, flags login.Flags, terminal *prompt.Terminal, passwords *login.Passwords) (*datastore.Datastore, error) {
	if flags.Driver == "none" || flags.Driver == "service" {
		return nil, errors.New("--driver must name the driver of a datastore")
	}
	block := &config.Datastore{}
	announce := sync.OnceFunc(func() { // the members are known only after the first login
		terminal.Say("The login goes to %s, and may go to the other members that this server names.", block.Address)
	})
	dialog := &login.Dialog{Terminal: terminal, Block: block, Passwords: passwords, Validate: block.WithDefaults, BeforePrompt: announce,
		RightsIntro: "An administrator will do, or a user with an agent's rights, of which inspect uses only those that read:"}
	if err := dialog.TakeFlags(flags); err != nil {
		return nil, err
	}
	server, err := dialog.FindServer(func(found []datastore.Found) (int, error) {
		for i, f := range found {
			if f.Socket != "" && f.SocketPID == f.PID { // the socket may be the only way in
				found[i].Address = f.Socket
			}
		}
		return 0, severalServers(found)
	})
	if err != nil {
		return nil, err
	}
	var trial datastore.Trial
	admitted := false
	if server != nil && server.IsAt(block.Address) && block.User == "" && block.Password == nil {
		trial, admitted = dialog.Borrow(ctx, *server)
	}
	if !admitted {
		if block.Password != nil {
			announce()
		}
		if trial, err = dialog.LogIn(ctx); err != nil && !errors.Is(err, datastore.ErrDown) {
			return nil, err
		}
	}
	block.Primary = "in_place"
	if trial.Unit != "" {
		block.Unit, block.Allow = trial.Unit, []string{"restart"}
	}
	complete, err := block.WithDefaults()
	if err != nil {
		return nil, err
	}
	return login.Open(complete, passwords.Secret, dialog.Borrowed)
}
