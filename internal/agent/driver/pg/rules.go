package pg

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/needs"
	"github.com/replicante-io/playbooks/record"
)

// This file finds the logins that work now, and that pg_hba.conf would reject after a restart. A server shows the rules in its file, but
// not those that it has loaded. So a login counts as working if it has a session, or if the server asks for its password.

// rule is a row of pg_hba_file_rules. Type is empty if the line is faulty. The column "error" proves nothing, because it also has
// mere warnings.
type rule struct {
	Type, Address, Netmask string
	Database               []string
	Users                  []string `json:"user_name"`
	Method                 string   `json:"auth_method"`
	Options                []string // may have secrets
	File                   string   `json:"file_name"` // from PostgreSQL 16
	Number                 int      `json:"line_number"`
}

// login is what pg_hba.conf decides on.
type login struct {
	User     string
	Database string     // empty for physical replication
	From     netip.Addr // zero for a Unix socket
}

// match is a rule's answer to a login. The agent cannot tell the members of a role, and does not resolve names.
type match int

const (
	never match = iota
	perhaps
	surely
)

func matchIf(holds bool) match {
	if holds {
		return surely
	}
	return never
}

func matchName(patterns []string, name string) (best match) {
	for _, pattern := range patterns {
		if strings.HasPrefix(pattern, "+") || strings.HasPrefix(pattern, "/") || slices.Contains([]string{"sameuser", "samerole", "samegroup"}, pattern) {
			best = max(best, perhaps)
		}
		best = max(best, matchIf(pattern == "all" || pattern == name))
	}
	return best
}

func (r rule) matches(l login, encrypted bool) match {
	database := matchName(r.Database, l.Database)
	if l.Database == "" {
		database = matchIf(slices.Contains(r.Database, "replication"))
	}
	origin := perhaps
	switch network, mask := net.ParseIP(r.Address), net.ParseIP(r.Netmask); {
	case r.Type == "local" || !l.From.IsValid():
		origin = matchIf(r.Type == "local" && !l.From.IsValid())
	case r.Type == "hostssl" && !encrypted, r.Type == "hostnossl" && encrypted:
		origin = never
	case r.Address == "all":
		origin = surely
	case network != nil && mask != nil:
		from := l.From.As16()
		origin = matchIf(strings.Contains(r.Address, ":") == l.From.Is6() && network.Mask(net.IPMask(mask)).Equal(net.IP(from[:]).Mask(net.IPMask(mask))))
	}
	if strings.Contains(r.Type, "gss") {
		origin = min(origin, perhaps)
	}
	return min(database, origin, matchName(r.Users, l.User))
}

// locksOut reports whether the rules certainly reject a login, with and without TLS.
func locksOut(rules []rule, l login, offersTLS bool) bool {
	mayAdmit := func(encrypted bool) bool {
		for _, r := range rules {
			if m := r.matches(l, encrypted); m == surely || m == perhaps && r.Method != "reject" {
				return r.Method != "reject"
			}
		}
		return false
	}
	return !mayAdmit(false) && (!offersTLS || !mayAdmit(true))
}

// hasSoundRules reports whether the server has shown all rules of its file.
func (s *Server) hasSoundRules() bool {
	return len(s.rules) > 0 && !slices.ContainsFunc(s.rules, func(r rule) bool { return r.Type == "" })
}

// lockedOut returns the first working login of a standby or of a client that the next start would reject, or nil.
func (p *Prediction) lockedOut(ofStandby bool) *login {
	if _, moves := p.Next("hba_file"); moves || p.manager.MayReplaceRules || !p.server.hasSoundRules() {
		return nil
	}
	for _, l := range p.server.use.Logins {
		if (l.Database == "") == ofStandby && locksOut(p.server.rules, l, cmp.Or(p.next["ssl"], p.server.Running("ssl")) == "on") {
			return &l
		}
	}
	return nil
}

func (l login) origin() string {
	if l.From.IsValid() {
		return l.From.String()
	}
	return "the Unix socket"
}

// JudgeSenders adds a harm if the restarted server would reject some of its standbys.
func (p *Prediction) JudgeSenders(standbys int) {
	if standbys == 0 {
		return
	}
	if value, changes := p.Next("max_wal_senders"); changes && p.next.number("max_wal_senders") < int64(standbys) {
		p.Harm(record.HarmCannotFollow, "max_wal_senders", fmt.Sprintf("It would start with max_wal_senders %s, which is too low for its standbys.", value),
			fmt.Sprintf("Set max_wal_senders to at least %d in %s.", standbys, p.Place("max_wal_senders")))
	}
	remote := slices.ContainsFunc(p.server.use.Logins, func(l login) bool { return l.Database == "" && l.From.IsValid() && !l.From.IsLoopback() })
	reachable := func(host string) bool { return host != "localhost" && !net.ParseIP(host).IsLoopback() }
	if hosts, changes := p.Next("listen_addresses"); changes && remote && !slices.ContainsFunc(splitList(hosts), reachable) {
		p.Harm(record.HarmCannotFollow, "listen_addresses", "Its standbys could not connect again, because it would listen only for its own machine.",
			"Correct listen_addresses in "+p.Place("listen_addresses")+".")
	}
	if l := p.lockedOut(true); l != nil {
		p.Harm(record.HarmCannotFollow, "", "A standby could not connect again, because "+p.server.Running("hba_file")+" has no rule for replication that admits it from "+
			l.origin()+".", "Add a rule that admits the standbys.")
	}
}

