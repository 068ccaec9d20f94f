package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/exit"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/layout"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/lookup"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/render"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/usage"
	"github.com/replicante-io/playbooks/record"
)

func (t *tool) auth() *cobra.Command {
	return group("auth", "Manage tokens and roles", t.whoAmI(), t.canI(),
		group("token", "Create, list and revoke tokens", t.tokenCreate(), t.tokenList(),
			t.removeByID("revoke TOKEN", "Revoke a token (takes effect within 5 seconds)", "revoked", lookup.Tokens, (*client.Client).RevokeToken)),
		t.bindings(), t.bind(),
		t.removeByID("unbind BINDING", "Remove a role binding", "deleted", lookup.Bindings, (*client.Client).Unbind))
}

func (t *tool) whoAmI() *cobra.Command {
	return &cobra.Command{Use: "whoami", Short: "Show who you are logged in as, and your roles", Args: usage.Needs(),
		RunE: t.calling(func(ctx context.Context, c *client.Client, _ []string) error {
			who, err := c.WhoAmI(ctx)
			if err != nil {
				return err
			}
			return t.Show(who, render.Identity(&who.Caller, who.Bindings))
		})}
}

func (t *tool) canI() *cobra.Command {
	var playbook string
	cmd := &cobra.Command{Use: "can-i PERMISSION", Short: "Check whether you have a permission", Args: usage.Needs("PERMISSION"),
		Long: `Check whether you have a permission: ` + strings.Join(usage.Permissions, ", ") + `.
The exit code is 0 if you have the permission, and 1 if you do not.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := t.conn.Client()
			if err != nil {
				return err
			}
			permission, cluster := access.Permission(args[0]), t.settings.Cluster
			if permission == access.Audit && !cmd.Flags().Changed("cluster") { // replictl audit ignores the context's cluster too
				cluster = ""
			}
			answer, err := c.CanI(cmd.Context(), args[0], cluster, playbook)
			if err != nil {
				return err
			}
			switch {
			case !answer.Allowed && cluster == "" && permission != access.Read:
				t.Note("this is the answer for all clusters; use --cluster to check a single cluster")
			case answer.Allowed && cluster != "" && permission == access.Write:
				if everywhere, err := c.CanI(cmd.Context(), args[0], "", playbook); err == nil && !everywhere.Allowed {
					t.Note("you may write schedules and freezes of cluster %s, but writing playbooks requires the role on all clusters", cluster)
				}
			}
			shown := "yes\n"
			if !answer.Allowed {
				shown = "no: it needs the role " + render.Roles(answer.Roles) + "\n"
			}
			if err := t.Show(answer, shown); err != nil || answer.Allowed {
				return err
			}
			return &exit.Status{Code: exit.Error}
		}}
	cmd.Flags().StringP("cluster", "c", "", "the `cluster` to check")
	cmd.Flags().StringVar(&playbook, "playbook", "", "the `playbook` to check")
	return t.complete.Args(cmd, lookup.Fixed(usage.Permissions...))
}

const defaultTokenLife = 90 * 24 * time.Hour

func (t *tool) tokenCreate() *cobra.Command {
	var user string
	var ttl time.Duration
	cmd := &cobra.Command{Use: "create CALLER", Short: "Create a token and print it once", Args: usage.Needs("CALLER"),
		Long: `Create a token and print it once. The control plane gets only its hash. Pass the token to replictl in RCTL_TOKEN, or
store it with replictl context set.

The token has the roles that are bound to the name CALLER. With --user, it has the roles of that user.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if ttl <= 0 {
				return exit.Usagef("--ttl must be more than 0")
			}
			c, err := t.conn.Client()
			if err != nil {
				return err
			}
			text := access.NewTokenText()
			token, err := c.CreateToken(cmd.Context(), text, args[0], user, time.Now().Add(ttl))
			if err != nil {
				return err
			}
			if !t.ForPeople() {
				return t.Print(struct {
					record.Token
					Text string `json:"token"`
				}{token, text})
			}
			t.Note("token %s expires at %s; it is shown only now", token.ID, layout.When(&token.ExpireTS))
			t.Printf("%s", text)
			return nil
		}}
	cmd.Flags().StringVar(&user, "user", "", "the `user` who owns the token, and whose roles it gets; omit this for a program's token")
	cmd.Flags().DurationVar(&ttl, "ttl", defaultTokenLife, "the `duration` after which the token expires, at most 8784h (366 days)")
	return t.complete.Args(cmd)
}

