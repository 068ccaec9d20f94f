package redis

import (
	"cmp"
	"context"
	"errors"
	"net"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/redis/conf"
)

// This file asks the other members whether a restarted server can replicate from them.

// members returns the endpoints of the servers that replicate with this server. It returns nil if some may be missing.
func (r *redis) members(ctx context.Context, own *server) []string {
	addresses := append(own.replicaAddresses(), r.config.Address)
	if own.isPrimary() {
		addresses = append(addresses, recall(r.config).Peers...) // a promoted replica no longer knows its former primary
	} else {
		primary, _, err := r.primaryAbove(ctx, own.upstream())
		if err != nil {
			return nil
		}
		addresses = slices.Concat(addresses, []string{own.upstream(), primary.Address}, primary.replicaAddresses())
	}
	if r.sentinel != nil {
		g, err := r.sentinel.group(ctx)
		if err != nil {
			return nil
		}
		addresses = append(addresses, addressesOf(g.entries())...)
	}
	return r.endpoints(ctx, addresses...)
}

// endpoints returns the addresses together with their resolved forms, so that two spellings of an address have an endpoint in common.
// It returns nil if the name service fails.
func (r *redis) endpoints(ctx context.Context, addresses ...string) []string {
	all := slices.Clone(addresses)
	for _, address := range addresses {
		host, port, err := net.SplitHostPort(address)
		if err != nil { // the address is the path of a socket
			continue
		}
		ips, err := r.config.LookupIP(ctx, host)
		if failure, is := errors.AsType[*net.DNSError](err); is && failure.IsNotFound || isGone(err) { // a stopped container has no address
			continue
		} else if err != nil {
			return nil
		}
		for _, ip := range ips {
			host = ip.Unmap().String()
			if driver.IsLocal(host) {
				host = "localhost"
			}
			all = append(all, net.JoinHostPort(host, port))
		}
	}
	return all
}

// followsItself reports whether replicaof names an address on which a server with these settings listens.
func followsItself(ctx context.Context, c driver.Config, settings conf.Values) bool {
	host, port, err := net.SplitHostPort(settings["replicaof"].Text)
	if err != nil || port != settings["port"].Text && port != settings["tls-port"].Text {
		return false
	}
	ips, _ := c.LookupIP(ctx, host) // judgeSource reports a name that cannot be resolved
	for bound := range strings.FieldsSeq(cmp.Or(settings["bind"].Text, "*")) {
		for _, ip := range ips {
			text := ip.Unmap().String()
			if c.IsOwn(text) && slices.Contains([]string{"*", "0.0.0.0", "::*", "::", host, text}, strings.TrimPrefix(bound, "-")) {
				return ip.IsLoopback() || !c.LeadsElsewhere(net.JoinHostPort(text, port))
			}
		}
	}
	return false
}

// login is the result of logging in as a replica.
type login string

const (
	loginAccepted login = "accepted"
	loginRejected login = "rejected"
	loginWrongTLS login = "wrong_tls"
	loginUnknown  login = "unknown"
)

// predictLogin tries the server's next login at its primary, or at its possible successors. It never contacts an address that only a
// file names, because a foreign server must not receive a password. It returns the members to which it has sent a password.
func (r *redis) predictLogin(ctx context.Context, p *prediction) (sentTo []string) {
	for _, name := range []string{"masterauth", "masteruser"} {
		if _, known := p.next[name]; !known {
			return nil
		}
	}
	sources := []string{p.own.upstream()}
	if p.own.isPrimary() {
		sources = p.own.replicaAddresses()
	}
	if p.next["masterauth"].Text != "" && r.config.Borrowed != nil {
		p.addNotChecked("whether its primary accepts its masterauth; to try that, give the command a login")
		return nil
	}
	if p.next["masterauth"].Text != "" {
		sentTo = sources
	}
	results := driver.Each(sources, func(address string) login { return r.tryLogin(ctx, address, p.next) })
	if p.differs("replicaof") && slices.Contains(results, loginWrongTLS) {
		return sentTo // the new source may have the other kind of port
	}
	p.judgeLogin(results)
	return sentTo
}

// tryLogin logs in to a member as a replica with these settings does.
func (r *redis) tryLogin(ctx context.Context, address string, settings conf.Values) login {
	client := newClient(r.config, driver.Login{Address: address}, r.names)
	defer client.Close()
	command := []any{"PING"}
	switch user, password := settings["masteruser"].Text, settings["masterauth"].Text; {
	case password != "" && user != "":
		command = []any{"AUTH", user, password}
	case password != "":
		command = []any{"AUTH", password}
	case settings["tls-auth-clients-user"].Set: // the server's certificate may be its login
		return loginUnknown
	}
	tls, known := settings["tls-replication"]
	switch err := client.Do(ctx, command...).Err(); {
	case rejectsLogin(err):
		return loginRejected
	case err != nil:
		return loginUnknown
	case known && settings["cluster-enabled"].Text == "no" && (tls.Text == "yes") != (r.config.TLS != nil):
		return loginWrongTLS
	}
	return loginAccepted
}

// currentLogin tries the login that a running replica uses at its primary.
func (r *redis) currentLogin(ctx context.Context, own *server) login {
	if r.config.Borrowed != nil {
		return loginUnknown
	}
	settings := conf.Values{}
	for _, name := range []string{"masterauth", "masteruser", "tls-auth-clients-user"} {
		found, err := r.own().ConfigGet(ctx, name).Result()
		if err != nil {
			return loginUnknown
		}
		settings[name] = conf.Value{Text: found[name], Set: found[name] != "" && found[name] != "off"}
	}
	return r.tryLogin(ctx, own.upstream(), settings)
}
