package main

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/exit"
	"github.com/replicante-io/playbooks/internal/api"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

func TestTokensAndRolesAreGivenAndTakenAway(t *testing.T) {
	d := newOperator(t)
	text := access.NewTokenText()
	term, err := d.Memory.Term(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	now := record.Now()
	for _, err := range []error{
		store.SaveToken(t.Context(), d.Memory, term.Term, record.Token{ID: "first", Name: "first", Kind: record.TokenAPI, Hash: access.HashToken(text), CreatedTS: now,
			ExpireTS: now.Add(time.Hour)}, nil),
		store.SaveBinding(t.Context(), d.Memory, term.Term, record.Binding{ID: "first", Token: "first", Role: record.RoleAdmin, Clusters: []string{"*"}, Playbooks: []string{"*"}}, nil),
	} {
		if err != nil {
			t.Fatal(err)
		}
	}
	directory := api.NewDirectory(d.Memory, record.Access{}, hclog.NewNullLogger())
	ctx, cancel := context.WithCancel(context.Background())
	t.Cleanup(cancel)
	go directory.Run(ctx)
	t.Setenv("RCTL_SERVER", d.Serve("core-1", func(c *api.Config) { c.Directory, c.Login = directory, api.LoginRequired }).URL)

	d.fails(exit.Error, "RCTL_TOKEN", "run", "list")
	t.Setenv("RCTL_TOKEN", text)
	if out := d.ok("auth", "whoami"); !strings.Contains(out, "first (token)") || !strings.Contains(out, "admin for all clusters and all playbooks") {
		t.Error(out)
	}
	d.ok("auth", "token", "create", "by-name")
	d.fails(exit.Error, "revoke takes its id; nothing was revoked\n  to revoke the token created at", "auth", "token", "revoke", "by-name")
	d.ok("apply", "-f", d.file)
	made := strings.TrimSpace(d.ok("auth", "token", "create", "ci", "--ttl", "1h"))
	if !strings.HasPrefix(made, access.TokenPrefix) || strings.ContainsAny(made, " \n") {
		t.Errorf("created %q", made)
	}
	if out := d.ok("auth", "bind", "operator", "--token", "ci", "--clusters", "demo"); !strings.HasPrefix(out, "token ci has the role operator for clusters demo and all playbooks") {
		t.Error(out)
	}
	if out := d.ok("auth", "bindings"); !strings.Contains(out, "token ci") || !strings.Contains(out, "operator") {
		t.Error(out)
	}
	t.Setenv("RCTL_TOKEN", made)
	if out := d.ok("auth", "can-i", "start", "--cluster", "demo"); out != "yes\n" {
		t.Error(out)
	}
	if no := d.run("auth", "can-i", "approve"); no.code != exit.Error || no.out != "no: it needs the role approver or admin\n" {
		t.Errorf("want no, with the roles that it needs; got %+v", no)
	}
	d.fails(exit.Error, "replictl auth whoami", "audit")
	t.Setenv("RCTL_TOKEN", text)
	id := strings.Fields(strings.Split(d.ok("auth", "token", "list"), "\n")[1])[0]
	if id == "first" {
		id = strings.Fields(strings.Split(d.ok("auth", "token", "list"), "\n")[2])[0]
	}
	d.ok("auth", "token", "revoke", id)
	if out := d.ok("auth", "token", "list"); !strings.Contains(out, "revoked") {
		t.Error(out)
	}
	if out := d.ok("audit", "--result", "done"); !strings.Contains(out, "token/"+id) || !strings.Contains(out, "bind") || !strings.Contains(out, "first (token)") {
		t.Error(out)
	}

	t.Setenv("RCTL_TOKEN", d.ok("auth", "token", "create", "no-role"))
	d.fails(exit.Error, "without the role operator or admin for cluster demo and playbook builtin.restart", "run", "start", "builtin.restart", "-c", "demo")
	t.Setenv("RCTL_CLUSTER", "")
	d.fails(exit.Error, "without the role operator or admin", "run", "start", "builtin.restart")
	t.Setenv("RCTL_TOKEN", text)

	d.ok("auth", "bind", "admin", "--token", "team", "--clusters", "demo")
	t.Setenv("RCTL_TOKEN", d.ok("auth", "token", "create", "team"))
	// Unlike "run start", "auth can-i" needs --cluster even if there is only one cluster.
	d.fails(exit.Error, "--cluster", "auth", "can-i", "start")
	t.Setenv("RCTL_CLUSTER", "demo")
	if can, does := d.run("auth", "can-i", "audit"), d.run("audit"); can.code != does.code {
		t.Errorf("can-i audit: %+v; audit: %+v", can, does)
	}
	if can := d.run("auth", "can-i", "write"); can.out != "yes\n" || !strings.Contains(can.err, "writing playbooks requires") {
		t.Errorf("want yes, with a note about playbooks; got %+v", can)
	}
}