func (t *tool) tokenList() *cobra.Command {
	return &cobra.Command{Use: "list", Short: "List the tokens", Args: usage.Needs(), RunE: listing(t, (*client.Client).Tokens, render.Tokens)}
}

func (t *tool) bindings() *cobra.Command {
	return &cobra.Command{Use: "bindings", Short: "List the role bindings", Args: usage.Needs(), RunE: listing(t, (*client.Client).Bindings, render.Bindings)}
}

func (t *tool) bind() *cobra.Command {
	var binding record.Binding
	cmd := &cobra.Command{Use: "bind ROLE", Short: "Give a role to a user, a group, or all tokens with a given name", Args: usage.Needs("ROLE"),
		RunE: t.calling(func(ctx context.Context, c *client.Client, args []string) error {
			binding.Role = record.Role(args[0])
			made, err := c.Bind(ctx, binding)
			if err != nil {
				return err
			}
			return t.Show(made, fmt.Sprintf("%s has the role %s %s (binding %s)\n", render.Who(&made), made.Role, render.Scope(&made), made.ID))
		})}
	flags := cmd.Flags()
	flags.StringVar(&binding.User, "user", "", "the `user` who gets the role")
	flags.StringVar(&binding.Group, "group", "", "the `group` whose users get the role")
	flags.StringVar(&binding.Token, "token", "", "the `name` of the tokens that get the role")
	flags.StringSliceVar(&binding.Clusters, "clusters", nil, "`patterns` of the clusters that the role covers, separated by commas (default: all)")
	flags.StringSliceVar(&binding.Playbooks, "playbooks", nil, "`patterns` of the playbooks that the role covers, separated by commas (default: all)")
	return t.complete.Args(cmd, lookup.Fixed(render.Names(record.Roles)...))
}

// removeByID returns a command that removes a token or a binding by its id.
func (t *tool) removeByID(use, short, done string, source lookup.Source, remove func(*client.Client, context.Context, string) error) *cobra.Command {
	_, what, _ := strings.Cut(use, " ")
	cmd := &cobra.Command{Use: use, Short: short, Args: usage.Needs(what),
		RunE: t.calling(func(ctx context.Context, c *client.Client, args []string) error {
			if err := remove(c, ctx, args[0]); err != nil {
				if what == "TOKEN" {
					return t.byTokenName(ctx, c, args[0], err)
				}
				return err
			}
			t.Printf("%s %s %s", strings.ToLower(what), args[0], done)
			return nil
		})}
	return t.complete.Args(cmd, source)
}

// byTokenName improves the error for an unknown token id. If the user gave a token's name instead, it suggests the ids of the
// valid tokens with that name.
func (t *tool) byTokenName(ctx context.Context, c *client.Client, name string, err error) error {
	if refused := new(client.Error); !errors.As(err, &refused) || refused.Code != render.NotFound {
		return err
	}
	tokens, _ := c.Tokens(ctx) // if this fails, err is returned without a hint
	var next []render.Suggestion
	for i := range tokens {
		if tokens[i].Name == name && tokens[i].Usable(time.Now()) {
			next = append(next, render.Suggest("revoke the token created at "+layout.When(&tokens[i].CreatedTS), "auth token revoke "+tokens[i].ID))
		}
	}
	if len(next) == 0 {
		return err
	}
	return exit.Failure(name+" is the name of a token, but revoke takes its id; nothing was revoked", next...)
}
