package postgresql

import (
	"context"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/pg"
	"github.com/replicante-io/playbooks/internal/agent/reason"
)

// adviseRule adds the missing line to the error if pg_hba.conf of the server at this address has rejected the driver. It returns any
// other error unchanged. The line belongs at the top of the file, because the first matching rule decides.
func (p *postgresql) adviseRule(ctx context.Context, address string, err error) error {
	rejected := pg.WithCode(err, pg.NotAuthorized)
	if rejected == nil || p.config.Borrowed != nil { // a borrowed login is that of a superuser, whom no rule should admit from the network
		return err
	}
	rule := ruleFor(p.config, address, rejected.Message)
	if rule == "" {
		return err
	}
	method, where := "scram-sha-256", "this server"
	if address != p.config.Address {
		where = "each other member" // any of them may become the primary
		// Before version 14, passwords are stored as MD5 hashes by default, and SCRAM cannot check those.
		if stored, _ := p.own().Run(ctx, "SHOW password_encryption"); string(stored) == "md5" {
			method = "md5"
		}
	}
	var more string
	if p.config.Password == "" {
		more = ", and give the driver a password"
	}
	if strings.HasPrefix(rule, "host ") {
		more += " (or set datastore.tls, if a hostssl line already admits the user)"
	}
	return reason.Errorf("%w", err).Advise("add the line `%s %s` at the top of pg_hba.conf on %s, then run SELECT pg_reload_conf() there%s",
		rule, method, where, more)
}

var (
	addressLike = regexp.MustCompile(`[0-9a-f.:]{3,}`)
	plainName   = regexp.MustCompile(`^\w+$`)
)

// ruleFor returns the narrowest rule that admits a rejected connection, without its method. It returns "" if the server's message is not
// about pg_hba.conf. The client's address comes from the message, because NAT may have changed it. The message may be in any language.
func ruleFor(c driver.Config, address, message string) string {
	if !strings.Contains(message, "pg_hba.conf") {
		return ""
	}
	names := ruleName(pg.Database(c)) + " " + ruleName(pg.User(c))
	if driver.Network(address) == "unix" {
		return "local " + names
	}
	kind := "host"
	if c.TLS != nil {
		kind = "hostssl"
	}
	for _, word := range addressLike.FindAllString(message, -1) {
		if client, err := netip.ParseAddr(word); err == nil {
			return fmt.Sprintf("%s %s %s/%d", kind, names, client, client.BitLen())
		}
	}
	return ""
}

// ruleName quotes a name that would otherwise have a special meaning in pg_hba.conf.
func ruleName(name string) string {
	if plainName.MatchString(name) && !slices.Contains([]string{"all", "replication", "sameuser", "samerole", "samegroup"}, name) {
		return name
	}
	return `"` + strings.ReplaceAll(name, `"`, `""`) + `"`
}
