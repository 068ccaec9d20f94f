package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/record"
)

func (t *tool) auth() *cobra.Command {
	return group("auth", "Show and change who may do what", t.whoAmI(), t.canI(),
		group("token", "Create, list and revoke tokens", t.tokenCreate(), t.tokenList(),
			t.removeByID("revoke TOKEN", "Revoke a token, within 5 seconds", "revoked", tokenIDs, (*client.Client).RevokeToken)),
		t.bindings(), t.bind(),
		t.removeByID("unbind BINDING", "Take a role away", "deleted", bindingIDs, (*client.Client).Unbind))
}

func (t *tool) whoAmI() *cobra.Command {
	return &cobra.Command{Use: "whoami", Short: "Show who you are logged in as, and your roles", Args: needs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, err := t.client()
			if err != nil {
				return err
			}
			who, err := c.WhoAmI(cmd.Context())
			if err != nil {
				return err
			}
			return t.one(who, func(w io.Writer) {
				lines := [][]string{{"Name:", callerText(&who.Caller)}, {"Kind:", string(who.Kind)}, {"Proven by:", dash(who.How)}}
				if len(who.Groups) > 0 {
					lines = append(lines, []string{"Groups:", list(who.Groups)})
				}
				for i := range who.Bindings {
					lines = append(lines, []string{"Role:", string(who.Bindings[i].Role) + " " + scopeText(&who.Bindings[i])})
				}
				if who.Kind == record.CallerAnonymous {
					lines = append(lines, []string{"Role:", "none is needed: this control plane has no login, and everybody may do everything"})
				}
				_, _ = io.WriteString(w, rows(lines))
			})
		}}
}

// scopeText is what a binding is for: "for clusters orders-* and all playbooks".
func scopeText(b *record.Binding) string {
	of := func(kind string, patterns []string) string {
		for _, pattern := range patterns {
			if pattern == "*" {
				return "all " + kind
			}
		}
		return kind + " " + list(patterns)
	}
	return "for " + of("clusters", b.Clusters) + " and " + of("playbooks", b.Playbooks)
}

var permissionNames = []string{"read", "start", "control", "approve", "reject", "write", "forget", "enroll", "grant", "audit", "describe"}

func (t *tool) canI() *cobra.Command {
	var playbook string
	cmd := &cobra.Command{Use: "can-i PERMISSION", Short: "Tell whether you may do something", Args: needs("PERMISSION"),
		Long: `Tell whether you may do something: ` + strings.Join(permissionNames, ", ") + `.
Exit: 0 you may, 1 you may not.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := t.client()
			if err != nil {
				return err
			}
			permission, cluster := access.Permission(args[0]), t.settings.cluster
			if permission == access.Audit && !cmd.Flags().Changed("cluster") { // as replictl audit does
				cluster = ""
			}
			answer, err := c.CanI(cmd.Context(), args[0], cluster, playbook)
			if err != nil {
				return err
			}
			switch {
			case !answer.Allowed && cluster == "" && permission != access.Read:
				t.note("this is the answer for all clusters; --cluster asks about one")
			case answer.Allowed && cluster != "" && permission == access.Write:
				if everywhere, err := c.CanI(cmd.Context(), args[0], "", playbook); err == nil && !everywhere.Allowed {
					t.note("you may write schedules and freezes of cluster %s, but not playbooks: these need the role for all clusters", cluster)
				}
			}
			if err := t.one(answer, func(w io.Writer) {
				text := "yes"
				if !answer.Allowed {
					text = "no: it needs the role " + rolesText(answer.Roles)
				}
				_, _ = fmt.Fprintln(w, text)
			}); err != nil || answer.Allowed {
				return err
			}
			return &exit{code: exitError}
		}}
	cmd.Flags().StringP("cluster", "c", "", "the `cluster` to check")
	cmd.Flags().StringVar(&playbook, "playbook", "", "the `playbook` to check")
	return t.completing(cmd, fixed(permissionNames...))
}

func rolesText(roles []record.Role) string {
	names := make([]string, len(roles))
	for i, role := range roles {
		names[i] = string(role)
	}
	return strings.Join(names, " or ")
}

const defaultTokenLife = 90 * 24 * time.Hour

func (t *tool) tokenCreate() *cobra.Command {
	var user string
	var ttl time.Duration
	cmd := &cobra.Command{Use: "create CALLER", Short: "Create a token and print it once", Args: needs("CALLER"),
		Long: `Create a token and print it once. The control plane gets only its hash. Pass the token to replictl in RCTL_TOKEN, or
store it with replictl context set.

The token has the roles that are bound to the name CALLER. With --user, it has the roles of that user.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if ttl <= 0 {
				return usagef("--ttl must be more than 0")
			}
			c, err := t.client()
			if err != nil {
				return err
			}
			text := access.NewTokenText()
			token, err := c.CreateToken(cmd.Context(), text, args[0], user, time.Now().Add(ttl))
			if err != nil {
				return err
			}
			if t.format != "table" {
				return t.print(struct {
					record.Token
					Text string `json:"token"`
				}{token, text})
			}
			t.note("token %s expires at %s; it is shown only now", token.ID, when(&token.ExpireTS))
			t.printf("%s", text)
			return nil
		}}
	cmd.Flags().StringVar(&user, "user", "", "the `user` who owns the token and gives it their roles; without it, the token is for a program")
	cmd.Flags().DurationVar(&ttl, "ttl", defaultTokenLife, "the `duration` after which it expires, at most 8784h")
	return t.completing(cmd)
}

