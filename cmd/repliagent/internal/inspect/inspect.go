// Package inspect is the command repliagent inspect. The findings are those of package condition, as in replictl doctor.
package inspect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/replicante-io/playbooks/cmd/repliagent/internal/login"
	"github.com/replicante-io/playbooks/cmd/repliagent/internal/prompt"
	"github.com/replicante-io/playbooks/internal/agent/datastore"
	"github.com/replicante-io/playbooks/internal/agent/driver/redis"
	"github.com/replicante-io/playbooks/internal/config"
)

// Run finds the servers that match the flags, logs in, and reports. It writes no file.
func Run(ctx context.Context, flags login.Flags, terminal *prompt.Terminal) *Report {
	dialog, err := newDialog(flags, terminal)
	if err != nil {
		return failed(err)
	}
	server, err := dialog.FindServer(ctx, func(found []datastore.Found) (int, error) { return 0, severalServers(found) })
	several, isSeveral := errors.AsType[severalServers](err)
	switch {
	case isSeveral && !suppliesLogin(flags):
		return several.inspect(ctx, func(ctx context.Context, server datastore.Found) *Report {
			own, err := newDialog(flags, &prompt.Terminal{Out: io.Discard}) // it never prompts
			if err != nil {
				return failed(err)
			}
			own.TakeServer(dialog, server)
			return inspectServer(ctx, own, &server)
		})
	case err != nil:
		return failed(err)
	}
	return summarize([]*Report{inspectServer(ctx, dialog, server)})
}

// suppliesLogin reports whether the flags have a login. It must not go to every process that looks like a datastore.
func suppliesLogin(f login.Flags) bool {
	return cmp.Or(f.User, f.PasswordFile, f.TLS.CertFile, f.TLS.KeyFile, f.Sentinel.User, f.SentinelPasswordFile) != ""
}

func newDialog(flags login.Flags, terminal *prompt.Terminal) (*login.Dialog, error) {
	if flags.Driver == "none" || flags.Driver == "service" {
		return nil, errors.New("--driver must name the driver of a datastore")
	}
	block := &config.Datastore{}
	announce := sync.OnceFunc(func() { // the members are known only after the first login
		terminal.Say("The login goes to %s, and may go to the other members that this server names.", block.Address)
	})
	dialog := &login.Dialog{Terminal: terminal, Block: block, Passwords: &login.Passwords{}, Validate: block.WithDefaults, BeforePrompt: announce,
		RightsIntro: "An administrator will do, or a user with an agent's rights, of which inspect uses only those that read:"}
	return dialog, dialog.TakeFlags(flags)
}

// inspectServer reports on the server in a dialog's block. The argument server is nil if its process was not found.
func inspectServer(ctx context.Context, dialog *login.Dialog, server *datastore.Found) (r *Report) {
	name := dialog.Block.Address
	if server != nil {
		name = server.Name(ctx)
	}
	defer func() { r.Name, r.driver = name, dialog.Block.Driver }()
	found, err := inspectOnce(ctx, dialog, server)
	if errors.Is(err, redis.ErrNoSentinel) && dialog.Block.Sentinel == nil { // a Sentinel may have connected just after the login
		found, err = inspectOnce(ctx, dialog, server)
	}
	switch {
	case err != nil && dialog.Harm != nil:
		return refused(*dialog.Harm)
	case err != nil:
		return failed(err)
	}
	return judge(found, len(dialog.Passwords.ByPath) > 0, time.Now())
}

func inspectOnce(ctx context.Context, dialog *login.Dialog, server *datastore.Found) (datastore.Inspection, error) {
	store, err := connect(ctx, dialog, server)
	if err != nil {
		return datastore.Inspection{}, err
	}
	defer store.Close()
	return store.Inspect(ctx)
}

// connect returns a datastore that allows a restart in place, so that the agent's checks of such a restart apply. A server that is
// down is no error.
func connect(ctx context.Context, dialog *login.Dialog, server *datastore.Found) (_ *datastore.Datastore, err error) {
	block := dialog.Block
	if server != nil && server.Unreachable != nil {
		return nil, fmt.Errorf("not checked, because %w", server.Unreachable)
	}
	if server != nil && server.Container != nil { // whoever has started it has chosen the files that its labels name
		block.Container = &config.Container{Name: server.Container.Name, Engine: server.Container.Engine}
	}
	var trial datastore.Trial
	admitted := false
	if server != nil && server.IsAt(block.Address) && block.User == "" && block.Password == nil {
		trial, admitted = dialog.Borrow(ctx, *server)
	}
	if !admitted {
		if block.Password != nil {
			dialog.BeforePrompt()
		}
		if trial, err = dialog.LogIn(ctx); err != nil && !errors.Is(err, datastore.ErrDown) {
			return nil, err
		}
	}
	block.Primary = config.Choices{config.PrimaryInPlace}
	block.Unit = cmp.Or(block.Unit, trial.Unit)
	if block.Supervised() {
		block.Allow = []string{"restart"}
	}
	complete, err := block.WithDefaults()
	if err != nil {
		return nil, err
	}
	return login.Open(complete, dialog.Passwords.Secret, dialog.Borrowed)
}