// addRules warns of a client that would be locked out, which may be intended, and adds the files that the rules need.
func (s *start) addRules() {
	at := needs.Place{Setting: "pg_hba.conf", File: s.server.Running("hba_file")}
	if l := s.lockedOut(false); l != nil {
		s.Faults = append(s.Faults, needs.Fault{Place: at, Proven: true, Cause: at.File + " would lock out a login from " + l.origin() + " that works now",
			Advice: "add a rule for that login; if you intend this, reload the server, and end the login's sessions",
			Detail: fmt.Sprintf("It is the user %q in the database %q.", l.User, l.Database)})
	}
	if s.manager.MayReplaceRules {
		return
	}
	if _, moves := s.Prediction.Next("hba_file"); moves || s.server.noRules != "" {
		s.Need(s.at("hba_file"), s.path("hba_file"), needs.Read)
	}
	ident := s.path("ident_file")
	text, _, err := s.View.ReadFile(ident)
	edited := err == nil && s.View.Changed(ident).After(s.server.reloaded)
	for _, r := range s.server.rules {
		for _, option := range r.Options {
			name, mapped := strings.CutPrefix(option, "map=")
			if mapped && !slices.ContainsFunc(s.Paths, func(p needs.Path) bool { return p.Path == ident }) {
				s.Paths = append(s.Paths, needs.Path{Place: s.at("ident_file"), Path: ident, Effect: "the logins that use a map would fail"})
			}
			if mapped && edited && !regexp.MustCompile(`(?m)^\s*"?(include|`+regexp.QuoteMeta(name)+`)`).Match(text) {
				s.Faults = append(s.Faults, needs.Fault{Place: s.at("ident_file"), Proven: true, Advice: "restore that map",
					Cause: fmt.Sprintf("the file in ident_file lacks the map of line %d of %s, so that rule would admit nobody", r.Number, cmp.Or(r.File, at.File))})
				return
			}
		}
	}
}

// knockAll adds a login from this machine that the running server admits, and that its edited pg_hba.conf would reject. The server logs each
// login that it rejects too, so this is done only between an edit and its reload, and for few logins.
func (c *Client) knockAll(ctx context.Context, s *Server, postmaster int) {
	const maxKnocks = 24
	if !s.hasSoundRules() || !s.view.Changed(s.Running("hba_file")).After(s.reloaded) || machine.HasOtherNetwork(postmaster) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	offersTLS, knocks, doors := s.Running("ssl") == "on", 0, ownAddresses(postmaster)
	for _, database := range s.use.Databases {
		for _, user := range s.use.Users {
			for _, door := range doors {
				l := login{user, database, door.Addr()}
				if !locksOut(s.rules, l, offersTLS) {
					continue
				}
				knocks++
				if knocks > maxKnocks || ctx.Err() != nil {
					return
				}
				if knock(ctx, c.config, door, l, offersTLS) {
					s.use.Logins = append(s.use.Logins, l)
					return
				}
			}
		}
	}
}

// ownAddresses returns the addresses of a process that a client on its machine also has as its source.
func ownAddresses(pid int) (doors []netip.AddrPort) {
	loopback4 := netip.AddrFrom4([4]byte{127, 0, 0, 1})
	own, _, _ := machine.Listeners(pid) // after an error, there are none
	for _, at := range own {
		ips := []netip.Addr{at.Addr()}
		if at.Addr() == netip.IPv4Unspecified() {
			ips = []netip.Addr{loopback4, machine.FirstAddress(pid)}
		} else if at.Addr() == netip.IPv6Unspecified() {
			ips = []netip.Addr{netip.IPv6Loopback()}
		}
		for _, ip := range ips {
			if ip.IsValid() && (!ip.IsLoopback() || ip == loopback4 || ip.Is6()) {
				doors = append(doors, netip.AddrPortFrom(ip, at.Port()))
			}
		}
	}
	slices.SortFunc(doors, netip.AddrPort.Compare)
	return slices.Compact(doors)
}

// knock reports whether the server has a rule for a login. It hangs up at the first answer, and sends no password.
func knock(ctx context.Context, c driver.Config, door netip.AddrPort, l login, encrypted bool) bool {
	conn, err := c.Connect(ctx, door.String())
	if err != nil {
		return false
	}
	defer func() { _ = conn.Close() }()
	deadline, _ := ctx.Deadline()
	if conn.SetDeadline(deadline) != nil || encrypted && StartTLS(conn) != nil {
		return false
	}
	if encrypted {
		conn = tls.Client(conn, &tls.Config{InsecureSkipVerify: true, MinVersion: tls.VersionTLS12})
	}
	answer, _ := greet(conn, l.User, l.Database) // after an error, there is no answer
	_, asks := answer.(pgproto3.AuthenticationResponseMessage)
	return asks
}
