package config

import (
	"net"
	"path/filepath"
	"slices"
	"strings"
)

// The values of datastore.primary.
const (
	PrimaryHandOver = "hand_over"
	PrimaryInPlace  = "in_place"
	// PrimaryElected declares that the other members elect a new primary without losing acknowledged writes.
	PrimaryElected = "elected"
)

// Choices is a list of words that may also be written as one word.
type Choices []string

// Has reports whether the list has a word.
func (c Choices) Has(word string) bool { return slices.Contains(c, word) }

// HandOver configures the hand-over of a primary in plain replication.
type HandOver struct {
	Members      []string    `key:"members" empty:"unset" usage:"the addresses of the primary and of its replicas, as HOST:PORT. The list may include this server. The agent makes its server replicate from no other address"`
	Clients      string      `key:"clients" choices:"find_primary" usage:"says that the clients, or a proxy in front of the servers, find the new primary by themselves. Otherwise set leave and arrive"`
	Leave        string      `key:"leave" usage:"the name of an action that takes the clients away from this primary, just before its writes end"`
	Arrive       string      `key:"arrive" usage:"the name of an action that brings the clients to this server, once it has become the primary or has taken its role back. It must be safe to repeat"`
	Replication  Replication `key:"replication" usage:"the login with which this server replicates from a new primary"`
	Admin        Admin       `key:"admin" usage:"the login with which the agent changes its own server, over the local socket"`
	OptionFile   string      `key:"option_file" usage:"for MariaDB, the option file that makes the primary writable. The agent writes and deletes it, and the server must read it last"`
	NeverPrimary bool        `key:"never_primary" usage:"keeps this server from becoming the primary in a hand-over (default: false)"`
	Accept       []string    `key:"accept" empty:"unset" usage:"what may be lost or left behind when this server hands over: unlogged_tables, events, consumer:NAME or account:NAME (default: nothing)"`
}

// Replication is the login of a replica at its source.
type Replication struct {
	User     string        `key:"user" usage:"the database user that may replicate"`
	Password *Secret       `key:"password" usage:"where to read that user's password"`
	TLS      *DatastoreTLS `key:"tls" usage:"makes replication require TLS, and verify the source. The server's own user must be able to read these files"`
}

// Admin is an administrative login at the server's local socket.
type Admin struct {
	Socket   string  `key:"socket" usage:"the path of the server's socket (default: the one that the server reports)"`
	User     string  `key:"user" usage:"the database user (default: for PostgreSQL the name of the server's system user, otherwise root)"`
	Password *Secret `key:"password" usage:"where to read that user's password (default: none, as the socket identifies the system user)"`
}

// ClientsFindPrimary is the value of hand_over.clients.
const ClientsFindPrimary = "find_primary"

// HandOverPasswords begins the keys of the passwords that only a hand-over needs.
const HandOverPasswords = "hand_over."

// maxMembers limits hand_over.members.
const maxMembers = 32

func (d *Datastore) checkPrimary(s *source) {
	const key = "datastore.primary"
	known := []string{PrimaryHandOver, PrimaryInPlace, PrimaryElected}
	unknown := slices.IndexFunc(d.Primary, func(word string) bool { return !slices.Contains(known, word) })
	switch handsOver := d.Primary.Has(PrimaryHandOver); {
	case unknown >= 0:
		s.invalid(key, "must be hand_over, in_place or elected, not %q", d.Primary[unknown])
	case d.Primary.Has(PrimaryElected) && d.Driver != "service":
		s.invalid(key, "the driver %s detects which member takes over; the value \"elected\" is allowed only with driver: service", d.Driver)
	case d.Primary.Has(PrimaryElected) && len(d.Primary) > 1:
		s.invalid(key, "may list only hand_over and in_place together")
	case len(d.Primary) > 0 && d.Replace.HandOver != "":
		s.invalid(key, "contradicts replace.hand_over; remove one of them")
	case handsOver && d.HandOver == nil:
		s.invalid(key, "is hand_over, but the section datastore.hand_over is missing; repliagent hand-over set-up writes it")
	case handsOver:
		d.HandOver.check(s)
	case d.HandOver != nil:
		s.invalid("datastore.hand_over", "has no effect without primary: hand_over")
	}
}

func (h *HandOver) check(s *source) {
	const key = "datastore.hand_over"
	if len(h.Members) == 0 || len(h.Members) > maxMembers {
		s.invalid(key, "needs members with 1 to %d addresses; write for example members: [db-1:5432, db-2:5432]", maxMembers)
	}
	for _, address := range h.Members {
		if host, port, err := net.SplitHostPort(address); err != nil || host == "" || port == "" || strings.ContainsAny(address, "/@'\\, ") {
			s.invalid(key+".members", "%q is not a valid address; write HOST:PORT", address)
		}
	}
	switch {
	case h.Clients != "" && h.Clients != ClientsFindPrimary:
		s.invalid(key+".clients", "must be find_primary, not %q; to move the clients by actions, set leave and arrive instead", h.Clients)
	case h.Clients != "" && h.Leave+h.Arrive != "":
		s.invalid(key+".clients", "contradicts leave and arrive; remove one or the other")
	case h.Clients == "" && (h.Leave == "" || h.Arrive == ""):
		s.invalid(key, "must say how clients find the new primary; write clients: find_primary, or name an action in each of leave and arrive")
	}
	if h.Replication.User == "" {
		s.invalid(key, "needs the login for replication; write for example replication: {user: replicator, password: {file: /etc/replicante/replication.password}}")
	}
	h.Replication.TLS.check(s, key+".replication.tls")
	for name, password := range h.passwords() {
		password.check(s, "datastore."+name, "password")
	}
	for name, path := range map[string]string{".admin.socket": h.Admin.Socket, ".option_file": h.OptionFile} {
		if path != "" && !filepath.IsAbs(path) {
			s.invalid(key+name, "%q is not an absolute path", path)
		}
	}
	for _, word := range h.Accept {
		kind, name, _ := strings.Cut(word, ":")
		if word != "unlogged_tables" && word != "events" && (name == "" || kind != "consumer" && kind != "account") {
			s.invalid(key+".accept", "may contain only unlogged_tables, events, consumer:NAME and account:NAME, not %q", word)
		}
	}
}

// passwords returns the sources of the passwords, by their keys below datastore. The receiver may be nil.
func (h *HandOver) passwords() map[string]Secret {
	passwords := map[string]Secret{}
	if h != nil && h.Replication.Password != nil {
		passwords[HandOverPasswords+"replication.password"] = *h.Replication.Password
	}
	if h != nil && h.Admin.Password != nil {
		passwords[HandOverPasswords+"admin.password"] = *h.Admin.Password
	}
	return passwords
}
