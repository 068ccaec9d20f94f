package needs

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"strings"
	"testing"
	"time"
)

func TestARenewedCertificateIsJudgedByTheOneThatClientsAcceptNow(t *testing.T) {
	now := time.Now()
	keys := map[*x509.Certificate]ed25519.PrivateKey{}
	issue := func(name string, by *x509.Certificate, days time.Duration, hosts ...string) *x509.Certificate {
		public, private, _ := ed25519.GenerateKey(nil)
		c := &x509.Certificate{Subject: pkix.Name{CommonName: name}, NotAfter: now.Add(days * 24 * time.Hour), DNSNames: hosts, IsCA: hosts == nil, BasicConstraintsValid: true}
		if keys[c] = private; by == nil {
			by = c
		}
		signed, err := x509.CreateCertificate(rand.Reader, c, by, public, keys[by])
		must(t, err)
		c, err = x509.ParseCertificate(signed)
		must(t, err)
		keys[c] = private
		return c
	}
	root, stranger := issue("root", nil, 9), issue("stranger", nil, 9)
	middle, newMiddle := issue("middle", root, 9), issue("middle 2", root, 9)
	served, renewed := chain{issue("db", middle, 1, "db", "old"), middle}, issue("db", middle, 9, "db")
	for name, c := range map[string]struct {
		next, served, authorities chain
		want                      string
	}{
		"the same":                      {served, served, nil, ""},
		"renewed":                       {chain{renewed, middle}, served, nil, ""},
		"by another intermediate":       {chain{issue("db", newMiddle, 9, "db"), newMiddle}, served, nil, ""},
		"by the root itself":            {chain{issue("db", root, 9, "db")}, served, nil, ""},
		"completed from another file":   {chain{renewed}, served, chain{middle}, ""},
		"without evidence":              {chain{renewed}, nil, nil, ""},
		"a root that is no longer sent": {chain{renewed, middle}, append(served[:2:2], root), nil, ""},
		"without its intermediate":      {chain{renewed}, served, nil, "intermediate"},
		"the same, without the rest":    {served[:1], served, nil, "intermediate"},
		"from a stranger":               {chain{issue("db", stranger, 9, "db")}, served, nil, "authority"},
		"signed by itself":              {chain{issue("db", nil, 9, "db")}, served, nil, "authority"},
		"self-signed, as before":        {chain{issue("db", nil, 9, "db")}, chain{issue("db", nil, 1, "db")}, nil, ""},
		"for another machine":           {chain{issue("db", middle, 9, "db-2"), middle}, served, nil, "lacks a name"},
		"an old one from a backup":      {chain{issue("db", middle, -1, "db"), middle}, nil, nil, "expired"},
	} {
		if why, _ := c.next.whyRejected(c.served, c.authorities, []string{"db"}, now); !strings.Contains(why, c.want) || (why == "") != (c.want == "") {
			t.Errorf("%s: want %q; got %q", name, c.want, why)
		}
	}
}