func (t *tool) tokenList() *cobra.Command {
	return &cobra.Command{Use: "list", Short: "List the tokens", Args: needs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, err := t.client()
			if err != nil {
				return err
			}
			items, err := c.Tokens(cmd.Context())
			if err != nil {
				return err
			}
			return t.list(items, table{columns: "TOKEN\tNAME\tUSER\tFOR\tSTATE\tEXPIRES\tLAST USE", spare: []string{"LAST USE", "EXPIRES"}}, len(items), func(i int) []string {
				one := &items[i]
				return []string{one.ID, dash(one.Name), dash(one.User), tokenFor(one), tokenState(one), when(&one.ExpireTS), when(one.LastUseTS)}
			})
		}}
}

func tokenFor(token *record.Token) string {
	if token.Kind != record.TokenEnroll {
		return string(token.Kind)
	}
	if token.Node == "" {
		return "nodes of " + token.Cluster
	}
	return "node " + token.Node + " of " + token.Cluster
}

func tokenState(token *record.Token) string {
	switch {
	case token.RevokedTS != nil:
		return "revoked"
	case token.Usable(time.Now()):
		return "valid"
	case token.Kind == record.TokenEnroll && token.LastUseTS != nil:
		return "used"
	}
	return "expired"
}

func (t *tool) bindings() *cobra.Command {
	return &cobra.Command{Use: "bindings", Short: "List who has which role for what", Args: needs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, err := t.client()
			if err != nil {
				return err
			}
			items, err := c.Bindings(cmd.Context())
			if err != nil {
				return err
			}
			return t.list(items, table{columns: "BINDING\tWHO\tROLE\tCLUSTERS\tPLAYBOOKS"}, len(items), func(i int) []string {
				b := &items[i]
				return []string{dash(b.ID), whoText(b), string(b.Role), list(b.Clusters), list(b.Playbooks)}
			})
		}}
}

// whoText is whom a binding gives its role to.
func whoText(b *record.Binding) string {
	switch {
	case b.User != "":
		return "user " + b.User
	case b.Group != "":
		return "group " + b.Group
	}
	return "token " + b.Token
}

func (t *tool) bind() *cobra.Command {
	var binding record.Binding
	cmd := &cobra.Command{Use: "bind ROLE", Short: "Give a role to a user, a group or all tokens with a name", Args: needs("ROLE"),
		Example: `  replictl auth bind operator --user alice --clusters 'orders-*'
  replictl auth bind viewer --token dashboard`,
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := t.client()
			if err != nil {
				return err
			}
			binding.Role = record.Role(args[0])
			made, err := c.Bind(cmd.Context(), binding)
			if err != nil {
				return err
			}
			return t.one(made, func(w io.Writer) {
				_, _ = fmt.Fprintf(w, "%s has the role %s %s (binding %s)\n", whoText(&made), made.Role, scopeText(&made), made.ID)
			})
		}}
	flags := cmd.Flags()
	flags.StringVar(&binding.User, "user", "", "the `user` who gets the role")
	flags.StringVar(&binding.Group, "group", "", "the `group` whose users get the role")
	flags.StringVar(&binding.Token, "token", "", "the `name` of the tokens that get the role")
	flags.StringSliceVar(&binding.Clusters, "clusters", nil, "`patterns` of the clusters that the role covers, separated by commas (default: all)")
	flags.StringSliceVar(&binding.Playbooks, "playbooks", nil, "`patterns` of the playbooks that the role covers, separated by commas (default: all)")
	return t.completing(cmd, fixed(strings.Split(rolesText(record.Roles), " or ")...))
}

// removeByID takes away what has an id.
func (t *tool) removeByID(use, short, done string, source names, remove func(*client.Client, context.Context, string) error) *cobra.Command {
	_, what, _ := strings.Cut(use, " ")
	cmd := &cobra.Command{Use: use, Short: short, Args: needs(what),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := t.client()
			if err != nil {
				return err
			}
			if err := remove(c, cmd.Context(), args[0]); err != nil {
				if what == "TOKEN" {
					return t.byTokenName(cmd.Context(), c, args[0], err)
				}
				return err
			}
			t.printf("%s %s %s", strings.ToLower(what), args[0], done)
			return nil
		}}
	return t.completing(cmd, source)
}

// byTokenName replaces the error that no token has an id, if tokens have it as their name.
func (t *tool) byTokenName(ctx context.Context, c *client.Client, name string, err error) error {
	if refused := new(client.Error); !errors.As(err, &refused) || refused.Code != notFound {
		return err
	}
	tokens, _ := c.Tokens(ctx) // the error is worth more than its hint
	var next []suggestion
	for i := range tokens {
		if tokens[i].Name == name && tokens[i].Usable(time.Now()) {
			next = append(next, suggestion{"revoke the one created at " + when(&tokens[i].CreatedTS), "auth token revoke " + tokens[i].ID})
		}
	}
	if len(next) == 0 {
		return err
	}
	return &exit{code: exitError, err: errors.New(name + " is the name of a token, but revoke takes its id; nothing was revoked"), next: next}
}

func tokenIDs(ctx context.Context, _ *tool, c *client.Client, _ []string) ([]string, error) {
	items, err := c.Tokens(ctx)
	found := []string{}
	for i := range items {
		if items[i].Usable(time.Now()) {
			found = append(found, items[i].ID+"\t"+items[i].Name)
		}
	}
	return found, err
}

func bindingIDs(ctx context.Context, _ *tool, c *client.Client, _ []string) ([]string, error) {
	items, err := c.Bindings(ctx)
	found := []string{}
	for i := range items {
		if items[i].ID != "" {
			found = append(found, items[i].ID+"\t"+whoText(&items[i])+", "+string(items[i].Role))
		}
	}
	return found, err
}
