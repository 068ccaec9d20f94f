package config

import (
	"net/url"
	"strings"

	"github.com/hashicorp/go-hclog"

	"github.com/replicante-io/playbooks/internal/transport"
)

// The modes of TLS.
const (
	TLSRequired = "required"
	TLSOptional = "optional"
)

// Used reports whether the program has a certificate.
func (t TLS) Used() bool { return t.files() != Files{} }

// Scheme returns the prefix of the program's own URL: "https://" or "http://".
func (t TLS) Scheme() string {
	if t.Used() && t.Mode != TLSOptional {
		return "https://"
	}
	return "http://"
}

// Credentials loads the credentials for talking to replicas and agents, or returns nil if TLS is off. The callback self validates
// the identity in the program's own certificate.
func (t TLS) Credentials(self func(transport.Peer) error, log hclog.Logger) (*transport.Credentials, error) {
	if !t.Used() {
		return nil, nil
	}
	return transport.NewCredentials(transport.TLSFiles{
		CertFile: t.CertFile, KeyFile: t.KeyFile, CAFile: t.CAFile, Optional: t.Mode == TLSOptional, Self: self,
	}, log)
}

// Credentials loads the credentials for an external server, or returns nil if no files are set.
func (f Files) Credentials(log hclog.Logger) (*transport.Credentials, error) {
	if f == (Files{}) {
		return nil, nil
	}
	return transport.NewCredentials(transport.TLSFiles{CertFile: f.CertFile, KeyFile: f.KeyFile, CAFile: f.CAFile}, log)
}

func (t TLS) files() Files { return Files{t.CertFile, t.KeyFile, t.CAFile} }

func (t TLS) check(s *source) {
	if !t.Used() {
		if t.Mode != TLSRequired {
			s.invalid("tls.mode", "is set, but no certificate is configured; set tls.cert_file, tls.key_file and tls.ca_file")
		}
		return
	}
	for key, file := range map[string]string{"tls.cert_file": t.CertFile, "tls.key_file": t.KeyFile, "tls.ca_file": t.CAFile} {
		if file == "" {
			s.missing(key)
		}
	}
	if t.Mode != TLSRequired && t.Mode != TLSOptional {
		s.invalid("tls.mode", "must be required or optional, not %q", t.Mode)
	}
}

// check validates the TLS files for an external server. whyUnused says why the connection does not use TLS, and is empty if it does.
func (f Files) check(s *source, key, whyUnused string) {
	if (f.CertFile == "") != (f.KeyFile == "") {
		s.invalid(key, "has only one of cert_file and key_file; set both or neither")
	}
	if whyUnused != "" && f != (Files{}) {
		s.invalid(key, "is set, but not used: %s", whyUnused)
	}
}

// Used reports whether the built-in certificate authority is configured.
func (c CA) Used() bool { return c != CA{} }

func (c CA) check(s *source, t TLS) {
	switch {
	case c.Used() && (c.CertFile == "" || c.KeyFile == ""):
		s.invalid("ca", "has only one of cert_file and key_file; set both or neither")
	case c.Used() && !t.Used():
		s.invalid("ca", "is set, but not used: the replicore process has no certificate; set tls.cert_file, tls.key_file and tls.ca_file")
	}
}

func (e Etcd) usesTLS() bool {
	return len(e.Endpoints) > 0 && strings.HasPrefix(e.Endpoints[0], "https://")
}

func (c *Store) complete(t TLS) {
	if c.TLS == (Files{}) && c.UsesTLS() && !c.hasOwnFiles() {
		c.TLS = t.files()
	}
}

// UsesTLS reports whether the MongoDB URL enables TLS.
func (c Store) UsesTLS() bool {
	scheme, _, _ := strings.Cut(c.URL, "://")
	tls := strings.ToLower(c.option("tls") + c.option("ssl"))
	return scheme == "mongodb" && tls == "true" || scheme == "mongodb+srv" && tls != "false"
}

// hasOwnFiles reports whether the MongoDB URL names TLS files in its options.
func (c Store) hasOwnFiles() bool {
	return c.option("tlsCAFile")+c.option("tlsCertificateKeyFile")+c.option("tlsCertificateFile") != ""
}

func (c Store) option(name string) string {
	_, query, _ := strings.Cut(c.URL, "?")
	options, _ := url.ParseQuery(query)
	for key, values := range options {
		if strings.EqualFold(key, name) {
			return values[0]
		}
	}
	return ""
}
