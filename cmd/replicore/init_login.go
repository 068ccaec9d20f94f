package main

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/cmd/internal/contexts"
	"github.com/replicante-io/playbooks/internal/ca"
	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// loginLife is the lifetime of the token that "replicore init" creates.
const loginLife = 90 * 24 * time.Hour

// userName returns the name of the calling user. Under sudo, this is the user who ran sudo.
func userName() string {
	if name := os.Getenv("SUDO_USER"); name != "" && os.Geteuid() == 0 {
		return name
	}
	if own, err := user.Current(); err == nil {
		return own.Username
	}
	return cmp.Or(os.Getenv("USER"), "admin")
}

// contextFiles returns the replictl config file of the current user. Under sudo, it also returns the calling user's file.
func contextFiles() ([]string, error) {
	own, err := contexts.Path()
	if err != nil {
		return nil, err
	}
	files := []string{own}
	if caller, err := user.Lookup(os.Getenv("SUDO_USER")); err == nil && os.Geteuid() == 0 && os.Getenv("RCTL_CONFIG") == "" && exists(caller.HomeDir) {
		files = append(files, filepath.Join(caller.HomeDir, ".config", "replictl", "config.yaml"))
	}
	return slices.Compact(files), nil
}

// logIn creates a replictl context with an admin token, unless a working context already exists.
func (i *initialiser) logIn(ctx context.Context, core *config.Core, s store.Store) error {
	files, err := contextFiles()
	if err != nil {
		return err
	}
	for n, path := range files {
		switch err := i.addContext(ctx, core, s, path); {
		case err != nil && n == 0:
			return err
		case err != nil: // root may be unable to write to a home directory on NFS
			fmt.Fprintf(i.out, "warning: %v; use replictl with sudo\n", err)
		}
	}
	return nil
}

func (i *initialiser) addContext(ctx context.Context, core *config.Core, s store.Store, path string) error {
	file, err := contexts.Read(path)
	if err != nil {
		return err
	}
	own, _ := url.Parse(core.API.Advertise) // validated by LoadCore
	name := own.Hostname()
	for n := 2; file.Contexts[name] != (contexts.Context{}) && file.Contexts[name].Server != core.API.Advertise; n++ {
		name = fmt.Sprintf("%s-%d", own.Hostname(), n)
	}
	known, err := store.Access(ctx, s)
	if err != nil {
		return err
	}
	login := file.Contexts[name]
	authority, err := ca.Load(core.CA.CertFile, core.CA.KeyFile)
	if err != nil {
		return err
	}
	// The user gets a copy of the root certificate, because only root can read /etc/replicante.
	roots, err := filepath.Abs(filepath.Join(filepath.Dir(path), name+".crt"))
	if err != nil {
		return err
	}
	if err := cmp.Or(ca.MakeDirectory(filepath.Dir(path)), ca.AddRoot(roots, authority.Root())); err != nil {
		return err
	}
	if slices.ContainsFunc(known.Tokens, func(t record.Token) bool { return t.Hash == access.HashToken(login.Token) }) {
		i.report("kept", path, "the login of replictl, as context "+name)
		return nil
	}
	text, token, err := saveAdministrator(ctx, s, record.Token{Name: "init", User: i.user}, record.Binding{ID: access.TokenID(access.HashToken("init " + i.user)), User: i.user}, loginLife)
	if err != nil {
		return err
	}
	login.Server, login.CAFile, login.Token, file.Current = core.API.Advertise, roots, text, name
	file.Set(name, login)
	if err := file.Write(path); err != nil {
		return err
	}
	if err := ca.GiveOwner(path, filepath.Dir(path)); err != nil {
		return err
	}
	i.report("wrote", path, fmt.Sprintf("the login of replictl as administrator %s, until %s; init renews it then", i.user, token.ExpireTS.Format(time.DateOnly)))
	return nil
}
