package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/cmd/internal/contexts"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/exit"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/settings"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/usage"
	"github.com/replicante-io/playbooks/internal/escape"
	"github.com/replicante-io/playbooks/record"
)

const (
	// loginTimeout is how long the user has to confirm a login in the browser.
	loginTimeout = 10 * time.Minute
	// loginPollInterval is how often to check whether the login has been confirmed.
	loginPollInterval = 2 * time.Second
)

func (t *tool) login() *cobra.Command {
	return &cobra.Command{Use: "login", Short: "Log in with a browser, on this machine or another one", Args: usage.Needs(),
		Long: `Log in with a browser, on this machine or another one. Open the printed address, log in, and check that the
browser shows the same code as replictl.

The login lasts 12 hours and is saved in the context. If there is no context, replictl creates one named "default".`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			file, name, err := t.ownContext()
			if err != nil {
				return err
			}
			t.settings.Token = access.NewTokenText() // the control plane gets only the token's hash
			c, err := t.conn.Client()
			if err != nil {
				return err
			}
			if err := t.awaitLogin(cmd.Context(), c); err != nil {
				return err
			}
			kept := file.Contexts[name]
			kept.Token = t.settings.Token
			if err := settings.SetContext(&file, name, kept, t.settings.ContextsFile); err != nil {
				return err
			}
			who, err := c.WhoAmI(cmd.Context())
			if err != nil {
				return err
			}
			t.Printf("logged in as %s", who.Name)
			return nil
		}}
}

// ownContext returns the contexts file and the name of the context in which to save the login. It creates the context if needed,
// and fails if the context points to different servers.
func (t *tool) ownContext() (contexts.File, string, error) {
	file, err := contexts.Read(t.settings.ContextsFile)
	if err != nil {
		return file, "", err
	}
	servers, name := strings.Join(t.settings.Servers, ","), t.settings.ContextName
	if name == "" {
		name = "default"
	}
	kept, exists := file.Contexts[name]
	switch {
	case exists && kept.Server != servers:
		return file, "", exit.Usagef("the context %s is for %s, not for %s\n  Add another context and log in with: replictl context set NAME --server %s && replictl login --context NAME",
			name, kept.Server, servers, escape.Shell(servers))
	case !exists:
		made := contexts.Context{Server: servers}
		if t.settings.CAFile != "" {
			if made.CAFile, err = filepath.Abs(t.settings.CAFile); err != nil {
				return file, "", fmt.Errorf("resolve the --ca-file path: %w", err)
			}
		}
		err = settings.SetContext(&file, name, made, t.settings.ContextsFile)
	}
	return file, name, err
}

// awaitLogin prints the login URL, and polls until the login is confirmed in a browser.
func (t *tool) awaitLogin(ctx context.Context, c *client.Client) error {
	ctx, cancel := context.WithTimeout(ctx, loginTimeout)
	defer cancel()
	every := time.NewTicker(loginPollInterval)
	defer every.Stop()
	for asked := false; ; {
		accepted, err := c.LoggedIn(ctx, t.settings.Token)
		switch {
		case ctx.Err() != nil && !errors.Is(ctx.Err(), context.DeadlineExceeded):
			return ctx.Err()
		case ctx.Err() != nil:
			return errors.New("the login was not completed within 10 minutes\n  Try again with: replictl login")
		case err != nil || accepted:
			return err
		case !asked:
			asked = true
			t.Note("Open this address in a browser, on any machine:\n\n  %s\n\nAllow the login only if the page shows this code: %s\n",
				c.LoginURL(t.settings.Token), access.ConfirmCode(access.HashToken(t.settings.Token)))
		}
		select {
		case <-every.C:
		case <-ctx.Done():
		}
	}
}

func (t *tool) logout() *cobra.Command {
	return &cobra.Command{Use: "logout", Short: "Log out, and remove the token from the context", Args: usage.Needs(),
		Long: "Remove the token from the context. A token from replictl login is revoked; any other token stays valid.",
		RunE: func(cmd *cobra.Command, _ []string) error {
			file, err := contexts.Read(t.settings.ContextsFile)
			if err != nil {
				return err
			}
			kept := file.Contexts[t.settings.ContextName]
			if kept.Token == "" {
				return fmt.Errorf("nobody is logged in: the context has no token")
			}
			t.settings.Token = kept.Token // use the context's token, even if RCTL_TOKEN is set
			c, err := t.conn.Client()
			if err != nil {
				return err
			}
			failed := endLogin(cmd.Context(), c)
			kept.Token = ""
			if err := settings.SetContext(&file, t.settings.ContextName, kept, t.settings.ContextsFile); err != nil {
				return err
			}
			if failed != nil {
				return fmt.Errorf("the token was removed from the context, but stays valid for up to 12 hours because revoking it failed: %w", failed)
			}
			t.Printf("logged out")
			return nil
		}}
}

// endLogin revokes the client's token if "replictl login" created it.
func endLogin(ctx context.Context, c *client.Client) error {
	who, err := c.WhoAmI(ctx)
	if err == nil && who.How == record.HowLogin {
		err = c.RevokeOwnToken(ctx)
	}
	if refused := new(client.Error); errors.As(err, &refused) && refused.Status == http.StatusUnauthorized {
		return nil // the token has already expired or been revoked
	}
	return err
}

func (t *tool) page() *cobra.Command {
	return &cobra.Command{Use: "page", Short: "Print a login link for the web page", Args: usage.Needs(),
		Long: `Print a link to the web page. The link logs one browser in with the token that replictl uses. It works once, within
10 minutes. The browser stays logged in for 12 hours, or until the token expires if that is earlier.`,
		RunE: t.calling(func(ctx context.Context, c *client.Client, _ []string) error {
			url, err := c.PageURL(ctx)
			if err != nil {
				return err
			}
			t.Printf("%s", url)
			return nil
		})}
}
